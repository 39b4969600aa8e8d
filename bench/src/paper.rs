//! The paper's four workflows with its parameters: as written, as `plan` places them, on one cloud, and with
//! AWS's orchestrators. Also compares each plan with its prediction, and the figures of the paper's
//! evaluation with ours.
//!
//! All runs are on embedded clouds in virtual time, with the paper's latencies: two providers in one city.
//! Functions take the same times on all systems. Those with a model were measured on a CPU, and the others are assumed.

mod chart;
mod figures;
mod modelled;
mod plans;
pub(crate) mod replay;
mod saving;
mod tables;

use std::{path::Path, thread, time::Duration};

use iot_pipeline::{IotPipeline, IotPipelineFlags};
use jointlambda::{Fusion, Workflow};
use jointlambda_local::Sample;
use jointlambda_providers::Provider;
use jointlambda_runtime::definition::Definition;
use modelled::{QuestionAnswering, Value, VideoAnalytics};
use monte_carlo::{MonteCarlo, Simulation, chunked};
use plans::{Ran, Study, Times};
use replay::Stage;

use crate::{
    markdown,
    services::{Service, Shape},
};

/// The runs of each system. Workflows with many branches or much computation get fewer.
const RUNS: usize = 400;
const FEWER_RUNS: usize = 100;
const MILLION: f64 = 1e6;
const WITHOUT_GPU: &str = "planned, without a GPU";
/// The paper's prices for a million writes and a million reads, in USD.
const PAPER_PRICES: (f64, f64) = (1.4269, 0.285);

/// How much faster each model is on the paper's GPU than on a CPU with 4,096 MB, at least and at most. These are the two
/// pairs of latencies in its Figure 1, in milliseconds.
const BERT_ON_GPU: [f64; 2] = [541.0 / 79.0, 1_023.0 / 91.0];
const RESNET_ON_GPU: [f64; 2] = [302.0 / 199.0, 520.0 / 264.0];

const IOT: &Times = &[("record_aws", 20.0, 20.0), ("record_ali", 20.0, 20.0)];
/// The time of a branch of Monte Carlo with 512 MB, in milliseconds, as we read the paper's Figure 17.
const BRANCH_MS: f64 = 43.0;
const MONTE_CARLO: &Times =
    &[("data_map", 20.0, 20.0), ("data_process", BRANCH_MS, BRANCH_MS), ("data_aggregation", 10.0, 10.0)];

/// One of the paper's workflows, with its parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Workload {
    Chain(u32),
    MonteCarlo(u32),
    Questions,
    Video(u32),
}

/// The workloads of the chart, and of the tables in the guide.
const HEADLINE: [Workload; 4] =
    [Workload::Chain(10), Workload::MonteCarlo(32), Workload::Questions, Workload::Video(8)];

/// The runs of a workload on each system.
struct Measured {
    workload: Workload,
    /// As written, with an invocation for each call.
    unfused: Sample,
    /// As written, then the plans, and last on AWS alone. A GPU has the lower of its two speeds.
    plans: Vec<Ran>,
    /// As written, if it has a GPU, with the higher one.
    with_fast_gpu: Option<Sample>,
    /// The example's variant with chunks, if it has one.
    in_chunks: Option<Sample>,
    /// With a simulated orchestrator, which has no queue and no fee, and all functions on AWS.
    central_on_aws: Sample,
    /// What AWS's orchestrators bill it by.
    shape: Shape,
}

impl Measured {
    /// With the paper's placement.
    fn written(&self) -> &Sample {
        &self.plans[0].sample
    }

    /// The cheapest plan without a GPU that is as fast as the paper's placement without one.
    fn planned_without_gpu(&self) -> &Sample {
        let without = self.plans.iter().find(|ran| ran.what == WITHOUT_GPU);
        &without.unwrap_or(&self.plans[1]).sample
    }

    fn on_aws(&self) -> &Sample {
        &self.plans[self.plans.len() - 1].sample
    }

    /// The bill of a million runs by a service, in the examples' region.
    fn by(&self, service: Service) -> f64 {
        service.usd(&self.shape, &MonteCarlo::definition().prices_of(0.into(), None))
    }
}

/// Prints the tables, and writes the chart.
pub(crate) fn show(svg: &Path) {
    let light = [1, 2, 5, 10].map(Workload::Chain).into_iter();
    let light = light.chain([2, 8, 32, 128, 256].map(Workload::MonteCarlo)).chain([Workload::Questions]);
    let all = measure_all(light.chain([4, 8].map(Workload::Video)));

    tables::print_runs(&all);
    for table in comparisons(&all) {
        markdown::print(&table);
    }
    crate::write_chart(svg, &chart::svg(&all));
}

/// The comparisons that [`show`] prints, for the workloads in the guide.
#[cfg(test)]
pub(crate) fn headline_tables() -> Vec<String> {
    comparisons(&measure_all(HEADLINE.into_iter())).concat()
}

fn measure_all(workloads: impl Iterator<Item = Workload>) -> Vec<Measured> {
    thread::scope(|scope| {
        let threads: Vec<_> = workloads.map(|workload| scope.spawn(move || workload.measure())).collect();
        threads.into_iter().map(|thread| thread.join().expect("its runs end")).collect()
    })
}

fn comparisons(all: &[Measured]) -> [Vec<String>; 3] {
    [saving::table(all), figures::table(all), tables::gains(all)]
}

/// The runs of one workload.
fn find(all: &[Measured], workload: Workload) -> &Measured {
    all.iter().find(|one| one.workload == workload).expect("it was measured")
}

