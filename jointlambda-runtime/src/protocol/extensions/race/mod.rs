//! Fan-ins that wait only for the first `Ok` branches: when such a fan-in is due, and which of its branches
//! count.
//!
//! The step that fills a slot of the join row also counts how many arrivals are `Ok`. The fan-in is due when
//! enough are `Ok`, or when so many others have arrived that this is impossible. The execution whose arrival makes
//! it due continues. Later arrivals change nothing.
//!
//! Executions may read the row at different times, and see different arrivals. So which branches count is committed
//! once, together with what follows: it is committed under the fan-in's own name.

pub(crate) mod losers;
pub(crate) mod select;

use futures_util::future::BoxFuture;

use super::fail_fast;
use crate::{
    backend::{
        Arrival,
        rule::{Counters, Rule, Verdict},
    },
    codec,
    error::{Fault, StoreError},
    protocol::{end, fan_in::Decider},
    runtime::actor::Actor,
    store::step::{DueFanIn, JoinRows, Step},
    wire::envelope::{Ended, Ending, FanIn, Frame},
};

/// The innermost fan-out around a step whose branches may fail.
pub(crate) fn innermost(frames: &[Frame]) -> Option<usize> {
    frames.iter().rposition(|frame| frame.fan_in.counts_ok())
}

/// Whether a fan-in with these arrivals waits for no other branch.
pub(crate) fn is_due(fan_in: &FanIn, arrived: &[Option<Ending>]) -> bool {
    let there = || arrived.iter().flatten();
    if fan_in.fails_fast() && there().any(fail_fast::stops) {
        return true;
    }

    let (filled, ok) =
        (there().count() as u32, there().filter(|arrived| is_ok(fan_in, arrived)).count() as u32);
    Rule::new(fan_in.first(), arrived.len() as u32).is_due(Counters { filled, ok })
}

/// The branches that count, in order: the first `Ok` ones, by the clocks where they ended. If there are too
/// few, the first branch with an `Err`. If there is no `Err`, the first branch that failed.
pub(crate) fn that_count(fan_in: &FanIn, arrived: &[Option<Ending>]) -> Vec<Ending> {
    let Some(first) = fan_in.first().or(fan_in.fails_fast().then_some(arrived.len() as u32)) else {
        return arrived.iter().flatten().cloned().collect();
    };
    let there = || arrived.iter().enumerate().filter_map(|(index, one)| Some((index, one.as_ref()?)));
    let mut ok: Vec<_> = there().filter(|(_, one)| is_ok(fan_in, one)).collect();
    if ok.len() >= first as usize {
        ok.sort_by_key(|(index, one)| (one.stamp.at_ms, *index));
        ok.truncate(first as usize);
        ok.sort_by_key(|(index, _)| *index);
        return ok.into_iter().map(|(_, one)| one.clone()).collect();
    }
    let rank = |ended: &Ended| match ended {
        // Nothing follows in a cancelled run.
        Ended::Cancelled => Some(0),
        Ended::Err(_) => Some(1),
        Ended::Failed(_) => Some(2),
        Ended::Returned(_) => None,
    };
    let others = there().filter_map(|(_, one)| Some((rank(&one.ended)?, one)));
    others.min_by_key(|(rank, _)| *rank).map(|(_, one)| one.clone()).into_iter().collect()
}

/// Whether a branch can win. In a `select!` a failure can, as a panic would in the direct call.
fn is_ok(fan_in: &FanIn, arrived: &Ending) -> bool {
    match arrived.ended {
        Ended::Returned(_) => true,
        Ended::Failed(_) => *fan_in == FanIn::Select,
        Ended::Err(_) | Ended::Cancelled => false,
    }
}

