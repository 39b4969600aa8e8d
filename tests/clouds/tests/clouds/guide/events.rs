//! The example with uploads, in the Terraform that it brings, beside a workflow that a queue and a pattern start.

use std::{collections::BTreeSet, fs, ops::Range};

use jointlambda_cloud_tests::{
    AliyunAccount, Variables,
    artefacts::Deployed,
    studio::{first, second},
};
use jointlambda_providers::deployed::KEYS;
use jointlambda_test_support::{eventually, terraform::Terraform};
use opendal::{ErrorKind, Operator, services::S3};
use serde_json::{Value, json};
use tokio::task::block_in_place;

use super::{Project, REGION};

const SETTINGS: &str = include_str!("../../../../../examples/uploads/jointlambda.toml");
const VARIABLES: &str = include_str!("../../../../../examples/uploads/variables.tf");
const CALLER: &str = include_str!("../../../../../examples/uploads/aws.tf");
const CLIP: &[u8] = include_bytes!("../../../../../examples/video-analytics/data/clip.avi");

const MORE_SETTINGS: &str = r#"
[events.shop]
workflow = "reading"
pattern = '{"source": ["shop"]}'

[events.sensors]
workflow = "reading"
queue = "arn:aws:sqs:ap-northeast-1:000000000000:sensors"

[clouds.AWS]
table = "rows"
bucket = "studio-objects"
"#;
/// The queue that `build` has generated for `reading`.
const GENERATED: &str = "reading-from-events";
/// Of the 200 events, this one has no number.
const BAD: u32 = 77;

struct Team {
    project: Project,
    ali: AliyunAccount,
    /// The key with which the functions on Alibaba Cloud reach AWS.
    key: Variables,
    terraform: Terraform,
}

impl Team {
    async fn new() -> Self {
        let mut project = Project::new(&format!("{SETTINGS}{MORE_SETTINGS}"));
        let ali = AliyunAccount::empty(REGION, |_| {}).await;
        project.environment.extend(ali.variables());
        project.aws.call("sqs", "AmazonSQS.CreateQueue", &json!({ "QueueName": "sensors" })).await;

        // The emulator speaks plain HTTP.
        let caller = CALLER.replace("  keys   ", "  https_only = false\n  keys ");
        fs::write(project.path("../main.tf"), caller + VARIABLES).unwrap();

        let for_aliyun = ali.variables().into_iter().chain([project.executions.variable()]);
        let terraform = project
            .terraform_in("..", &Vec::new())
            .with("TF_VAR_keys_for_aliyun", &Value::from_iter(for_aliyun).to_string())
            .with("TF_VAR_keys_for_aws", "{}");
        Team { key: project.aws.create_user("functions"), project, ali, terraform }
    }

    async fn release<A>(&self, earlier: Deployed) -> Deployed {
        let Team { project, ali, key, terraform } = self;
        project.serve::<A>("aws");
        project.serve::<A>("aliyun");
        project.build(&["--module"]).ok();

        project.aws.attach("functions", &project.read("aws/key-policy.json"));
        project.aws.attach("command", &project.read("aws/command-policy.json"));
        block_in_place(|| {
            terraform.ok(&[if project.path("../.terraform").exists() { "get" } else { "init" }]);
            terraform.ok(&["apply", "-auto-approve"]);
        });
        project.apply_on(ali, key, earlier).await
    }

    fn bucket(&self, name: &str, key: &Variables) -> Operator {
        let value = |name: &str| &key.iter().find(|(variable, _)| variable == name).unwrap().1;
        let bucket = S3::default()
            .bucket(name)
            .region(REGION)
            .endpoint(&self.project.aws.url)
            .access_key_id(value("AWS_ACCESS_KEY_ID"))
            .secret_access_key(value("AWS_SECRET_ACCESS_KEY"));

        opendal::install_default();
        Operator::new(bucket.disable_config_load().disable_ec2_metadata()).unwrap()
    }

