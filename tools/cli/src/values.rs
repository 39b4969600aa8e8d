//! The values of a run as text, for `status --show-values`.

use std::fmt::Write as _;

use jointlambda_runtime::{Kept, RunReport};

use crate::{exit::one_line, summary::aligned};

/// Longer values are cut, but not in the JSON object.
const MAX_WIDTH: usize = 1_000;

pub(super) fn text(report: &RunReport) -> String {
    let mut text = String::new();
    section(
        &mut text,
        "the run",
        [("input", &report.input), ("result", &report.result)]
            .into_iter()
            .filter_map(|(name, kept)| Some((name.to_owned(), kept.as_ref()?))),
    );
    for step in &report.instances {
        let Some(values) = &step.values else { continue };
        section(&mut text, &step.title(), values.labelled());
    }
    text
}

fn section<'k>(text: &mut String, title: &str, values: impl Iterator<Item = (String, &'k Kept)>) {
    let rows: Vec<_> = values.map(|(name, kept)| vec![name, line(kept)]).collect();
    if !rows.is_empty() {
        _ = writeln!(text, "\n{title}");
        aligned(text, &rows);
    }
}

pub(super) fn line(kept: &Kept) -> String {
    let whole = match kept {
        Kept::Value(json) => one_line(json),
        Kept::Partial(json) => one_line(json) + "…",
        Kept::Missing(why) => format!("not kept: {why}"),
    };
    jointlambda_text::cut(&whole, MAX_WIDTH).into_owned()
}
