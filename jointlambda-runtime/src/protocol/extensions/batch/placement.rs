//! Chooses the rows where the calls of one epoch gather, so that most calls find room at the first try.
//!
//! No process knows how many calls there are at a time. A process commits its best guess together with the
//! call: the row where the call looks first ([`Call::gathers`](crate::wire::envelope::Call)). Each execution that
//! dispatches the call looks in the same rows in the same order, and takes the first one with room. So a call
//! is in one batch, and a wrong guess only costs a few more reads.
//!
//! - A process fills *shared* rows one after another. If several processes do so at the same time, each
//!   begins at a random row. The fuller the rows were recently, the more rows it chooses from.
//! - A fan-out that begins with calls of one function fills rows of its *own*, because it knows how many
//!   calls there are, and dispatches them together. Calls that do not fill a row go to shared rows. If only
//!   some branches may be in flight at once, each epoch has rows for that many.

use crate::{
    definition::{BatchDef, FunctionIndex},
    id::{
        Digest, Incarnation, RowKey,
        batch_rows::{self, OWN, SHARED},
    },
    runtime::{Runtime, actor::Actor},
    wire::{
        continuation::PartMut,
        envelope::{Call, Continuation, Fork, Frame, path},
    },
};

/// If a call finds its first own row closed, it looks in the row at this distance. So calls that shared a row
/// share the next row, too.
const NEXT_OWN: u32 = 1 << 16;
/// How many own rows a call tries before it tries shared ones.
const OWN_TRIES: u32 = 4;
/// How many shared rows a call tries before it is sent alone.
const SHARED_TRIES: u32 = 4_096;

/// The rows where a call looks for room, in order.
pub(crate) fn rows(first: Option<u32>) -> impl Iterator<Item = u32> {
    let first = first.filter(|row| batch_rows::is_one(*row)).unwrap_or(0);
    let own = (0..OWN_TRIES).map(move |try_| first.wrapping_add(try_ * NEXT_OWN) | OWN);
    let own = own.filter(move |_| first >= OWN);
    let shared = if first >= OWN { 0 } else { first };
    own.chain(shared..shared.saturating_add(SHARED_TRIES).min(SHARED))
}

/// Sets the row where each call of a continuation looks first, if it gathers in batches. Only the execution that
/// commits the continuation may do this. If a continuation is not committed, all its copies must agree, so
/// they set nothing.
pub(crate) fn place_in_batches(
    runtime: &Runtime,
    actor: &Actor,
    frames: &[Frame],
    continuation: &mut Continuation,
) {
    if runtime.definition.functions.iter().all(|function| function.batch.is_none()) {
        return;
    }
    let around = path(frames, &[]);
    continuation.visit_fan_outs(&around, &mut |path, fork| place_in_own(runtime, &actor.of, path, fork));
    let now = actor.term.started_at.saturating_add(runtime.stamp(actor).at_ms);
    continuation.visit_mut(&mut |_, part| {
        if let PartMut::Call(call) = part
            && call.gathers.is_none()
            && let Some((function, batch)) = gathers(runtime, call)
        {
            let epoch = now / batch.wait_ms.max(1);
            call.gathers = Some(runtime.batch_loads.next(function, epoch, batch.size.max(1)));
        }
    });
}

/// Places the calls with which a fan-out's branches begin into its own rows, as many as fill whole rows.
fn place_in_own(runtime: &Runtime, of: &Incarnation, path: &[u32], fork: &mut Fork) {
    let mut calls: Vec<Vec<&mut Call>> = Vec::new();
    calls.resize_with(runtime.definition.functions.len(), Vec::new);
    for branch in &mut fork.branches {
        if let Continuation::Call(call) = branch
            && let Some((function, _)) = gathers(runtime, call)
        {
            calls[usize::from(function)].push(call);
        }
    }
    let name = RowKey::join(of, fork.join, path, 0, 0);
    let own = Digest::of(name.as_str().as_bytes()).short() | OWN;
    let at_once = fork.fan_in.limit().map(|limit| limit.at_once.max(1));
    for calls in calls {
        let Some((_, batch)) = calls.first().and_then(|call| gathers(runtime, call)) else { continue };
        let size = batch.size.max(1);
        let count = calls.len() as u32;
        let placed = if at_once.is_some() { count } else { count / size * size };
        for (number, call) in (0..placed).zip(calls) {
            // With a limit, this many calls are dispatched in one epoch, and gather in that epoch's rows.
            let number = at_once.map_or(number, |at_once| number % at_once);
            call.gathers = Some(own.wrapping_add(number / size) | OWN);
        }
    }
}

/// The function of a call that gathers in batches, with its batch settings.
fn gathers(runtime: &Runtime, call: &Call) -> Option<(FunctionIndex, BatchDef)> {
    let function = runtime.definition.function_index(runtime.definition.node(call.node)?)?;
    Some((function, runtime.definition.functions.get(usize::from(function))?.batch?))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    const SIZE: u32 = 8;

    /// Simulates processes that each commit this many calls in some epochs, and gathers the calls. Returns
    /// how many rows a call of the last epoch tried, and how many members its batches have.
    fn gather(processes: usize, calls: u32, times: u64) -> (f64, f64) {
        crate::random::seed(7);
        let all: Vec<_> =
            (0..processes).map(|_| crate::runtime::batch_loads::BatchLoads::of_one_function()).collect();
        let (mut tries, mut filled) = (0, BTreeMap::<u32, u32>::new());
        for epoch in 1..=times {
            (tries, filled) = (0, BTreeMap::new());
            for _ in 0..calls {
                for batch_loads in &all {
                    let first = batch_loads.next(FunctionIndex(0), epoch, SIZE);
                    for row in rows(Some(first)) {
                        tries += 1;
                        let members = filled.entry(row).or_default();
                        if *members < SIZE {
                            *members += 1;
                            batch_loads.found(FunctionIndex(0), epoch, row == first, *members == 1);
                            break;
                        }
                    }
                }
            }
        }
        let count = processes as f64 * f64::from(calls);
        (f64::from(tries) / count, count / filled.len() as f64)
    }

    #[test]
    fn one_process_fills_one_row_after_another() {
        let (tries, members) = gather(1, 8_000, 1);
        assert_eq!((tries, members), (1.0, 8.0));
    }

    #[test]
    fn many_processes_learn_how_many_they_are() {
        let (tries, members) = gather(2_000, 1, 40);
        assert!(tries < 4.0 && members > 2.0, "{tries} rows tried, {members} members");
    }

    #[test]
    fn a_call_looks_in_the_same_rows_each_time_and_in_none_twice() {
        for first in [None, Some(0), Some(5), Some(SHARED - 1), Some(OWN + 7), Some(u32::MAX)] {
            let all: Vec<u32> = rows(first).collect();
            assert_eq!(all, rows(first).collect::<Vec<_>>());
            let distinct: std::collections::BTreeSet<_> = all.iter().collect();
            assert_eq!(distinct.len(), all.len(), "{first:?}");
            assert!(!all.is_empty() && all.iter().all(|row| batch_rows::is_one(*row)), "{first:?}");
        }
    }
}
