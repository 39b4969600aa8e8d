//! The fan-in, where the branches of a fan-out meet.
//!
//! A fan-in has a *join row* with one slot for each branch. A branch that ends *arrives*: one atomic write fills its slot with
//! its value, unless the slot is filled, and returns how many slots are filled now. The table applies the writes to a row one
//! after another. So if the last two branches arrive at once, exactly one of them is told that it has filled the last slot.
//! The fan-in is then *due*, and that execution runs the glue after it, like the glue after any other step.
//!
//! That execution may crash before it has dispatched, so the redelivery of any branch that finds the row full continues, too.
//! Several executions may therefore continue from one fan-in, and that is safe in one of two ways. Either the fan-in is committed
//! in a home row like any step, and one write wins. Or its glue only passes the branches' values on, so that every execution
//! computes the same continuation from the full row. Such a fan-in saves its commit, and the step after it is committed once.
//!
//! A large fan-in has a tree of join rows, so that no row becomes large or hot. The branches arrive in the leaves, and the
//! arrival that fills a row goes on to arrive in the row above it.
//!
//! `tests/faults/size.rs` holds maps, and maps of maps, with up to 100,000 branches to these limits:
//!
//! - No row is over 64 KB, although DynamoDB takes 400 KB and TableStore 2 MB. A join row has at most 128 slots, a slot holds a
//!   value only where that is cheap, and the text of a failure is cut to its share of 48 KB.
//! - No row takes over 1,000 write units a second. A join row is written once for each slot, and equal outputs do not share a
//!   row.
//! - The last of N branches starts after a time that grows with log N, because relays start them.
//! - A map of N branches takes N writes, and one more for each full row but the last.
//!
//! A fan-in reads its leaves, and the outputs that have rows of their own, with 100 rows in a request and 16 requests at a time.

use std::{
    iter,
    ops::ControlFlow::{Break, Continue},
};

use bytes::Bytes;
use futures_util::future::BoxFuture;

use super::{
    commit::{self, Commit, Committer, CreatedBy},
    cursor::At,
    end,
    extensions::{self, ArrivalState},
    glue,
    outcome::{Committed, Successor},
};
use crate::{
    backend::{Arrival, Arrived, Row},
    codec,
    error::{Fault, StoreError},
    id::{Incarnation, RowKey},
    lang::machine::Input,
    runtime::{Runtime, actor::Actor},
    store::{
        payload::{Bases, Values},
        rows::Rows,
        step::{DueFanIn, JoinRows, Step, join_home},
    },
    wire::envelope::{CloudSet, Continuation, Ending, Frame},
};

/// What follows from an arrival.
pub(crate) struct ArrivalResult {
    /// The fan-in, if it is due and this execution has to continue from it.
    pub(crate) due: Option<DueFanIn>,
    /// A branch that starts in the place of the ended one, if the fan-out does not start all its branches at once.
    pub(crate) next: Option<(At, Continuation)>,
}

/// Ends the innermost branch of `frames`, or the run if there is no branch. This can be repeated.
pub(crate) fn arrive<'a>(
    runtime: &'a Runtime,
    actor: &'a Actor,
    frames: &'a [Frame],
    ending: Ending,
) -> BoxFuture<'a, Result<ArrivalResult, Fault>> {
    Box::pin(async move {
        let mut features = ArrivalState::default();
        let due = end_branch(runtime, actor, frames, ending, &mut features).await?;

        let next = if due.is_none() {
            extensions::after_arrival(runtime, actor, frames, features).await?
        } else {
            None
        };
        Ok(ArrivalResult { due, next })
    })
}

/// Like [`arrive`], for a branch that has failed or was stopped. No other branch starts in its place.
pub(crate) async fn arrive_alone(
    runtime: &Runtime,
    actor: &Actor,
    frames: &[Frame],
    ending: Ending,
) -> Result<Option<DueFanIn>, Fault> {
    end_branch(runtime, actor, frames, ending, &mut ArrivalState::default()).await
}

fn end_branch<'a>(
    runtime: &'a Runtime,
    actor: &'a Actor,
    frames: &'a [Frame],
    mut ending: Ending,
    features: &'a mut ArrivalState,
) -> BoxFuture<'a, Result<Option<DueFanIn>, Fault>> {
    Box::pin(async move {
        // Outside every fan-out, the end of the branch is the end of the run.
        let Some((frame, around)) = frames.split_last() else {
            end::end_run(runtime, actor, ending).await?;
            return Ok(None);
        };

        // A value that is too large for a slot is stored first.
        extensions::before_arrival(runtime, actor, frame, &mut ending).await?;
        Values::of(runtime).fit_slot(actor, frames, &mut ending).await?;

        let branch = Branch::new(runtime, actor, around, frame, &ending);
        match extensions::other_arrival(&branch) {
            None => branch.fill_slot(features).await,
            Some(other) => other.await,
        }
    })
}

