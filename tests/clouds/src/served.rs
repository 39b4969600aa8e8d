//! A workflow with a schedule and an HTTP API. The same test runs on each cloud.

use std::time::{Duration, SystemTime};

use jointlambda::{
    Client,
    http::{Scope, Verb},
};
use serde_json::Value;

use crate::waits::Address;

macro_rules! served {
    ($name:ident $cloud:ident $region:tt) => {
        /// The workflow on this cloud.
        pub mod $name {
            use jointlambda::{Tick, Topic, prelude::*};

            jointlambda::workflow! {
                const $cloud: Cloud = Cloud::$name($region);
                #[topic]
                const WORDS: Topic<String> = Topic::named("words");

                /// Returns its first message, with the time.
                #[workflow(http, schedule(every = "1m"))]
                pub async fn served(tick: Tick) -> String {
                    let mut words = WORDS.open();
                    let word = words.next().await;
                    stamp(word, tick).await
                }

                #[function(memory = 256, timeout = "20s")]
                async fn stamp(word: String, tick: Tick) -> String { format!("{word}@{tick}") }
            }
        }
    };
}

served!(aws AWS "us-east-1");
served!(aliyun ALI "cn-hongkong");

/// Starts a run over HTTP and cancels it. Then sends a message to a run that a sweep has started.
///
/// # Panics
/// If a response is wrong.
pub async fn is_served<W>(client: Client<W>, secret: &str, address: &Address, sweep: impl AsyncFn()) {
    const INPUT: &str = r#"{"at": {"secs_since_epoch": 0, "nanos_since_epoch": 0}}"#;
    let scope = Scope::new(
        &["served"],
        &Verb::ALL.map(|(verb, _)| verb),
        SystemTime::now() + Duration::from_hours(1),
    );
    let token = scope.sign(&secret.parse().expect("a secret")).expect("there is a secret");
    let ask = async |token: &str, method, path: &str, body, status| -> Value {
        let response = address
            .request(method, &format!("v1/served/runs/{path}"), body)
            .bearer_auth(token)
            .send()
            .await
            .expect("it responds");
        let (given, text) = (response.status().as_u16(), response.text().await.expect("it responds whole"));
        assert_eq!(given, status, "{method} {path}: {text}");
        serde_json::from_str(&text).expect("it is JSON")
    };
    sweep().await;
    ask("wrong", "PUT", "a", INPUT, 401).await;
    ask(&token, "PUT", "a", "7", 422).await;
    ask(&token, "PUT", "served@2099-01-01T00:00:00Z", INPUT, 409).await;
    ask(&token, "PUT", "a", INPUT, 200).await;
    assert_eq!(ask(&token, "GET", "a", "", 200).await["status"], "running");
    assert_eq!(ask(&token, "POST", "a/cancel", "", 200).await["status"], "cancelled");
    let key = loop {
        tokio::time::sleep(Duration::from_secs(3)).await;
        sweep().await;
        if let Some(key) = client.schedule().await.expect("it has one").last {
            break key;
        }
    };
    ask(&token, "PUT", &format!("{key}/messages/words/1"), r#""served""#, 200).await;
    while ask(&token, "GET", &key, "", 200).await["status"] == "running" {
        tokio::time::sleep(Duration::from_secs(1)).await;
        sweep().await;
    }
    assert_eq!(ask(&token, "GET", &format!("{key}/result?wait=25s"), "", 200).await["result"], key);
}
