//! The deadline of a run for which nobody has stated one, and the starts that a stated one refuses.

use std::time::Duration;

use jointlambda::{Client, Embedded, Options, Workflow};
use jointlambda_local::virtual_time;
use jointlambda_runtime::backend::{Backend, StoreError};
use jointlambda_testing::{Conditions, run};
use jointlambda_testkit::layer::{self, Layer};

use self::workflows::*;

const DAY: Duration = Duration::from_hours(24);

#[jointlambda::workflow_mod]
mod workflows {
    use std::time::Duration;

    use jointlambda::{Topic, child, prelude::*, select};

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[topic]
    pub(crate) const NUMBERS: Topic<u64> = Topic::named("numbers");

    #[workflow(child)]
    pub(crate) async fn quick(n: u64) -> u64 {
        same(n).await
    }

    #[workflow(child)]
    pub(crate) async fn trial(n: u64) -> u64 {
        let n = same(n).await;
        sleep("14 days").await;
        same(n).await
    }

    #[workflow]
    pub(crate) async fn twice(n: u64) -> u64 {
        let n = remind(n).await;
        remind(n).await
    }

    async fn remind(n: u64) -> u64 {
        sleep(Duration::from_secs(5 * 86_400)).await;
        same(n).await
    }

    #[workflow]
    pub(crate) async fn either(n: u64) {
        if n == 0 {
            sleep("3d").await
        } else {
            join!(sleep("2d"), sleep("9d"));
        }
    }

    #[workflow]
    pub(crate) async fn monthly(mut n: u64) -> u64 {
        for _ in 1..=24 {
            sleep("30d").await;
            n = same(n + 1).await;
        }
        n
    }

    #[workflow]
    pub(crate) async fn polling(n: u64) {
        for _ in 0..100 {
            if same(n).await == 0 {
                break;
            }
            sleep("1d").await;
        }
    }

    #[workflow]
    pub(crate) async fn counted(n: u64) {
        for _ in 0..n {
            sleep("1d").await;
        }
    }

    #[workflow]
    pub(crate) async fn together(n: u64) {
        fan_out(0..n, async |_| sleep("1d").await).await;
    }

    #[workflow]
    pub(crate) async fn in_turns(n: u64) {
        fan_out(0..n, async |_| sleep("1d").await).at_most(2).await;
    }

    #[workflow]
    pub(crate) async fn computed(n: u64) {
        let n = same(n).await;
        sleep(Duration::from_hours(n)).await;
    }

    #[workflow]
    pub(crate) async fn approval() -> u64 {
        let (_, answer) = callback::<u64>();
        answer.await
    }

    #[workflow]
    pub(crate) async fn timed_approval() -> Option<u64> {
        let (_, answer) = callback::<u64>();
        answer.within("10d").await.ok()
    }

    #[workflow]
    pub(crate) async fn late_approval() -> u64 {
        sleep("400d").await;
        let (_, answer) = callback::<u64>();
        answer.await
    }

    #[workflow]
    pub(crate) async fn listener() -> u64 {
        let mut numbers = NUMBERS.open();
        numbers.next().await
    }

    #[workflow]
    pub(crate) async fn timed_listener() -> u64 {
        let mut numbers = NUMBERS.open();
        let first = numbers.next().within("1d").await.unwrap_or(0);
        let second = select! {
            number = numbers.next() => number,
            _ = sleep("2d") => 0,
        };
        first + second + numbers.next_or_close().await.unwrap_or(0)
    }

    #[workflow]
    pub(crate) async fn limited_call(n: u64) -> Option<u64> {
        catch(same(n)).within("8d").await.ok()
    }

    #[workflow]
    pub(crate) async fn parent(n: u64) -> u64 {
        let n = child::<Trial>(n).await;
        child::<Trial>(n).await
    }

    #[workflow]
    pub(crate) async fn parent_of_quick(mut n: u64) {
        while n > 0 {
            n = child::<Quick>(n - 1).await;
        }
    }