impl Workload {
    /// Its name in the tables.
    fn title(self) -> String {
        match self {
            Workload::Chain(length) => format!("IoT chain of {length}"),
            Workload::MonteCarlo(branches) => format!("Monte Carlo of {branches}"),
            Workload::Questions => "Question Answering".to_owned(),
            Workload::Video(chunks) => format!("Video Analytics, {chunks} chunks"),
        }
    }

    fn measure(self) -> Measured {
        let measured = match self {
            Workload::Chain(length) => {
                let input = IotPipelineFlags { length, reading: None }.try_into().expect("it is valid");
                self.measure_as::<IotPipeline>(input, IOT, RUNS)
            }
            Workload::MonteCarlo(branches) => {
                let runs = if branches <= 8 { RUNS } else { FEWER_RUNS };
                let plain = self.measure_as::<MonteCarlo>(simulation(branches), MONTE_CARLO, runs);
                Measured { in_chunks: (branches >= 32).then(|| in_chunks(branches)), ..plain }
            }
            Workload::Questions => self.measure_as::<QuestionAnswering>(
                Value::input("questions"),
                modelled::times("questions"),
                RUNS,
            ),
            Workload::Video(chunks) => {
                let name = format!("video of {chunks}");
                self.measure_as::<VideoAnalytics>(
                    (Value::input(&name), chunks),
                    modelled::times(&name),
                    FEWER_RUNS,
                )
            }
        };
        eprintln!("measured: {}", self.title());
        measured
    }

    fn measure_as<W: Workflow<Input: Clone>>(
        self,
        input: W::Input,
        times: &'static Times,
        runs: usize,
    ) -> Measured {
        let (mut study, stages) = (Study::<W>::of(input, times, runs), self.stages());
        let mut plans = study.plans();
        let central_on_aws = study.central(&plans.last().expect("there are plans").plan, &stages);
        let duration = Duration::from_secs_f64(central_on_aws.mean_ms() / 1e3);
        let shape = Shape { duration, ..study.shape(&stages) };

        let with_fast_gpu = self.gpu_speeds().map(|[_, most]| study.with_gpu(most).written(Fusion::On));
        if let Some([least, _]) = self.gpu_speeds() {
            study = study.with_gpu(least);
            let without = [Ran { what: WITHOUT_GPU, ..plans[1].clone() }, plans.remove(plans.len() - 1)];
            plans = study.plans().into_iter().chain(without).collect();
        }

        Measured {
            workload: self,
            unfused: study.written(Fusion::Off),
            plans,
            with_fast_gpu,
            in_chunks: None,
            central_on_aws,
            shape,
        }
    }

    /// The speeds of the GPU, if the paper's placement has one. AWS has none.
    fn gpu_speeds(self) -> Option<[f64; 2]> {
        match self {
            Workload::Questions => Some(BERT_ON_GPU),
            Workload::Video(_) => Some(RESNET_ON_GPU),
            Workload::Chain(_) | Workload::MonteCarlo(_) => None,
        }
    }

    /// Its calls, as a central orchestrator is told them.
    fn stages(self) -> Vec<Stage> {
        let stage = |branches, functions| Stage { branches, functions };
        match self {
            Workload::Chain(length) => {
                let both = [stage(1, &["record_aws"]), stage(1, &["record_ali"])];
                both.into_iter().cycle().take(length as usize).collect()
            }
            Workload::MonteCarlo(branches) => {
                vec![
                    stage(1, &["data_map"]),
                    stage(branches, &["data_process"]),
                    stage(1, &["data_aggregation"]),
                ]
            }
            Workload::Questions => vec![stage(1, &["document_sort", "answer"])],
            Workload::Video(chunks) => {
                vec![
                    stage(1, &["split"]),
                    stage(chunks, &["extract", "image_process"]),
                    stage(1, &["recognise"]),
                ]
            }
        }
    }
}

fn simulation(branches: u32) -> Simulation {
    Simulation { draws: 1_000, branches, seed: 1 }
}

/// Runs Monte Carlo in chunks. A branch computes as much as in the plain workflow, on its share of the processors.
fn in_chunks(branches: u32) -> Sample {
    // One call uses at most one processor.
    let processors = |definition: &Definition| {
        let function = definition.functions.iter().find(|function| function.name == "data_process");
        let memory_mb = function.expect("both workflows have it").memory_mb;
        (f64::from(Provider::AWS.limits().cpu_milli(memory_mb, 0)) / 1e3).min(1.0)
    };
    let alone_ms = BRANCH_MS * processors(MonteCarlo::definition())
        / processors(chunked::MonteCarloInChunks::definition());

    let mut times = MONTE_CARLO.to_vec();
    times[1] = ("data_process", alone_ms, alone_ms);

    let study = Study::<chunked::MonteCarloInChunks>::of(simulation(branches), Vec::leak(times), FEWER_RUNS);
    study.in_chunks(branches)
}

/// The writes and reads of a run.
fn operations(sample: &Sample) -> (f64, f64) {
    let runs = sample.times_ms.len() as f64;
    let total = sample.usage.total().expect("there is a cloud");
    ((total.table_creates + total.table_arrives) as f64 / runs, total.table_gets as f64 / runs)
}

/// The cost of a million runs in USD, with the paper's prices for tables. Only the items that `counts` accepts
/// are added.
fn at_paper_prices(sample: &Sample, counts: impl Fn(&str) -> bool) -> f64 {
    let cost = sample.usage.cost_at(|cloud| {
        let mut prices = cloud.prices();
        (prices.table_writes_per_million, prices.table_reads_per_million) = PAPER_PRICES;
        prices
    });
    let usd: f64 = cost.items.iter().filter(|item| counts(item.what)).map(|item| item.usd).sum();
    usd * MILLION / sample.times_ms.len() as f64
}
