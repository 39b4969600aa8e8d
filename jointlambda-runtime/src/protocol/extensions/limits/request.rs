//! What an execution asks of a key that is kept in a cell. Any process can apply a request, so this makes none to a table.

use serde::{Deserialize, Serialize};

use super::key_state::{Demand, Execution, KeyState, LEASE_MS};
use crate::{backend::Admission, id::DeploymentId, time::Timestamp};

/// A request, and when it was made.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) action: Action,
    pub(super) at: Timestamp,
}

/// Inboxes store these, so a variant keeps its name and its place.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum Action {
    Enter(Demand),
    Renew(Execution),
    Leave {
        execution: Execution,
        pause_ms: u64,
    },
    /// The invitation of a call was refused.
    Unreachable(Execution),
    /// The queue of a priority has a waiter, and its pages before `tail` are full.
    Joined {
        priority: u8,
        tail: u32,
    },
    Wake(Timestamp),
    /// An operator has changed the rules.
    Changed {
        resumes: bool,
    },
}

impl Request {
    /// Applies requests, and returns what each has got.
    pub(super) fn apply_all(requests: &[Request], state: &mut KeyState, now: Timestamp) -> Vec<Admission> {
        // Permits are returned first, so that the others find room.
        let left = Vec::from_iter(requests.iter().filter_map(Request::leaver));
        left.iter().for_each(|execution| state.leave(*execution));

        let each = requests.iter().map(|request| match request.action {
            // Its execution has given up or died, so nobody would return the permit.
            Action::Enter(demand) if left.contains(&demand.execution) || request.at + LEASE_MS < now => {
                Admission::Queued
            }
            _ => request.apply(state, now),
        });
        each.collect()
    }

    /// What it has got, by a state in which another process has applied it. Only its inbox can tell of an entry without a permit.
    pub(super) fn admission_in(self, state: &KeyState) -> Admission {
        match self.action {
            Action::Enter(Demand { execution, .. }) | Action::Renew(execution) => {
                state.lease_since(execution, self.at)
            }
            _ => Admission::Queued,
        }
    }

    /// Whether it only finds that calls wait, and that a wake of this deployment is on its way. Then it needs no swap.
    pub(super) fn stays_behind_waiters(self, state: &KeyState, own: DeploymentId, now: Timestamp) -> bool {
        let is_newcomer =
            matches!(self.action, Action::Enter(Demand { is_invited: false, .. }) | Action::Joined { .. });
        if !is_newcomer || !state.is_woken_by(own, now) {
            return false;
        }

        let mut after = state.clone();
        self.apply(&mut after, now) == Admission::Queued && after == *state
    }

    fn leaver(&self) -> Option<Execution> {
        match self.action {
            Action::Leave { execution, .. } | Action::Unreachable(execution) => Some(execution),
            _ => None,
        }
    }

    fn apply(self, state: &mut KeyState, now: Timestamp) -> Admission {
        // A lease counts from before its request, also if the clock of this process is behind.
        let since = now.max(self.at);

        match self.action {
            Action::Enter(demand) => return state.enter(demand, since),
            Action::Renew(execution) => return state.renew(execution, since),
            Action::Leave { pause_ms: 0, .. } | Action::Unreachable(_) => {}
            Action::Leave { pause_ms, .. } => state.paused_until = state.paused_until.max(self.at + pause_ms),
            Action::Joined { priority, tail } => {
                let queue = state.queues.entry(priority).or_default();
                queue.tail = queue.tail.max(tail);
                queue.has_waiters = true;
            }
            Action::Wake(at) => state.wake(at),
            Action::Changed { resumes: true } => state.resume(),
            Action::Changed { resumes: false } => {}
        }
        Admission::Queued
    }
}
