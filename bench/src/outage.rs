//! Runs start at a steady rate on embedded clouds, and one cloud is lost with its functions, events, table and objects.
//! Every function can fail over, so only the place of the rows makes the difference.

mod chart;

use std::{ops::Range, path::Path, sync::Arc, time::Duration};

use futures_util::future::join_all;
use jointlambda::{Client, Embedded, Options, Workflow as _};
use jointlambda_local::{CloudConfig, CloudUsage, Config, LocalClouds, Profile, Usage, virtual_time};
use jointlambda_providers::{
    Provider,
    deployed::{Placement, StateAt},
};
use jointlambda_quorum::Quorum;
use jointlambda_runtime::{Runtime, backend::Backend};
use jointlambda_testkit::fault::Processes;
use tokio::time::{Instant, sleep};

use self::workflow::Order;
use crate::markdown::{self, with_commas};

const SECOND: Duration = Duration::from_secs(1);
/// For how long runs start, and when the cloud is lost, in seconds.
const ALL_S: u32 = 600;
const LOST_S: Range<u32> = 150..420;
const RUNS_PER_SECOND: u32 = 5;
/// The indexes of the clouds. AWS is the home.
const AWS: usize = 0;
const ALI: usize = 1;

#[jointlambda::workflow_mod]
mod workflow {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    #[workflow]
    pub(crate) async fn order(number: u64) -> u64 {
        let checked = on_aws(number).await;
        let (stock, price) = join!(on_ali(checked), on_ali(checked + 1));
        on_aws(stock + price).await
    }

    #[function(on = AWS, failover = [ALI], timeout = "30s")]
    async fn on_aws(x: u64) -> u64 {
        super::work(x).await
    }

    #[function(on = ALI, failover = [AWS], timeout = "30s")]
    async fn on_ali(x: u64) -> u64 {
        super::work(x).await
    }
}

async fn work(x: u64) -> u64 {
    sleep(SECOND / 4).await;
    x + 1
}

#[derive(Clone, Copy, PartialEq)]
enum Rows {
    Placed,
    AtHome,
    Quorum,
}

impl Rows {
    fn name(self) -> &'static str {
        match self {
            Rows::Placed => "failover alone",
            Rows::AtHome => "state at home",
            Rows::Quorum => "with a quorum",
        }
    }
}

struct Measured {
    name: &'static str,
    /// From the start of each run to its end, in seconds. `None` if the start was refused.
    runs: Vec<Option<Range<f64>>>,
    /// What was used of each store before the outage.
    usage: Usage,
}

/// Prints the figures, and writes the chart.
pub(crate) fn show(svg: &Path) {
    eprintln!(
        "{RUNS_PER_SECOND} runs start each second; a cloud is lost from {} s to {} s",
        LOST_S.start, LOST_S.end
    );

    let without_ali = outage_of_ali();
    println!("{}", chart::text("Alibaba Cloud", &without_ali));
    let without_home = outage_of_home();
    println!("{}", chart::text("AWS", &without_home));

    markdown::print(&table_of(&without_ali, &without_home));
    crate::write_chart(svg, &chart::svg(&without_home));
}

/// The table that [`show`] prints.
#[cfg(test)]
pub(crate) fn table() -> Vec<String> {
    table_of(&outage_of_ali(), &outage_of_home())
}

fn outage_of_ali() -> [Measured; 3] {
    [Rows::Placed, Rows::AtHome, Rows::Quorum].map(|rows| virtual_time(0, measure(rows, ALI)))
}

fn outage_of_home() -> [Measured; 2] {
    [Rows::Placed, Rows::Quorum].map(|rows| virtual_time(0, measure(rows, AWS)))
}

fn table_of(without_ali: &[Measured], without_home: &[Measured]) -> Vec<String> {
    let mut rows: Vec<String> = without_ali.iter().map(|measured| measured.row("Alibaba Cloud")).collect();
    rows.extend(without_home.iter().map(|measured| measured.row("AWS")));

    let head = "| lost cloud | setup | runs ended | starts refused | median run before the outage \
                | median run that starts in the outage | slowest run | writes + reads for a run |";
    markdown::table(head, rows)
}

impl Measured {
    /// The sorted times of the runs that started within some seconds.
    fn times(&self, started_s: Range<u32>) -> Vec<f64> {
        let runs = self.runs.iter().flatten().filter(|run| started_s.contains(&(run.start as u32)));
        let mut times: Vec<_> = runs.map(|run| run.end - run.start).collect();
        times.sort_by(f64::total_cmp);
        times
    }

    /// The writes and reads of a run before the outage.
    fn requests(&self) -> [f64; 2] {
        let runs = f64::from(LOST_S.start * RUNS_PER_SECOND);
        let each = |of: fn(&CloudUsage) -> u64| self.usage.clouds.iter().map(of).sum::<u64>() as f64 / runs;
        [each(|usage| usage.table_creates + usage.table_arrives), each(|usage| usage.table_gets)]
    }

    /// The median time of a run before the outage, and during it.
    fn medians(&self) -> [Option<f64>; 2] {
        // A start is retried for some seconds, so the last ones of the outage get through.
        [0..LOST_S.start, LOST_S.start + 1..LOST_S.end - 30].map(|started_s| {
            let times = self.times(started_s);
            times.get(times.len() / 2).copied()
        })
    }

