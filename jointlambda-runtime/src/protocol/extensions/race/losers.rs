//! Stops the losers of a race. Once the join row of a race is due, its other branches begin no call and no wait.
//!
//! A call reads the join rows of the races around it before its function begins. If it has lost, it stays without an
//! outcome, so a redrive can still make it.
//!
//! The fan-in cannot derive which waits are open in the branches. So a wait enlists in a row of each race around it,
//! and then reads their join rows. The fan-in reads that list after its join row is due. One of the two sees the other,
//! and cancels the wait's timer.
//!
//! The first call of a branch skips that read, except in a `select!`, and in a repeated delivery or attempt. A loser may still
//! begin one call, if the race is decided between that call's read and its start. A line of `pure` calls runs to its end. A
//! signal for a wait that has lost comes too late.

use futures_util::future::{BoxFuture, try_join_all};
use jointlambda_providers::bounds::SLOTS;
use serde::{Deserialize, Serialize};

use crate::{
    backend::{Arrival, ArrivalMode},
    codec,
    error::{Fault, chain},
    id::{Digest, Incarnation, RowKey},
    protocol::{
        call::{Execution, Read, ReadTime},
        extensions::{delivery::sweepers::SweeperOf, fail_fast, race},
        fan_in::{self, arrivals_in},
        outcome::{self, Committed},
    },
    runtime::{Runtime, actor::Actor},
    store::{
        step::{DueFanIn, JoinRows, Step},
        timers::{Timer, Timers},
    },
    wire::{
        envelope::{Ended, Ending, FanIn, Frame, path},
        wait::Waiting,
    },
};

/// How many waits a race lists. The timer of a further one stays until its time, and is cancelled then.
const MOST_ENLISTED: u32 = SLOTS;

/// A wait in the list of a race.
#[derive(Serialize, Deserialize)]
struct Enlisted {
    branch: u32,
    gate: RowKey,
    /// The slot that cancels its timer.
    spare_slot: u32,
}

/// Which races a call looks at before it begins.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Guard {
    /// Those in which it does not begin its branch. The branches of a redundant request start without a read.
    LaterSteps,
    /// All, because the call may be late.
    All,
}

impl Guard {
    pub(in crate::protocol) fn of(execution: Execution<'_>) -> Self {
        let may_be_late = execution.read_time == ReadTime::AfterResend || execution.delivery.attempt > 1;
        if may_be_late { Guard::All } else { Guard::LaterSteps }
    }
}

/// Awaits the read of a call's outcome, and reads at the same time whether the call has lost a race.
pub(in crate::protocol) async fn read_beside(
    execution: Execution<'_>,
    call: &Step,
    read: Read<'_>,
) -> Result<Option<Committed>, Fault> {
    let runtime = execution.runtime;

    match futures_util::join!(read, read_if_lost(runtime, call, Guard::of(execution))) {
        (Ok(None), Ok(lost)) => Ok(lost),
        // The first call of a branch does not depend on the table of the race.
        (Ok(None), Err(fault)) if is_guarded(runtime, call, Guard::LaterSteps) => Err(fault),
        (read, _) => read,
    }
}

/// Whether a call must read join rows before it begins.
pub(crate) fn is_guarded(runtime: &Runtime, call: &Step, guard: Guard) -> bool {
    guards(runtime, call, guard).next().is_some()
}

/// The depths of the races that a call looks at.
fn guards(runtime: &Runtime, call: &Step, guard: Guard) -> impl Iterator<Item = usize> {
    races(&call.frames).filter(move |&depth| {
        let frame = &call.frames[depth];
        guard == Guard::All
            || frame.fan_in == FanIn::Select
            || runtime.races.is_later_step(call.node, frame.join)
            || call.frames[depth..].iter().any(|inside| inside.fan_in.limit().is_some())
    })
}

/// What counts in the place of an open call's outcome: [`Committed::Gone`] if its branch has lost.
async fn read_if_lost(runtime: &Runtime, call: &Step, guard: Guard) -> Result<Option<Committed>, Fault> {
    let depths = guards(runtime, call, guard).collect();
    Ok(has_lost(runtime, &call.actor.of, &call.frames, depths).await?.then_some(Committed::Gone))
}

/// Reads the outcome of a call that has begun before, or finds that its branch has lost.
pub(crate) async fn read_outcome_or_loss(runtime: &Runtime, call: &Step) -> Result<Option<Committed>, Fault> {
    match outcome::read(runtime, call).await? {
        None => read_if_lost(runtime, call, Guard::All).await,
        committed => Ok(committed),
    }
}

/// Whether the branch in these frames has lost any race around it.
pub(crate) async fn branch_has_lost(
    runtime: &Runtime,
    of: &Incarnation,
    frames: &[Frame],
) -> Result<bool, Fault> {
    has_lost(runtime, of, frames, races(frames).collect()).await
}

/// Whether one of the races at these depths is due, and has no value of the branch in `frames`.
fn has_lost<'a>(
    runtime: &'a Runtime,
    of: &'a Incarnation,
    frames: &'a [Frame],
    depths: Vec<usize>,
) -> BoxFuture<'a, Result<bool, Fault>> {
    let reads = depths.into_iter().map(move |depth| async move {
        let frame = &frames[depth];
        if frame.fan_in.fails_fast() {
            let join = JoinRows::of(runtime.definition, of, &frames[..depth], frame);
            return fail_fast::has_lost(runtime.rows(join.cloud)?, &join, frame).await;
        }

        let arrived = fan_in::read_arrivals(runtime, of, &frames[..depth], frame).await?;
        let own = arrived.get(frame.index as usize).and_then(Option::as_ref);
        let has_value = own.is_some_and(|own| own.ended.value().is_some());
        Ok::<_, Fault>(!has_value && race::is_due(&frame.fan_in, &arrived))
    });
    let reads: Vec<_> = reads.collect();
    Box::pin(async move { Ok(try_join_all(reads).await?.contains(&true)) })
}

