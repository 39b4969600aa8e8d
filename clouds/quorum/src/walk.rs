//! The protocol: finds the epoch in which a row lives, or begins one, and does a request there.
//! `tests/model/src/quorum/caller.rs` follows this file.

use std::{collections::BTreeMap, time::Duration};

use futures_util::{
    StreamExt as _,
    future::{BoxFuture, try_join},
    stream,
};
use jointlambda_runtime::{
    backend::{Arrival, ArrivalMode, Row, StoreError, Timestamp, rule::Counters},
    backoff::Backoff,
    id::RowKey,
};
use tokio::time::sleep;

use crate::{
    ALL, FIRST, Quorum, SECOND, SPARE,
    epoch::{Epoch, PAIRS, Pair},
    format::{Replica, stored_key},
    metrics,
    state::{Effect, Request, State},
    store::Failure,
};

type Result<T, E = Failure> = crate::Result<T, E>;

/// How often a request starts again with other stores.
const ATTEMPTS: u32 = 4;
/// How often an attempt may find that another caller was faster, and its pauses from the third time on.
const CONFLICTS: u32 = 64;
const HOUR_MS: u64 = 3_600_000;
const CONFLICT: Backoff =
    Backoff { first: Duration::from_millis(10), longest: Duration::from_millis(640), jitter_percent: 75 };
/// The waits for another caller to finish its arrival. If somebody does that for it, it is not told that it was fresh.
const BEFORE_HELPING_MS: [u64; 3] = [5, 25, 125];
/// The pause before a row moves once more. Callers on two sides of a partition would take it from each other.
const BEFORE_MOVING_ON: Backoff =
    Backoff { first: Duration::from_millis(300), longest: Duration::from_secs(2), jitter_percent: 75 };
/// How many epochs are read at once, for a row that has been through all pairs.
const READ_AHEAD: usize = 24;
/// How many rows of one request are walked concurrently.
pub(crate) const CONCURRENT: usize = 32;

/// The result of a request.
pub(crate) struct Done {
    pub(crate) epoch: usize,
    /// The row afterwards. It may be empty after a fresh write.
    pub(crate) state: State,
    pub(crate) effect: Effect,
}

impl Quorum {
    /// Does a request, whichever store fails meanwhile.
    pub(crate) fn request<'q>(
        &'q self,
        key: &'q RowKey,
        request: &'q Request,
    ) -> BoxFuture<'q, Result<Done, StoreError>> {
        self.request_without(self.avoided(), key, request)
    }

    /// The same, with the store to avoid at first.
    pub(crate) fn request_without<'q>(
        &'q self,
        mut avoided: Option<usize>,
        key: &'q RowKey,
        request: &'q Request,
    ) -> BoxFuture<'q, Result<Done, StoreError>> {
        Box::pin(async move {
            let mut attempt = 1;
            loop {
                match Walk::new(self, key, request, avoided).run().await {
                    Err(Failure::Down(store, _)) if attempt < ATTEMPTS => {
                        (avoided, attempt) = (Some(store), attempt + 1)
                    }
                    done => return done.map_err(|failure| self.error(failure)),
                }
            }
        })
    }

    /// Reads several rows. Those at rest in epoch 0 take one request to each of its stores.
    pub(crate) async fn read_many(
        &self,
        keys: &[RowKey],
        request: &Request,
    ) -> Vec<Result<Done, StoreError>> {
        let read = |store| self.ask(store, self.table(store).get_many(keys));
        let (heads, tails) = match self.avoided() {
            None | Some(SPARE) if !keys.is_empty() => {
                try_join(read(FIRST), read(SECOND)).await.unwrap_or_default()
            }
            _ => Default::default(),
        };
        let mut pairs = heads.into_iter().zip(tails);
        let each = keys.iter().map(|key| {
            let state = pairs.next().and_then(|rows| at_rest(key, rows, request));
            async move {
                match state {
                    Some(state) => Ok(Done { epoch: 0, state, effect: Effect::None }),
                    None => self.request(key, request).await,
                }
            }
        });
        stream::iter(Vec::from_iter(each)).buffered(CONCURRENT).collect().await
    }
}

