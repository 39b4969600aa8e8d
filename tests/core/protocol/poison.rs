//! Envelopes that no function sent: damaged, too large, for another function, or of another version. Each
//! must be refused once, its run must end with the reason, and no other run may be held up.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use jointlambda::{Client, Embedded, Options, RunError, RunId, Status};
use jointlambda_local::{LocalClouds, virtual_time};
use jointlambda_runtime::{
    Cause, Fault, GivenUp, Runtime,
    backend::{Backend, Delivery, Handler, Invoked},
    definition::NodeIndex,
    envelope::{Call, CloudSet, Envelope, EventId, Task, Term, Value},
};
use jointlambda_testkit::layer::{self, Event, Layer};
use jointlambda_trials::unfused;

mod pair {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub(crate) async fn pair(x: u64) -> u64 {
            let y = first(x).await;
            second(y, x).await
        }

        #[function(on = ALI, failover = [AWS])]
        async fn first(x: u64) -> u64 { x + 1 }

        #[function(on = AWS)]
        async fn second(y: u64, x: u64) -> u64 { y * 100 + x }
    }
}

/// Changes the events for a function.
type Tamper = Arc<dyn Fn(&str, Vec<u8>) -> Vec<u8> + Send + Sync>;

/// Changes events on their way.
struct Tampering(Tamper);

impl Layer for Tampering {
    async fn send(&self, beneath: &Backend, event: Event) -> Invoked {
        let envelope = self.0(event.function(), event.envelope.to_vec()).into();
        Event { envelope, ..event }.send(beneath).await
    }
}

/// Options with a deadline that sweeps soon reach.
fn options() -> Options {
    let mut options = unfused::options();
    options.deadline = Duration::from_secs(2 * 3600);
    options
}

/// Runs `pair` with several keys. Changes every event for `second` in the run with the key `bad`.
fn with_tampered(
    tamper: impl Fn(Vec<u8>) -> Vec<u8> + Send + Sync + 'static,
    check: impl AsyncFnOnce(&LocalClouds, Result<u64, RunError>),
) {
    virtual_time(0, async {
        let clouds = LocalClouds::new(Embedded::<pair::Pair>::config()).unwrap();
        let bad = Client::<pair::Pair>::new(clouds.backends_for_client(), options()).run_id("bad");
        let name = bad.to_string();
        let tamper: Tamper = Arc::new(move |function: &str, wire: Vec<u8>| {
            let envelope = Envelope::peek(&wire);
            let is_of_the_run = envelope.is_some_and(|envelope| envelope.run.to_string() == name);
            if function == "second" && is_of_the_run { tamper(wire) } else { wire }
        });
        let tampering = |backends| layer::over_all(backends, |_| Tampering(tamper.clone()));
        for cloud in 0..2 {
            let runtime = Runtime::new::<pair::Pair>(tampering(clouds.backends_from(cloud)), options());
            clouds.serve(cloud, Arc::new(runtime));
        }
        let client = Client::<pair::Pair>::new(clouds.backends_for_client(), options());
        let run = client.start("bad", 1).await.unwrap();
        for x in 0..20 {
            let other = client.start(&format!("good {x}"), x).await.unwrap();
            assert_eq!(client.result(&other).await.unwrap(), (x + 1) * 100 + x);
        }
        clouds.idle().await;
        let sweeper = Runtime::new::<pair::Pair>(tampering(clouds.backends_from(0)), options());
        let result = tokio::select! {
            biased;
            result = client.result(&run) => result,
            () = async {
                loop {
                    tokio::time::sleep(Duration::from_secs(61)).await;
                    sweeper.sweep(10).await.unwrap();
                }
            } => unreachable!(),
        };
        check(&clouds, result).await;
    });
}

fn fails_with(tamper: impl Fn(Vec<u8>) -> Vec<u8> + Send + Sync + 'static, expected: &'static str) {
    with_tampered(tamper, async |clouds, result| {
        let failure = result.expect_err("a poisoned run fails").to_string();
        assert!(failure.contains("second") && failure.contains(expected), "{failure}");
        assert!(failure.contains("after 1 attempt"), "trying again cannot help: {failure}");
        assert_eq!(clouds.meter().total().unwrap().redeliveries, 0);
    });
}

/// The envelope, changed to belong to another deployment.
fn foreign(wire: &[u8]) -> Vec<u8> {
    let mut envelope = Envelope::peek(wire).unwrap();
    envelope.deployment.0 ^= 1;
    envelope.encode().to_vec()
}

#[test]
fn an_envelope_of_another_deployment_decides_nothing() {
    // No process of its deployment sees the event, so the run stays open until its deadline.
    with_tampered(
        |wire| foreign(&wire),
        async |_, result| {
            let failure = result.expect_err("`second` is never reached").to_string();
            assert!(failure.contains("second") && failure.contains("no outcome"), "{failure}");
        },
    );
}

#[test]
fn an_envelope_that_names_no_node_fails_its_run_and_says_so() {
    fails_with(|wire| renamed(&wire, |call| call.node = NodeIndex(99)), "it names an unknown call site");
    let bad_turn = |call: &mut Call| call.turns = vec![u32::MAX];
    fails_with(move |wire| renamed(&wire, bad_turn), "a loop counter is out of range");
}

fn renamed(wire: &[u8], change: fn(&mut Call)) -> Vec<u8> {
    let mut envelope = Envelope::peek(wire).unwrap();
    let Task::Call(call) = &mut envelope.task else { panic!("a call") };
    change(call);
    envelope.encode().to_vec()
}

