//! The only door from the plain protocol to its optional features.
//!
//! You can follow a sequence, a fan-out, a fan-in and a failover without this folder. Each feature, such as `retry`, a race
//! or a batch, has one file or folder here. The files of the protocol never name a feature. They call a function of this file
//! at each moment where a feature may have work to do, and that function lists the features in the order in which they run.
//!
//! To add a feature, give it a module here, and add a line to the moments that it needs. A workflow that does not use the
//! feature must pay no request and no allocation for it. `tests/integration/structure.rs` checks that the protocol uses no
//! other door.

pub(crate) mod at_most;
pub(crate) mod at_most_once;
pub(crate) mod batch;
pub(crate) mod call_info;
pub(crate) mod catch;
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
pub(crate) mod pure_fan_in;
pub(crate) mod race;
pub(crate) mod rehearsal;
pub(crate) mod related_runs;
pub(crate) mod relay;
pub(crate) mod retry;
pub(crate) mod waits;
pub(crate) mod warm;
pub(crate) mod within;

use std::{
    mem,
    ops::ControlFlow::{self, Break, Continue},
};

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::{
    backend::{Arrival, Arrived, Row, Sent},
    definition::{CloudIndex, FunctionDef, NodeDef},
    error::{Failed, Fault},
    lang::transaction::Open,
    protocol::{
        commit::{Commit, Committer, RowWrite},
        cursor::{At, FanOut, Visit},
        dispatch::{Dispatcher, FaultAt, Tasks},
        end::EndedBy,
        failover::{Outgoing, SendMode, Sender},
        fan_in::Branch,
        outcome::{Committed, Successor},
    },
    runtime::{Runtime, actor::Actor, process::Process},
    store::{
        runs::{OnEnd, Run},
        series::Hold,
        step::{DueFanIn, Home, Step},
    },
    time::Timestamp,
    wire::envelope::{Continuation, Ended, Ending, Frame},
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

/// The tasks that the features add to a dispatch. Each is a wait, with its position.
#[derive(Default)]
pub(super) struct DispatchState {
    /// Waits whose rows are yet to be created.
    waits: Vec<(At, FanOut)>,
    /// Waits that end so soon that this execution waits for them.
    short: Vec<(At, FanOut)>,
    /// Waits for children in arms of a `select!`, until it is known whether an arm above them is ready.
    of_arms: Vec<(At, FanOut)>,
}

impl DispatchState {
    pub(super) fn is_empty(&self) -> bool {
        let DispatchState { waits, short, of_arms } = self;
        waits.is_empty() && short.is_empty() && of_arms.is_empty()
    }
}

/// How a call that was committed at `since` reaches its function.
pub(super) fn send_mode(function: &FunctionDef, since: Timestamp) -> SendMode {
    function.batch.map_or(SendMode::Alone, |_| SendMode::Gather { since, again: false })
}

/// The dispatch has come to a fan-out. `Break` means that the fan-out is a wait, which [`after_split`] opens.
pub(super) fn before_fan_out(at: At, fan_out: FanOut, tasks: &mut Tasks) -> ControlFlow<(), (At, FanOut)> {
    if fan_out.frame.fan_in.wait().is_none() {
        return Continue((at, fan_out));
    }

    tasks.features.waits.push((at, fan_out));
    Break(())
}

/// The branches of a fan-out are about to start. `Continue` returns those that the plain dispatch has to start, one by one.
pub(super) async fn on_fan_out(
    dispatcher: Dispatcher<'_>,
    at: &At,
    mut fan_out: FanOut,
    visit: &mut Visit<(), Tasks>,
) -> Result<ControlFlow<(), FanOut>, Fault> {
    // This comes first, so that only the branches that start now count for the others.
    at_most::keep_first_branches(at, &mut fan_out, &mut visit.positions);
    start_in_groups(dispatcher, at, fan_out, visit).await
}

/// Starts branches with fewer events than one each, where a feature can. A relay begins here.
async fn start_in_groups(
    dispatcher: Dispatcher<'_>,
    at: &At,
    fan_out: FanOut,
    visit: &mut Visit<(), Tasks>,
) -> Result<ControlFlow<(), FanOut>, Fault> {
    // Relays come before chunks, because each relay cuts its own part into chunks.
    let left = if let Some(wide) = relay::Wide::of(dispatcher.runtime, &fan_out)? {
        wide.start(dispatcher, at, fan_out, &mut visit.found).await?
    } else if let Some(size) = fan_out.frame.fan_in.chunk() {
        chunks::send::in_chunks(dispatcher, size, fan_out, at, &mut visit.found)
    } else {
        return Ok(Continue(fan_out));
    };

    visit.positions.extend(left);
    Ok(Break(()))
}

/// Continuations were split into tasks, and nothing is sent yet.
pub(super) async fn after_split(dispatcher: Dispatcher<'_>, tasks: &mut Tasks) -> Result<(), FaultAt> {
    // The row of a wait must exist before a call is sent that fills it.
    if tasks.features.waits.is_empty() { Ok(()) } else { waits::open_waits(dispatcher, tasks).await }
}

/// Takes out the tasks that have to wait for the next round, so that the right branch wins a race.
pub(super) fn hold_back(tasks: &mut Tasks) -> Tasks {
    let mut held = race::order::take_arms_below_ready(tasks);
    held.arrivals.append(&mut race::order::take_failures_beside_values(tasks));
    held
}

/// Calls are about to be sent. `Break` drops them.
pub(super) async fn before_sending(dispatcher: Dispatcher<'_>) -> ControlFlow<()> {
    // If the run's table cannot be read, branches on other clouds continue.
    match late::has_missed_cancellation(dispatcher.runtime, dispatcher.actor).await {
        Ok(true) => Break(()),
        Ok(false) | Err(_) => Continue(()),
    }
}

/// A round has sent its calls and made its arrivals, and the fan-ins `due` are next. This gives back what [`hold_back`] took.
pub(super) async fn after_round(
    dispatcher: Dispatcher<'_>,
    tasks: &mut Tasks,
    held: Tasks,
    due: &[DueFanIn],
) {
    // An execution sleeps only when it has started everything else.
    if due.is_empty() && tasks.positions.is_empty() && held.is_empty() && tasks.features.of_arms.is_empty() {
        waits::wait_in_place(dispatcher, tasks).await;
    }

    race::order::put_back(tasks, held);
}

/// A fan-in is committed, in so many rounds of this dispatch. `Break` leaves its outcome to the sweeper.
pub(super) async fn after_fan_in(
    dispatcher: Dispatcher<'_>,
    rounds: u32,
    step: &Step,
    committed: &Committed,
) -> ControlFlow<()> {
    if waits::hand_on_if_long(dispatcher, rounds, step, committed).await { Break(()) } else { Continue(()) }
}

// An invocation: `failover.rs`.

/// The way to a function that replaces a direct invocation, if the event has one.
pub(super) fn other_delivery<'a>(
    sender: Sender<'a>,
    outgoing: &'a Outgoing,
) -> Option<BoxFuture<'a, Result<(), Fault>>> {
    match outgoing.mode {
        SendMode::Alone | SendMode::Again => None,
        SendMode::Gather { since, again } => Some(batch::gather::gather(sender, outgoing, since, again)),
    }
}