fn at_rest(key: &RowKey, (head, tail): (Option<Row>, Option<Row>), request: &Request) -> Option<State> {
    let pair = Pair { head: Replica::read(key, 0, head).ok()?, tail: Replica::read(key, 0, tail).ok()? };
    let is_open = !pair.head.is_sealed && !pair.tail.is_sealed && pair.head.body == pair.tail.body;
    (is_open && !pair.is_behind_for(request)).then(|| pair.state())
}

/// One attempt of a request, without the store `avoided`.
struct Walk<'q> {
    quorum: &'q Quorum,
    key: &'q RowKey,
    request: &'q Request,
    avoided: Option<usize>,
    /// Copies that expire before this time belong to an earlier run with the same key.
    since: Timestamp,
    /// One store of each earlier epoch, with its copy.
    passed: Vec<(usize, Replica)>,
    /// The epochs that were read ahead, each with a sealed copy if there was one.
    ahead: BTreeMap<usize, Option<(usize, Replica)>>,
    waits_for_writer: usize,
    has_waited_to_move: bool,
    /// Whether the last read found a body at the tail that the head lacked.
    has_diverged: bool,
}

/// What follows a step.
enum Step {
    Done(State, Effect),
    /// Another caller was faster: read the epoch again.
    Again,
    /// Continue to the next epoch, past the copy at this store.
    Pass(usize, Replica),
}

impl<'q> Walk<'q> {
    fn new(quorum: &'q Quorum, key: &'q RowKey, request: &'q Request, avoided: Option<usize>) -> Self {
        Walk {
            quorum,
            key,
            request,
            avoided,
            since: 0,
            passed: Vec::new(),
            ahead: BTreeMap::new(),
            waits_for_writer: 0,
            has_waited_to_move: false,
            has_diverged: false,
        }
    }

    async fn run(mut self) -> Result<Done> {
        let (mut step, mut conflicts) = (self.first_step().await?, 0);
        loop {
            match step {
                Step::Done(state, effect) => return Ok(Done { epoch: self.passed.len(), state, effect }),
                Step::Pass(store, copy) => {
                    let since = copy.state.since();
                    self.passed.push((store, copy));
                    self.learn(since);
                    self.has_diverged = false;
                }
                Step::Again if conflicts == CONFLICTS => {
                    return Err(StoreError::Unknown("other callers keep moving the row".to_owned()).into());
                }
                Step::Again => {
                    conflicts += 1;
                    if conflicts > 3 {
                        sleep(CONFLICT.after(conflicts - 3)).await;
                    }
                }
            }
            step = Box::pin(self.step()).await?;
        }
    }

