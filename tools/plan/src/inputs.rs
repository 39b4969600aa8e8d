//! The inputs of a plan: prices and latencies of clouds, times of functions, and how often each call is made.

use std::collections::BTreeMap;

use jointlambda_providers::{Prices, Provider, Unit, bounds::READ_AFTER_MS};
use jointlambda_runtime::definition::{Definition, FunctionDef, FunctionIndex, NodeIndex};

use crate::{chunks::written_size, place::Place};

/// The default number of branches of a fan-out.
const BRANCHES: f64 = 8.0;
/// The default number of turns of a loop.
const TURNS: f64 = 3.0;
/// The default time of a function, in milliseconds.
const TOOK_MS: f64 = 100.0;
/// The default size of the value that a call passes on, and of a run's input, in bytes.
const BYTES: f64 = 20.0;

/// The origin of a figure, the best one first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// Measured in runs.
    Measured {
        /// How many runs or calls.
        samples: usize,
    },
    /// Given by the user.
    Declared,
    /// Derived from another figure, such as that of another cloud.
    Estimated,
    /// A default.
    Assumed,
}

/// A figure and its origin.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Figure {
    /// The figure.
    pub value: f64,
    /// Its origin.
    pub origin: Origin,
}

impl Figure {
    /// A default figure.
    pub const fn assumed(value: f64) -> Self {
        Figure { value, origin: Origin::Assumed }
    }

    /// A figure from the user.
    pub const fn declared(value: f64) -> Self {
        Figure { value, origin: Origin::Declared }
    }

    /// The figure for calculations: negative and invalid numbers become 0.
    pub(crate) fn usable(self) -> f64 {
        if self.value.is_finite() { self.value.max(0.0) } else { 0.0 }
    }
}

/// The latencies of a cloud's services for one caller, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Latency {
    /// Until an invocation is accepted.
    pub invoke_ms: f64,
    /// From that moment until the function begins.
    pub queue_ms: f64,
    /// An operation on a row.
    pub table_ms: f64,
    /// An operation on an object.
    pub object_ms: f64,
}

/// The figures of a cloud.
#[derive(Clone, Debug)]
pub struct CloudInput {
    /// Its provider.
    pub provider: Provider,
    /// The prices of its region, in US dollars. They are 0 if the provider has only [weights](Unit::Weight).
    /// The layout of rows and values does not follow from these, but from the provider's prices.
    pub prices: Prices,
    /// The latencies of its services for functions on each cloud, in the order of the definition.
    pub latency_from: Vec<Latency>,
    /// The latencies for a client that starts runs.
    pub latency_from_client: Latency,
}

/// The time of a function on a cloud.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Took {
    /// The average, in milliseconds.
    pub mean_ms: Figure,
    /// The standard deviation, in milliseconds.
    pub deviation_ms: f64,
}

/// The figures of a call site or a fan-in.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeInput {
    /// How often a run reaches it, in all branches and turns together. `None` if that is unknown.
    pub per_run: Option<Figure>,
    /// How many bytes one call passes on.
    pub bytes: Figure,
    /// Samples of the measured sizes; each stands for the same number of calls. The average is not enough,
    /// because rows are billed in whole units.
    pub sizes: Vec<f64>,
    /// How long a wait takes, in milliseconds.
    pub waits_ms: Figure,
    /// How many branches one event brings to a fan-in: more than one with `chunks(…)`. For a call of a function with
    /// `batch`, how many calls a batch has on average.
    pub chunk: f64,
}

impl NodeInput {
    /// The sizes that stand for all values it passes on.
    pub(crate) fn sizes(&self) -> Vec<f64> {
        match self.bytes.origin {
            Origin::Measured { .. } if !self.sizes.is_empty() => self.sizes.clone(),
            _ => vec![self.bytes.usable()],
        }
    }
}

/// A step from one call to the next, in a branch or in the run outside of branches.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Step {
    /// The call or fan-in; `None` for the beginning of the branch.
    pub after: Option<NodeIndex>,
    /// The next call or fan-in; `None` for the end of the branch.
    pub then: Option<NodeIndex>,
    /// How often runs took this step.
    pub often: f64,
    /// How many bytes the first call passed on then, on average.
    pub bytes: f64,
}

/// A distribution of times is looked at in so many places.
const PLACES: u32 = 32;

impl Took {
    /// A time that is longer by `ms`, and varies as much.
    pub(crate) fn longer_by(self, ms: f64) -> Took {
        Took { mean_ms: Figure { value: self.mean_ms.usable() + ms, ..self.mean_ms }, ..self }
    }

