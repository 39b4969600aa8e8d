//! Continues runs from waits whose time has come or that were answered. A sweep does this for all due waits.
//! The client that gives the last answer does it at once.
//!
//! Neither of them has an event that is delivered again, and both may crash at any point. So a wait stays in
//! the run index until what follows has been started, and until a sweep is scheduled soon for its run. That
//! sweep sends lost calls again.

use std::time::Duration;

use futures_util::{StreamExt, future::BoxFuture, stream};
use tokio::time::Instant;

use crate::{
    backend::{Band, Row},
    backoff::{CONCURRENCY, is_past},
    codec,
    commit::{
        Decider,
        wait::{Gates, Waiting},
    },
    definition::WaitKind,
    dispatch::{
        self,
        children::ChildWait,
        sources::{self, Poller},
    },
    error::{Failed, Fault, chain},
    id::RowKey,
    lang::{answers, child::Outcome},
    runtime::{Runtime, actor::Actor},
    send::delayed,
    store::{
        instance::Instance,
        rows::Rows,
        timers::{Timer, Timers},
    },
    time::Timestamp,
    timer::retry,
    wire::{
        envelope::{Arrived, Ended, Value, Wake},
        record::{CANCEL, END},
    },
};

/// How many waits a sweep reads from the index at once.
const PAGE: usize = 500;
/// If a wait has been due for this long, in milliseconds, it may be one that crashes sweeps.
const LATE_MS: u64 = 5 * 60 * 1000;
/// How long sweeps look for an announced answer, in milliseconds.
const ANNOUNCED_MS: u64 = 10 * 60 * 1000;

/// How often an event checks whether its wait is over. Each answer of a table may give a more exact time, and
/// show that the event is a moment too early.
const LOOKS: u32 = 3;

/// Continues runs from their waits.
#[derive(Clone, Copy)]
pub(crate) struct Waker<'r> {
    runtime: &'r Runtime,
    decider: Decider<'r>,
    gates: Gates<'r>,
    rows: Rows<'r>,
    timers: Timers<'r>,
}

impl<'r> Waker<'r> {
    pub(crate) fn of(runtime: &'r Runtime) -> Self {
        let (rows, timers) = (runtime.home_rows(), Timers::of(runtime));
        Waker { runtime, decider: Decider::of(runtime), gates: Gates::of(runtime), rows, timers }
    }