/// A branch that has ended, on its way into the join rows.
pub(super) struct Branch<'a> {
    pub(super) runtime: &'a Runtime,
    pub(super) actor: &'a Actor,
    /// The fan-outs around the branch's own.
    pub(super) around: &'a [Frame],
    /// The branch's fan-out, and its index there.
    pub(super) frame: &'a Frame,
    pub(super) ending: &'a Ending,
    /// The clouds whose object stores hold values of the arrival.
    pub(super) objects: CloudSet,
    pub(super) rows: JoinRows<'a>,
}

impl<'a> Branch<'a> {
    pub(super) fn new(
        runtime: &'a Runtime,
        actor: &'a Actor,
        around: &'a [Frame],
        frame: &'a Frame,
        ending: &'a Ending,
    ) -> Self {
        let rows = JoinRows::of(runtime.definition, &actor.of, around, frame);
        Branch { runtime, actor, around, frame, ending, objects: ending.objects, rows }
    }

    /// Fills the branch's slot. Returns the fan-in if it is due, and this execution has to continue from it.
    pub(super) fn fill_slot(
        &'a self,
        features: &'a mut ArrivalState,
    ) -> BoxFuture<'a, Result<Option<DueFanIn>, Fault>> {
        Box::pin(async move {
            let table = self.table()?;
            let leaf = Place::in_leaf(&self.rows, self.frame);

            // This atomic write fills the slot and counts the filled slots. For a tail call, it is also the commit.
            extensions::before_slot(self, features).await?;
            let arrival = leaf.arrival(table, self.actor, codec::pack_row(self.ending));
            let arrival = extensions::adapt_arrival(self, arrival, features);
            let mut answer = self.write_slot(&leaf.key, &arrival).await?;
            if let Break(due) = extensions::on_arrival(self, &arrival, &mut answer, features).await? {
                return Ok(due);
            }

            // Every branch but the last one stops here.
            let is_repeated = self.is_repeated(&answer);
            let Some(row) = self.continue_if_full(&leaf, &arrival, answer).await? else { return Ok(None) };

            let leaves = if leaf.is_top() {
                vec![Some(row)]
            } else if self.arrive_above(leaf).await? {
                table.get_many(&self.rows.leaves(self.frame.of)).await?
            } else {
                return Ok(None);
            };

            let endings = all_endings(self.frame, leaves)?;
            let objects = endings.iter().fold(CloudSet::NONE, |all, ending| all | ending.objects);
            Ok(Some(DueFanIn { is_repeated, ..extensions::due_fan_in(self, self.fan_in(objects), endings) }))
        })
    }

    /// Writes the branch's arrival. If the row refuses it, no slot may ever name the output that the branch has stored.
    pub(super) async fn write_slot(&self, key: &RowKey, arrival: &Arrival) -> Result<Arrived, Fault> {
        let table = self.table()?;
        let answer = table.arrive(key, arrival).await?;

        let may_have_output_rows = self.ending.digest_of_row().is_some() || !arrival.more.is_empty();
        if !answer.fresh && may_have_output_rows && table.scans_to_purge() {
            Box::pin(self.runtime.home_rows().note_stray_rows(self.actor)).await?;
        }
        Ok(answer)
    }

    /// Decides whether this execution continues after it has arrived in a row. Returns the row if it does.
    ///
    /// The execution that fills the last slot continues. But it may crash before it has dispatched, and then its event is
    /// delivered again. That delivery finds its slot filled, and cannot tell whether it was the last. So it continues too, if the
    /// row is full and the slot has its event's stamp.
    async fn continue_if_full(
        &self,
        place: &Place,
        arrival: &Arrival,
        answer: Arrived,
    ) -> Result<Option<Row>, Fault> {
        let Branch { runtime, actor, .. } = *self;
        let is_repeated = self.is_repeated(&answer);

        // A repeated execution may have stored objects after the end of the run.
        if is_repeated
            && !actor.stored().is_empty()
            && end::tidy_if_over(runtime, actor, actor.stored()).await?
        {
            return Ok(None);
        }

        // The answer has the count of filled slots, as it was right after this write.
        if !arrival.rule().is_due(answer.counters()) {
            return Ok(None);
        }

        // Some tables return the row with their answer. Below the top, a new arrival does not need it.
        let mut row = answer.row;
        if row.is_none() && (place.is_top() || !answer.fresh) {
            row = self.table()?.get(&place.key).await?;
        }
        let row = row.unwrap_or_default();

        // A duplicate event has found its slot filled by another event, and that event continues. Only leaves have stamps.
        if is_repeated && place.level == 0 && is_filled_by_another_event(&row, arrival, actor)? {
            return Ok(None);
        }

        // A redelivery may come long after the fan-in has continued, and even after the end of the run.
        if is_repeated && end::tidy_if_over(runtime, actor, self.objects).await? {
            return Ok(None);
        }
        Ok(Some(row))
    }

    /// Whether this is an execution of an event, and its slot was filled before.
    fn is_repeated(&self, answer: &Arrived) -> bool {
        !answer.fresh && !self.actor.continues_any_outcome
    }

    /// Lets a full row arrive in the rows above it. Returns whether this has filled the top row.
    async fn arrive_above(&self, mut place: Place) -> Result<bool, Fault> {
        let table = self.table()?;

        while !place.is_top() {
            place = place.above(&self.rows);
            let arrival = place.arrival(table, self.actor, Bytes::new());
            let answer = table.arrive(&place.key, &arrival).await?;

            if self.continue_if_full(&place, &arrival, answer).await?.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The table that holds the join rows.
    pub(super) fn table(&self) -> Result<Rows<'a>, Fault> {
        self.runtime.rows(self.rows.cloud)
    }

    /// The branch's fan-in, as a step of the run.
    pub(super) fn fan_in(&self, objects: CloudSet) -> Step {
        Step::new(self.actor, self.around.to_vec(), self.frame.join, self.frame.turns.clone(), objects)
    }
}

