//! Decides which open calls are lost, and are sent again.
//!
//! A call is due at [times that double](crate::runtime::resend_policy), which count from the end of its [backlog](super::backlog).
//! It is also due once when its cloud has become [down](crate::runtime::outages). A due call is left alone if a queue, a limiter or
//! its own row has it.
//!
//! Before a scan sends more than eight calls for their age alone, it reads them again after 5 s. If any of them has committed,
//! they stay due for the next scan.
//!
//! A sweep can be wrong in two ways. A call that waits behind the calls of other runs, while none of its own run commits, is sent
//! again like a lost one. And a platform may be about to deliver a short call again when a sweep sends it. The function then
//! begins once more than necessary.

use std::{future::ready, pin::pin, sync::atomic::Ordering::Relaxed, time::Duration};

use futures_util::{StreamExt as _, stream};

use super::{LookTimes, Mark, OpenCall, Purpose, Walker};
use crate::{
    backoff::{self, CONCURRENCY, is_past},
    definition::{FunctionDef, NodeIndex},
    error::Fault,
    protocol::{
        extensions::{
            delivery::queued,
            limits::Limits,
            retry::{self, Phase},
        },
        outcome,
    },
    recovery::traversal::note,
    store::step::Step,
    time::Timestamp,
    wire::envelope::Stamp,
};

/// Up to so many overdue calls are sent again without a second look.
const FEW: usize = 8;

/// What a walk thinks of an open call.
enum Verdict {
    /// It runs or waits, as far as the walk knows.
    InFlight,
    /// Only its age says that it is lost.
    Overdue,
    /// It was never sent, or its cloud is down.
    Lost,
}

impl LookTimes {
    /// Whether this is the first look since a time has come.
    fn is_first_since(self, time: Timestamp) -> bool {
        self.before < Some(time) && time <= self.now
    }
}

