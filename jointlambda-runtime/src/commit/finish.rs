//! The end of a run: records one end in the run row, and then deletes what was stored for the run.

use bytes::Bytes;

use crate::{
    backend::{self, Arrival, Row},
    backoff, codec,
    definition::CloudIndex,
    error::Fault,
    id::{Incarnation, ObjectsOf, RowKey},
    runtime::{Runtime, actor::Actor},
    store::rows::Rows,
    timing,
    wire::{
        envelope::{Arrived, CloudSet, Ended},
        record::{CANCEL, END},
    },
};

/// Ends runs, and deletes what was stored for them.
#[derive(Clone, Copy)]
pub(crate) struct Cleaner<'r> {
    runtime: &'r Runtime,
    rows: Rows<'r>,
}

impl<'r> Cleaner<'r> {
    pub(crate) fn of(runtime: &'r Runtime) -> Self {
        Cleaner { runtime, rows: Rows::of(runtime) }
    }

    /// Reads the row of the actor's run. `None` if it does not exist, or belongs to another incarnation.
    pub(crate) async fn run_row(self, actor: &Actor) -> Result<Option<Row>, Fault> {
        let row = self.rows.get(self.runtime.definition.home, &RowKey::run(&actor.run)).await?;
        Ok(row.filter(|row| row.inc == Some(actor.term.started_at)))
    }

    /// Fills a slot in the row of the actor's run. The run leaves the run index when the row has `of` slots.
    /// This never creates a row, and never changes the row of another incarnation.
    pub(crate) async fn fill(
        self,
        actor: &Actor,
        slot: u32,
        of: u32,
        value: Bytes,
    ) -> Result<backend::Arrived, Fault> {
        let home = self.runtime.definition.home;
        let arrival = self.rows.arrival(home, &actor.term, slot, of)?;
        let arrival = Arrival { value, inc: Some(actor.term.started_at), ..arrival };
        self.rows.arrive(home, &RowKey::run(&actor.run), &arrival).await
    }

    /// Whether the run has ended, is being cancelled, or does not exist. Callers ask only if they suspect a
    /// duplicate. If the run has ended as it should, this also deletes its objects: the copy that ended it
    /// may have crashed before it did so, and a late copy may have stored more, on the clouds `objects`.
    pub(crate) async fn is_over(self, actor: &Actor, objects: CloudSet) -> Result<bool, Fault> {
        let Some(row) = self.run_row(actor).await? else {
            self.delete_objects(&actor.of, ObjectsOf::Run, objects).await?;
            return Ok(true);
        };
        let Some(end) = row.slots.get(&END) else { return Ok(row.slots.contains_key(&CANCEL)) };
        let end: Arrived = codec::unpack_row(end, "the end of a run")?;
        let may_be_redriven = matches!(end.ended, Ended::Failed(_) | Ended::Err(_));
        let late = if may_be_redriven { CloudSet::NONE } else { objects };
        self.delete_objects(&actor.of, end.leaves(), end.objects_left() | late).await?;
        Ok(true)
    }

    /// Whether the run has ended, or does not exist.
    pub(crate) async fn has_ended(self, actor: &Actor) -> Result<bool, Fault> {
        let row = self.run_row(actor).await?;
        Ok(row.is_none_or(|row| row.slots.contains_key(&END)))
    }

    /// Ignores the error of an event if its run has ended: nothing that the event needs has to exist any
    /// more. A copy that may be late without being a duplicate also checks whether it stored objects after
    /// the end. Those are deleted.
    pub(crate) async fn unless_ended(self, actor: &Actor, done: Result<(), Fault>) -> Result<(), Fault> {
        let stored = if actor.may_be_late { actor.stored() } else { CloudSet::NONE };
        match done {
            Err(_) if matches!(Box::pin(self.is_over(actor, stored)).await, Ok(true)) => Ok(()),
            Ok(()) if !stored.is_empty() => Box::pin(self.is_over(actor, stored)).await.map(drop),
            done => done,
        }
    }

