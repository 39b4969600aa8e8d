//! Events whose invocations Function Compute gives up on.

use std::{mem, time::Duration};

use aliyun_emulator::{
    Options,
    fault::{Action, Rule, Service},
};
use jointlambda_cloud_tests::{
    Account as _, AliyunAccount,
    artefacts::Deployed,
    studio::{first, second},
};
use jointlambda_test_support::eventually;
use serde_json::json;

use super::{Project, REGION};

const SETTINGS: &str = "[events.clips]\nbucket = 'clips'\nprefix = 'in/'\n";
const WATCHED: &str = "acs:oss:ap-northeast-1:1234567890123456:clips/in/";
const TOO_LARGE_FOR_QUEUE: usize = 100_000;

struct Team {
    project: Project,
    ali: AliyunAccount,
    deployed: Deployed,
}

impl Team {
    async fn new() -> Self {
        let mut project = Project::new(SETTINGS);
        let ali = AliyunAccount::empty(REGION, |_| {}).await;
        project.environment.extend(ali.variables());

        let mut team = Team { project, ali, deployed: Deployed::default() };
        team.release::<first::archive::Archive>().await;
        team
    }

    fn lose_stores(&self) {
        for service in [Service::Tablestore, Service::Oss] {
            self.ali.emulator.fault(Rule::new(service, Action::DropBefore)).unwrap();
        }
    }

    async fn release<A>(&mut self) {
        self.project.serve::<A>("aliyun");
        self.project.build(&["--module"]).ok();
        self.apply().await;
    }

    async fn apply(&mut self) {
        self.deployed = self.project.apply_on(&self.ali, &Vec::new(), mem::take(&mut self.deployed)).await;
    }

    /// Tells the function of an upload, as the trigger of its bucket does.
    async fn upload(&self, name: &str) {
        let object = json!({ "eTag": "d41d", "key": name, "size": 1 });
        let event = json!({
            "eventName": "ObjectCreated:PutObject",
            "eventSource": "acs:oss",
            "oss": { "bucket": { "name": "clips" }, "object": object },
            "responseElements": { "requestId": "5A" },
        });
        self.ali.invoke_later(&self.deployed.uploads[WATCHED], &json!({ "events": [event] })).await.unwrap();
    }

    /// Invokes the function with so many bytes.
    async fn send(&self, name: &str, bytes: usize) {
        let upload = |key: &str| json!({ "bucket": "clips", "key": key, "size": 1, "etag": "d41d" });
        let padding = " ".repeat(bytes - upload(name).to_string().len());
        self.ali
            .invoke_later(&self.deployed.uploads[WATCHED], &upload(&format!("{name}{padding}")))
            .await
            .unwrap();
    }

    /// Skips the pauses between retries, until the functions have logged a text so often.
    async fn until_logged(&self, text: &str, times: usize) {
        let has_logged = async || {
            self.ali.emulator.clock().advance(Duration::from_millis(100));
            self.ali.executions().logged().matches(text).count() >= times
        };
        eventually(text, has_logged).await;
    }

    /// Skips the pauses between retries, until no event is left.
    async fn until_idle(&self) {
        let emulator = &self.ali.emulator;
        let is_idle = async || {
            emulator.clock().advance(Duration::from_secs(5));
            emulator.events_in_flight() == 0 && emulator.queued_messages() == 0
        };
        eventually("the end of all retries", is_idle).await;
    }

    /// Skips the pauses between retries, until the queue has so many messages.
    async fn until_queued(&self, messages: usize) {
        let has_them = async || {
            self.ali.emulator.clock().advance(Duration::from_secs(5));
            self.ali.emulator.queued_messages() == messages
        };
        eventually(&format!("{messages} queued messages"), has_them).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uploads_outlast_an_outage_a_deadly_one_and_a_release_that_cannot_start() {
    let mut team = Team::new().await;

    team.lose_stores();
    team.upload("in/during an outage").await;
    team.until_queued(1).await;

    team.ali.emulator.clear_faults();
    team.until_queued(0).await;
    assert!(team.project.executions.noted("in/during an outage: ").await.starts_with('1'));

    team.upload("in/deadly").await;
    team.until_idle().await;
    let logged = team.ali.executions().logged();
    assert!(logged.contains("ends its process, with signal") && logged.contains("and is kept"), "{logged}");

    let secret = mem::replace(&mut team.project.secret, "no secret".to_owned());
    team.release::<second::archive::Archive>().await;
    team.upload("in/during an outage").await;
    team.upload("in/视频 100%").await;
    team.until_queued(2).await;

    team.project.secret = secret;
    team.apply().await;
    team.until_queued(0).await;
    assert!(team.project.executions.noted("in/视频 100%: ").await.starts_with('2'));

    eventually("the last calls", async || team.ali.emulator.events_in_flight() == 0).await;
    assert_eq!(team.project.executions.counts().len(), 2, "an upload has two runs");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn so_do_invocations_that_are_too_large_for_the_queue() {
    let mut team = Team::new().await;

    team.send("in/deadly", TOO_LARGE_FOR_QUEUE).await;
    team.until_logged("and is kept", 1).await;

    team.lose_stores();
    team.send("in/large", TOO_LARGE_FOR_QUEUE).await;
    team.until_logged("is sent again", 1).await;

    let secret = mem::replace(&mut team.project.secret, "no secret".to_owned());
    team.ali.emulator.clear_faults();
    team.ali.emulator.fault(Rule::new(Service::Tablestore, Action::DropBefore)).unwrap();
    team.release::<second::archive::Archive>().await;
    let rounds = team.ali.executions().logged().matches("is sent again").count();
    team.until_logged("is sent again", rounds + 2).await;

    team.ali.emulator.clear_faults();
    team.project.secret = secret;
    team.apply().await;
    assert!(team.project.executions.noted("in/large: ").await.starts_with('2'));
    assert_eq!(team.project.executions.counts().len(), 1, "the event has two runs");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn so_does_the_largest_invocation_that_the_platform_accepts() {
    let team = Team::new().await;

    team.lose_stores();
    team.send("in/largest", Options::default().async_payload_bytes).await;
    team.until_logged("is sent again", 1).await;
    // Compressed, it fits into the queue.
    team.until_queued(1).await;

    team.ali.emulator.clear_faults();
    team.until_queued(0).await;
    assert!(team.project.executions.noted("in/largest: ").await.starts_with('1'));

    eventually("the last calls", async || team.ali.emulator.events_in_flight() == 0).await;
    assert_eq!(team.project.executions.counts().len(), 1, "the event has two runs");
}
