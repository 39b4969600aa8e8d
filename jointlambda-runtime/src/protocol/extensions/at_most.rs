//! Fan-outs with `at_most(n)`, in which each arrival starts one more branch. `wire/at_most.rs` says which branch that is.
//!
//! The write that fills a slot also stores the number of the arrival. So an execution that repeats an arrival after a crash
//! starts the same branch. Stores bill these numbers, so only fan-outs with a limit have them. A sweep reads from the arrivals
//! which branches have started, and when, and sends those again that have been open for too long.
//!
//! A branch that had to wait costs two reads. One is for its first arguments, which the fan-out has stored in up to 64 parts. The
//! other is for the run's state, because a run that has failed or was cancelled starts nothing more.
//!
//! - At most `n` branches are in flight, whatever is lost. But one branch may have several executions, like any call.
//! - If the branches arrive in several rows, fewer than `n` may run, because a row with slow branches holds back those that
//!   follow from it. That does not happen with `fail_fast`.
//! - `race!` and `first_ok` leave calls running, so the macros refuse them in such a branch. A call with `within` is stopped when
//!   its time is over, and that time begins with its branch.

use std::collections::BTreeMap;

use futures_util::future;

use super::fail_fast;
use crate::{
    backend::{Arrival, ArrivalMode, Arrived},
    codec,
    error::Fault,
    protocol::{
        cursor::{At, FanOut, Position},
        dispatch::positions,
        end,
        fan_in::Branch,
    },
    runtime::{Runtime, actor::Actor},
    store::payload::Values,
    wire::{
        at_most::{find, first, place},
        envelope::{CloudSet, Continuation, Ending, Frame, Stamp},
    },
};

/// An arrival that lets another branch start.
pub(super) struct Freed {
    /// The place of the arrival among all arrivals of its fan-out.
    place: u32,
    /// When the branch arrived, in milliseconds since the run's start. All executions of its event see the same time.
    at_ms: u64,
    objects: CloudSet,
}

/// Leaves only those branches in a fan-out that start at once. Each of the others starts when a branch has arrived, unless it
/// ends without a call. Such a branch is added to `at_once`.
pub(super) fn keep_first_branches(around: &At, fan_out: &mut FanOut, at_once: &mut Vec<Position>) {
    let Some(limit) = fan_out.frame.fan_in.limit() else { return };

    let index = first(&fan_out.branches, limit.at_once);
    let branches = fan_out.branches.split_off(index);
    let mut frame = Frame { index: index as u32, ..fan_out.frame.clone() };
    frame.fan_in.unlimit();

    let later = positions(FanOut { frame, branches }, around);
    at_once.extend(later.filter(|position| !position.continuation.takes_a_turn()));
}

/// Has the leaf number an arrival, if its fan-out has a limit.
pub(super) fn number_arrival(branch: &Branch<'_>, arrival: Arrival) -> Arrival {
    let fan_in = &branch.frame.fan_in;
    if fan_in.limit().is_none() {
        return arrival;
    }

    // An arrival that stops the fan-out starts nothing, so it takes no place either.
    let has_place = !(fan_in.fails_fast() && fail_fast::stops(branch.ending));
    Arrival { ok: has_place, mode: ArrivalMode::Numbered, ..arrival }
}

/// The place that an arrival has freed. Returns `None` if another event has made the arrival, and so starts the next branch.
pub(super) async fn read_freed_place(
    branch: &Branch<'_>,
    answer: &mut Arrived,
    turn: Option<u32>,
) -> Result<Option<Freed>, Fault> {
    let (leaf, slot) = branch.rows.of_branch(branch.frame.index);
    if !answer.fresh && answer.row.is_none() {
        answer.row = branch.table()?.get(&leaf).await?;
    }

    let Some((number, at_ms)) = number_of(answer, slot, branch.ending.stamp, branch.actor)? else {
        return Ok(None);
    };
    let width = branch.rows.slots(0);
    let place = turn.unwrap_or(place(branch.frame.index / width, number, width));
    Ok(Some(Freed { place, at_ms, objects: branch.objects }))
}

/// The branch that starts in the place of an ended one, if there is one. In a run that is over, no branch starts, and the
/// run is [tidied](end::tidy_if_over).
pub(super) async fn start_next_branch(
    runtime: &Runtime,
    actor: &Actor,
    frames: &[Frame],
    freed: Freed,
) -> Result<Option<(At, Continuation)>, Fault> {
    let Some((frame, around)) = frames.split_last() else { return Ok(None) };
    let found = frame.fan_in.limit().and_then(|limit| find(frame.of, limit, freed.place));
    let Some(found) = found else { return Ok(None) };

    // If the run's table cannot be read, branches on other clouds continue.
    let is_over = end::tidy_if_over(runtime, actor, CloudSet::NONE);
    let (next, is_over) = future::join(Values::of(runtime).fetch_successor(&actor.of, found), is_over).await;
    if is_over.unwrap_or(false) {
        return Ok(None);
    }

    let Some((index, mut continuation)) = next? else { return Ok(None) };
    if index >= frame.of {
        return Err(Fault::Poison("a part of a fan-out has a branch too many".to_owned()));
    }

    let frames = [around, &[Frame { index, ..frame.clone() }]].concat();
    let since = actor.term.started_at.saturating_add(freed.at_ms);
    continuation.begin_times(since, actor.term.deadline);
    Ok(Some((At::new(frames, freed.objects, since), continuation)))
}

/// The number of an arrival among the counted arrivals of its row, and when it was made. Returns `None` if an execution of
/// another event has made it.
///
/// A store that keeps no numbers only knows the number of a new arrival. The number of an earlier arrival is estimated from
/// the times. If the estimate is another arrival's number, a branch that is already started is sent again, and a sweep starts
/// the missing one.
fn number_of(answer: &Arrived, slot: u32, stamp: Stamp, actor: &Actor) -> Result<Option<(u32, u64)>, Fault> {
    if answer.fresh {
        return Ok(Some((answer.number.unwrap_or(answer.ok), stamp.at_ms)));
    }

    let slots = answer.row.iter().flat_map(|row| &row.slots);
    let stamps = slots.map(|(slot, value)| Ok((*slot, codec::unpack_row::<Ending>(value, "a slot")?.stamp)));
    let stamps = stamps.collect::<Result<BTreeMap<u32, Stamp>, Fault>>()?;
    let Some(made) = stamps.get(&slot).filter(|made| made.event == actor.event) else { return Ok(None) };

    let later = stamps.values().filter(|other| other.at_ms > made.at_ms).count() as u32;
    let number = answer.number.unwrap_or(answer.ok.saturating_sub(later).max(1));
    Ok(Some((number, made.at_ms)))
}