    fn row(&self, lost: &str) -> String {
        let [before, during] = self.medians().map(seconds);
        let [writes, reads] = self.requests();

        let all = self.times(0..u32::MAX);
        let ended = with_commas(all.len() as u64);
        let refused = with_commas((self.runs.len() - all.len()) as u64);
        let slowest = seconds(all.last().copied());
        format!(
            "| {lost} | {} | {ended} | {refused} | {before} | {during} | {slowest} | {writes:.0} + {reads:.0} |",
            self.name
        )
    }
}

/// The time of a run, if there is such a run.
fn seconds(time: Option<f64>) -> String {
    match time {
        Some(time) if time < 10.0 => format!("{time:.2} s"),
        Some(time) => format!("{time:.0} s"),
        None => "no run starts".to_owned(),
    }
}

async fn measure(rows: Rows, lost: usize) -> Measured {
    let mut config =
        Config { profile: Profile::TOKYO, epoch_ms: Some(1_800_000_000_000), ..Embedded::<Order>::config() };
    config.clouds.push(CloudConfig::new("SPARE", Provider::SERVER));
    let clouds = LocalClouds::new(config).expect("they are in memory");
    let processes = Arc::<Processes>::default();

    let state = if rows == Rows::AtHome { StateAt::Home } else { StateAt::Placed };
    let placed = Order::definition().placed(&Placement { state, ..Placement::default() });
    let options = Options::default().placed(placed.expect("it has no transaction"));

    let quorum =
        |stores: Vec<Backend>| Quorum::new("quorum", stores.try_into().expect("there are three"), None);
    quorum(clouds.backends()).init().await.expect("the stores are new");
    let before = clouds.meter();
    let backends = |mut all: Vec<Backend>| {
        all[lost] = processes.backend(all[lost].clone());
        if rows == Rows::Quorum { quorum(all.clone()).behind(&all[..2]) } else { all[..2].to_vec() }
    };
    let runtimes = [AWS, ALI]
        .map(|cloud| Runtime::new::<Order>(backends(clouds.backends_from(cloud)), options.clone()).on(cloud));
    clouds.serve(lost, processes.handler(Arc::new(runtimes[lost].clone())));
    clouds.serve(1 - lost, Arc::new(runtimes[1 - lost].clone()));
    let (client, began) =
        (Client::<Order>::new(backends(clouds.backends_for_client()), options), Instant::now());

    let starts = join_all((0..ALL_S * RUNS_PER_SECOND).map(async |number| {
        sleep(SECOND * number / RUNS_PER_SECOND).await;
        let at = began.elapsed().as_secs_f64();
        Some((number, at, client.start(&number.to_string(), number.into()).await.ok()?))
    }));
    let outage = async {
        sleep(SECOND * LOST_S.start).await;
        let usage = clouds.meter().since(&before);
        processes.set_lost(true);
        sleep(SECOND * (LOST_S.end - LOST_S.start)).await;
        processes.set_lost(false);
        usage
    };
    let sweeps = async {
        while began.elapsed() < SECOND * 3 * ALL_S {
            sleep(SECOND * 60).await;
            let alive = [AWS, ALI].into_iter().filter(|&cloud| cloud != lost || !processes.is_lost());
            join_all(alive.map(|cloud| runtimes[cloud].sweep_for(SECOND * 60))).await;
        }
    };
    let (starts, usage, ()) = tokio::join!(starts, outage, sweeps);

    let runs = starts.into_iter().map(async |started| {
        let (number, at, run) = started?;
        let summary = client.summary(&run).await.expect("the run is there");
        let took_ms = summary.ended_at.expect("it has ended") - summary.started_at;
        assert_eq!(client.result(&run).await.expect("it returns"), Order::plain(number.into()).await);
        Some(at..at + took_ms as f64 / 1e3)
    });
    Measured { name: rows.name(), runs: join_all(runs).await, usage }
}

#[test]
fn only_a_quorum_serves_during_an_outage_of_the_home_and_it_doubles_the_requests() {
    let [alone, quorum] = [Rows::Placed, Rows::Quorum].map(|rows| virtual_time(0, measure(rows, AWS)));
    assert!(alone.times(LOST_S.start + 1..LOST_S.end - 30).is_empty());
    assert!(quorum.runs.iter().all(|run| run.as_ref().is_some_and(|run| run.end - run.start < 180.0)));
    let ([writes, reads], [plain_writes, plain_reads]) = (quorum.requests(), alone.requests());
    // On TableStore the end of a run takes a read. Each process also reads the identities once a minute.
    assert!(writes <= 2.0 * plain_writes && reads < 2.0 * plain_reads + 1.1, "{writes} + {reads}");
    assert_eq!(quorum.usage.clouds[2].table_creates + quorum.usage.clouds[2].table_arrives, 0);
}

#[test]
fn with_the_state_at_home_an_outage_of_the_other_cloud_slows_no_run_and_there_is_no_further_write() {
    let [alone, at_home] = [Rows::Placed, Rows::AtHome].map(|rows| virtual_time(0, measure(rows, ALI)));
    let ([usual_alone, lost_alone], [usual, lost]) =
        (alone.medians().map(Option::unwrap), at_home.medians().map(Option::unwrap));

    assert!(lost_alone > 60.0 && lost <= 1.1 * usual && usual <= 1.05 * usual_alone, "{usual} s, {lost} s");
    assert_eq!(at_home.requests()[0].round(), alone.requests()[0].round());
}
