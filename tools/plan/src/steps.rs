//! The time and cost of each step of the protocol, in milliseconds and US dollars, by the clouds at its two
//! ends.
//!
//! Change this file together with what a step of the runtime writes or sends.

use jointlambda_providers::{Prices, bounds::SLOTS};
use jointlambda_runtime::{
    definition::{Definition, FunctionDef},
    layout::{fits_slot, row_bound, slots_in_row},
};

use crate::{
    billing,
    inputs::{CloudInput, Inputs, Latency, NodeInput},
    place::Place,
};

const MILLION: f64 = 1e6;
const GB: f64 = 1e9;
/// The size of a row's key, in bytes.
const KEY_BYTES: f64 = 38.0;
/// The size of a call's row, without its key and the values that it passes on.
const COMMIT_BYTES: f64 = 21.0;
/// The size of a slot, without its value: which copy filled it and when, for a run of less than a second.
const SLOT_BYTES: f64 = 28.0;
/// The size of a run's row, without its key and its first calls.
const RUN_BYTES: f64 = 75.0;
/// The size of an envelope, without a call's arguments, but with the signature.
const ENVELOPE_BYTES: f64 = 110.0;
/// The size of the name of a value that is stored separately.
const NAME_BYTES: f64 = 32.0;
/// The part of an envelope that is reserved for other things than values.
const SPARE_BYTES: f64 = 1_024.0;
/// How many functions one function invokes at the same time.
const AT_ONCE: f64 = 64.0;
/// How many functions it invokes without relays.
const DIRECT: f64 = 256.0;
/// No value is longer, so sizes can be converted to integers.
const LONGEST: f64 = 1e12;

/// Milliseconds and US dollars.
pub(crate) type Cost = (f64, f64);

/// The sender of requests.
pub(crate) struct Caller<'i> {
    pub(crate) inputs: &'i Inputs,
    /// Its cloud; `None` for a client.
    pub(crate) on: Option<usize>,
    /// The function, which is billed while it waits for answers.
    pub(crate) function: Option<FunctionDef>,
}

/// A call to start.
#[derive(Clone, Copy)]
pub(crate) struct Started<'f> {
    pub(crate) function: &'f FunctionDef,
    /// The size of its arguments, in bytes.
    pub(crate) bytes: f64,
    /// How many events there are for each caller: less than one where only the last of several callers goes on.
    pub(crate) events: f64,
    /// How many of them are waited for.
    pub(crate) awaited: f64,
    /// How its calls gather, if it has `batch`.
    pub(crate) batch: Option<Batch>,
}

/// The usual batch of a function.
#[derive(Clone, Copy)]
pub(crate) struct Batch {
    /// How many calls it has.
    pub(crate) calls: f64,
    /// The share of batches that get full. A second event runs those, and the first one only waits.
    pub(crate) full: f64,
    /// How long its first event waits, in milliseconds.
    pub(crate) wait_ms: f64,
}

impl Batch {
    pub(crate) fn of(function: &FunctionDef, call: &NodeInput) -> Option<Self> {
        let batch = function.batch?;
        let size = f64::from(batch.size.max(1));
        let calls = call.chunk.max(1.0).min(size);

        // An estimate: the batches that do not get full are half full.
        let full = (2.0 * calls / size - 1.0).max(0.0);
        Some(Batch { calls, full, wait_ms: batch.wait_ms as f64 })
    }

    /// How long a call waits for the others on average, in milliseconds. The first one waits longest.
    pub(crate) fn gathers_ms(self) -> f64 {
        let share = 0.5 + (1.0 - self.full) * 0.5 / self.calls;
        self.wait_ms * share
    }
}

/// A branch that ends.
#[derive(Clone, Copy)]
pub(crate) struct Ended {
    /// The size of its value, in bytes.
    pub(crate) bytes: f64,
    /// The size of the arguments with which it began, in bytes.
    pub(crate) argument_bytes: f64,
    /// How many branches its fan-in has.
    pub(crate) branches: f64,
    /// How many of them arrive at once.
    pub(crate) together: f64,
    /// Whether the fan-in goes on with the first ones, which are counted in one row.
    pub(crate) is_first: bool,
    /// The share of branches whose last call reads the row of the fan-in, since it has none of its own.
    pub(crate) reading: f64,
    /// Whether the fan-in has a separate row.
    pub(crate) is_committed: bool,
}

