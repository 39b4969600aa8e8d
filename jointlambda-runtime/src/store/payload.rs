//! Where a value is stored: in place if it is small, and otherwise in a row or an object, by size and price.
//!
//! The name of a stored value is derived from its content. So two copies of a function that store the same
//! value store it once. If two copies have different values, these do not mix: the committed row says which
//! one counts.
//!
//! The variables of a fan-out beyond 1 KB are stored once, so that the branches do not carry them. So is the list of a `for` loop
//! that is too large for a row, although each iteration still reads that list while its function runs. Without deltas, arguments
//! of a branch's first call that are too large for an envelope are stored once for each branch.

mod compose;
mod deltas;
mod diff;
mod leaves;
mod successors;

use std::iter;

use bytes::Bytes;
use futures_util::{
    StreamExt, TryStreamExt,
    future::{BoxFuture, try_join_all},
    stream,
};
use jointlambda_providers::Prices;

use crate::{
    backoff::{self, CONCURRENCY},
    codec,
    definition::{CloudIndex, NodeIndex},
    error::{Fault, StoreError},
    id::{Digest, Incarnation, ObjectKey, ObjectsOf, RowKey},
    runtime::{Runtime, actor::Actor},
    store::step::join_home,
    wire::{
        continuation::{BEGUN_AT, PartMut},
        envelope::{CloudSet, Continuation, Ended, Ending, Frame, Stored, StoredIn, Value, path},
        row::Output,
        value::ROW_INLINE_MAX,
    },
};
pub(crate) use compose::Base;
pub(crate) use deltas::Bases;
pub(crate) use leaves::leaf_width;

/// The size of an envelope without its values, in bytes.
const ENVELOPE_OVERHEAD: usize = 1024;
/// The size of a frame without its variables, in bytes.
const FRAME_OVERHEAD: usize = 24;
/// How many bytes of variables every branch of a fan-out carries in place.
const SHARED_INLINE: usize = 1024;
/// A variable of a fan-out below this size, in bytes, is never stored separately.
const SHARED_SMALL: usize = 128;
/// The size of a slot of a join row without its value, in bytes: the slot's number, which copy filled it and
/// when, its duration, and how often the function ran.
const SLOT_OVERHEAD: usize = 34;

/// The size in bytes from which an object is cheaper than a row. It is the price of a put and a get,
/// converted to bytes of row.
pub fn row_bound(prices: &Prices) -> usize {
    let object = prices.object_puts_per_million + prices.object_gets_per_million;
    let per_unit = prices.table_writes_per_million
        + prices.table_reads_per_million * prices.write_unit_bytes as f64 / prices.read_unit_bytes as f64;
    // If rows cost nothing, an object is never cheaper.
    if per_unit <= 0.0 {
        return ROW_INLINE_MAX;
    }
    ((object / per_unit) as usize).saturating_mul(prices.write_unit_bytes).min(ROW_INLINE_MAX)
}

/// Whether outputs of `len` bytes are cheaper in the slots of a join row with `slots` slots than in a row for
/// each. An update is billed by the size of the whole row, so the cost of a row that fills slot by slot grows
/// with the square of its size. The same is true of a row that fills with references. If `together` branches
/// arrive at once, they share the price of an update.
pub fn fits_slot(prices: &Prices, len: usize, slots: usize, together: usize) -> bool {
    if len * slots > ROW_INLINE_MAX {
        return false;
    }
    let units = |bytes: usize, unit: usize| bytes.div_ceil(unit).max(1) as f64;
    let writes = |bytes| units(bytes, prices.write_unit_bytes) * prices.table_writes_per_million;
    let reads = |bytes| units(bytes, prices.read_unit_bytes) * prices.table_reads_per_million;
    let arrival =
        |value_len: usize| writes((value_len + SLOT_OVERHEAD) * slots.div_ceil(2)) / together.max(1) as f64;
    arrival(len) <= arrival(Value::STORED_LEN) + writes(len) + reads(len)
}

/// Reads values, and stores those that are too large to travel.
#[derive(Clone, Copy)]
pub(crate) struct Values<'r> {
    runtime: &'r Runtime,
}

impl<'r> Values<'r> {
    pub(crate) fn of(runtime: &'r Runtime) -> Self {
        Values { runtime }
    }

    /// Reads the bytes of a value, from wherever it is stored.
    pub(crate) async fn fetch(self, of: &Incarnation, value: &Value) -> Result<Bytes, Fault> {
        Ok(self.read_with(of, value, deltas::Caching::Off).await?.bytes)
    }

