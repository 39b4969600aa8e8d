//! Mutants that use a wrong clock.

use crate::{
    many_faults::chain::Chain,
    process_clocks::{Off, TimeSource, WrongClocks, ends_well},
};

#[test]
fn every_mutant_that_decides_by_a_clock_that_is_off_is_killed() {
    const AHEAD: i64 = 9 * 24 * 3_600_000;
    let process = Off { process: AHEAD, tables: [0, 0] };
    let one_table = Off { process: 0, tables: [0, AHEAD] };
    for (mutant, wrong_clocks, off, time_source, noticed) in [
        ("a process drops events", WrongClocks::Functions, process, TimeSource::Itself, "did not end"),
        (
            "a process fails runs",
            WrongClocks::Sweeper,
            process,
            TimeSource::Itself,
            "the outcome is Err(Failed",
        ),
        ("one table drops events", WrongClocks::Functions, one_table, TimeSource::TheLatest, "did not end"),
        (
            "one table fails runs",
            WrongClocks::Sweeper,
            one_table,
            TimeSource::TheLatest,
            "the outcome is Err(Failed",
        ),
    ] {
        let trial = |time_source| ends_well::<Chain>(wrong_clocks, off, time_source, 3);
        assert_eq!(trial(TimeSource::TheTable), Ok(()), "{mutant}: the protocol as it is");
        let why = trial(time_source).expect_err(mutant);
        println!("{mutant}: {why}");
        assert!(why.contains(noticed), "{mutant}: not noticed as `{noticed}` but as {why}");
    }
}
