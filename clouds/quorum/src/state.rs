//! A logical row, and what one table would do to it. Nothing here makes a request.

use std::collections::BTreeMap;

use bytes::Bytes;
use jointlambda_runtime::backend::{
    Arrival, ArrivalMode, Arrived, IndexPart, NewRow, Row, Timestamp, rule::Counters,
};
use serde::{Deserialize, Serialize};

/// A logical row. It is stored with its fields in this order.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct State {
    pub(crate) body: Option<Bytes>,
    pub(crate) slots: BTreeMap<u32, Slot>,
    /// The part of the run index that the row was created in. A store does not say where it is now.
    pub(crate) part: Option<IndexPart>,
    pub(crate) looked_at: Option<Timestamp>,
    /// The start of its run, in a run row. It stays after a purge.
    pub(crate) inc: Option<Timestamp>,
    #[serde(skip)]
    pub(crate) check_at: Option<Timestamp>,
    #[serde(skip)]
    pub(crate) expires_at: Timestamp,
}

/// A filled slot.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Slot {
    pub(crate) ok: bool,
    /// Whether its arrival needed an open row, and so came before the body.
    pub(crate) if_open: bool,
    pub(crate) value: Bytes,
}

/// A request for one row.
pub(crate) enum Request {
    Read,
    /// A read that first completes every write that only the head has.
    Complete,
    Create(NewRow),
    Arrive(Arrival),
    /// Empties the run row of the incarnation with this start.
    Purge(Timestamp),
}

/// What a request did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// It created the body or filled its slots. The row had these counters then.
    Fresh(Counters),
    None,
    Closed,
    Gone,
}

impl State {
    /// Whether nothing was ever written. A purged row is empty, but not absent: it hides earlier states.
    pub(crate) fn is_absent(&self) -> bool {
        self.is_empty() && self.inc.is_none()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.body.is_none() && self.slots.is_empty()
    }

    /// Copies that expire before this time belong to an earlier run with the same key.
    pub(crate) fn since(&self) -> Timestamp {
        self.inc.map_or(0, |inc| inc.max(1))
    }

    pub(crate) fn counters(&self) -> Counters {
        Counters {
            filled: self.slots.len() as u32,
            ok: self.slots.values().filter(|slot| slot.ok).count() as u32,
        }
    }

    pub(crate) fn is_run(&self, inc: Timestamp) -> bool {
        self.inc == Some(inc) && self.body.is_some()
    }

    pub(crate) fn into_row(self) -> Option<Row> {
        let exists = !self.is_empty();
        let State { body, slots, check_at, looked_at, inc, expires_at, .. } = self;
        let slots = slots.into_iter().map(|(number, slot)| (number, slot.value)).collect();
        exists.then_some(Row { body, slots, check_at, looked_at, inc, expires_at })
    }

    /// The response to an arrival that has left the row like this.
    pub(crate) fn into_arrived(self, arrival: &Arrival, effect: Effect) -> Arrived {
        let (fresh, counters @ Counters { filled, ok }) = match effect {
            Effect::Fresh(counters) => (true, counters),
            Effect::None => (false, self.counters()),
            Effect::Closed => return Arrived::closed(self.counters().filled),
            Effect::Gone => return Arrived::gone(),
        };
        let row = self.into_row().filter(|_| arrival.rule().is_due(counters));
        Arrived { fresh, closed: false, gone: false, filled, ok, number: None, row }
    }

    fn create(&mut self, row: &NewRow) -> Effect {
        if row.run.is_some_and(|run| self.body.is_none() || self.expires_at < run.expired_before) {
            *self = State::default();
        }
        if self.body.is_some() {
            return Effect::None;
        }
        self.body = Some(row.body.clone());
        (self.part, self.check_at) = row.check.map(|check| (check.part, check.at)).unzip();
        self.inc = row.run.map(|run| run.inc);
        self.expires_at = self.expires_at.max(row.expires_at);
        Effect::Fresh(self.counters())
    }

    fn arrive(&mut self, arrival: &Arrival) -> Effect {
        if arrival.incarnation().is_some_and(|inc| !self.is_run(inc)) {
            return Effect::Gone;
        }
        let is_full = |state: &State| state.slots.len() as u32 >= arrival.of;
        let fresh = arrival.slots().all(|(slot, _)| !self.slots.contains_key(&slot));
        if fresh && arrival.mode == ArrivalMode::IfOpen && (self.body.is_some() || is_full(self)) {
            return Effect::Closed;
        }
        if self.is_absent() {
            self.expires_at = arrival.expires_at;
        }
        if fresh {
            self.slots.extend(slots_of(arrival));
        }
        if is_full(self) {
            self.check_at = None;
        }
        if fresh { Effect::Fresh(self.counters()) } else { Effect::None }
    }
}

impl Request {
    /// The row after this request.
    pub(crate) fn apply(&self, mut state: State) -> (State, Effect) {
        let effect = match self {
            Request::Create(row) => state.create(row),
            Request::Arrive(arrival) => state.arrive(arrival),
            Request::Purge(inc) if state.is_run(*inc) => {
                state = State { inc: state.inc, expires_at: state.expires_at, ..State::default() };
                Effect::None
            }
            Request::Read | Request::Complete | Request::Purge(_) => Effect::None,
        };
        (state, effect)
    }
}

/// The slots that an arrival fills.
pub(crate) fn slots_of(arrival: &Arrival) -> impl Iterator<Item = (u32, Slot)> {
    let (ok, if_open) = (arrival.ok, arrival.mode == ArrivalMode::IfOpen);
    arrival.slots().map(move |(number, value)| (number, Slot { ok, if_open, value: value.clone() }))
}
