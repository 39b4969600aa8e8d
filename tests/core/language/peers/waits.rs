//! Sleeps of minutes and hours, a thousand sleeps at once, and sleeps that outlast the process.

use std::time::Duration;

use futures_util::future::join_all;
use jointlambda::Embedded;
use jointlambda_local::{Storage, virtual_time};
use jointlambda_testing::Conditions;
use jointlambda_trials::unfused;
use tokio::time::Instant;

const HOUR: Duration = Duration::from_secs(3600);
/// How many seconds late a run may continue. A sweep comes every minute, and one may just have passed.
const LATE_S: u64 = 180;

mod naps {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Sleeps for each of these times, one after another. Returns how many seconds each sleep took.
        #[workflow]
        pub(crate) async fn nap(times: Vec<String>) -> Vec<u64> {
            let mut slept = Vec::new();
            for time in times {
                let began = now();
                sleep(time.as_str()).await;
                slept.push(now().duration_since(began).unwrap_or_default().as_secs_f64().round() as u64);
            }
            keep(slept).await
        }

        #[function]
        async fn keep(slept: Vec<u64>) -> Vec<u64> { slept }
    }
}

#[test]
fn a_run_goes_on_when_its_time_has_come() {
    let (times, seconds) = (["90s", "1m", "1h", "3 days"], [90, 60, 3_600, 3 * 86_400]);
    let times: Vec<_> = times.map(str::to_owned).into();
    assert_eq!(Conditions::default().plain::<naps::Nap>(times.clone()), seconds);
    let slept = Conditions::default().run::<naps::Nap>(times).unwrap();
    let is_in_time = |(slept, asked): (&u64, u64)| (asked..=asked + LATE_S).contains(slept);
    assert!(slept.len() == 4 && slept.iter().zip(seconds).all(is_in_time), "{slept:?}");
}

#[test]
fn a_sleep_outlives_its_process() {
    let folder = tempfile::tempdir().unwrap();
    let process = |hour: u64| {
        let mut config = Embedded::<naps::Nap>::config();
        config.storage = Storage::Disk(folder.path().to_owned());
        config.epoch_ms = Some(1_800_000_000_000 + hour * 3_600_000);
        Embedded::<naps::Nap>::new(config, unfused::options()).unwrap()
    };
    let times = vec!["3h".to_owned()];
    virtual_time(0, async {
        let clouds = process(0);
        let ended = tokio::time::timeout(HOUR, clouds.run("key", times.clone())).await;
        assert!(ended.is_err(), "{ended:?}");
    });
    virtual_time(1, async {
        let (clouds, began) = (process(1), Instant::now());
        let slept = clouds.run("key", times).await.unwrap();
        assert!((10_800..=10_800 + LATE_S).contains(&slept[0]), "{slept:?}");
        assert!(began.elapsed() < 2 * HOUR + Duration::from_secs(LATE_S), "{:?}", began.elapsed());
    });
}

mod dozes {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Sleeps for all of these times at once, in milliseconds. Returns their sum.
        #[workflow]
        pub(crate) async fn doze(times: Vec<u64>) -> u64 {
            let slept = fan_out(times, async |time| {
                sleep(std::time::Duration::from_millis(time)).await;
                time
            })
            .await;
            sum(slept).await
        }

        #[function]
        async fn sum(slept: Vec<u64>) -> u64 { slept.iter().sum() }
    }
}

/// How many writes a run with such a sleep needs.
fn writes(milliseconds: u64) -> u64 {
    virtual_time(0, async {
        let clouds = unfused::in_memory::<dozes::Doze>();
        assert_eq!(clouds.run("key", vec![milliseconds]).await.unwrap(), milliseconds);
        clouds.clouds().idle().await;
        let usage = clouds.clouds().meter().total().unwrap();
        usage.table_creates + usage.table_arrives
    })
}

#[test]
fn a_short_sleep_has_no_row() {
    assert_eq!(writes(2_000), writes(0));
    assert!(writes(2_001) > writes(0));
}

#[test]
fn a_thousand_sleeps_at_once_all_end() {
    let times: Vec<u64> = (0..20).map(|branch| 10 + 2 * branch).collect();
    virtual_time(0, async {
        let (clouds, began) = (unfused::in_memory::<dozes::Doze>(), Instant::now());
        let keys: Vec<_> = (0..50).map(|run| run.to_string()).collect();
        let (runs, sum) = (keys.iter().map(|key| clouds.run(key, times.clone())), times.iter().sum::<u64>());
        assert!(join_all(runs).await.into_iter().all(|slept| slept.unwrap() == sum));
        assert!(began.elapsed() >= Duration::from_millis(48), "{:?}", began.elapsed());
    });
}
