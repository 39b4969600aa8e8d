//! A public URL for answers. Function Compute delays events itself, so it needs no queue.

use jointlambda::Workflow;
use serde_json::{Value as Json, json};

use super::AliyunAccount;
use crate::{Account as _, Address};

impl AliyunAccount {
    /// Creates the public URL of `W`.
    ///
    /// # Panics
    /// If it has no function for answers.
    pub async fn open_address<W: Workflow>(&self, function: &str) -> Address {
        let config = json!({ "authType": "anonymous", "methods": ["GET", "HEAD", "OPTIONS", "POST", "PUT"] });
        self.create_trigger(&self.names::<W>().of(function), "public", &config.to_string()).await
    }

    async fn create_trigger(&self, function: &str, name: &str, config: &str) -> Address {
        let path = format!("functions/{function}/triggers");
        let trigger = json!({ "triggerName": name, "triggerType": "http", "qualifier": "LATEST", "triggerConfig": config });
        let made =
            self.function_compute("POST", "CreateTrigger", &path, &trigger).await.expect("it is deployed");
        let made: Json = serde_json::from_str(&made).expect("it is JSON");
        let url = made["httpTrigger"]["urlInternet"].as_str().expect("it has an address");
        let host = url.trim_start_matches("http://").trim_end_matches('/').to_owned();
        // Not every machine can resolve the name in the URL.
        Address { url: format!("http://{}", self.emulator.function_compute()), host: Some(host) }
    }
}
