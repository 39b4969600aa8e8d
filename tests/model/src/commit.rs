//! Decides the outcome of an instance: `jointlambda-runtime/src/protocol/commit.rs`.

use crate::{
    data::{Body, Continuation, Ended, Key, Name, Settled, Stamp},
    model::{Protocol, Step},
    mutation::Mutation,
    shapes::{Cloud, START},
    state::{Actor, Place, State},
};

/// The row, or the slot of a row, that holds an instance's outcome.
pub(crate) struct Home {
    pub(crate) key: Key,
    pub(crate) slot: Option<u8>,
}

impl Protocol {
    /// `Instance::home`: derived from the name alone. Only a mutation uses the cloud where the copy runs.
    pub(crate) fn home(&self, name: Name, runs_on: Option<Cloud>) -> Home {
        let node = self.shape.node(name.node);
        if !node.tail {
            let cloud = match runs_on {
                Some(cloud) if self.has(Mutation::CommitWhereItRuns) => cloud,
                _ => node.home,
            };
            return Home { key: Key { cloud, name, join: false }, slot: None };
        }
        match self.place(name) {
            Place::End { run } => Home { key: Key::run(run), slot: Some(0) },
            Place::Slot { run, join, branch } => Home { key: self.join_key(run, join), slot: Some(branch) },
        }
    }

    /// The row that a copy creates with this outcome. Only a mutation uses the last call of a line.
    pub(crate) fn committed_at(&self, name: Name, runs_on: Cloud, outcome: Continuation) -> Key {
        let key = self.home(name, Some(runs_on)).key;
        match self.shape.node(name.node).line.get(outcome.data().arm()) {
            Some(&last) if self.has(Mutation::CommitUnderTheLastName) => {
                Key { name: Name { node: last, ..name }, ..key }
            }
            _ => key,
        }
    }

    /// `Decider::settled`, with the stamp of the copy that decided.
    pub(crate) fn settled(
        &self,
        state: &State,
        name: Name,
        runs_on: Option<Cloud>,
    ) -> Option<(Settled, Stamp)> {
        let home = self.home(name, runs_on);
        let row = state.row(home.key)?;
        match home.slot {
            Some(slot) => {
                let slot = usize::from(slot);
                row.slots[slot].map(|ended| (Settled::Ended(ended), row.slots_by[slot]))
            }
            None => row.body.map(|body| (Settled::from(body), row.body_by)),
        }
    }

    /// `Decider::goes_on`: whether an actor continues from an outcome that it finds decided.
    pub(crate) fn goes_on(&self, state: &State, actor: &Actor, run: u8, found: (Settled, Stamp)) -> bool {
        let (settled, by) = found;
        match settled {
            // Any actor that finds a failure fails the run.
            Settled::Ended(Ended::Failed) => true,
            Settled::Ended(Ended::Cancelled) => false,
            _ => actor.role.continues_any_outcome() || self.is_ours(actor, by) && !state.is_over(run),
        }
    }

    /// Whether this copy continues from an outcome with the stamp `by`.
    pub(crate) fn is_ours(&self, actor: &Actor, by: Stamp) -> bool {
        match self.mutation {
            Some(Mutation::TrustTheDuplicate) => false,
            Some(Mutation::LoserGoesOn) => true,
            _ => by.is_some() && by == actor.role.stamp(),
        }
    }

    /// Whether the answer of `goes_on` can no longer change.
    pub(crate) fn is_settled_for_good(
        &self,
        state: &State,
        actor: &Actor,
        run: u8,
        found: (Settled, Stamp),
    ) -> bool {
        actor.role.continues_any_outcome() || state.is_over(run) || !self.goes_on(state, actor, run, found)
    }

    /// The instance whose outcome is the input of this call.
    pub(crate) fn source(&self, name: Name) -> Name {
        let node = self.shape.node(name.node);
        let source = self.shape.node(node.source);
        let branch = if source.within == node.within { name.branch } else { 0 };
        let run = if node.source == START { 0 } else { name.run };
        Name { run, node: node.source, branch }
    }
}

impl Step<'_> {
    /// `Table::create`: one atomic step that returns the existing row.
    pub(crate) fn create(&mut self, key: Key, name: Name, body: Body, by: Stamp) -> Option<(Settled, Stamp)> {
        let expires_at = self.expires_at();
        let row = self.state.row_mut(key, expires_at);
        if let Some(there) = row.body {
            return Some((there.into(), row.body_by));
        }
        (row.body, row.body_by) = (Some(body), by);
        let outcome = match body {
            Body::Next(continuation) => Ended::Returned(continuation.data()),
            Body::Ended(ended) => ended,
        };
        self.decided(name, outcome);
        None
    }

    /// When a row that is written now may expire.
    pub(crate) fn expires_at(&self) -> u8 {
        let Some(clock) = self.model.clock else { return 0 };
        let last = match self.model.has(Mutation::RowsExpireBeforeTheDeadline) {
            true => 0,
            false => clock.deadline + clock.grace,
        };
        last.max(self.state.now + clock.retention)
    }
}
