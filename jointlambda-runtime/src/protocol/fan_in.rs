//! Where branches meet: arrivals in join rows, and the fan-in that follows the last one.
//!
//! A small fan-in has one join row. A larger one has a tree of rows, so that no row becomes large or hot:
//! branches arrive in leaf rows, as many in each as the fork says, and full rows arrive at the next level. An
//! arrival is one atomic operation. The execution that fills the last slot of a row continues, and so does an execution
//! that finds the row full on a retry. With `at_most(n)`, an arrival also starts the next branch
//! (`wire/at_most.rs`). Branches that one invocation has run arrive together: one operation fills their slots, if
//! none of them is filled.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::{self, BoxFuture};

use super::{
    commit::{self, Committer},
    cursor::At,
    end,
    execute::Executor,
    extensions::{
        fail_fast::{self, turns::limit_with_turns},
        max_calls::check_calls,
        race,
    },
    glue,
    outcome::{Committed, Successor},
};
use crate::{
    backend::{Arrival, ArrivalMode, Arrived, Row, rule::Verdict},
    codec,
    definition::{CloudIndex, NodeDef, NodeIndex},
    error::{Failed, Fault, StoreError},
    id::{Incarnation, RowKey},
    lang::machine::Input,
    runtime::{Runtime, actor::Actor},
    store::{
        payload::{Bases, Values},
        step::{DueFanIn, JoinRows, Step, join_home},
    },
    wire::{
        at_most,
        envelope::{CloudSet, Continuation, Ended, Ending, Frame, Stamp},
        summary::Summary,
    },
};

/// What follows from an arrival.
pub(crate) struct ArrivalResult {
    /// The fan-in, if all its branches have arrived and this execution is to continue from it.
    pub(crate) full: Option<DueFanIn>,
    /// The branch that starts now, if some wait for their turn.
    pub(crate) next: Option<(At, Continuation)>,
}

/// An arrival in a fan-out with a limit. It lets another branch start.
struct Freed {
    /// The place of the arrival, see `wire/at_most.rs`.
    place: u32,
    /// When the branch arrived, in milliseconds since the run's start. All executions of its event see the same
    /// time.
    at_ms: u64,
    objects: CloudSet,
}

/// Decides the outcomes of fan-ins.
#[derive(Clone, Copy)]
pub(crate) struct Decider<'r> {
    pub(crate) runtime: &'r Runtime,
    pub(crate) values: Values<'r>,
    pub(crate) executor: Executor<'r>,
}

impl<'r> Decider<'r> {
    pub(crate) fn of(runtime: &'r Runtime) -> Self {
        Decider { runtime, values: Values::of(runtime), executor: Executor::of(runtime) }
    }

    /// Ends the innermost branch, or the run if there is none. Idempotent. Returns the fan-in, if all its
    /// branches have arrived and this execution is to continue from it.
    pub(crate) async fn arrive(
        self,
        actor: &Actor,
        frames: &[Frame],
        arrived: Ending,
    ) -> Result<Option<DueFanIn>, Fault> {
        self.fill(actor, frames, arrived, &mut None).await
    }