    fn fetch_stored(self, of: &'r Incarnation, stored: &'r Stored) -> BoxFuture<'r, Result<Bytes, Fault>> {
        Box::pin(async move {
            let bytes = match stored.place {
                StoredIn::Row | StoredIn::Output => {
                    let key = RowKey::value(of, &stored.digest);
                    self.runtime.rows(stored.cloud)?.get(&key).await?.and_then(|row| row.body)
                }
                StoredIn::Object | StoredIn::Result | StoredIn::Delta => {
                    let (objects, key) = (&self.runtime.cloud(stored.cloud)?.objects, object_key(of, stored));
                    backoff::store(|| objects.get(&key, stored.len as usize)).await?
                }
            };
            content(stored, bytes)
        })
    }

    /// Reads the values that arrived at a fan-in, in order. One request reads many rows of the home table.
    pub(crate) fn fetch_outputs(
        self,
        of: &'r Incarnation,
        home: CloudIndex,
        values: Vec<Value>,
    ) -> BoxFuture<'r, Result<Vec<Bytes>, Fault>> {
        Box::pin(async move {
            let in_row = |value: &Value| match value {
                Value::Stored(stored) if stored.place == StoredIn::Output && stored.cloud == home => {
                    Some(*stored)
                }
                _ => None,
            };
            let keys: Vec<_> =
                values.iter().filter_map(in_row).map(|stored| RowKey::value(of, &stored.digest)).collect();
            let mut rows = Vec::new().into_iter();
            if !keys.is_empty() {
                rows = self.runtime.rows(home)?.get_many(&keys).await?.into_iter();
            }
            stream::iter(values)
                .map(|value| {
                    let read = in_row(&value).map(|stored| (stored, rows.next().flatten()));
                    async move {
                        match read {
                            Some((stored, row)) => content(&stored, row.and_then(|row| row.body)),
                            None => self.fetch(of, &value).await,
                        }
                    }
                })
                .buffered(CONCURRENCY)
                .try_collect()
                .await
        })
    }

    /// Stores the bytes of a value in `cloud`, unless they are already there.
    pub(crate) fn store(
        self,
        actor: &'r Actor,
        bytes: Bytes,
        cloud: CloudIndex,
        place: StoredIn,
    ) -> BoxFuture<'r, Result<Value, Fault>> {
        Box::pin(async move {
            let stored = named(&bytes, cloud, place)?;
            self.put(actor, stored, bytes).await.map(|()| Value::Stored(stored))
        })
    }

    async fn put(self, actor: &Actor, stored: Stored, bytes: Bytes) -> Result<(), Fault> {
        let rows = self.runtime.rows(stored.cloud)?;
        match stored.place {
            StoredIn::Row | StoredIn::Output => {
                actor.note_row();
                rows.create(&RowKey::value(&actor.of, &stored.digest), &actor.term, bytes).await?;
            }
            StoredIn::Object | StoredIn::Result | StoredIn::Delta => {
                actor.note_object(stored.cloud);
                let (objects, key) =
                    (&self.runtime.cloud(stored.cloud)?.objects, object_key(&actor.of, &stored));
                let expires_at = rows.expires_at(&actor.term);
                backoff::store(|| objects.put_until(&key, bytes.clone(), expires_at)).await?;
            }
        }
        Ok(())
    }

    /// Deletes objects of a run from some clouds.
    pub(crate) fn delete(
        self,
        of: &'r Incarnation,
        which: ObjectsOf,
        from: CloudSet,
    ) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let runtime = self.runtime;
            let clouds = || (0..runtime.clouds.len()).map(CloudIndex::from);
            let from: CloudSet = clouds()
                .filter(|&cloud| from.contains(cloud))
                .map(|cloud| runtime.canonical_cloud(cloud))
                .collect();
            for cloud in clouds().filter(|&cloud| from.contains(cloud)) {
                let objects = &runtime.cloud(cloud)?.objects;
                backoff::store(|| objects.delete_run(of, which)).await?;
            }
            Ok(())
        })
    }

    /// After how long the object store of a cloud deletes any object, if it has such a rule.
    pub(crate) async fn lifetime(self, cloud: CloudIndex) -> Result<Option<std::time::Duration>, StoreError> {
        self.runtime.clouds[usize::from(cloud)].objects.lifetime().await
    }

    /// Checks that the object store of a cloud can be read, with a single request.
    pub(crate) async fn probe(self, cloud: CloudIndex, key: &ObjectKey) -> Result<(), StoreError> {
        self.runtime.clouds[usize::from(cloud)].objects.get(key, 0).await.map(drop)
    }

    /// Stores the large parts of a continuation, so that every resulting envelope fits the limit of every
    /// cloud that may receive it. Adds the clouds used to `objects`. Also decides in which rows the branches
    /// of its fan-outs arrive.
    pub(crate) fn fit(
        self,
        actor: &'r Actor,
        (frames, bases): (&'r [Frame], Bases),
        continuation: &'r mut Continuation,
        objects: &'r mut CloudSet,
    ) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            continuation.visit_inner_first(&mut |fork| self.lay_out(fork))?;
            let lasting = self.find_lasting(continuation);
            self.store_large(actor, lasting, objects).await?;
            if self.runtime.options.stores_deltas {
                Box::pin(self.store_deltas(actor, bases, continuation, objects)).await?;
            }
            let around: usize = frames.iter().map(|frame| shared_len(frame) + FRAME_OVERHEAD).sum();
            let large =
                self.find_large(frames.is_empty(), around + actor.term.context.wire_len(), continuation);
            self.store_large(actor, large, objects).await?;
            self.store_successors(actor, continuation, objects).await
        })
    }

    /// Stores these values, and replaces each by a reference. Adds the clouds used to `objects`.
    async fn store_large(
        self,
        actor: &Actor,
        large: Vec<Large<'_>>,
        objects: &mut CloudSet,
    ) -> Result<(), Fault> {
        if large.is_empty() {
            return Ok(());
        }
        // Many branches may have the same variable. It is stored once.
        let stored = try_join_all(large.iter().map(|large| match &*large.value {
            Value::Inline(bytes) => self.store(actor, bytes.clone(), large.cloud, large.place),
            Value::Delta(delta) => self.store(actor, codec::pack(delta), large.cloud, StoredIn::Delta),
            Value::Stored(_) | Value::Lasting(..) => unreachable!("only values in place are stored"),
        }))
        .await?;
        for (large, stored) in large.into_iter().zip(stored) {
            if large.place == StoredIn::Object {
                *objects |= CloudSet::of(large.cloud);
            }
            *large.value = stored;
        }
        Ok(())
    }

    /// The values that many calls pass on, and that are too large for a row. The row would be stored with
    /// such a value in it anyway, so the first call costs no more, and later calls carry only a reference.
    fn find_lasting<'c>(self, continuation: &'c mut Continuation) -> Vec<Large<'c>> {
        let mut large = Vec::new();
        continuation.visit_mut(&mut |depth, part| {
            let (vars, node) = match part {
                PartMut::Call(call) => (&mut call.vars, self.runtime.definition.node(call.node)),
                // Variables that branches share have a limit of their own.
                PartMut::FanOut { vars, .. } => (vars, None),
                PartMut::End(_) => return,
            };
            // The first calls of many branches are stored together. Each branch handles its own values later.
            let cloud = node.filter(|_| depth == 0).map(|node| self.runtime.definition.home_of(node));
            for (_, value) in vars {
                *value = match value {
                    Value::Lasting(_, Some(stored)) => Value::Stored(*stored),
                    Value::Lasting(bytes, None) => Value::Inline(bytes.clone()),
                    Value::Inline(_) | Value::Stored(_) | Value::Delta(_) => continue,
                };
                if let Some(cloud) = cloud
                    && value.wire_len() > row_bound(self.runtime.prices(cloud))
                {
                    large.push(Large { value, cloud, place: StoredIn::Object });
                }
            }
        });
        large
    }

    /// The values of a continuation that are too large to travel. `around` is the size of what travels with
    /// each of them.
    fn find_large<'c>(
        self,
        is_root: bool,
        around: usize,
        continuation: &'c mut Continuation,
    ) -> Vec<Large<'c>> {
        let mut large = Vec::new();
        let limits = if continuation.is_limited() { successors::LONGEST } else { 0 };
        continuation.visit_mut(&mut |depth, part| match part {
            PartMut::Call(call) => {
                let node = self.runtime.definition.node(call.node);
                let Some(function) = node.and_then(|node| self.runtime.definition.function_of(node)) else {
                    return;
                };
                let limit = self.runtime.envelope_limit(function);
                // A call that gathers in a batch must fit into a row.
                let limit = function.batch.map_or(limit, |_| limit.min(ROW_INLINE_MAX));
                let shared = depth * (FRAME_OVERHEAD + SHARED_INLINE + limits);
                let limit = limit.saturating_sub(ENVELOPE_OVERHEAD + around + shared);
                let vars =
                    call.vars.iter_mut().filter(|(index, _)| *index < BEGUN_AT).map(|(_, value)| value);
                let store = self.runtime.definition.store_of(function);
                take_largest(iter::once(&mut call.args).chain(vars), limit, 0, store, &mut large);
            }
            PartMut::FanOut { vars, first_calls } => {
                let vars = vars.iter_mut().map(|(_, value)| value);
                let cloud = self.majority(&first_calls);
                take_largest(vars, SHARED_INLINE, SHARED_SMALL, cloud, &mut large);
            }
            PartMut::End(value) => {
                let home = self.runtime.definition.home;
                let is_result = is_root && depth == 0;
                if is_result
                    && value.wire_len() > row_bound(self.runtime.prices(home))
                    && matches!(value, Value::Inline(_))
                {
                    large.push(Large { value, cloud: home, place: StoredIn::Result });
                }
            }
        });
        large
    }

    /// The cloud where most of these calls have their rows. If several have the same number, the first of them. Without calls, as at a
    /// wait, it is the home cloud: the run depends on that one anyway.
    fn majority(self, calls: &[NodeIndex]) -> CloudIndex {
        let mut votes = vec![0_usize; self.runtime.definition.clouds.len()];
        for node in calls.iter().filter_map(|&call| self.runtime.definition.node(call)) {
            votes[usize::from(self.runtime.definition.home_of(node))] += 1;
        }
        let most = votes.iter().copied().max().unwrap_or(0);
        let first = votes.iter().position(|&count| count == most && count > 0);
        first.map_or(self.runtime.definition.home, CloudIndex::from)
    }

    /// Whether this body may be stored in a row of a cloud. A larger one is cheaper as an object.
    pub(crate) fn fits_row(self, body: &Bytes, cloud: CloudIndex) -> bool {
        body.len() <= row_bound(self.runtime.prices(cloud))
    }

    /// The body of a row. If it is too large for a row, it is stored as an object.
    pub(crate) async fn body<T: serde::Serialize>(
        self,
        actor: &Actor,
        home: CloudIndex,
        content: &T,
    ) -> Result<(Bytes, Option<Value>), Fault> {
        let body = codec::pack_row(content);
        if self.fits_row(&body, home) {
            return Ok((body, None));
        }
        let value = self.store(actor, body, home, StoredIn::Object).await?;
        Ok((Bytes::new(), Some(value)))
    }

    /// Stores an arriving value separately if that is cheaper than a slot of the join row. Cuts the message
    /// of a failure to its part of the row.
    pub(crate) async fn fit_slot(
        self,
        actor: &Actor,
        frames: &[Frame],
        arrived: &mut Ending,
    ) -> Result<(), Fault> {
        let Some(frame) = frames.last() else { return Ok(()) };
        let Frame { join, of, .. } = frame;
        let home = join_home(self.runtime.definition, *join);
        let prices = self.runtime.prices(home);
        let slots = frame.width().min(*of) as usize;
        if !arrived.line.is_empty() && codec::pack(&arrived.line).len() > ROW_INLINE_MAX / slots {
            // Each arrival is billed by the size of the whole row.
            arrived.line.clear();
        }
        let value = match &mut arrived.ended {
            Ended::Returned(value @ Value::Inline(_)) | Ended::Err(value @ Value::Inline(_)) => value,
            Ended::Failed(failure) => {
                failure.cut(ROW_INLINE_MAX / slots);
                return Ok(());
            }
            Ended::Returned(_) | Ended::Err(_) | Ended::Cancelled => return Ok(()),
        };
        if fits_slot(prices, value.wire_len(), slots, frame.fan_in.chunk().unwrap_or(1) as usize) {
            return Ok(());
        }
        let bytes = self.fetch(&actor.of, value).await?;
        *value = if value.wire_len() > row_bound(prices) {
            arrived.objects |= CloudSet::of(home);
            self.store(actor, bytes, home, StoredIn::Object).await?
        } else {
            let output = Output { join: *join, path: path(frames, &[]), value: bytes };
            self.store(actor, codec::pack_row(&output), home, StoredIn::Output).await?
        };
        Ok(())
    }
}