    /// Continues from a wait, for an event that arrives at the wait's time. A sweep does the same, up to a
    /// minute later.
    pub(crate) fn wake_at(self, wake: &'r Wake) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            for _ in 0..LOOKS {
                if !delayed::wait_until(self.runtime, wake.until).await? {
                    break;
                }
                let row = self.rows.get(&wake.gate).await?;
                // If the wait is no longer in the run index, the run has continued.
                let Some(row) = row.filter(|row| row.check_at.is_some()) else { break };
                // An event without a time cannot be early.
                if self.wake(&wake.gate, row).await? || wake.until == 0 {
                    break;
                }
            }
            Ok(())
        })
    }

    /// Continues from up to `most` due waits, until `until`. Returns from how many.
    ///
    /// # Errors
    /// The run index cannot be read.
    pub(crate) fn wake_due(self, most: usize, until: Option<Instant>) -> BoxFuture<'r, Result<usize, Fault>> {
        Box::pin(async move {
            let (mut scan, mut woken) = (self.timers.scan(Band::Waits), 0);
            while scan.seen() < most && !is_past(until) {
                let due = scan.next_page(PAGE.min(most - scan.seen())).await?;
                if due.is_empty() {
                    break;
                }
                let rows = self.rows.get_many(&due).await?;
                let looks = due.into_iter().zip(rows).map(|(key, row)| async move {
                    match row {
                        Some(row) if !is_past(until) => self.look_at(&key, row).await,
                        _ => false,
                    }
                });
                let looks = stream::iter(looks).buffer_unordered(CONCURRENCY);
                woken += looks.fold(0_usize, async |all, is_woken| all + usize::from(is_woken)).await;
            }
            Ok(woken)
        })
    }

    /// Continues from a wait that is due according to the index. A wait that fails does not delay others.
    async fn look_at(self, key: &RowKey, row: Row) -> bool {
        let Some(due_at) = row.check_at else { return false };
        let looked_at = row.looked_at.unwrap_or(due_at);
        let woken = async {
            if self.rows.now().saturating_sub(due_at) > LATE_MS {
                self.look_later(key, looked_at).await?;
            }
            match Timer::of_waiting(key) {
                Timer::Retry => retry::send(self.runtime, key, &row).await,
                _ => self.wake(key, row).await,
            }
        };
        match woken.await {
            Ok(is_woken) => is_woken,
            Err(fault) => {
                tracing::warn!(%key, fault = chain(&fault), "failed to continue after a wait");
                if let Err(fault) = self.look_later(key, looked_at).await {
                    tracing::warn!(%key, fault = chain(&fault), "failed to postpone a timer");
                }
                false
            }
        }
    }

    /// Leaves a wait to a later sweep, with pauses that double.
    async fn look_later(self, key: &RowKey, looked_at: Timestamp) -> Result<(), Fault> {
        let now = self.rows.now();
        let pause = self.runtime.pause(now.saturating_sub(looked_at).saturating_mul(4));
        self.timers.set(key, Timer::of_waiting(key), now.saturating_add(pause), looked_at).await
    }

    /// Continues from the wait with this gate row, if it is due. The row then leaves the run index. Returns
    /// whether the wait was due.
    pub(crate) fn wake(self, key: &'r RowKey, row: Row) -> BoxFuture<'r, Result<bool, Fault>> {
        Box::pin(async move {
            let Some(body) = &row.body else { return Ok(false) };
            let waiting: Waiting = codec::unpack_row(body, "a wait")?;
            if waiting.deployment != self.runtime.deployment {
                return Ok(false);
            }
            waiting.check(self.runtime.definition)?;
            let actor = Actor::from_wait(waiting.run.clone(), waiting.term);
            let run = self.rows.run_of(&actor).await?;
            let child = ChildWait { runtime: self.runtime, actor: &actor, waiting: &waiting };
            let is_cancelled = run.as_ref().is_some_and(|run| run.slots.contains_key(&CANCEL));
            if is_cancelled || run.is_none_or(|run| run.slots.contains_key(&END)) {
                if is_cancelled || self.runtime.code.links.is_child {
                    // The process that marked or ended the run may have crashed before a sweep or the parent knew.
                    self.schedule_sweep(&actor, &waiting).await?;
                }
                child.release(&waiting.arrived(&row)?).await?;
                self.gates.close(&waiting).await?;
                return Ok(false);
            }
            if self.decider.wait_has_lost(&waiting).await? {
                // If a failure after this wait decided the race, the sweep continues from there.
                self.schedule_sweep(&actor, &waiting).await?;
                child.release(&waiting.arrived(&row)?).await?;
                return self.gates.close(&waiting).await.map(|()| false);
            }
            // After the deadline, a sweep fails the run.
            let is_overdue = self.runtime.is_past(&waiting.term).await;
            let arrived = if is_overdue { None } else { self.due_with(&actor, &waiting, &row).await? };
            let Some(arrived) = arrived else {
                self.postpone_look(&actor, key, &waiting, &row).await?;
                return Ok(false);
            };
            child.release(&arrived).await?;
            let Waiting { frames, frame, objects, .. } = &waiting;
            let join = Instance::new(&actor, frames.clone(), frame.join, frame.turns.clone(), *objects);
            let done = dispatch::fire(self.runtime, self.decider.full_of(join, frame, &arrived)).await;
            self.decider.cleaner.unless_ended(&actor, done).await?;
            self.schedule_sweep(&actor, &waiting).await?;
            self.gates.close(&waiting).await?;
            Ok(true)
        })
    }

    /// The arrivals at a wait, if it is due. If its time has come, timeouts replace missing answers until it
    /// is due. `None` if it goes on waiting.
    async fn due_with(
        self,
        actor: &Actor,
        waiting: &Waiting,
        row: &Row,
    ) -> Result<Option<Vec<Option<Arrived>>>, Fault> {
        let mut arrived = waiting
            .arrived(&sources::poll(self.runtime, actor, waiting, row.clone(), Poller::Waker).await?)?;
        let has_ended = match waiting.wait().until {
            Some(until) => self.runtime.is_over(until).await,
            None => false,
        };
        if !has_ended {
            return Ok(waiting.is_due(&arrived).then_some(arrived));
        }
        if waiting.may_have_early_answers() {
            self.gates.stop_watching(waiting, &self.timed_out(actor, waiting)?).await?;
            // The copy that created the row may have crashed before it took over the answers to earlier runs.
            self.gates.bring_answers(actor, waiting).await?;
            arrived = waiting.arrived(&self.gates.read(waiting).await?)?;
        }
        let mut slot = 0;
        while slot < waiting.frame.of && !waiting.is_due(&arrived) {
            if arrived[slot as usize].is_none() {
                let timed_out = self.timed_out(actor, waiting)?;
                if self.gates.fill(waiting, slot, &timed_out).await?.fresh {
                    arrived[slot as usize] = Some(timed_out);
                } else {
                    // At that moment an answer came, or the call returned.
                    let there = self.gates.read(waiting).await?;
                    if there.check_at.is_none() {
                        // That arrival took the wait out of the index. The event of the call is delivered
                        // until it has continued.
                        return Ok(None);
                    }
                    arrived = waiting.arrived(&there)?;
                }
            }
            slot += 1;
        }
        Ok(Some(arrived))
    }

    /// The arrival that replaces an answer, or the outcome of a call, that did not come in time.
    fn timed_out(self, actor: &Actor, waiting: &Waiting) -> Result<Arrived, Fault> {
        let stamp = self.runtime.stamp(actor);
        let time = Duration::from_millis(waiting.wait().lasts_ms);
        if self.runtime.definition.wait_of(waiting.frame.join) != Some(WaitKind::Call) {
            let value = if waiting.has_child() {
                codec::pack(&Outcome::Failed(Failed::of_time(time)))
            } else {
                answers::timed_out()?
            };
            let ended = Ended::Err(Value::Inline(value));
            return Ok(Arrived::of(ended, waiting.objects, stamp));
        }
        let failed = codec::encode(&Err::<(), Failed>(Failed::of_time(time)), "the failure of a call")?;
        // The call may still run, and store objects on any cloud.
        let objects = waiting.objects | self.runtime.objects_of(&[None]);
        Ok(Arrived::of(Ended::Returned(Value::Inline(failed)), objects, stamp))
    }

    /// Moves the next look at a wait that is not due, but that the index lists as due: an announced answer
    /// has not come, or the clocks of tables differ. A slow client may still give the answer, and then crash.
    /// So the next look comes soon at first.
    async fn postpone_look(
        self,
        actor: &Actor,
        key: &RowKey,
        waiting: &Waiting,
        row: &Row,
    ) -> Result<(), Fault> {
        let now = self.rows.now();
        if row.check_at.is_none_or(|at| at > now) {
            return Ok(());
        }
        let left = waiting.ends_at().saturating_sub(self.runtime.earliest().unwrap_or(now));
        // A run past its deadline ends within a minute.
        let left = if left == 0 { self.runtime.pause(0) } else { left };
        let left = if waiting.has_racing_child() { left.min(self.runtime.pause(0)) } else { left };
        let announced = row.looked_at.map(|at| now.saturating_sub(at)).filter(|ago| *ago < ANNOUNCED_MS);
        let pause = announced.map_or(left, |ago| left.min(self.runtime.pause(ago.saturating_mul(4))));
        self.timers.set(key, Timer::Wait, now.saturating_add(pause), row.looked_at.unwrap_or(now)).await?;
        // An answer may have come since the row was read, from a client that leaves the rest to a sweep or
        // has crashed.
        let gate = self.gates.read(waiting).await?;
        if sources::poll(self.runtime, actor, waiting, gate, Poller::Waker).await?.slots.len()
            > row.slots.len()
        {
            self.timers.set(key, Timer::Wait, now.saturating_add(self.runtime.pause(0)), now).await?;
        }
        // The end of a long precise wait may now be near enough for an event.
        delayed::send(self.runtime, actor, key, &waiting.wait()).await;
        Ok(())
    }

    /// Schedules a sweep for a run soon. This must come after the outcome was decided: an earlier look that
    /// did not see the outcome may have moved the next look, and this corrects it.
    async fn schedule_sweep(self, actor: &Actor, waiting: &Waiting) -> Result<(), Fault> {
        let Some(run) = self.rows.run_of(actor).await? else { return Ok(()) };
        let started_at = actor.term.started_at;
        let branches = waiting.frames.iter().map(|frame| u64::from(frame.of)).fold(1, u64::saturating_mul);
        let now = self.rows.now();
        let soon = now.saturating_add(self.runtime.soon_ms(branches));
        if run.check_at.is_none_or(|at| at <= soon) {
            return Ok(());
        }
        let (key, at) = (RowKey::run(&actor.run), self.runtime.check_at(&actor.term, now, soon));
        self.timers.set(&key, Timer::RunCheck { started_at }, at, run.looked_at.unwrap_or(started_at)).await
    }
}