/// For another function, cut, empty, in another format, too large.
const DAMAGES: [fn(Vec<u8>) -> Vec<u8>; 5] = [
    |wire| renamed(&wire, |call| call.node = NodeIndex(0)),
    |wire| wire[..wire.len() / 2].to_vec(),
    |_| Vec::new(),
    |mut wire| {
        wire[0] = 77;
        wire
    },
    |wire| [wire, vec![0; 800_000]].concat(),
];

#[test]
fn a_run_whose_envelope_is_damaged_every_time_fails_and_says_at_which_call() {
    for (number, damage) in DAMAGES.into_iter().enumerate() {
        with_tampered(damage, async |_, result| {
            let failure = result.expect_err(&format!("damage {number} never reaches `second`")).to_string();
            assert!(failure.contains("second"), "damage {number}: {failure}");
        });
    }
}

#[test]
fn a_damaged_or_misaddressed_envelope_is_dropped_and_the_sweeper_sends_it_again() {
    use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
    for damage in DAMAGES {
        let seen = AtomicU32::new(0);
        with_tampered(
            move |wire| if seen.fetch_add(1, SeqCst) == 0 { damage(wire) } else { wire },
            async |_, result| assert_eq!(result.unwrap(), 201),
        );
    }
}

#[test]
fn what_another_version_is_given_does_not_fail_a_run_that_went_on() {
    virtual_time(0, async {
        let clouds = LocalClouds::new(Embedded::<pair::Pair>::config()).unwrap();
        let sent = Arc::new(Mutex::new(Vec::new()));
        let noted = sent.clone();
        let tap: Tamper = Arc::new(move |_, envelope| {
            noted.lock().unwrap().push(bytes::Bytes::from(envelope.clone()));
            envelope
        });
        let tapped = |backends| layer::over_all(backends, |_| Tampering(tap.clone()));
        // Only `first` can run. `second` waits for a cloud that is down.
        let runtime =
            Arc::new(Runtime::new::<pair::Pair>(tapped(clouds.backends_from(1)), unfused::options()));
        clouds.serve(1, runtime.clone());
        let client = Client::<pair::Pair>::new(tapped(clouds.backends_for_client()), unfused::options());
        let run = client.start("key", 1).await.unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;

        // A later version gets a copy of the event for `first`, and gives it up.
        let wire = foreign(&sent.lock().unwrap()[0]);
        let delivery = Delivery { attempt: 1, remaining: Duration::from_secs(9) };
        let refused = runtime.handle("first", wire.clone().into(), delivery).await.unwrap_err();
        assert!(matches!(refused, Fault::Foreign(_)), "{refused}");
        let given_up = GivenUp { cause: Cause::Call, why: refused.to_string(), attempts: 1 };
        runtime.abandon("first", wire.into(), given_up).await.unwrap();
        assert_eq!(client.status(&run).await.unwrap(), Status::Running);
    });
}

mod twice {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn twice(x: u64) -> u64 {
            let y = step(x).await;
            step(y).await
        }

        #[function]
        async fn step(x: u64) -> u64 {
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
            x + 1
        }
    }
}

#[test]
fn an_event_of_times_that_no_run_can_have_changes_nothing() {
    const YEAR_MS: u64 = 365 * 24 * 3_600_000;
    virtual_time(0, async {
        let clouds = unfused::in_memory::<twice::Twice>();
        let runtime = Runtime::new::<twice::Twice>(clouds.clouds().backends_from(0), unfused::options());
        let (client, now) = (clouds.client(), clouds.clouds().clock().now());
        let rows = || clouds.clouds().holdings().unwrap().rows;
        let event = |run: &RunId, node: u16, started_at: u64, deadline: u64| {
            let args = Value::Inline(bytes::Bytes::from_static(b"\x91\x07"));
            let call = Call { node: NodeIndex(node), turns: vec![], args, vars: vec![], gathers: None };
            let envelope = Envelope {
                event: EventId(7),
                deployment: runtime.deployment(),
                again: false,
                run: run.clone(),
                term: Term::new(started_at, deadline),
                objects: CloudSet::NONE,
                frames: vec![],
                task: Task::Call(call),
            };
            envelope.encode()
        };
        let delivery = Delivery { attempt: 1, remaining: Duration::from_secs(9) };
        let year_9999 = 253_402_300_799_000;
        for (number, started_at, deadline, makes_a_row) in [
            (0, now, year_9999, false),
            (1, now, u64::MAX, false),
            (2, now + 2 * YEAR_MS, now + 3 * YEAR_MS, false),
            // The longest deadline that a client can set.
            (3, now, now + 300 * YEAR_MS, true),
        ] {
            let (run, before) = (client.run_id(&format!("never started {number}")), rows());
            runtime.handle("step", event(&run, 0, started_at, deadline), delivery).await.unwrap();
            assert_eq!(rows() > before, makes_a_row, "event {number}");
        }

        // A refused event ends the run that it names, unless its times are impossible.
        let run = client.start("key", 1).await.unwrap();
        let started_at = client.report(&run).await.unwrap().started_at;
        let given_up = GivenUp { cause: Cause::Call, why: "as a test demands".to_owned(), attempts: 1 };
        runtime.abandon("step", event(&run, 99, started_at, year_9999), given_up).await.unwrap();
        assert_eq!(client.result(&run).await.unwrap(), 3);
    });
}
