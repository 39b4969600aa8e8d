//! Faults on queues like that of PostgreSQL workers: hand-offs, backlogs, and runs whose workers have stopped.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use jointlambda::{Client, Embedded, Status};
use jointlambda_local::{LocalClouds, QueueMode, virtual_time};
use jointlambda_runtime::{Runtime, sweep_all};
use jointlambda_testing::harness::{Harness, deploy};
use jointlambda_testkit::{
    fault::{Action, Operation, Schedule},
    layer::{self, Route},
};
use jointlambda_trials::{
    deployments::on_workers,
    plain::Plain,
    sampling::stride,
    search::{Fault, Search, Share, from_fn},
    trial::{Trial, sound},
    unfused::{self, with_fusion},
};
use tokio::time::sleep;

use crate::{
    cancelling::{Cancel, shapes::race::Race},
    many_faults::{chain::Chain, fan::Fan, turns::Turns},
    redriving::{Redrive, shapes::branches::Branches},
};

/// A version of a workflow whose calls take a minute each.
macro_rules! version {
    ($name:ident, $factor:literal) => {
        #[jointlambda::workflow_mod]
        mod $name {
            use jointlambda::prelude::*;

            const HOME: Cloud = Cloud::server("home");

            #[workflow]
            pub(super) async fn mailing(count: u64) -> u64 {
                let first = send(count).await;
                let all = fan_out(0..count, async |x| send(x).await).await;
                send(first + $factor * all.iter().sum::<u64>()).await
            }

            #[function(timeout = "70s")]
            async fn send(x: u64) -> u64 {
                tokio::time::sleep(std::time::Duration::from_secs(60)).await;
                x + 1
            }
        }
    };
}
version!(old, 1);
version!(new, 2);

#[test]
fn calls_are_handed_off_while_no_event_waits() {
    let handed_off = |concurrency| {
        let handed_off = Arc::new(AtomicUsize::new(0));
        on_workers(concurrency, || {
            virtual_time(0, async {
                let harness = Harness::<old::Mailing>::new(&*sound(), &Schedule::default()).unwrap();
                let handed_off = handed_off.clone();
                let counting = layer::before(harness.handlers[0].clone(), move |event, handler| {
                    handed_off.fetch_add(matches!(event.route, Route::HandOff(_)).into(), Relaxed);
                    event.pass_to(handler)
                });
                harness.clouds.serve(0, counting);
                let run = harness.start("key", &3).await.unwrap();
                assert_eq!(harness.end_of(&run).await.unwrap().unwrap(), 11);
            });
        });
        handed_off.load(Relaxed)
    };
    assert!(handed_off(100) > 0);
    // The sender itself takes the only permit.
    assert_eq!(handed_off(1), 0);
}

#[test]
fn a_sweep_sends_no_call_again_that_waits_in_a_backlog() {
    on_workers(1, || {
        let search = Search::new(Plain::of::<old::Mailing>(30));
        let fault_free = search.fault_free();
        assert!(fault_free.count(Operation::ReadQueue) > 0, "no sweep found a late call");
        assert_eq!(fault_free.count(Operation::Begin), 32);
        search.some_singles(Share::About(300)).run();
    });
}

#[test]
fn runs_survive_pairs_of_faults_and_many_at_random() {
    on_workers(2, || {
        Search::new(Plain::of::<Chain>(3)).pairs(1).run();
        Search::new(Plain::of::<Fan>(vec![2, 1, 5])).pairs(stride(7)).run();
        Search::new(Plain::of::<Turns>(2)).random(2_000).run();
        with_fusion(|| Search::new(Plain::of::<Turns>(2)).random(2_000).run());
    });
}

#[test]
fn runs_are_cancelled_anywhere() {
    on_workers(2, || {
        Search::new(Cancel::new::<Chain>(3)).singles().run();
        Search::new(Cancel::new::<Fan>(vec![2, 1, 5])).some_singles(Share::OneIn(stride(3))).run();
        Search::new(Cancel::new::<Race>(3)).some_singles(Share::OneIn(stride(3))).run();
    });
}

#[test]
fn a_redriven_run_continues_from_what_was_committed() {
    on_workers(2, || Search::new(Redrive::new::<Branches>((3, 2)).after_ms([100])).singles().run());
}

