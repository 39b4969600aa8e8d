//! The workflow with its last step in Python: see `python/reader.py`.

pub use self::workflow::*;

#[jointlambda::workflow_mod]
mod workflow {
    use jointlambda::{Python, prelude::*};

    use crate::{
        Answer, Request,
        passages::{Reading, retrieve},
    };

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    static READER: Python = Python::module("reader");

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
        Ok(retrieve(request))
    }

    /// Answers a question.
    ///
    /// # Errors
    /// Python has raised an exception.
    // The timeout includes the first download of the model.
    #[function(python = READER, on = [ALI, AWS], failover = [AWS], memory = 3008, timeout = "10m")]
    pub async fn answer(reading: Reading) -> Result<Answer> {
        READER.call("answer", (reading.question, reading.passages)).await
    }
}