    /// Like [`arrive`](Self::arrive), for branches that may wait for their turn. It also returns the branch
    /// that starts now.
    pub(crate) fn arrive_and_start(
        self,
        actor: &'r Actor,
        frames: &'r [Frame],
        arrived: Ending,
    ) -> BoxFuture<'r, Result<ArrivalResult, Fault>> {
        Box::pin(async move {
            let mut freed = None;
            let full = self.fill(actor, frames, arrived, &mut freed).await?;
            let next = match freed {
                Some(freed) if full.is_none() => self.next_branch(actor, frames, freed).await?,
                _ => None,
            };
            Ok(ArrivalResult { full, next })
        })
    }

    /// The branch that starts in the place of an ended one, if any. In a run that is over, none starts.
    async fn next_branch(
        self,
        actor: &Actor,
        frames: &[Frame],
        Freed { place, at_ms, objects }: Freed,
    ) -> Result<Option<(At, Continuation)>, Fault> {
        let Some((frame, around)) = frames.split_last() else { return Ok(None) };
        let found = frame.fan_in.limit().and_then(|limit| at_most::find(frame.of, limit, place));
        let Some((part, within)) = found else { return Ok(None) };
        let is_over = end::tidy_if_over(self.runtime, actor, CloudSet::NONE);
        let (part, is_over) = future::join(self.values.fetch(&actor.of, part), is_over).await;
        // If the run's table cannot be read, branches on other clouds continue.
        if is_over.unwrap_or(false) {
            return Ok(None);
        }
        let part: Vec<Option<(u32, Continuation)>> = codec::unpack(&part?, "a part of a fan-out")?;
        let Some((index, mut continuation)) = part.into_iter().nth(within).flatten() else { return Ok(None) };
        if index >= frame.of {
            return Err(Fault::Poison("a part of a fan-out has a branch too many".to_owned()));
        }
        let frames = [around, &[Frame { index, ..frame.clone() }]].concat();
        let since = actor.term.started_at.saturating_add(at_ms);
        continuation.begin_times(since, actor.term.deadline);
        Ok(Some((At::new(frames, objects, since), continuation)))
    }

    /// Ends several branches of a fan-out at once. All of them arrive in one row. Idempotent, even if some of
    /// them have arrived before, together with other branches. Returns the fan-in as [`arrive`](Self::arrive)
    /// does.
    pub(crate) fn arrive_together(
        self,
        actor: &'r Actor,
        mut ended: Vec<(Vec<Frame>, Ending)>,
    ) -> BoxFuture<'r, Result<Option<DueFanIn>, Fault>> {
        Box::pin(async move {
            let fitted: Vec<_> = ended
                .iter_mut()
                .map(|(frames, arrived)| self.values.fit_slot(actor, frames, arrived))
                .collect();
            future::try_join_all(fitted).await?;
            let ended: Vec<_> = ended.iter().map(|(frames, arrived)| (&frames[..], arrived)).collect();
            self.fill_slots(actor, &ended, &mut None).await
        })
    }

    /// Fills the slot of a branch, and the slots above it if this completes their rows. Records whether
    /// another branch can start.
    fn fill(
        self,
        actor: &'r Actor,
        frames: &'r [Frame],
        mut arrived: Ending,
        freed: &'r mut Option<Freed>,
    ) -> BoxFuture<'r, Result<Option<DueFanIn>, Fault>> {
        Box::pin(async move {
            let Some((frame, around)) = frames.split_last() else {
                end::end_run(self.runtime, actor, arrived).await?;
                return Ok(None);
            };
            if frame.fan_in.fails_fast() {
                self.recognise_err(actor, &mut arrived).await?;
            }
            self.values.fit_slot(actor, frames, &mut arrived).await?;
            if let Some(first) = frame.fan_in.first() {
                return self.arrive_first(actor, around, frame, first, arrived).await;
            }
            self.fill_slots(actor, &[(frames, &arrived)], freed).await
        })
    }

    /// Fills the slots of branches that arrive in one row, and the slots above them if this completes their
    /// rows.
    fn fill_slots(
        self,
        actor: &'r Actor,
        ended: &'r [(&'r [Frame], &'r Ending)],
        freed: &'r mut Option<Freed>,
    ) -> BoxFuture<'r, Result<Option<DueFanIn>, Fault>> {
        Box::pin(async move {
            let Some(&(frames, arrived)) = ended.first() else { return Ok(None) };
            let Some((frame, around)) = frames.split_last() else { return Ok(None) };
            let rows = JoinRows::of(self.runtime.definition, &actor.of, around, frame);
            let home = rows.cloud;
            let (mut level, mut of, mut width) = (0, frame.of, rows.slots(0));
            let mut row = frame.index / width;
            let objects = ended.iter().fold(CloudSet::NONE, |all, (_, arrived)| all | arrived.objects);
            let slot = |&(frames, arrived): &(&[Frame], &Ending)| {
                (frames.last().map_or(0, |frame| frame.index % width), codec::pack_row(arrived))
            };
            let mut slots: Vec<(u32, Bytes)> = ended.iter().map(slot).collect();

            // The turn comes first. A branch that crashes in between is still open, and takes the same turn again.
            let turn = match limit_with_turns(frame) {
                Some(limit) if matches!(arrived.ended, Ended::Returned(_)) => {
                    Some(Box::pin(self.take_turn(actor, &rows, frame, limit)).await?)
                }
                _ => None,
            };
            let top = loop {
                let key = rows.at(level, row);
                let arrival = self.runtime.rows(home)?.arrival(&actor.term, 0, width.min(of - row * width));
                // Only branches that were in flight are counted.
                let counts = level == 0 && frame.fan_in.limit().is_some();
                let mode = if counts { ArrivalMode::Numbered } else { ArrivalMode::Always };
                // An arrival that stops the fan-out starts nothing, so it takes no place either.
                let has_place = counts && !(frame.fan_in.fails_fast() && fail_fast::stops(arrived));
                let arrival = Arrival { ok: has_place, mode, ..arrival };
                let mut answer = self.fill_row(home, &key, &arrival, &slots).await?;
                if level == 0
                    && frame.fan_in.fails_fast()
                    && let Some(end) = self.stopping_end(&rows, frame, arrived, &mut answer).await?
                {
                    return self.stopped_by(actor, around, frame, end, answer.fresh).await;
                }
                if counts {
                    if !answer.fresh && answer.row.is_none() {
                        answer.row = self.runtime.rows(home)?.get(&key).await?;
                    }
                    let made = number_of(&answer, frame.index % width, arrived.stamp, actor)?;
                    *freed = made.map(|(number, at_ms)| {
                        let place = turn.unwrap_or(at_most::place(row, number, width));
                        Freed { place, at_ms, objects }
                    });
                }
                // This execution may have stored values after the end of the run.
                let stored =
                    if answer.fresh || actor.continues_any_outcome { CloudSet::NONE } else { actor.stored() };
                if !stored.is_empty() && end::tidy_if_over(self.runtime, actor, stored).await? {
                    return Ok(None);
                }
                // A full row has no late arrivals, because each slot is filled once.
                if arrival.rule().step(answer.counters(), false, answer.fresh) == Verdict::Waits {
                    return Ok(None);
                }
                let is_top = of <= width;
                if answer.row.is_none() && (is_top || !answer.fresh) {
                    answer.row = self.runtime.rows(home)?.get(&key).await?;
                }
                let there = answer.row.unwrap_or_default();
                // The event that filled the slot continues, with this or its next delivery, unless the run has
                // ended. (Above the leaves, a slot stands for a full row, so any execution may continue.)
                if !answer.fresh && !actor.continues_any_outcome {
                    let filled =
                        slots.iter().filter_map(|(slot, _)| there.slots.get(slot)).filter(|_| level == 0);
                    let theirs = filled.map(|slot| codec::unpack_row::<Ending>(slot, "a slot"));
                    let theirs = theirs.collect::<Result<Vec<_>, _>>()?;
                    if !theirs.is_empty() && theirs.iter().all(|theirs| theirs.stamp.event != actor.event) {
                        return Ok(None);
                    }
                    if end::tidy_if_over(self.runtime, actor, objects).await? {
                        return Ok(None);
                    }
                }
                if is_top {
                    break there;
                }
                (level, of, width) = (level + 1, of.div_ceil(width), rows.slots(level + 1));
                slots = vec![(row % width, Bytes::new())];
                row /= width;
            };
            let leaves = match level {
                0 => vec![Some(top)],
                _ => self.runtime.rows(home)?.get_many(&rows.leaves(frame.of)).await?,
            };
            let arrived = collect(frame, leaves)?;
            let objects = arrived.iter().fold(CloudSet::NONE, |all, arrived| all | arrived.objects);
            let join = Step::new(actor, around.to_vec(), frame.join, frame.turns.clone(), objects);
            if frame.fan_in.fails_fast() {
                return Ok(Some(self.full_of(join, frame, &Vec::from_iter(arrived.into_iter().map(Some)))));
            }
            Ok(Some(DueFanIn::new(join, frame.clone(), arrived, || self.runtime.stamp(actor))))
        })
    }

    /// Fills slots of a row in one step. If some are already filled, it repeats the step with the others.
    /// Slots are never emptied, so this ends.
    async fn fill_row(
        self,
        home: CloudIndex,
        key: &RowKey,
        arrival: &Arrival,
        slots: &[(u32, Bytes)],
    ) -> Result<Arrived, Fault> {
        let mut open = slots.to_vec();
        loop {
            let mut all = open.iter().cloned();
            let (slot, value) = all.next().unwrap_or_default();
            let together = Arrival { slot, value, more: all.collect(), ..arrival.clone() };
            let mut answer = self.runtime.rows(home)?.arrive(key, &together).await?;
            if answer.fresh || open.len() <= 1 {
                return Ok(answer);
            }
            if answer.row.is_none() {
                answer.row = self.runtime.rows(home)?.get(key).await?;
            }
            let is_open = |slot: &u32| answer.row.as_ref().is_none_or(|row| !row.slots.contains_key(slot));
            open.retain(|(slot, _)| is_open(slot));
            if open.is_empty() {
                return Ok(answer);
            }
        }
    }

    /// Reads which branches of a fan-out have arrived. Returns their arrivals, by branch.
    pub(crate) fn arrived(
        self,
        of: &'r Incarnation,
        around: &'r [Frame],
        frame: &'r Frame,
    ) -> BoxFuture<'r, Result<Vec<Option<Ending>>, Fault>> {
        Box::pin(async move {
            let rows = JoinRows::of(self.runtime.definition, of, around, frame);
            arrivals_in(frame, &self.runtime.rows(rows.cloud)?.get_many(&rows.leaves(frame.of)).await?)
        })
    }

    /// A fan-in that is due, with these arrivals.
    pub(crate) fn full_of(self, join: Step, frame: &Frame, arrived: &[Option<Ending>]) -> DueFanIn {
        let count = race::that_count(&frame.fan_in, arrived);
        // Nothing is stored for an answer that has not come.
        let objects = match frame.fan_in.wait() {
            Some(_) => arrived.iter().flatten().fold(join.objects, |all, one| all | one.objects),
            None => self.runtime.objects_of(arrived),
        };
        let stamp = self.runtime.stamp(&join.actor);
        DueFanIn::new(Step { objects, ..join }, frame.clone(), count, || stamp)
    }

    /// Runs the glue after a fan-in, and decides what follows. Returns `None` if the execution of another event
    /// was first.
    pub(crate) fn fan_in(self, full: DueFanIn) -> BoxFuture<'r, Result<Option<(Step, Committed)>, Fault>> {
        Box::pin(async move {
            let node = self.runtime.node(full.join.node)?;
            self.stop_losers(&full).await?;
            match without_value(&full) {
                None => {}
                Some(_) if self.caught_failure(&full).is_some() => {}
                // Another execution may have seen one more branch, which has a value.
                Some(ended) if full.frame.fan_in.counts_ok() => {
                    let committed = commit::commit_end(self.runtime, &full.join, ended.ended).await?;
                    let adopted = commit::adopt(self.runtime, &full.join, committed).await?.into_outcome();
                    return Ok(adopted.map(|committed| (full.join, committed)));
                }
                Some(ended) => return Ok(Some((full.join, Committed::Ended(ended)))),
            }
            if full.frame.of == 0 {
                Box::pin(self.write_for(&full)).await?;
            }
            let (mut continuation, bases) = self.glue_after(&full, node).await?;
            let DueFanIn { mut join, last, .. } = full;
            check_calls(self.runtime.definition, &join.frames, &continuation)?;
            let is_bare = self.is_bare(node, &continuation);
            join.bases = bases;
            let committed = if is_bare {
                commit::store_large_values(self.runtime, &mut join, &mut continuation).await?;
                Some(Committed::Next(Successor { continuation, objects: join.objects, stamp: last }))
            } else {
                Committer::new(self.runtime).commit(&mut join, continuation).await?.into_outcome()
            };
            Ok(committed.map(|committed| (join, committed)))
        })
    }

    /// What follows a fan-in that has no row to decide, or that cannot continue. Returns `None` for a fan-in
    /// with a row to decide. Changes nothing.
    pub(crate) async fn undecided_fan_in(self, full: &DueFanIn) -> Result<Option<Committed>, Fault> {
        let node = self.runtime.node(full.join.node)?;
        if full.frame.fan_in.counts_ok() {
            return Ok(None);
        }
        if let Some(ended) = without_value(full) {
            return Ok(Some(Committed::Ended(ended)));
        }
        if !node.pure || node.tail {
            return Ok(None);
        }
        let (continuation, _) = self.glue_after(full, node).await?;
        let is_bare = self.is_bare(node, &continuation);
        Ok(is_bare.then_some(Committed::Next(Successor {
            continuation,
            objects: full.join.objects,
            stamp: full.last,
        })))
    }

    /// Like [`undecided_fan_in`](Self::undecided_fan_in), but without the values, which may no longer exist.
    /// It returns the call that follows if the glue does not return early.
    pub(crate) fn summarised_fan_in(self, full: &DueFanIn) -> Result<Option<Committed>, Fault> {
        let node = self.runtime.node(full.join.node)?;
        if full.frame.fan_in.counts_ok() {
            return Ok(None);
        }
        if let Some(ended) = without_value(full) {
            return Ok(Some(Committed::Ended(ended)));
        }
        let Some(next) = self.bare_next(node) else { return Ok(None) };
        // Such glue neither leaves nor enters a loop.
        let summary = Summary::Call { node: next, turns: full.join.iterations.clone() };
        let (continuation, _) = summary.unfold(self.runtime.definition)?;
        Ok(Some(Committed::Next(Successor { continuation, objects: full.join.objects, stamp: full.last })))
    }

    /// Whether all executions compute the same continuation after a fan-in: a call of one function, or an end, by
    /// glue that only moves values about. Then it is dispatched without a commit. A call that gathers in
    /// batches is committed, because its row is committed with it.
    fn is_bare(self, node: &NodeDef, continuation: &Continuation) -> bool {
        let is_the_same = match continuation {
            Continuation::Call(call) => {
                let next = self.runtime.definition.node(call.node);
                let function = next.and_then(|next| self.runtime.definition.function_of(next));
                function.is_none_or(|function| function.batch.is_none())
            }
            Continuation::Return(_) | Continuation::Err(_) => true,
            _ => false,
        };
        node.pure && !node.tail && is_the_same
    }

    /// The one call that follows a fan-in without a commit, if it is known without the values. (The glue may
    /// still return early instead.)
    pub(crate) fn bare_next(self, node: &NodeDef) -> Option<NodeIndex> {
        let (true, &[next]) = (node.pure && !node.tail, node.next) else { return None };
        let def = self.runtime.definition.node(next)?;
        self.runtime.definition.function_of(def).filter(|function| function.batch.is_none()).map(|_| next)
    }

    /// The failure of a fan-in, if it is in a `catch`.
    fn caught_failure(self, full: &DueFanIn) -> Option<Failed> {
        let is_caught = self.runtime.code.catches.contains(&full.join.node.0);
        match is_caught.then(|| without_value(full))??.ended {
            Ended::Failed(failure) => Some(Failed::of_child(&failure.cause)),
            _ => None,
        }
    }

    /// Runs the glue after a full fan-in whose branches all have values, or whose failure is caught.
    pub(crate) fn glue_after(
        self,
        full: &'r DueFanIn,
        node: &'r NodeDef,
    ) -> BoxFuture<'r, Result<(Continuation, Bases), Fault>> {
        Box::pin(async move {
            let DueFanIn { join, frame, arrived, .. } = full;
            let values = arrived.iter().filter_map(|arrived| arrived.ended.value().cloned()).collect();
            let of = &join.actor.of;
            let runtime = self.runtime;
            let home = join_home(runtime.definition, join.node);
            let branches =
                self.values.fetch_outputs(of, home, values).await.map_err(Fault::of_needed_value)?;
            let loaded = glue::load(runtime, of, node.resume, &join.frames, frame.vars.clone()).await?;
            let input = self.caught_failure(full).map_or(Input::Branches(branches), Input::Failed);
            glue::after_step(runtime, join, input, loaded)
        })
    }
}

