//! An event arrives whole, in the form that the workflow's input asks for, or it is refused.

use jointlambda::{Object, Workflow, events::Upload, testing};
use jointlambda_runtime::{events::decode, untyped::AnyWorkflow};
use jointlambda_testkit::fault::Schedule;
use serde_json::{Value, json};

use self::workflows::*;
use super::{
    Deployment, batch, created, notification, of_bus, of_oss, of_smq,
    workflows::{Nudge, Store},
};

#[jointlambda::workflow_mod]
mod workflows {
    use jointlambda::{
        events::{Enveloped, Upload},
        prelude::*,
    };

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
    #[serde(default)]
    pub(super) struct Request {
        pub(super) customer: Option<String>,
        pub(super) dry_run: bool,
    }

    #[derive(Debug, Serialize, Deserialize)]
    pub(super) struct Numbered {
        customer: Option<String>,
        #[serde(default = "next_number")]
        number: u64,
    }

    fn next_number() -> u64 {
        static NEXT: std::sync::atomic::AtomicU64 = std::sync::atomic::AtomicU64::new(0);
        NEXT.fetch_add(1, std::sync::atomic::Ordering::Relaxed)
    }

    #[workflow(events)]
    pub(super) async fn erase_numbered(request: Numbered) -> bool {
        request.customer.is_some()
    }

    #[derive(Debug, Serialize, Deserialize)]
    pub(super) struct Flattened {
        #[serde(flatten)]
        pub(super) request: Request,
    }

    #[derive(Serialize, Deserialize)]
    pub(super) struct Notification {
        #[serde(rename = "Message")]
        pub(super) message: String,
    }

    #[workflow(events)]
    pub(super) async fn erase(request: Request) -> bool {
        request.dry_run
    }

    #[workflow(events)]
    pub(super) async fn erase_flattened(flattened: Flattened) -> bool {
        flattened.request.dry_run
    }

    #[workflow(events)]
    pub(super) async fn unwrap_itself(notification: Notification) -> String {
        notification.message
    }

    #[workflow(events)]
    pub(super) async fn anything(json: serde_json::Value) -> bool {
        json.is_object()
    }

    #[workflow(events)]
    pub(super) async fn note(text: String) -> String {
        text
    }

    #[workflow(events)]
    pub(super) async fn scan(upload: Upload) -> Option<String> {
        upload.version
    }

    #[workflow(events)]
    pub(super) async fn audit(event: Enveloped<Request>) -> String {
        event.envelope
    }

    #[workflow(events)]
    pub(super) async fn audit_note(event: Enveloped<String>) -> String {
        event.input
    }
}

const REQUEST: &str = r#"{"customer":"c-42","dry_run":true}"#;

fn request() -> Request {
    Request { customer: Some("c-42".to_owned()), dry_run: true }
}

fn of_sns(message: &str) -> Value {
    json!({
        "Type": "Notification", "MessageId": "71", "TopicArn": "arn:aws:sns:us-east-1:1:orders", "Subject": "erase",
        "Message": message, "Timestamp": "2027-01-01T00:00:00.000Z", "SignatureVersion": "1", "Signature": "c2ln",
    })
}

/// A message of SNS, as it comes through a queue, and as it invokes a function.
fn through_sns(message: &str) -> [Value; 2] {
    let record = json!({ "EventSource": "aws:sns", "EventVersion": "1.0", "Sns": of_sns(message) });
    [batch(&[("1", &of_sns(message).to_string())]), json!({ "Records": [record] })]
}

/// The keys of the runs that a delivery starts, or why it is refused.
fn keys_for<W: Workflow>(delivery: &Value) -> Result<Vec<String>, String> {
    let workflow = AnyWorkflow::of::<W>();
    let mut keys = Vec::new();

    for event in
        decode(delivery.to_string().as_bytes(), "request").into_iter().flat_map(|message| message.events)
    {
        let starts = event.read(workflow.events().unwrap(), workflow.parameters())?;
        keys.extend(starts.into_iter().map(|start| start.key));
    }
    Ok(keys)
}

