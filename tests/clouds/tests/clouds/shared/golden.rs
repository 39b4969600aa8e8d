//! Finishes the runs that releases have left on a cloud, and freezes those of this checkout.
//!
//! The tests have their own clock, which starts in the year 2070. So the data does not age, and each tick has a fixed time.

use std::{
    collections::VecDeque,
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use jointlambda::{
    Client, Fusion, Options, RunId, Status, Workflow,
    private::AnyWorkflow,
    runs::{UpgradeMode, Upgraded},
};
use jointlambda_cloud_tests::{
    Account as _,
    golden::{
        Golden, Run,
        stages::{EXECUTIONS, IS_BEFORE},
    },
};
use jointlambda_deploy::event;
use jointlambda_runtime::{
    Runtime,
    backend::{Backend, Delivery, Handler as _, Invoked, Timestamp},
};
use jointlambda_testkit::layer::{Event, Layer, Target};

use super::{
    Cloud, Stages,
    orders::{
        first,
        second::Plan,
        shop::{Order, Part, Periodic},
    },
};

const MINUTE_MS: u64 = 60_000;
/// The time between two ticks of `periodic`.
const PERIOD_MS: u64 = 6 * 60 * MINUTE_MS;
/// A minute after the first tick of 2070.
const FROZEN_AT: Timestamp = 3_155_760_000_000 + MINUTE_MS;
/// How many calls a run of `stages` makes.
const STAGES: usize = 8;

/// A clock that runs from a given time, and that the test can move forward.
struct Clock(Instant, AtomicU64);

impl Clock {
    fn at(time: Timestamp) -> Self {
        Clock(Instant::now(), time.into())
    }

    /// Returns the new time.
    fn advance(&self, by_ms: u64) -> Timestamp {
        self.1.fetch_add(by_ms, SeqCst) + by_ms + self.0.elapsed().as_millis() as u64
    }
}

/// A platform whose events wait until the test delivers them, and whose clock the test moves.
#[derive(Clone)]
struct Platform {
    workflow: &'static str,
    events: Arc<Mutex<VecDeque<(String, String)>>>,
    clock: Arc<Clock>,
}

impl Layer for Platform {
    async fn send(&self, _: &Backend, event: Event) -> Invoked {
        let workflow = match &event.target {
            Target::Sweeper(_) => return Invoked::Denied("this platform delays no events".to_owned()),
            Target::OtherSweeper(workflow, _) => workflow,
            _ => self.workflow,
        };
        let function = format!("{workflow}/{}", event.function());
        self.events.lock().unwrap().push_back((function, event::to_text(&event.envelope)));
        Invoked::Accepted
    }

    async fn warm(&self, _: &Backend) {}

    fn wakes_waits_within(&self, _: &Backend) -> Option<Duration> {
        None
    }

    fn now(&self, _: &Backend) -> Timestamp {
        self.clock.advance(0)
    }

    fn known_time(&self, beneath: &Backend) -> Option<Timestamp> {
        Some(self.now(beneath))
    }

    fn start_time(&self, beneath: &Backend, _: &RunId) -> Timestamp {
        self.now(beneath)
    }
}

/// All workflows, with one definition of `plan`.
struct Release {
    platform: Platform,
    workflows: Vec<(Runtime, Client)>,
}

impl Release {
    fn new(account: &Cloud, clock: &Arc<Clock>, plan: AnyWorkflow) -> Self {
        let platform = Platform { workflow: "", events: Arc::default(), clock: clock.clone() };
        let (backend, day) = (account.backend::<Stages>(), Duration::from_hours(24));
        let options = Options::default().deadline(18_000 * day).retention(20_000 * day).fusion(Fusion::Off);
        let options = options.keys("0".repeat(64).parse().unwrap());
        let others = [
            AnyWorkflow::of::<Stages>,
            AnyWorkflow::of::<Order>,
            AnyWorkflow::of::<Part>,
            AnyWorkflow::of::<Periodic>,
        ];
        let workflows = others.map(|of| of()).into_iter().chain([plan]).map(|workflow| {
            let clouds = vec![
                Platform { workflow: workflow.definition.name, ..platform.clone() }.over(backend.clone()),
            ];
            (
                Runtime::of(workflow, clouds.clone().into(), options.clone()),
                Client::of(workflow, clouds, options.clone()),
            )
        });
        Release { workflows: workflows.collect(), platform }
    }

    fn of(&self, workflow: &str) -> &(Runtime, Client) {
        self.workflows.iter().find(|(runtime, _)| runtime.definition().name == workflow).expect(workflow)
    }

    fn client<W: Workflow>(&self) -> Client<W> {
        self.of(W::definition().name).1.cast()
    }

    async fn send(&self, workflow: &str, key: &str, numbers: &[&str]) {
        for number in numbers {
            self.of(workflow).1.send_json(key, "numbers", number, number).await.expect(key);
        }
    }

    /// Delivers the oldest event. Returns whether there was one.
    async fn deliver(&self) -> bool {
        let Some((to, text)) = self.platform.events.lock().unwrap().pop_front() else { return false };
        let (workflow, function) = to.split_once('/').unwrap_or(("stages", &to));
        let envelope = event::from_text(text.as_bytes()).expect("an event holds an envelope");
        let delivery = Delivery { attempt: 1, remaining: Duration::from_hours(1) };
        self.of(workflow).0.handle(function, envelope, delivery).await.expect(&to);
        true
    }

    async fn deliver_all(&self) {
        while self.deliver().await {}
    }

    /// Moves the clock to the next tick of `periodic`, and returns the key of its run.
    async fn tick(&self) -> String {
        let clock = &self.platform.clock;
        clock.advance(PERIOD_MS + MINUTE_MS - clock.advance(0) % PERIOD_MS);
        self.of("periodic").0.start_due_ticks().await.unwrap();
        self.client::<Periodic>().schedule().await.unwrap().last.expect("a tick has come")
    }

    async fn upgrade(&self, key: &str) -> Upgraded {
        let client = self.client::<Plan>();
        client.upgrade(&client.run_id(key), UpgradeMode::Move).await.expect(key).outcome
    }

    /// Stops a run where it is: takes its events, and counts its calls.
    fn leave(&self, workflow: &str, key: String, length: usize) -> Run {
        let events = self.platform.events.lock().unwrap().drain(..).collect();
        Run { workflow: Some(workflow.to_owned()), key, length, committed: EXECUTIONS.take(), events }
    }
}

/// Leaves a run at each point between two events.
async fn freeze(account: &Cloud) -> Golden {
    let mut lock = jointlambda_lock::File::default();
    for plan in [AnyWorkflow::of::<first::Plan>(), AnyWorkflow::of::<Plan>()] {
        plan.described().unwrap().record(&mut lock, false).unwrap();
    }
    let (lock, clock, mut runs) = (lock.to_string(), Arc::new(Clock::at(FROZEN_AT)), Vec::new());
    let earlier = Release::new(account, &clock, AnyWorkflow::of::<first::Plan>());
    let release = Release::new(account, &clock, AnyWorkflow::of::<Plan>().with_lock(&lock));
    IS_BEFORE.set(true);

    release.of("periodic").0.start_due_ticks().await.unwrap();
    for is_delivered in [true, false] {
        let key = release.tick().await;
        while is_delivered && release.deliver().await {}
        runs.push(release.leave("periodic", key, 0));
    }
    // A sweep would also continue earlier runs, so the runs that get past the sleep come first. The last run has a text
    // that fits neither a row nor an envelope.
    for (length, committed) in (0..=STAGES).rev().map(|committed| (3, committed)).chain([(500_000, 1)]) {
        let key = format!("{committed} calls, {length} bytes");
        release.client::<Stages>().start(&key, length).await.unwrap();
        while EXECUTIONS.get() < committed {
            if !release.deliver().await {
                clock.advance(1_000);
                release.of("stages").0.sweep(100).await.unwrap();
            }
        }
        runs.push(release.leave("stages", key, length));
    }
    for deliveries in 0.. {
        let key = format!("{deliveries} deliveries");
        release.client::<Order>().start(&key, ()).await.unwrap();
        release.send("order", &key, &["1", "2"]).await;
        for _ in 0..deliveries {
            release.deliver().await;
        }
        runs.push(release.leave("order", key, 0));
        if runs.last().is_some_and(|run| run.events.is_empty()) {
            break;
        }
    }
    for key in ["earlier", "earlier, one message", "moved", "moved, one message"] {
        earlier.client::<first::Plan>().start(key, ()).await.unwrap();
        earlier.deliver_all().await;
        let is_moved = key.starts_with("moved");
        if is_moved {
            assert_eq!(release.upgrade(key).await, Upgraded::Moved);
        }
        if key.ends_with("message") {
            (if is_moved { &release } else { &earlier }).send("plan", key, &["1"]).await;
            earlier.deliver_all().await;
        }
        runs.push(release.leave("plan", key.to_owned(), 0));
    }
    IS_BEFORE.set(false);
    Golden { runs, lock: Some(lock), dump: account.dump().await }
}

/// What becomes of the events that were in flight.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Events {
    /// The platform delivers them to the new release.
    Delivered,
    /// They are lost, so the sweeper has to find the runs in the index.
    Lost,
}

