//! Compares jointlambda on Lambda with AWS's durable SDK, and with a bare function. `../run` builds all three, and calls this
//! with the paths of their binaries.
//!
//! Nothing here runs on AWS. So this reports only what carries over from an emulator: size, CPU time, memory, requests, round
//! trips and billable units.

mod bill;
mod checkpoints;
mod instance;
mod lockstep;
mod platform;
mod systems;
#[path = "../workflows.rs"]
mod workflows;

use std::{env, fs, io::Write as _, path::Path, process::ExitCode, time::Duration};

use flate2::{Compression, write::DeflateEncoder};

use systems::{Bench, Binaries, Shape, System};

/// The size of the values in all measurements but the bill.
const VALUE_BYTES: usize = 1_000;
/// The sizes of the values in the bill.
const BILLED_BYTES: [usize; 3] = [4, VALUE_BYTES, 10_000];
const COLD_STARTS: usize = 31;
/// In each round, each system gets new instances, warms them, and makes [`WARM_RUNS`] runs.
const ROUNDS: usize = 5;
const WARM_RUNS: usize = 20;

fn main() -> ExitCode {
    let Ok([jointlambda, durable, floor]) =
        <[_; 3]>::try_from(Vec::from_iter(env::args_os().skip(1).map(Into::into)))
    else {
        eprintln!("error: give the binaries of jointlambda, of the durable SDK and of the floor");
        return ExitCode::FAILURE;
    };

    let bench = Bench::new(Binaries { jointlambda, durable, floor });
    print_costs_of_a_process(&bench);
    print_costs_of_a_run(&bench);
    ExitCode::SUCCESS
}

/// The figures of one system. The systems take turns, so that a busy machine slows all of them alike.
#[derive(Default)]
struct Samples {
    cold_ms: Vec<f64>,
    step_ms: Vec<f64>,
    peak_mb: Vec<f64>,
}

fn print_costs_of_a_process(bench: &Bench) {
    let mut all = System::ALL.map(|system| (system, Samples::default()));

    eprintln!("measuring {COLD_STARTS} cold starts of each system");
    for _ in 0..COLD_STARTS {
        for (system, samples) in &mut all {
            samples.cold_ms.push(milliseconds(bench.cold_start(*system, VALUE_BYTES)));
        }
    }

    for round in 1..=ROUNDS {
        eprintln!("measuring warm steps, round {round} of {ROUNDS}");
        for (system, samples) in &mut all {
            bench.warm(*system, Shape::Chain);

            let runs =
                (0..WARM_RUNS).filter_map(|_| bench.cpu_of_warm_run(*system, Shape::Chain, VALUE_BYTES));
            samples.step_ms.extend(runs.map(|cpu| milliseconds(cpu) / f64::from(Shape::Chain.count())));
            samples.peak_mb.push(megabytes(bench.peak_bytes()));
        }
    }

    println!(
        "| system | binary, MB | zipped | CPU ms from a cold start to the first stored result | CPU ms of a warm step | peak memory, MB |"
    );
    println!("|---|---|---|---|---|---|");
    for (system, samples) in all {
        let [size, zipped] = sizes(bench.binary(system)).map(megabytes);
        let [cold, step, peak] = [samples.cold_ms, samples.step_ms, samples.peak_mb].map(median);
        println!("| {} | {size:.1} | {zipped:.1} | {cold:.2} | {step:.3} | {peak:.1} |", system.name());
    }
}

fn print_costs_of_a_run(bench: &Bench) {
    let [small, medium, large] = BILLED_BYTES;
    println!(
        "\n| run | system | requests | round trips | billed units | a million runs, with values of {small} bytes | {medium} | {large} |"
    );
    println!("|---|---|---|---|---|---|---|---|");

    for shape in [Shape::Chain, Shape::Map] {
        for system in System::ALL.into_iter().filter(|system| system.has(shape)) {
            bench.warm(system, shape);

            let bills = BILLED_BYTES.map(|bytes| bench.bill_of_warm_run(system, shape, bytes));
            let round_trips = bench.round_trips(system, shape, VALUE_BYTES);

            let usual = &bills[1];
            let dollars = bills.each_ref().map(|bill| format!("${:.2}", bill.usd_per_million())).join(" | ");
            println!(
                "| {} | {} | {} | {round_trips} | {usual} | {dollars} |",
                shape.name(),
                system.name(),
                usual.requests
            );
        }
    }
}

/// The size of a binary, and its size in a zip file.
fn sizes(binary: &Path) -> [u64; 2] {
    let bytes = fs::read(binary).expect("the binary has run");

    let mut zipped = DeflateEncoder::new(Vec::new(), Compression::default());
    zipped.write_all(&bytes).expect("memory can be written");
    [bytes.len(), zipped.finish().expect("memory can be written").len()].map(|len| len as u64)
}

fn median(mut samples: Vec<f64>) -> f64 {
    samples.sort_by(f64::total_cmp);
    samples[samples.len() / 2]
}

fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

fn megabytes(bytes: u64) -> f64 {
    bytes as f64 / 1e6
}