impl Caller<'_> {
    fn cloud(&self, cloud: usize) -> &CloudInput {
        &self.inputs.clouds[cloud]
    }

    fn latency(&self, to: usize) -> Latency {
        let cloud = self.cloud(to);
        self.on.map_or(cloud.latency_from_client, |from| cloud.latency_from[from])
    }

    /// The cost of a request: `ms` of waiting, and `bytes` to send.
    fn request(&self, to: usize, ms: f64, bytes: f64) -> f64 {
        let Some(from) = self.on else { return 0.0 };
        let waits =
            self.function.as_ref().map_or(0.0, |function| billing::waits(self.cloud(from), function, ms));
        waits + if from == to { 0.0 } else { self.cloud(from).prices.egress_gb / GB * bytes }
    }

    /// The cost of reading a row of `bytes` in parallel with other work.
    fn looks(&self, at: usize, bytes: f64) -> f64 {
        reads(self.cloud(at), bytes) + self.request(at, 0.0, KEY_BYTES) + self.answer(at, bytes)
    }

    /// The egress cost of an answer, if it leaves its cloud.
    fn answer(&self, from: usize, bytes: f64) -> f64 {
        let leaves = self.on.is_some_and(|on| on != from);
        if leaves { self.cloud(from).prices.egress_gb / GB * bytes } else { 0.0 }
    }

    /// Storing a value separately, in a row or as an object, and reading it once.
    fn stores(&self, at: usize, bytes: f64) -> Cost {
        let (cloud, Latency { table_ms, object_ms, .. }) = (self.cloud(at), self.latency(at));
        let (ms, usd) = match is_large(cloud, bytes) {
            true => (object_ms, object(&cloud.prices)),
            false => (table_ms, writes(cloud, KEY_BYTES + bytes) + reads(cloud, KEY_BYTES + bytes)),
        };
        (ms, usd + self.request(at, ms, bytes))
    }

    /// Committing the continuation of a call, in a row on the cloud `at`. `is_apart` says whether the
    /// values are stored separately.
    pub(crate) fn commits(&self, at: usize, bytes: f64, is_apart: bool) -> Cost {
        let (cloud, Latency { table_ms, object_ms, .. }) = (self.cloud(at), self.latency(at));
        let own = KEY_BYTES + COMMIT_BYTES;
        let (ms, usd) = match is_large(cloud, bytes) {
            _ if is_apart => (table_ms, writes(cloud, own + NAME_BYTES)),
            // The row contains only the value's name.
            true => (
                table_ms + object_ms,
                writes(cloud, own + NAME_BYTES) + cloud.prices.object_puts_per_million / MILLION,
            ),
            false => (table_ms, writes(cloud, own + bytes)),
        };
        (ms, usd + self.request(at, ms, own + if is_apart { NAME_BYTES } else { bytes }))
    }

    /// Invoking a function on the cloud `to`, until it begins. Its batches and its large arguments are on the cloud `store`.
    pub(crate) fn invokes(
        &self,
        to: usize,
        store: usize,
        Started { function, bytes, events, awaited, batch }: Started<'_>,
    ) -> Cost {
        let (cloud, Latency { invoke_ms, queue_ms, .. }) = (self.cloud(to), self.latency(to));
        let stored_on = self.cloud(store);

        let mut ms = invoke_ms / 2.0 + queue_ms + starts_ms(awaited, invoke_ms, queue_ms);
        // Several invocations run at the same time.
        let waits_ms = invoke_ms / events.clamp(1.0, AT_ONCE);
        let mut usd = cloud.prices.invocations_per_million / MILLION;
        if let Some(Batch { calls, full, .. }) = batch {
            usd *= (1.0 + full) / calls;
            // A batched call gets a row of its own and a slot in the batch's row. Both are read before the batch runs.
            usd += writes(stored_on, 0.0) * (2.0 + 1.0 / calls) + reads(stored_on, 0.0) * (1.0 + 2.0 / calls);
        }
        let is_apart = bytes > longest(self.inputs, function, to);
        if is_apart {
            let object_ms = self.latency(store).object_ms;
            ms += object_ms;
            usd += object(&stored_on.prices) + self.request(store, object_ms, bytes);
        }
        if is_apart && store != to {
            // The function fetches its arguments from another cloud.
            let callee = Caller { on: Some(to), function: Some(FunctionDef { ..*function }), ..*self };
            let object_ms = callee.latency(store).object_ms;
            ms += object_ms;
            usd += callee.request(store, object_ms, 0.0) + callee.answer(store, bytes);
        }

        let sent = ENVELOPE_BYTES + if is_apart { NAME_BYTES } else { bytes };
        (ms, usd + self.request(to, waits_ms, sent))
    }

    /// Arriving at a fan-in, and continuing from there as the last branch. The cost is the share of one
    /// branch.
    pub(crate) fn arrives(&self, at: usize, ended: Ended) -> Cost {
        let Ended { bytes, branches, together, reading, is_committed, .. } = ended;
        let (cloud, Latency { table_ms, object_ms, .. }) = (self.cloud(at), self.latency(at));
        let JoinRows { rows, units_each, row_bytes, is_apart } = JoinRows::of(cloud, &ended);
        let (stores_ms, stores) = if is_apart { self.stores(at, bytes) } else { (0.0, 0.0) };
        let sent = KEY_BYTES + SLOT_BYTES + if is_apart { NAME_BYTES } else { bytes };
        let mut each = stores + write_units(cloud, units_each) + self.request(at, table_ms / together, sent);
        // The read that checks whether the branch has ended before.
        each += self.looks(at, 0.0) * reading / together;
        let (mut then_ms, mut then) = (0.0, self.answer(at, row_bytes * rows));
        let returns_rows = cloud.provider.row().returns_rows;
        // Each full row arrives at a row above it, and the last arrival reads them all.
        if rows > 1.0 {
            then_ms += table_ms * if returns_rows { 2.0 } else { 3.0 };
            then += write_units(cloud, rows) + reads(cloud, row_bytes) * rows;
        } else if !returns_rows {
            then_ms += table_ms;
            then += reads(cloud, row_bytes);
        }
        if is_apart {
            then_ms += if is_large(cloud, bytes) { object_ms } else { table_ms };
        }
        if is_committed {
            then_ms += table_ms;
            then += writes(cloud, KEY_BYTES + COMMIT_BYTES + bytes * branches);
        }
        then += self.request(at, then_ms, 0.0);
        (stores_ms + table_ms + then_ms, each + then / branches)
    }

    /// Ending the run. The run has ended once its row is written, so only writes before that take time.
    pub(crate) fn ends(&self, definition: &Definition, bytes: f64, reading: f64) -> Cost {
        let home = usize::from(definition.home);
        let (cloud, Latency { table_ms, object_ms, .. }) = (self.cloud(home), self.latency(home));
        let row = KEY_BYTES + RUN_BYTES + in_row(cloud, self.inputs.bytes.usable());
        let looks = self.looks(home, row) * reading;
        let (stores_ms, stores) = match is_large(cloud, bytes) {
            true => (object_ms, object(&cloud.prices)),
            false => (0.0, 0.0),
        };
        let result = SLOT_BYTES + in_row(cloud, bytes);
        let answer = if cloud.provider.row().returns_rows { self.answer(home, row + result) } else { 0.0 };
        let usd = looks
            + answer
            + stores
            // The row leaves the run index, and the client that started the run reads it.
            + writes(cloud, row + result)
            + write_units(cloud, 1.0)
            + reads(cloud, row + result)
            + self.request(home, stores_ms + table_ms, KEY_BYTES + SLOT_BYTES + bytes);
        (stores_ms, usd + self.deletes_objects(definition))
    }

    /// The cost of waiting while the objects of a run are deleted, on one cloud after another. Those of its calls are
    /// taken to be in the caller's store, because this step would otherwise depend on all places.
    fn deletes_objects(&self, definition: &Definition) -> f64 {
        let home = usize::from(definition.home);
        let store = self.on.map(|on| store_for(definition, on));

        let has_objects = |at: &usize| {
            let is_object = |bytes| is_large(self.cloud(*at), bytes);
            *at == home && is_object(self.inputs.bytes.usable())
                || store == Some(*at) && self.inputs.nodes.iter().any(|node| is_object(node.bytes.usable()))
        };
        (0..self.inputs.clouds.len())
            .filter(has_objects)
            .map(|at| self.request(at, self.latency(at).object_ms, 0.0))
            .sum()
    }

    /// Starting the run, until its row exists.
    pub(crate) fn starts(&self, home: usize) -> Cost {
        let (cloud, Latency { table_ms, object_ms, .. }) = (self.cloud(home), self.latency(home));
        let bytes = self.inputs.bytes.usable();
        let row = KEY_BYTES + RUN_BYTES + in_row(cloud, bytes);
        let usd = writes(cloud, row) + write_units(cloud, 1.0);
        if !is_large(cloud, bytes) {
            return (table_ms, usd);
        }
        // The client first checks whether the run exists.
        let stores = cloud.prices.object_puts_per_million / MILLION;
        (table_ms * 2.0 + object_ms, usd + reads(cloud, 0.0) + stores)
    }
}

