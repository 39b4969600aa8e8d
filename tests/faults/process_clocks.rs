//! The clock of a process that runs functions or sweeps is off by days, and so may be the time of one table.
//! No event may be dropped and no run may fail for that: once the tables have answered, their time counts.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use jointlambda::{Client, Embedded, Workflow};
use jointlambda_local::{LocalClouds, Profile, virtual_time};
use jointlambda_runtime::{
    Runtime,
    backend::{Backend, StoreError, Timestamp},
};
use jointlambda_testing::harness::deploy;
use jointlambda_testkit::{
    fault::{Operation, Outages},
    layer::Layer,
};
use jointlambda_trials::unfused;

use crate::many_faults::{chain::Chain, fan::Fan};

const MINUTE: Duration = Duration::from_secs(60);
const HOUR_MS: i64 = 3_600_000;
const DAYS_MS: i64 = 9 * 24 * HOUR_MS;

/// How wrong the clocks are, in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Off {
    /// The clock of the process.
    pub(crate) process: i64,
    /// The times of the tables, as this process hears them.
    pub(crate) tables: [i64; 2],
}

/// The source of a table's time for a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimeSource {
    /// The table's answers. Before the first, the time is not known.
    TheTable,
    /// Its own clock.
    Itself,
    /// The latest time of all tables.
    TheLatest,
}

/// The tables, as a process with a wrong clock sees them. It learns their time from their answers.
fn shifted(off: Off, time_source: TimeSource, backends: Vec<Backend>) -> Vec<Backend> {
    let layer = |cloud| ShiftedTable { off, time_source, cloud, has_answered: AtomicBool::new(false) };
    backends.into_iter().enumerate().map(|(cloud, backend)| layer(cloud).over_table(backend)).collect()
}

struct ShiftedTable {
    off: Off,
    time_source: TimeSource,
    cloud: usize,
    has_answered: AtomicBool,
}

impl ShiftedTable {
    /// How wrong the time of this table is. `None` before it has answered.
    fn shifted(&self) -> Option<i64> {
        match self.time_source {
            TimeSource::Itself => Some(self.off.process),
            TimeSource::TheTable => self.has_answered.load(Relaxed).then(|| self.off.tables[self.cloud]),
            TimeSource::TheLatest => {
                self.has_answered.load(Relaxed).then(|| self.off.tables.into_iter().max().unwrap_or(0))
            }
        }
    }
}

impl Layer for ShiftedTable {
    async fn around<T: Send>(
        &self,
        _: Operation,
        request: impl Future<Output = Result<T, StoreError>> + Send,
    ) -> Result<T, StoreError> {
        request.await.inspect(|_| self.has_answered.store(true, Relaxed))
    }

    fn start_time(&self, beneath: &Backend, _: &jointlambda::RunId) -> Timestamp {
        self.now(beneath)
    }

    fn now(&self, beneath: &Backend) -> Timestamp {
        beneath.table.now().saturating_add_signed(self.shifted().unwrap_or(self.off.process))
    }

    fn known_time(&self, beneath: &Backend) -> Option<Timestamp> {
        self.shifted().map(|off| beneath.table.now().saturating_add_signed(off))
    }

    fn ahead_ms(&self, _: &Backend) -> i64 {
        self.shifted().map_or(0, |off| off - self.off.process)
    }
}

/// The processes with the wrong clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WrongClocks {
    /// Those of functions. There are no sweeps, so a dropped event stays lost.
    Functions,
    /// The sweeper's. Some events are lost, so that it has work.
    Sweeper,
    /// The sweeper's, with a new process for each sweep. No table has answered such a process yet.
    NewSweeper,
}

impl WrongClocks {
    /// How long to wait for a run. If the home table is behind for the sweeper, the sweeper acts that much
    /// later.
    fn patience(self) -> Duration {
        match self {
            WrongClocks::Functions => 60 * MINUTE,
            WrongClocks::Sweeper | WrongClocks::NewSweeper => 6 * 60 * MINUTE,
        }
    }
}

