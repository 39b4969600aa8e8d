//! Measures the time and the bill of each feature on each cloud, at one size and at ten times that, in virtual time.

use std::time::Duration;

use jointlambda::{Client, Embedded, Options, RunId, Workflow, prelude::Ticket};
use jointlambda_local::{Config, Profile, virtual_time};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::markdown;

const SIZE: u32 = 30;
/// When the runs begin. It is fixed, so that each measurement gives the same result.
const EPOCH_MS: u64 = 1_000_000;
const POLL: Duration = Duration::from_millis(100);
const DAYS_A_MONTH: f64 = 30.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Feature {
    Calls,
    Branches,
    Races,
    Batches,
    Limit,
    Retries,
    Deltas,
    Timers,
    Signals,
    Replies,
    Handovers,
    Stream,
    Children,
    Compensations,
    Redrives,
}

/// Each feature, with what its size counts.
const FEATURES: [(Feature, &str); 15] = [
    (Feature::Calls, "calls in a loop"),
    (Feature::Branches, "branches"),
    (Feature::Races, "races against a timer"),
    (Feature::Batches, "calls in batches of 10"),
    (Feature::Limit, "branches with a limit of 5 at once"),
    (Feature::Retries, "calls that are retried once"),
    (Feature::Deltas, "additions to a value of 300 KB"),
    (Feature::Timers, "precise sleeps of 3 s"),
    (Feature::Signals, "signals"),
    (Feature::Replies, "messages with a reply"),
    (Feature::Handovers, "handovers of a series"),
    (Feature::Stream, "seconds of a stream that a client reads"),
    (Feature::Children, "children, one after another"),
    (Feature::Compensations, "compensations that undo a call"),
    (Feature::Redrives, "calls before a cancel and a redrive"),
];

macro_rules! featured {
    ($provider:ident) => {
        #[jointlambda::workflow_mod]
        mod $provider {
            use std::time::Duration;

            use jointlambda::{
                Aborted, Limit, Stream, Successor, add_compensation, child, prelude::*, select,
            };

            use super::Feature;

            const HOME: Cloud = Cloud::$provider("ap-northeast-1");
            const FIVE: Limit = Limit::named("five").at_once(5);
            #[topic]
            const NUMBERS: Topic<u32, u32> = Topic::with_replies("numbers");
            #[stream]
            const TOKENS: Stream<u32> = Stream::named("tokens");

            #[workflow(child, series = "hold", show(ticket))]
            pub(super) async fn featured(feature: Feature, size: u32) {
                let mut ticket = String::new();
                match feature {
                    Feature::Branches => _ = fan_out(0..size, async |number| work(number).await).await,
                    Feature::Batches => _ = fan_out(0..size, async |number| gather(number).await).await,
                    Feature::Limit => _ = fan_out(0..size, async |_| limited().await).await,
                    Feature::Stream => speak(size).await,
                    Feature::Compensations => _ = child::<Saga>(size).await,
                    Feature::Replies | Feature::Handovers => {
                        let mut numbers = NUMBERS.open();
                        for _ in 0..size {
                            let number = numbers.next().await;
                            numbers.reply(work(number).await).await;
                        }
                        if feature == Feature::Handovers {
                            _ = numbers.next_or_close().await;
                            child::<Featured>((feature, size)).detach(Successor).await;
                        }
                    }
                    Feature::Deltas => {
                        let mut history = "x".repeat(300_000);
                        for number in 0..size {
                            history += &work(number).await.to_string();
                        }
                        work(history.len() as u32).await;
                    }
                    _ => {
                        for number in 0..size {
                            match feature {
                                Feature::Races => select! { _ = work(number) => {}, () = sleep("1h") => {} },
                                Feature::Retries => _ = flaky().await,
                                Feature::Timers => sleep("3s").precise().await,
                                Feature::Children => child::<Part>(number).await,
                                Feature::Signals => {
                                    let (new, answer) = callback::<u32>();
                                    ticket = new.to_string();
                                    work(answer.await).await;
                                }
                                _ => _ = work(number).await,
                            }
                        }
                        if feature == Feature::Redrives {
                            let (new, answer) = callback::<u32>();
                            ticket = new.to_string();
                            answer.await;
                        }
                    }
                }
            }

            #[workflow(child)]
            pub(super) async fn part(number: u32) {
                work(number).await;
            }

            #[workflow(child, cleanup = Undo)]
            pub(super) async fn saga(size: u32) -> Result<(), u32> {
                for number in 0..size {
                    add_compensation::<Undo>(number).await;
                    work(number).await;
                }
                Err(size)
            }

            #[workflow(child)]
            pub(super) async fn undo(aborted: Aborted<u32>) {
                for number in aborted.compensations {
                    work(number).await;
                }
            }

            #[function(isolate, timeout = "5s")]
            async fn work(number: u32) -> u32 {
                number
            }

            #[function(batch(size = 10, wait = "1s"))]
            async fn gather(numbers: Vec<u32>) -> Vec<u32> {
                numbers
            }

            #[function(limit = FIVE)]
            async fn limited() {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }

            #[function(isolate, retry(attempts = 2, backoff = "100ms"))]
            async fn flaky() -> Result<(), ()> {
                if jointlambda::call().attempt() == 1 { Err(()) } else { Ok(()) }
            }

            /// Emits 20 tokens a second.
            #[function(timeout = "10m")]
            async fn speak(seconds: u32) {
                let spoken = TOKENS.write(async |out| {
                    for token in 0..20 * seconds {
                        out.emit(token);
                        tokio::time::sleep(Duration::from_millis(50)).await;
                    }
                    Ok::<_, ()>(())
                });
                spoken.await.expect("it has no error");
            }
        }
    };
}