impl<'r> Decider<'r> {
    /// Ends a branch of a fan-in that waits for the `first` branches that are `Ok`. Returns the fan-in, if
    /// this execution is to continue from it.
    pub(crate) fn arrive_first(
        self,
        actor: &'r Actor,
        around: &'r [Frame],
        frame: &'r Frame,
        first: u32,
        arrived: Ending,
    ) -> BoxFuture<'r, Result<Option<DueFanIn>, Fault>> {
        Box::pin(async move {
            let rows = JoinRows::of(self.runtime.definition, &actor.of, around, frame);
            let (home, (key, slot)) = (rows.cloud, rows.of_branch(frame.index));
            let (ok, value) = (is_ok(&frame.fan_in, &arrived), codec::pack_row(&arrived));
            let arrival = self.runtime.rows(home)?.arrival(&actor.term, slot, frame.of);
            let arrival = Arrival { ok, first: Some(first), value, ..arrival };
            let answer = self.runtime.rows(home)?.arrive(&key, &arrival).await?;
            match arrival.rule().step(answer.counters(), arrival.ok, answer.fresh) {
                Verdict::Waits | Verdict::Late => return Ok(None),
                Verdict::Due | Verdict::Repeated => {}
            }
            let row = match answer.row {
                Some(row) => row,
                None => self.runtime.rows(home)?.get(&key).await?.unwrap_or_default(),
            };
            let slot =
                |index| row.slots.get(&index).map(|slot| codec::unpack_row(slot, "a slot")).transpose();
            let all: Vec<Option<Ending>> = (0..frame.of).map(slot).collect::<Result<_, _>>()?;
            // As in any fan-in: an earlier delivery of this event may have made it due, and crashed.
            if !answer.fresh && !actor.continues_any_outcome {
                let theirs = all[frame.index as usize].as_ref();
                if theirs.is_some_and(|theirs| theirs.stamp.event != actor.event) {
                    return Ok(None);
                }
                if end::tidy_if_over(self.runtime, actor, arrived.objects).await? {
                    return Ok(None);
                }
            }
            let objects = self.runtime.objects_of(&all);
            let join = Step::new(actor, around.to_vec(), frame.join, frame.turns.clone(), objects);
            if !is_due(&frame.fan_in, &all) {
                if frame.fan_in.wait().is_some() {
                    // The run had ended. A slot that is counted took the wait out of the run index.
                    return Ok(None);
                }
                return Err(StoreError::Corrupt("a fan-in that is due lacks a branch".to_owned()).into());
            }
            let count = that_count(&frame.fan_in, &all);
            Ok(Some(DueFanIn::new(join, frame.clone(), count, || self.runtime.stamp(actor))))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        definition::CloudIndex,
        wire::envelope::{CloudSet, EventId, Failure, Stamp, Value},
    };

    /// Arrivals as letters: `o` is `Ok`, `e` an `Err`, `f` a failure, `x` cancelled, `.` missing. Each
    /// arrival is a millisecond earlier than the one before it.
    fn arrived(letters: &str) -> Vec<Option<Ending>> {
        let one = |(index, letter): (usize, char)| {
            let value = Value::Inline(index.to_string().into());
            let ended = match letter {
                'o' => Ended::Returned(value),
                'e' => Ended::Err(value),
                'f' => Ended::Failed(Failure::new(index.to_string(), Vec::new(), String::new(), 1)),
                'x' => Ended::Cancelled,
                _ => return None,
            };
            let at_ms = 1000 - index as u64;
            let stamp = Stamp {
                event: EventId::NONE,
                at_ms,
                on: CloudIndex(0),
                attempt: 1,
                took_ms: 0,
                ran: 1,
                is_err: letter == 'e',
            };
            Some(Ending::of(ended, CloudSet::NONE, stamp))
        };
        letters.chars().enumerate().map(one).collect()
    }

    fn indices(arrived: &[Ending]) -> Vec<usize> {
        arrived.iter().map(|one| (1000 - one.stamp.at_ms) as usize).collect()
    }

    #[test]
    fn a_fan_in_is_due_when_enough_are_ok_or_cannot_be() {
        let cases = [
            (0, "", true),
            (1, "...", false),
            (1, "..o", true),
            (2, "o.e", false),
            (2, "oee", true),
            (2, "ff.", true),
            (2, "f..", false),
            (3, "e..", true),
            (3, "ooo", true),
        ];
        for (first, letters, due) in cases {
            assert_eq!(is_due(&FanIn::FirstOk(first), &arrived(letters)), due, "{first} of {letters}");
        }
    }

    #[test]
    fn a_fan_in_of_all_branches_is_due_when_none_is_missing() {
        for (letters, due) in [("", true), ("oo.", false), ("f.", false), ("ooo", true), ("oefx", true)] {
            assert_eq!(is_due(&FanIn::default(), &arrived(letters)), due, "{letters}");
        }
    }

    #[test]
    fn the_earliest_that_are_ok_count_else_an_err_else_a_failure() {
        let cases = [
            (2, "oooo", vec![2, 3]),
            (2, "o.eo", vec![0, 3]),
            (0, "oe", vec![]),
            (2, "ofee", vec![2]),
            (2, ".off", vec![2]),
            (1, "fex", vec![2]),
        ];
        for (first, letters, expected) in cases {
            assert_eq!(
                indices(&that_count(&FanIn::FirstOk(first), &arrived(letters))),
                expected,
                "{first} of {letters}"
            );
        }
    }
}
