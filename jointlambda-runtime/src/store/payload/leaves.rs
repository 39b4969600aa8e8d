//! How many branches arrive in one row, and how many of them one invocation brings.
//!
//! An update is billed by the size of the whole row. If a row grows beyond one write unit, each further
//! arrival costs more. An additional row costs one arrival and one read. So several rows are cheaper once a
//! single row would be larger than two units.
//!
//! The rows are laid out before any branch has returned, so the size of a slot is a guess. Branches that take small values are
//! expected to return a number. Branches that take large ones are expected to return one, and to leave a reference in their slot.
//!
//! A write unit has 1 KB on AWS, and 4 KB on Alibaba Cloud. So if the branches return numbers, one row serves up to 54 branches
//! on AWS and 128 on Alibaba Cloud, and a leaf of a wider fan-in has up to 26 and 111 slots. In a wide map, an output of up to
//! about 120 bytes stays in its slot on AWS, and one of about 110 bytes on Alibaba Cloud. The number of slots is committed with
//! the fan-out, and is serialised in its frame.

use std::{collections::BTreeSet, iter};

use jointlambda_providers::{Prices, bounds::SLOTS};

use super::{SLOT_OVERHEAD, Values};
use crate::{
    definition::NodeIndex,
    error::Fault,
    store::step::join_home,
    wire::{
        continuation::{Continuation, Fork},
        envelope::{FanIn, Launch, Value},
    },
};

/// The size of a slot whose branch returns a number, in a run of up to a minute, in bytes.
const SLOT: usize = 36;
/// The size of a slot whose branch has stored its value elsewhere.
const SLOT_OF_REFERENCE: usize = SLOT_OVERHEAD + Value::STORED_LEN;
/// A branch takes a large value if its arguments have more bytes than this. Keys and URLs, which stand for data elsewhere, have fewer.
const LARGE_ARGUMENT: usize = 512;
/// How many bytes the slot needs in addition for each call, if the branch is a line of several calls.
const INSIDE: usize = 8;
/// The size of a join row without its slots, in bytes: its key, counters and times.
const ROW: usize = 80;

impl Values<'_> {
    /// Decides in which rows the branches of a fan-out arrive. A fan-in that waits for the first `Ok`
    /// branches, for a time or for answers has a single row, which counts them.
    pub(super) fn lay_out(self, fork: &mut Fork) -> Result<(), Fault> {
        let FanIn::All { fails_fast, .. } = fork.fan_in else { return Ok(()) };
        let home = join_home(self.runtime.definition, fork.join);
        let most = self.runtime.cloud(home)?.provider.limits().slots_per_write;
        let calls: BTreeSet<_> = fork.branches.iter().filter_map(called).collect();
        let chunk = fork.fan_in.chunk().map(|chunk| chunk.min(most)).filter(|&chunk| chunk > 1);
        let chunk = chunk.filter(|_| !calls.iter().any(|&call| self.waits_long(call)));
        let prices = self.runtime.prices(home);
        let argument_len = fork.branches.iter().map(argument_len).sum::<usize>() / fork.branches.len().max(1);
        let slot = expected_slot(argument_len)
            + calls.iter().map(|&call| self.told_of_line(call)).max().unwrap_or(0);
        let launch = match fork.fan_in.limit() {
            Some(limit) => Launch::Limited(limit.clone()),
            None => chunk.map_or(Launch::AtOnce, Launch::Chunks),
        };
        let width = width(prices, fork.branches.len(), chunk.unwrap_or(1), slot);
        fork.fan_in = FanIn::All { launch, width, fails_fast };
        Ok(())
    }

    /// Whether the backoff of a call may be as long as its timeout. Such a call waits for a sweep, and its
    /// event is done. If its chunk were delivered again for other calls, the call would be retried too early.
    fn waits_long(self, call: NodeIndex) -> bool {
        let definition = self.runtime.definition;
        let line = definition.node(call).map(|node| definition.line_of(node)).unwrap_or_default();
        let nodes = iter::once(call).chain(line).filter_map(|node| definition.node(node));
        let mut functions = nodes.filter_map(|node| definition.function_of(node));
        functions
            .any(|function| function.is_tried_again() && function.retry.backoff_ms >= function.timeout_ms)
    }

    /// How many bytes the slot of a branch needs to describe a line of calls, if the branch begins with this
    /// call and ends with its line.
    fn told_of_line(self, call: NodeIndex) -> usize {
        let definition = self.runtime.definition;
        let last = definition.node(call).filter(|node| node.tail && !node.line.is_empty());
        last.map_or(0, |node| (1 + definition.line_of(node).len()) * INSIDE)
    }
}