    /// Times that stand for the distribution, in milliseconds. Each is as likely as the others.
    pub(crate) fn samples_ms(self) -> impl Iterator<Item = f64> {
        let mean_ms = self.mean_ms.usable();
        let variance = Some(self.variance()).filter(|variance| variance.is_finite()).unwrap_or(0.0);

        places().map(move |place| mean_ms * (variance.sqrt() * normal(place) - variance / 2.0).exp())
    }

    /// The variance of the time's logarithm.
    fn variance(self) -> f64 {
        (self.deviation_ms.max(0.0) / self.mean_ms.usable()).powi(2).ln_1p()
    }

    /// A time that is longer by this factor.
    pub(crate) fn times(self, factor: f64) -> Took {
        let mean_ms = Figure { value: self.mean_ms.usable() * factor, ..self.mean_ms };
        Took { mean_ms, deviation_ms: self.deviation_ms * factor }
    }

    /// How many rows a call reads on average: its own, and that of its attempts. A ramp stands for the distribution of their times.
    pub(crate) fn reading(self, function: &FunctionDef) -> f64 {
        let attempts = f64::from(function.retry.attempts > 1);
        if function.dedupe_before || function.at_most_once || function.batch.is_some() {
            return 1.0 + attempts;
        }
        let over_ms = self.mean_ms.usable() - READ_AFTER_MS as f64 - 0.5;
        (0.5 + over_ms / (3.0 * self.deviation_ms).max(1.0)).clamp(0.0, 1.0) + attempts
    }

    /// How long the slowest of so many takes longer than the average one, in milliseconds.
    pub(crate) fn slowest_ms(self, of: f64) -> f64 {
        self.nth_ms(of, of).max(0.0)
    }

    /// How much longer than the average one the `nth` fastest of so many takes, in milliseconds: less than nothing for the first
    /// ones. Times are as [simulations](jointlambda_runtime::pace) draw them: a few are much longer than most.
    pub(crate) fn nth_ms(self, nth: f64, of: f64) -> f64 {
        let mean_ms = self.mean_ms.usable();
        let variance = self.variance();
        if of.is_nan() || of <= 1.0 || mean_ms <= 0.0 || !variance.is_finite() {
            return 0.0;
        }
        // Where it may be among all times, from the fastest to the slowest, by the part of the runs that have it lower.
        let position = |lower: f64| match nth {
            _ if nth >= of => lower.powf(1.0 / of),
            _ if nth <= 1.0 => 1.0 - (1.0 - lower).powf(1.0 / of),
            _ => {
                let mean = nth / (of + 1.0);
                let deviation = (mean * (1.0 - mean) / (of + 2.0)).sqrt();
                (mean + deviation * normal(lower)).clamp(0.5 / of, 1.0 - 0.5 / of)
            }
        };
        let time = |position: f64| (variance.sqrt() * normal(position)).exp();
        let average: f64 = places().map(time).sum();
        mean_ms * (places().map(position).map(time).sum::<f64>() / average - 1.0)
    }
}

/// Evenly spaced quantiles.
fn places() -> impl Iterator<Item = f64> {
    (0..PLACES).map(|place| (f64::from(place) + 0.5) / f64::from(PLACES))
}

/// How many standard deviations the given quantile of a normal distribution is above the mean (an
/// approximation by Tukey).
fn normal(part: f64) -> f64 {
    (part.powf(0.1349) - (1.0 - part).powf(0.1349)) / 0.1975
}

/// The inputs of a plan. All lists are in the order of the definition.
#[derive(Clone, Debug)]
pub struct Inputs {
    /// The clouds.
    pub clouds: Vec<CloudInput>,
    /// The time of each function on each cloud, with the memory that the workflow declares. It is the time beside the
    /// other calls of its chunk: see [`with_times_alone`](Inputs::with_times_alone).
    pub functions: Vec<Vec<Took>>,
    /// The times of functions with other memory sizes. A plan chooses only among these sizes, because nothing
    /// else says that a function fits into less memory, or gains from more.
    pub resized: BTreeMap<(FunctionIndex, Place), Took>,
    /// The call sites and fan-ins.
    pub nodes: Vec<NodeInput>,
    /// The steps that runs took; empty if unknown.
    pub steps: Vec<Step>,
    /// The size of a run's input, in bytes.
    pub bytes: Figure,
    /// The number of branches of a fan-out, if [`NodeInput::per_run`] is unknown.
    pub branches: f64,
    /// The number of turns of a loop, if that is unknown.
    pub turns: f64,
    /// Whether a process goes on with the next call, where both functions allow it.
    pub fuses: bool,
}

/// A price among others.
type Price = fn(&mut Prices) -> &mut f64;

