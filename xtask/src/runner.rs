//! Runs suites step by step, and sums up what each step has cost and which steps have failed.

use std::{fs, time::Instant};

use anyhow::{Context as _, Result, ensure};

use crate::{
    command::{Command, export_of_path, target},
    install,
    suites::{Sample, Step, Suite},
};

/// Linux counts CPU time in hundredths of a second.
const TICKS_PER_SECOND: u64 = 100;

/// Runs all suites, even after one of them has failed. A suite that lacks a tool has failed.
pub(crate) fn run(suites: &[&Suite], sample: Sample) -> Result<()> {
    eprintln!("$ {}", export_of_path());

    let mut summary = Summary::default();
    for suite in suites {
        run_suite(suite, sample, &mut summary);
    }

    eprintln!("\n{:>8} {:>8}", "CPU s", "s");
    for line in summary.costs.iter().chain(&summary.errors) {
        eprintln!("{line}");
    }

    let Sample { seed, one_in } = sample;
    summary.failed.dedup();
    ensure!(
        summary.failed.is_empty(),
        "some tests have failed; repeat them with `cargo xtask test --seed {seed} --sample {one_in} {}`",
        summary.failed.join(" ")
    );
    Ok(())
}

fn run_suite(suite: &Suite, sample: Sample, summary: &mut Summary) {
    if !summary.measure(suite, "its tools", || install::in_target(suite)) {
        return;
    }

    for step in (suite.steps)(sample) {
        let has_passed = summary.measure(suite, &step.name, || run_step(&step));

        // Otherwise the next steps would test the binaries of an earlier build.
        if !has_passed && step.is_build {
            return;
        }
    }
}

fn run_step(step: &Step) -> Result<()> {
    match step.least_schedules {
        Some(least) => count_schedules(step.command.clone(), least),
        None => step.command.run(),
    }
}

/// Runs tests that search through fault schedules, and checks that no mistake in a search has thinned them out.
fn count_schedules(tests: Command, least: u64) -> Result<()> {
    // Each test is a process of its own, so each search appends its count to this file.
    let file = target("tmp/schedules");
    fs::create_dir_all(target("tmp"))?;
    fs::write(&file, "")?;
    tests.env("JOINTLAMBDA_TALLY", &file).run()?;

    let counts = fs::read_to_string(&file)?;
    let tried: u64 = counts.lines().map(str::parse::<u64>).sum::<Result<_, _>>().context("a bad count")?;
    eprintln!("{tried} fault schedules were tried");
    ensure!(tried >= least, "only {tried} fault schedules were tried, of at least {least}");
    Ok(())
}

#[derive(Default)]
struct Summary {
    costs: Vec<String>,
    errors: Vec<String>,
    failed: Vec<&'static str>,
}

impl Summary {
    /// Does a piece of a suite's work, and records its cost and its error. Returns whether the work has succeeded.
    fn measure(&mut self, suite: &Suite, name: &str, work: impl FnOnce() -> Result<()>) -> bool {
        let name = format!("{}: {name}", suite.name);
        eprintln!("\n== {name}");

        let began = Instant::now();
        let cpu_before = cpu_seconds_of_children();
        let outcome = work();

        let cpu =
            cpu_seconds_of_children().zip(cpu_before).map(|(after, before)| (after - before).to_string());
        self.costs.push(format!("{:>8} {:>8}  {name}", cpu.unwrap_or_default(), began.elapsed().as_secs()));

        let Err(error) = outcome else { return true };
        self.errors.push(format!("FAILED  {name}: {error:#}"));
        self.failed.push(suite.name);
        false
    }
}

/// The CPU time of all commands that have ended. Only Linux has this file.
fn cpu_seconds_of_children() -> Option<u64> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;

    // `cutime` and `cstime` are the 14th and the 15th field after the program's name: see proc_pid_stat(5).
    let fields = stat.rsplit_once(')')?.1.split_whitespace().skip(13).take(2);
    let ticks: u64 = fields.map(|field| field.parse::<u64>().ok()).sum::<Option<_>>()?;
    Some(ticks / TICKS_PER_SECOND)
}