featured!(aws);
featured!(aliyun);

trait Featured: Workflow<Input = (Feature, u32), Output = ()> {}
impl<W: Workflow<Input = (Feature, u32), Output = ()>> Featured for W {}

#[derive(Clone, Copy)]
struct Measured {
    time: Duration,
    usd: f64,
}

/// Prints the table, and the cost of an idle month.
pub(crate) fn show() {
    markdown::print(&table());

    let [on_aws, on_aliyun] = [idle_month::<aws::Part>(), idle_month::<aliyun::Part>()];
    println!(
        "The requests of a month of sweeps without runs cost ${on_aws:.2} on AWS, and ${on_aliyun:.2} on Alibaba Cloud."
    );
}

pub(crate) fn table() -> Vec<String> {
    let head = format!(
        "| feature, used {SIZE} times | AWS: time | bill of 1,000 runs | Alibaba Cloud: time | bill of 1,000 runs |"
    );
    let rows = FEATURES.map(|(feature, name)| {
        format!("| {name} | {} | {} |", cells::<aws::Featured>(feature), cells::<aliyun::Featured>(feature))
    });
    markdown::table(&head, rows)
}

fn cells<W: Featured>(feature: Feature) -> String {
    let [small, large] = [SIZE, 10 * SIZE].map(|size| measure::<W>(feature, size));
    format!(
        "{:.1} s, ×{:.1} | ${:.2}, ×{:.1}",
        small.time.as_secs_f64(),
        large.time.div_duration_f64(small.time),
        small.usd * 1_000.0,
        large.usd / small.usd
    )
}

fn deploy<W: Workflow>() -> Embedded<W> {
    let config = Config { profile: Profile::WAN, epoch_ms: Some(EPOCH_MS), ..Embedded::<W>::config() };
    Embedded::new(config, Options::default()).expect("the clouds open")
}

fn measure<W: Featured>(feature: Feature, size: u32) -> Measured {
    virtual_time(1, async {
        let clouds = deploy::<W>();
        let began = Instant::now();
        act(clouds.client(), feature, size).await.expect("the run ends");
        Measured { time: began.elapsed(), usd: clouds.clouds().meter().cost().usd() }
    })
}

fn idle_month<W: Workflow>() -> f64 {
    virtual_time(1, async {
        let clouds = deploy::<W>();
        _ = tokio::time::timeout(Duration::from_hours(24), clouds.sweep_every(Duration::from_secs(60))).await;
        clouds.clouds().meter().cost().usd() * DAYS_A_MONTH
    })
}

/// Does what the client of such a run does, until its end.
async fn act<W: Featured>(client: &Client<W>, feature: Feature, size: u32) -> jointlambda::Result<()> {
    if feature == Feature::Handovers {
        let series = client.series("series").or_start((feature, 1));
        for number in 0..size {
            series.ask_json("numbers", &number.to_string(), "1").await?;
            // A message that came earlier would be read by the run that is closing.
            sleep(Duration::from_secs(1)).await;
        }
        return Ok(());
    }

    let run = client.start("run", (feature, size)).await?;
    match feature {
        Feature::Replies => {
            for number in 0..size {
                client.ask_json("run", "numbers", &number.to_string(), "1").await?;
            }
        }
        Feature::Signals => {
            let mut last = None;
            for number in 0..size {
                let ticket = next_ticket(client, &run, last).await?;
                client.signal(&ticket, number).await?;
                last = Some(ticket);
            }
        }
        Feature::Stream => {
            let mut follower = client.follow_named::<u32>("run", "tokens", 0).await?;
            while follower.next().await?.is_some() {}
        }
        Feature::Redrives => {
            let ticket = next_ticket(client, &run, None).await?;
            client.cancel(&run).await?;
            client.redrive(&run).await?;
            client.signal(&ticket, 0_u32).await?;
        }
        _ => {}
    }
    client.result(&run).await?;

    if feature == Feature::Compensations {
        let saga = client.report(&run).await?.children.remove(0).run.key;
        let sagas = Client::for_workflow(client.cast(), "saga");
        while sagas.report(&sagas.run_id(&saga)).await?.cleanup.and_then(|cleanup| cleanup.status)
            != Some(jointlambda::Status::Returned)
        {
            sleep(Duration::from_secs((size / 10).into())).await;
        }
    }
    Ok(())
}

/// Waits until the run shows another ticket than the last one.
async fn next_ticket<W: Workflow>(
    client: &Client<W>,
    run: &RunId,
    last: Option<Ticket>,
) -> jointlambda::Result<Ticket> {
    loop {
        let shown = client.show(run).await?.variables;
        let ticket = shown.get("ticket").and_then(|ticket| ticket.as_str()?.parse().ok());
        match ticket.filter(|ticket| Some(ticket) != last.as_ref()) {
            Some(ticket) => return Ok(ticket),
            None => sleep(POLL).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Virtual time makes these figures exact.
    #[test]
    fn no_feature_grows_much_faster_than_its_work() {
        for (feature, name) in FEATURES {
            let [small, large] = [SIZE, 10 * SIZE].map(|size| measure::<aws::Featured>(feature, size));
            let growth = [large.time.div_duration_f64(small.time), large.usd / small.usd];
            assert!(
                growth.iter().all(|factor| *factor < 16.0),
                "the time and the bill of {name}: {growth:?}"
            );
        }
    }
}
