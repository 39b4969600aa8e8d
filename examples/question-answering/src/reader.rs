//! The reader that needs no model: it answers with the sentence that best matches the question.

use crate::{Document, Found, rank::Index, text};

pub(crate) fn read(question: &str, documents: &[&Document]) -> Option<Found> {
    let sentences: Vec<_> = documents
        .iter()
        .flat_map(|&document| text::sentences(&document.text).map(move |at| (document, &document.text[at])))
        // A title states nothing.
        .filter(|(document, sentence)| sentence.ends_with(['.', '!', '?']) || !document.text.contains('.'))
        .collect();
    let asked = text::content_stems(question);
    let index = Index::new(sentences.iter().map(|(_, sentence)| text::content_stems(sentence)));
    let (document, sentence) = sentences[index.best(&asked).first()?.0];
    let stems = text::content_stems(sentence);
    Some(Found {
        answer: text::one_line(sentence),
        sentence: text::one_line(sentence),
        document: document.name.clone(),
        confidence: asked.iter().filter(|stem| stems.contains(stem)).count() as f64 / asked.len() as f64,
    })
}
