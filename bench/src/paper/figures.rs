//! Each figure of the paper's evaluation (arXiv 2505.21899 v3) beside ours, with the paper's placement.

use iot_pipeline::{Chain, IotPipeline, IotPipelineFlags};
use jointlambda::{Embedded, Options, Workflow};
use jointlambda_local::{Config, Sample, virtual_time};

use jointlambda_runtime::definition::{CloudIndex, Definition, FunctionDef};
use monte_carlo::MonteCarlo;

use super::{MILLION, Measured, Workload, at_paper_prices, find, operations, plans::config, simulation};
use crate::markdown;

/// Each figure is better if it is smaller.
pub(super) fn table(all: &[Measured]) -> Vec<String> {
    let monte_carlo = find(all, Workload::MonteCarlo(32));
    let plain_usd = at_paper_prices(monte_carlo.written(), |_| true);
    let chunks_usd = at_paper_prices(monte_carlo.in_chunks.as_ref().expect("it has chunks"), |_| true);
    let (extra_ms, extra_usd) = failover();

    let mut rows = vec![
        with_gpu(find(all, Workload::Questions), "0.30"),
        with_gpu(find(all, Workload::Video(8)), "0.57 to 0.79"),
        format!(
            "| Monte Carlo of 32: a million runs, at the paper's prices for tables | $297 | ${plain_usd:.2} |"
        ),
        format!("| the same in the cheapest setup | $28.24 | ${chunks_usd:.2} |"),
        table_operations(find(all, Workload::Chain(10)), 50),
        table_operations(monte_carlo, 302),
        format!("| extra time of a call that fails over | 78 ms | {extra_ms:.0} ms |"),
        format!("| extra cost of a million such calls | $0.50 | ${extra_usd:.2} |"),
    ];
    rows.extend(inside_functions());
    markdown::table("| figure; less is better | the paper | jointlambda |", rows)
}

/// Compares the number of a run's writes and reads.
fn table_operations(measured: &Measured, theirs: u32) -> String {
    let (writes, reads) = operations(measured.written());
    format!("| {}: table operations | {theirs} | {:.0} |", measured.workload.title(), writes + reads)
}

/// Compares the time of a workflow with a GPU to that of an orchestrator on AWS, which has none. Ours is a range, which
/// follows from the two speeds of the GPU.
fn with_gpu(measured: &Measured, theirs: &str) -> String {
    let p95 = |sample: &Sample| sample.quantile_ms(0.95) as f64;
    let ours = [measured.with_fast_gpu.as_ref().expect("it has a GPU"), measured.written()];
    let [least, most] = ours.map(|ours| p95(ours) / p95(&measured.central_on_aws));

    format!(
        "| {}: time with a GPU ÷ that of a central orchestrator | {theirs} | {least:.2} to {most:.2} |",
        measured.workload.title()
    )
}

/// Compares how long functions that do nothing run: the time of the protocol.
fn inside_functions() -> [String; 3] {
    let chain = IotPipelineFlags { length: 10, reading: None }.try_into().expect("it is valid");
    let call_ms = busy_ms::<IotPipeline>(chain, "record_aws");
    let start_ms = busy_ms::<MonteCarlo>(simulation(32), "data_map");
    let branch_ms = busy_ms::<MonteCarlo>(simulation(32), "data_process");

    [
        format!("| overhead of a call in a chain | 64 ms | {call_ms:.0} ms |"),
        format!("| overhead of a function that starts 32 branches | 100 ms | {start_ms:.0} ms |"),
        // Its Figure 17 probably has 52 ms of checkpoints, and 22 ms of coordination.
        format!("| overhead of a branch | 74 ms | {branch_ms:.0} ms |"),
    ]
}

/// The mean time of a function's executions in a run on warm instances, in milliseconds.
fn busy_ms<W: Workflow<Input: Clone>>(input: W::Input, function: &str) -> f64 {
    virtual_time(1, async {
        let config = Config { timeline_spans: 1_000, ..config::<W>(W::definition()) };
        let clouds = Embedded::<W>::new(config, Options::default()).expect("the clouds open");
        clouds.run("cold", input.clone()).await.expect("the run ends");
        clouds.clouds().idle().await;
        let before = clouds.clouds().timeline().spans.len();
        clouds.run("warm", input).await.expect("the run ends");
        clouds.clouds().idle().await;
        let spans = clouds.clouds().timeline().spans.split_off(before);
        let own: Vec<_> = spans.iter().filter(|span| &*span.function == function).collect();
        own.iter().map(|span| span.end_us - span.start_us).sum::<u64>() as f64 / 1e3 / own.len() as f64
    })
}

/// The extra milliseconds of a call that fails over, and the extra USD of a million. It is the second call of a
/// chain of three, so it still commits to its own cloud's table.
fn failover() -> (f64, f64) {
    let input: Chain = IotPipelineFlags { length: 3, reading: None }.try_into().expect("it is valid");
    let own = IotPipeline::definition();
    let functions = own.functions.iter().map(|function| match function.on {
        CloudIndex(0) => FunctionDef { ..*function },
        _ => FunctionDef { failover: &[CloudIndex(0)], ..*function },
    });
    let definition = &*Box::leak(Box::new(Definition { functions: Vec::leak(functions.collect()), ..*own }));
    let second_run = |is_down: bool| {
        virtual_time(1, async {
            let options = Options::default().placed(definition);
            let clouds = Embedded::<IotPipeline>::new(config::<IotPipeline>(definition), options)
                .expect("the clouds open");
            clouds.clouds().set_available(1, !is_down);
            // The first run starts the instances. One refusal does not open the circuit breaker.
            let sample = clouds.sample([input.clone(), input.clone()], 0).await.expect("the runs end");
            (sample.mean_ms(), sample.usd() * MILLION)
        })
    };
    let ((down_ms, down_usd), (up_ms, up_usd)) = (second_run(true), second_run(false));
    (down_ms - up_ms, down_usd - up_usd)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_call_that_fails_over_takes_longer_by_less_than_the_papers() {
        let (extra_ms, _) = super::failover();
        assert!(0.0 < extra_ms && extra_ms < 78.0, "{extra_ms} ms of virtual time");
    }
}
