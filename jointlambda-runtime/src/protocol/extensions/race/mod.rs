//! Races: `first_ok`, `race!` and `select!`, whose fan-in waits only for the first `Ok` branches. This file says when such a
//! fan-in is due, and which of its branches count.
//!
//! The step that fills a slot of the join row also counts how many arrivals are `Ok`. The fan-in is due when
//! enough are `Ok`, or when so many others have arrived that this is impossible. The execution whose arrival makes
//! it due continues. Later arrivals change nothing.
//!
//! Executions may read the row at different times, and see different arrivals. So which branches count is committed
//! once, together with what follows, under the fan-in's own name.
//!
//! A race has one join row, and so at most 128 branches. A branch that fails arrives as not `Ok` at the innermost race around it,
//! wherever in the branch it has failed. If too few branches are `Ok`, the outcome is the first `Err` in source order. If all
//! branches have failed, the failure goes outwards, to the next such branch or to the run. Branches that end at once may decide
//! the race while the glue still starts the others, and the glue then leaves the later ones out.
//!
//! A *late* branch is one that finishes after the fan-in was due. Its function runs to the end, and no sweep sends it again (see
//! `losers.rs`). Its objects may be on any cloud, so the end of the run deletes objects on every cloud. A function of a late
//! branch that has stored an object checks afterwards whether the run has ended, and then deletes the object itself.
//!
//! A `select!` is a race whose outcome says which arm has won. A disabled arm arrives as not `Ok`. An arm that fails for good can
//! win, and then fails the run. Of several sleeps, only the earliest starts. `order.rs` and `waits/order.rs` decide between arms
//! that are ready together.

pub(crate) mod losers;
pub(crate) mod order;

use futures_util::future::BoxFuture;

use super::fail_fast;
use crate::{
    backend::{
        Arrival,
        rule::{Counters, Rule, Verdict},
    },
    codec,
    error::{Fault, StoreError},
    protocol::{
        commit, end,
        fan_in::{Branch, arrival_in},
        outcome::Committed,
    },
    runtime::Runtime,
    store::step::{DueFanIn, Step},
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

/// Ends a branch of a fan-in that waits for the `first` branches that are `Ok`. Returns the fan-in, if this execution has to
/// continue from it.
pub(super) fn arrive<'a>(
    branch: &'a Branch<'a>,
    first: u32,
) -> BoxFuture<'a, Result<Option<DueFanIn>, Fault>> {
    Box::pin(async move {
        let Branch { runtime, actor, frame, ending, .. } = *branch;
        let table = branch.table()?;
        let (key, slot) = branch.rows.of_branch(frame.index);

        let arrival = Arrival {
            ok: is_ok(&frame.fan_in, ending),
            first: Some(first),
            value: codec::pack_row(ending),
            ..table.arrival(&actor.term, slot, frame.of)
        };
        let answer = branch.write_slot(&key, &arrival).await?;
        match arrival.rule().step(answer.counters(), arrival.ok, answer.fresh) {
            Verdict::Waits | Verdict::Late => return Ok(None),
            Verdict::Due | Verdict::Repeated => {}
        }

        let row = match answer.row {
            Some(row) => row,
            None => table.get(&key).await?.unwrap_or_default(),
        };
        let all: Vec<_> =
            (0..frame.of).map(|index| arrival_in(Some(&row), index)).collect::<Result<_, _>>()?;

        // As in any fan-in: an earlier delivery of this event may have made it due, and crashed.
        if !answer.fresh && !actor.continues_any_outcome {
            let is_of_another_event =
                all[frame.index as usize].as_ref().is_some_and(|own| own.stamp.event != actor.event);
            if is_of_another_event || end::tidy_if_over(runtime, actor, ending.objects).await? {
                return Ok(None);
            }
        }

        if !is_due(&frame.fan_in, &all) {
            // The run had ended. A slot that is counted took the wait out of the run index.
            if frame.fan_in.wait().is_some() {
                return Ok(None);
            }
            return Err(StoreError::Corrupt("a fan-in that is due lacks a branch".to_owned()).into());
        }

        let step = branch.fan_in(runtime.objects_of(&all));
        Ok(Some(DueFanIn::new(step, frame.clone(), that_count(&frame.fan_in, &all), || runtime.stamp(actor))))
    })
}

/// A fan-in of any kind that is due with these arrivals.
pub(crate) fn due_fan_in(
    runtime: &Runtime,
    step: Step,
    frame: &Frame,
    arrived: &[Option<Ending>],
) -> DueFanIn {
    // Nothing is stored for an outcome from outside that has not come.
    let objects = match frame.fan_in.wait() {
        Some(_) => arrived.iter().flatten().fold(step.objects, |all, one| all | one.objects),
        None => runtime.objects_of(arrived),
    };

    let stamp = runtime.stamp(&step.actor);
    DueFanIn::new(Step { objects, ..step }, frame.clone(), that_count(&frame.fan_in, arrived), || stamp)
}

/// Commits that a race has no winner. Another execution may have seen one more branch, which has a value, so the fan-in's own
/// row decides. Returns the outcome that this execution has to dispatch.
pub(super) async fn commit_loss(
    runtime: &Runtime,
    due: &DueFanIn,
    ending: Ending,
) -> Result<Option<Committed>, Fault> {
    let committed = commit::commit_end(runtime, &due.join, ending.ended).await?;
    Ok(commit::adopt(runtime, &due.join, committed).await?.into_outcome())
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
