//! The workflow with DistilBERT: one cloud retrieves passages, and the other one reads them.

use inference::{Reader, Span};
use jointlambda::prelude::*;

pub use self::workflow::*;
pub use crate::passages::{Passage, Reading};
use crate::{Answer, Found, Request, passages, text};

#[jointlambda::workflow_mod]
mod workflow {
    use super::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    /// Answers questions from documents.
    #[workflow]
    pub async fn question_answering(request: Request) -> Result<Vec<Answer>> {
        let readings = document_sort(request).await?;
        try_fan_out(readings, async |reading| answer(reading).await).at_most(32).await
    }

    /// Selects the passages to read for each question.
    ///
    /// # Errors
    /// There are no questions or no documents, or one of them has no words.
    #[function(on = [AWS, ALI], memory = 512)]
    pub async fn document_sort(request: Request) -> Result<Vec<Reading>> {
        request.check()?;
        Ok(passages::retrieve(request))
    }

    /// Answers questions of any runs.
    // The timeout includes the first download of the model.
    #[function(on = [ALI, AWS], failover = [AWS], memory = 3008, timeout = "10m", batch(size = 8, wait = "5ms"))]
    pub async fn answer(readings: Vec<Reading>) -> Vec<Result<Answer>> {
        let count = readings.len();
        let answers = async {
            let reader = jointlambda::state::<Reader>().await?;
            inference::in_turn(|| read(reader, readings)).await
        };
        match answers.await {
            Ok(answers) => answers.into_iter().map(Ok).collect(),
            Err(error) => vec![Err(error); count],
        }
    }

    #[init]
    async fn reader() -> Result<Reader> {
        Reader::load(std::env::var("QA_MODEL").as_deref().unwrap_or(Reader::DEFAULT))
            .await
            .map_err(Error::wrap)
    }
}

fn read(reader: &Reader, readings: Vec<Reading>) -> Result<Vec<Answer>> {
    let pairs =
        readings.iter().flat_map(|one| one.passages.iter().map(|passage| (&*one.question, &*passage.text)));
    let mut spans = reader.read(&pairs.collect::<Vec<_>>()).map_err(Error::wrap)?.into_iter();
    // The model finds an answer in any passage, so the passage's own score counts too.
    let score = |(passage, span): &(Passage, Span)| passage.score + f64::from(span.score);
    let answer = |Reading { question, passages }| {
        let candidates =
            passages.into_iter().zip(&mut spans).filter_map(|(passage, span)| Some((passage, span?)));
        Answer { question, found: candidates.max_by(|a, b| score(a).total_cmp(&score(b))).map(found) }
    };
    Ok(readings.into_iter().map(answer).collect())
}

fn found((Passage { document, text, .. }, Span { at, probability, .. }): (Passage, Span)) -> Found {
    let around = text::sentences(&text).filter(|sentence| sentence.start < at.end && at.start < sentence.end);
    Found {
        sentence: text::one_line(&around.map(|sentence| &text[sentence]).collect::<Vec<_>>().join(" ")),
        answer: text::one_line(&text[at]),
        document,
        confidence: (f64::from(probability) * 1_000.0).round() / 1_000.0,
    }
}
