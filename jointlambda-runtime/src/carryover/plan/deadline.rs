//! Gives a run that moves time for the waits that its new definition adds, unless somebody has stated its deadline.

use super::reopen::runs_up_to;
use crate::{
    error::Fault,
    runtime::{DEFAULT_DEADLINE, Runtime, millis},
    store::runs::Run,
    wire::envelope::Term,
};

/// The term of a run after its move, and the runs whose rows have to be kept for that term.
pub(super) async fn after_move(runtime: &Runtime, run: &Run) -> Result<(Term, Vec<Run>), Fault> {
    let old = run.record.term.clone();
    let added_ms = default_deadline_after_move(runtime, run) - default_deadline_of(run);
    if added_ms == 0 {
        return Ok((old, Vec::new()));
    }

    // The row of the first run is extended last, so it tells whether another mover has finished.
    let term = Term { deadline: old.deadline.saturating_add(added_ms), ..old };
    let needed_until = term.deadline.saturating_add(runtime.afterwards() + runtime.retention_ms());
    let mut runs = runs_up_to(runtime, run).await?;
    if runs.iter().all(|one| one.expires_at >= needed_until) {
        runs.clear();
    }

    runs.reverse();
    Ok((term, runs))
}

/// The length of a run's default deadline after its move, in milliseconds. 0 if its deadline was stated.
pub(in crate::carryover) fn default_deadline_after_move(runtime: &Runtime, run: &Run) -> u64 {
    match default_deadline_of(run) {
        0 => 0,
        before => before.max(runtime.default_deadline_ms()),
    }
}

fn default_deadline_of(run: &Run) -> u64 {
    // The deadline of a child comes from its parent.
    if run.record.relations.parent.is_some() {
        return 0;
    }

    // A release up to 264f210 has recorded nothing, and has had one default for all workflows.
    let term = &run.record.term;
    let length_ms = term.deadline.saturating_sub(run.note.first_started_at.unwrap_or(term.started_at));
    let inferred = if length_ms == millis(DEFAULT_DEADLINE) { length_ms } else { 0 };
    run.note.default_deadline_ms.unwrap_or(inferred)
}