    #[workflow(child, deadline = "30d")]
    pub(crate) async fn stated(n: u64) -> u64 {
        same(n).await
    }

    #[workflow]
    pub(crate) async fn parent_of_stated(n: u64) -> u64 {
        child::<Stated>(n).await
    }

    #[workflow]
    pub(crate) async fn detaching(n: u64) {
        child::<Trial>(n).detach("trial").await;
    }

    #[workflow(child)]
    pub(crate) async fn recursive(n: u64) {
        sleep("1d").await;
        if n > 0 {
            child::<Recursive>(n - 1).await;
        }
    }

    #[function]
    async fn same(number: u64) -> u64 {
        number
    }
}

fn days<W: Workflow>() -> u64 {
    virtual_time(0, async { Embedded::<W>::in_memory().client().deadline().as_secs() / DAY.as_secs() })
}

#[test]
fn a_run_gets_seven_days_and_its_waits_where_those_have_a_bound() {
    assert_eq!([days::<Quick>(), days::<Trial>(), days::<Twice>(), days::<Either>()], [7, 21, 17, 16]);
    assert_eq!([days::<Monthly>(), days::<Polling>(), days::<Together>()], [727, 107, 8]);
    assert_eq!([days::<TimedApproval>(), days::<TimedListener>(), days::<LimitedCall>()], [17, 10, 15]);
}

#[test]
fn a_run_with_other_waits_gets_a_year() {
    assert_eq!([days::<Counted>(), days::<InTurns>(), days::<Computed>(), days::<Recursive>()], [365; 4]);
    assert_eq!([days::<Approval>(), days::<Listener>(), days::<LateApproval>()], [365, 365, 407]);
}

#[test]
fn a_parent_has_time_for_the_children_that_it_awaits() {
    assert_eq!([days::<Parent>(), days::<ParentOfStated>()], [35, 37]);
    assert_eq!([days::<ParentOfQuick>(), days::<Detaching>()], [7, 7]);
}

#[test]
fn long_waits_end_without_a_stated_deadline() {
    assert_eq!([run::<Trial>(1).unwrap(), run::<Parent>(2).unwrap()], [1, 2]);
    assert_eq!(Conditions::default().send("8d", &NUMBERS, 3).run::<Listener>(()).unwrap(), 3);
}

/// The refusal of a start with a deadline of so many days.
fn refusal<W: Workflow<Input = u64>>(days: u32) -> Option<String> {
    virtual_time(0, async {
        let options = Options::default().deadline(days * DAY);
        let clouds = Embedded::<W>::new(Embedded::<W>::config(), options).unwrap();

        let error = clouds.client().start("key", 1).await.err()?;
        assert_eq!(clouds.clouds().holdings().unwrap().rows, 0);
        Some(error.to_string())
    })
}

#[test]
fn a_start_is_refused_if_its_literal_waits_cannot_fit() {
    let why = refusal::<Trial>(14).expect("the wait does not fit");
    assert!(why.starts_with("a run of `trial` would fail in its waits of "), "{why}");

    assert!(refusal::<Twice>(8).is_some() && refusal::<Monthly>(700).is_some());
    assert!(refusal::<Parent>(10).is_some_and(|why| why.contains("`trial`")));
    assert_eq!([refusal::<Trial>(15), refusal::<Polling>(2), refusal::<Detaching>(1)], [None, None, None]);
}

/// A bucket that responds like this if it is asked how long it keeps objects.
struct Bucket(layer::Result<Option<Duration>>);

impl Layer for Bucket {
    async fn lifetime(&self, _: &Backend) -> layer::Result<Option<Duration>> {
        self.0.clone()
    }
}

