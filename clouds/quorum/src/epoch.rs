//! The reads and writes of a row within one epoch.

use jointlambda_providers::Limits;
use jointlambda_runtime::{
    backend::{Arrival, ArrivalMode, Arrived, Created, NewRow, StoreError, Timestamp, rule::Counters},
    id::RowKey,
};

use crate::{
    FIRST, Quorum, SECOND, SPARE,
    format::{self, Replica},
    state::{Effect, Request, Slot, State, slots_of},
    store::Failure,
};

type Result<T> = crate::Result<T, Failure>;

/// The head and the tail of each epoch, in turn.
pub(crate) const PAIRS: [[usize; 2]; 3] = [[FIRST, SECOND], [SECOND, SPARE], [FIRST, SPARE]];
/// What a stored row and a stored slot take besides their content, in any store and epoch, with a seal.
const ROW_BYTES: usize = 256;
const SLOT_BYTES: usize = 20;

/// A row in one epoch.
#[derive(Clone, Copy)]
pub(crate) struct Epoch<'q> {
    pub(crate) quorum: &'q Quorum,
    pub(crate) key: &'q RowKey,
    pub(crate) number: usize,
}

/// The unsealed copies of an epoch.
pub(crate) struct Pair {
    pub(crate) head: Replica,
    pub(crate) tail: Replica,
}

impl Pair {
    /// Whether the response to a request depends on a write that only the head has.
    pub(crate) fn is_behind_for(&self, request: &Request) -> bool {
        let (head, lacks_body) = (&self.head.state, self.head.body != self.tail.body);
        let mut missing = self.missing_slots();
        // A caller that sees the body must see all arrivals that found the row open.
        let came_first = |slot: &Slot| slot.if_open && self.tail.state.body.is_some();
        match request {
            Request::Read => missing.any(|(_, slot)| came_first(slot)),
            Request::Create(_) => lacks_body || missing.any(|(_, slot)| came_first(slot)),
            Request::Arrive(arrival) => {
                let is_closed = arrival.mode == ArrivalMode::IfOpen && head.counters().filled >= arrival.of;
                let is_own = |number| arrival.slots().any(|(own, _)| own == number);
                lacks_body || missing.any(|(number, slot)| came_first(slot) || is_closed || is_own(*number))
            }
            Request::Complete | Request::Purge(_) => lacks_body || missing.next().is_some(),
        }
    }

    /// The row that counts. Changes of its timer may reach the stores in different orders: the earlier time wins.
    pub(crate) fn state(&self) -> State {
        let (head, mut state) = (&self.head.state, self.tail.state.clone());
        if state.body.is_some()
            && head.check_at.is_some_and(|at| state.check_at.is_none_or(|other| at < other))
        {
            (state.check_at, state.looked_at) = (head.check_at, head.looked_at);
        }
        state
    }

    fn missing_slots(&self) -> impl Iterator<Item = (&u32, &Slot)> {
        self.head.state.slots.iter().filter(|(number, _)| !self.tail.state.slots.contains_key(number))
    }
}

impl Quorum {
    pub(crate) fn epoch<'q>(&'q self, key: &'q RowKey, number: usize) -> Epoch<'q> {
        Epoch { quorum: self, key, number }
    }

    /// The lowest limit of the stores. A row may move to any of them.
    pub(crate) fn limit(&self, of: fn(&Limits) -> usize) -> usize {
        self.stores.iter().map(|store| of(store.backend.provider.limits())).min().unwrap_or(0)
    }

    /// TableStore limits the conditions of a write. Each slot takes one, and a fence two.
    pub(crate) fn slots_per_write(&self) -> usize {
        self.limit(|limits| limits.slots_per_write as usize) - 2
    }
}

