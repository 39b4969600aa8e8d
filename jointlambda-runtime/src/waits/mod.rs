//! Waits: fan-ins that wait for a time, or for something outside of the run. [`WaitFor`] has their kinds.
//!
//! A wait has a row, its *gate*, with all that is needed to continue the run. The gate is in the run index by itself, and
//! its slots decide whether an outcome came in time. Only the arrival of a call takes it out of the index, because that
//! event is delivered until what follows has started. Clients and sweeps are not repeated like that, so they close the
//! gate last.
//!
//! A wait for a child or a message creates its gate, and then reads its source. The other side writes the source, and then
//! notifies the gate. So one of the two sees the other. A notification carries no outcome, and one that is late or repeated
//! only costs a read.
//!
//! The execution that dispatches a wait creates its gate in the home table. A time that is over within 2 s needs no gate, if the
//! execution can wait that long in place. `docs/internals/features.md` says why waits, children and messages are safe.

pub(crate) mod child;
mod child_key;
mod detach;
mod gate;
pub(crate) mod idle;
mod message;
mod order;
pub(crate) mod orphans;
mod send;
pub(crate) mod signal;
pub(crate) mod unread;
pub(crate) mod wake;

use std::time::Duration;

use futures_util::future::BoxFuture;

use crate::{
    backend::{Arrival, Arrived, Row},
    codec,
    definition::VarIndex,
    error::{Failed, Fault},
    id::RowKey,
    lang::{answers, child::ChildOutcome},
    protocol::extensions::{
        delivery::{delayed, sweepers::SweeperOf},
        race::losers,
    },
    runtime::{Runtime, actor::Actor},
    store::timers::{Timer, Timers},
    time::Timestamp,
    wire::{
        envelope::{Ended, Ending, Value},
        wait::{WaitFor, Waiting},
    },
};

/// The row of one wait, and who acts on it.
#[derive(Clone, Copy)]
pub(crate) struct Gate<'r> {
    pub(crate) runtime: &'r Runtime,
    pub(crate) actor: &'r Actor,
    pub(crate) waiting: &'r Waiting,
}

/// Who reads the source of a wait.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Poller {
    /// The execution that opens the wait. An earlier one may have crashed at any step.
    Dispatcher,
    /// A walk through the run. The dispatcher may be lost.
    Walk,
    /// A process that was notified.
    Waker,
}

impl<'r> Gate<'r> {
    pub(crate) fn key(self) -> RowKey {
        self.waiting.row(self.runtime.definition).1
    }

    /// Reads the row. Returns an empty one if there is none.
    pub(crate) async fn read(self) -> Result<Row, Fault> {
        let (home, key) = self.waiting.row(self.runtime.definition);
        Ok(self.runtime.rows(home)?.get(&key).await?.unwrap_or_default())
    }

