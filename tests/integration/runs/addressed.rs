//! Children with a chosen key, messages between runs, and their mocks.

use std::{
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    time::Duration,
};

use jointlambda::{Embedded, NotSent, Status};
use jointlambda_local::virtual_time;
use jointlambda_runtime::{app::AnyApp, untyped::AnyWorkflow};
use jointlambda_testing::{Conditions, calls};
use tokio::time::{Instant, sleep};

static IS_FIXED: AtomicBool = AtomicBool::new(false);

#[jointlambda::workflow_mod]
mod shop {
    use jointlambda::{NotSent, child, prelude::*};

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[topic]
    pub(crate) const TRACKING: Topic<u32> = Topic::named("tracking");
    #[topic]
    pub(crate) const SHIPPED: Topic<u32> = Topic::named("shipped");

    /// Returns what its shipments have returned, and what they have told it.
    #[workflow]
    pub(crate) async fn order(keys: Vec<String>) -> (Vec<Result<u32, String>>, u32) {
        let (mut shipped, own, mut told) = (SHIPPED.open(), own_key().await, 0);
        let mut ends = Vec::new();
        for key in keys {
            ends.push(
                catch(child::<Shipment>(own.clone()).key(key)).await.map_err(|failed| failed.to_string()),
            );
        }
        while let Some(number) = shipped.next_or_close().await {
            told += number;
        }
        (ends, told)
    }

    #[workflow(child)]
    pub(crate) async fn shipment(order: String) -> u32 {
        let mut tracking = TRACKING.open();
        let number = tracking.next().within("2h").await.unwrap_or(0);
        SHIPPED.send::<Order>(order, number).await.map_or(0, |()| number)
    }

    #[workflow]
    pub(crate) async fn notify(key: String) -> Result<(), NotSent> {
        TRACKING.send::<Shipment>(key, 5).await
    }

    #[workflow]
    pub(crate) async fn fragile(key: String) -> u32 {
        child::<Flaky>(()).key(key).await
    }

    #[workflow(child)]
    pub(crate) async fn flaky() -> u32 {
        check().await
    }

    #[workflow]
    pub(crate) async fn polling() -> u32 {
        let mut polls = 1;
        while !is_ready().await {
            polls += 1;
            sleep("5s").await;
        }
        polls
    }

    #[function]
    async fn own_key() -> String {
        jointlambda::call().run_key().await.unwrap()
    }

    #[function]
    async fn check() -> u32 {
        assert!(super::IS_FIXED.load(super::SeqCst));
        1
    }

    #[function]
    pub(crate) async fn is_ready() -> bool {
        false
    }
}

fn keys(all: &[&str]) -> Vec<String> {
    all.iter().map(|&key| key.to_owned()).collect()
}

#[test]
fn a_message_reaches_one_child_and_its_answer_the_parent_once() {
    let conditions =
        Conditions::default().key("order 1").send_to("0s", "west", &shop::TRACKING, 7).same_calls();
    conditions
        .every_fault::<shop::Order>(keys(&["west"]), |ended| assert_eq!(ended.unwrap(), (vec![Ok(7)], 7)));
    assert_eq!(conditions.run::<shop::Order>(keys(&["east", "west"])).unwrap(), (vec![Ok(0), Ok(7)], 7));
}

#[test]
fn a_key_that_is_taken_or_empty_fails_the_child() {
    let input = keys(&["east", "east", ""]);
    let (ends, _) = Conditions::default().run::<shop::Order>(input.clone()).unwrap();
    assert_eq!(ends, Conditions::default().plain::<shop::Order>(input).0);
    assert!(ends[0].is_ok() && ends[2].is_err(), "{ends:?}");
    assert!(
        ends[1].as_ref().unwrap_err().contains("the key `east` names another run of `shipment`"),
        "{ends:?}"
    );
}

