//! Waits in a walk. A wait is not open work: it has its own row in the run index. A walk creates a missing
//! row, and continues from a wait that is over if nothing else has.
//!
//! The walk continues from a wait once that has been due for over a minute. If only waits are open, the run's next scan is a
//! minute after the first of them ends, and at least once a day. A signal may arrive during such a scan, so the sweep reads the
//! gates again after it has postponed the next scan.

use super::{Found, Purpose, Walker};
use crate::{
    definition::NodeIndex,
    error::Fault,
    id::RowKey,
    protocol::{
        cursor::{At, FanOut, Position},
        outcome::Committed,
    },
    time::Timestamp,
    waits::{Gate, Poller, idle::Idle, signal::Watchers, wake::Waker},
    wire::{
        envelope::{Continuation, Ending, Frame},
        wait::{WaitFor, Waiting},
    },
};

/// What a walk has found about the waits of a run. This decides when a sweep next looks at the run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Waits {
    /// Whether anything other than a wait is open.
    pub(crate) is_busy: bool,
    /// Whether a move has begun.
    pub(crate) is_fenced: bool,
    /// The earliest end of the open waits.
    pub(crate) until: Option<Timestamp>,
    /// The rows of open waits that an answer may end earlier, each with the number of its filled slots.
    pub(crate) asked: Vec<(RowKey, usize)>,
    /// The rows of the messages that open waits are for.
    pub(crate) messages: Vec<RowKey>,
    /// When the run last continued from a wait.
    pub(crate) woken: Option<Timestamp>,
    /// An open wait for something outside of the run, with its path. The failure at the deadline names it.
    pub(crate) open: Option<(NodeIndex, Vec<u32>, WaitFor)>,
}

impl Waits {
    pub(crate) fn add(&mut self, idle: Idle) {
        self.until = Some(self.until.map_or(idle.until, |until| until.min(idle.until)));
        self.asked.extend(idle.watched);
        self.messages.extend(idle.message);
    }
}

impl Walker<'_> {
    /// What the walk has found about waits so far.
    pub(crate) fn waits(&self) -> Waits {
        self.waits.lock().clone()
    }

    /// Makes this walk continue from the wait that watches the row of an answered ticket.
    pub(crate) fn answering(self, ticket: RowKey, watchers: Watchers) -> Self {
        Walker { answered: Some((ticket, watchers)), ..self }
    }

    /// Whether the wait that this walk looks for, if any, may be in these frames.
    pub(super) fn may_watch(&self, frames: &[Frame]) -> bool {
        self.answered.as_ref().is_none_or(|(_, watchers)| watchers.may_be_in(frames))
    }

    pub(super) fn note(&self, note: impl FnOnce(&mut Waits)) {
        note(&mut self.waits.lock());
    }

    /// Records that the run has continued from a wait, because this was decided. The wait was committed at
    /// `before`.
    pub(super) fn note_woken(&self, settled: &Committed, before: Timestamp) {
        if let Some(stamp) = settled.stamp() {
            let at = self.committed_at(stamp, before);
            self.note(|waits| waits.woken = waits.woken.max(Some(at)));
        }
    }

    /// Looks after a wait from which the run has not continued.
    pub(super) async fn wait(&self, around: At, fan_out: FanOut, found: &mut Found) -> Result<(), Fault> {
        let waiting = Waiting::of(self.runtime, self.actor, &around, &fan_out.frame);
        let gate = Gate { runtime: self.runtime, actor: self.actor, waiting: &waiting };
        let (key, kind) = (gate.key(), waiting.wait_for());
        let Purpose::Resume { look } = self.purpose else {
            if self.answered.as_ref().is_some_and(|(ticket, _)| Some(ticket) == waiting.watched().as_ref()) {
                let row = gate.open().await?;
                return Waker::of(self.runtime).wake(&key, row).await.map(drop);
            }
            if kind.is_external() {
                self.note(|waits| waits.open = Some((waiting.frame.join, waiting.path(), kind)));
            }
            let none = vec![None; fan_out.branches.len()];
            self.visit_open_branches(&around, fan_out, none, found);
            return Ok(());
        };
        let mut row = gate.read().await?;
        let watched = gate.read_watched().await?;
        if row.body.is_none() || waiting.may_have_early_answers() || waiting.has_racing_child() {
            // The copy that had to create the row, to take over earlier answers, or to enlist, may have crashed.
            gate.open().await?;
            row = gate.read().await?;
        }
        if kind.has_source() && fan_out.branches == [Continuation::Answer] {
            row = gate.poll(row, Poller::Walk).await?;
            if look.is_none() {
                Box::pin(self.resume_child(gate)).await?;
            }
        }
        let arrived = waiting.arrived(&row)?;
        let now = look.map_or_else(|| self.runtime.now(), |look| look.now);
        // The copy or client that makes the wait due also continues from it. It has a minute for that.
        let patience =
            if look.is_some() && matches!(kind, WaitFor::Time | WaitFor::Call | WaitFor::Signals(_)) {
                self.runtime.pause(0)
            } else {
                0
            };
        let is_due = waiting.is_due(&arrived);
        let over_since = waiting.over_since(&arrived).map(|since| {
            // A clock that is ahead would leave no time for this.
            if is_due && self.is_in_future(since) { around.since } else { since }
        });
        match over_since.filter(|since| is_due || *since <= now) {
            None => {
                let idle = gate.idle(&row, watched).await?;
                self.note(|waits| waits.add(idle));
            }
            Some(since) => {
                self.note(|waits| waits.is_busy = true);
                if now.saturating_sub(since) >= patience && Waker::of(self.runtime).wake(&key, row).await? {
                    self.note(|waits| waits.woken = Some(now));
                    return Ok(());
                }
            }
        }
        self.visit_open_branches(&around, fan_out, arrived, found);
        Ok(())
    }

    /// Visits the branches that have not arrived, for a wait for a call. Answers come by themselves.
    fn visit_open_branches(
        &self,
        around: &At,
        fan_out: FanOut,
        arrived: Vec<Option<Ending>>,
        found: &mut Found,
    ) {
        let branches = fan_out.branches(around).zip(arrived);
        let open = branches.filter(|((_, continuation), arrived)| {
            arrived.is_none() && !matches!(continuation, Continuation::Answer)
        });
        let mark = found.mark;
        found.positions.extend(open.map(|((at, continuation), _)| Position { at, continuation, mark }));
    }
}