    /// Creates the row, unless it exists. Returns it with the signals that came earlier. A client that signals later
    /// finds the row, and continues the run.
    pub(crate) fn open(self) -> BoxFuture<'r, Result<Row, Fault>> {
        Box::pin(async move {
            let (Gate { runtime, actor, waiting }, key) = (self, self.key());
            let (at, body) =
                (delayed::first_look(runtime, &waiting.wait(), waiting.ends_at()), waiting.encode());
            let existing = Timers::of(runtime).start(&key, Timer::Wait, at, &waiting.term, body).await?;
            // The execution that created an existing row may have crashed right after that.
            delayed::send(runtime, actor, &key, &waiting.wait()).await;
            losers::enlist(runtime, actor, &key, waiting).await?;
            if self.has_lost().await? {
                return losers::dismiss(runtime, actor, &key, waiting).await.map(|()| Row::default());
            }
            if waiting.may_have_early_answers() {
                self.watch().await?;
                self.bring_signals().await?;
                return self.read().await;
            }
            match existing {
                Some(row) => Ok(row),
                None if waiting.wait_for().is_external() => self.read().await,
                // The call that will fill its slot has not been sent yet.
                None => Ok(Row::default()),
            }
        })
    }

    /// Fills the slot of an open wait if its source has an outcome. Returns the row as it is then.
    pub(crate) fn poll(self, mut row: Row, poller: Poller) -> BoxFuture<'r, Result<Row, Fault>> {
        Box::pin(async move {
            let is_open = row.body.is_some() && !row.slots.contains_key(&0) && !child::is_sealed(&row);
            let ending = match self.waiting.wait_for() {
                _ if !is_open || self.is_left_to_workers(poller).await? => None,
                WaitFor::Message(message) => self.poll_message(message, poller).await?,
                WaitFor::Child(_) | WaitFor::Detached => self.poll_child(poller).await?,
                WaitFor::Send(birth) => Some(self.send(birth).await?),
                WaitFor::Time | WaitFor::Call | WaitFor::Signals(_) | WaitFor::SharedSignal { .. } => None,
            };
            let Some(ending) = ending else { return Ok(row) };
            if !self.fill(0, &ending).await?.fresh {
                return self.read().await;
            }
            row.slots.insert(0, codec::pack_row(&ending));
            Ok(row)
        })
    }

    /// Hands a wait that names another run by its key to the sweeper at home, if only that can read the old keys.
    async fn is_left_to_workers(self, poller: Poller) -> Result<bool, Fault> {
        let names_a_key = match self.waiting.wait_for() {
            WaitFor::Detached | WaitFor::Send(_) => true,
            other => other.child().is_some_and(|child| child.has_chosen_key),
        };
        if !names_a_key || !Box::pin(self.runtime.home_rows().hides_old_keys()).await? {
            return Ok(false);
        }

        if poller == Poller::Dispatcher {
            Box::pin(SweeperOf::own(self.runtime).notify(self.actor, &self.key())).await?;
        }
        Ok(true)
    }

    /// Fills a slot. The wait keeps its timer.
    pub(crate) async fn fill(self, slot: u32, ending: &Ending) -> Result<Arrived, Fault> {
        let (home, key) = self.waiting.row(self.runtime.definition);
        let (rows, ok) = (self.runtime.rows(home)?, matches!(ending.ended, Ended::Returned(_)));
        let arrival = rows.arrival(&self.waiting.term, slot, Arrival::NEVER_FULL);
        rows.arrive(&key, &Arrival { ok, value: codec::pack_row(ending), ..arrival }).await
    }

    /// Cancels the timer of a wait that has ended.
    pub(crate) async fn close(self) -> Result<(), Fault> {
        Timers::of(self.runtime).cancel(&self.key(), &self.waiting.term, self.waiting.frame.of).await
    }

    /// Whether its branch has lost a race.
    pub(crate) async fn has_lost(self) -> Result<bool, Fault> {
        losers::branch_has_lost(self.runtime, &self.waiting.incarnation(), &self.waiting.frames).await
    }

    /// Whether its own time has come.
    async fn is_time_over(self) -> bool {
        match self.waiting.wait().until {
            Some(until) => self.runtime.is_over(until).await,
            None => false,
        }
    }

    /// Whether an outcome that was stored at this time came after the wait's own.
    fn is_late(self, stored_at: Timestamp) -> bool {
        self.waiting.wait().until.is_some_and(|until| stored_at > until)
    }

    /// The content of a slot with this outcome.
    pub(crate) fn ending(self, ended: Ended) -> Ending {
        Ending::of(ended, self.waiting.objects, self.runtime.stamp(self.actor))
    }

    /// The value of one of the variables that the runtime adds to a wait.
    fn variable(self, variable: VarIndex) -> Option<&'r Value> {
        self.waiting.frame.vars.iter().find(|(index, _)| *index == variable).map(|(_, value)| value)
    }

    /// What replaces an outcome that did not come in time.
    fn timed_out(self) -> Result<Ending, Fault> {
        let failed = Failed::of_time(Duration::from_millis(self.waiting.wait().lasts_ms));
        let value = match self.waiting.wait_for() {
            WaitFor::Call => {
                let failed = codec::encode(&Err::<(), Failed>(failed), "the failure of a call")?;
                // The call may still run, and store objects on any cloud.
                let objects = self.waiting.objects | self.runtime.objects_of(&[None]);
                return Ok(Ending { objects, ..self.ending(Ended::Returned(Value::Inline(failed))) });
            }
            WaitFor::Child(_) => codec::pack(&ChildOutcome::Failed(failed)),
            _ => answers::timed_out()?,
        };
        Ok(self.ending(Ended::Err(Value::Inline(value))))
    }

    /// The failure of the wait itself.
    fn failure(self, cause: String) -> Result<Ending, Fault> {
        let node = self.runtime.node(self.waiting.frame.join)?;
        Ok(self.ending(Ended::Failed(self.waiting.join(self.actor).failure(node, cause, 1))))
    }
}
