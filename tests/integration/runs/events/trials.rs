//! A child process finds the events that crash or hang. No trouble of the stores changes its verdict.

use std::{
    borrow::Cow,
    env, io,
    process::{self, Command},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures_util::future::join_all;
use jointlambda::Workflow;
use jointlambda_deploy::intake::{
    resend,
    trial::{self, Suspects, Trials},
};
use jointlambda_runtime::{
    Client, Status,
    backend::{Backend, StoreError},
    events::decode,
    untyped::AnyInput,
};
use jointlambda_testing::harness::{Harness, Parts};
use jointlambda_testkit::{
    fault::{Operation, Schedule},
    layer::{Layer, Result},
};
use serde_json::{Value, json};
use tokio::time::sleep;

use self::detours::{ARRIVALS, Crowd, Detour, Trip, Way};
use super::{
    Deployment, MAX_BYTES, batch, of_oss, of_smq,
    workflows::{Count, Number, Store},
};

#[jointlambda::workflow_mod]
mod detours {
    use std::{cell::Cell, time::Duration};

    use jointlambda::{child, prelude::*};

    const AWS: Cloud = Cloud::aws("us-east-1");

    /// What a start passes without a call, and without waiting.
    #[derive(Clone, Copy, Debug, Serialize, Deserialize)]
    pub(super) enum Way {
        EmptyFanOut,
        BranchesWithoutCalls,
        InsideOfBranch,
        ErrBesideCall,
        NoSleep,
        IntoChild,
        PastDetached,
    }

    #[derive(Serialize, Deserialize)]
    pub(super) struct Trip {
        pub(super) way: Way,
        pub(super) is_deadly: bool,
    }

    thread_local! {
        pub(super) static ARRIVALS: Cell<u8> = const { Cell::new(0) };
    }

    fn arrive(is_deadly: bool) {
        if is_deadly {
            std::process::exit(66);
        }
        ARRIVALS.set(ARRIVALS.get() + 1);
    }

    fn arrive_slowly() {
        std::thread::sleep(Duration::from_millis(50));
        arrive(false);
    }

    #[workflow(events)]
    pub(super) async fn detour(trip: Trip) {
        let is_deadly = trip.is_deadly;

        match trip.way {
            Way::EmptyFanOut => {
                fan_out(0..0_u8, async |number| keep(number).await).await;
            }
            Way::BranchesWithoutCalls => {
                fan_out(0..100_u8, async |number| if number < 100 { number } else { keep(number).await })
                    .await;
            }
            Way::InsideOfBranch => {
                fan_out(0..2_u8, async |outer| {
                    fan_out(0..outer, async |inner| keep(inner).await).await;
                    arrive(is_deadly);
                })
                .await;
                return;
            }
            Way::ErrBesideCall => {
                _ = try_fan_out(
                    0..200_u8,
                    async |number| {
                        if number == 0 { Err(number) } else { Ok(keep(number).await) }
                    },
                )
                .fail_fast()
                .await;
            }
            Way::NoSleep => sleep(Duration::ZERO).await,
            Way::IntoChild => return child::<Visit>(is_deadly).await,
            Way::PastDetached => {
                child::<Visit>(false).detach("visit").await;
            }
        }

        arrive(is_deadly);
    }

    #[workflow(child)]
    pub(super) async fn visit(is_deadly: bool) {
        arrive(is_deadly);
        keep(0).await;
    }

    #[workflow(events)]
    pub(super) async fn crowd(is_limited: bool) {
        if is_limited {
            fan_out(0..200_u8, async |number| child::<SlowVisit>(number).await).at_most(2).await;
        } else {
            fan_out(0..200_u8, async |number| child::<SlowVisit>(number).await).await;
        }
    }

    #[workflow(child)]
    pub(super) async fn slow_visit(number: u8) {
        arrive_slowly();
        keep(number).await;
    }

    #[function]
    async fn keep(number: u8) -> u8 {
        number
    }
}

const WAYS: [Way; 7] = [
    Way::EmptyFanOut,
    Way::BranchesWithoutCalls,
    Way::InsideOfBranch,
    Way::ErrBesideCall,
    Way::NoSleep,
    Way::IntoChild,
    Way::PastDetached,
];

fn child() -> io::Result<Command> {
    child_in("an_invocation_that_no_queue_takes_is_tried_in_its_first_delivery")
}

/// That test is also the `main` of the child.
fn child_in(test: &str) -> io::Result<Command> {
    let mut command = Command::new(env::current_exe()?);
    command.args(["--exact", &format!("runs::events::trials::{test}"), "--nocapture"]);
    Ok(command)
}

impl<W: Workflow> Deployment<W> {
    fn with_trials(self, program: trial::Program) -> Self {
        Deployment { intake: self.intake.with_trials(Trials::new(program, Suspects::Failed)), ..self }
    }

    /// Tries events until the process ends, if this is the child.
    fn serve_if_child(&self) {
        if trial::is_child() {
            _ = trial::serve(Some(&self.intake));
            process::exit(0);
        }
    }

    /// Delivers a batch until all of it is settled. Each delivery has to settle at least one of its events.
    async fn drain(&self, batch: &Value, events: usize) {
        for _ in 0..events {
            if self.receive(batch, "1").await == Ok(json!({ "batchItemFailures": [] })) {
                return;
            }
        }
        panic!("it is stuck: {batch}");
    }
}

/// Messages that SQS delivers for the second time.
fn repeated(messages: &[(&str, &str)]) -> Value {
    let mut repeated = batch(messages);
    for record in repeated["Records"].as_array_mut().unwrap() {
        record["attributes"]["ApproximateReceiveCount"] = "2".into();
    }
    repeated
}

#[tokio::test(start_paused = true)]
async fn an_invocation_that_no_queue_takes_is_tried_in_its_first_delivery() {
    let deployment = Deployment::<Count>::new(&Schedule::default()).with_trials(child);
    deployment.serve_if_child();

    let invoke = async |number: &str| {
        let payload = format!("{number}{}", " ".repeat(100_000));
        let send = async |_| panic!("nothing is down");
        resend::receive(Ok(&deployment.intake), payload.as_bytes(), number, &[MAX_BYTES], send).await
    };

    for (number, cause) in [("666", "ends its process"), ("13", "has panicked"), ("-1", "does not fit")] {
        let why = invoke(number).await.unwrap_err().why;
        assert!(why.contains(cause), "{why}");
    }

    invoke("5").await.unwrap();
    assert_eq!(Vec::from_iter(deployment.keys().await), ["invocation-5"]);
}

#[tokio::test(start_paused = true)]
async fn a_message_that_ends_the_process_holds_up_no_other() {
    let deployment = Deployment::<Count>::new(&Schedule::default()).with_trials(child);

    deployment.drain(&repeated(&[("a", "1"), ("b", "666"), ("c", "666"), ("d", "4")]), 4).await;
    assert_eq!(Vec::from_iter(deployment.keys().await), ["sqs-a", "sqs-d"]);
}

#[tokio::test(start_paused = true)]
async fn such_a_message_delays_no_other_in_the_first_delivery_of_their_batch() {
    let deployment = Deployment::<Count>::new(&Schedule::default()).with_trials(child);

    let response = deployment.receive(&batch(&[("a", "1"), ("b", "666"), ("c", "3")]), "1").await;
    assert_eq!(response, Ok(json!({ "batchItemFailures": [{ "itemIdentifier": "b" }] })));

    deployment.drain(&repeated(&[("b", "666")]), 1).await;
    assert_eq!(Vec::from_iter(deployment.keys().await), ["sqs-a", "sqs-c"]);
}

#[tokio::test(start_paused = true)]
async fn a_good_message_behind_several_bad_ones_starts_in_the_first_delivery() {
    let deployment = Deployment::<Count>::new(&Schedule::default()).with_trials(child);
    let messages = batch(&[("a", "999"), ("b", "666"), ("c", "999"), ("d", "4")]);

    let failures = ["a", "b", "c"].map(|id| json!({ "itemIdentifier": id }));
    assert_eq!(deployment.receive(&messages, "1").await, Ok(json!({ "batchItemFailures": failures })));
    assert_eq!(Vec::from_iter(deployment.keys().await), ["sqs-d"]);
}

#[tokio::test(start_paused = true)]
async fn a_first_delivery_starts_the_events_that_slow_ones_leave_no_time_to_try() {
    let deployment = Deployment::<Count>::new(&Schedule::default()).with_trials(child);

    let response = deployment.receive(&batch(&[("a", "777"), ("b", "2")]), "1").await;
    assert_eq!(response, Ok(json!({ "batchItemFailures": [] })));
    assert_eq!(Vec::from_iter(deployment.keys().await), ["sqs-a", "sqs-b"]);
}

#[tokio::test(start_paused = true)]
async fn a_trial_covers_the_code_that_follows_without_a_call_or_a_wait() {
    let program = || child_in("a_trial_covers_the_code_that_follows_without_a_call_or_a_wait");

    for way in WAYS {
        let deployment = Deployment::<Detour>::new(&Schedule::default()).with_trials(program);
        deployment.serve_if_child();

        let [good, bad] = [false, true].map(|is_deadly| json!(Trip { way, is_deadly }).to_string());
        deployment.drain(&repeated(&[("good", &good), ("bad", &bad)]), 2).await;
        assert_eq!(Vec::from_iter(deployment.keys().await), ["sqs-good"], "{way:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_untried_event_passes_that_code_before_its_run_is_stored() {
    for way in WAYS {
        let outage = Outage::new(Trouble::LostResponse);
        let deployment = Deployment::<Detour>::on(Harness::new(&outage, &Schedule::default()).unwrap());
        ARRIVALS.set(0);

        deployment.receive(&json!(Trip { way, is_deadly: false }), "1").await.unwrap_err();
        assert!(ARRIVALS.get() > 0, "{way:?}");
    }
}

#[tokio::test]
async fn a_trial_leaves_the_children_of_a_wide_fan_out_to_the_run() {
    let deployment = Deployment::<Crowd>::new(&Schedule::default());
    let client: Client = deployment.harness.client.cast();

    // All of them would take the 10 s after which an event counts as one that hangs.
    for (is_limited, most) in [(true, 2), (false, 20)] {
        ARRIVALS.set(0);
        client.rehearse_start("crowd", AnyInput::of(is_limited));
        assert!(ARRIVALS.get() <= most, "{} children were tried", ARRIVALS.get());
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_comes_again_as_a_whole_gets_past_events_that_hang() {
    let deployment = Deployment::<Count>::new(&Schedule::default()).with_trials(child);
    let message = |key, input| of_smq(&json!({ "key": key, "input": input }))[0].take();
    let messages = json!([message("a", 1), message("b", 999), message("c", 999), message("d", 4)]);

    deployment.drain(&messages, 4).await;
    assert_eq!(Vec::from_iter(deployment.keys().await), ["a", "d"]);
}

#[tokio::test(start_paused = true)]
async fn an_invocation_names_no_run_for_an_event_that_an_earlier_delivery_has_kept() {
    let mut deployment = Deployment::<Store>::new(&Schedule::default());
    deployment.intake = deployment.intake.with_trials(Trials::new(child, Suspects::All));

    let record = |name| of_oss(name, "ObjectCreated:PutObject", "5A")["events"][0].take();
    let both = json!({ "events": [record("kept"), record("good")] });

    let message = decode(both.to_string().as_bytes(), "first").remove(0);
    let client: Client = deployment.harness.client.cast();
    client.mark_settled(&message.origin, &message.events[0]).await.unwrap();

    let why = deployment.receive(&both, "second").await.unwrap_err();
    assert!(why.contains("has kept the event"), "{why}");
    assert_eq!(Vec::from_iter(deployment.keys().await), [&*message.events[1].key]);
}

#[tokio::test(start_paused = true)]
async fn events_start_untried_if_the_child_does_not() {
    let programs: [trial::Program; 2] =
        [|| Ok(Command::new("/no/such/binary")), || Ok(Command::new("false"))];

    for program in programs {
        let deployment = Deployment::<Count>::new(&Schedule::default()).with_trials(program);

        deployment.drain(&repeated(&[("a", "1"), ("b", "2")]), 2).await;
        assert_eq!(Vec::from_iter(deployment.keys().await), ["sqs-a", "sqs-b"]);
    }
}

#[tokio::test(start_paused = true)]
async fn invocations_that_share_a_process_outlive_one_that_would_end_it() {
    let mut deployment = Deployment::<Count>::new(&Schedule::default());
    deployment.intake = deployment.intake.with_trials(Trials::new(child, Suspects::All));

    let invocations =
        [1, 666, 3].map(async |number| deployment.receive(&json!(number), &number.to_string()).await.is_ok());
    assert_eq!(join_all(invocations).await, [true, false, true]);
    assert_eq!(Vec::from_iter(deployment.keys().await), ["invocation-1", "invocation-3"]);
}

#[tokio::test(start_paused = true)]
async fn a_sweep_continues_the_run_whose_start_has_ended_the_process() {
    let deployment = Deployment::<Count>::new(&Schedule::default());
    let client = &deployment.harness.client;
    let run = client.as_ref().clone().passive().start("sqs-a", Number(5)).await.unwrap();

    deployment.drain(&repeated(&[("a", "5")]), 1).await;
    deployment.harness.drain_events().await;
    assert!(matches!(client.status(&run).await, Ok(Status::Running)), "the delivery has run its code again");

    deployment.harness.ends_of_all().await;
    assert_eq!(client.result(&run).await.unwrap(), "5");
}

/// What happens to each write to the bucket.
#[derive(Clone, Copy, Debug)]
enum Trouble {
    SlowRequest(Duration),
    SlowResponse(Duration),
    LostResponse,
    OnlyFirstOfDeliveryIsStored,
}

/// The table is down, and the bucket is in trouble.
#[derive(Clone)]
struct Outage {
    trouble: Trouble,
    writes_of_delivery: Arc<AtomicUsize>,
    is_over: Arc<AtomicBool>,
}

impl Outage {
    fn new(trouble: Trouble) -> Self {
        Outage { trouble, writes_of_delivery: Arc::default(), is_over: Arc::default() }
    }
}

impl Parts for Outage {
    fn client(&self, sound: Vec<Backend>) -> Vec<Backend> {
        sound.into_iter().map(|backend| self.clone().over(backend)).collect()
    }
}

impl Layer for Outage {
    async fn reach<'b>(&self, operation: Operation, beneath: &'b Backend) -> Result<Cow<'b, Backend>> {
        if operation == Operation::Create && !self.is_over.load(Ordering::Relaxed) {
            return Err(StoreError::Unavailable("it is down".to_owned()));
        }
        Ok(Cow::Borrowed(beneath))
    }

    async fn around<T: Send>(
        &self,
        operation: Operation,
        request: impl Future<Output = Result<T>> + Send,
    ) -> Result<T> {
        if operation != Operation::Put || self.is_over.load(Ordering::Relaxed) {
            return request.await;
        }

        match self.trouble {
            Trouble::SlowRequest(delay) => {
                sleep(delay).await;
                request.await
            }
            Trouble::SlowResponse(delay) => {
                let response = request.await;
                sleep(delay).await;
                response
            }
            Trouble::LostResponse => request.await.and(Err(StoreError::Unknown("it is lost".to_owned()))),
            Trouble::OnlyFirstOfDeliveryIsStored => {
                match self.writes_of_delivery.fetch_add(1, Ordering::Relaxed) {
                    0 => request.await,
                    _ => Err(StoreError::Throttled),
                }
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_bucket_in_trouble_makes_no_good_event_a_bad_one() {
    let messages = repeated(&[("a", "1"), ("b", "2")]);
    let troubles = [
        Trouble::SlowRequest(Duration::from_millis(2_500)),
        Trouble::SlowResponse(Duration::from_secs(60)),
        Trouble::LostResponse,
        Trouble::OnlyFirstOfDeliveryIsStored,
    ];

    for trouble in troubles {
        let outage = Outage::new(trouble);
        let deployment =
            Deployment::<Count>::on(Harness::new(&outage, &Schedule::default()).unwrap()).with_trials(child);

        for _ in 0..8 {
            outage.writes_of_delivery.store(0, Ordering::Relaxed);

            let response = deployment.receive(&messages, "1").await.unwrap();
            let both = json!([{ "itemIdentifier": "a" }, { "itemIdentifier": "b" }]);
            assert_eq!(response["batchItemFailures"], both, "{trouble:?}");
        }

        outage.is_over.store(true, Ordering::Relaxed);
        deployment.drain(&messages, 2).await;
        assert_eq!(Vec::from_iter(deployment.keys().await), ["sqs-a", "sqs-b"], "{trouble:?}");
    }
}
