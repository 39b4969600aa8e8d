//! Limits on any table. A key is a cell, and each request is one [step](super::step).
//!
//! Each call updates the cell of its key twice, and an update takes two reads and a write. Calls that arrive together share an
//! update.
//!
//! A waiter joins its page before it reads the cell. A process that marks a queue as empty reads the page again after the swap. So one of the
//! two sees the other, and no waiter is forgotten. While calls wait, the cell names one delayed event, which sends the next.
//!
//! - That event comes at the next token or lapse, and within 30 s. A request of another deployment takes the event over, and each
//!   scan of a waiter's run replaces one that is overdue.
//! - Sweeps send an open call again, at growing intervals. A waiter then keeps its place.
//! - Any version can invite. A waiter names its deployment, whose sweeper sends the call. If that sweeper may not be invoked, the
//!   reservation is returned at once.
//! - Behind waiters, a new call queues without a swap.
//! - A permit lasts 10 s longer in the cell than for its holder, because clocks may differ by that much.

use std::time::Duration;

use async_trait::async_trait;

use super::{
    key_state::{Demand, Execution, KeyState},
    pages::{Pages, Place},
    request::Action,
    rules,
    step::Served,
};
use crate::{
    backend::{Admission, Entry, Holder, KeyLevel, KeyLoad, LimitChange, LimitRule, Limiter, Standing},
    error::Fault,
    id::{Incarnation, RowKey, RunId},
    protocol::{
        extensions::delivery::{delayed, kept::KeptCall, sweepers::SweeperOf},
        failover::{Outgoing, SendMode, Sender},
    },
    runtime::{Runtime, actor::Actor},
    store::cell::Cell,
    time::Timestamp,
    wire::envelope::{LimitKey, LimitTask, Task, Term},
};

/// A command that has opened an embedded store has ended by then, and so begins no function.
const AFTER_COMMAND_MS: u64 = 1_000;

pub(super) struct Cells<'r> {
    pub(super) runtime: &'r Runtime,
}

#[async_trait]
impl Limiter for Cells<'_> {
    async fn enter(&self, entry: &Entry) -> Result<Admission, Fault> {
        let key = &entry.holder.key;
        let Served { admission, state } = self.step(key, Action::Enter(Demand::from(entry))).await?;

        if admission == Admission::Queued {
            let tail = Pages::of(self.runtime, key, &state).join(entry, &state).await?;
            self.step(key, Action::Joined { priority: entry.priority, tail }).await?;
        }
        Ok(admission)
    }

    async fn renew(&self, holder: &Holder) -> Result<bool, Fault> {
        Ok(self.step(&holder.key, Action::Renew(holder.into())).await?.admission != Admission::Queued)
    }

    async fn leave(&self, holder: &Holder, pause: Duration) -> Result<(), Fault> {
        let action = Action::Leave { execution: Execution::from(holder), pause_ms: pause.as_millis() as u64 };
        self.step(&holder.key, action).await.map(drop)
    }

    async fn find(&self, call: &RowKey) -> Result<Standing, Fault> {
        let Some(place) = Place::last_in(self.runtime.home_rows().get(&call.queued()).await?) else {
            return Ok(Standing::Unknown);
        };
        let (_, state) = self.read(&place.key).await?;
        if state.runs(call) {
            return Ok(Standing::Admitted);
        }
        let is_waiting = Pages::of(self.runtime, &place.key, &state).is_waiting(&place, &state).await?;
        Ok(if is_waiting { Standing::Waits(place.key) } else { Standing::Unknown })
    }

    /// A step reads the run of each waiter before it invites it.
    async fn withdraw(&self, _: &Incarnation) -> Result<(), Fault> {
        Ok(())
    }

    async fn loads(&self, limit: &str, key: Option<&str>, _: usize) -> Result<Option<Vec<KeyLoad>>, Fault> {
        let Some(key) = key.map(|key| LimitKey::new(limit, key)) else { return Ok(None) };
        let (_, state) = self.read(&key).await?;
        let (waiting, waiting_since) = Pages::of(self.runtime, &key, &state).load(&state).await?;
        let paused_until = Some(state.paused_until).filter(|until| *until > self.runtime.home_rows().now());
        Ok(Some(vec![KeyLoad {
            key: key.key,
            running: state.running() as u64,
            waiting,
            waiting_since,
            paused_until,
            wait: None,
        }]))
    }

    async fn level(&self, key: &LimitKey) -> Result<KeyLevel, Fault> {
        let (_, state) = self.read(key).await?;
        let Some((&priority, queue)) = state.queues.iter().rfind(|(_, queue)| queue.has_waiters) else {
            return Ok(state.level(0.0));
        };

        let front = Pages::of(self.runtime, key, &state).waiters(priority, queue).await?;
        Ok(state.level(front.unserved.first().map_or(0.0, |(_, waiter)| waiter.cost)))
    }

    async fn rules(&self, limit: &str) -> Result<Vec<LimitRule>, Fault> {
        Ok(rules::read(self.runtime, limit).await?.1)
    }

    /// Keys cannot be listed, so only one learns of the change at once. The others read it within seconds.
    async fn change(&self, limit: &str, key: Option<&str>, change: LimitChange) -> Result<(), Fault> {
        rules::change(self.runtime, limit, key, change).await?;
        let (runtime, key) = (self.runtime, LimitKey::new(limit, key.unwrap_or_default()));
        let state = self.step(&key, Action::Changed { resumes: change == LimitChange::Resume }).await?.state;

        // A client may be unable to invite, so it leaves that to the sweeper. If this event is lost, the key's own comes.
        let (actor, task) = (self.actor_of(&key), Task::Limit(key, LimitTask::Wake(0)));
        match state.has_waiters() {
            true if runtime.is_passive => {
                delayed::send_at(runtime, &actor, task, runtime.now() + AFTER_COMMAND_MS).await
            }
            true => _ = SweeperOf::own(runtime).send(&actor, Vec::new(), task).await,
            false => {}
        }
        Ok(())
    }
}

