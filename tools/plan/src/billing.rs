//! What the time of a function costs, in US dollars.
//!
//! An instance with a GPU is billed in whole seconds, and such prices do not add up. So its whole execution is billed
//! with the call, and its waits for the protocol cost nothing more.
//!
//! That bill is averaged over the distribution of the call's times. `base/providers/src/bill.rs` prices an execution, also for
//! the meter and the web UI.

use jointlambda_providers::Instance;
use jointlambda_runtime::definition::FunctionDef;

use crate::{
    inputs::{CloudInput, Latency, Took},
    steps::Batch,
};

/// The execution of a call.
pub(crate) struct Execution {
    pub(crate) function: FunctionDef,
    pub(crate) took: Took,
    pub(crate) batch: Option<Batch>,
    pub(crate) line: InLine,
}

/// The part of a call in its line. A line is one execution, and so is rounded once.
#[derive(Clone, Copy)]
pub(crate) struct InLine {
    /// The share of the calls that begin an execution.
    pub(crate) first: f64,
    /// How long the calls take that follow it in its line, in milliseconds.
    pub(crate) rest_ms: f64,
}

impl InLine {
    pub(crate) const ALONE: InLine = InLine { first: 1.0, rest_ms: 0.0 };
}

impl Execution {
    /// The cost of its time on a cloud, whose own services have this latency. For a batch, it is the share of one call.
    pub(crate) fn usd(&self, cloud: &CloudInput, latency: Latency) -> f64 {
        let instance = instance(cloud, &self.function);
        let mean_ms = self.took.mean_ms.usable();
        let protocol_ms = latency.table_ms + latency.invoke_ms;

        // The average of the rounded times, if the function takes `more_ms` longer.
        let rounded_ms = |more_ms: f64| {
            let all: Vec<_> =
                self.took.samples_ms().map(|ms| instance.billed_ms(ms + more_ms + protocol_ms)).collect();
            all.iter().sum::<f64>() / all.len() as f64
        };

        let billed_ms = match self.batch {
            None if !is_rounded(instance) => mean_ms,
            // Each call pays for its own time, and the first one also for the rounding.
            None => mean_ms + self.line.first * (rounded_ms(self.line.rest_ms) - self.line.rest_ms - mean_ms),
            Some(batch) if !is_rounded(instance) => (batch.wait_ms + mean_ms) / batch.calls,
            Some(Batch { calls, full, wait_ms }) => {
                let full_ms = instance.billed_ms(wait_ms + latency.table_ms) + rounded_ms(0.0);
                (full * full_ms + (1.0 - full) * rounded_ms(wait_ms)) / calls
            }
        };
        held(cloud, &self.function, billed_ms)
    }
}

/// The cost of waiting for a request during `ms`.
pub(crate) fn waits(cloud: &CloudInput, function: &FunctionDef, ms: f64) -> f64 {
    if is_rounded(instance(cloud, function)) { 0.0 } else { held(cloud, function, ms) }
}

/// The cost of holding an instance for `ms`, without rounding.
fn held(cloud: &CloudInput, function: &FunctionDef, ms: f64) -> f64 {
    instance(cloud, function).held_for(ms).price(&cloud.prices)
}

/// The extra cost of two calls that share a process, which has the memory of the larger one. Each call comes
/// with its time.
pub(crate) fn held_together(cloud: &CloudInput, calls: [(&FunctionDef, f64); 2]) -> f64 {
    let memory_mb = calls[0].0.memory_mb.max(calls[1].0.memory_mb);
    let more = |(function, ms): (&FunctionDef, f64)| {
        held(cloud, &FunctionDef { memory_mb, ..*function }, ms) - held(cloud, function, ms)
    };
    calls.into_iter().map(more).sum::<f64>().max(0.0)
}

/// Whether it is billed in steps of more than a millisecond.
fn is_rounded(instance: Instance) -> bool {
    instance.step_ms > 1.0
}

pub(crate) fn instance(cloud: &CloudInput, function: &FunctionDef) -> Instance {
    Instance::new(cloud.provider, &cloud.prices, &function.needs())
}
