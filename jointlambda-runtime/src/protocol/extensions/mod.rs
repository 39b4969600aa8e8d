//! The only door from the plain protocol to its optional features.
//!
//! You can follow a sequence, a fan-out, a fan-in and a failover without this folder. Each feature, such as `retry`, a race
//! or a batch, has one file or folder here. The files of the protocol never name a feature. They call a function of this file
//! at each moment where a feature may have work to do, and that function lists the features in the order in which they run.
//!
//! To add a feature, give it a module here, and add a line to the moments that it needs. A workflow that does not use the
//! feature must pay no request and no allocation for it. `tests/integration/structure.rs` checks that the protocol uses no
//! other door.

pub(crate) mod at_most_once;
pub(crate) mod batch;
pub(crate) mod call_info;
pub(crate) mod children;
pub(crate) mod chunks;
pub(crate) mod cleanups;
pub(crate) mod delivery;
pub(crate) mod fail_fast;
pub(crate) mod fusion;
pub(crate) mod interrupt;
pub(crate) mod late;
pub(crate) mod limits;
pub(crate) mod max_calls;
pub(crate) mod outbox;
pub(crate) mod pure;
pub(crate) mod race;
pub(crate) mod rehearsal;
pub(crate) mod related_runs;
pub(crate) mod retry;
pub(crate) mod waits;
pub(crate) mod within;

use std::ops::ControlFlow::{self, Break, Continue};

use bytes::Bytes;

use crate::{
    backend::{Arrived, Row, Sent},
    error::Fault,
    lang::transaction::Open,
    protocol::{
        commit::{Commit, Committer, RowWrite},
        end::EndedBy,
        outcome::Successor,
    },
    runtime::{Runtime, actor::Actor, process::Process},
    store::{
        runs::{OnEnd, Run},
        series::Hold,
        step::{Home, Step},
    },
    wire::envelope::{Continuation, Ending, Frame},
};

// The start of a run: `start.rs`.

// A call: `call.rs`.

// The function of a call: `execute.rs`.

// The glue: `glue.rs`.

/// The glue has returned a continuation.
pub(super) fn after_glue(runtime: &Runtime, actor: &Actor, frames: &[Frame], next: &mut Continuation) {
    children::keys::keep_on_shard(runtime, actor, frames, next);
}

/// Refuses a continuation that the run may not commit.
pub(super) fn check_continuation(
    runtime: &Runtime,
    frames: &[Frame],
    next: &Continuation,
) -> Result<(), Fault> {
    max_calls::check_calls(runtime.definition, frames, next)
}

// The commit: `commit.rs`.

/// What the features bring to one commit.
pub(crate) struct CommitState {
    /// Set if the execution may run the next call in its own process, so that the call needs no event.
    process: Option<Process>,
    /// Set if the outcome is committed with the SQL of its function.
    transaction: Option<Box<dyn Open>>,
}

impl CommitState {
    pub(super) const NONE: Self = CommitState { process: None, transaction: None };

    pub(super) fn new(process: Option<Process>, transaction: Option<Box<dyn Open>>) -> Self {
        CommitState { process, transaction }
    }
}

/// A continuation is about to be committed, and may still be changed.
pub(super) fn before_storing_values(
    runtime: &Runtime,
    actor: &Actor,
    frames: &[Frame],
    next: &mut Continuation,
) {
    batch::placement::place_in_batches(runtime, actor, frames, next);
}

/// The next write decides the outcome of a step. `Break` prevents that write.
pub(super) async fn before_commit(runtime: &Runtime, step: &Step) -> Result<ControlFlow<Commit>, Fault> {
    // This comes first, so that nothing is written for a cancelled run.
    if late::has_missed_cancellation(runtime, &step.actor).await? {
        return Ok(Break(Commit::Superseded));
    }

    // Tags are stored before the commit, because the code that has set them does not run again after it.
    runtime.home_rows().store_tags(&step.actor).await?;
    Ok(Continue(()))
}

/// Creates the home row of a step, unless it exists. A database can do more in the same write.
pub(super) async fn create_row(
    committer: Committer<'_>,
    step: &Step,
    home: &Home,
    body: Bytes,
    next: &Successor,
) -> Result<RowWrite, Fault> {
    let Committer { runtime, features } = committer;
    let rows = runtime.rows(home.cloud)?;

    let around = (&step.actor, &*step.frames, next.objects);
    let events = outbox::events_with_row(runtime, home.cloud, features.process, around, &next.continuation);

    // The transaction of a function takes the row, but no events.
    let answer = match &features.transaction {
        Some(open) => (rows.commit_in(&**open, &home.key, &step.actor, body).await?, Sent::No),
        None => rows.commit(&home.key, &step.actor.term, body, &events).await?,
    };

    Ok(match answer {
        (None, Sent::No) => RowWrite::Created,
        (None, Sent::Yes) => RowWrite::CreatedAndSent,
        (Some(Row { body: None, .. }), _) => RowWrite::RunIsCancelled,
        (Some(row), _) => RowWrite::Exists(row),
    })
}

// The dispatch: `dispatch.rs`.

// An invocation: `failover.rs`.

// A fan-in: `fan_in.rs`.

// The end of a run: `end.rs`.

/// The end of a run is about to be written. Returns whether the run keeps its timer, so that a sweep comes back to it.
pub(super) async fn before_end(runtime: &Runtime, actor: &Actor, ending: &Ending) -> Result<OnEnd, Fault> {
    cleanups::advance_timer_if_aborted(runtime, actor, ending).await?;

    // This does not depend on `ending`: a late execution with a value must not take the timer from a run that has ended
    // otherwise.
    let keeps_timer = runtime.options.is_exported || related_runs::may_exist(runtime);
    Ok(if keeps_timer { OnEnd::KeepTimer } else { OnEnd::CancelTimer })
}

/// The run row has answered the write of an end.
pub(super) async fn on_end(
    runtime: &Runtime,
    actor: &Actor,
    ending: &Ending,
    answer: &Arrived,
) -> Result<(), Fault> {
    if related_runs::may_exist(runtime) {
        let by = if answer.fresh { EndedBy::ThisWrite } else { EndedBy::EarlierWrite };
        related_runs::follow_end(runtime, actor, ending, by).await?;
    }
    Ok(())
}

/// A cancellation has ended a run. [`after_end`] follows, even if this fails.
pub(super) async fn on_cancellation(runtime: &Runtime, run: &Run) -> Result<(), Fault> {
    cleanups::ask_sweeper_to_start(runtime, run).await
}

/// What follows the end of a run, however the run has ended. Each of these can be repeated.
pub(super) async fn after_end(runtime: &Runtime, run: &Run, by: EndedBy) -> Result<(), Fault> {
    // The parent comes first, because it is waiting.
    children::notify_parent(runtime, run).await?;

    // Only the run's own workflow can record that its series is held.
    if by != EndedBy::OtherVersion {
        Hold::record(runtime, run).await?;
    }

    // The start of a cleanup walks through the run, and so repeats its end. That end must not ask again.
    if by == EndedBy::ThisWrite {
        cleanups::ask_sweeper_to_start(runtime, run).await?;
    }
    Ok(())
}

// A dead letter: `dead_letter.rs`.