    /// Ends the run, and deletes what was stored for it. The first end counts.
    pub(crate) async fn end(self, actor: &Actor, ended: Ended, objects: CloudSet) -> Result<(), Fault> {
        self.end_as(actor, Arrived::of(ended, objects, self.runtime.stamp(actor))).await
    }

    /// Ends the run like [`end`](Self::end), with an end that was decided before.
    pub(crate) async fn end_as(self, actor: &Actor, arrived: Arrived) -> Result<(), Fault> {
        timing::point!("committing", event = actor.event.0);
        // A run that is exported leaves the run index only after the export.
        let of = if self.runtime.options.is_exported { u32::MAX } else { 1 };
        let answer = self.fill(actor, END, of, codec::pack_row(&arrived)).await;
        timing::point!("committed", event = actor.event.0);
        let answer = answer?;
        if answer.gone || !answer.fresh {
            // The run has ended before, perhaps differently. That end decides what is deleted.
            return Box::pin(self.is_over(actor, arrived.objects_left())).await.map(drop);
        }
        self.delete_objects(&actor.of, arrived.leaves(), arrived.objects_left()).await
    }

    /// Ends a run as cancelled, unless it has ended before. No event is left that would delete what is stored
    /// for the run, so the run stays in the run index until this is done.
    pub(crate) async fn end_cancelled(self, actor: &Actor, objects: CloudSet) -> Result<(), Fault> {
        let arrived = Arrived::of(Ended::Cancelled, objects, self.runtime.stamp(actor));
        let end = codec::pack_row(&arrived);
        if self.fill(actor, END, u32::MAX, end.clone()).await?.fresh {
            return self.clear(actor, end).await;
        }
        let row = self.run_row(actor).await?.unwrap_or_default();
        self.clear_ended(actor, &row).await
    }

    /// Finishes the cleanup of a run that has ended, because the process that ended it may have crashed.
    pub(crate) async fn clear_ended(self, actor: &Actor, row: &Row) -> Result<(), Fault> {
        let Some(end) = row.slots.get(&END) else { return Ok(()) };
        self.clear(actor, end.clone()).await
    }

    /// Removes an ended run from the run index.
    pub(crate) async fn leave_index(self, actor: &Actor, row: &Row) -> Result<(), Fault> {
        let Some(end) = row.slots.get(&END) else { return Ok(()) };
        self.fill(actor, END, 1, end.clone()).await.map(drop)
    }

    /// Deletes what is stored for a run with this end. A cancelled run then leaves the run index; any other
    /// run has already left it.
    async fn clear(self, actor: &Actor, end: Bytes) -> Result<(), Fault> {
        let arrived: Arrived = codec::unpack_row(&end, "the end of a run")?;
        self.delete_objects(&actor.of, arrived.leaves(), arrived.objects_left()).await?;
        if arrived.ended == Ended::Cancelled && !self.runtime.options.is_exported {
            // The row has two slots: the mark of the cancellation, and the end.
            self.fill(actor, END, 2, end).await?;
        }
        Ok(())
    }

    /// Deletes objects of a run from some clouds.
    pub(crate) async fn delete_objects(
        self,
        of: &Incarnation,
        which: ObjectsOf,
        from: CloudSet,
    ) -> Result<(), Fault> {
        let runtime = self.runtime;
        let clouds = || (0..runtime.clouds.len()).map(CloudIndex::from);
        let from: CloudSet = clouds()
            .filter(|&cloud| from.contains(cloud))
            .map(|cloud| runtime.canonical_cloud(cloud))
            .collect();
        for cloud in clouds().filter(|&cloud| from.contains(cloud)) {
            let objects = &runtime.cloud(cloud)?.objects;
            backoff::store(|| objects.delete_run(of, which)).await?;
        }
        Ok(())
    }
}