/// Runs `W` with wrong clocks, and checks its result.
pub(crate) fn ends_well<W: Workflow>(
    wrong_clocks: WrongClocks,
    off: Off,
    time_source: TimeSource,
    input: W::Input,
) -> Result<(), String>
where
    W::Input: Clone,
    W::Output: PartialEq + std::fmt::Debug,
{
    let expected = virtual_time(0, W::plain(input.clone()));
    virtual_time(0, async {
        let mut config = Embedded::<W>::config();
        config.profile = Profile::TOKYO;
        let clouds = LocalClouds::new(config).map_err(|e| e.to_string())?;
        let outages = Arc::new(Outages::default());
        let seen = |by: WrongClocks, backends| match by == wrong_clocks {
            true => shifted(off, time_source, outages.around(backends)),
            false => outages.around(backends),
        };
        deploy::<W>(&clouds, &unfused::options(), |backends| seen(WrongClocks::Functions, backends));
        if wrong_clocks != WrongClocks::Functions {
            outages.lose_next("there", 2);
        }
        let client = Client::<W>::new(outages.around(clouds.backends_for_client()), unfused::options());
        let run = client.start("key", input).await.map_err(|e| e.to_string())?;
        let sweeper = || Runtime::new::<W>(seen(wrong_clocks, clouds.backends_from(0)), unfused::options());
        let lasting = sweeper();
        let sweeping = async {
            loop {
                tokio::time::sleep(MINUTE).await;
                let _ = match wrong_clocks {
                    WrongClocks::Functions => continue,
                    WrongClocks::Sweeper => lasting.sweep(10).await,
                    WrongClocks::NewSweeper => sweeper().sweep(10).await,
                };
            }
        };
        tokio::select! {
            biased;
            result = client.result(&run) => match result {
                Ok(output) if output == expected => Ok(()),
                other => Err(format!("the outcome is {other:?}")),
            },
            () = sweeping => unreachable!(),
            () = tokio::time::sleep(wrong_clocks.patience()) => Err("the run did not end".to_owned()),
        }
    })
}

#[test]
fn clocks_that_are_off_by_days_drop_no_event_and_fail_no_run() {
    for wrong_clocks in [WrongClocks::Functions, WrongClocks::Sweeper, WrongClocks::NewSweeper] {
        for process in [0, -DAYS_MS, DAYS_MS] {
            // By this table's time, the run has not started yet, so the sweeper does not check it before
            // then.
            let behind = if wrong_clocks == WrongClocks::Functions { DAYS_MS } else { 2 * HOUR_MS };
            for tables in [[0, 0], [DAYS_MS, 0], [0, DAYS_MS], [-behind, 0], [0, -DAYS_MS]] {
                let off = Off { process, tables };
                let chain = ends_well::<Chain>(wrong_clocks, off, TimeSource::TheTable, 3);
                let fan = ends_well::<Fan>(wrong_clocks, off, TimeSource::TheTable, vec![2, 1, 5]);
                assert_eq!((chain, fan), (Ok(()), Ok(())), "{wrong_clocks:?}, {off:?}");
            }
        }
    }
}

mod tails {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        /// Functions on the other cloud, with all their rows on the home cloud.
        #[workflow]
        pub(crate) async fn tails(n: u64) -> u64 {
            let (a, b) = join!(here(n), there(n));
            last(a + b).await
        }

        #[function(on = AWS)]
        async fn here(x: u64) -> u64 { x }

        #[function(on = ALI)]
        async fn there(x: u64) -> u64 { x }

        #[function(on = AWS)]
        async fn last(x: u64) -> u64 { x }
    }
}

mod there {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        /// A function on the other cloud with its own row. The table there says when it was committed.
        #[workflow]
        pub(crate) async fn there(n: u64) -> u64 {
            let other = over_there(n).await;
            last(2 * other).await
        }

        #[function(on = ALI)]
        async fn over_there(x: u64) -> u64 { x }

        #[function(on = AWS)]
        async fn last(x: u64) -> u64 { x }
    }
}

/// Sweeps also use the time of the tables to see how old a commit is.
#[test]
fn what_is_lost_is_found_whatever_the_clocks_of_functions_say() {
    for process in [-DAYS_MS, DAYS_MS] {
        finds_the_last_call::<tails::Tails>(Off { process, tables: [0, 0] });
        finds_the_last_call::<there::There>(Off { process, tables: [0, 0] });
    }
}

#[test]
fn what_is_lost_is_found_if_another_table_than_the_home_has_a_wrong_date() {
    for other in [-DAYS_MS, DAYS_MS] {
        finds_the_last_call::<there::There>(Off { process: 0, tables: [0, other] });
    }
}

/// Loses the event of `last`. A sweep must find it within ten minutes.
fn finds_the_last_call<W: Workflow<Input = u64, Output = u64>>(off: Off) {
    virtual_time(0, async {
        let mut config = Embedded::<W>::config();
        config.profile = Profile::TOKYO;
        config.epoch_ms = Some(1_800_000_000_000);
        let clouds = LocalClouds::new(config).unwrap();
        let outages = Arc::new(Outages::default());
        let seen = |backends| shifted(off, TimeSource::TheTable, outages.around(backends));
        deploy::<W>(&clouds, &unfused::options(), seen);
        outages.lose_next("last", 1);
        let client = Client::<W>::new(clouds.backends_for_client(), unfused::options());
        let sweeper = Runtime::new::<W>(clouds.backends_from(0), unfused::options());
        let run = client.start("key", 3).await.unwrap();
        let sweeping = async {
            for _ in 0..10 {
                tokio::time::sleep(MINUTE).await;
                sweeper.sweep(10).await.unwrap();
            }
        };
        tokio::select! {
            biased;
            result = client.result(&run) => assert_eq!(result.unwrap(), 6),
            () = sweeping => panic!("{off:?}: it was not found"),
        }
    });
}
