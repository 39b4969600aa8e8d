//! The value of a key's cell: its permits, its bucket, and how far its queues are served. This makes no request.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::{Deserialize, Serialize};

use super::pages::Slot;
use crate::{
    backend::{Admission, Entry, Holder, KeyLevel},
    definition::limit::LimitNumbers,
    id::{DeploymentId, Digest, RowKey},
    runtime::clocks::APART_MS,
    time::Timestamp,
};

/// How long a permit or a reservation lasts.
pub(super) const LEASE_MS: u64 = 60_000;
/// While calls wait, a key wakes this often at least, and so notices new rules.
const LONGEST_SLEEP_MS: u64 = 30_000;
/// Tokens that come closer together than this share a wake.
const SHORTEST_SLEEP_MS: u64 = 100;
/// Workers that have not used a reservation after this long may be gone.
const USED_WITHIN_MS: u64 = 3_000;
/// Sums of costs are not exact.
const ROUNDING: f64 = 1e-9;

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct KeyState {
    /// Names its pages, which may outlast a cell that is forgotten. It is 0 until the first swap.
    pub(super) epoch: u64,
    /// What the last caller has declared.
    declared: LimitNumbers,
    /// A copy of the operator's rules, and when they were read.
    pub(super) set: LimitNumbers,
    pub(super) is_paused: bool,
    pub(super) rules_read_at: Timestamp,
    permits: Vec<Held>,
    /// What the bucket had at `tokens_at`. `None` if it was full.
    tokens: Option<f64>,
    tokens_at: Timestamp,
    pub(super) paused_until: Timestamp,
    /// By priority. The highest numbers belong to the [inboxes](super::inboxes).
    pub(super) queues: BTreeMap<u8, Queue>,
    /// The time of the one delayed event that sends the next, and the deployment that gets it.
    wake_at: Timestamp,
    waker: DeploymentId,
}

/// A permit, or with the execution 0 a reservation.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Held {
    call: u64,
    execution: u64,
    /// What a reservation keeps in the bucket.
    cost: f64,
    since: Timestamp,
    /// Set for a reservation that ends with the workers of this deployment.
    served_by: Option<DeploymentId>,
}

/// How far the pages of one priority are served.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Queue {
    /// The first page that may have waiters, and its slots that are served.
    pub(super) head: u32,
    pub(super) served: Vec<u32>,
    /// All pages before this one are full.
    pub(super) tail: u32,
    pub(super) has_waiters: bool,
}

/// An execution, or with the number 0 the reservation of its call.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) struct Execution {
    call: u64,
    number: u64,
}

/// What a key needs to know of an [`Entry`].
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Demand {
    pub(super) execution: Execution,
    numbers: LimitNumbers,
    cost: f64,
    pub(super) is_invited: bool,
}

impl KeyState {
    /// Drops the permits that have lapsed, and those of processes that ended before `ended_before`.
    pub(super) fn drop_lapsed(&mut self, now: Timestamp, ended_before: Timestamp) {
        self.permits.retain(|held| now < held.until() && held.since >= ended_before);
    }

    pub(super) fn enter(&mut self, demand: Demand, now: Timestamp) -> Admission {
        let Demand { execution, numbers, cost, is_invited } = demand;
        self.declared = numbers;

        let has_turn = self.remove(execution.reservation()) || is_invited || !self.has_waiters();
        if !(has_turn && self.has_room(cost, now)) {
            return Admission::Queued;
        }

        if let Some(bucket) = self.bucket(now) {
            self.tokens = Some(bucket.tokens - cost);
            self.tokens_at = now.max(self.tokens_at);
        }
        if self.numbers().at_once.is_none() {
            return Admission::Uncounted;
        }

        let Execution { call, number } = execution;
        self.permits.push(Held { call, execution: number, cost: 0.0, since: now, served_by: None });
        self.lease_since(execution, now)
    }

    pub(super) fn renew(&mut self, execution: Execution, now: Timestamp) -> Admission {
        if let Some(held) = self.permits.iter_mut().find(|held| held.is_of(execution)) {
            held.since = held.since.max(now);
        }
        self.lease_since(execution, now)
    }

