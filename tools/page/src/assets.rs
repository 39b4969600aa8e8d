//! The frame of a page, with its style sheet and script: either inside the page, or at their own addresses.

use std::sync::LazyLock;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use maud::{DOCTYPE, Html, html};
use sha2::{Digest as _, Sha256};

/// The style sheet of all pages.
pub const STYLE: &str = include_str!("style.css");
/// The script of all pages. Without it, they still show the essentials.
pub const SCRIPT: &str = include_str!("view.js");

/// The place of the style sheet and the script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assets {
    /// Inside the page. A policy in the page forbids everything else.
    Inside,
    /// At `/style.css` and `/view.js`. The server sets the policy.
    Beside,
}

/// A complete HTML document.
pub fn document(title: &str, assets: Assets, body: &Html) -> Html {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                @if assets == Assets::Inside { meta http-equiv="Content-Security-Policy" content=(*POLICY); }
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                // Without this line, browsers request /favicon.ico.
                link rel="icon" href="data:,";
                title { (title) }
                @match assets {
                    Assets::Inside => style { (Html::from_already_escaped_const(STYLE)) },
                    Assets::Beside => link rel="stylesheet" href="/style.css";,
                }
            }
            body {
                div #view { (body) }
                @match assets {
                    Assets::Inside => script { (Html::from_already_escaped_const(SCRIPT)) },
                    Assets::Beside => script src="/view.js" {},
                }
            }
        }
    }
}

/// The policy of a page: no requests, and no styles or scripts except ours.
static POLICY: LazyLock<String> = LazyLock::new(|| {
    let hash = |text: &str| STANDARD.encode(Sha256::digest(text));
    format!(
        "default-src 'none'; img-src data:; style-src 'sha256-{}'; script-src 'sha256-{}'",
        hash(STYLE),
        hash(SCRIPT)
    )
});
