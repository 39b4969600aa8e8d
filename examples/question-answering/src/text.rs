//! Splits text into sentences and words, and reduces words to stems.

use std::ops::Range;
use std::sync::LazyLock;

use rust_stemmers::{Algorithm, Stemmer};

/// The stems of the words that say something about the subject of a text.
pub(crate) fn content_stems(text: &str) -> Vec<String> {
    let lower = text.to_lowercase();
    let words = lower.split(|c: char| !c.is_alphanumeric());
    words.filter(|word| !word.is_empty() && !STOP_WORDS.contains(word)).map(stem).collect()
}

/// The common part of a word's forms: `erupted` and `eruptions` have the same stem.
fn stem(word: &str) -> String {
    static STEMMER: LazyLock<Stemmer> = LazyLock::new(|| Stemmer::create(Algorithm::English));
    let base = IRREGULAR.iter().find(|(_, forms)| forms.contains(&word));
    STEMMER.stem(base.map_or(word, |(base, _)| base)).into_owned()
}

pub(crate) fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Blank lines separate paragraphs.
pub(crate) fn paragraphs(text: &str) -> Vec<Range<usize>> {
    let blank = |line: &str| line.trim().is_empty();
    let mut paragraphs: Vec<Range<usize>> = Vec::new();
    let (mut at, mut open) = (0, false);
    for line in text.split_inclusive('\n') {
        match (blank(line), open) {
            (true, _) => open = false,
            (false, true) => paragraphs.last_mut().expect("one is open").end = at + line.len(),
            (false, false) => (paragraphs.push(at..at + line.len()), open = true).1,
        }
        at += line.len();
    }
    paragraphs
}

/// A sentence ends with its paragraph, or with `.`, `?` or `!` before a space and a capital letter or digit. The
/// point of an initial, as in `John F. Kennedy`, does not end it.
pub(crate) fn sentences(text: &str) -> impl Iterator<Item = Range<usize>> {
    paragraphs(text).into_iter().flat_map(move |Range { start, end }| {
        let paragraph = text[start..end].trim_end();
        let ends_after = move |&at: &usize| {
            let (mut before, after) = (paragraph[..at].chars().rev(), &paragraph[at + 1..]);
            let is_initial = before.next().is_some_and(char::is_uppercase)
                && before.next().is_none_or(char::is_whitespace);
            !is_initial
                && after.starts_with(char::is_whitespace)
                && after.trim_start().starts_with(|c: char| c.is_uppercase() || c.is_ascii_digit())
        };
        let marks = paragraph.match_indices(['.', '?', '!']).map(|(at, _)| at).filter(ends_after);
        let ends = marks.map(|at| at + 1).chain([paragraph.len()]).map(move |at| start + at);
        ends.scan(start, |start, end| Some(std::mem::replace(start, end)..end))
    })
}

/// Words that say nothing about the subject of a text.
const STOP_WORDS: &[&str] = &[
    "a", "about", "after", "all", "also", "an", "and", "any", "are", "as", "at", "be", "been", "before",
    "but", "by", "can", "could", "did", "do", "does", "during", "each", "for", "from", "had", "has", "have",
    "he", "her", "his", "how", "i", "if", "in", "into", "is", "it", "its", "many", "may", "me", "more",
    "most", "much", "my", "no", "not", "of", "on", "one", "or", "other", "our", "out", "over", "s", "she",
    "so", "some", "such", "than", "that", "the", "their", "them", "then", "there", "these", "they", "this",
    "those", "to", "up", "was", "we", "were", "what", "when", "where", "which", "while", "who", "whom",
    "whose", "why", "will", "with", "would", "you", "your",
];

/// Verbs with irregular past forms.
const IRREGULAR: &[(&str, &[&str])] = &[
    ("become", &["became"]),
    ("begin", &["began", "begun"]),
    ("break", &["broke", "broken"]),
    ("bring", &["brought"]),
    ("build", &["built"]),
    ("choose", &["chose", "chosen"]),
    ("cut", &["cutting"]),
    ("die", &["died", "dead", "death"]),
    ("drive", &["drove", "driven"]),
    ("find", &["found"]),
    ("fly", &["flew", "flown"]),
    ("give", &["gave", "given"]),
    ("hold", &["held"]),
    ("know", &["knew", "known"]),
    ("lead", &["led"]),
    ("leave", &["left"]),
    ("lose", &["lost"]),
    ("make", &["made"]),
    ("meet", &["met"]),
    ("rise", &["rose", "risen"]),
    ("say", &["said"]),
    ("see", &["saw", "seen"]),
    ("sell", &["sold"]),
    ("send", &["sent"]),
    ("set", &["setting"]),
    ("take", &["took", "taken"]),
    ("tell", &["told"]),
    ("throw", &["threw", "thrown"]),
    ("win", &["won", "winner"]),
    ("write", &["wrote", "written"]),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forms_of_a_word_share_a_stem() {
        for (a, b) in
            [("erupted", "eruptions"), ("build", "built"), ("Discovered", "discovers"), ("found", "find")]
        {
            assert_eq!(content_stems(a), content_stems(b), "{a} and {b}");
        }
        assert_ne!(stem("founded"), stem("found"));
    }

    #[test]
    fn sentences_end_where_they_end() {
        let text = "The title\n\nJohn F. Kennedy spoke. It was 3.8 metres\nlong! 79 ships came.\n \nThe end";
        assert_eq!(
            sentences(text).map(|at| text[at].trim()).collect::<Vec<_>>(),
            ["The title", "John F. Kennedy spoke.", "It was 3.8 metres\nlong!", "79 ships came.", "The end"]
        );
        assert!(paragraphs(" \n\n").is_empty());
    }
}
