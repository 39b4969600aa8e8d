//! Tests jointlambda with random workflows from a grammar of ordinary Rust. If rustc accepts a program as
//! plain functions, then its distributed run must give the same result, or jointlambda must refuse it with a
//! message of its own. The oracle is the same source without the macros.
//!
//! Each accepted program is then tried again as a *guest*: see [`Setting::Guest`].
//!
//! `PROGRAMS=50000 cargo xtask test programs` writes more than the usual 1,000 programs, and `JOINTLAMBDA_SEED=…`
//! others. `FORMS=5` writes shorter ones, so that the table of suspects can separate the causes. Each program
//! that differs is written to its own file at once. The first `TOLD=3` are made smaller at the end.
//!
//! `CRATES=…/target/heavy/build` tests the macros of another version with known faults. This package's library
//! must have been built there.

mod advice;
mod batch;
mod everyday;
mod grammar;
mod report;
mod rustc;
mod shrink;

use std::{
    collections::BTreeSet,
    fs,
    io::Write as _,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Instant,
};

use batch::{Fate, judge};
use grammar::{Setting, Written};
use report::Report;

/// How many programs are in one executable. Short programs come in larger batches, because each executable
/// compiles the code for the types again.
fn batch(forms: usize) -> u64 {
    (2400 / forms.max(1) as u64).clamp(100, 400)
}

fn number(variable: &str, usual: u64) -> u64 {
    jointlambda_test_support::number(variable).unwrap_or(usual)
}

/// Prints even if the test's output is captured: the test takes minutes, and its report is worth reading.
fn say(what: std::fmt::Arguments<'_>) {
    _ = writeln!(std::io::stdout(), "{what}");
}

#[test]
fn workflows_written_at_random_give_what_the_plain_function_gives() {
    // With fewer than 200, chance would decide the shares that the last assertions ask for.
    let programs = number("PROGRAMS", (1000 / number("JOINTLAMBDA_SAMPLE", 1).max(1)).max(200));
    let (seed, forms) = (jointlambda_test_support::seed(), number("FORMS", 24) as usize);
    let (next, report, begun) = (AtomicU64::new(0), Mutex::new(Report::default()), Instant::now());
    let work = |worker: usize| {
        loop {
            let first = next.fetch_add(batch(forms), Relaxed);
            if first >= programs {
                return;
            }
            let last = programs.min(first + batch(forms));
            let written: Vec<Written> =
                (first..last).map(|one| Written::new(seed * 1_000_000 + one, forms)).collect();
            let fates = judge(&format!("batch{worker}"), &written);

            let accepted = written.iter().zip(&fates).filter(|(_, fate)| **fate == Fate::Same);
            let guests = Vec::from_iter(
                accepted.map(|(program, _)| Written { setting: Setting::Guest, ..program.clone() }),
            );
            let of_guests = judge(&format!("guests{worker}"), &guests);

            let mut report = report.lock().unwrap_or_else(PoisonError::into_inner);
            for (program, fate) in written.iter().chain(&guests).zip(fates.into_iter().chain(of_guests)) {
                if fate.is_wrong() {
                    keep(program, &fate);
                }
                report.add(program, fate);
            }
            let (all, wrong, seconds) = (report.all(), report.wrong.len(), begun.elapsed().as_secs());
            say(format_args!("{all} of {programs} workflows after {seconds} s, {wrong} of them wrong"));
        }
    };
    let workers = std::thread::available_parallelism().map_or(2, usize::from).min(8);
    std::thread::scope(|scope| {
        for worker in 0..workers {
            scope.spawn(move || work(worker));
        }
    });
    let report = report.into_inner().unwrap_or_else(PoisonError::into_inner);
    say(format_args!("{report}"));
    let wrong = report.wrong.iter().take(number("TOLD", 3) as usize);
    let wrong: Vec<String> = wrong.map(|(program, fate)| shrink::told(program, fate)).collect();
    assert!(
        report.wrong.is_empty(),
        "{} programs differ. The first:\n{}",
        report.wrong.len(),
        wrong.join("\n")
    );
    assert!(report.tried() * 10 >= report.all() * 9, "rustc takes only {} as plain Rust", report.tried());
    let accepted = report.count(|fate| matches!(fate, Fate::Same));
    assert!(accepted * 10 >= report.tried() * 6, "only {accepted} of {} are accepted", report.tried());
    assert!(
        report.guests * 10 >= accepted * 8,
        "only {} of {accepted} are plain Rust as guests",
        report.guests
    );
}

/// Writes a program that differs to a file.
fn keep(program: &Written, fate: &Fate) {
    let file = rustc::folder().join(format!("wrong_{}.rs", program.name));
    let text = grammar::module_in(program.setting, &program.name, &program.body, program.returns, true);
    let uses: BTreeSet<&str> = program.uses.iter().map(|(production, _)| *production).collect();
    _ = fs::write(&file, format!("// {fate:?}\n// {uses:?}\n{text}"));
    say(format_args!("{} is wrong: {}", program.name, file.display()));
}
