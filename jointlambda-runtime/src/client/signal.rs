//! Answers from outside that a run waits for.
//!
//! An answer is an arrival in the gate row of its wait, and the first one counts. If a client's arrival makes
//! the gate due, that client continues the run, as the last branch does at a fan-in. If the client crashes
//! before that, the wait is still in the run index, and a sweep continues the run.

use std::iter;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use super::{Core, MAX_REDRIVES, SignalError, record_of, redrive::redriven_as, status_of};
use crate::{
    backend::{Arrival, ArrivalMode, Row},
    codec,
    commit::{
        Decider,
        wait::{WATCHED, Waiting},
    },
    error::{Fault, StoreError, chain},
    id::{Incarnation, RowKey, RunId},
    recovery::repair::Repair,
    runtime::{Runtime, actor::Actor},
    store::{
        payload::{ROW_INLINE_MAX, Values},
        rows::Rows,
        timers::{Timer, Timers},
    },
    time::Timestamp,
    timer::wait::Waker,
    wire::{
        envelope::{Arrived, CloudSet, Ended, Value},
        record::{CANCEL, END, RunRecord},
        ticket::{Claims, Ticket},
    },
};

const NOT_RESUMED: &str = "signal stored; resuming failed, the sweeper will retry";

/// The run that made a ticket, or the run that continues it.
struct WaitingRun<'c> {
    rows: Rows<'c>,
    run: RunId,
    row: Row,
    /// The runs that lead to this run, in order. The last one is the run itself.
    chain: Vec<Incarnation>,
}

/// What happened to an answer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AnswerResult {
    /// The answer counts.
    ByTheWait,
    /// The answer is stored, and the run does not wait for it yet.
    Early,
    /// The run had been stopped.
    Not,
}

/// The content of an answer's slot.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Slot {
    Open,
    Same,
    Other,
    /// No answer came in time.
    TimedOut,
    /// The run was stopped before an answer came.
    Closed,
}

