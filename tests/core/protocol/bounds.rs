//! Tests the bounds: a loop has at most `max_turns` turns, a fan-out at most `max_branches` branches, and
//! each place in the code makes at most `max_calls` calls.

use jointlambda::{EmbeddedError, RunError, Workflow};
use jointlambda_local::virtual_time;
use jointlambda_runtime::{Fault, definition::Definition};
use jointlambda_trials::unfused;

/// Every kind of loop and fan-out, with `n` turns or branches.
mod bounded {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("us-east-1");

        #[workflow(max_turns = 3, max_branches = 3)]
        pub(crate) async fn bounded(how: String, n: u64) -> u64 {
            let mut x = 0;
            match how.as_str() {
                "while" => while x < n { x = step(x).await; },
                "while a call" => while step(x).await <= n { x = step(x).await; },
                "loop" => loop {
                    x = step(x).await;
                    if x >= n { break; }
                },
                "for a range" => for _ in 0..n { x = step(x).await; },
                "for a list" => for y in (0..n).collect::<Vec<_>>() { x = step(y).await; },
                "without a call" => {
                    let mut left = n;
                    while left > 0 {
                        left -= 1;
                        if left > 100 { x = step(x).await; }
                    }
                    x = step(x).await;
                }
                "in a loop" => {
                    for _ in 0..3 {
                        for _ in 0..n { x = step(x).await; }
                    }
                }
                "in a branch" => {
                    let all = fan_out(0..2, async |b| {
                        let mut y = b;
                        for _ in 0..n { y = step(y).await; }
                        y
                    }).await;
                    x = all.len() as u64;
                }
                "map" => x = fan_out(0..n, async |y| step(y).await).await.len() as u64,
                _ => {}
            }
            x
        }

        #[function]
        async fn step(x: u64) -> u64 { x + 1 }
    }
}

/// Runs `W`. Returns how the run ended.
fn run<W: Workflow<Input = (String, u64), Output = u64>>(how: &str, n: u64) -> Result<u64, String> {
    let mut ended = Ok(0);
    virtual_time(0, async {
        let clouds = unfused::in_memory::<W>();
        ended = match clouds.run("key", (how.to_owned(), n)).await {
            Ok(value) => Ok(value),
            Err(EmbeddedError::Run(RunError::Failed(failure))) => Err(failure.cause),
            Err(EmbeddedError::Start(jointlambda::StartError::Fault(Fault::Bound(text)))) => Err(text),
            Err(other) => panic!("{how} {n}: {other}"),
        };
    });
    ended
}

#[test]
fn a_bound_of_three_allows_three_and_refuses_the_fourth() {
    for (how, bound) in [
        ("while", "3 iterations"),
        ("while a call", "3 iterations"),
        ("loop", "3 iterations"),
        ("for a range", "3 iterations"),
        ("for a list", "3 iterations"),
        ("without a call", "3 iterations"),
        ("in a loop", "3 iterations"),
        ("in a branch", "3 iterations"),
        ("map", "3 branches"),
    ] {
        assert!(run::<bounded::Bounded>(how, 3).is_ok(), "{how}: {:?}", run::<bounded::Bounded>(how, 3));
        let refused = run::<bounded::Bounded>(how, 4).expect_err(how);
        assert!(refused.contains(&format!("passed its bound of {bound}")), "{how}: {refused}");
    }
}

/// A fan-out in a loop, and then a loop in a fan-out.
mod called {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("us-east-1");

        #[workflow(max_calls = 6)]
        pub(crate) async fn called(how: String, n: u64) -> u64 {
            let mut x = 0;
            match how.as_str() {
                "at the start" => return fan_out(0..n, async |y| step(y).await).await.len() as u64,
                "after a call" => {
                    x = step(0).await;
                    for y in fan_out(0..n, async |y| step(y).await).await { x += y; }
                }
                "after a fan-in" => {
                    let two = fan_out(0..2, async |y| step(y).await).await;
                    x = two.len() as u64;
                    for y in fan_out(0..n, async |y| step(y).await).await { x += y; }
                }
                "in turns of branches" => {
                    let all = fan_out(0..2, async |b| {
                        let mut y = b;
                        for _ in 0..n.div_ceil(2) { y = step(y).await; }
                        y
                    }).await;
                    x = all.len() as u64;
                }
                _ => {}
            }
            x
        }

        #[function]
        async fn step(x: u64) -> u64 { x + 1 }
    }
}

#[test]
fn a_place_is_reached_max_calls_times_and_no_more() {
    for how in ["at the start", "after a call", "after a fan-in", "in turns of branches"] {
        let run = run::<called::Called>;
        assert!(run(how, 6).is_ok(), "{how}: {:?}", run(how, 6));
        let refused = run(how, 7).expect_err(how);
        assert!(refused.contains("times at one place, over its bound of 6"), "{how}: {refused}");
    }
}

/// A loop with a fan-out in each turn. The fan-out is as wide as the bound allows, plus the length of
/// `wider`.
mod narrowing {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("us-east-1");

        #[workflow(max_calls = 24)]
        pub(crate) async fn narrowing(wider: String, n: u64) -> u64 {
            let wider = wider.len() as u64;
            let mut calls = 0_u64;
            for turn in 0..n {
                let all = fan_out(0..24 / (turn + 1) + wider, async |y| step(y).await).await;
                calls += all.len() as u64;
            }
            calls
        }

        #[function]
        async fn step(x: u64) -> u64 { x + 1 }
    }
}

/// The most calls that such a loop can make within a bound.
fn most_calls(definition: &Definition, bound: u64) -> u64 {
    let turns = 1..=bound.min(definition.max_turns.into());
    turns.map(|turn| (bound / turn).min(definition.max_branches.into())).sum()
}

/// `SECURITY.md` says how many that are.
#[test]
fn fan_outs_that_get_narrower_make_more_calls_than_the_bound() {
    let narrowing = narrowing::Narrowing::definition();
    assert_eq!(run::<narrowing::Narrowing>("", 24), Ok(84));
    assert_eq!(most_calls(narrowing, narrowing.max_calls), 84);
    let refused = run::<narrowing::Narrowing>("x", 24).expect_err("the first turn is too wide");
    assert!(refused.contains("25 times at one place, over its bound of 24"), "{refused}");

    let usual = unset::Unset::definition();
    let bound = usual.max_calls;
    let in_a_loop: u64 = (1..=usual.max_turns).map(|turn| most_calls(usual, bound / u64::from(turn))).sum();
    assert_eq!([most_calls(usual, bound), in_a_loop].map(|calls| calls.div_ceil(bound)), [8, 80]);
}

/// Loops in which most turns have no call, in a workflow that sets no bound.
mod unset {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("us-east-1");

        #[workflow]
        pub(crate) async fn unset(how: String, n: u64) -> u64 {
            let mut x = how.len() as u64;
            for i in 0..n {
                if i + 1 < n { continue; }
                for j in 0..1_000_u64 {
                    if j == 999 { x = step(x).await; }
                }
            }
            x
        }

        #[function]
        async fn step(x: u64) -> u64 { x + 1 }
    }
}

#[test]
fn without_a_bound_of_its_own_a_place_is_reached_a_million_times() {
    assert_eq!(run::<unset::Unset>("", 1_000), Ok(1));
    let refused = run::<unset::Unset>("", 1_001).expect_err("1001 times 1000 turns");
    assert!(refused.contains("1001000 times at one place, over its bound of 1000000"), "{refused}");
    assert!(refused.contains("`#[workflow(max_calls = 1001000)]`"), "{refused}");
}
