//! The operations on run rows. A write never changes the row of another incarnation.

use bytes::Bytes;
use futures_util::future::{BoxFuture, Either, select};

use super::{
    rows::Rows,
    timers::{Timer, Timers},
};
use crate::{
    backend::{Arrival, ArrivalMode, Arrived, Invocation, NewRow, NewRun, Row, Sent, Sql, Subscription},
    codec,
    error::Fault,
    id::{RowKey, RunId},
    runtime::actor::Actor,
    time::Timestamp,
    wire::record::{CANCEL, END, FATE, Link, REDRIVEN, RunRecord},
};

/// What the end of a run does to the run's timer.
#[derive(Clone, Copy)]
pub(crate) enum OnEnd {
    /// Nothing is left to do for the run.
    CancelTimer,
    /// A sweep still has to export the run, or to delete its objects.
    KeepTimer,
}

/// The room that the excerpt of an input leaves for a short result.
const END_BYTES: usize = 128;

/// How often a run can be redriven.
pub const MAX_REDRIVES: usize = 100;

/// A run as it was read.
pub(crate) struct Run {
    pub(crate) actor: Actor,
    pub(crate) record: RunRecord,
    pub(crate) row: Row,
    /// How many redrives led to it. Moves do not count.
    pub(crate) redrives: usize,
}

impl Run {
    pub(crate) fn of(run: RunId, row: Row) -> Result<Self, Fault> {
        let record: RunRecord = codec::unpack_row(row.body.as_deref().unwrap_or_default(), "a run row")?;
        Ok(Run { actor: Actor::client_or_sweep(run, record.term), record, row, redrives: 0 })
    }

    /// Whether a move, and no redrive, makes the run that continues it.
    pub(crate) fn is_moved(row: &Row) -> bool {
        matches!(fate(row), Ok(Some(_)))
    }

    /// Whether it has neither ended nor been cancelled.
    pub(crate) fn is_open(&self) -> bool {
        !self.row.slots.contains_key(&END) && !self.row.slots.contains_key(&CANCEL)
    }
}