/// Finishes the runs, and checks that no committed call runs again.
async fn finish(account: &Cloud, golden: &Golden, events: Events) {
    let (clock, plan) =
        (Arc::new(Clock::at(FROZEN_AT + 2 * PERIOD_MS + 60 * MINUTE_MS)), AnyWorkflow::of::<Plan>());
    let release =
        Release::new(account, &clock, golden.lock.as_ref().map_or(plan, |lock| plan.with_lock(lock)));
    if events == Events::Delivered {
        release.platform.events.lock().unwrap().extend(golden.runs.iter().flat_map(|run| run.events.clone()));
    }
    for Run { workflow, key, length, committed, .. } in &golden.runs {
        let workflow = workflow.as_deref().unwrap_or("stages");
        if key.starts_with("earlier") {
            assert_eq!(release.upgrade(key).await, Upgraded::Moved, "{key}");
        }
        // A message that the run has got already must not count again.
        let (numbers, calls): (&[_], _) = match workflow {
            "stages" => (&[], STAGES),
            "order" => (&["1", "0"], 5),
            "plan" => (&["1", "2"], 3),
            _ => (&["1"], 2),
        };
        release.send(workflow, key, numbers).await;
        let (client, mut sweeps) = (&release.of(workflow).1, 0);
        let run = client.run_id(key);
        release.deliver_all().await;
        while client.status(&run).await.unwrap() != Status::Returned {
            // Only a sleep needs a sweep, unless events were lost.
            let most = if events == Events::Lost || workflow == "stages" { 30 } else { 0 };
            assert!(sweeps < most, "{key}: stalled: {:?}", client.report(&run).await);
            sweeps += 1;
            clock.advance(MINUTE_MS);
            for (runtime, _) in &release.workflows {
                runtime.sweep(100).await.unwrap();
            }
            release.deliver_all().await;
        }
        let (measured, were_before) = match workflow {
            "stages" => release.client::<Stages>().result(&run).await.unwrap().unwrap(),
            "order" => (0, release.client::<Order>().result(&run).await.unwrap()),
            "plan" => (0, release.client::<Plan>().result(&run).await.unwrap()),
            _ => (0, release.client::<Periodic>().result(&run).await.unwrap()),
        };
        let before = were_before.iter().filter(|is_before| **is_before).count();
        assert_eq!((measured, were_before.len(), before), (*length, calls, *committed), "{key}");
    }
    if let Some(last) = golden.runs.iter().rfind(|run| run.workflow.as_deref() == Some("periodic")) {
        let schedule = release.client::<Periodic>().schedule().await.unwrap();
        assert_eq!((schedule.last.as_ref(), schedule.is_of_another_version), (Some(&last.key), false));
        assert_eq!(release.tick().await, "periodic@2070-01-01T18:00:00Z");
    }
}

async fn finish_release(release: &str, events: Events) {
    let (account, golden) = (Cloud::start().await, Golden::read(release, Cloud::PROVIDER.id()));
    account.load(&golden.dump).await;
    finish(&account, &golden, events).await;
}

#[tokio::test]
async fn the_events_of_54cf1f5_finish_its_runs() {
    finish_release("54cf1f5", Events::Delivered).await;
}

#[tokio::test]
async fn the_sweeper_finishes_the_runs_of_54cf1f5() {
    finish_release("54cf1f5", Events::Lost).await;
}

#[tokio::test]
async fn the_events_of_a99bd8b_finish_its_runs() {
    finish_release("a99bd8b", Events::Delivered).await;
}

#[tokio::test]
async fn the_sweeper_finishes_the_runs_of_a99bd8b() {
    finish_release("a99bd8b", Events::Lost).await;
}

#[tokio::test]
async fn the_runs_of_this_checkout_can_be_frozen() {
    let account = Cloud::start().await;
    let golden = freeze(&account).await;
    golden.write(&Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{}.zip", Cloud::PROVIDER.id())));
    finish(&account, &golden, Events::Delivered).await;
}