/// The row of a call: what follows the call is committed there.
pub(crate) struct Row<'i> {
    pub(crate) definition: &'i Definition,
    pub(crate) inputs: &'i Inputs,
    pub(crate) function: &'i FunctionDef,
    /// The sizes that stand for all that the call passes on.
    pub(crate) sizes: Vec<f64>,
    /// Whether the values are stored on their own.
    pub(crate) is_apart: bool,
}

impl Row<'_> {
    /// Writing it, if the call is at this place.
    pub(crate) fn at(&self, place: Place) -> Cost {
        let (cloud, function) = (usize::from(place.cloud), place.resize(self.function));
        let caller = Caller { inputs: self.inputs, on: Some(cloud), function: Some(function) };
        let store = store_for(self.definition, cloud);
        let each = self.sizes.iter().map(|&bytes| caller.commits(store, bytes, self.is_apart));
        let sum = each.fold((0.0, 0.0), |sum, (ms, usd)| (sum.0 + ms, sum.1 + usd));
        (sum.0 / self.sizes.len() as f64, sum.1 / self.sizes.len() as f64)
    }

    /// The same if a line ends after this call, which would have no row otherwise. Then this share of the calls
    /// also reads its row.
    pub(crate) fn at_end_of_line(&self, place: Place, reading: f64) -> Cost {
        let (ms, usd) = self.at(place);
        (ms, usd + self.read_at(place) * reading)
    }

    /// The cost of the read by which a call at this place learns that it has no row yet.
    pub(crate) fn read_at(&self, place: Place) -> f64 {
        reads(&self.inputs.clouds[store_for(self.definition, place.cloud.into())], 0.0)
    }
}

