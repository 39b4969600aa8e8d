//! What is kept after a deadline, and whose deadline counts for a child.

use std::time::Duration;

use jointlambda::{Embedded, Workflow, testing::run};

use self::workflows::*;

const DAY: Duration = Duration::from_hours(24);

#[jointlambda::workflow_mod]
mod workflows {
    use std::time::Duration;

    use jointlambda::{Topic, child, prelude::*};

    const HOME: Cloud = Cloud::server("home");

    #[workflow(deadline = "30d")]
    pub(crate) async fn patient(hours: u64) -> u64 {
        let hours = same(hours).await;
        sleep(Duration::from_hours(hours)).await;
        same(hours).await
    }

    #[topic]
    pub(crate) const NUMBERS: Topic<u64> = Topic::named("numbers");

    #[workflow(deadline = "30d")]
    pub(crate) async fn listener() -> u64 {
        let mut numbers = NUMBERS.open();
        same(0).await;
        numbers.next().await
    }

    #[workflow]
    pub(crate) async fn parent(hours: u64) -> Option<u64> {
        let got = catch(child::<Hasty>(hours)).await.ok();
        sleep("5 days").await;
        got
    }

    #[workflow(child, deadline = "2h")]
    pub(crate) async fn hasty(hours: u64) -> u64 {
        sleep(Duration::from_hours(hours)).await;
        same(hours).await
    }

    #[workflow(child)]
    pub(crate) async fn again(key: String) {
        if !key.is_empty() {
            child::<Again>(String::new()).detach(key).await;
        }
    }

    #[function]
    async fn same(number: u64) -> u64 {
        number
    }
}

/// Lets days pass, in which rows expire.
async fn wait<W: Workflow>(clouds: &Embedded<W>, days: u32) {
    tokio::time::sleep(DAY * days).await;
    clouds.clouds().sweep_expired().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_run_that_returns_in_its_last_hour_keeps_its_key_for_the_retention() {
    let (clouds, hours) = (Embedded::<Patient>::in_memory(), 30 * 24 - 1);
    assert_eq!(clouds.run("key", hours).await.unwrap(), hours);
    wait(&clouds, 8).await;
    assert!(clouds.client().start("key", 0).await.is_err());
    assert_eq!(clouds.client().result(&clouds.client().run_id("key")).await.unwrap(), hours);
}

#[tokio::test(start_paused = true)]
async fn a_run_that_fails_at_its_deadline_can_be_redriven_two_days_later() {
    let clouds = Embedded::<Listener>::in_memory();
    assert!(clouds.run("key", ()).await.is_err());
    wait(&clouds, 2).await;
    clouds.client().redrive(&clouds.client().run_id("key")).await.unwrap();
    clouds.client().send("key", &NUMBERS, "id", 7).await.unwrap();
    assert_eq!(clouds.run("key", ()).await.unwrap(), 7);
}

#[test]
fn the_earlier_deadline_of_a_child_counts() {
    assert_eq!([1, 3].map(|hours| run::<Parent>(hours).unwrap()), [Some(1), None]);
}

#[tokio::test(start_paused = true)]
async fn a_run_cannot_detach_another_under_its_own_key() {
    let clouds = Embedded::<Again>::in_memory();
    clouds.run("one", "other".to_owned()).await.unwrap();
    let error = clouds.run("own", "own".to_owned()).await.unwrap_err();
    assert!(error.to_string().contains("own key"), "{error}");
}
