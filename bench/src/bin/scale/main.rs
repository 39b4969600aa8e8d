//! Measures runs that are throttled, large or wide, or that lose a cloud, in virtual time.
//!
//! This is a binary of its own, because counting the heap would slow the benchmarks in real time.

#[path = "../../markdown.rs"]
mod markdown;
mod reads;
mod workflows;

use std::time::Duration;

use jointlambda_testing::{Conditions, Heap, Memory, calls, peak_memory, used};
use peak_alloc::PeakAlloc;

use self::workflows::{large::Large, slow::Slow, wide::Wide};

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

const HEAP: Heap = Heap {
    current: || ALLOCATOR.current_usage(),
    peak: || ALLOCATOR.peak_usage(),
    reset_peak: || ALLOCATOR.reset_peak_usage(),
};

const MB: usize = 1_000_000;

/// A fan-out under one quota.
struct Throttled {
    name: &'static str,
    quota: fn(Conditions) -> Conditions,
    branches: u64,
    /// How long each call takes.
    call_s: u64,
    /// The time that the quota allows, if each branch takes one execution, one invocation and one write.
    allowed_s: u64,
}

const THROTTLED: [Throttled; 4] = [
    Throttled {
        name: "ten executions at once",
        quota: |clouds| clouds.executions_at_once("AWS", 10),
        branches: 1_000,
        call_s: 5,
        allowed_s: 500,
    },
    Throttled {
        name: "100 writes a second",
        quota: |clouds| clouds.writes_per_second("AWS", 100),
        branches: 5_000,
        call_s: 0,
        allowed_s: 50,
    },
    Throttled {
        name: "1,000 invocations a second",
        quota: |clouds| clouds.invocations_per_second("AWS", 1_000),
        branches: 10_000,
        call_s: 0,
        allowed_s: 10,
    },
    Throttled {
        name: "100 invocations a second",
        quota: |clouds| clouds.invocations_per_second("AWS", 100),
        branches: 5_000,
        call_s: 0,
        allowed_s: 50,
    },
];

fn main() {
    markdown::print(&other_table());
    markdown::print(&throttled_table());
}

fn throttled_table() -> Vec<String> {
    let head =
        "| quota | branches | time | time ÷ the time that the quota allows | executions of each call |";
    markdown::table(head, THROTTLED.iter().map(Throttled::row))
}

fn other_table() -> Vec<String> {
    markdown::table("| what | figure |", other_rows())
}

fn other_rows() -> impl Iterator<Item = String> {
    let one_string = || memory_of_a_value(1, "one string of 20 MB");
    let many_strings = || memory_of_a_value(20_000, "20,000 strings of 1 KB");

    [reads::of_at_most, one_string, many_strings, failover, reads::of_page_and_purge]
        .into_iter()
        .map(|row| row())
}

impl Throttled {
    fn row(&self) -> String {
        let Throttled { name, branches, call_s, allowed_s, .. } = *self;
        let clouds = (self.quota)(Conditions::default().latencies());
        let what = format!("{} of {call_s} s", markdown::with_commas(branches));

        match clouds.run::<Wide>((branches, call_s)) {
            Ok(sum) => assert_eq!(sum, (0..branches).sum::<u64>()),
            Err(error) => return format!("| {name} | {what} | failed: {error} | | |"),
        }

        let time_s = used().time.as_secs_f64();
        let ratio = time_s / allowed_s as f64;
        let executions =
            calls().iter().map(|call| f64::from(call.executions)).sum::<f64>() / calls().len() as f64;
        format!("| {name} | {what} | {time_s:.0} s | {ratio:.1} | {executions:.2} |")
    }
}

fn memory_of_a_value(pages: usize, what: &str) -> String {
    const BYTES: usize = 20 * MB;

    let counted = Conditions::default().memory(Memory::counted(HEAP));
    assert_eq!(counted.run::<Large>((pages, BYTES / pages)).expect("the run ends"), BYTES);

    let [returns, receives] = ["make", "measure"].map(|function| peak_memory(function) as f64 / BYTES as f64);
    format!(
        "| peak heap ÷ the size of a struct with {what}: in the function that returns it, and in the one that receives it | {returns:.1}, {receives:.1} |"
    )
}

fn failover() -> String {
    const LOST_AFTER: Duration = Duration::from_secs(30);
    const CALL: Duration = Duration::from_secs(300);

    let at_home = Conditions::default().latencies().settings(r#"state = "home""#);
    at_home.lost_between("ALI", LOST_AFTER, "1d").run::<Slow>(CALL.as_secs()).expect("the run ends");

    let waited_s = (used().time - LOST_AFTER - CALL).as_secs();
    format!(
        "| time from the loss of a cloud until its running call, with a `timeout` of ten minutes, begins on another | {waited_s} s |"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// This is the only test here, because another thread would disturb the count of the heap.
    #[test]
    fn the_figures_are_those_that_are_documented() {
        markdown::assert_documented(markdown::README, &other_table());
        markdown::assert_documented(markdown::GUIDE, &throttled_table());
    }
}