impl Rows<'_> {
    /// Reads the row of a run, of any incarnation.
    pub(crate) async fn run(self, run: &RunId) -> Result<Option<Row>, Fault> {
        // A purged run may leave a row without a body.
        Ok(self.get(&RowKey::run(run)).await?.filter(|row| row.body.is_some()))
    }

    /// Like [`run`](Self::run), unless the row expired so long ago that a new run would replace it.
    pub(crate) async fn unexpired_run(self, run: &RunId) -> Result<Option<Row>, Fault> {
        Ok(self.run(run).await?.filter(|row| row.expires_at >= self.replaced_before()))
    }

    /// Reads the row of the actor's run. `None` if it does not exist, or belongs to another incarnation.
    pub(crate) async fn run_of(self, actor: &Actor) -> Result<Option<Row>, Fault> {
        let row = self.get(&RowKey::run(&actor.run)).await?;
        Ok(row.filter(|row| row.inc == Some(actor.term.started_at)))
    }

    /// Reads a run, and follows the links of its moves, and of up to `redrives` redrives.
    pub(crate) fn follow<'a>(
        &'a self,
        run: &'a RunId,
        redrives: usize,
    ) -> BoxFuture<'a, Result<Option<Run>, Fault>> {
        Box::pin(async move {
            let Some(mut row) = self.run(run).await? else { return Ok(None) };
            let (mut run, mut followed) = (run.clone(), 0);
            while (followed < redrives || Run::is_moved(&row))
                && let Some(link) = row.slots.get(&REDRIVEN)
            {
                let next = codec::unpack_row::<Link>(link, "the link to a redriven run")?.run;
                // A link without a run: the client that redrove it crashed before it created the run.
                let Some(there) = self.run(&next).await? else { break };
                (run, row, followed) = (next, there, followed + usize::from(!Run::is_moved(&row)));
            }
            Ok(Some(Run { redrives: followed, ..Run::of(run, row)? }))
        })
    }

    /// Decides for good whether a run moves to `link`, or is cancelled. Returns the first decision.
    pub(crate) async fn decide_fate(self, actor: &Actor, link: Option<Link>) -> Result<Option<Link>, Fault> {
        let filled = self.fill_run(actor, FATE, Arrival::NEVER_FULL, codec::pack_row(&link)).await?;
        if filled.fresh && !filled.gone {
            Ok(link)
        } else {
            fate(&self.run_of(actor).await?.unwrap_or_default())
        }
    }

    /// Whether a run may be marked as cancelled. Otherwise it is moving, and the run that continues it must be.
    pub(crate) async fn may_cancel(self, actor: &Actor, record: &RunRecord) -> Result<bool, Fault> {
        Ok(record.links.lock.is_none() || self.decide_fate(actor, None).await?.is_none())
    }

    /// Subscribes to the end of a run. Call it before the read or the start, so that no end in between is missed.
    pub(crate) fn subscribe(self, run: &RunId) -> Option<Subscription> {
        self.table.subscribe(&RowKey::run(run))
    }

    /// Waits until the row of a run may have changed. Returns it if the subscription brings it.
    pub(crate) async fn changed(self, run: &RunId, subscription: Option<Subscription>) -> Option<Row> {
        let key = RowKey::run(run);
        let Some(subscription) = subscription else {
            self.table.changed(&key).await;
            return None;
        };
        match select(subscription, self.table.changed(&key)).await {
            Either::Left((row, _)) => row,
            Either::Right(_) => None,
        }
    }

    /// The start time for a run that is created now.
    pub(crate) fn start_time(self, run: &RunId) -> Timestamp {
        self.table.start_time(run)
    }

    /// Creates the row of a run with the timer of its first check, unless it exists. Returns the existing row.
    /// `events` are sent in the same step if the row is new.
    pub(crate) async fn create_run(
        self,
        run: &RunId,
        (record, input): (&RunRecord, &Bytes),
        events: &[Invocation],
        transaction: Option<&dyn Sql>,
    ) -> Result<(Option<Row>, Sent), Fault> {
        let (term, started_at) = (&record.term, record.term.started_at);
        // A redriven child is parked until its parent waits for it, which `at_most` may delay.
        let is_parked = self.runtime.is_guest && term.origin.is_some();
        let first_check = if is_parked { term.deadline } else { self.runtime.next_check(term, started_at) };
        let row = NewRow {
            body: self.runtime.with_excerpt(
                self.runtime.definition.home,
                codec::pack_row(record),
                input,
                END_BYTES,
            ),
            check: Some(Timers::of(self.runtime).entry(Timer::RunCheck { started_at }, first_check)),
            expires_at: self.expires_at(term),
            run: Some(NewRun { inc: started_at, expired_before: self.replaced_before() }),
        };
        let key = RowKey::run(run);
        let Some(transaction) = transaction else { return self.insert(&key, row, events).await };
        let Some(body) = self.table.create_in(transaction, &key, row, events).await? else {
            return Ok((None, Sent::Yes));
        };
        let inc = Some(codec::unpack_row::<RunRecord>(&body, "a run row")?.term.started_at);
        Ok((Some(Row { body: Some(body), inc, ..Row::default() }), Sent::No))
    }

    /// Fills a slot of the actor's run row that does not end the run. Returns whether the run exists.
    pub(crate) async fn mark_run(self, actor: &Actor, slot: u32, value: Bytes) -> Result<bool, Fault> {
        Ok(!self.fill_run(actor, slot, Arrival::NEVER_FULL, value).await?.gone)
    }

    /// Records the end of the actor's run. The first end counts.
    pub(crate) async fn end_run(self, actor: &Actor, end: Bytes, then: OnEnd) -> Result<Arrived, Fault> {
        let of = match then {
            OnEnd::CancelTimer => 1,
            OnEnd::KeepTimer => Arrival::NEVER_FULL,
        };
        self.fill_run(actor, END, of, end).await
    }

    pub(super) async fn fill_run(
        self,
        actor: &Actor,
        slot: u32,
        of: u32,
        value: Bytes,
    ) -> Result<Arrived, Fault> {
        let mode = ArrivalMode::IfIncarnation(actor.term.started_at);
        let arrival = Arrival { value, mode, ..self.arrival(&actor.term, slot, of) };
        self.arrive(&RowKey::run(&actor.run), &arrival).await
    }
}

fn fate(row: &Row) -> Result<Option<Link>, Fault> {
    row.slots.get(&FATE).map_or(Ok(None), |fate| codec::unpack_row(fate, "the fate of a run"))
}