/// The clouds of a function are about to be tried in this order.
pub(super) async fn reorder_clouds(runtime: &Runtime, clouds: &mut [CloudIndex]) {
    delivery::workers::prefer_served(runtime, clouds).await;
}

// A fan-in: `fan_in.rs`.

/// What the features remember during one arrival.
#[derive(Default)]
pub(super) struct ArrivalState {
    /// The slots of the other branches of a chunk, which the same write fills.
    more_slots: Vec<(u32, Bytes)>,
    /// The turn that the branch has taken in a fan-out that fails fast.
    turn: Option<u32>,
    /// Set if the arrival lets a waiting branch start.
    freed: Option<at_most::Freed>,
}

/// A branch has ended, and its end may still be changed.
pub(super) async fn before_arrival(
    runtime: &Runtime,
    actor: &Actor,
    frame: &Frame,
    ending: &mut Ending,
) -> Result<(), Fault> {
    if frame.fan_in.fails_fast() {
        fail_fast::recognise_err(runtime, actor, ending).await?;
    }
    Ok(())
}

/// The arrival at a fan-in that does not wait for all its branches. It replaces the plain arrival.
pub(super) fn other_arrival<'a>(
    branch: &'a Branch<'a>,
) -> Option<BoxFuture<'a, Result<Option<DueFanIn>, Fault>>> {
    branch.frame.fan_in.first().map(|first| race::arrive(branch, first))
}

