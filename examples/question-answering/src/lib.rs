//! Answers questions from a set of documents. One cloud selects the documents for each question, and another
//! cloud reads them. This workflow needs no download; those in `models` and `python` read with DistilBERT.

use jointlambda::prelude::*;

#[cfg(feature = "cli")]
mod flags;
#[cfg(feature = "cli")]
mod folder;
#[cfg(feature = "models")]
pub mod models;
#[cfg(any(feature = "models", feature = "python"))]
mod passages;
#[cfg(feature = "python")]
pub mod python;
mod rank;
mod reader;
#[cfg(all(test, feature = "cli"))]
mod tests;

mod text;

#[cfg(feature = "cli")]
pub use flags::QuestionAnsweringFlags;
pub use workflow::*;

/// What the binaries run, which depends on the features `models` and `python`.
pub mod selected {
    #[cfg(not(any(feature = "models", feature = "python")))]
    pub use crate::QuestionAnswering;
    #[cfg(feature = "models")]
    pub use crate::models::QuestionAnswering;
    #[cfg(all(feature = "python", not(feature = "models")))]
    pub use crate::python::QuestionAnswering;
}

/// The input of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Request {
    /// The questions.
    pub questions: Vec<String>,
    /// The documents that may have the answers.
    pub documents: Vec<Document>,
}

/// A document.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Document {
    /// Its name, which answers refer to.
    pub name: String,
    /// Its title, a blank line, and paragraphs with blank lines between them.
    pub text: String,
}

/// Questions, with the documents to read for each.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Sorted {
    /// The questions, in the order in which they were asked.
    pub questions: Vec<Ranking>,
    /// The documents that at least one question needs.
    pub documents: Vec<Document>,
}

/// A question, with the documents that match it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Ranking {
    /// The question.
    pub question: String,
    /// Indexes into [`Sorted::documents`], the best match first: at most [`READ`](Ranking::READ).
    pub documents: Vec<usize>,
}

impl Ranking {
    /// How many documents are read for a question.
    pub const READ: usize = 3;
}

/// A question, with the answer from the documents.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Answer {
    /// The question.
    pub question: String,
    /// The answer. `None` if no document matches.
    pub found: Option<Found>,
}

/// An answer in a document.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Found {
    /// The answer. Without the model, it is the whole sentence.
    pub answer: String,
    /// The sentence with the answer.
    pub sentence: String,
    /// The document with the sentence.
    pub document: String,
    /// From 0 to 1: the model's probability, or else the share of the question's words in the sentence.
    pub confidence: f64,
}

#[jointlambda::workflow_mod]
mod workflow {
    use super::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    /// Answers questions from documents.
    #[workflow]
    pub async fn question_answering(request: Request) -> Result<Vec<Answer>> {
        let sorted = document_sort(request).await?;
        let answers = answer(sorted).await;
        Ok(answers)
    }

    /// Selects the documents to read for each question.
    ///
    /// # Errors
    /// There are no questions or no documents, or one of them has no words.
    #[function(on = [AWS, ALI], memory = 512)]
    pub async fn document_sort(request: Request) -> Result<Sorted> {
        request.check()?;
        Ok(sort(request))
    }

    /// Reads the documents and answers each question.
    #[function(on = [ALI, AWS], failover = [AWS], memory = 3008)]
    pub async fn answer(sorted: Sorted) -> Vec<Answer> {
        let Sorted { questions, documents } = sorted;
        let answer = |Ranking { question, documents: ranked }| {
            let to_read: Vec<&Document> = ranked.iter().filter_map(|&at| documents.get(at)).collect();
            let found = reader::read(&question, &to_read);
            Answer { question, found }
        };
        questions.into_iter().map(answer).collect()
    }
}

impl Request {
    fn check(&self) -> Result<()> {
        if self.questions.is_empty() {
            return Err(Error::new("no questions: ask one or more"));
        }
        if let Some(question) = self.questions.iter().find(|text| text::content_stems(text).is_empty()) {
            return Err(Error::new(format!("a question without a word to look for: {question:?}")));
        }
        if self.documents.is_empty() {
            return Err(Error::new("no documents: give one or more"));
        }
        if let Some(document) =
            self.documents.iter().find(|document| !document.text.contains(char::is_alphanumeric))
        {
            return Err(Error::new(format!("document {} has no words", document.name)));
        }
        Ok(())
    }
}

fn sort(request: Request) -> Sorted {
    let Request { questions, documents } = request;
    let index = rank::Index::new(documents.iter().map(|document| text::content_stems(&document.text)));
    let best = |question: &String| {
        index
            .best(&text::content_stems(question))
            .into_iter()
            .take(Ranking::READ)
            .map(|(at, _)| at)
            .collect::<Vec<_>>()
    };
    let ranked: Vec<Vec<usize>> = questions.iter().map(best).collect();

    let mut needed: Vec<usize> = ranked.iter().flatten().copied().collect();
    needed.sort_unstable();
    needed.dedup();
    let place = |at: &usize| needed.binary_search(at).expect("each ranked document is needed");
    let questions = questions
        .into_iter()
        .zip(&ranked)
        .map(|(question, ranked)| Ranking { question, documents: ranked.iter().map(place).collect() })
        .collect();
    let documents = needed.iter().map(|&at| documents[at].clone()).collect();
    Sorted { questions, documents }
}
