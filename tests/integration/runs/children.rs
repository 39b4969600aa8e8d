//! Child runs give the values and effects of the direct call.

use std::fmt::Debug;

use jointlambda::{
    App, Workflow,
    testing::{Conditions, calls, run},
};

use self::family::*;

#[jointlambda::workflow_mod]
mod abroad {
    use jointlambda::prelude::*;

    // The home has another index than in the parent.
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[workflow(child, home = AWS)]
    pub(crate) async fn repeat(text: &str, times: usize) -> anyhow::Result<String> {
        longer(text, times).await
    }

    #[workflow(child)]
    pub(crate) async fn homeless() {}

    #[function(on = ALI, pure)]
    async fn longer(text: &str, times: usize) -> anyhow::Result<String> {
        anyhow::ensure!(times > 0, "not once");
        Ok(text.repeat(times))
    }
}

#[jointlambda::workflow_mod]
mod family {
    use jointlambda::{child, prelude::*, select};

    use super::abroad;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    #[workflow(child)]
    pub(crate) async fn part(x: u64) -> u64 {
        if x >= 100 {
            sleep("2 days").await;
        }
        double(x).await
    }

    #[workflow]
    pub(crate) async fn whole(which: String, x: u64) -> Result<u64, String> {
        let y = match which.as_str() {
            "awaited" => part_of(x).await,
            "caught" => catch(child::<Part>(x)).await.map_err(|failed| failed.to_string())?,
            "within" => catch(child::<Part>(x)).within("1 day").await.map_err(|failed| failed.to_string())?,
            "map" => fan_out(0..x, async |x| child::<Part>(x + 20).await).at_most(2).await.iter().sum(),
            "select" => select! {
                y = child::<Part>(x) => y,
                () = sleep("1 day") => 0,
            },
            "wide" => select! {
                all = fan_out(0..x, async |_| child::<Part>(100).await) => all[0],
                () = sleep("5m") => 0,
            },
            _ => {
                for x in x..x + 2 {
                    child::<Part>(x)
                        .detach(if which == "detached" { format!("part {x}") } else { which.clone() })
                        .await;
                }
                0
            }
        };
        Ok(double(y + 1_000).await)
    }

    async fn part_of(x: u64) -> u64 {
        let child = child::<Part>(x).await;
        child + 1
    }

    #[workflow(child, max_calls = 20)]
    pub(crate) async fn tree(depth: u32, width: u32) -> u64 {
        if depth == 0 {
            return double(1).await;
        }
        fan_out(0..width, async |_| child::<Tree>((depth - 1, width)).await).await.iter().sum()
    }

    #[workflow]
    pub(crate) async fn large(bytes: usize, times: usize) -> anyhow::Result<usize> {
        Ok(child::<abroad::Repeat>(("x".repeat(bytes), times)).await?.len())
    }

    #[workflow]
    pub(crate) async fn only_children(count: u64) -> usize {
        fan_out(0..count, async |_| child::<Part>(1).await).await.len()
    }

    #[workflow]
    pub(crate) async fn misplaced() {
        child::<abroad::Homeless>(()).await;
    }

    #[function(on = AWS, failover = [ALI])]
    async fn double(x: u64) -> u64 {
        assert!(x != 13, "unlucky");
        2 * x
    }
}

fn survives<W: Workflow<Input: Clone, Output: PartialEq + Debug>>(input: W::Input, expected: &W::Output) {
    let faults = Conditions::default()
        .same_calls()
        .every_fault::<W>(input, |result| assert_eq!(&result.unwrap(), expected));
    assert!(faults > 0);
}

#[test]
fn an_awaited_child_survives_every_fault() {
    survives::<Whole>(("awaited".into(), 2), &Ok(2_010));
}

#[test]
fn children_in_a_fan_out_survive_every_fault() {
    survives::<Whole>(("map".into(), 3), &Ok(2_252));
}

#[test]
fn a_recursive_child_survives_every_fault() {
    survives::<Tree>((2, 1), &2);
}

#[test]
fn detached_runs_outlive_their_starter() {
    survives::<Whole>(("detached".into(), 99), &Ok(2_000));
    assert!(calls().iter().any(|call| *call == "double(100)"), "{:?}", calls());
}

#[test]
fn a_failure_of_a_child_fails_its_parent_unless_it_is_caught() {
    let failure = run::<Whole>(("awaited".into(), 13)).unwrap_err().to_string();
    assert!(
        failure.starts_with("part_of/part failed") && failure.ends_with("double panicked: unlucky"),
        "{failure}"
    );
    let caught = || ("caught".to_owned(), 13);
    assert_eq!(run::<Whole>(caught()).unwrap(), Conditions::default().plain::<Whole>(caught()));
    // A crash in the last delivery changes the message.
    Conditions::default().every_fault::<Whole>(caught(), |result| assert!(result.unwrap().is_err()));
}

#[test]
fn a_child_that_is_too_slow_is_cancelled() {
    for (which, expected) in
        [("within", Err("it had no outcome within 1d".to_owned())), ("select", Ok(2_000))]
    {
        assert_eq!(run::<Whole>((which.into(), 1)).unwrap(), Ok(2_004));
        Conditions::default().same_calls().every_fault::<Whole>((which.into(), 100), |result| {
            assert_eq!(result.unwrap(), expected);
            assert!(calls().iter().all(|call| *call != "double(100)"), "{which}");
        });
    }
}

#[test]
fn all_children_of_a_wide_loser_are_cancelled() {
    assert_eq!(run::<Whole>(("wide".into(), 140)).unwrap(), Ok(2_000));
    assert_eq!(calls(), ["double(1000)"]);
}

#[tokio::test(start_paused = true)]
async fn a_parent_without_functions_starts_many_children_without_a_sweep() {
    let harness = crate::runs::deploy::<OnlyChildren>(&Default::default());
    assert_eq!(harness.observer.run("k", 300).await.unwrap(), 300);
}

#[test]
fn a_child_runs_while_the_functions_of_its_home_are_down() {
    assert_eq!(Conditions::default().down("AWS").run::<Whole>(("map".into(), 3)).unwrap(), Ok(2_252));
}

#[test]
fn inputs_and_results_may_be_large_or_errors() {
    assert_eq!(run::<Large>((1_000_000, 10)).unwrap().unwrap(), 10_000_000);
    assert_eq!(run::<Large>((1, 0)).unwrap().unwrap_err().to_string(), "not once");
    Conditions::default()
        .every_fault::<Large>((20_000, 3), |result| assert_eq!(result.unwrap().unwrap(), 60_000));
}

#[test]
fn recursion_is_bounded() {
    assert_eq!(run::<Tree>((16, 1)).unwrap(), 2);
    assert!(run::<Tree>((17, 1)).unwrap_err().to_string().contains("nested more than 16 deep"));
    assert!(std::panic::catch_unwind(|| Conditions::default().plain::<Tree>((17, 1))).is_err());
    assert!(run::<Tree>((3, 3)).unwrap_err().to_string().contains("27 times"));
}

#[test]
fn the_key_of_a_detached_run_is_checked() {
    assert!(run::<Whole>((String::new(), 1)).unwrap_err().to_string().contains("1 to 256 bytes"));
    assert!(run::<Whole>(("same".into(), 1)).unwrap_err().to_string().contains("another input"));
}

#[test]
fn a_child_with_another_home_is_refused() {
    let conflict = Misplaced::any_app().check().unwrap_err().to_string();
    assert!(conflict.contains("the homes `ALI` and `AWS`"), "{conflict}");
    assert!(run::<Misplaced>(()).unwrap_err().to_string().contains(&conflict));
}