/// The next write fills the slot of a branch.
pub(super) async fn before_slot(branch: &Branch<'_>, features: &mut ArrivalState) -> Result<(), Fault> {
    // The turn comes before the slot. A branch that crashes in between is still open, and takes the same turn again.
    if let Some(limit) = fail_fast::turns::limit_with_turns(branch.frame)
        && matches!(branch.ending.ended, Ended::Returned(_))
    {
        features.turn = Some(Box::pin(fail_fast::turns::take_turn(branch, limit)).await?);
    }
    Ok(())
}

/// Adds to the write that fills the slot of a branch.
pub(super) fn adapt_arrival(branch: &Branch<'_>, arrival: Arrival, features: &mut ArrivalState) -> Arrival {
    at_most::number_arrival(branch, Arrival { more: mem::take(&mut features.more_slots), ..arrival })
}

/// The leaf has answered the arrival of a branch. `Break` ends the arrival, with the fan-in if that is due early.
pub(super) async fn on_arrival(
    branch: &Branch<'_>,
    arrival: &Arrival,
    answer: &mut Arrived,
    features: &mut ArrivalState,
) -> Result<ControlFlow<Option<DueFanIn>>, Fault> {
    // This comes first, because it may replace the answer.
    if !arrival.more.is_empty() {
        chunks::arrive::fill_open_slots(branch, arrival, answer).await?;
    }

    // An arrival that stops the fan-out must not start a further branch.
    if branch.frame.fan_in.fails_fast()
        && let Some(ending) = fail_fast::read_stopping_end(branch, answer).await?
    {
        return fail_fast::continue_after_stop(branch, ending, answer).await.map(Break);
    }

    if branch.frame.fan_in.limit().is_some() {
        features.freed = at_most::read_freed_place(branch, answer, features.turn).await?;
    }
    Ok(Continue(()))
}

/// A branch has arrived, and its fan-in is not due. Returns the branch that starts in its place.
pub(super) async fn after_arrival(
    runtime: &Runtime,
    actor: &Actor,
    frames: &[Frame],
    features: ArrivalState,
) -> Result<Option<(At, Continuation)>, Fault> {
    match features.freed {
        Some(freed) => at_most::start_next_branch(runtime, actor, frames, freed).await,
        None => Ok(None),
    }
}

/// All branches have arrived. Returns their fan-in, with the ends that count.
pub(super) fn due_fan_in(branch: &Branch<'_>, step: Step, endings: Vec<Ending>) -> DueFanIn {
    let Branch { runtime, actor, frame, .. } = *branch;

    if frame.fan_in.fails_fast() {
        return race::due_fan_in(runtime, step, frame, &Vec::from_iter(endings.into_iter().map(Some)));
    }
    DueFanIn::new(step, frame.clone(), endings, || runtime.stamp(actor))
}

/// A fan-in is due, and nothing is committed for it yet.
pub(super) async fn on_due(runtime: &Runtime, due: &DueFanIn) -> Result<(), Fault> {
    race::losers::stop_losers(runtime, due).await
}

/// The failure of a branch, if the glue after the fan-in gets it as a value.
pub(super) fn caught_failure(runtime: &Runtime, due: &DueFanIn) -> Option<Failed> {
    catch::failure_of_fan_in(runtime, due)
}

/// A fan-in ends like one of its branches, without a value. Returns the outcome that this execution has to dispatch.
pub(super) async fn on_missing_value(
    runtime: &Runtime,
    due: &DueFanIn,
    ending: Ending,
) -> Result<Option<Committed>, Fault> {
    if due.frame.fan_in.counts_ok() {
        return race::commit_loss(runtime, due, ending).await;
    }

    // All executions see the same branches, so this end needs no commit.
    Ok(Some(Committed::Ended(ending)))
}

/// The glue after a fan-in is about to run.
pub(super) async fn before_glue_of_fan_in(runtime: &Runtime, due: &DueFanIn) -> Result<(), Fault> {
    if due.frame.of == 0 {
        Box::pin(waits::write::make_write(runtime, due)).await?;
    }
    Ok(())
}

/// Whether the continuation after a fan-in may be dispatched without a commit.
pub(super) fn needs_no_commit(runtime: &Runtime, node: &NodeDef, next: &Continuation) -> bool {
    pure_fan_in::is_same_for_all(runtime, node, next)
}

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

/// An execution has adopted the outcome of an earlier one. Returns the last outcome that the earlier execution has committed,
/// unless another event continues from there.
pub(super) fn after_adoption(
    runtime: &Runtime,
    step: Step,
    committed: Committed,
) -> BoxFuture<'_, Result<Option<(Step, Committed)>, Fault>> {
    fusion::follow(runtime, step, committed)
}