    async fn ask_queue(&self, queue: &str, operation: &str, mut body: Value) -> Value {
        body["QueueUrl"] = format!("{}/000000000000/{queue}", self.project.aws.url).into();
        self.project.aws.call("sqs", &format!("AmazonSQS.{operation}"), &body).await
    }

    /// Delivers events as EventBridge would, which may deliver one several times.
    async fn deliver(&self, numbers: Range<u32>) {
        for number in numbers {
            let detail = if number == BAD {
                json!({ "number": "many" })
            } else {
                json!({ "number": number, "unit": "K" })
            };
            let event = json!({ "id": number.to_string(), "source": "shop", "detail-type": "Read", "detail": detail });
            self.ask_queue(GENERATED, "SendMessage", json!({ "MessageBody": event.to_string() })).await;
        }
    }

    /// Waits until the queue is empty, and so many numbers are noted. Returns each call as its number and its release.
    async fn calls(&self, numbers: usize) -> Vec<(u32, String)> {
        let probe = async || {
            let all =
                self.ask_queue(GENERATED, "GetQueueAttributes", json!({ "AttributeNames": ["All"] })).await;
            let left =
                ["", "NotVisible"].map(|end| &all["Attributes"][format!("ApproximateNumberOfMessages{end}")]);

            let call = |line: &String| {
                let mut words = line.split(' ');
                (words.next().unwrap().parse().unwrap(), words.next().unwrap().to_owned())
            };
            let calls = Vec::from_iter(self.project.executions.counts().keys().map(call));
            let noted = BTreeSet::from_iter(calls.iter().map(|(number, _)| *number)).len();
            if left == ["0", "0"] && noted >= numbers {
                Ok(calls)
            } else {
                Err(format!("{noted} noted, {left:?} left"))
            }
        };
        eventually("the events to start their runs", probe).await
    }