fn input_of<W: Workflow>(delivery: &Value) -> W::Input {
    testing::event::<W>(&delivery.to_string())
}

#[test]
fn a_message_of_sns_is_unwrapped_and_named_by_its_id() {
    for delivery in through_sns(REQUEST) {
        assert_eq!(input_of::<Erase>(&delivery), request());
        assert_eq!(input_of::<EraseFlattened>(&delivery).request, request());
        assert_eq!(keys_for::<Erase>(&delivery).unwrap(), ["sns-71"]);
    }

    let upload = notification("a", "01");
    for delivery in through_sns(&upload.to_string()) {
        assert_eq!(input_of::<Store>(&delivery), Object::new("clips", "a", 1024, "d41d"));
        assert_eq!(keys_for::<Store>(&delivery), keys_for::<Store>(&upload));
    }

    let mut without_message = of_sns("");
    without_message["Message"].take();
    assert!(keys_for::<Erase>(&without_message).unwrap_err().contains("`Message`"));
}

#[tokio::test(start_paused = true)]
async fn a_message_that_sns_has_put_into_a_queue_twice_is_one_run() {
    let deployment = Deployment::<Erase>::new(&Schedule::default());
    let body = of_sns(REQUEST).to_string();

    deployment.receive(&batch(&[("1", &body), ("2", &body)]), "request").await.unwrap();
    assert_eq!(Vec::from_iter(deployment.keys().await), ["sns-71"]);
}