/// The call that a branch begins with, if it begins with a call.
fn called(branch: &Continuation) -> Option<NodeIndex> {
    match branch {
        Continuation::Call(call) => Some(call.node),
        _ => None,
    }
}

/// The size of the arguments with which a branch begins.
fn argument_len(branch: &Continuation) -> usize {
    if let Continuation::Call(call) = branch { call.args.wire_len() } else { 0 }
}

/// The size of a slot whose branch takes so many bytes.
fn expected_slot(argument_len: usize) -> usize {
    if argument_len > LARGE_ARGUMENT { SLOT_OF_REFERENCE } else { SLOT }
}

/// How many of so many branches arrive in one row, where `chunk` of them do so at once and each takes `argument_len` bytes; `None`
/// where all do.
pub(crate) fn leaf_width(prices: &Prices, branches: usize, chunk: u32, argument_len: usize) -> Option<u32> {
    width(prices, branches, chunk.max(1), expected_slot(argument_len))
}

/// How many of `branches` branches arrive in one row, if `chunk` of them arrive at once and a slot has `slot`
/// bytes. `None` if all do.
fn width(prices: &Prices, branches: usize, chunk: u32, slot: usize) -> Option<u32> {
    let slots = |units: usize| (units * prices.write_unit_bytes).saturating_sub(ROW) / slot;
    if branches <= slots(2).min(SLOTS as usize) {
        return None;
    }
    let chunk = chunk as usize;
    // Branches that arrive together must be in one row.
    let most = (slots(1).min(SLOTS as usize) / chunk * chunk).max(chunk);
    let rows = branches.div_ceil(most);
    Some(branches.div_ceil(rows).next_multiple_of(chunk) as u32)
}

#[cfg(test)]
mod tests {
    use super::*;
    use jointlambda_providers::Provider;

    #[test]
    fn rows_are_as_wide_as_a_write_unit_once_one_is_larger_than_two() {
        let aws = |branches| width(Provider::AWS.prices(), branches, 1, SLOT);
        assert_eq!([0, 1, 32, 54].map(aws), [None; 4]);
        assert_eq!([55, 128, 1_000, 100_000].map(aws), [Some(19), Some(26), Some(26), Some(26)]);
        // A write unit of TableStore has 4 KB.
        let aliyun = |branches| width(Provider::ALIYUN.prices(), branches, 1, SLOT);
        assert_eq!([128, 129, 1_000].map(aliyun), [None, Some(65), Some(100)]);
        // Slots that describe three calls each.
        let of_lines = |branches| width(Provider::AWS.prices(), branches, 1, SLOT + 3 * INSIDE);
        assert_eq!([32, 33, 100].map(of_lines), [None, Some(11), Some(15)]);
    }

    #[test]
    fn branches_that_take_large_values_get_narrower_rows() {
        let of_32 = |argument_len| leaf_width(Provider::AWS.prices(), 32, 1, argument_len);
        assert_eq!([8, 200, 1_000, 100_000].map(of_32), [None, None, Some(11), Some(11)]);
    }

    #[test]
    fn what_arrives_at_once_is_in_one_row() {
        for provider in [Provider::AWS, Provider::ALIYUN] {
            for chunk in 1..=provider.limits().slots_per_write {
                for branches in [1, 50, 55, 100, 128, 129, 1_000, 12_345] {
                    let Some(width) = width(provider.prices(), branches, chunk, SLOT) else {
                        assert!(branches <= SLOTS as usize);
                        continue;
                    };
                    assert!(
                        width % chunk == 0 && (1..=SLOTS).contains(&width),
                        "{branches}: {width}, {chunk}"
                    );
                }
            }
        }
    }
}
