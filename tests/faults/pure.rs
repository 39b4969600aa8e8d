//! `pure`: consecutive calls are one instance, whatever their shape. All rules for an instance apply to them.

mod workflows;

use std::{collections::BTreeSet, time::Duration};

use jointlambda::{Embedded, Options, Status, Workflow, runs::InstanceState};
use jointlambda_local::{Profile, virtual_time};
use jointlambda_testing::Conditions;
use jointlambda_trials::{plain::Plain, search::Search};
use tokio::time::Instant;

use crate::{cancelling::Cancel, many_faults::at_random};
use workflows::{drawn::Drawn, mixed::Mixed, ten::Ten, tried::Tried, wrong::Wrong};

/// A deployment in Tokyo.
fn in_tokyo<W: Workflow>() -> Embedded<W> {
    let mut config = Embedded::<W>::config();
    config.profile = Profile::TOKYO;
    Embedded::new(config, Options::default()).expect("it is in memory")
}

#[test]
fn a_chain_of_ten_costs_as_much_as_one_call() {
    let usage = virtual_time(0, async {
        let clouds = in_tokyo::<Ten>();
        clouds.client().start("key", 0).await.unwrap();
        clouds.clouds().idle().await;
        clouds.clouds().meter()
    });
    let total = usage.total().unwrap();
    assert_eq!((total.table_creates + total.table_arrives, total.invocations), (2, 1), "{total:?}");
    // The functions' own computing time is billed as always.
    let items = usage.cost().items.into_iter();
    let usd =
        items.filter(|item| item.unit != "GB-s" && item.unit != "vCPU-s").map(|item| item.usd).sum::<f64>();
    assert!(usd * 1e6 <= 2.90, "{} dollars for a million runs", usd * 1e6);
    let took = virtual_time(0, async {
        let (clouds, began) = (in_tokyo::<Ten>(), Instant::now());
        assert_eq!(clouds.run("key", 0).await.unwrap(), 10);
        began.elapsed()
    });
    assert!(took <= Duration::from_millis(160), "{took:?}");
}

#[test]
fn a_report_tells_of_each_call_of_a_line() {
    virtual_time(0, async {
        let clouds = in_tokyo::<Mixed>();
        let run = clouds.client().start("key", 4).await.unwrap();
        clouds.client().result(&run).await.unwrap();
        let report = clouds.client().report(&run).await.unwrap();
        assert_eq!(report.status, Status::Returned);
        let told: Vec<_> = report.instances.iter().map(|one| (&*one.node, one.part_of.as_deref())).collect();
        let expected = [
            ("next", None),
            ("next#2", Some("next")),
            ("store", None),
            ("next#3", None),
            ("twice", Some("next#3")),
            ("map", None),
            ("next#4", None),
            ("twice#2", Some("next#4")),
        ];
        let parts: BTreeSet<_> = told.iter().copied().collect();
        assert_eq!(parts, expected.into_iter().collect());
        let mut before = 0;
        for one in report.instances.iter().take(2) {
            let InstanceState::Committed { at, ran, is_err, .. } = one.state else { panic!("{one:?}") };
            assert!(one.since >= before && at >= one.since && ran == 1 && !is_err, "{one:?}");
            before = at;
        }
    });
}

#[test]
fn lines_survive_pairs_of_faults_and_many_at_random() {
    Search::new(Plain::of::<Mixed>(2)).pairs(7).run();
    Search::new(Plain::of::<Drawn>(3)).pairs(1).run();
    Search::new(Plain::of::<Drawn>(3)).random(at_random() / 28).run();
    Search::new(Plain::of::<Mixed>(2)).random(at_random() / 56).run();
}

#[test]
fn a_line_is_cancelled_anywhere() {
    Search::new(Cancel::new::<Drawn>(3)).singles().run();
}

#[test]
fn a_call_of_a_line_is_tried_again_by_itself_while_there_is_time() {
    assert_eq!(Conditions::default().run::<Tried>(3).unwrap().unwrap(), 5);
    // The test kit makes each call two more times.
    let calls = workflows::tried::CALLS.lock().unwrap();
    let what: Vec<_> = calls.iter().take(4).map(|(what, _)| &**what).collect();
    assert_eq!(what, ["first 3 at 1", "second 4 at 1", "second 4 at 2", "second 4 at 3"]);
    let ids: Vec<_> = calls.iter().take(4).map(|(_, id)| id).collect();
    assert!(ids[0] != ids[1] && ids[1] == ids[2] && ids[2] == ids[3], "{ids:?}");
}

#[test]
fn a_function_needs_what_the_longest_line_needs_that_begins_with_it() {
    let needs = |name: &str| {
        let function = Mixed::definition().functions.iter().find(|function| function.name == name).unwrap();
        (function.delivery_ms(), function.delivery_mb())
    };
    // The first instance has `next` twice. The second has `next` and `twice`, and `twice` takes longer and
    // needs more memory.
    assert_eq!(needs("next"), (10_000 + 30_000, 1024));
    assert_eq!((needs("twice"), needs("store")), ((30_000, 1024), (60_000, 512)));
}

#[test]
#[should_panic(expected = "gave two results for the same arguments: `count`")]
fn a_function_that_is_not_as_pure_as_it_says_is_named() {
    let _ = Conditions::default().run::<Wrong>(1);
}

#[test]
fn a_function_may_differ_on_purpose() {
    assert!(Conditions::default().differs("count").run::<Wrong>(1).unwrap() > 0);
}
