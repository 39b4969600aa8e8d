//! Answers from outside that a run waits for.
//!
//! An answer is an arrival in the gate row of its wait, and the first one counts. If a client's arrival makes
//! the gate due, that client continues the run, as the last branch does at a fan-in. If the client crashes
//! before that, the wait is still in the run index, and a sweep continues the run.
//!
//! A ticket names a run, one of its waits and a slot of the gate. After a redrive, it leads on to the run that continues its own.
//! The client first reads the run, because a run that has ended takes no signal. A client of another version leaves the
//! continuation to the sweeper of the run's own version.
//!
//! If a run waits for the first few signals and too few come in time, timeouts fill only as many slots as necessary. A signal to
//! another ticket of that wait then finds a free slot, but also that the time is over, and so comes too late. Signals are never
//! stored as objects, and those of one wait share 48 KB.

use std::iter;

use bytes::Bytes;
use futures_util::{TryStreamExt as _, future::BoxFuture};

use crate::{
    backend::{Arrival, ArrivalMode, Row},
    client::{Core, MAX_REDRIVES, SignalError, Status},
    codec::{
        self,
        from_json::{Misfit, Unknown},
    },
    error::{Fault, StoreError, chain},
    id::{Digest, Incarnation, RowKey},
    protocol::extensions::race::losers,
    recovery::recoverer::Recoverer,
    runtime::Runtime,
    store::{
        payload::Values,
        rows::Rows,
        runs::Run,
        timers::{Timer, Timers},
    },
    waits::{
        signal::WATCHED,
        wake::{NOT_RESUMED, Notify, Waker},
    },
    wire::{
        envelope::{CloudSet, Ended, Ending, Value},
        note::Note,
        ticket::{Claims, Ticket},
        value::ROW_INLINE_MAX,
        wait::Waiting,
    },
};