impl Core {
    pub(super) fn signal_json<'a>(
        &'a self,
        ticket: &'a Ticket,
        json: &'a str,
    ) -> BoxFuture<'a, Result<(), SignalError>> {
        Box::pin(async move {
            let claims = ticket.claims(&self.runtime.options.keys)?;
            let answer = read(&self.runtime, claims.shape, json)?;
            self.answer(&claims, &answer).await
        })
    }

    pub(super) fn answer<'a>(
        &'a self,
        claims: &'a Claims,
        answer: &'a Bytes,
    ) -> BoxFuture<'a, Result<(), SignalError>> {
        Box::pin(async move {
            // All answers of a wait share one row.
            let limit = ROW_INLINE_MAX / claims.of.max(1) as usize;
            if answer.len() > limit {
                return Err(SignalError::TooLarge { bytes: answer.len(), limit });
            }
            let mut asked = self.asked(claims).await?;
            loop {
                let taken = self.answer_in(&asked, claims, answer).await?;
                // A move does not close the old wait, so that may take an answer that it no longer passes on.
                if taken == AnswerResult::ByTheWait && record_of(&asked.row)?.links.lock.is_none() {
                    return Ok(());
                }
                // The run may have been redriven since it was read. Then the run that continues it may have
                // looked for the answer before it came.
                let now = self.asked(claims).await?;
                match taken {
                    _ if now.run != asked.run => asked = now,
                    AnswerResult::Not => return Err(SignalError::Ended(status_of(&now.row)?)),
                    AnswerResult::ByTheWait | AnswerResult::Early => return Ok(()),
                }
            }
        })
    }

    /// Finds the run that waits for the answer to a ticket.
    async fn asked(&self, claims: &Claims) -> Result<WaitingRun<'_>, SignalError> {
        // Runs of earlier deployments may be in other tables.
        for rows in iter::once(self.rows()).chain(self.old_rows()) {
            let run = claims.run.clone();
            let row = rows.run(&run).await?.filter(|row| row.inc == Some(claims.started_at));
            let Some(row) = row else { continue };
            let mut asked =
                WaitingRun { rows, chain: vec![Incarnation::of(&run, claims.started_at)], run, row };
            while asked.chain.len() <= 2 * MAX_REDRIVES
                && let Some(next) = redriven_as(&asked.row)?
                && let Some(row) = rows.run(&next).await?
            {
                asked.chain.push(Incarnation::of(&next, row.inc.unwrap_or_default()));
                (asked.run, asked.row) = (next, row);
            }
            return Ok(asked);
        }
        Err(SignalError::NoSuchRun)
    }

    /// Fills the slot of the answer in this run, unless it is filled or the run is over.
    async fn answer_in(
        &self,
        asked: &WaitingRun<'_>,
        claims: &Claims,
        answer: &Bytes,
    ) -> Result<AnswerResult, SignalError> {
        let WaitingRun { rows, run, row, chain } = asked;
        let keys: Vec<_> = chain.iter().map(|of| RowKey::ticket(of, claims.id)).collect();
        let gates = rows.get_many(&keys).await?;
        let mut is_given = false;
        for (of, gate) in chain.iter().zip(&gates).rev() {
            let Some(gate) = gate else { continue };
            match self.slot(of, gate, claims, answer).await? {
                // An answer also counts in the run that continues a redriven one, and so does a timeout.
                Slot::Same => {
                    is_given = true;
                    break;
                }
                Slot::Other => return Err(SignalError::Answered),
                Slot::TimedOut => return Err(SignalError::TooLate),
                Slot::Open | Slot::Closed => {}
            }
        }
        if row.slots.contains_key(&END) || row.slots.contains_key(&CANCEL) {
            return if is_given {
                Ok(AnswerResult::ByTheWait)
            } else {
                Err(SignalError::Ended(status_of(row)?))
            };
        }
        let record = record_of(row)?;
        if !is_given && self.runtime.is_past(&record.term).await {
            return Err(SignalError::TooLate);
        }
        let (of, key) = chain.last().zip(keys.last()).expect("a run leads to itself");
        let is_ours = record.deployment == self.runtime.deployment;
        let stamp = self.runtime.stamp(&Actor::client_or_sweep(run.clone(), record.term));
        let ended = Ended::Returned(Value::Inline(answer.clone()));
        let value = codec::pack_row(&Arrived::of(ended, CloudSet::NONE, stamp));
        // The wait keeps its timer until its run has continued.
        let arrival = rows.arrival(&record.term, claims.slot, Arrival::NEVER_FULL);
        let arrival = Arrival { ok: true, value, ..arrival };
        let mut gate = gates.last().cloned().flatten().unwrap_or_default();
        if let Some(waiting) = waiting_in(&gate).filter(|_| is_ours && !is_given)
            && Decider::of(&self.runtime).wait_has_lost(&waiting).await?
        {
            return Err(SignalError::TooLate);
        }
        let arrived = loop {
            // This comes before the arrival: if this client crashes right after the arrival, a sweep
            // continues the run within a minute.
            self.announce(asked, &record, key, &gate).await?;
            // If the run has begun to wait in the meantime, no sweep is scheduled yet, so the row refuses
            // this answer.
            let mode = if gate.body.is_none() { ArrivalMode::IfOpen } else { ArrivalMode::Always };
            let arrived = rows.arrive(key, &Arrival { mode, ..arrival.clone() }).await?;
            if !arrived.closed {
                break arrived;
            }
            gate = rows.get(key).await?.unwrap_or_default();
        };
        let is_fresh = arrived.fresh;
        let gate = match arrived.row {
            Some(gate) => gate,
            None => rows.get(key).await?.unwrap_or_default(),
        };
        if !is_fresh {
            match self.slot(of, &gate, claims, answer).await? {
                Slot::Open | Slot::Same => {}
                Slot::Other => return Err(SignalError::Answered),
                Slot::TimedOut => return Err(SignalError::TooLate),
                Slot::Closed => return Ok(AnswerResult::Not),
            }
        }
        // If the run has begun to wait in the meantime, either the run has found the answer, or this client
        // sees that it waits.
        if gate.body.is_none() {
            if let Some(watchers) = gate.slots.get(&WATCHED) {
                self.continue_watcher(asked, &record, key, watchers).await?;
            }
            return Ok(AnswerResult::Early);
        }
        let (is_due, is_in_vain) = match waiting_in(&gate).filter(|_| is_ours) {
            Some(waiting) => {
                let arrived = waiting.arrived(&gate)?;
                (waiting.is_due(&arrived), !is_given && waiting.has_timed_out(&arrived))
            }
            // Only the sweeper of another deployment can read what that deployment's run waits for.
            None => (true, false),
        };
        // The wait stays in the run index until the run has continued.
        if is_due && gate.check_at.is_some() {
            self.continue_run(asked, &record, key, gate).await;
        }
        if is_in_vain { Err(SignalError::TooLate) } else { Ok(AnswerResult::ByTheWait) }
    }

    /// Schedules a sweep of the run's deployment for a wait, within a minute.
    async fn announce(
        &self,
        asked: &WaitingRun<'_>,
        record: &RunRecord,
        key: &RowKey,
        gate: &Row,
    ) -> Result<(), Fault> {
        let soon = asked.rows.now().saturating_add(self.runtime.pause(0));
        if gate.slots.contains_key(&WATCHED) {
            return check_run(asked, record, soon).await;
        }
        let Some(due_at) = gate.check_at.filter(|_| gate.body.is_some()) else { return Ok(()) };
        look_at(asked.rows, record, key, due_at.min(soon)).await
    }

    /// Continues a run whose `select!` has borrowed this answer. Its wait has another row, which only a walk finds.
    async fn continue_watcher(
        &self,
        asked: &WaitingRun<'_>,
        record: &RunRecord,
        key: &RowKey,
        watchers: &Bytes,
    ) -> Result<(), Fault> {
        check_run(asked, record, asked.rows.now()).await?;
        if self.goes_on && record.deployment == self.runtime.deployment {
            let actor = Actor::client_or_sweep(asked.run.clone(), record.term);
            let watched = (key.clone(), codec::unpack_row(watchers, "the waits for an answer")?);
            if let Err(fault) = Repair::of(&self.runtime).wake_watcher(&actor, record, watched).await {
                tracing::warn!(run = %asked.run, fault = chain(&fault), "{NOT_RESUMED}");
            }
        }
        Ok(())
    }

    /// Reads the slot of an answer in the gate row of a run.
    async fn slot(
        &self,
        of: &Incarnation,
        gate: &Row,
        claims: &Claims,
        answer: &Bytes,
    ) -> Result<Slot, Fault> {
        let Some(slot) = gate.slots.get(&claims.slot) else { return Ok(Slot::Open) };
        let value = match codec::unpack_row::<Arrived>(slot, "an answer")?.ended {
            Ended::Returned(value) => value,
            Ended::Err(_) => return Ok(Slot::TimedOut),
            Ended::Failed(_) | Ended::Cancelled => return Ok(Slot::Closed),
        };
        match Values::of(&self.runtime).fetch(of, &value).await {
            // The order of maps differs between processes.
            Ok(first) if codec::canonical(&first) == codec::canonical(answer) => Ok(Slot::Same),
            Ok(_) => Ok(Slot::Other),
            // The answer was deleted with its run. The run that continues it waits for the answer again.
            Err(Fault::Store(StoreError::Corrupt(_))) => Ok(Slot::Open),
            Err(fault) => Err(fault),
        }
    }

    /// Continues a run whose wait is due. The answer already counts: if this fails, a sweep continues the
    /// run.
    async fn continue_run(&self, asked: &WaitingRun<'_>, record: &RunRecord, key: &RowKey, gate: Row) {
        let WaitingRun { rows, run, .. } = asked;
        let gone_on = if self.goes_on && record.deployment == self.runtime.deployment {
            Waker::of(&self.runtime).wake(key, gate).await.map(drop)
        } else {
            // This time is in the past by every clock.
            look_at(*rows, record, key, record.term.started_at).await
        };
        if let Err(fault) = gone_on {
            tracing::warn!(%run, fault = chain(&fault), "{NOT_RESUMED}");
        }
    }
}