impl<'r> Cells<'r> {
    /// Handles the delayed event of a key.
    pub(super) async fn wake(&self, key: &LimitKey, at: Timestamp) -> Result<(), Fault> {
        if delayed::wait_until(self.runtime, at, None).await? {
            self.step(key, Action::Wake(at)).await?;
        }
        Ok(())
    }

    /// Replaces the delayed event of the key that a call has waited for, if that was lost.
    pub(super) async fn revive(&self, call: &RowKey) -> Result<(), Fault> {
        let rows = self.runtime.home_rows();
        if let Some(Place { key, .. }) = Place::last_in(rows.get(&call.queued()).await?)
            && self.read(&key).await?.1.lacks_wake(rows.now())
        {
            self.step(&key, Action::Wake(0)).await?;
        }
        Ok(())
    }

    /// Sends a call of this deployment that a key has invited.
    pub(super) async fn send_invited(&self, key: &LimitKey, call: RowKey) -> Result<(), Fault> {
        let runtime = self.runtime;
        let opened = async {
            let Some(body) = runtime.home_rows().get(&call.queued()).await?.and_then(|row| row.body) else {
                return Ok(None);
            };
            KeptCall::of(&body)?.open(runtime).await
        };
        let (function, mut envelope) = match opened.await {
            Ok(Some(opened)) => opened,
            Err(fault) if !fault.is_damage() => return Err(fault),
            // Its run has ended and deleted its objects, or else a sweep sends the call again.
            _ => return self.leave(&Holder { key: key.clone(), call, execution: 0 }, Duration::ZERO).await,
        };
        // The call may have been stored for a key that earlier code gave it.
        if let Task::Invited(_, stored) = &mut envelope.task {
            stored.clone_from(key);
        }
        Sender::new(runtime).invoke(&Outgoing { function, envelope, mode: SendMode::Alone }).await
    }

    /// The sender of a wake, which belongs to no run.
    pub(super) fn actor_of(&self, key: &LimitKey) -> Actor {
        let now = self.runtime.now();
        Actor::client_or_sweep(RunId::derive("", &key.stored()), Term::new(now, now))
    }

    pub(super) async fn read(&self, key: &LimitKey) -> Result<(Cell<'r>, KeyState), Fault> {
        let cell = Cell::read_recent(self.runtime, &format!("the limit {}", key.stored())).await?;
        let mut state: KeyState = cell.value()?;
        state.drop_lapsed(self.runtime.home_rows().now(), self.runtime.ended_before);
        Ok((cell, state))
    }
}
