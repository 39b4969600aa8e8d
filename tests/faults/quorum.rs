//! Each construct under each outage, beginning at each request, with functions that record their effects.

use std::{cell::RefCell, collections::BTreeSet, time::Duration};

use self::workflow::Constructs;
use jointlambda_trials::{
    quorum::{TICKETS, survive},
    trial::Runs,
};

thread_local! {
    /// The calls that began, in their order.
    static EFFECTS: RefCell<Vec<(&'static str, u64)>> = const { RefCell::new(Vec::new()) };
}

fn effect(function: &'static str, x: u64) -> u64 {
    EFFECTS.with_borrow_mut(|all| all.push((function, x)));
    x + 1
}

fn count(function: &str) -> usize {
    EFFECTS.with_borrow(|all| all.iter().filter(|(name, _)| *name == function).collect::<BTreeSet<_>>().len())
}

#[jointlambda::workflow_mod]
mod workflow {
    use jointlambda::{Topic, child, prelude::*};

    use super::{TICKETS, count, effect};

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    #[workflow]
    pub(crate) async fn constructs(which: String) -> u64 {
        let x = match which.as_str() {
            "loop" => {
                let mut x = 0;
                while x < 3 {
                    x = if x == 1 { here(x).await } else { there(x).await };
                }
                x
            }
            "join" => {
                let (a, b) = join!(here(1), there(2));
                a + b
            }
            "map" => fan_out(0..2, async |x| there(here(x).await).await).await.iter().sum(),
            "chunks" => fan_out(0..33, async |x| here(x).await).chunks(64).await.iter().sum(),
            "at_most" => fan_out(0..4, async |x| limited(x).await).at_most(2).await.iter().sum(),
            "first_ok" => first_ok(1, 0..2, async |x| odd(x).await).await.map_or(0, |all| all[0]),
            "sleep" => {
                sleep("30s").await;
                0
            }
            "signal" => {
                let (ticket, answer) = callback::<u64>();
                ask(ticket).await;
                answer.within("3h").await.unwrap_or(0)
            }
            "retry" => odd(0).await.unwrap_or(9),
            "large" => length(large().await).await,
            "batch" => together(1).await,
            "once" => catch(once(1)).await.unwrap_or(2),
            _ => {
                let drawn = draw().await;
                here(drawn).await - drawn
            }
        };
        there(x + 1_000).await
    }

    #[topic]
    const NUMBERS: Topic<u64> = Topic::named("numbers");

    // The timer in a store that was down stays until it is due.
    #[workflow(deadline = "1d")]
    pub(crate) async fn parent() -> u64 {
        let mut numbers = NUMBERS.open();
        child::<Part>(numbers.next().await).await
    }

    #[workflow(child)]
    async fn part(x: u64) -> u64 {
        there(x).await
    }

    #[function(on = AWS, failover = [ALI])]
    async fn here(x: u64) -> u64 {
        effect("here", x)
    }

    #[function(on = ALI, failover = [AWS])]
    async fn there(x: u64) -> u64 {
        effect("there", x)
    }

    #[function(on = ALI, failover = [AWS])]
    async fn limited(x: u64) -> u64 {
        effect("began", x);
        if count("began") - count("ended") > 2 {
            effect("over the limit", x);
        }
        super::pause(100 * x).await;
        effect("ended", x)
    }

    #[function(on = ALI, failover = [AWS], retry(attempts = 2))]
    async fn odd(x: u64) -> Result<u64> {
        if x == 1 { Ok(effect("odd", x)) } else { Err(Error::new("even")) }
    }

    #[function(on = AWS, failover = [ALI])]
    async fn ask(ticket: Ticket) {
        TICKETS.with_borrow_mut(|all| all.push(ticket));
    }

    #[function(on = AWS, failover = [ALI])]
    async fn large() -> String {
        "x".repeat(150_000)
    }

    #[function(on = ALI, failover = [AWS])]
    async fn length(text: String) -> u64 {
        effect("length", text.len() as u64)
    }

    #[function(on = ALI, failover = [AWS], batch(size = 2, wait = "1s"))]
    async fn together(all: Vec<u64>) -> Vec<u64> {
        all.into_iter().map(|x| effect("together", x)).collect()
    }

    #[function(on = ALI, failover = [AWS], at_most_once)]
    async fn once(x: u64) -> u64 {
        effect("once", x)
    }

    #[function(on = ALI, failover = [AWS])]
    async fn draw() -> u64 {
        fastrand::u64(..1 << 40)
    }
}

async fn pause(ms: u64) {
    tokio::time::sleep(Duration::from_millis(ms)).await;
}

fn effects() -> BTreeSet<(&'static str, u64)> {
    EFFECTS.take().into_iter().collect()
}

#[test]
fn values_and_effects_are_those_of_the_direct_call() {
    for which in ["loop", "join", "map", "chunks", "at_most", "first_ok", "sleep", "retry", "large", "batch"]
    {
        println!("{which}");
        let (runs, direct) =
            (Runs::of::<Constructs>(vec![which.to_owned(); 1 + usize::from(which == "batch")]), effects());
        survive(&runs, 1, &|| assert_eq!(effects(), direct, "{which}"));
    }
}

#[test]
fn a_signal_arrives() {
    let runs =
        Runs::accepting::<Constructs>(vec!["signal".to_owned()], Box::new(|_, result| *result == 1_008));
    survive(&runs, 1, &|| assert_eq!(effects(), [("there", 1_007)].into()));
}

#[test]
fn a_message_starts_a_child() {
    let runs = Runs::accepting::<workflow::Parent>(vec![()], Box::new(|_, result| *result == 8));
    survive(&runs, 1, &|| assert_eq!(effects(), [("there", 7)].into()));
}

#[test]
fn a_function_runs_at_most_once() {
    let (runs, _) = (Runs::of::<Constructs>(vec!["once".to_owned()]), effects());
    survive(&runs, 1, &|| assert!(EFFECTS.take().iter().filter(|(name, _)| *name == "once").count() <= 1));
}

#[test]
fn of_different_outcomes_one_is_passed_on() {
    let (runs, _) = (Runs::of::<Constructs>(vec!["random".to_owned()]), effects());
    survive(&runs, 1, &|| assert_eq!(effects().len(), 2));
}
