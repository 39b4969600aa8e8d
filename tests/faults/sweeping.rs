//! Simultaneous sweeps, and sweeps with more work than one of them can do.

use std::{
    collections::BTreeMap,
    fmt::Debug,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use jointlambda::{Client, Embedded, Status, Workflow};
use jointlambda_local::{LocalClouds, virtual_time};
use jointlambda_runtime::{
    Runtime,
    backend::{Backend, Invoked},
};
use jointlambda_testing::harness::{Harness, deploy};
use jointlambda_testkit::{
    fault::{Action, Operation, Schedule},
    layer::{self, Event, Layer},
};
use jointlambda_trials::{trial::sound, unfused};

use crate::{
    cancelling::shapes::wide::Wide,
    many_faults::{chain::Chain, fan::Fan, turns::Turns},
};

/// How many sweepers check the same runs at the same time.
const SWEEPERS: usize = 5;

/// Runs `W` under a schedule with several sweepers, and checks the number of operations of each kind. Returns
/// the operations.
fn swept_by_many<W: Workflow>(input: &W::Input, expected: &W::Output, schedule: &Schedule) -> Vec<Operation>
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    virtual_time(0, async {
        let harness = Harness::<W>::new(&*sound(), schedule).unwrap();
        let Harness { faults, clouds, observer: client, .. } = &harness;
        let sweepers: Vec<_> = (0..SWEEPERS)
            .map(|_| Runtime::new::<W>(faults.wrap(clouds.backends_from(0)), unfused::options()))
            .collect();
        let run = client.start("key", input.clone()).await.unwrap();
        let sweeping = async {
            loop {
                tokio::time::sleep(Duration::from_secs(61)).await;
                for swept in futures_util::future::join_all(sweepers.iter().map(|one| one.sweep(10))).await {
                    swept.unwrap();
                }
            }
        };
        let result = tokio::select! {
            biased;
            result = client.result(&run) => result.unwrap(),
            () = sweeping => unreachable!(),
            () = tokio::time::sleep(Duration::from_secs(24 * 3600)) => panic!("{schedule}: it did not end"),
        };
        assert_eq!(result, *expected, "{schedule}");
        clouds.idle().await;
        assert_eq!(harness.check(), Ok(()), "{schedule}");
        faults.log()
    })
}

fn is_healed_by_many<W: Workflow>(input: W::Input)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    let expected = virtual_time(0, W::plain(input.clone()));
    let begun = |log: &[Operation]| log.iter().filter(|&&operation| operation == Operation::Begin).count();
    let fault_free = swept_by_many::<W>(&input, &expected, &Schedule::default());
    for (number, _) in (0..).zip(&fault_free).filter(|(_, operation)| **operation == Operation::Invoke) {
        let schedule = Schedule(vec![(number, Action::Drop)]);
        let log = swept_by_many::<W>(&input, &expected, &schedule);
        // Each sweeper may send the lost call again. Only the first of these events commits. The others stop
        // when they find the outcome.
        let most = begun(&fault_free) + SWEEPERS * 2;
        assert!(begun(&log) <= most, "{schedule}: {} functions begun, over {most}", begun(&log));
    }
}

#[test]
fn many_sweepers_at_once_heal_as_one_does() {
    is_healed_by_many::<Chain>(3);
    is_healed_by_many::<Fan>(vec![2, 1, 5]);
    is_healed_by_many::<Turns>(2);
}

/// Loses every event until it is told to stop, and counts the events of each moment.
struct Losing {
    loses: Arc<AtomicBool>,
    lost: Arc<Mutex<BTreeMap<u64, usize>>>,
    clouds: Arc<LocalClouds>,
}

impl Layer for Losing {
    async fn send(&self, beneath: &Backend, event: Event) -> Invoked {
        if self.loses.load(Relaxed) {
            let second = self.clouds.clock().elapsed().as_secs();
            *self.lost.lock().unwrap().entry(second).or_default() += 1;
            return Invoked::Accepted;
        }
        event.send(beneath).await
    }
}

#[test]
fn a_sweep_sends_every_call_that_is_due_once_however_many_there_are() {
    virtual_time(0, async {
        let n = 25_000;
        let mut config = Embedded::<Wide>::config();
        for cloud in &mut config.clouds {
            cloud.concurrency = usize::MAX;
        }
        let clouds = Arc::new(LocalClouds::new(config).unwrap());
        let (loses, lost) = (Arc::new(AtomicBool::new(false)), Arc::new(Mutex::default()));
        let losing = |backends: Vec<Backend>| -> Vec<Backend> {
            layer::over_all(backends, |_| Losing {
                loses: loses.clone(),
                lost: Arc::clone(&lost),
                clouds: clouds.clone(),
            })
        };
        deploy::<Wide>(&clouds, &unfused::options(), |backends| backends);
        loses.store(true, Relaxed);
        let client = Client::<Wide>::new(losing(clouds.backends_for_client()), unfused::options());
        let sweeper = Runtime::new::<Wide>(losing(clouds.backends_from(0)), unfused::options());
        let run = client.start("key", n).await.unwrap();
        // All relays are lost, and so are all events that sweeps send.
        tokio::time::sleep(Duration::from_secs(61)).await;
        let mut waited_s = 61;
        let mut invoked = Vec::new();
        while waited_s < 3_600 {
            let swept = sweeper.sweep(10).await.unwrap();
            invoked.extend(Some(swept.invoked).filter(|&invoked| invoked > 0));
            tokio::time::sleep(Duration::from_secs(61)).await;
            waited_s += 61;
        }
        assert!(invoked.iter().all(|&one| one == n as usize), "all of them, and each once: {invoked:?}");
        assert!((2..10).contains(&invoked.len()), "each is sent when the time it is open has doubled");
        loses.store(false, Relaxed);
        let mut sweeps = 0;
        while client.status(&run).await.unwrap() == Status::Running {
            tokio::time::sleep(Duration::from_secs(61)).await;
            sweeper.sweep(10).await.unwrap();
            clouds.idle().await;
            sweeps += 1;
            assert!(sweeps < 100, "it comes to an end");
        }
        assert_eq!(client.result(&run).await.unwrap(), Wide::plain(n).await);
        clouds.idle().await;
    });
}