/// The refusal of a start on such a bucket.
fn refusal_by<W: Workflow<Input = u64>>(response: &layer::Result<Option<Duration>>) -> Option<String> {
    virtual_time(0, async {
        let clouds = Embedded::<W>::in_memory();
        let backends = layer::over_all(clouds.clouds().backends_for_client(), |_| Bucket(response.clone()));

        let error = Client::<W>::new(backends, Options::default()).start("key", 1).await.err()?;
        assert_eq!(clouds.clouds().holdings().unwrap().rows, 0);
        Some(error.to_string())
    })
}

#[test]
fn a_start_is_refused_if_the_bucket_deletes_objects_before_the_deadline() {
    let earlier = Ok(Some(19 * DAY));
    let why = refusal_by::<Trial>(&earlier).expect("21 days do not fit");
    assert!(why.starts_with("the bucket of `AWS` deletes large values after 19d"), "{why}");

    assert!(refusal_by::<Stated>(&earlier).is_some());
    assert_eq!([refusal_by::<Twice>(&earlier), refusal_by::<Trial>(&Ok(Some(22 * DAY)))], [None, None]);
    assert_eq!(refusal_by::<Trial>(&Err(StoreError::Throttled)), None);
}

#[test]
fn a_bucket_whose_rule_cannot_be_read_counts_as_one_of_an_earlier_release() {
    let denied = Err(StoreError::Denied("no permission".to_owned()));
    assert!(refusal_by::<Trial>(&denied).is_some_and(|why| why.contains("deploy again")));
    assert_eq!([refusal_by::<Twice>(&denied), refusal_by::<Stated>(&denied)], [None, None]);
}

#[test]
fn a_repeated_start_finds_its_run_whatever_its_own_deadline_is() {
    virtual_time(0, async {
        let clouds = Embedded::<Trial>::in_memory();
        let run = clouds.client().start("key", 1).await.unwrap();

        let hasty =
            Client::<Trial>::new(clouds.clouds().backends_for_client(), Options::default().deadline(DAY));
        assert_eq!(hasty.start("key", 1).await.unwrap(), run);
    });
}

#[test]
fn a_redrive_with_a_longer_deadline_extends_the_expiry() {
    virtual_time(0, async {
        let options = Options::default().deadline(7 * DAY);
        let clouds = Embedded::<Computed>::new(Embedded::<Computed>::config(), options).unwrap();
        clouds.run("key", 30 * 24).await.unwrap_err();

        let options = Options::default().deadline(60 * DAY);
        let patient = Client::<Computed>::new(clouds.clouds().backends_for_client(), options);
        let run = patient.run_id("key");
        patient.redrive(&run).await.unwrap();

        tokio::time::sleep(25 * DAY).await;
        clouds.clouds().sweep_expired().await.unwrap();
        clouds.run("key", 30 * 24).await.unwrap();
        assert_eq!(patient.report(&run).await.unwrap().redrives, 1);
    });
}

/// A table that extends no rows.
struct Unscannable;

impl Layer for Unscannable {
    async fn extend(&self, _: &Backend, _: &[String], _: u64) -> layer::Result<()> {
        Err(StoreError::Denied("no scan".to_owned()))
    }
}

#[test]
fn only_a_longer_deadline_depends_on_an_extension() {
    virtual_time(0, async {
        let clouds =
            Embedded::<Computed>::new(Embedded::<Computed>::config(), Options::default().deadline(7 * DAY))
                .unwrap();
        clouds.run("key", 8 * 24).await.unwrap_err();
        tokio::time::sleep(15 * DAY).await;

        let client = |days: u32| {
            let backends = layer::over_all(clouds.clouds().backends_for_client(), |_| Unscannable);
            Client::<Computed>::new(backends, Options::default().deadline(days * DAY))
        };
        let run = client(7).run_id("key");
        assert!(client(60).redrive(&run).await.is_err());

        // The rows expire on day 18.
        client(7).redrive(&run).await.unwrap();
        let report = client(7).report(&run).await.unwrap();
        assert_eq!((report.deadline - report.started_at) / DAY.as_millis() as u64, 18);
    });
}
