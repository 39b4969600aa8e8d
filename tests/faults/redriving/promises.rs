//! The promises of `redrive` to its callers.

use std::time::Duration;

use jointlambda::{Embedded, RunError, RunId, Status, Workflow, runs::RedriveError};
use jointlambda_local::virtual_time;
use jointlambda_runtime::{
    MAX_REDRIVES,
    id::{Incarnation, ObjectsOf},
};

use super::shapes::{BROKEN, CALLS, chain, last, slow};
use jointlambda_trials::unfused;

/// Runs `steps` with `chain` on its own clouds.
fn with_chain(steps: impl AsyncFnOnce(&Embedded<chain::Chain>, &RunId)) {
    CALLS.take();
    virtual_time(0, async {
        let clouds = unfused::in_memory::<chain::Chain>();
        let run = clouds.client().run_id("key");
        steps(&clouds, &run).await;
        clouds.clouds().idle().await;
    });
    BROKEN.set(false);
}

#[test]
fn a_run_that_goes_on_or_has_returned_is_not_redriven() {
    with_chain(async |clouds, run| {
        let client = clouds.client();
        assert!(matches!(client.redrive(run).await, Err(RedriveError::NoSuchRun(_))));
        client.start("key", 3).await.unwrap();
        let refused = client.redrive(run).await.unwrap_err();
        assert!(matches!(refused, RedriveError::NotFailed(Status::Running)), "{refused:?}");
        assert_eq!(
            refused.to_string(),
            "the run is running: only one that has failed, has returned an `Err` or was cancelled can be redriven, or one with a failed branch"
        );
        client.result(run).await.unwrap();
        assert!(matches!(client.redrive(run).await, Err(RedriveError::NotFailed(Status::Returned))));
    });
}

#[test]
fn a_cancelled_run_goes_on_where_it_was() {
    for cancelled_after_ms in [0, 30] {
        with_chain(async |clouds, run| {
            let client = clouds.client();
            BROKEN.set(true);
            client.start("key", 3).await.unwrap();
            tokio::time::sleep(Duration::from_millis(cancelled_after_ms)).await;
            assert_eq!(client.cancel(run).await.unwrap(), Status::Cancelled);
            BROKEN.set(false);
            client.redrive(run).await.unwrap();
            let result = client.result(run).await.unwrap();
            let before = CALLS.with_borrow(|calls| calls.iter().filter(|call| call.0 == "before").count());
            assert!(before == 1 || cancelled_after_ms == 0, "after {cancelled_after_ms} ms, {before} times");
            assert_eq!(result, chain::Chain::plain(3).await);
        });
    }
}

#[test]
fn a_cancelled_run_with_a_large_value_is_redriven_unless_an_earlier_release_has_deleted_that() {
    for is_deleted in [false, true] {
        with_chain(async |clouds, run| {
            let client = clouds.client();
            BROKEN.set(true);
            // The first function returns a value that is too large for a row.
            client.start("key", 20).await.unwrap();
            tokio::time::sleep(Duration::from_millis(30)).await;
            assert_eq!(client.cancel(run).await.unwrap(), Status::Cancelled);
            BROKEN.set(false);
            if is_deleted {
                let of = Incarnation::of(run, client.report(run).await.unwrap().started_at);
                for cloud in clouds.clouds().backends() {
                    cloud.objects.delete_run(&of, ObjectsOf::Run).await.unwrap();
                }
                let refused = client.redrive(run).await;
                assert!(matches!(refused, Err(RedriveError::Gone)), "{refused:?}");
                assert_eq!(client.status(run).await.unwrap(), Status::Cancelled);
            } else {
                client.redrive(run).await.unwrap();
                assert_eq!(client.result(run).await.unwrap(), chain::Chain::plain(20).await);
            }
        });
    }
}

#[test]
fn an_err_that_no_function_returned_is_not_redriven() {
    virtual_time(0, async {
        let clouds = unfused::in_memory::<last::Last>();
        let client = clouds.client();
        let run = client.start("key", 9).await.unwrap();
        assert!(client.result(&run).await.unwrap().is_err());
        let refused = client.redrive(&run).await;
        assert!(matches!(refused, Err(RedriveError::OwnErr)), "{refused:?}");
    });
}

