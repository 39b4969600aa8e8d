//! Tables whose answers have a wrong date, or none: the home table or another one, from the start or from a
//! later moment. Decisions that cannot be taken back use the earliest time of all tables.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use jointlambda::{Client, Embedded, RunError, StartError, Workflow};
use jointlambda_local::{LocalClouds, virtual_time};
use jointlambda_runtime::{
    Runtime,
    backend::{Backend, Timestamp},
};
use jointlambda_testing::harness::deploy;
use jointlambda_testkit::layer::Layer;
use jointlambda_trials::unfused;

const MINUTE: Duration = Duration::from_secs(60);
const DAY_MS: i64 = 24 * 3_600_000;

/// The date in a table's answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Date {
    Right,
    /// Off by this many milliseconds.
    Off(i64),
    /// There is never a date.
    Absent,
    /// The date of the first answer each time, as from a cache.
    Cached,
}

const WRONG: [Date; 4] = [Date::Off(9 * DAY_MS), Date::Off(-9 * DAY_MS), Date::Absent, Date::Cached];

/// A table that has its own date from some moment on.
struct Dated {
    date: Date,
    from: Arc<AtomicBool>,
    first: Timestamp,
}

impl Dated {
    fn put_over(backend: Backend, date: Date, from: &Arc<AtomicBool>) -> Backend {
        Dated { date, from: from.clone(), first: backend.table.now() }.over(backend)
    }

    fn date(&self) -> Date {
        if self.from.load(Relaxed) { self.date } else { Date::Right }
    }
}

impl Layer for Dated {
    fn start_time(&self, beneath: &Backend, _: &jointlambda::RunId) -> Timestamp {
        self.now(beneath)
    }

    fn now(&self, beneath: &Backend) -> Timestamp {
        self.known_time(beneath).unwrap_or_else(|| beneath.table.now())
    }

    fn known_time(&self, beneath: &Backend) -> Option<Timestamp> {
        match self.date() {
            Date::Right => Some(beneath.table.now()),
            Date::Off(ms) => Some(beneath.table.now().saturating_add_signed(ms)),
            Date::Absent => None,
            Date::Cached => Some(self.first),
        }
    }

    fn ahead_ms(&self, _: &Backend) -> i64 {
        match self.date() {
            Date::Off(ms) => ms,
            _ => 0,
        }
    }
}

mod there_and_back {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub(crate) async fn there_and_back(n: u64) -> u64 {
            let all = fan_out(0..n, async |x| there(x).await).await;
            back(all.len() as u64).await
        }

        #[function(on = ALI, timeout = "5m")]
        async fn there(x: u64) -> u64 {
            tokio::time::sleep(2 * super::MINUTE).await;
            x
        }

        #[function(on = AWS, timeout = "5m")]
        async fn back(x: u64) -> u64 {
            tokio::time::sleep(2 * super::MINUTE).await;
            x
        }
    }
}

mod at_home {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn at_home(n: u64) -> u64 {
            let all = fan_out(0..n, async |x| slow(x).await).await;
            slow(all.len() as u64).await
        }

        #[function(on = AWS, timeout = "5m")]
        async fn slow(x: u64) -> u64 {
            tokio::time::sleep(2 * super::MINUTE).await;
            x
        }
    }
}

mod with_a_break {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub(crate) async fn with_a_break(n: u64) -> u64 {
            let away = there(n).await;
            sleep("1h").await;
            let home = back(away).await;
            sleep("1h").await;
            home
        }

        #[function(on = ALI)]
        async fn there(x: u64) -> u64 { x }

        #[function(on = AWS)]
        async fn back(x: u64) -> u64 { x }
    }
}

mod with_breaks_at_home {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn with_breaks_at_home(n: u64) -> u64 {
            let rested = same(n).await;
            sleep("1s").await;
            let rested = same(rested).await;
            sleep("1h").await;
            same(rested).await
        }

        #[function(on = AWS)]
        async fn same(x: u64) -> u64 { x }
    }
}

/// Runs `W` while table `wrong` has a wrong date, for functions and sweeps. The date is wrong from the start,
/// or from the first minute on. The client's machine and tables are right.
fn ends<W: Workflow<Input = u64, Output = u64>>(
    wrong: usize,
    date: Date,
    is_late: bool,
) -> Result<u64, RunError> {
    virtual_time(0, async {
        let mut config = Embedded::<W>::config();
        config.epoch_ms = Some(1_800_000_000_000);
        let clouds = LocalClouds::new(config).unwrap();
        let from = Arc::new(AtomicBool::new(!is_late));
        let dated = |backends: Vec<Backend>| -> Vec<Backend> {
            let dated = |(cloud, one): (usize, Backend)| {
                let date = if cloud == wrong { date } else { Date::Right };
                Dated::put_over(one, date, &from)
            };
            backends.into_iter().enumerate().map(dated).collect()
        };
        let options = unfused::options();
        deploy::<W>(&clouds, &options, &dated);
        let client = Client::<W>::new(clouds.backends_for_client(), options.clone());
        let sweeper = Runtime::new::<W>(dated(clouds.backends_from(0)), options);
        let run = client.start("key", 3).await.unwrap();
        let sweeping = async {
            loop {
                tokio::time::sleep(MINUTE).await;
                from.store(true, Relaxed);
                let _ = sweeper.sweep_for(5 * MINUTE).await;
            }
        };
        tokio::select! {
            biased;
            result = client.result(&run) => result,
            () = sweeping => unreachable!(),
            () = tokio::time::sleep(Duration::from_secs(30 * 24 * 3_600)) => panic!("it never ends"),
        }
    })
}

