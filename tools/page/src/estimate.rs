//! Estimates the bill of a run from its rows: an invocation for each event, a write for each outcome, and the time
//! of the executions that decided them.

use std::collections::{BTreeMap, HashMap};

use jointlambda_providers::{Compute, Instance, Needs, Prices, Unit, bounds::READ_AFTER_MS};
use jointlambda_runtime::definition::{BatchDef, Definition, FunctionDef};

use crate::{
    Basis, Bill, Item,
    calls::{Call, Calls},
};

const MILLION: f64 = 1e6;

/// The settings of a deployment that change its bills.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BillSettings {
    /// The two clouds that hold all rows, if there is a quorum.
    pub replicas: Option<[usize; 2]>,
    /// The `gpu_type` of each cloud that has one, by the cloud's name.
    pub gpu_types: BTreeMap<String, String>,
    /// The names of the clouds whose functions run on arm64.
    pub on_arm: Vec<String>,
}

/// One execution of a function, which may have decided several calls.
#[derive(Clone, Copy)]
struct Execution<'d> {
    function: &'d FunctionDef,
    cloud: usize,
    /// Whether an event began it. Otherwise it ran in the process of the call before it.
    has_event: bool,
    has_returned: bool,
    took_ms: u64,
    /// How many outcomes it has written apart.
    writes: u32,
}

/// The usage of one cloud.
#[derive(Clone, Default)]
struct Used {
    invocations: f64,
    writes: f64,
    reads: f64,
    compute: Compute,
}

pub(crate) fn estimate(definition: &Definition, calls: &Calls<'_>, settings: &BillSettings) -> Bill {
    let prices_of = |cloud: usize| {
        let name = definition.clouds[cloud].name;
        let prices = definition.prices_of(cloud.into(), settings.gpu_types.get(name).map(String::as_str));
        if settings.on_arm.iter().any(|cloud| cloud == name) { prices.on_arm() } else { prices }
    };
    let prices: Vec<_> = (0..definition.clouds.len()).map(prices_of).collect();

    let mut used = vec![Used::default(); definition.clouds.len()];
    if let Some(home) = used.get_mut(usize::from(definition.home)) {
        // The run row is created, leaves the index at the end, and is read by a client that waits.
        home.writes += 4.0;
        home.reads += 1.0;
    }

    for Execution { function, cloud, has_event, has_returned, took_ms, writes } in
        executions(definition, calls)
    {
        let store = &mut used[usize::from(definition.store_of(function))];
        store.writes += f64::from(writes);
        if has_event {
            let is_short = has_returned && took_ms <= READ_AFTER_MS;
            store.reads += f64::from(!is_short || function.dedupe_before || function.at_most_once);
            store.reads += f64::from(function.retry.attempts > 1);
        }

        let used = &mut used[cloud];
        used.invocations += f64::from(has_event);

        if has_returned {
            let needs = Needs { memory_mb: function.delivery_mb(), ..function.needs() };
            let instance = Instance::new(definition.clouds[cloud].cloud.provider, &prices[cloud], &needs);
            used.compute += instance.held_for(instance.billed_ms(took_ms as f64));
        }
    }

    if let Some(replicas) = settings.replicas {
        let all = (used.iter().map(|own| own.writes).sum(), used.iter().map(|own| own.reads).sum());
        for (cloud, own) in used.iter_mut().enumerate() {
            (own.writes, own.reads) = if replicas.contains(&cloud) { all } else { (0.0, 0.0) };
        }
    }

    let clouds = definition.clouds.iter().zip(&used).zip(&prices);
    let items = clouds.flat_map(|((cloud, used), prices)| used.items(cloud.name, prices));
    Bill { items: items.collect(), basis: Basis::Estimated }
}