impl Walker<'_> {
    /// Keeps the calls that are lost, and notes the first fault in `done`. This comes after the visits, because the commits that
    /// show a backlog may be in any branch.
    pub(super) async fn keep_lost(&self, open: Vec<OpenCall>, done: &mut Result<(), Fault>) -> Vec<OpenCall> {
        let checks = stream::iter(open).map(|open| async move { (self.judge(&open).await, open) });
        let mut checks = pin!(checks.buffered(CONCURRENCY));

        let mut lost = Vec::new();
        let mut overdue = Vec::new();
        while let Some((verdict, open)) = checks.next().await {
            match verdict {
                Ok(Verdict::Lost) => lost.push(open),
                Ok(Verdict::Overdue) => overdue.push(open),
                verdict => note(done, verdict.map(drop)),
            }
        }

        if overdue.len() > FEW && self.look().is_some() && self.see_progress(&overdue).await {
            self.has_spared_calls.store(true, Relaxed);
        } else {
            lost.append(&mut overdue);
        }
        lost
    }

    /// Whether the walk has left calls alone that are due. Then the next walk has to find them due again.
    pub(crate) fn has_spared_calls(&self) -> bool {
        self.has_spared_calls.load(Relaxed)
    }

    /// Whether an open call that was dispatched at `since` is old enough to be due.
    pub(super) fn may_be_due(&self, function: &FunctionDef, since: Timestamp) -> bool {
        let now = match self.purpose {
            Purpose::Resume { look: Some(LookTimes { now, .. }) } | Purpose::Find { now } => now,
            Purpose::Resume { look: None } | Purpose::Stop => return true,
        };
        self.runtime.repeats(function).is_due(since, None, now) || self.follows_outage(since)
    }

    /// Whether a time has come to send an open call again, as far as the walk knows its backlog by now.
    pub(super) fn is_due(&self, function: &FunctionDef, since: Timestamp) -> bool {
        let Some(LookTimes { now, before }) = self.look() else { return self.may_be_due(function, since) };
        self.runtime.repeats(function).is_due(self.held_until(function, since).unwrap_or(since), before, now)
    }

    /// Whether this is the first look after an outage that may have lost what was dispatched at `since`.
    pub(super) fn follows_outage(&self, since: Timestamp) -> bool {
        self.look()
            .is_some_and(|look| self.outages.may_have_lost(since, |due_at| look.is_first_since(due_at)))
    }

    /// Whether a call is known to wait without a read of its row: behind others of its run, or in a queue that can be seen.
    pub(super) async fn only_waits(
        &self,
        call: NodeIndex,
        since: Timestamp,
        mark: Mark,
    ) -> Result<bool, Fault> {
        if mark.is_unsent || self.follows_outage(since) {
            return Ok(false);
        }

        // The key of a limit is checked when an open call of it is read.
        let (_, function) = self.runtime.callee(call)?;
        let held_until = self.held_until(function, since).filter(|_| self.runtime.limit_at(call).is_none());
        Ok(held_until.is_some_and(|until| !self.may_be_due(function, until))
            || self.is_queued(function).await)
    }

    /// Notes the commit of a call that was dispatched at `since`, or of a branch that began with it.
    pub(super) fn note_commit(&self, call: NodeIndex, since: Timestamp, stamp: &Stamp) {
        // A limit or a retry explains a late commit, and the queue of a server can be seen.
        let is_explained = self.runtime.limit_at(call).is_some()
            || stamp.ran > 1
            || self.runtime.cloud(stamp.on).is_ok_and(|cloud| cloud.functions.has_backlog());

        if self.look().is_some() && !is_explained {
            self.backlog.lock().note(since, self.committed_at(stamp, since));
        }
    }

    async fn judge(&self, open: &OpenCall) -> Result<Verdict, Fault> {
        let OpenCall { since, is_unsent, .. } = *open;
        let (_, function) = self.runtime.callee(open.call.node)?;

        if self.follows_outage(since)
            && Box::pin(self.is_lost_with_its_cloud(&self.step_of(open), since)).await?
        {
            return Ok(Verdict::Lost);
        }
        if !is_unsent && (!self.is_due(function, since) || self.is_queued(function).await) {
            return Ok(Verdict::InFlight);
        }

        let step = self.step_of(open);
        if self.has_retry_row(&step).await? || self.is_at_limit(&step).await? {
            return Ok(Verdict::InFlight);
        }
        Ok(if is_unsent { Verdict::Lost } else { Verdict::Overdue })
    }

    /// Whether any of these calls commits within a few seconds. A stamp has the time at which its commit was first tried, so the
    /// stamps do not show a backlog at a table that throttles.
    async fn see_progress(&self, calls: &[OpenCall]) -> bool {
        if self.has_spared_calls() {
            return true;
        }
        backoff::pause(Duration::from_millis(self.runtime.pause(0) / 12)).await;

        let reads = stream::iter(0..calls.len()).map(|index| async move {
            !is_past(self.until)
                && matches!(outcome::read(self.runtime, &self.step_of(&calls[index])).await, Ok(Some(_)))
        });
        reads.buffer_unordered(CONCURRENCY).any(ready).await
    }

    fn step_of(&self, OpenCall { frames, call, objects, .. }: &OpenCall) -> Step {
        Step::new(self.actor, frames.clone(), call.node, call.turns.clone(), *objects)
    }

    /// Whether an open call was on a cloud that has become down since the last look, and another cloud can run it.
    async fn is_lost_with_its_cloud(&self, step: &Step, since: Timestamp) -> Result<bool, Fault> {
        let runtime = self.runtime;
        let (_, function) = runtime.callee(step.node)?;
        let clouds = runtime.placements(function);
        if clouds.len() < 2 {
            return Ok(false);
        }

        // A call that waits for its turn or for its next attempt is on no cloud.
        if runtime.limit_at(step.node).is_some() && Limits::of(runtime).awaited_by(step).await?.is_some() {
            return Ok(false);
        }
        let sent_at = match retry::phase(runtime, step).await? {
            Some(Phase::Waits) => return Ok(false),
            Some(Phase::UnderWay) => retry::attempt_at(runtime, step).await?.unwrap_or(since),
            None => since,
        };

        let failover =
            if runtime.records_failover(function) { runtime.read_failover(step).await? } else { None };
        let is_of_this_attempt = |at| sent_at == since || at >= sent_at;
        let due_at = match failover.filter(|failover| is_of_this_attempt(failover.at)) {
            Some(failover) => self.outages.due_at(&[failover.to], failover.at),
            None => self.outages.due_at(&clouds, sent_at),
        };
        Ok(self.look().zip(due_at).is_some_and(|(look, due_at)| look.is_first_since(due_at)))
    }

    /// Until when a backlog may have held a call. No platform keeps an event for longer than its maximum age.
    fn held_until(&self, function: &FunctionDef, since: Timestamp) -> Option<Timestamp> {
        let longest_s = self.runtime.cloud(function.on).ok()?.provider.limits().event_age_s;
        let dropped_at = since.saturating_add(u64::from(longest_s) * 1_000);
        self.backlog.lock().held_until(since).map(|until| until.min(dropped_at))
    }

    /// Whether a queue that can be seen has an event of the run for a function. If a call of that function was lost, a later walk
    /// finds it.
    async fn is_queued(&self, function: &FunctionDef) -> bool {
        matches!(self.purpose, Purpose::Resume { .. })
            && queued::is_queued(self.runtime, function, &self.actor.run).await
    }

    /// Whether a limiter has an open call, and sends it in its turn.
    async fn is_at_limit(&self, step: &Step) -> Result<bool, Fault> {
        Ok(matches!(self.purpose, Purpose::Resume { .. })
            && Box::pin(Limits::of(self.runtime).keeps(step)).await?)
    }

    /// Whether an open call has its own row, which sends it again when its time has come.
    async fn has_retry_row(&self, step: &Step) -> Result<bool, Fault> {
        let Purpose::Resume { look } = self.purpose else { return Ok(false) };
        Ok(match retry::phase(self.runtime, step).await? {
            Some(Phase::Waits) => true,
            // A client that starts a run again does not know whether the call that was sent is lost.
            Some(Phase::UnderWay) => look.is_some(),
            None => false,
        })
    }

    fn look(&self) -> Option<LookTimes> {
        if let Purpose::Resume { look } = self.purpose { look } else { None }
    }
}
