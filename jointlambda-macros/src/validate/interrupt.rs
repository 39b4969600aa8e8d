//! Rules for `interrupt`.

use crate::{diagnostics::Diagnostics, source::Source};

/// The shortest interval, in milliseconds. Each one costs a read.
const LEAST_MS: u64 = 100;

pub(super) fn validate(source: &Source, diagnostics: &mut Diagnostics) {
    for (_, args) in source.functions() {
        let Some(interval) = args.interrupt_ms else { continue };
        if args.batch.is_some() {
            diagnostics.error(
                interval.span,
                "a batch has members of several runs, so no one of them can interrupt it\nhelp: remove `interrupt`",
            );
        } else if interval.value < LEAST_MS {
            diagnostics.error(
                interval.span,
                format!("`interrupt` reads a row this often, so it is at least {LEAST_MS} ms\nhelp: write `interrupt = \"2s\"`"),
            );
        }
    }
}