#[test]
fn a_run_that_fails_again_is_redriven_again_up_to_a_bound() {
    with_chain(async |clouds, run| {
        let client = clouds.client();
        BROKEN.set(true);
        client.start("key", 3).await.unwrap();
        for redrives in 0..MAX_REDRIVES {
            let failed = client.result(run).await;
            assert!(matches!(failed, Err(RunError::Failed(_))), "{failed:?}");
            assert_eq!(client.report(run).await.unwrap().redrives, redrives);
            client.redrive(run).await.unwrap();
        }
        assert!(client.result(run).await.is_err());
        let refused = client.redrive(run).await;
        assert!(matches!(refused, Err(RedriveError::TooOften)), "{refused:?}");
        let before = CALLS.with_borrow(|calls| calls.iter().filter(|call| call.0 == "before").count());
        assert_eq!(before, 1, "what was committed is never called again");
    });
}

#[test]
fn the_run_that_goes_on_can_be_named_and_cancelled() {
    with_chain(async |clouds, run| {
        let client = clouds.client();
        BROKEN.set(true);
        client.start("key", 3).await.unwrap();
        assert!(client.result(run).await.is_err());
        BROKEN.set(false);
        let again = client.redrive(run).await.unwrap();
        assert_ne!(again, *run);
        assert_eq!(client.status(run).await.unwrap(), Status::Running);
        assert_eq!(client.cancel(run).await.unwrap(), Status::Cancelled);
        assert!(matches!(client.result(&again).await, Err(RunError::Cancelled)));
    });
}

#[test]
fn a_run_that_was_not_ended_in_time_is_redriven_with_a_deadline_of_its_own() {
    CALLS.take();
    virtual_time(0, async {
        let options = unfused::options();
        let clouds =
            Embedded::<chain::Chain>::new(Embedded::<chain::Chain>::config(), options.clone()).unwrap();
        clouds.clouds().set_available(0, false);
        let run = clouds.client().start("key", 3).await.unwrap();
        let failed = tokio::select! {
            biased;
            failed = clouds.client().result(&run) => failed,
            never = clouds.sweep_every(Duration::from_secs(600)) => match never {},
        };
        let Err(RunError::Failed(failure)) = failed else { panic!("{failed:?}") };
        assert_eq!((&*failure.at, failure.attempts), ("flaky", 1), "{failure}");
        assert!(failure.cause.starts_with("the run had not ended "), "{failure}");
        assert!(failure.cause.contains(" after its start, and this call had no outcome for "), "{failure}");
        clouds.clouds().set_available(0, true);
        clouds.client().redrive(&run).await.unwrap();
        assert_eq!(clouds.client().result(&run).await.unwrap(), chain::Chain::plain(3).await);
        let report = clouds.client().report(&run).await.unwrap();
        assert_eq!(report.deadline - report.continued_at.unwrap(), options.deadline.as_millis() as u64);
        let before = CALLS.with_borrow(|calls| calls.iter().filter(|call| call.0 == "before").count());
        assert_eq!(before, 2, "once, and once for the direct call");
    });
}

#[test]
fn a_late_redrive_keeps_what_leads_to_its_run() {
    let options = unfused::options();
    let hour = Duration::from_secs(3600);
    for (left, goes_on) in [(24 * hour, true), (3 * hour, true), (hour, false)] {
        CALLS.take();
        BROKEN.set(true);
        virtual_time(0, async {
            let clouds =
                Embedded::<slow::Slow>::new(Embedded::<slow::Slow>::config(), options.clone()).unwrap();
            let client = clouds.client();
            let run = client.start("key", 12).await.unwrap();
            assert!(client.result(&run).await.is_err());
            BROKEN.set(false);
            // Rows stay until the deadline, an hour for clocks, three days for a redrive, and the retention.
            tokio::time::sleep(options.deadline + 73 * hour + options.retention - left).await;
            match client.redrive(&run).await {
                Err(RedriveError::TooLate) => assert!(left < 2 * hour),
                redriven => drop(redriven.unwrap()),
            }
            let redriven = tokio::select! {
                biased;
                redriven = async {
                    // As long as the key is known, it leads to the run that continues the failed one.
                    while let Ok(status) = client.status(&run).await {
                        if !matches!(status, Status::Running) {
                            break;
                        }
                        assert_eq!(client.start("key", 12).await.unwrap(), run);
                        tokio::time::sleep(Duration::from_secs(300)).await;
                    }
                    client.result(&run).await
                } => redriven,
                never = clouds.sweep_every(Duration::from_secs(60)) => match never {},
            };
            assert!(
                redriven.is_ok() == goes_on && !matches!(redriven, Err(RunError::NoSuchRun(_))),
                "{redriven:?}"
            );
            tokio::time::sleep(2 * options.retention).await;
            let calls = CALLS.with_borrow(Vec::len);
            assert!(calls <= 12, "{calls} calls of 12");
        });
    }
}