impl Epoch<'_> {
    /// The head and the tail.
    pub(crate) fn stores(self) -> [usize; 2] {
        PAIRS[self.number % PAIRS.len()]
    }

    pub(crate) fn stored_key(self) -> RowKey {
        format::stored_key(self.key, self.number)
    }

    pub(crate) async fn read(self, store: usize) -> Result<Replica> {
        let row = self.quorum.ask(store, self.quorum.table(store).get(&self.stored_key())).await?;
        Ok(Replica::read(self.key, self.number, row)?)
    }

    /// Refuses a row that some store could not hold.
    pub(crate) fn check_size(self, state: &State) -> Result<()> {
        let slots: usize = state.slots.values().map(|slot| slot.value.len() + SLOT_BYTES).sum();
        let bytes =
            self.key.as_str().len() + state.body.as_deref().map_or(0, <[u8]>::len) + slots + ROW_BYTES;
        let limit = self.quorum.limit(|limits| limits.row_bytes);
        if bytes > limit {
            Err(StoreError::TooLarge { what: "row".into(), bytes, limit }.into())
        } else {
            Ok(())
        }
    }

    /// Stores `state` as the body of both copies. Returns whether it is this caller's, and counts.
    pub(crate) async fn propose(self, state: &State, since: Timestamp) -> Result<bool> {
        let ([head, tail], row) = (self.stores(), format::row(format::body(state), state, since));
        if self.create(head, row.clone()).await?.is_some() {
            return Ok(false);
        }
        // Another caller may have copied it. That was before any seal, which would have taken its place.
        Ok(self.create(tail, row.clone()).await?.is_none_or(|there| there.body == Some(row.body)))
    }

    /// Fills slots of a row without a stored body. Its seal is a body, so the stores refuse a late arrival themselves.
    /// `None` unless the slots are this caller's, and count.
    pub(crate) async fn fill_open(self, arrival: &Arrival, of: u32) -> Result<Option<(State, Effect)>> {
        let [head, tail] = self.stores();
        let fenced = Arrival { of, first: arrival.first, mode: ArrivalMode::IfOpen, ..self.stored(arrival) };
        if !self.arrive(head, fenced.clone()).await?.fresh {
            return Ok(None);
        }
        let arrived = self.arrive(tail, fenced).await?;
        let (fresh, effect) = (arrived.fresh, Effect::Fresh(arrived.counters()));
        Ok(fresh.then_some((Replica::read(self.key, self.number, arrived.row)?.state, effect)))
    }

    /// The same for a row with a stored body, whose seal is a slot. `base` has the counters of that body.
    pub(crate) async fn fill(self, arrival: &Arrival, base: Counters) -> Result<Option<(State, Effect)>> {
        let of = if arrival.of == Arrival::NEVER_FULL {
            arrival.of
        } else {
            arrival.of.saturating_sub(base.filled).max(1)
        };
        let mut last = None;
        for store in self.stores() {
            let (arrived, copy) = self.arrive_and_read(store, Arrival { of, ..self.stored(arrival) }).await?;
            if !arrived.fresh || copy.is_sealed {
                return Ok(None);
            }
            let counters = Counters { filled: base.filled + arrived.filled, ok: base.ok + arrived.ok };
            last = Some((copy.state, Effect::Fresh(counters)));
        }
        Ok(last)
    }

    /// Takes both copies out of the run index, by repeating the arrival of a slot that both hold.
    pub(crate) async fn unlist(self, state: &State, slot: u32) -> Result<()> {
        let again =
            format::arrival(self.key, &[(slot, state.slots[&slot].clone())], state.inc, state.expires_at);
        for store in self.stores() {
            self.arrive(store, Arrival { of: 1, ..again.clone() }).await?;
        }
        Ok(())
    }

    /// Copies to the tail what only the head has: the body, or else slots.
    pub(crate) async fn complete(self, pair: &Pair, since: Timestamp) -> Result<()> {
        let ([_, tail], state) = (self.stores(), &pair.head.state);
        if let (Some(body), None) = (&pair.head.body, &pair.tail.body) {
            return self.create(tail, format::row(body.clone(), state, since)).await.map(drop);
        }
        let missing = pair.missing_slots().map(|(number, slot)| (*number, slot.clone()));
        let (ok, others): (Vec<_>, Vec<_>) = missing.partition(|(_, slot)| slot.ok);
        let most = self.quorum.slots_per_write();
        for slots in ok.chunks(most).chain(others.chunks(most)) {
            self.arrive(tail, format::arrival(self.key, slots, state.inc, state.expires_at)).await?;
        }
        Ok(())
    }

    /// Seals the copy at a store, and returns it. No later write to that store counts in this epoch.
    pub(crate) async fn seal(self, store: usize, expires_at: Timestamp, since: Timestamp) -> Result<Replica> {
        match self.create(store, format::seal_row(expires_at, since)).await? {
            Some(copy) if copy.is_sealed => Ok(copy),
            Some(copy) => {
                Ok(self.arrive_and_read(store, format::seal_arrival(self.key, &copy.state)).await?.1)
            }
            // Only there can a copy have slots without a body.
            None if self.number == 0 && since == 0 => {
                Ok(Replica { is_sealed: true, ..self.read(store).await? })
            }
            None => Ok(Replica {
                is_sealed: true,
                state: State { expires_at, ..State::default() },
                ..Replica::default()
            }),
        }
    }

    /// Replaces the copy `seen` of a run row by a seal without content. Returns false if another copy is there now.
    pub(crate) async fn blank(self, store: usize, seen: &State, expires_at: Timestamp) -> Result<bool> {
        Ok(self.create(store, format::blank_row(seen, expires_at)).await?.is_none())
    }

    pub(crate) async fn arrive(self, store: usize, arrival: Arrival) -> Result<Arrived> {
        self.quorum.ask(store, self.quorum.table(store).arrive(&self.stored_key(), arrival)).await
    }

    /// Returns the copy that was there instead.
    async fn create(self, store: usize, row: NewRow) -> Result<Option<Replica>> {
        Ok(match self.quorum.ask(store, self.quorum.table(store).create(&self.stored_key(), row)).await? {
            Created::New => None,
            Created::Exists(row) => Some(Replica::read(self.key, self.number, Some(row))?),
        })
    }

    /// Also returns the copy as it is then or later, which shows whether it was sealed.
    async fn arrive_and_read(self, store: usize, arrival: Arrival) -> Result<(Arrived, Replica)> {
        // A row that waits for no `ok` arrival is always due, so the store returns it if it can.
        let mut arrived = self.arrive(store, Arrival { first: Some(0), ..arrival }).await?;
        let copy = match arrived.row.take() {
            None if !arrived.gone => self.read(store).await?,
            row => Replica::read(self.key, self.number, row)?,
        };
        Ok((arrived, copy))
    }

    fn stored(self, arrival: &Arrival) -> Arrival {
        format::arrival(
            self.key,
            &Vec::from_iter(slots_of(arrival)),
            arrival.incarnation(),
            arrival.expires_at,
        )
    }
}