/// The cloud that has the rows and objects of a function, if a plan puts the function on the cloud `on`.
pub(crate) fn store_for(definition: &Definition, on: usize) -> usize {
    definition.store_if_on(on.into()).into()
}

/// The largest arguments that fit into an envelope for a function, in bytes. The function may have to run on
/// any of its failover clouds.
pub(crate) fn longest(inputs: &Inputs, function: &FunctionDef, on: usize) -> f64 {
    let places = function.placements_on(on.into()).filter_map(|cloud| inputs.clouds.get(usize::from(cloud)));
    let limits = places.map(|cloud| cloud.provider.limits().async_payload_bytes as f64);
    limits.fold(f64::INFINITY, f64::min) - SPARE_BYTES
}

/// The cost of reading a row of `bytes`.
pub(crate) fn reads(cloud: &CloudInput, bytes: f64) -> f64 {
    cloud.prices.table_reads_per_million / MILLION * units(bytes, cloud.prices.read_unit_bytes)
}

fn writes(cloud: &CloudInput, bytes: f64) -> f64 {
    write_units(cloud, units(bytes, cloud.prices.write_unit_bytes))
}

fn write_units(cloud: &CloudInput, units: f64) -> f64 {
    cloud.prices.table_writes_per_million / MILLION * units
}

