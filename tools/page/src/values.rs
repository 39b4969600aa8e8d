//! Values of a run, always as text.

use jointlambda_runtime::Kept;
use maud::{Html, html};
use serde_json::value::RawValue;

use crate::Run;

/// Shorter JSON stays on one line.
const ONE_LINE: usize = 48;

/// The input and the result. The whole result of the run replaces that of its report.
pub(crate) fn cards(Run { definition, report, value: result, .. }: &Run<'_>) -> Html {
    const MAX_CHARS: usize = 16 * 1024;
    html! {
        @if report.input.is_some() || result.is_some() {
            div.values {
                @if let Some(input) = &report.input { section.card aria-label="Input" { h2 { "Input" } (parameters(definition.params, input)) } }
                @if let Some(result) = result.map(|json| html! { pre tabindex="0" { (jointlambda_text::cut(json, MAX_CHARS)) } }).or_else(|| report.result.as_ref().map(value)) {
                    section.card aria-label="Result" { h2 { "Result" } (result) }
                }
            }
        }
    }
}

/// An input with the names of the workflow's parameters. Several are stored as an array.
fn parameters(names: &[&str], input: &Kept) -> Html {
    let each = match (names, input) {
        ([_, _, ..], Kept::Value(json)) => serde_json::from_str::<Vec<&RawValue>>(json).unwrap_or_default(),
        _ => Vec::new(),
    };
    html! {
        @if each.len() == names.len() {
            @for (name, json) in names.iter().zip(each) { h3 { (name) } (value(&Kept::Value(json.get().to_owned()))) }
        } @else {
            h3 { (names.join(", ")) } (value(input))
        }
        @if names.is_empty() { p.note { "The workflow has no parameters." } }
    }
}

pub(crate) fn value(kept: &Kept) -> Html {
    html! {
        @match kept {
            Kept::Value(json) => pre tabindex="0" { (indented(json)) },
            Kept::Partial(json) => { pre tabindex="0" { (indented(json)) "…" } p.note { "This is only its beginning." } }
            Kept::Missing(why) => p.note { "Not kept: " (why) "." },
        }
    }
}

/// Breaks compact JSON into lines. No parser can do that for a mere beginning.
pub(crate) fn indented(json: &str) -> String {
    let json = jointlambda_text::visible(json);
    if json.len() <= ONE_LINE {
        return json.into_owned();
    }
    let (mut text, mut open, mut is_quoted, mut is_escaped) = (String::new(), Vec::new(), false, false);
    let line = |open: &[char]| format!("\n{}", "  ".repeat(open.iter().filter(|&&c| c == '{').count()));
    for c in json.chars() {
        if !is_quoted && matches!(c, '}' | ']') && open.pop() == Some('{') {
            text += &line(&open);
        }
        text.push(c);
        if !is_quoted && matches!(c, '{' | '[') {
            open.push(c);
        }
        match c {
            '"' if !is_escaped => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '{' | ',' if open.last() == Some(&'{') => text += &line(&open),
            ',' | ':' => text.push(' '),
            _ => {}
        }
        is_escaped = c == '\\' && !is_escaped;
    }
    text
}

#[cfg(test)]
mod tests {
    #[test]
    fn indenting_keeps_the_value() {
        let value =
            serde_json::json!([{ "a, {b}: \"c\"\\": [1, 2, { "d": {} }] }, "long enough for several lines"]);
        let text = super::indented(&value.to_string());
        assert!(
            text.contains('\n') && serde_json::from_str::<serde_json::Value>(&text).unwrap() == value,
            "{text}"
        );
    }
}