/// Runs the glue after a due fan-in, and commits what follows. Returns the fan-in's step, and what this execution does next.
pub(crate) fn commit_due(
    committer: Committer<'_>,
    due: DueFanIn,
) -> BoxFuture<'_, Result<(Step, Commit), Fault>> {
    Box::pin(async move {
        let runtime = committer.runtime;
        let created_by = if due.is_repeated { CreatedBy::AnotherExecution } else { CreatedBy::ThisExecution };

        let node = runtime.node(due.join.node)?;
        extensions::on_due(runtime, &due).await?;

        // If a branch has failed or was cancelled, the fan-in ends in the same way.
        if let Some(ending) = first_without_value(&due)
            && extensions::caught_failure(runtime, &due).is_none()
        {
            let committed = extensions::on_missing_value(runtime, &due, ending).await?;
            let commit =
                committed.map_or(Commit::Superseded, |committed| Commit::Dispatch(committed, created_by));
            return Ok((due.join, commit));
        }

        let Continue(_memory) = extensions::place_glue_of_fan_in(runtime, &due).await? else {
            return Ok((due.join, Commit::Skipped));
        };
        extensions::before_glue_of_fan_in(runtime, &due).await?;
        let glued = run_glue(runtime, &due).await;
        let (mut next, bases) = extensions::after_values_of(runtime, &due.join, glued).await?;
        let mut step = Step { bases, ..due.join };
        extensions::check_continuation(runtime, &step.frames, &next)?;

        // If the glue has only passed values on, the full join row has decided the continuation already. It gets the stamp of
        // the latest arrival, which is the same for every execution. A large fan-in is committed all the same, so that no sweep
        // has to load its values.
        if !due.is_offloaded && extensions::needs_no_commit(runtime, node, &next) {
            commit::store_large_values(runtime, &mut step, &mut next).await?;
            let successor = Successor { continuation: next, objects: step.objects, stamp: due.last };
            return Ok((step, Commit::Dispatch(Committed::Next(successor), created_by)));
        }

        let commit = committer.commit(&mut step, next).await?;
        Ok((step, commit))
    })
}

/// Fetches the values of the branches, and runs the glue after their fan-in. This writes nothing.
pub(super) fn run_glue<'a>(
    runtime: &'a Runtime,
    due: &'a DueFanIn,
) -> BoxFuture<'a, Result<(Continuation, Bases), Fault>> {
    Box::pin(async move {
        let DueFanIn { join, frame, arrived, .. } = due;
        let of = &join.actor.of;

        let values = arrived.iter().filter_map(|ending| ending.ended.value().cloned()).collect();
        let home = join_home(runtime.definition, join.node);
        let values =
            Values::of(runtime).fetch_outputs(of, home, values).await.map_err(Fault::of_needed_value)?;
        let loaded =
            glue::load(runtime, of, runtime.node(join.node)?.resume, &join.frames, frame.vars.clone())
                .await?;

        let input = extensions::caught_failure(runtime, due).map_or(Input::Branches(values), Input::Failed);
        glue::after_step(runtime, join, input, loaded)
    })
}