/// The executions of a run. The calls of a line have one, and so do those of a batch, and the first calls of a chunk.
fn executions<'d>(definition: &'d Definition, calls: &Calls<'_>) -> Vec<Execution<'d>> {
    // The size of the chunks of each fan-out that has some, by its path and the time of its dispatch.
    let reports = calls.all.iter().map(|call| call.report);
    let sizes: HashMap<_, _> =
        reports.filter_map(|fan_in| Some(((&fan_in.path[..], fan_in.since), fan_in.chunk?))).collect();

    let mut all: Vec<Execution<'d>> = Vec::new();
    let mut chunks = HashMap::new();

    let (mut batched, others): (Vec<_>, _) =
        lines(definition, calls).into_iter().partition(|(execution, _)| execution.function.batch.is_some());

    for (execution, first) in others {
        let chunk = first.report.path.split_last().and_then(|(branch, around)| {
            let size = sizes.get(&(around, first.report.since))?;
            Some((first.node, execution.cloud, around, first.report.since, branch / size.max(&1)))
        });

        let at = chunk.map_or(all.len(), |chunk| *chunks.entry(chunk).or_insert(all.len()));
        match all.get_mut(at) {
            Some(shared) => shared.took_ms = shared.took_ms.max(execution.took_ms),
            None => all.push(execution),
        }
    }

    // Reports do not name a batch, but its calls begin together.
    batched.sort_by_key(|(execution, call)| (execution.function.name, execution.cloud, call.began));
    let together = batched.chunk_by(|(one, first), (other, next)| {
        let gap_ms = next.began.zip(first.began).map(|(next, first)| next.abs_diff(first));
        (one.function.name, one.cloud) == (other.function.name, other.cloud)
            && gap_ms.is_some_and(|ms| ms <= 1)
    });
    together.for_each(|calls| add_batches(&mut all, calls));
    all
}

/// Adds the executions of calls that began together. The rows do not say which other runs had calls in their batches,
/// so this run pays for all of each, and for its wait.
fn add_batches<'d>(all: &mut Vec<Execution<'d>>, calls: &[(Execution<'d>, &Call<'_>)]) {
    let Some(BatchDef { size, wait_ms }) = calls.first().and_then(|(first, _)| first.function.batch) else {
        return;
    };

    for members in calls.chunks(size.max(1) as usize) {
        let took_ms = members.iter().map(|(member, _)| member.took_ms).max().unwrap_or(0);
        let batch = Execution { took_ms, writes: members.len() as u32, ..members[0].0 };

        if batch.writes == size {
            // A second event runs a full batch, while the first one still waits.
            all.extend([batch, Execution { took_ms: wait_ms, writes: 0, ..batch }]);
        } else {
            all.push(Execution { took_ms: wait_ms + took_ms, ..batch });
        }
    }
}

/// An execution for each line, and for each call outside of lines, with its first call.
fn lines<'d, 'c>(definition: &'d Definition, calls: &'c Calls<'_>) -> Vec<(Execution<'d>, &'c Call<'c>)> {
    let mut all: Vec<(Execution<'d>, &Call<'_>)> = Vec::new();

    for call in &calls.all {
        let node = &definition.nodes[usize::from(call.node)];
        let Some((cloud, function)) = call.cloud.zip(definition.function_of(node)) else { continue };
        let took_ms = call.began.map_or(0, |began| call.until.saturating_sub(began));

        // A report has the calls of a line one after the other.
        if let Some((line, _)) = all.last_mut().filter(|_| call.report.part_of.is_some()) {
            line.took_ms += took_ms;
            continue;
        }

        let execution = Execution {
            function,
            cloud,
            has_event: call.report.with.is_none(),
            has_returned: call.has_returned(),
            took_ms,
            writes: 1,
        };
        all.push((execution, call));
    }
    all
}

impl Used {
    fn items(&self, cloud: &str, prices: &Prices) -> Vec<Item> {
        let item = |what, quantity, unit, usd| Item { cloud: cloud.to_owned(), what, quantity, unit, usd };

        if prices.unit == Unit::Weight {
            let free = item("machine time", self.compute.gb_seconds, "GB-s", 0.0);
            return Some(free).filter(|free| free.quantity > 0.0).into_iter().collect();
        }

        let [memory, processors, gpu] = self.compute.lines(prices);
        let lines = [
            ("invocations", self.invocations, "requests", prices.invocations_per_million / MILLION),
            memory,
            processors,
            gpu,
            ("table writes", self.writes, "write units", prices.table_writes_per_million / MILLION),
            ("table reads", self.reads, "read units", prices.table_reads_per_million / MILLION),
        ];
        let items = lines.map(|(what, quantity, unit, price)| item(what, quantity, unit, quantity * price));
        items.into_iter().filter(|item| item.usd > 0.0).collect()
    }
}