/// Stops the workers of the old version some time after the start of a run, and has the new version cancel it.
fn cancel_without_workers(after: Duration, schedule: &Schedule) -> Trial {
    virtual_time(0, async {
        let harness = Harness::<old::Mailing>::new(&*sound(), schedule).unwrap();
        let Harness { clouds, faults, observer, sweeper, .. } = &harness;
        let backends = faults.wrap(clouds.backends_from(0));
        let client = Client::<new::Mailing>::new(backends.clone(), unfused::options());
        let successor = Runtime::new::<new::Mailing>(backends, unfused::options());
        assert_ne!(successor.deployment(), sweeper.deployment());
        let run = harness.start("key", &4).await.unwrap();
        sleep(after).await;
        clouds.stop_workers(sweeper.deployment());
        let from = faults.operations() as u64;

        // An operator repeats a command that has failed, and the new version's sweeps finish what it has begun.
        while !matches!(faults.client(client.cancel(&run)).await, Some(Ok(_))) {}
        for sweeps in 0.. {
            match observer.status(&run).await.unwrap() {
                Status::Cancelled => break,
                status => {
                    assert!(status == Status::Cancelling && sweeps < 60, "{schedule}: it stays {status:?}")
                }
            }
            sleep(Duration::from_secs(60)).await;
            faults.client(successor.sweep_other_versions(Duration::from_secs(10))).await;
        }

        // A rollback must not revive the run.
        let trial = Trial { from, ..Trial::so_far(faults) };
        clouds.start_workers(sweeper.deployment());
        harness.drain_events().await;
        let begun = Trial::so_far(faults).count(Operation::Begin) - trial.count(Operation::Begin);
        assert_eq!((begun, observer.status(&run).await.unwrap()), (0, Status::Cancelled), "{schedule}");
        harness.check().unwrap_or_else(|why| panic!("{schedule}: {why}"));
        trial
    })
}

#[test]
fn a_run_without_workers_is_cancelled_by_another_version() {
    let is_tried = |trial: &Trial, Fault { number, operation, action }| {
        // A frozen function outlives its lease, and a cancellation by another version does not fence it.
        let freezes_a_function =
            action == Action::HoldBefore && matches!(operation, Operation::Begin | Operation::End);
        // The canceller polls while a call is leased, so the first and the last operations stand for all.
        (number < trial.from + 20 || number + 20 > trial.operations.len() as u64) && !freezes_a_function
    };
    on_workers(2, || {
        // Before the first delivery, during the first call, and with a backlog.
        for after in [0, 30, 90].map(Duration::from_secs) {
            let cancel = |schedule: &Schedule| cancel_without_workers(after, schedule);
            let search = Search::new(from_fn(&format!("stopped:{after:?}"), &cancel)).only(is_tried);
            let fault_free = search.fault_free();
            assert!(fault_free.count(Operation::Discard) > 0 && fault_free.count(Operation::ReadWorkers) > 0);
            search.singles().unsampled().run();
        }
    });
}

#[jointlambda::workflow_mod]
mod mixed {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");
    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow(home = HOME)]
    pub(super) async fn mixed(count: u64) -> u64 {
        let first = add(count).await;
        let all = fan_out(0..count, async |x| add(x).await).await;
        add(first + all.iter().sum::<u64>()).await
    }

    #[function(on = HOME, failover = [AWS], timeout = "20s")]
    async fn add(x: u64) -> u64 {
        tokio::time::sleep(std::time::Duration::from_secs(2)).await;
        x + 1
    }
}

#[test]
fn calls_fail_over_from_a_server_whose_workers_are_gone() {
    for stopped_after in [None, Some(0), Some(1), Some(3)] {
        virtual_time(0, async {
            let mut config = Embedded::<mixed::Mixed>::config();
            config.clouds[0].concurrency = 1;
            let modes = [QueueMode::Database, QueueMode::Platform];
            let clouds = LocalClouds::with_queues(config, &|cloud| modes[cloud]).unwrap();
            let options = unfused::options();
            deploy::<mixed::Mixed>(&clouds, &options, |backends| backends);
            let client = Client::<mixed::Mixed>::new(clouds.backends_for_client(), options.clone());
            let on_aws = Runtime::new::<mixed::Mixed>(clouds.backends_from(1), options).on(1_usize);
            if stopped_after.is_none() {
                clouds.stop_workers(on_aws.deployment());
            }
            let run = client.start("key", 3).await.unwrap();
            if let Some(seconds) = stopped_after {
                sleep(Duration::from_secs(seconds)).await;
                clouds.stop_workers(on_aws.deployment());
            }
            // Only a call that was in the queue already needs a sweep.
            let mut sweeps = 0..if stopped_after.is_some() { 4 } else { 0 };
            while client.result_within(&run, Duration::from_secs(60)).await.unwrap().is_none() {
                assert!(sweeps.next().is_some(), "it has stalled after a stop at {stopped_after:?}");
                sweep_all(std::slice::from_ref(&on_aws), Duration::from_secs(60), None).await.unwrap();
            }
            assert_eq!(client.result(&run).await.unwrap(), 11);
        });
    }
}
