//! The records of a run's repairs.

use jointlambda_runtime::RepairRecord;
use maud::{Html, html};

use crate::{
    header::{key, time},
    values::value,
};

pub(crate) fn card(all: &[RepairRecord]) -> Html {
    html! {
        @if !all.is_empty() {
            section.card aria-label="Repairs" {
                h2 { "Repairs" }
                @for record in all {
                    p {
                        strong { @if record.source.is_some() { "Forked" } @else if record.is_applied { "Repaired" } @else { "A repair without effect" } }
                        @if !record.by.is_empty() { " by " bdi { (record.by) } }
                        " at " (time(record.at)) ": " bdi { (record.why) }
                    }
                    (edits(record))
                }
            }
        }
    }
}

pub(crate) fn edits(record: &RepairRecord) -> Html {
    html! {
        div.edits {
            @if let Some(source) = &record.source { p.note { "It begins at " (source.step) " of the run " bdi { (key(&source.key)) } "." } }
            @if let Some(child) = &record.child { p.note { "The edits are in its child " bdi { (key(child)) } "." } }
            @for edit in &record.edits {
                h3 { (edit) }
                @if let Some(before) = &edit.before { div.change { span.note { "before" } div { (value(before)) } } }
                @if let Some(after) = &edit.after { div.change { span.note { "after" } div { (value(after)) } } }
            }
        }
    }
}