    fn epoch(&self) -> Epoch<'q> {
        self.quorum.epoch(self.key, self.passed.len())
    }

    /// The other store of this epoch, if one is avoided.
    fn only_store(&self) -> Option<usize> {
        let stores = self.epoch().stores();
        stores.iter().position(|&store| Some(store) == self.avoided).map(|side| stores[1 - side])
    }

    fn learn(&mut self, since: Timestamp) {
        self.since = self.since.max(since);
        self.passed.iter_mut().for_each(|(_, copy)| copy.forget_before(self.since));
    }

    /// Writes without a read, on the guess that nothing unusual has happened to the row.
    async fn first_step(&mut self) -> Result<Step> {
        let (epoch, (alone, _)) = (self.epoch(), self.request.apply(State::default()));
        epoch.check_size(&alone)?;
        self.since = alone.since();
        if self.only_store().is_some() {
            return Ok(Step::Again);
        }
        self.quorum.meet(epoch.stores()).await?;
        match self.request {
            Request::Create(_) => self.create().await,
            Request::Arrive(arrival) if arrival.incarnation().is_some() => {
                Ok(done(epoch.fill(arrival, Counters::default()).await?))
            }
            Request::Arrive(arrival) => Ok(done(epoch.fill_open(arrival, arrival.of).await?)),
            Request::Read | Request::Complete | Request::Purge(_) => Ok(Step::Again),
        }
    }

    async fn step(&mut self) -> Result<Step> {
        if let Some((store, copy)) = self.sealed_ahead().await? {
            return Ok(Step::Pass(store, copy));
        }
        let epoch = self.epoch();
        if let Some(store) = self.only_store() {
            let copy = match self.request {
                // Most such rows are new, and a read first would only cost time.
                Request::Create(row) if epoch.number < 2 => {
                    epoch.seal(store, row.expires_at, self.since).await?
                }
                _ => epoch.read(store).await?,
            };
            return Ok(Step::Pass(store, copy));
        }
        let [at_head, at_tail] = epoch.stores();
        let (mut head, mut tail) = try_join(epoch.read(at_head), epoch.read(at_tail)).await?;
        self.learn(head.state.since().max(tail.state.since()));
        head.forget_before(self.since);
        tail.forget_before(self.since);
        if tail.is_sealed {
            Ok(Step::Pass(at_tail, tail))
        } else if head.is_sealed {
            Ok(Step::Pass(at_head, head))
        } else if tail.body.is_some() && tail.body != head.body {
            // Either the head was read first, or it has removed an expired copy. The tail has what counts.
            self.has_diverged = !self.has_diverged;
            if self.has_diverged { Ok(Step::Again) } else { self.leave(&tail).await }
        } else if epoch.number > 0 && head.body.is_none() {
            self.begin().await
        } else {
            self.within(Pair { head, tail }).await
        }
    }

    /// A sealed copy of this epoch, from a read of many epochs. Other copies may have changed since then.
    async fn sealed_ahead(&mut self) -> Result<Option<(usize, Replica)>> {
        let (quorum, from) = (self.quorum, self.passed.len());
        if from >= PAIRS.len() && !self.ahead.contains_key(&from) {
            self.ahead = (from..from + READ_AHEAD).map(|epoch| (epoch, None)).collect();
            for store in ALL {
                if Some(store) == self.avoided {
                    continue;
                }
                let is_there = |epoch: &usize| quorum.epoch(self.key, *epoch).stores().contains(&store);
                let epochs: Vec<_> = (from..from + READ_AHEAD).filter(is_there).collect();
                let keys: Vec<_> = epochs.iter().map(|&epoch| stored_key(self.key, epoch)).collect();
                let rows = quorum.ask(store, quorum.table(store).get_many(&keys)).await?;
                for (epoch, row) in epochs.into_iter().zip(rows) {
                    let copy = Replica::read(self.key, epoch, row)?;
                    if copy.is_sealed {
                        self.ahead.insert(epoch, Some((store, copy)));
                    }
                }
            }
        }
        Ok(self
            .ahead
            .get_mut(&from)
            .and_then(Option::take)
            .filter(|(_, copy)| copy.state.expires_at >= self.since))
    }

    /// Does the request in an epoch that has begun.
    async fn within(&mut self, pair: Pair) -> Result<Step> {
        let (epoch, tail) = (self.epoch(), &pair.tail);
        let lacks_body = pair.head.body != tail.body;
        if lacks_body && epoch.number > 0 || pair.is_behind_for(self.request) {
            if let Some(&ms) = BEFORE_HELPING_MS.get(self.waits_for_writer).filter(|_| !lacks_body) {
                self.waits_for_writer += 1;
                sleep(Duration::from_millis(ms)).await;
            } else {
                epoch.complete(&pair, self.since).await?;
            }
            return Ok(Step::Again);
        }
        let state = pair.state();
        let (next, effect) = self.request.apply(state.clone());
        if next == state {
            return Ok(Step::Done(next, effect));
        }
        epoch.check_size(&next)?;
        let Request::Arrive(arrival) = self.request else {
            // A stored body never changes, so only the next base can have another.
            return if tail.body.is_none() { self.create().await } else { self.leave(tail).await };
        };
        let most = if arrival.mode == ArrivalMode::IfOpen { arrival.of } else { Arrival::NEVER_FULL };
        match (effect, tail.filled_slot) {
            (Effect::Fresh(_), _) if tail.body.is_none() => Ok(done(epoch.fill_open(arrival, most).await?)),
            // A store limits the slots only of a row without a body.
            (Effect::Fresh(_), _) if most == Arrival::NEVER_FULL => {
                Ok(done(epoch.fill(arrival, tail.base).await?))
            }
            (Effect::None, Some(slot)) => epoch.unlist(&state, slot).await.map(|()| Step::Again),
            _ => self.leave(tail).await,
        }
    }

    /// Creates the body in epoch 0.
    async fn create(&self) -> Result<Step> {
        let (alone, effect) = self.request.apply(State::default());
        Ok(done(self.epoch().propose(&alone, self.since).await?.then_some((alone, effect))))
    }

    async fn leave(&self, tail: &Replica) -> Result<Step> {
        let [_, store] = self.epoch().stores();
        Ok(Step::Pass(store, self.epoch().seal(store, tail.state.expires_at, self.since).await?))
    }

    /// Seals the passed epochs, and proposes their last state, with the request done, as the base of this one.
    async fn begin(&mut self) -> Result<Step> {
        // Each seal may show a later state. Only a copy that expires meanwhile needs a second seal.
        for _ in 0..=2 * self.passed.len() {
            let last = self.passed.iter().rposition(|(_, copy)| !copy.state.is_absent());
            let carried = last.map(|last| self.passed[last].1.state.clone()).unwrap_or_default();
            let lived_until = carried.expires_at;
            let (next, effect) = self.request.apply(carried);
            if next.is_absent() {
                return Ok(Step::Done(next, effect));
            }
            self.epoch().check_size(&next)?;
            // The caller that began the last epoch has sealed those before it, for as long as its run lives.
            let from = last.filter(|_| self.since == 0 || next.expires_at <= lived_until).unwrap_or(0);
            let Some(open) = (from..self.passed.len()).find(|&epoch| !self.passed[epoch].1.is_sealed) else {
                return self.propose(from, next, effect).await;
            };
            if Some(open) == last && self.passed.len() >= PAIRS.len() && !self.has_waited_to_move {
                // A caller on this side may move the row meanwhile.
                sleep(BEFORE_MOVING_ON.after((self.passed.len() / PAIRS.len()) as u32)).await;
                self.has_waited_to_move = true;
                self.passed.truncate(open);
                return Ok(Step::Again);
            }
            let copy = self
                .quorum
                .epoch(self.key, open)
                .seal(self.passed[open].0, next.expires_at, self.since)
                .await?;
            let since = copy.state.since();
            self.passed[open].1 = copy;
            self.learn(since);
        }
        Ok(Step::Again)
    }

    /// Proposes a base. The seals from the epoch `from` on lead to it, so they must last as long as a run row or a cell does.
    async fn propose(&mut self, from: usize, base: State, effect: Effect) -> Result<Step> {
        for epoch in from..self.passed.len() {
            let (store, Replica { state: seen, .. }) = &self.passed[epoch];
            // The writers of a cell choose their own expiries, and one that has lost may have left the seal.
            let is_lasting =
                self.key.is_of_cell() && seen.is_absent() && seen.expires_at + HOUR_MS < base.expires_at;
            if (self.since > 0 && seen.expires_at < base.expires_at || is_lasting)
                && !self.quorum.epoch(self.key, epoch).blank(*store, seen, base.expires_at).await?
            {
                self.passed.clear();
                return Ok(Step::Again);
            }
        }
        self.has_waited_to_move = false;
        let counts = self.epoch().propose(&base, self.since).await?;
        metrics::counted().moves += u64::from(counts);
        Ok(done(counts.then_some((base, effect))))
    }
}

fn done(written: Option<(State, Effect)>) -> Step {
    written.map_or(Step::Again, |(state, effect)| Step::Done(state, effect))
}
