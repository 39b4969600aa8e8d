//! Values of a run, always as text.

use jointlambda_runtime::{Kept, RunReport};
use maud::{Markup, html};

/// Shorter JSON stays on one line.
const ONE_LINE: usize = 48;

/// The input and the result. `result` is the whole result, which replaces that of the report.
pub(crate) fn cards(report: &RunReport, result: Option<&str>) -> Markup {
    const MAX_CHARS: usize = 16 * 1024;
    html! {
        @if report.input.is_some() || result.is_some() {
            div.values {
                @if let Some(input) = &report.input { section.card aria-label="Input" { h2 { "Input" } (value(input)) } }
                @if let Some(result) = result.map(|json| html! { pre tabindex="0" { (jointlambda_text::cut(json, MAX_CHARS)) } }).or_else(|| report.result.as_ref().map(value)) {
                    section.card aria-label="Result" { h2 { "Result" } (result) }
                }
            }
        }
    }
}

pub(crate) fn value(kept: &Kept) -> Markup {
    html! {
        @match kept {
            Kept::Value(json) => pre tabindex="0" { (indented(json)) },
            Kept::Partial(json) => { pre tabindex="0" { (indented(json)) "…" } p.note { "This is only its beginning." } }
            Kept::Missing(why) => p.note { "Not kept: " (why) "." },
        }
    }
}

/// Breaks compact JSON into lines. No parser can do that for a mere beginning.
fn indented(json: &str) -> String {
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