    /// Whether an execution has a permit whose lease has begun at a time, or later.
    pub(super) fn lease_since(&self, execution: Execution, time: Timestamp) -> Admission {
        match self.permits.iter().any(|held| held.is_of(execution) && held.since >= time) {
            true => Admission::Leased(Duration::from_millis(LEASE_MS)),
            false => Admission::Queued,
        }
    }

    pub(super) fn leave(&mut self, execution: Execution) {
        self.remove(execution.reservation());
        self.remove(execution);
    }

    /// Reserves a permit and its cost for a call. Returns `false` if it has a reservation.
    pub(super) fn reserve(
        &mut self,
        call: &RowKey,
        cost: f64,
        served_by: Option<DeploymentId>,
        now: Timestamp,
    ) -> bool {
        let call = digest(call);
        let is_new = !self.permits.iter().any(|held| (held.call, held.execution) == (call, 0));
        self.permits.extend(is_new.then_some(Held { call, execution: 0, cost, since: now, served_by }));
        is_new
    }

    /// The deployments whose workers have not used a reservation in the usual time.
    pub(super) fn slow_deployments(&self, now: Timestamp) -> BTreeSet<DeploymentId> {
        self.permits
            .iter()
            .filter(|held| held.since + USED_WITHIN_MS <= now)
            .filter_map(|held| held.served_by)
            .collect()
    }

    pub(super) fn drop_reservations_of(&mut self, deployment: DeploymentId) {
        self.permits.retain(|held| held.served_by != Some(deployment));
    }

    /// Ends the pause of an error, and forgives a debt.
    pub(super) fn resume(&mut self) {
        (self.paused_until, self.tokens) = (0, self.tokens.map(|tokens| tokens.max(0.0)));
    }

    /// Whether a call could be admitted if the bucket has its cost.
    pub(super) fn has_free_permit(&self, now: Timestamp) -> bool {
        let is_full = self.numbers().at_once.is_some_and(|most| self.permits.len() >= most as usize);
        !self.is_paused && self.paused_until <= now && !is_full
    }

    /// For how many of these costs it has room together, in their order.
    pub(super) fn room_for(&self, costs: impl Iterator<Item = f64>, now: Timestamp) -> usize {
        let mut after = self.clone();
        let fits = |&cost: &f64| {
            let has_room = after.has_room(cost, now);
            after.permits.push(Held { call: 0, execution: 0, cost, since: now, served_by: None });
            has_room
        };
        costs.take_while(fits).count()
    }

    fn has_room(&self, cost: f64, now: Timestamp) -> bool {
        self.has_free_permit(now)
            && self.bucket(now).is_none_or(|bucket| bucket.tokens + ROUNDING >= self.needed(cost, &bucket))
    }

    /// When the bucket will have a cost. `None` if time alone does not give it: reservations have to be used first.
    pub(super) fn affords_at(&self, cost: f64, now: Timestamp) -> Option<Timestamp> {
        let bucket = self.bucket(now).filter(|bucket| self.needed(cost, bucket) <= bucket.size + ROUNDING)?;
        let missing_ms = (self.needed(cost, &bucket) - bucket.tokens) / bucket.per_ms;
        Some(now.max(self.tokens_at).saturating_add(missing_ms.ceil() as u64)).filter(|at| *at > now)
    }

    /// The time of a delayed event that a caller of the deployment `own` must send. `due` is when the first waiter can be invited, if that is known.
    pub(super) fn next_wake(
        &mut self,
        due: Option<Timestamp>,
        own: DeploymentId,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let others = self.permits.iter().map(Held::until).chain([self.paused_until]).filter(|at| *at > now);
        let is_watched = self.permits.iter().any(|held| held.served_by.is_some());
        let latest = now + if is_watched { USED_WITHIN_MS } else { LONGEST_SLEEP_MS };
        let at = others.chain(due).fold(latest, Timestamp::min).max(now + SHORTEST_SLEEP_MS);
        // After a release, the other deployment may have no workers left.
        let is_replaced = at + SHORTEST_SLEEP_MS < self.wake_at || self.waker != own;
        (self.lacks_wake(now) || self.has_waiters() && is_replaced).then(|| {
            (self.wake_at, self.waker) = (at, own);
            at
        })
    }