/// A value to store, and where to store it.
struct Large<'a> {
    value: &'a mut Value,
    cloud: CloudIndex,
    place: StoredIn,
}

/// Selects the largest values over `small` bytes, until the others fit into `limit`.
fn take_largest<'a>(
    values: impl Iterator<Item = &'a mut Value>,
    limit: usize,
    small: usize,
    cloud: CloudIndex,
    large: &mut Vec<Large<'a>>,
) {
    let mut values: Vec<_> = values.collect();
    let mut total: usize = values.iter().map(|value| value.wire_len()).sum();
    if total <= limit {
        return;
    }
    values.sort_by_key(|value| std::cmp::Reverse(value.wire_len()));
    for value in values {
        if total <= limit || value.wire_len() <= small {
            break;
        }
        if matches!(value, Value::Inline(_) | Value::Delta(_)) {
            total -= value.wire_len();
            large.push(Large { value, cloud, place: StoredIn::Object });
            total += Value::STORED_LEN;
        }
    }
}

/// Checks the bytes that were read for `stored`, and returns the value in them.
fn content(stored: &Stored, bytes: Option<Bytes>) -> Result<Bytes, Fault> {
    match bytes {
        Some(bytes) if Digest::of(&bytes) == stored.digest => match stored.place {
            StoredIn::Output => Ok(codec::unpack_row::<Output>(&bytes, "an output")?.value),
            StoredIn::Row | StoredIn::Object | StoredIn::Result | StoredIn::Delta => Ok(bytes),
        },
        Some(_) => Err(StoreError::Corrupt("a stored value is not what was stored".to_owned()).into()),
        None => Err(StoreError::Corrupt("a stored value is gone".to_owned()).into()),
    }
}

