//! Finds plans by quantiles. Averages add up along a run, but quantiles do not. So embedded clouds run the plans
//! in virtual time, from the cheapest on, until one meets the deadline often enough. They use the real protocol, and functions
//! that take as long as was measured.

use std::{error::Error, str::FromStr};

use jointlambda_local::{
    Sample, Takes,
    embedded::{Embedded, config_of},
    virtual_time,
};
use jointlambda_plan::{Front, Inputs, Plan};
use jointlambda_runtime::{
    Fusion,
    definition::{CloudIndex, Definition},
    runtime::Options,
    untyped::{AnyInput, AnyWorkflow},
};

use super::{latencies::Latencies, picture::time};
use crate::exit::Trouble;

/// How many plans are run, starting with the cheapest.
const PLANS: usize = 50;
/// The confidence that the deadline holds: the 95 % quantile of the normal distribution.
const SURE: f64 = 1.645;

/// A fraction of all runs, such as `p95`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Quantile(f64);

impl FromStr for Quantile {
    type Err = Box<dyn Error + Send + Sync>;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let percent = text.strip_prefix('p').and_then(|number| number.parse::<f64>().ok());
        let percent = percent.filter(|percent| (1.0..100.0).contains(percent));
        percent.map(|percent| Quantile(percent / 100.0)).ok_or_else(|| "write `p50`, `p95` or `p99`".into())
    }
}

impl Quantile {
    /// How many runs a plan needs, so that about 50 of them are above the quantile.
    fn runs(self) -> usize {
        (50.0 / (1.0 - self.0)).round() as usize
    }

    /// The time that this fraction of the runs did not exceed, and an upper bound for it with 95 %
    /// confidence.
    pub(super) fn of(self, sample: &Sample) -> (u64, u64) {
        let count = sample.times_ms.len() as f64;
        let above = SURE * (self.0 * (1.0 - self.0) / count).sqrt();
        (sample.quantile_ms(self.0), sample.quantile_ms((self.0 + above).min(1.0)))
    }
}

/// A plan that was run.
pub(super) struct Simulated<'f> {
    pub(super) plan: &'f Plan,
    pub(super) sample: Sample,
    /// How many plans were run up to this one.
    pub(super) tried: usize,
}

/// The facts that are needed to run plans.
pub(super) struct Simulation<'s> {
    pub(super) workflow: AnyWorkflow,
    /// The workflow's own placement, with the `state` of the settings.
    pub(super) definition: &'static Definition,
    pub(super) inputs: &'s Inputs,
    pub(super) latencies: &'s Latencies,
    /// Makes the input of a run.
    pub(super) input: &'s dyn Fn() -> Result<AnyInput, Trouble>,
}

impl Simulation<'_> {
    /// The cheapest plan that meets the deadline in the given fraction of its runs.
    pub(super) fn cheapest<'f>(
        &self,
        front: &'f Front,
        quantile: Quantile,
        deadline_ms: f64,
    ) -> Result<Simulated<'f>, Trouble> {
        // If the average is above the deadline, too many runs are.
        let plans = front.plans.iter().rev().filter(|plan| plan.at.time_ms() <= deadline_ms).take(PLANS);
        let mut least = f64::INFINITY;
        for (index, plan) in plans.enumerate() {
            let sample = self.run(plan, quantile.runs())?;
            let (_, surely_ms) = quantile.of(&sample);
            if surely_ms as f64 <= deadline_ms {
                return Ok(Simulated { plan, sample, tried: index + 1 });
            }
            least = least.min(surely_ms as f64);
        }
        let why = match least.is_finite() {
            true => format!("the best of those that were tried takes {}", time(least)),
            false => format!("the fastest takes {} on average", time(front.plans[0].at.time_ms())),
        };
        Err(Trouble::new(format!("no plan keeps {} in this part of its runs: {why}", time(deadline_ms))))
    }

    fn run(&self, plan: &Plan, runs: usize) -> Result<Sample, Trouble> {
        let placed =
            self.definition.placed(&plan.placement(self.definition)).map_err(|error| Trouble::of(&error))?;
        let mut config = config_of(placed);
        self.latencies.apply(&mut config);

        // Embedded clouds bill the smallest card with enough memory, which must be that of the settings.
        for (cloud, input) in config.clouds.iter_mut().zip(&self.inputs.clouds) {
            for function in cloud.functions.iter_mut().flatten().filter(|function| function.gpu_gb > 0) {
                function.gpu_gb = input.prices.gpu_card.map_or(function.gpu_gb, |card| card.memory_gb);
            }
        }

        let inputs = (0..=runs).map(|_| (self.input)()).collect::<Result<Vec<_>, _>>()?;
        let times = plan.times(self.workflow.definition, self.inputs);
        let takes = move |name: &str, cloud: CloudIndex| {
            let took = times.get(name).and_then(|on| on.get(usize::from(cloud)));
            took.map_or(Takes::default(), |took| Takes {
                mean_ms: took.mean_ms.value,
                deviation_ms: took.deviation_ms,
            })
        };
        let fusion = if self.inputs.fuses { Fusion::On } else { Fusion::Off };
        let options = Options::default().placed(placed).fusion(fusion).pace(Takes::pace(0, takes));
        virtual_time(0, async {
            let clouds = Embedded::of(self.workflow, config, options).map_err(|error| Trouble::of(&error))?;
            clouds.sample_any(inputs, 0).await.map_err(|error| {
                Trouble::of(&error)
                    .hint("`--quantile` runs the workflow's functions with the input, in this process")
            })
        })
    }
}