fn units(bytes: f64, unit: usize) -> f64 {
    (bytes / unit as f64).ceil().max(1.0)
}

/// The cost of writing and reading an object.
fn object(prices: &Prices) -> f64 {
    (prices.object_puts_per_million + prices.object_gets_per_million) / MILLION
}

/// Whether an object is cheaper than a row: by the provider's prices, as the runtime has no others.
fn is_large(cloud: &CloudInput, bytes: f64) -> bool {
    bytes > row_bound(cloud.provider.prices()) as f64
}

/// The size of a value within a row.
fn in_row(cloud: &CloudInput, bytes: f64) -> f64 {
    if is_large(cloud, bytes) { NAME_BYTES } else { bytes }
}

/// The delay between the first and the last of `calls` invocations by one function. Very many invocations go
/// through relays.
fn starts_ms(calls: f64, invoke_ms: f64, queue_ms: f64) -> f64 {
    if calls <= DIRECT {
        return ((calls / AT_ONCE).ceil() - 1.0).max(0.0) * invoke_ms;
    }
    let of_relay = (calls / AT_ONCE).max(DIRECT / 4.0);
    invoke_ms / 2.0 + queue_ms + if of_relay < calls { starts_ms(of_relay, invoke_ms, queue_ms) } else { 0.0 }
}

/// How many of the branches are likely to end last. Invocations start in groups, so the earlier groups have a
/// lead. `deviation_ms` is the deviation of their times.
pub(crate) fn start_late(branches: f64, deviation_ms: f64, invoke_ms: f64) -> f64 {
    /// How many deviations the slowest branch of a group takes longer than an average one.
    const SLOWEST: f64 = 2.4;
    if branches <= AT_ONCE || branches > DIRECT || invoke_ms <= 0.0 {
        return branches;
    }
    // Each lead reduces the probability by this factor.
    let less = (-invoke_ms * SLOWEST / deviation_ms.max(f64::MIN_POSITIVE)).exp();
    let leads = (branches / AT_ONCE).ceil() as i32;
    (0..leads).map(|lead| AT_ONCE * less.powi(lead)).sum::<f64>().min(branches)
}

/// The rows of a fan-in.
struct JoinRows {
    rows: f64,
    /// What a branch's part of an arrival is billed on average: each by the whole row, which grows with it.
    units_each: f64,
    /// The final size of a row.
    row_bytes: f64,
    /// Whether the values of branches are stored separately.
    is_apart: bool,
}

impl JoinRows {
    /// Lays out the rows as the runtime does.
    fn of(cloud: &CloudInput, ended: &Ended) -> Self {
        let (prices, Ended { bytes, branches, together, .. }) = (cloud.provider.prices(), *ended);
        let slots = match ended.is_first {
            true => SLOTS as usize,
            false => slots_in_row(prices, branches as usize, together as u32, ended.argument_bytes as usize),
        };
        let in_row = slots.min(branches as usize);
        let is_apart = !fits_slot(prices, bytes.min(LONGEST) as usize, in_row, together as usize);
        let rows = (branches / slots as f64).ceil().max(1.0);
        let width = (branches / rows).ceil().clamp(1.0, slots as f64);
        let slot = SLOT_BYTES + if is_apart { NAME_BYTES } else { bytes };
        let size = |filled: f64| KEY_BYTES + filled * slot;
        let arrivals = (width / together).ceil().max(1.0);
        let units_of = |arrival: u32| {
            let filled = (f64::from(arrival) * together).min(width);
            units(size(filled), prices.write_unit_bytes)
        };
        let all: f64 = (1..=arrivals as u32).map(units_of).sum();
        JoinRows { rows, units_each: all / width, row_bytes: size(width), is_apart }
    }
}
