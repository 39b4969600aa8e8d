//! Numbers the arrivals of a limited fan-out that fails fast, across all its leaves.
//!
//! Each leaf counts only its own arrivals, so a slow branch holds back one particular later branch while others pass it.
//! That is harmless if all branches run in the end. But with `fail_fast`, the order of the starts decides which ones run.
//!
//! So such a branch first takes a *turn*: a slot in the first row of turns that is not full. Its number there is its place
//! in `wire/at_most.rs`. The slot holds the branch's index, so every execution of the branch finds the same turn.
//!
//! A turn costs a read and a write, and makes the branches start in the order of the list.

use bytes::Bytes;
use jointlambda_providers::bounds::SLOTS;

use crate::{
    backend::{Arrival, ArrivalMode, Row},
    codec,
    error::Fault,
    protocol::{cursor::FanOut, fan_in::Branch},
    runtime::{Runtime, actor::Actor},
    store::step::JoinRows,
    wire::{
        at_most,
        envelope::{AtMost, Frame},
    },
};

/// How many rows one request reads at most.
const MOST_ROWS: u32 = 100;

/// The limit of a fan-out whose branches take turns. In a single leaf, the numbers of the slots are enough.
pub(crate) fn limit_with_turns(frame: &Frame) -> Option<&AtMost> {
    frame.fan_in.limit().filter(|_| frame.fan_in.fails_fast() && frame.of > frame.width())
}

/// How many of the first branches the turns may have started. The slots can show fewer, because a branch may crash between
/// its turn and its slot while later turns start further branches.
pub(crate) async fn read_started(
    runtime: &Runtime,
    actor: &Actor,
    around: &[Frame],
    FanOut { frame, branches }: &FanOut,
) -> Result<usize, Fault> {
    let Some(limit) = limit_with_turns(frame) else { return Ok(0) };
    let join = JoinRows::of(runtime.definition, &actor.of, around, frame);
    let keys: Vec<_> = (0..frame.of.div_ceil(SLOTS)).map(|row| join.turns(row)).collect();

    let rows = runtime.rows(join.cloud)?.get_many(&keys).await?;
    let turns: u32 = rows.iter().flatten().map(|row| row.slots.len() as u32).sum();
    Ok(at_most::first(branches, limit.at_once.saturating_add(turns)))
}

/// Takes the turn of a branch. Returns its place among all arrivals.
pub(in crate::protocol) async fn take_turn(branch: &Branch<'_>, limit: &AtMost) -> Result<u32, Fault> {
    let Branch { actor, frame, rows: join, .. } = branch;
    let rows = branch.table()?;
    let own = codec::pack(&frame.index);

    // The turn that has started this branch was in this row, or in a later one.
    let mut first = frame.index.saturating_sub(limit.at_once).saturating_sub(limit.idle) / SLOTS;
    let mut count = (limit.at_once / SLOTS + 2).min(MOST_ROWS);
    loop {
        let keys: Vec<_> = (first..first + count).map(|row| join.turns(row)).collect();
        let read = rows.get_many(&keys).await?.into_iter().map(Option::unwrap_or_default);
        let open =
            (first..).zip(read).find_map(|(at, row)| Some((at, slot_in(&row, frame.index, &own)?, row)));
        let Some((at, slot, row)) = open else {
            first += count;
            count = (2 * count).min(MOST_ROWS);
            continue;
        };

        let arrival = rows.arrival(&actor.term, slot, SLOTS);
        let arrival = Arrival { value: own.clone(), ok: true, mode: ArrivalMode::Numbered, ..arrival };
        let answer = rows.arrive(&join.turns(at), &arrival).await?;
        if answer.fresh || row.slots.contains_key(&slot) {
            // A store that keeps no numbers only knows that of a new arrival. After a wrong guess, a sweep starts the missing branch.
            return Ok(at * SLOTS + answer.number.unwrap_or(answer.ok).saturating_sub(1));
        }
        first = at;
    }
}

/// The slot that a branch has in a row, or is to try next. `None` if the row is full without it.
///
/// All executions of a branch try the slots in one order, so they cannot take two.
fn slot_in(row: &Row, branch: u32, own: &Bytes) -> Option<u32> {
    let mut slots = (0..SLOTS).map(|step| (branch % SLOTS + step) % SLOTS);
    slots.find(|slot| row.slots.get(slot).is_none_or(|taken| taken == own))
}
