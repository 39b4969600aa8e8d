//! The runs of each workload on each system, and what planning gains.

use jointlambda_local::Sample;

use super::{MILLION, Measured, at_paper_prices, operations, plans::Off};
use crate::markdown;

/// Prints the runs, and the errors of their predictions.
pub(super) fn print_runs(all: &[Measured]) {
    println!(
        "| workflow | by | p50 | p95 | mean | a million runs | at the paper's prices | writes, reads | bytes across | \
         error of the prediction: mean, p95, price |\n|---|---|---|---|---|---|---|---|---|---|"
    );
    for Measured { workload, unfused, plans, in_chunks, central_on_aws, .. } in all {
        line(&workload.title(), "as written, unfused", unfused, None);
        plans.iter().for_each(|one| line("", one.what, &one.sample, Some(one.off())));
        in_chunks.iter().for_each(|sample| line("", "in chunks, on AWS", sample, None));
        line("", "an orchestrator without a fee, on AWS alone", central_on_aws, None);
    }
    let errors = all.iter().flat_map(|one| &one.plans).map(|one| one.off());
    let Off { mean_time, p95, price } = errors.fold(Off::default(), Off::or);
    let [mean_time, p95, price] = [mean_time, p95, price].map(|off| off.abs() * 100.0);
    println!(
        "\nPredictions are off by up to {mean_time:.1} % (mean time), {p95:.1} % (p95) and {price:.1} % (price).\n"
    );
}

/// The planned runs as a fraction of other systems' runs.
pub(super) fn gains(all: &[Measured]) -> Vec<String> {
    let mut rows = Vec::new();
    for Measured { workload, plans, .. } in all {
        let [written, planned, .., on_aws] = &plans[..] else { panic!("there are several plans") };
        let (mean_ms, usd) = (planned.sample.mean_ms(), planned.sample.usd());
        let others = [&written.sample, &on_aws.sample];
        let [written, on_aws] = others
            .map(|other| format!("{:.2} time, {:.2} cost", mean_ms / other.mean_ms(), usd / other.usd()));
        rows.push(format!("| {} | {written} | {on_aws} |", workload.title()));
    }
    markdown::table("| workflow | the plan ÷ the paper's placement | the plan ÷ AWS alone |", rows)
}

fn line(title: &str, by: &str, sample: &Sample, off: Option<Off>) {
    let (writes, reads) = operations(sample);
    let across: u64 = sample.usage.clouds.iter().map(|cloud| cloud.egress_bytes).sum();
    let off = off.map_or(String::new(), |Off { mean_time, p95, price }| {
        format!("{:+.1}, {:+.1}, {:+.1} %", mean_time * 100.0, p95 * 100.0, price * 100.0)
    });
    println!(
        "| {title} | {by} | {} ms | {} ms | {:.0} ms | ${:.2} | ${:.2} | {writes:.0}, {reads:.0} | {} | {off} |",
        sample.quantile_ms(0.5),
        sample.quantile_ms(0.95),
        sample.mean_ms(),
        sample.usd() * MILLION,
        at_paper_prices(sample, |_| true),
        across / sample.times_ms.len() as u64,
    );
}