/// The run that made a ticket, or the run that continues it.
struct WaitingRun<'c> {
    rows: Rows<'c>,
    run: Run,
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
    pub(in crate::client) fn signal_json<'a>(
        &'a self,
        ticket: &'a Ticket,
        json: &'a str,
    ) -> BoxFuture<'a, Result<(), SignalError>> {
        Box::pin(async move {
            let claims = ticket.claims(&self.runtime.options.keys)?;
            let answer = read(&self.runtime, claims.shape, json, self.unknown_fields)?;
            self.answer(&claims, &answer, Some(codec::request::digest(json))).await
        })
    }

    /// `request` is the digest of the JSON that the answer was read from.
    pub(in crate::client) fn answer<'a>(
        &'a self,
        claims: &'a Claims,
        answer: &'a Bytes,
        request: Option<Digest>,
    ) -> BoxFuture<'a, Result<(), SignalError>> {
        Box::pin(async move {
            // All answers of a wait share one row.
            let limit = ROW_INLINE_MAX / claims.of.max(1) as usize;
            if answer.len() > limit {
                return Err(SignalError::TooLarge { bytes: answer.len(), limit });
            }
            let mut asked = self.asked(claims).await?;
            loop {
                let taken = self.answer_in(&asked, claims, answer, request).await?;
                // A move does not close the old wait, so that may take an answer that it no longer passes on.
                if taken == AnswerResult::ByTheWait && asked.run.record.relations.lock.is_none() {
                    return Ok(());
                }
                // The run may have been redriven since it was read. Then the run that continues it may have
                // looked for the answer before it came.
                let now = self.asked(claims).await?;
                match taken {
                    _ if now.run.actor.run != asked.run.actor.run => asked = now,
                    AnswerResult::Not => return Err(SignalError::Ended(Status::of(&now.run))),
                    AnswerResult::ByTheWait | AnswerResult::Early => return Ok(()),
                }
            }
        })
    }

    /// Finds the run that waits for the answer to a ticket.
    async fn asked(&self, claims: &Claims) -> Result<WaitingRun<'_>, SignalError> {
        // Runs of earlier deployments may be in other tables.
        for rows in iter::once(self.rows()).chain(self.runtime.old_rows()) {
            let mut runs: Vec<_> = rows.chain(&claims.run, MAX_REDRIVES).try_collect().await?;
            let chain: Vec<_> = runs.iter().map(|run| run.actor.of).collect();
            if let Some(run) =
                runs.pop().filter(|_| chain[0] == Incarnation::of(&claims.run, claims.started_at))
            {
                return Ok(WaitingRun { rows, run, chain });
            }
        }
        Err(SignalError::NoSuchRun)
    }

    /// Fills the slot of the answer in this run, unless it is filled or the run is over.
    async fn answer_in(
        &self,
        asked: &WaitingRun<'_>,
        claims: &Claims,
        answer: &Bytes,
        request: Option<Digest>,
    ) -> Result<AnswerResult, SignalError> {
        let WaitingRun { rows, run, chain } = asked;
        let keys: Vec<_> = chain.iter().map(|of| RowKey::ticket(of, claims.id)).collect();
        let gates = rows.get_many(&keys).await?;
        let mut is_given = false;
        for (of, gate) in chain.iter().zip(&gates).rev() {
            let Some(gate) = gate else { continue };
            match self.slot(of, gate, claims, answer, request).await? {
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
        if !run.is_open() {
            return if is_given {
                Ok(AnswerResult::ByTheWait)
            } else {
                Err(SignalError::Ended(Status::of(run)))
            };
        }
        let record = &run.record;
        if !is_given && self.runtime.is_past(&record.term).await {
            return Err(SignalError::TooLate);
        }
        let (of, key) = chain.last().zip(keys.last()).expect("a run leads to itself");
        let is_ours = self.runtime.owns(run);
        let stamp = self.runtime.stamp(&run.actor);
        let ended = Ended::Returned(Value::Inline(answer.clone()));
        let value = Note { request, ..Note::default() }.after(codec::pack_row(&Ending::of(
            ended,
            CloudSet::NONE,
            stamp,
        )));
        // The wait keeps its timer until its run has continued.
        let arrival = rows.arrival(&record.term, claims.slot, Arrival::NEVER_FULL);
        let arrival = Arrival { ok: true, value, ..arrival };
        let mut gate = gates.last().cloned().flatten().unwrap_or_default();
        if let Some(waiting) = waiting_in(&gate).filter(|_| is_ours && !is_given)
            && losers::branch_has_lost(&self.runtime, of, &waiting.frames).await?
        {
            return Err(SignalError::TooLate);
        }
        // A wait is over at its time, however late a sweep finds that.
        if let Some(waiting) = waiting_in(&gate).filter(|_| !is_given)
            && let Some(too_late_at) = waiting.too_late_at()
            && !waiting.is_due(&waiting.arrived(&gate)?)
            && self.runtime.is_over(too_late_at).await
        {
            return Err(SignalError::TooLate);
        }
        let arrived = loop {
            // This comes before the arrival: if this client crashes right after the arrival, a sweep
            // continues the run within a minute.
            asked.announce(key, &gate).await?;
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
            match self.slot(of, &gate, claims, answer, request).await? {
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
                self.continue_watcher(asked, key, watchers).await?;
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
            Waker::of(&self.runtime).notify(self.notify, *rows, run, key, gate).await;
        }
        if is_in_vain { Err(SignalError::TooLate) } else { Ok(AnswerResult::ByTheWait) }
    }

    /// Continues a run whose `select!` has borrowed this answer. Its wait has another row, which only a walk finds.
    async fn continue_watcher(
        &self,
        WaitingRun { rows, run, .. }: &WaitingRun<'_>,
        key: &RowKey,
        watchers: &Bytes,
    ) -> Result<(), Fault> {
        rows.check_at(run, rows.now()).await?;
        if self.notify == Notify::Now && self.runtime.owns(run) {
            let watched = (key.clone(), codec::unpack_row(watchers, "the waits for an answer")?);
            if let Err(fault) = Recoverer::of(&self.runtime).wake_watcher(run, watched).await {
                tracing::warn!(run = %run.actor.run, fault = chain(&fault), "{NOT_RESUMED}");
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
        request: Option<Digest>,
    ) -> Result<Slot, Fault> {
        let Some(slot) = gate.slots.get(&claims.slot) else { return Ok(Slot::Open) };
        let (ending, note) = Note::unpack::<Ending>(slot, "an answer")?;
        let value = match ending.ended {
            _ if note.is_of(request) => return Ok(Slot::Same),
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
}

impl WaitingRun<'_> {
    /// Makes a sweep of the run's own deployment check a wait within a minute.
    async fn announce(&self, key: &RowKey, gate: &Row) -> Result<(), Fault> {
        let WaitingRun { rows, run, .. } = self;
        if gate.slots.contains_key(&WATCHED) {
            return rows.check_at(run, rows.soon()).await;
        }
        let Some(due_at) = gate.check_at.filter(|_| gate.body.is_some()) else { return Ok(()) };
        let timers = Timers::of_deployment(*rows, run.record.deployment);
        timers.set(key, Timer::Wait, due_at.min(rows.soon()), rows.now()).await
    }
}

/// The wait that a gate row describes, if this version can read it.
fn waiting_in(gate: &Row) -> Option<Waiting> {
    Waiting::decode(gate.body.as_ref()?).ok()
}

/// Reads an answer from JSON, as the type that belongs to the `shape` of its ticket.
fn read(runtime: &Runtime, shape: u32, json: &str, unknown: Unknown) -> Result<Bytes, SignalError> {
    let answers = runtime.types().ok_or(SignalError::OtherType)?.answers;
    let answer = answers.iter().find(|answer| answer.id() == shape).ok_or(SignalError::OtherType)?;
    answer.read(json, ROW_INLINE_MAX, unknown).map_err(|misfit| match misfit {
        Misfit::TooManyValues => SignalError::TooLarge { bytes: json.len(), limit: ROW_INLINE_MAX },
        misfit => SignalError::NotOfItsType { why: misfit.cause() },
    })
}