/// The end of the first branch that has no value, if there is such a branch.
pub(super) fn first_without_value(due: &DueFanIn) -> Option<Ending> {
    let ending = due.arrived.iter().find(|ending| ending.ended.value().is_none())?;
    Some(Ending { objects: due.join.objects, ..ending.clone() })
}

/// Reads which branches of a fan-out have arrived. Returns their ends, by branch.
pub(crate) fn read_arrivals<'a>(
    runtime: &'a Runtime,
    of: &'a Incarnation,
    around: &'a [Frame],
    frame: &'a Frame,
) -> BoxFuture<'a, Result<Vec<Option<Ending>>, Fault>> {
    Box::pin(async move {
        let rows = JoinRows::of(runtime.definition, of, around, frame);
        arrivals_in(frame, &runtime.rows(rows.cloud)?.get_many(&rows.leaves(frame.of)).await?)
    })
}

/// The arrivals in the leaves of a fan-in, by branch.
pub(crate) fn arrivals_in(frame: &Frame, leaves: &[Option<Row>]) -> Result<Vec<Option<Ending>>, Fault> {
    let width = frame.width();
    let leaf = |index: u32| leaves.get((index / width) as usize)?.as_ref();
    (0..frame.of).map(|index| arrival_in(leaf(index), index % width)).collect()
}

/// The arrival in one slot of a leaf.
pub(super) fn arrival_in(leaf: Option<&Row>, slot: u32) -> Result<Option<Ending>, Fault> {
    leaf.and_then(|leaf| leaf.slots.get(&slot)).map(|bytes| codec::unpack_row(bytes, "a slot")).transpose()
}

/// The ends of all branches of a fan-in whose leaves are full.
fn all_endings(frame: &Frame, leaves: Vec<Option<Row>>) -> Result<Vec<Ending>, Fault> {
    let missing = || StoreError::Corrupt("a full fan-in lacks a branch".to_owned());

    let mut endings = Vec::with_capacity(frame.of as usize);
    for (leaf, row) in (0..).zip(leaves) {
        // The row of a wait that is over has one more slot, which is no branch.
        let slots = frame.width().min(frame.of.saturating_sub(leaf * frame.width()));
        for (_, bytes) in row.ok_or_else(missing)?.slots.range(..slots) {
            endings.push(codec::unpack_row(bytes, "a slot")?);
        }
    }

    if endings.len() != frame.of as usize {
        return Err(missing().into());
    }
    Ok(endings)
}

/// Whether other events have filled all the slots of a leaf that an arrival has tried to fill.
fn is_filled_by_another_event(leaf: &Row, arrival: &Arrival, actor: &Actor) -> Result<bool, Fault> {
    let mut events = Vec::new();
    for slot in iter::once(arrival.slot).chain(arrival.more.iter().map(|(slot, _)| *slot)) {
        events.extend(arrival_in(Some(leaf), slot)?.map(|ending| ending.stamp.event));
    }

    Ok(!events.is_empty() && !events.contains(&actor.event))
}

/// A slot in the tree of join rows.
struct Place {
    /// The row that has the slot.
    key: RowKey,
    /// The row's level. The leaves are level 0.
    level: u32,
    /// The slot's index among all slots of the level.
    index: u32,
    /// How many slots the level has.
    of: u32,
    /// How many slots one row of the level has.
    width: u32,
}

impl Place {
    fn new(rows: &JoinRows<'_>, level: u32, index: u32, of: u32) -> Self {
        let width = rows.slots(level);
        Place { key: rows.at(level, index / width), level, index, of, width }
    }

    fn in_leaf(rows: &JoinRows<'_>, frame: &Frame) -> Self {
        Place::new(rows, 0, frame.index, frame.of)
    }

    /// The slot that stands for this slot's row.
    fn above(&self, rows: &JoinRows<'_>) -> Self {
        Place::new(rows, self.level + 1, self.index / self.width, self.of.div_ceil(self.width))
    }

    fn is_top(&self) -> bool {
        self.of <= self.width
    }

    /// The write that fills this slot. The last row of a level may have fewer slots than the others.
    fn arrival(&self, table: Rows<'_>, actor: &Actor, value: Bytes) -> Arrival {
        let slot = self.index % self.width;
        let slots_in_row = self.width.min(self.of - (self.index - slot));
        Arrival { value, ..table.arrival(&actor.term, slot, slots_in_row) }
    }
}
