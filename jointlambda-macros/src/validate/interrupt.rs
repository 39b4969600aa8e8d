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
                "a batch serves the calls of several runs, so no single run can interrupt it\n\
                 note: if one run no longer needs its result, the other runs still need theirs\n\
                 help: remove `interrupt`",
            );
        } else if interval.value < LEAST_MS {
            diagnostics.error(
                interval.span,
                format!(
                    "`interrupt` must be at least {LEAST_MS} ms\n\
                     note: the value is the time between two checks, and each check reads the database\n\
                     help: write `interrupt = \"2s\"`"
                ),
            );
        }
    }
}
