//! Calls that run in the process of the call before them: `jointlambda-runtime/src/protocol/extensions/fusion.rs`.

use crate::{
    data::{Continuation, Data, Ended, Name, Settled, Stamp},
    model::{Protocol, Step},
    mutation::Mutation,
    shapes::Kind,
    state::{Actor, At, Event, Role, State, Todo},
};

impl Protocol {
    /// The call that the copy's process may run next, after this outcome of `name`. `None` after a fan-in.
    pub(crate) fn next_here(&self, name: Name, continuation: Continuation) -> Option<(Name, Data)> {
        match continuation {
            Continuation::Call { node, data } if self.fused => {
                let is_call = self.shape.node(name.node).kind == Kind::Call;
                is_call.then_some((Name { node, ..name }, data))
            }
            _ => None,
        }
    }

    /// The first open call after the call of an event, past everything that this event has decided. Only a
    /// mutation uses it.
    pub(crate) fn first_open(&self, state: &State, event: Event) -> Name {
        let mut name = event.to;
        while let Some((Settled::Next(continuation), by)) = self.settled(state, name, None)
            && by == Role::Copy(event).stamp()
            && let Some((next, _)) = self.next_here(name, continuation)
        {
            name = next;
        }
        name
    }
}

impl Step<'_> {
    /// `FusedCalls::onward`: a copy has committed an outcome, and its process runs the next call.
    pub(crate) fn go_on_here(&mut self, actor: &mut Actor, name: Name, continuation: Continuation) {
        match self.model.next_here(name, continuation) {
            Some((next, data)) => self.begin_here(actor, next, data),
            None => self.go_on(actor, name, Settled::Next(continuation)),
        }
    }

    fn begin_here(&mut self, actor: &mut Actor, next: Name, data: Data) {
        self.dispatched(self.model.source(next));
        self.consumed(self.model.source(next), Ended::Returned(data));
        self.begins(next);
        (actor.at, actor.behind) = (At::Begun, Some((next, data)));
    }

    /// A copy that continues from an earlier copy of its event follows the outcomes that the earlier copy may
    /// have decided since. Returns false if there is nothing to follow.
    pub(crate) fn follows(&mut self, actor: &mut Actor, name: Name, found: (Settled, Stamp)) -> bool {
        let (Settled::Next(continuation), Role::Copy(_)) = (found.0, actor.role) else { return false };
        let Some((to, data)) = self.model.next_here(name, continuation) else { return false };
        if self.model.has(Mutation::FoundGoesOnHere) {
            self.begin_here(actor, to, data);
        } else {
            actor.at = At::Dispatching(None);
            actor.todo.push(Todo::Follow { to, data });
        }
        true
    }

    /// `follow`: one read.
    pub(crate) fn follow(&mut self, actor: &mut Actor, to: Name, data: Data) {
        match self.model.settled(self.state, to, None) {
            Some(found) => self.go_on_from(actor, to, found),
            None if self.model.has(Mutation::FollowerBegins) => self.begin_here(actor, to, data),
            None => actor.todo.push(Todo::Send { to, data, first: 0, tried: 0 }),
        }
    }
}