    /// Notes that the event for this time has come. It may be early by this clock, and is spent all the same.
    pub(super) fn wake(&mut self, at: Timestamp) {
        if at == self.wake_at {
            self.wake_at = 0;
        }
    }

    pub(super) fn lacks_wake(&self, now: Timestamp) -> bool {
        self.has_waiters() && self.wake_at <= now
    }

    /// Whether calls wait, and a wake is on its way to this deployment.
    pub(super) fn is_woken_by(&self, deployment: DeploymentId, now: Timestamp) -> bool {
        self.has_waiters() && self.wake_at > now && self.waker == deployment
    }

    pub(super) fn level(&self, next_cost: f64) -> KeyLevel {
        KeyLevel {
            held: self.permits.len() as u64,
            paused_until: self.paused_until,
            tokens: self.tokens.map(|tokens| (tokens, self.tokens_at)),
            reserved: self.permits.iter().map(|held| held.cost).sum(),
            next_cost,
        }
    }

    pub(super) fn running(&self) -> usize {
        self.permits.iter().filter(|held| held.execution != 0).count()
    }

    /// Whether an execution of a call has a permit.
    pub(super) fn runs(&self, call: &RowKey) -> bool {
        let call = digest(call);
        self.permits.iter().any(|held| held.call == call && held.execution != 0)
    }

    pub(super) fn has_waiters(&self) -> bool {
        self.queues.values().any(|queue| queue.has_waiters)
    }

    fn numbers(&self) -> LimitNumbers {
        self.set.or(self.declared)
    }

    fn bucket(&self, now: Timestamp) -> Option<Bucket> {
        let LimitNumbers { rate, burst, .. } = self.numbers();
        let per_second = rate?.per_second();
        let (size, per_ms) = (burst.map_or(per_second, |burst| burst as f64), per_second / 1_000.0);
        let filled = |tokens: f64| size.min(tokens + per_ms * now.saturating_sub(self.tokens_at) as f64);
        Some(Bucket { tokens: self.tokens.map_or(size, filled), size, per_ms })
    }

    /// How many tokens a call needs beside the reservations. A cost above the burst takes a full bucket, and leaves a debt.
    fn needed(&self, cost: f64, bucket: &Bucket) -> f64 {
        self.permits.iter().map(|held| held.cost).sum::<f64>() + cost.min(bucket.size)
    }

    fn remove(&mut self, execution: Execution) -> bool {
        let found = self.permits.iter().position(|held| held.is_of(execution));
        found.map(|at| self.permits.remove(at)).is_some()
    }
}

struct Bucket {
    tokens: f64,
    size: f64,
    per_ms: f64,
}

impl Queue {
    pub(super) fn has_served(&self, slot: Slot) -> bool {
        slot.page < self.head || slot.page == self.head && self.served.contains(&slot.id)
    }

    /// All earlier pages must be served.
    pub(super) fn serve(&mut self, slot: Slot) {
        self.turn_to(slot.page);
        self.served.push(slot.id);
    }

    /// Records that all pages before this one are full and served.
    pub(super) fn turn_to(&mut self, page: u32) {
        if page > self.head {
            self.head = page;
            self.tail = self.tail.max(page);
            self.served.clear();
        }
    }
}

impl Execution {
    pub(super) fn reservation_of(call: &RowKey) -> Self {
        Execution { call: digest(call), number: 0 }
    }

    fn reservation(self) -> Self {
        Execution { number: 0, ..self }
    }
}

impl From<&Holder> for Execution {
    fn from(holder: &Holder) -> Self {
        Execution { call: digest(&holder.call), number: holder.execution }
    }
}

impl From<&Entry> for Demand {
    fn from(entry: &Entry) -> Self {
        let Entry { holder, numbers, cost, is_invited, .. } = entry;
        Demand { execution: holder.into(), numbers: *numbers, cost: *cost, is_invited: *is_invited }
    }
}

impl Held {
    fn is_of(&self, execution: Execution) -> bool {
        self.call == execution.call && self.execution == execution.number
    }

    /// Its holder stops by its own clock, so the lease lasts longer by as much as clocks may differ.
    fn until(&self) -> Timestamp {
        self.since + LEASE_MS + APART_MS
    }
}

fn digest(call: &RowKey) -> u64 {
    Digest::of(call.as_str().as_bytes()).to_bits() as u64
}