/// The reference to bytes that are stored in this place.
fn named(bytes: &[u8], cloud: CloudIndex, place: StoredIn) -> Result<Stored, Fault> {
    let len = u32::try_from(bytes.len()).map_err(|_| Fault::Bound("a value is over 4 GB".to_owned()))?;
    Ok(Stored { cloud, place, digest: Digest::of(bytes), len })
}

/// The size of what a frame carries for all branches: variables, and the references to waiting branches.
fn shared_len(Frame { vars, fan_in, .. }: &Frame) -> usize {
    let rest = fan_in.limit().into_iter().flat_map(|limit| &limit.rest).map(Value::wire_len);
    vars.iter().map(|(_, value)| value.wire_len() + 3).chain(rest).sum()
}

fn object_key(of: &Incarnation, stored: &Stored) -> ObjectKey {
    match stored.place {
        StoredIn::Result => ObjectKey::result(of, &stored.digest),
        _ => ObjectKey::new(of, &stored.digest),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::envelope::EventId;
    use jointlambda_providers::Provider;

    #[test]
    fn slots_hold_tiny_outputs_or_few_branches() {
        let prices = Provider::AWS.prices();
        assert!(fits_slot(prices, 16, 128, 1));
        assert!(!fits_slot(prices, 100, 128, 1));
        assert!(fits_slot(prices, 16, 32, 1));
        assert!(fits_slot(prices, 900, 2, 1));
        assert!(!fits_slot(prices, 900, 32, 1));
        assert!(!fits_slot(prices, 100_000, 1, 1));
        // Eight branches share one write.
        assert!(!fits_slot(prices, 300, 24, 1) && fits_slot(prices, 300, 24, 8));
    }

    #[test]
    fn a_slot_holds_no_more_beside_its_value_than_it_is_priced_by() {
        use crate::{
            codec,
            wire::envelope::{Ended, Ending, Stamp},
        };
        // A call that ended one hour after the start of its run, and took half a minute.
        let stamp = Stamp {
            event: EventId(u32::MAX),
            at_ms: 3_600_000,
            on: CloudIndex(1),
            attempt: 1,
            took_ms: 30_000,
            ran: 1,
            is_err: false,
        };
        let value = Value::Inline(Bytes::from_static(&[7; 16]));
        let slot = codec::pack_row(&Ending::of(Ended::Returned(value), CloudSet::NONE, stamp));
        let beside = slot.len() - 16;
        assert_eq!(beside, 26, "the size of a slot changed: so do the prices of fan-ins");
        // The name of the slot's attribute or column, `s127`.
        assert!(beside + 4 <= SLOT_OVERHEAD);
    }

    #[test]
    fn rows_hold_what_objects_would_cost_more_for() {
        assert_eq!(row_bound(Provider::AWS.prices()), 8 * 1024);
        assert!(row_bound(Provider::ALIYUN.prices()) <= ROW_INLINE_MAX);
        assert_eq!(row_bound(Provider::SERVER.prices()), 32 * 1024);
    }

    #[test]
    fn rows_that_cost_nothing_hold_what_they_can() {
        let prices = *Provider::SERVER.prices();
        for price in [0.0, 2.0] {
            let mut free = prices;
            (free.table_writes_per_million, free.table_reads_per_million) = (0.0, 0.0);
            (free.object_puts_per_million, free.object_gets_per_million) = (price, price);
            assert_eq!(row_bound(&free), ROW_INLINE_MAX, "{price}");
        }
    }
}