    fn keys(&self, workflow: &str) -> Vec<String> {
        let said = self
            .project
            .command::<second::Studio>(&format!("list {workflow} --all --json --limit 1000"))
            .ok();
        let list: Value = serde_json::Deserializer::from_str(&said).into_iter().next().unwrap().unwrap();
        list["runs"].as_array().unwrap().iter().map(|run| run["key"].as_str().unwrap().to_owned()).collect()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_event_is_one_run_across_a_release() {
    let team = Team::new().await;
    let deployed = team.release::<first::Studio>(Deployed::default()).await;

    an_upload_starts_video_analytics(&team).await;
    functions_cannot_feed_the_bucket(&team).await;

    team.deliver(0..150).await;
    team.calls(149).await;
    team.release::<second::Studio>(deployed).await;
    assert_eq!(block_in_place(|| team.terraform.run(&["plan", "-detailed-exitcode"])).status.code(), Some(0));
    team.deliver(0..200).await;
    team.deliver(150..200).await;

    let calls = team.calls(199).await;
    assert_eq!([calls.len(), team.keys("reading").len()], [199, 199]);
    assert!(
        calls.iter().all(|(number, release)| release == if *number < 150 { "1" } else { "2" }),
        "{calls:?}"
    );

    the_bad_event_is_kept_and_can_be_sent_again(&team).await;
    other_sources_start_runs(&team).await;
    a_large_invocation_outlasts_wrong_settings(&team).await;
}

async fn an_upload_starts_video_analytics(team: &Team) {
    let clips = team.bucket("my-team-clips", &team.project.aws.variables());
    for name in ["elsewhere/clip.avi", "in/a b+c 100% 视频.avi"] {
        clips.write(name, CLIP).await.unwrap();
    }

    let keys =
        eventually("a run", async || Some(team.keys("analyse_upload")).filter(|keys| !keys.is_empty())).await;
    let has_ended = async || {
        let result = team.project.command::<second::Studio>(&format!("result analyse_upload {}", keys[0]));
        if result.code == Some(0) { Ok(result.said) } else { Err(result) }
    };

    let report = eventually("the report", has_ended).await;
    assert!(report.contains("circle") && report.contains("triangle"), "{report}");
    assert_eq!(team.keys("analyse_upload"), keys);

    let trace = team.project.command::<second::Studio>(&format!("trace analyse_upload {}", keys[0])).ok();
    assert!(trace.lines().any(|step| step.contains("recognise") && step.ends_with("ALI")), "{trace}");
}

/// A team may allow its functions more than the generated policy does.
async fn functions_cannot_feed_the_bucket(team: &Team) {
    let mut policy: Value = serde_json::from_str(&team.project.read("aws/role-policy.json")).unwrap();
    policy["Statement"]
        .as_array_mut()
        .unwrap()
        .push(json!({ "Effect": "Allow", "Action": "s3:*", "Resource": "*" }));
    let key = team.project.aws.create_user("generous");
    team.project.aws.attach("generous", &policy.to_string());

    let clips = team.bucket("my-team-clips", &key);
    clips.write("out/report", "seen").await.unwrap();
    assert_eq!(clips.write("in/report", "seen").await.unwrap_err().kind(), ErrorKind::PermissionDenied);
}

async fn the_bad_event_is_kept_and_can_be_sent_again(team: &Team) {
    let objects = team.bucket("studio-objects", &team.project.aws.variables());
    let [object] = &objects.list("kept-events/reading/").await.unwrap()[..] else {
        panic!("it is not kept once")
    };

    let finding = format!("a bad event waits in the workflow's bucket: {}", object.path());
    team.project
        .doctor::<second::Studio>("doctor reading", |is_ok, said| !is_ok && said.contains(&finding))
        .await;

    let mut kept: Value =
        serde_json::from_slice(&objects.read(object.path()).await.unwrap().to_vec()).unwrap();
    assert_eq!([&kept["key"], &kept["input"]["number"]], ["eventbridge-77", "many"]);
    assert!(kept["reason"].as_str().unwrap().contains("expected u32"), "{kept}");

    kept["input"]["number"] = BAD.into();
    let file = team.project.path("kept.json");
    fs::write(&file, kept.to_string()).unwrap();
    team.project.command::<second::Studio>(&format!("run reading --event {}", file.display())).ok();
    assert_eq!(team.calls(200).await.len(), 200);
}

async fn other_sources_start_runs(team: &Team) {
    let entry = json!({ "Source": "shop", "DetailType": "Read", "Detail": r#"{"number": 1000}"# });
    team.project.aws.call("events", "AWSEvents.PutEvents", &json!({ "Entries": [entry] })).await;
    team.ask_queue("sensors", "SendMessage", json!({ "MessageBody": r#"{"number": 1001}"# })).await;

    let invocation = team
        .project
        .aws
        .lambda()
        .invoke()
        .function_name(GENERATED)
        .payload(br#"{"number": 1002}"#.to_vec().into());
    assert_eq!(invocation.send().await.unwrap().function_error, None);
    assert_eq!(team.calls(203).await.len(), 203);
}

/// The function sends it to itself, which its role has to allow.
async fn a_large_invocation_outlasts_wrong_settings(team: &Team) {
    let aws = &team.project.aws;
    aws.set_variable_of(GENERATED, KEYS, "no secret").await;

    let event = json!({ "number": 1003, "unit": "K".repeat(300_000) }).to_string();
    let response =
        aws.lambda().invoke().function_name(GENERATED).payload(event.into_bytes().into()).send().await;
    let response: Value = serde_json::from_slice(response.unwrap().payload.unwrap().as_ref()).unwrap();
    assert_eq!(response["postponed"], true, "{response}");

    aws.set_variable_of(GENERATED, KEYS, &team.project.secret).await;
    assert_eq!(team.calls(204).await.len(), 204);
    assert!(team.keys("reading").iter().any(|key| *key == response["runs"][0]));
}