#[test]
fn one_of_two_tables_with_a_wrong_date_ends_no_run_before_its_time() {
    for wrong in [0, 1] {
        for date in WRONG {
            for is_late in [false, true] {
                let ended = ends::<there_and_back::ThereAndBack>(wrong, date, is_late);
                assert!(matches!(ended, Ok(3)), "table {wrong}, {date:?}, late: {is_late}: {ended:?}");
            }
        }
    }
}

#[test]
fn the_only_table_is_believed_only_if_it_tells_a_time() {
    for date in WRONG {
        for is_late in [false, true] {
            let ended = ends::<at_home::AtHome>(0, date, is_late);
            match date {
                // Functions and sweeps know only this time. By it, the run is past its deadline.
                Date::Off(ms) if ms > 0 => assert!(matches!(ended, Err(RunError::Failed(_))), "{ended:?}"),
                _ => assert!(matches!(ended, Ok(3)), "{date:?}, late: {is_late}: {ended:?}"),
            }
        }
    }
}

#[test]
fn a_wait_ends_while_one_table_tells_a_time_that_is_ahead_or_none() {
    for date in [Date::Off(9 * DAY_MS), Date::Absent] {
        for is_late in [false, true] {
            for wrong in [0, 1] {
                let ended = ends::<with_a_break::WithABreak>(wrong, date, is_late);
                assert!(matches!(ended, Ok(3)), "table {wrong}, {date:?}, late: {is_late}: {ended:?}");
            }
        }
    }
    for is_late in [false, true] {
        let ended = ends::<with_breaks_at_home::WithBreaksAtHome>(0, Date::Absent, is_late);
        assert!(matches!(ended, Ok(3)), "late: {is_late}: {ended:?}");
    }
}

#[test]
fn tables_whose_clocks_differ_are_named() {
    virtual_time(0, async {
        for (off_ms, says) in [
            (0, None),
            (9_000, None),
            (12_000, Some("the clock of the table of ALI is 12 s ahead of that of AWS")),
            (-12_000, Some("the clock of the table of AWS is 12 s ahead of that of ALI")),
        ] {
            let mut config = Embedded::<there_and_back::ThereAndBack>::config();
            config.epoch_ms = Some(1_800_000_000_000);
            let clouds = LocalClouds::new(config).unwrap();
            let mut backends = clouds.backends_for_client();
            backends[1] = Dated::put_over(backends[1].clone(), Date::Off(off_ms), &Arc::new(true.into()));
            let client = Client::<there_and_back::ThereAndBack>::new(backends, unfused::options());
            let apart = client.clocks_apart().map(|apart| apart.to_string());
            assert_eq!(apart.is_some(), says.is_some(), "{off_ms}: {apart:?}");
            assert!(says.is_none_or(|says| apart.unwrap().starts_with(says)), "{off_ms}");
        }
    });
}

#[test]
fn a_copy_that_comes_to_its_commit_after_the_rows_of_its_run_makes_none() {
    virtual_time(0, async {
        let mut config = Embedded::<at_home::AtHome>::config();
        config.epoch_ms = Some(1_800_000_000_000);
        let clouds = LocalClouds::new(config).unwrap();
        let from = Arc::new(AtomicBool::new(false));
        let dated = |one| Dated::put_over(one, Date::Off(9 * DAY_MS), &from);
        let backends: Vec<_> = clouds.backends_from(0).into_iter().map(dated).collect();
        clouds.serve(0, Arc::new(Runtime::new::<at_home::AtHome>(backends, unfused::options())));
        let client = Client::<at_home::AtHome>::new(clouds.backends_for_client(), unfused::options());
        client.start("key", 3).await.unwrap();
        // While a function runs, the tables' dates jump by nine days, as if its process had been frozen.
        tokio::time::sleep(MINUTE).await;
        let before = clouds.meter();
        from.store(true, Relaxed);
        clouds.idle().await;
        let used = clouds.meter().since(&before).total().unwrap();
        assert_eq!((used.table_creates, used.table_arrives, used.invocations), (0, 0, 0));
    });
}

#[test]
fn a_client_starts_no_run_by_a_clock_that_is_off() {
    virtual_time(0, async {
        for (date, starts) in [
            (Date::Off(9 * DAY_MS), false),
            (Date::Off(-9 * DAY_MS), false),
            (Date::Off(60_000), true),
            (Date::Absent, true),
        ] {
            let mut config = Embedded::<at_home::AtHome>::config();
            config.epoch_ms = Some(1_800_000_000_000);
            let clouds = LocalClouds::new(config).unwrap();
            let dated = |one| Dated::put_over(one, date, &Arc::new(true.into()));
            let backends = clouds.backends_for_client().into_iter().map(dated).collect();
            let client = Client::<at_home::AtHome>::new(backends, unfused::options());
            let started = client.start("key", 1).await;
            // A start may also fail for another reason, because nothing runs functions here.
            let is_refused = matches!(started, Err(StartError::Clock { .. }));
            assert_eq!(is_refused, !starts, "{date:?}: {started:?}");
        }
    });
}