#[test]
fn children_and_recipients_have_mocks() {
    let mocked = Conditions::default()
        .mock_child::<shop::Shipment>(|order| if order == "test" { 3 } else { panic!("lost") });
    assert_eq!(mocked.clone().same_calls().run::<shop::Order>(keys(&["east"])).unwrap(), (vec![Ok(3)], 0));
    assert_eq!(mocked.key("other").run::<shop::Order>(keys(&["east"])).unwrap().0, [Err("lost".to_owned())]);

    assert_eq!(
        Conditions::default().run::<shop::Notify>("east".to_owned()).unwrap(),
        Err(NotSent::NoSuchRun)
    );
    let open = Conditions::default().mock_send(&shop::TRACKING, |key, number| {
        if (key, number) == ("east", 5) { Ok(()) } else { Err(NotSent::Ended) }
    });
    assert_eq!(open.run::<shop::Notify>("east".to_owned()).unwrap(), Ok(()));
    assert_eq!(open.plain::<shop::Notify>("west".to_owned()), Err(NotSent::Ended));
}

#[test]
fn a_mock_counts_each_call_once_in_each_run() {
    let mut polls = 0;
    let third = Conditions::default().mock_mut(shop::is_ready, move || {
        polls += 1;
        polls == 3
    });
    third
        .all_cores()
        .every_fault::<shop::Polling>((), |ended| assert_eq!((ended.unwrap(), calls().len()), (3, 3)));
}

#[test]
fn a_parent_redrives_and_purges_its_own_child_and_no_other() {
    virtual_time(0, async {
        let clouds = Embedded::<shop::Fragile>::in_memory();
        let (client, children) = (clouds.client(), clouds.client_of::<shop::Flaky>());
        assert!(clouds.run("first", "shared".to_owned()).await.is_err());
        let taken = clouds.run("second", "shared".to_owned()).await.unwrap_err().to_string();
        assert!(taken.contains("names another run"), "{taken}");
        IS_FIXED.store(true, SeqCst);
        assert!(clouds.redrive("second").await.is_err());
        assert!(client.report(&client.run_id("second")).await.unwrap().children.is_empty());
        sleep(Duration::from_hours(25)).await;
        client.purge(&client.run_id("second")).await.unwrap();
        assert_eq!(clouds.redrive("first").await.unwrap(), 1);
        assert_eq!(client.report(&client.run_id("first")).await.unwrap().children[0].run.key, "shared");
        assert_eq!(children.status(&children.run_id("shared")).await.unwrap(), Status::Returned);
    });
}

#[test]
fn embedded_clouds_fire_timers_on_time_under_a_plain_client() {
    virtual_time(0, async {
        let clouds = Embedded::<shop::Order>::in_memory();
        let (client, began) = (clouds.client(), Instant::now());
        let run = client.start("order", keys(&["east", "west"])).await.unwrap();
        sleep(Duration::from_hours(4) - Duration::from_secs(1)).await;
        assert_eq!(client.status(&run).await.unwrap(), Status::Running);
        client.result(&run).await.unwrap();
        assert!(began.elapsed() < Duration::from_hours(4) + Duration::from_secs(1), "{:?}", began.elapsed());
    });
}

#[tokio::test(start_paused = true)]
async fn a_run_that_a_refused_message_has_ended_sends_it_again_in_a_redrive() {
    let clouds = jointlambda::Embedded::<shop::Notify>::in_memory();
    assert_eq!(clouds.run("key", "east".to_owned()).await.unwrap(), Err(NotSent::NoSuchRun));
    assert_eq!(clouds.redrive("key").await.unwrap(), Err(NotSent::NoSuchRun));
}

#[test]
fn the_role_of_a_sender_may_wake_the_recipient() {
    let [sender, other] = [AnyWorkflow::of::<shop::Notify>(), AnyWorkflow::of::<shop::Polling>()];
    let app = AnyApp::new(Some("shop"), vec![sender, other, AnyWorkflow::of::<shop::Shipment>()]);
    let reached_by = |workflow| Vec::from_iter(jointlambda_deploy::reached_by(&app, workflow));

    assert_eq!(reached_by(sender), ["shipment"]);
    assert!(reached_by(other).is_empty());
}