/// Schedules a sweep of the run's own deployment for a wait at this time, if the wait is in the run index.
async fn look_at(rows: Rows<'_>, record: &RunRecord, key: &RowKey, at: Timestamp) -> Result<(), Fault> {
    Timers::of_deployment(rows, record.deployment).set(key, Timer::Wait, at, rows.now()).await
}

/// Schedules a sweep of the run's own deployment for the whole run, at this time.
async fn check_run(asked: &WaitingRun<'_>, record: &RunRecord, at: Timestamp) -> Result<(), Fault> {
    let started_at = record.term.started_at;
    let (key, looked_at) = (RowKey::run(&asked.run), asked.row.looked_at.unwrap_or(started_at));
    Timers::of_deployment(asked.rows, record.deployment)
        .set(&key, Timer::RunCheck { started_at }, at, looked_at)
        .await
}

/// The wait that a gate row describes, if this version can read it.
fn waiting_in(gate: &Row) -> Option<Waiting> {
    codec::unpack_row(gate.body.as_ref()?, "a wait").ok()
}

/// Reads an answer from JSON, as the type that belongs to the `shape` of its ticket.
fn read(runtime: &Runtime, shape: u32, json: &str) -> Result<Bytes, SignalError> {
    let answers = runtime.types().ok_or(SignalError::OtherType)?.answers;
    let answer = answers.iter().find(|answer| answer.id() == shape).ok_or(SignalError::OtherType)?;
    answer.read(json).map_err(|why| SignalError::NotOfItsType { why })
}
