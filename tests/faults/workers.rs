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
use jointlambda_testing::harness::deploy;
use jointlambda_testkit::{
    fault::{Action, Operation, Schedule},
    layer::{self, Route},
};
use jointlambda_trials::{
    deployments::on_workers,
    faulty::{Harness, Runs, Subject, sound, survive_pairs, survive_random},
    schedules::{singles, stride},
    unfused::{self, with_fusion},
};
use tokio::time::sleep;

use crate::{
    cancelling::{is_cancelled_anywhere, shapes::race::Race},
    many_faults::{chain::Chain, fan::Fan, turns::Turns},
    redriving::{goes_on_whatever_happens, shapes::branches::Branches},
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

fn count(operations: &[Operation], kind: Operation) -> usize {
    operations.iter().filter(|operation| **operation == kind).count()
}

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
        let subject = Subject::new(Runs::of::<old::Mailing>(vec![30]));
        assert!(count(&subject.fault_free, Operation::ReadQueue) > 0, "no sweep found a late call");
        assert_eq!(count(&subject.fault_free, Operation::Begin), 32);
        subject.survive_about(300);
    });
}

#[test]
fn runs_survive_pairs_of_faults_and_many_at_random() {
    on_workers(2, || {
        survive_pairs::<Chain>(3, 1);
        survive_pairs::<Fan>(vec![2, 1, 5], stride(7));
        survive_random::<Turns>(2, 2_000, 31);
        with_fusion(|| survive_random::<Turns>(2, 2_000, 32));
    });
}

#[test]
fn runs_are_cancelled_anywhere() {
    on_workers(2, || {
        is_cancelled_anywhere::<Chain>(3, 1);
        is_cancelled_anywhere::<Fan>(vec![2, 1, 5], stride(3));
        is_cancelled_anywhere::<Race>(3, stride(3));
    });
}

#[test]
fn a_redriven_run_continues_from_what_was_committed() {
    on_workers(2, || _ = goes_on_whatever_happens::<Branches>((3, 2), Duration::from_millis(100), 1));
}

/// Stops the workers of the old version some time after the start of a run, and has the new version cancel it. Returns
/// the operations, and the number of the first one after the stop.
fn cancel_without_workers(after: Duration, schedule: &Schedule) -> (Vec<Operation>, usize) {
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
        let from = faults.operations();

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
        let operations = faults.log();
        clouds.start_workers(sweeper.deployment());
        harness.drain_events().await;
        let begun = count(&faults.log()[operations.len()..], Operation::Begin);
        assert_eq!((begun, observer.status(&run).await.unwrap()), (0, Status::Cancelled), "{schedule}");
        harness.check().unwrap_or_else(|why| panic!("{schedule}: {why}"));
        (operations, from)
    })
}

#[test]
fn a_run_without_workers_is_cancelled_by_another_version() {
    on_workers(2, || {
        // Before the first delivery, during the first call, and with a backlog.
        for after in [0, 30, 90].map(Duration::from_secs) {
            let (operations, from) = cancel_without_workers(after, &Schedule::default());
            assert!(
                [Operation::Discard, Operation::ReadWorkers].iter().all(|kind| operations.contains(kind))
            );
            let is_tried = |single: &&Schedule| {
                let (number, action) = (single.0[0].0 as usize, single.0[0].1);
                // A frozen function outlives its lease, and a cancellation by another version does not fence it.
                let freezes_a_function = action == Action::HoldBefore
                    && matches!(operations[number], Operation::Begin | Operation::End);
                // The canceller polls while a call is leased, so the first and the last operations stand for all.
                (number < from + 20 || number + 20 > operations.len()) && !freezes_a_function
            };
            for schedule in singles(&operations, from as u64).iter().filter(is_tried) {
                cancel_without_workers(after, schedule);
            }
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
