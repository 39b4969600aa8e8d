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
use jointlambda_deploy::intake::{
    resend,
    trial::{self, Suspects, Trials},
};
use jointlambda_runtime::{
    Client, Status,
    backend::{Backend, StoreError},
    events::decode,
};
use jointlambda_testing::harness::{Harness, Parts};
use jointlambda_testkit::{
    fault::{Operation, Schedule},
    layer::{Layer, Result},
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    Deployment, MAX_BYTES, batch, of_oss, of_smq,
    workflows::{Count, Number, Store},
};

/// This test is also the `main` of the child.
const CHILD: &str = "runs::events::trials::an_invocation_that_no_queue_takes_is_tried_in_its_first_delivery";

fn child() -> io::Result<Command> {
    let mut command = Command::new(env::current_exe()?);
    command.args(["--exact", CHILD, "--nocapture"]);
    Ok(command)
}

impl Deployment<Count> {
    fn with_trials(self, program: trial::Program) -> Self {
        Deployment { intake: self.intake.with_trials(Trials::new(program, Suspects::Failed)), ..self }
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
    let deployment = Deployment::new(&Schedule::default()).with_trials(child);
    if trial::is_child() {
        trial::serve(Some(&deployment.intake));
        process::exit(0);
    }

    let invoke = async |number: &str| {
        let payload = format!("{number}{}", " ".repeat(100_000));
        let send = async |_| panic!("nothing is down");
        resend::receive(Ok(&deployment.intake), payload.as_bytes(), number, &[MAX_BYTES], send).await
    };

    for (number, cause) in [("666", "ends its process"), ("13", "no thirteen"), ("-1", "does not fit")] {
        let why = invoke(number).await.unwrap_err().why;
        assert!(why.contains(cause), "{why}");
    }

    invoke("5").await.unwrap();
    assert_eq!(Vec::from_iter(deployment.keys().await), ["invocation-5"]);
}

#[tokio::test(start_paused = true)]
async fn a_message_that_ends_the_process_holds_up_no_other() {
    let deployment = Deployment::new(&Schedule::default()).with_trials(child);

    deployment.drain(&repeated(&[("a", "1"), ("b", "666"), ("c", "666"), ("d", "4")]), 4).await;
    assert_eq!(Vec::from_iter(deployment.keys().await), ["sqs-a", "sqs-d"]);
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_comes_again_as_a_whole_gets_past_an_event_that_hangs() {
    let deployment = Deployment::new(&Schedule::default()).with_trials(child);
    let message = |key, input| of_smq(&json!({ "key": key, "input": input }))[0].take();

    deployment.drain(&json!([message("a", 1), message("b", 999), message("c", 3)]), 3).await;
    assert_eq!(Vec::from_iter(deployment.keys().await), ["a", "c"]);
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
        let deployment = Deployment::new(&Schedule::default()).with_trials(program);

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
        let outage = Outage { trouble, writes_of_delivery: Arc::default(), is_over: Arc::default() };
        let deployment =
            Deployment::on(Harness::new(&outage, &Schedule::default()).unwrap()).with_trials(child);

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