/// The number of an arrival among the counted arrivals of its row, and when it was made. `None` if an execution of
/// another event made it: then that event starts what follows.
///
/// A store that keeps no numbers only knows the number of a new arrival. The number of an earlier arrival is
/// estimated from the times. If the estimate is another arrival's number, a branch that is already started is
/// sent again, and a sweep starts the missing one.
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

/// The end of the first branch without a value, if there is one.
fn without_value(full: &DueFanIn) -> Option<Ending> {
    let ended = full.arrived.iter().find(|arrived| arrived.ended.value().is_none())?;
    Some(Ending { objects: full.join.objects, ..ended.clone() })
}

fn collect(frame: &Frame, leaves: Vec<Option<Row>>) -> Result<Vec<Ending>, Fault> {
    let missing = || StoreError::Corrupt("a full fan-in lacks a branch".to_owned());
    let mut arrived = Vec::with_capacity(frame.of as usize);
    for (leaf, row) in (0..).zip(leaves) {
        // A wait that is over has one more slot.
        let slots = frame.width().min(frame.of.saturating_sub(leaf * frame.width()));
        for (_, bytes) in row.ok_or_else(missing)?.slots.range(..slots) {
            arrived.push(codec::unpack_row(bytes, "a slot")?);
        }
    }
    if arrived.len() != frame.of as usize {
        return Err(missing().into());
    }
    Ok(arrived)
}

/// The arrivals in the leaves of a fan-in, by branch.
pub(crate) fn arrivals_in(frame: &Frame, leaves: &[Option<Row>]) -> Result<Vec<Option<Ending>>, Fault> {
    let width = frame.width();
    let leaf = |index: u32| leaves.get((index / width) as usize)?.as_ref();
    (0..frame.of).map(|index| arrival_in(leaf(index), index % width)).collect()
}

/// The arrival in one slot of a leaf.
pub(crate) fn arrival_in(leaf: Option<&Row>, slot: u32) -> Result<Option<Ending>, Fault> {
    leaf.and_then(|leaf| leaf.slots.get(&slot)).map(|bytes| codec::unpack_row(bytes, "a slot")).transpose()
}