/// All that clouds charge for, by name.
pub const CHARGES: [(&str, Price); 9] = [
    ("invocations_per_million", |prices| &mut prices.invocations_per_million),
    ("gb_second", |prices| &mut prices.gb_second),
    ("vcpu_second", |prices| &mut prices.vcpu_second),
    ("gpu_gb_second", |prices| &mut prices.gpu_gb_second),
    ("table_writes_per_million", |prices| &mut prices.table_writes_per_million),
    ("table_reads_per_million", |prices| &mut prices.table_reads_per_million),
    ("object_puts_per_million", |prices| &mut prices.object_puts_per_million),
    ("object_gets_per_million", |prices| &mut prices.object_gets_per_million),
    ("egress_gb", |prices| &mut prices.egress_gb),
];

/// What a cloud charges, in US dollars: nothing, if its prices are weights.
fn charged(mut prices: Prices) -> Prices {
    if prices.unit == Unit::Weight {
        CHARGES.iter().for_each(|(_, price)| *price(&mut prices) = 0.0);
    }
    prices
}

/// A batch is taken to be full. The size of a chunk is known if the workflow has it as a literal.
fn assumed_chunk(definition: &Definition, node: NodeIndex) -> f64 {
    let batch = definition.node(node).and_then(|node| definition.function_of(node)?.batch);
    let size = batch.map(|batch| batch.size).or_else(|| written_size(definition.outline, node)?.parse().ok());
    size.map_or(1.0, f64::from)
}

impl Inputs {
    /// Default inputs, before anything is measured or given. `latency(from, to)` returns the latencies of the
    /// cloud `to` for functions on the cloud `from`; `None` stands for a client that starts runs.
    pub fn assumed(definition: &Definition, latency: impl Fn(Option<usize>, usize) -> Latency) -> Self {
        let count = definition.clouds.len();
        let cloud = |to: usize| CloudInput {
            provider: definition.clouds[to].cloud.provider,
            prices: charged(definition.prices_of(to.into(), None)),
            latency_from: (0..count).map(|from| latency(Some(from), to)).collect(),
            latency_from_client: latency(None, to),
        };
        let took = Took { mean_ms: Figure::assumed(TOOK_MS), deviation_ms: 0.0 };
        let node = |node: usize| NodeInput {
            per_run: None,
            bytes: Figure::assumed(BYTES),
            sizes: Vec::new(),
            waits_ms: Figure::assumed(0.0),
            chunk: assumed_chunk(definition, node.into()),
        };
        Inputs {
            clouds: (0..count).map(cloud).collect(),
            functions: vec![vec![took; count]; definition.functions.len()],
            resized: BTreeMap::new(),
            nodes: (0..definition.nodes.len()).map(node).collect(),
            steps: Vec::new(),
            bytes: Figure::assumed(BYTES),
            branches: BRANCHES,
            turns: TURNS,
            fuses: true,
        }
    }

    /// The time of a function at a place. With a memory size that has no figure, it is the time with the
    /// function's own memory.
    pub fn took(&self, function: FunctionIndex, place: Place) -> Took {
        let own = self.functions[usize::from(function)][usize::from(place.cloud)];
        self.resized.get(&(function, place)).copied().unwrap_or(own)
    }

    /// Sets the time of a function at a place. A place with another memory size becomes an option for plans.
    pub fn set_took(&mut self, function: FunctionIndex, place: Place, took: Took) {
        match place.memory_mb {
            Some(_) => _ = self.resized.insert((function, place), took),
            None => self.functions[usize::from(function)][usize::from(place.cloud)] = took,
        }
    }

    /// Fills in unknown times: on clouds without a figure, a function takes the average time of the clouds
    /// with one. If there are only figures for other memory sizes, the estimate is cautious: less memory makes
    /// the function slower in proportion, and more memory does not make it faster.
    pub fn estimate(&mut self, definition: &Definition) {
        for (index, (function, on)) in definition.functions.iter().zip(&mut self.functions).enumerate() {
            let mut known: Vec<Took> =
                on.iter().filter(|took| took.mean_ms.origin < Origin::Estimated).copied().collect();
            if known.is_empty() {
                let resized = self.resized.iter().filter(|((of, _), _)| usize::from(*of) == index);
                known.extend(resized.map(|((_, place), took)| {
                    let times = f64::from(place.resize(function).memory_mb) / f64::from(function.memory_mb);
                    took.times(times.max(1.0))
                }));
            }
            if known.is_empty() {
                continue;
            }
            let mean = |of: fn(&Took) -> f64| known.iter().map(of).sum::<f64>() / known.len() as f64;
            let mean_ms = Figure { value: mean(|took| took.mean_ms.value), origin: Origin::Estimated };
            let estimated = Took { mean_ms, deviation_ms: mean(|took| took.deviation_ms) };
            for took in on.iter_mut().filter(|took| took.mean_ms.origin >= Origin::Estimated) {
                *took = estimated;
            }
        }
    }
}