/// Adds a wait to the lists of the races around it. After that, the caller checks whether it has lost already.
pub(crate) async fn enlist(
    runtime: &Runtime,
    actor: &Actor,
    gate: &RowKey,
    waiting: &Waiting,
) -> Result<(), Fault> {
    let rows = runtime.home_rows();
    for depth in races(&waiting.frames) {
        let frame = &waiting.frames[depth];
        let entry = Enlisted { branch: frame.index, gate: gate.clone(), spare_slot: waiting.frame.of };
        let arrival =
            rows.arrival(&waiting.term, Digest::of(gate.as_str().as_bytes()).short(), MOST_ENLISTED);
        let arrival = Arrival { value: codec::pack_row(&entry), mode: ArrivalMode::IfOpen, ..arrival };
        let list = list_of(&actor.of, &waiting.frames[..depth], frame);
        if rows.arrive(&list, &arrival).await?.closed && waiting.has_child() {
            // The fan-in will not find this child, so sweeps keep checking whether it has lost.
            Timers::of(runtime).set(gate, Timer::Wait, rows.now(), rows.now()).await?;
        }
    }
    Ok(())
}

/// Ends the wait of a branch that has lost. If it has a child, the sweeper does so, and cancels that first.
pub(crate) async fn dismiss(
    runtime: &Runtime,
    actor: &Actor,
    gate: &RowKey,
    waiting: &Waiting,
) -> Result<(), Fault> {
    match waiting.has_child() {
        true => SweeperOf::own(runtime).notify(actor, gate).await,
        false => Timers::of(runtime).cancel(gate, &actor.term, waiting.frame.of).await,
    }
}

/// Tells the other branches of a fan-in that it is due, and cancels their timers. A timer that is left does no harm, so
/// the run continues if that fails, unless a loser may have a child.
pub(crate) async fn stop_losers(runtime: &Runtime, due: &DueFanIn) -> Result<(), Fault> {
    if due.frame.fan_in.fails_fast() {
        if !due.arrived.iter().any(fail_fast::stops) {
            return Ok(());
        }
        fail_fast::write_stop_row(runtime, due).await?;
    }

    if runtime.races.has_waits(due.frame.join)
        && let Err(fault) = Box::pin(close_enlisted(runtime, due)).await
    {
        if !runtime.code.links.children.is_empty() {
            return Err(fault);
        }
        tracing::warn!(run = %due.join.actor.run, fault = chain(&fault), "failed to cancel the timers of the losers of a race");
    }
    Ok(())
}

async fn close_enlisted(runtime: &Runtime, DueFanIn { join, frame, .. }: &DueFanIn) -> Result<(), Fault> {
    let (rows, actor) = (runtime.home_rows(), &join.actor);
    let race = JoinRows::of(runtime.definition, &actor.of, &join.frames, frame);
    let keys = [vec![list_of(&actor.of, &join.frames, frame)], race.leaves(frame.of)].concat();
    let mut read = match race.cloud == runtime.definition.home {
        true => rows.get_many(&keys).await?,
        false => {
            let list = rows.get(&keys[0]).await?;
            [vec![list], runtime.rows(race.cloud)?.get_many(&keys[1..]).await?].concat()
        }
    };
    let (arrived, list) = (arrivals_in(frame, &read.split_off(1))?, read.remove(0).unwrap_or_default());
    let all = list.slots.values().map(|slot| codec::unpack_row(slot, "a wait in a race"));
    let mut losers: Vec<Enlisted> = all.collect::<Result<_, _>>()?;
    let is_open = |wait: &Enlisted| matches!(arrived.get(wait.branch as usize), Some(None));
    // Children run on in a branch that has failed.
    let has_failed = |wait: &Enlisted| {
        !runtime.code.links.children.is_empty()
            && matches!(arrived.get(wait.branch as usize), Some(Some(Ending { ended: Ended::Failed(_), .. })))
    };
    // The wait that made the race due keeps its timer until the run has continued.
    losers.retain(|wait| {
        (is_open(wait) || has_failed(wait)) && wait.gate.as_str().starts_with(&RowKey::prefix(&actor.of))
    });
    if losers.is_empty() {
        return Ok(());
    }
    let gates = rows.get_many(&losers.iter().map(|wait| wait.gate.clone()).collect::<Vec<_>>()).await?;
    for (wait, gate) in losers.iter().zip(gates) {
        if let Some(body) = gate.filter(|gate| gate.check_at.is_some()).and_then(|gate| gate.body) {
            let waiting = Waiting::decode(&body)?;
            if waiting.has_child() || is_open(wait) {
                dismiss(runtime, actor, &wait.gate, &waiting).await?;
            }
        }
    }
    Ok(())
}

/// The depths of the frames that are branches of races.
fn races(frames: &[Frame]) -> impl Iterator<Item = usize> {
    (0..frames.len()).filter(|&depth| frames[depth].fan_in.is_race())
}

/// The row that lists the waits of a race.
fn list_of(of: &Incarnation, around: &[Frame], race: &Frame) -> RowKey {
    RowKey::instance(of, race.join, &path(around, &race.turns)).waits()
}
