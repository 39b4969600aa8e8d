//! The streams on the page of a run.

use maud::{Html, html};

/// The newest texts of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamText {
    /// The name of the stream.
    pub name: &'static str,
    /// How many earlier parts are left out.
    pub skipped: u32,
    /// In the order in which they began.
    pub calls: Vec<CallText>,
}

/// What one call has emitted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CallText {
    /// Its id.
    pub call: String,
    /// How many chunks it has.
    pub chunks: usize,
    /// `None` if values are not shown.
    pub text: Option<String>,
    /// Whether it is complete.
    pub done: bool,
}

pub(super) fn cards(streams: &[StreamText]) -> Html {
    html! {
        @for StreamText { name, skipped, calls } in streams.iter().filter(|stream| !stream.calls.is_empty()) {
            section.card.stream aria-label={ "Stream " (name) } {
                h2 { "Stream " code { (name) } }
                @if *skipped > 0 { p.note { "The first " (skipped) " parts are left out. The command " code { "follow" } " prints all." } }
                @for CallText { chunks, text, done, .. } in calls {
                    p.note { (chunks) @if *chunks == 1 { " chunk, " } @else { " chunks, " } @if *done { "complete" } @else { "not complete" } }
                    @if let Some(text) = text { pre dir="auto" tabindex="0" { (text) } }
                }
                @if calls[0].text.is_none() { p.note { "To see the text, start " code { "ui" } " with " code { "--show-values" } "." } }
            }
        }
    }
}