#[test]
fn a_workflow_without_parameters_gets_what_is_inside_a_notification() {
    let upload = notification("a", "01");
    let cases = [
        ("go".to_owned(), vec!["sns-71".to_owned()]),
        (upload.to_string(), keys_for::<Store>(&upload).unwrap()),
        (json!({ "key": "mine", "input": null }).to_string(), vec!["mine".to_owned()]),
        (json!({ "Event": "s3:TestEvent" }).to_string(), Vec::new()),
    ];

    for (message, keys) in cases {
        for delivery in through_sns(&message) {
            assert_eq!(keys_for::<Nudge>(&delivery).unwrap(), keys);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_notification_finds_the_run_that_an_earlier_release_has_named_after_its_delivery() {
    let deployment = Deployment::<Nudge>::new(&Schedule::default());
    deployment.harness.client.start("sqs-1", ()).await.unwrap();
    let body = of_sns("go").to_string();

    deployment.receive(&batch(&[("1", &body)]), "request").await.unwrap();
    assert_eq!(Vec::from_iter(deployment.keys().await), ["sqs-1"]);

    deployment.receive(&batch(&[("2", &body), ("3", &body)]), "request").await.unwrap();
    assert_eq!(Vec::from_iter(deployment.keys().await), ["sns-71", "sqs-1"]);
}

#[tokio::test(start_paused = true)]
async fn a_kept_upload_gets_its_tag() {
    let deployment = Deployment::<Store>::new(&Schedule::default());
    let kept =
        decode(created("a", "01").to_string().as_bytes(), "request").remove(0).events[0].kept("a test");
    deployment.receive(&serde_json::from_str(&kept).unwrap(), "request").await.unwrap();

    let found = deployment.harness.client.find(&Default::default(), 1).await.unwrap();
    assert_eq!(Vec::from_iter(&found.runs[0].tags), ["object=a"]);
}

#[test]
fn a_workflow_that_takes_the_envelope_of_sns_keeps_it_and_its_keys() {
    let [queued, invoked] = through_sns(REQUEST);

    assert_eq!(input_of::<UnwrapItself>(&queued).message, REQUEST);
    assert_eq!(input_of::<Anything>(&queued), of_sns(REQUEST));
    assert_eq!(input_of::<Anything>(&invoked), invoked);

    for keys in [keys_for::<UnwrapItself>(&queued), keys_for::<Anything>(&queued)] {
        assert_eq!(keys.unwrap(), ["sqs-1"]);
    }
    assert_eq!(keys_for::<Anything>(&invoked).unwrap(), ["invocation-request"]);
}

#[test]
fn nothing_unknown_starts_a_run_with_default_values() {
    let of_kinesis = json!({ "Records": [{ "eventSource": "aws:kinesis", "kinesis": { "data": "e30=" } }] });
    let wrapped = json!({ "body": REQUEST, "headers": {} });

    for unknown in [of_kinesis, wrapped] {
        let [in_sns, _] = through_sns(&unknown.to_string());
        for delivery in [
            batch(&[("1", &unknown.to_string())]),
            of_bus("7", "shop", "Erased", unknown.clone()),
            in_sns,
            unknown,
        ] {
            for read in
                [keys_for::<Erase>, keys_for::<EraseFlattened>, keys_for::<EraseNumbered>, keys_for::<Audit>]
            {
                assert!(read(&delivery).unwrap_err().contains("only default values"), "{delivery}");
            }
        }
    }

    // These senders have meant the defaults.
    for meant in [json!({}), json!({ "dry_run": false }), json!({ "customer": null, "trace": 1 })] {
        assert_eq!(input_of::<Erase>(&meant), Request::default());
        assert_eq!(input_of::<EraseFlattened>(&meant).request, Request::default());
    }
}

#[test]
fn the_body_of_a_message_may_be_plain_text() {
    for text in ["call me", "42", "{\"half\": ", "{\"a\": 1}", "\"}, \"x\": {"] {
        let [queued, invoked] = through_sns(text);
        for delivery in [batch(&[("1", text)]), of_smq(&text.into()), queued, invoked] {
            assert_eq!(input_of::<Note>(&delivery), text);
            assert_eq!(input_of::<AuditNote>(&delivery).input, text);
        }
    }
    assert_eq!(input_of::<Note>(&batch(&[("1", "\"a JSON string\"")])), "a JSON string");

    // A workflow that takes any JSON must not get broken JSON as a string.
    assert!(keys_for::<Anything>(&batch(&[("1", "{\"half\": ")])).unwrap_err().contains("not valid JSON"));
}

#[test]
fn an_upload_has_its_version_and_the_key_of_its_object() {
    let object = Object::new("clips", "a", 1024, "d41d");

    for delivery in [notification("a", "01"), created("a", "01")] {
        assert_eq!(input_of::<Scan>(&delivery), Upload::new(object.clone(), Some("v1".to_owned())));
        assert_eq!(keys_for::<Scan>(&delivery), keys_for::<Store>(&delivery));
        assert_eq!(input_of::<Anything>(&delivery), json!(object));
    }
    assert_eq!(input_of::<Scan>(&of_oss("a", "ObjectCreated:PutObject", "5A")), Upload::new(object, None));
}

#[test]
fn a_workflow_can_ask_for_the_envelope_also_of_a_kept_event() {
    let on_bus = of_bus("7", "shop", "Erased", json!(request()));
    let [in_sns, _] = through_sns(REQUEST);
    let cases = [
        (on_bus, "/detail-type", "Erased"),
        (in_sns, "/Subject", "erase"),
        (batch(&[("1", REQUEST)]), "/messageId", "1"),
    ];

    for (delivery, field, value) in cases {
        let kept = decode(delivery.to_string().as_bytes(), "request").remove(0).events[0].kept("a test");

        for json in [delivery.to_string(), kept] {
            let event = testing::event::<Audit>(&json);
            assert_eq!(event.input, request());
            assert_eq!(event.parse_envelope::<Value>().unwrap().pointer(field), Some(&json!(value)));
        }
        assert_eq!(keys_for::<Audit>(&delivery), keys_for::<Erase>(&delivery));
    }
    assert_eq!(input_of::<Audit>(&json!(request())).envelope, "null");
}
