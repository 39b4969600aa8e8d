//! Finds the answer to a question in a passage of any length.

use std::ops::Range;

use anyhow::{Error, Result, anyhow};
use tokenizers::{Encoding, Tokenizer, TruncationDirection::Right};

use crate::{
    distilbert::{DistilBert, Logits},
    hub,
};

// Lengths in tokens, as in BERT's training on SQuAD.
const WINDOW: usize = 384;
const OVERLAP: usize = 128;
const MAX_QUESTION: usize = 64;
const MAX_ANSWER: usize = 30;

/// A DistilBERT with its tokenizer.
pub struct Reader {
    network: DistilBert,
    tokenizer: Tokenizer,
}

/// The most likely answer in a passage.
#[derive(Clone, Debug, PartialEq)]
pub struct Span {
    /// Its bytes in the passage.
    pub at: Range<usize>,
    /// The sum of its two logits, by which answers from different passages can be compared.
    pub score: f32,
    /// Its probability among the spans of its window.
    pub probability: f32,
}

impl Reader {
    /// DistilBERT, trained on SQuAD 1.1.
    pub const DEFAULT: &str = "distilbert/distilbert-base-cased-distilled-squad";

    /// Loads a model by its name on the hub, or from a folder.
    ///
    /// # Errors
    /// A file cannot be found or downloaded, is damaged, or is of another kind of model.
    pub async fn load(model: &str) -> Result<Self> {
        let config = hub::json(model, "config.json").await?;
        let path = hub::file(model, "tokenizer.json").await?;
        let mut tokenizer =
            Tokenizer::from_file(&path).map_err(|error| anyhow!("{} is damaged: {error}", path.display()))?;
        tokenizer.with_padding(None).with_truncation(None).map_err(Error::from_boxed)?;
        Ok(Reader {
            network: hub::network(model, move |weights| DistilBert::new(&config, &weights)).await?,
            tokenizer,
        })
    }

    /// The answer for each pair of a question and a passage. `None` if the passage has no words.
    ///
    /// # Errors
    /// The tokenizer does not fit the weights.
    pub fn read(&self, pairs: &[(&str, &str)]) -> Result<Vec<Option<Span>>> {
        let windows = pairs.iter().map(|(question, passage)| self.windows(question, passage));
        let windows: Vec<_> = windows.collect::<Result<_, _>>().map_err(Error::from_boxed)?;
        let ids: Vec<_> = windows.iter().flatten().map(Encoding::get_ids).collect();
        let mut logits = self.network.logits(&ids)?.into_iter();
        let best = |windows: &Vec<Encoding>| {
            let spans =
                windows.iter().zip(&mut logits).filter_map(|(window, logits)| best_span(window, &logits));
            spans.max_by(|a, b| a.score.total_cmp(&b.score))
        };
        Ok(windows.iter().map(best).collect())
    }

    /// Overlapping parts of the passage, each after the question.
    fn windows(&self, question: &str, passage: &str) -> tokenizers::Result<Vec<Encoding>> {
        let mut question = self.tokenizer.encode(question, false)?;
        question.truncate(MAX_QUESTION, 0, Right);
        question.take_overflowing();
        let mut first = self.tokenizer.encode(passage, false)?;
        // Three special tokens frame the two texts.
        first.truncate(WINDOW - question.len() - 3, OVERLAP, Right);
        let others = first.take_overflowing();
        [first]
            .into_iter()
            .chain(others)
            .map(|part| self.tokenizer.post_process(question.clone(), Some(part), true))
            .collect()
    }
}

fn best_span(window: &Encoding, Logits { start, end }: &Logits) -> Option<Span> {
    let texts = window.get_sequence_ids();
    let passage = || (0..window.len()).filter(|&at| texts[at] == Some(1));
    let limit = passage().next_back()? + 1;
    let spans = passage().flat_map(|first| {
        (first..limit.min(first + MAX_ANSWER)).map(move |last| (first, last, start[first] + end[last]))
    });
    let (first, last, score) = spans.max_by(|a, b| a.2.total_cmp(&b.2))?;
    let share =
        |logits: &[f32], own: usize| 1.0 / passage().map(|at| (logits[at] - logits[own]).exp()).sum::<f32>();
    // A token may be a piece of a word.
    let word = |token: usize| window.word_to_chars(window.get_word_ids()[token]?, 1);
    Some(Span {
        at: word(first)?.0..word(last)?.1,
        score,
        probability: share(start, first) * share(end, last),
    })
}
