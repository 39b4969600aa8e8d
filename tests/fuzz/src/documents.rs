//! Fuzzes the documents that are generated from a `jointlambda.toml`. A text from the file must stay a text.
//! It must not end the quoted string around it, and must not become an expression that Terraform evaluates.

use std::sync::LazyLock;

use cargo_jointlambda::private;
use jointlambda_settings::description::Description;

/// A workflow on both clouds.
static WORKFLOW: LazyLock<Description> = LazyLock::new(|| {
    let text = include_str!("../../../tools/cargo-jointlambda/tests/fixture/src/aws.json");
    serde_json::from_str(text).expect("a program said it")
});

/// The first character of an expression. A brace follows it.
const SIGNS: [char; 2] = ['$', '%'];

/// Generates the documents that `cargo jointlambda` makes from a `jointlambda.toml`.
pub(crate) fn terraform(bytes: &[u8]) -> bool {
    let Ok(file) = str::from_utf8(bytes) else { return false };
    let Some(documents) = private::documents(file, &WORKFLOW) else { return false };
    let found = expressions(&documents);
    if file.contains(SIGNS) {
        // TOML allows these characters only in texts and comments, and names never contain them. So the file
        // is valid without them too.
        let without = private::documents(&file.replace(SIGNS, "-"), &WORKFLOW).expect("it says as much");
        assert_eq!(found, expressions(&without), "all expressions are those of the tool");
    }
    true
}

/// All expressions in the texts of the documents.
pub fn expressions(documents: &[String]) -> Vec<String> {
    let texts = documents.iter().flat_map(|document| texts(document));
    texts.flat_map(|text| expressions_in(&text)).collect()
}

/// The quoted strings of a document.
pub fn texts(document: &str) -> Vec<String> {
    let (mut texts, mut rest) = (Vec::new(), document);
    while let Some(start) = rest.find('"') {
        let mut text = serde_json::Deserializer::from_str(&rest[start..]).into_iter::<String>();
        texts.push(text.next().expect("a quote begins a text").expect("another one ends it"));
        rest = &rest[start + text.byte_offset()..];
    }
    texts
}

/// Where expressions begin in a text. A doubled sign is an escape, and begins none.
fn expressions_in(text: &str) -> Vec<String> {
    let begins = |before: &str| {
        let sign = before.chars().next_back().filter(|sign| SIGNS.contains(sign));
        sign.is_some_and(|sign| !before[..before.len() - 1].ends_with(sign))
    };
    let braces = text.match_indices('{').filter(|(at, _)| begins(&text[..*at]));
    braces.map(|(at, _)| text[at..].split('}').next().unwrap_or_default().to_owned()).collect()
}
