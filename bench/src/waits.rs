//! Counts the table operations of waits, in billed units. Each figure is the difference between a run that
//! waits and one that does not. It includes sweeps, polls and the client that answers.

use std::{cell::RefCell, time::Duration};

use jointlambda::Embedded;
use jointlambda_local::{CloudUsage, virtual_time};
use jointlambda_runtime::Ticket;

use self::waiting::Waiting;
use crate::markdown;

const MINUTE: Duration = Duration::from_secs(60);
/// How often each run waits. Each wait takes an hour at most.
const TURNS: u64 = 10;
/// Longer than a run takes.
const ALL: Duration = Duration::from_secs(24 * 3600);

thread_local! {
    /// Tickets that have no answer yet. Virtual time runs on one thread.
    static SENT: RefCell<Vec<Ticket>> = const { RefCell::new(Vec::new()) };
}

mod waiting {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("us-east-1");

        /// Each turn has one call, and then a wait.
        #[workflow]
        pub(crate) async fn waiting(how: String, turns: u64) -> u64 {
            let mut x = 0;
            for _ in 0..turns {
                match how.as_str() {
                    "sleep" => {
                        x = step(x).await;
                        sleep("1h").await;
                    }
                    "precise" => {
                        x = step(x).await;
                        sleep("1h").precise().await;
                    }
                    "answer" => {
                        let (ticket, answer) = callback::<u64>();
                        send(ticket).await;
                        x += answer.await;
                    }
                    "within" => x = catch(step(x)).within("1h").await.unwrap_or(0),
                    _ => x = step(x).await,
                }
            }
            x
        }

        #[function(on = AWS)]
        async fn step(x: u64) -> u64 { x + 1 }

        #[function(on = AWS)]
        async fn send(ticket: Ticket) -> bool {
            super::SENT.with_borrow_mut(|sent| sent.push(ticket));
            true
        }
    }
}

pub(crate) fn table() -> Vec<String> {
    markdown::table("| wait | writes | write units | rows read |", rows())
}

fn rows() -> impl Iterator<Item = String> {
    let none = used("none", MINUTE);
    let ways = [
        ("sleep", "`sleep` of an hour", MINUTE),
        ("precise", "the same, `precise`", MINUTE),
        ("answer", "a signal that comes after some minutes", 10 * MINUTE),
        ("answer", "a signal that comes within seconds", MINUTE / 10),
        ("within", "`catch(f(x)).within(…)`, beyond the same call without `within`", MINUTE),
    ];
    ways.into_iter().map(move |(how, name, answered_every)| {
        let waited = used(how, answered_every);
        let each =
            |count: fn(&CloudUsage) -> u64| (count(&waited) as f64 - count(&none) as f64) / TURNS as f64;
        format!(
            "| {name} | {:.2} | {:.2} | {:.2} |",
            each(|used| used.table_creates + used.table_arrives + used.table_postpones),
            each(|used| used.write_units),
            each(|used| used.table_gets),
        )
    })
}

/// What a run and the sweeper use if the run waits in this way. Its tickets are answered at this interval.
fn used(how: &str, answered_every: Duration) -> CloudUsage {
    SENT.take();
    virtual_time(0, async {
        let clouds = Embedded::<Waiting>::in_memory();
        let client = clouds.client();
        let run = client.start("key", (how.to_owned(), TURNS)).await.expect("it starts");
        let answering = async {
            loop {
                tokio::time::sleep(answered_every).await;
                for ticket in SENT.take() {
                    client.signal(&ticket, 1_u64).await.expect("it is taken");
                }
            }
        };
        tokio::select! {
            biased;
            () = tokio::time::sleep(ALL) => {}
            () = answering => unreachable!("it answers for ever"),
            never = clouds.sweep_every(MINUTE) => match never {},
        }
        let used = clouds.clouds().meter().total().expect("there is a cloud");
        assert_eq!(client.result(&run).await.expect("it has ended"), TURNS);
        used
    })
}
