//! Turns the command line into the workflow's input.

use std::path::PathBuf;

use jointlambda::prelude::*;

use crate::{Document, Request};

/// Answers questions from a set of documents.
#[derive(Clone, Debug, clap::Args)]
pub struct QuestionAnsweringFlags {
    /// A question; may be repeated. Four questions are asked if there is none.
    #[arg(long = "question", value_name = "TEXT")]
    pub questions: Vec<String>,
    /// A directory of `.txt`, `.md` and `.rst` files to read, instead of the documents that come with the program.
    #[arg(long, value_name = "DIR")]
    pub documents: Option<PathBuf>,
}

impl TryFrom<QuestionAnsweringFlags> for Request {
    type Error = Error;

    fn try_from(flags: QuestionAnsweringFlags) -> Result<Self> {
        let mut questions = flags.questions;
        if questions.is_empty() {
            questions.extend(QUESTIONS.iter().map(|&question| question.to_owned()));
        }
        let documents = match flags.documents {
            None => shipped(),
            Some(folder) => crate::folder::read(&folder)?,
        };
        let request = Request { questions, documents };
        request.check()?;
        Ok(request)
    }
}

/// The default questions.
const QUESTIONS: [&str; 4] = [
    "Who decoded the dance of the bees?",
    "When was penicillin discovered?",
    "How many eggs can a queen bee lay in a day?",
    "Why is a pendulum useless at sea?",
];

macro_rules! documents {
    ($($name:literal),+ $(,)?) => {
        vec![$(Document { name: $name.into(), text: include_str!(concat!("../data/", $name, ".txt")).into() }),+]
    };
}

/// The example's own documents.
fn shipped() -> Vec<Document> {
    documents![
        "apollo-11",
        "bicycle",
        "clocks",
        "great-barrier-reef",
        "honeybees",
        "lighthouses",
        "penicillin",
        "printing",
        "rosetta-stone",
        "south-pole",
        "tea",
        "volcanoes",
    ]
}
