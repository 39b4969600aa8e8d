//! The pictures in a run's result: texts that are `data:` URLs of JPEG or PNG files.

use maud::{Html, html};
use serde_json::Value;

const MAX_PICTURES: usize = 64;
/// SVG is left out, because it is markup.
const KINDS: [&str; 2] = ["data:image/jpeg;base64,", "data:image/png;base64,"];

/// A card with the pictures of this JSON, if it has any.
pub(crate) fn card(json: &str) -> Html {
    let (value, mut pictures) = (serde_json::from_str(json).unwrap_or_default(), Vec::new());
    collect(&value, "", &mut pictures);
    html! {
        @if !pictures.is_empty() {
            section.card.pictures aria-label="Pictures in the result" {
                @for (url, caption) in pictures.into_iter().take(MAX_PICTURES) {
                    figure { img src=(url) alt=(caption); figcaption dir="auto" { (caption) } }
                }
            }
        }
    }
}

/// A picture's caption is the field `caption` beside it, or else the name of its own field.
fn collect<'v>(value: &'v Value, caption: &'v str, pictures: &mut Vec<(&'v str, &'v str)>) {
    match value {
        Value::String(url) if KINDS.iter().any(|kind| url.starts_with(kind)) => pictures.push((url, caption)),
        Value::Array(items) => items.iter().for_each(|item| collect(item, caption, pictures)),
        Value::Object(fields) => {
            for (name, field) in fields {
                collect(field, value["caption"].as_str().unwrap_or(name), pictures);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn shows_only_raster_pictures_and_escapes_their_text() {
        let json = serde_json::json!([
            { "caption": "<b>bird", "picture": "data:image/png;base64,AA\"><i>" },
            "data:image/svg+xml;base64,AA",
            "https://example.com/a.png",
        ]);
        let card = super::card(&json.to_string()).into_string();
        assert_eq!(card.matches("<img").count(), 1);
        assert!(card.contains("&lt;b&gt;bird") && !card.contains("<i>"), "{card}");
    }
}
