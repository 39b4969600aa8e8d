//! The triggers of OSS, which the emulator lacks. Source of the event: "Overview of OSS triggers" in the guide of Function Compute.

use aliyun_emulator::{Upload, clock::Clock};
use aliyun_wire::{digest, time};
use serde_json::{Value, json};
use tokio::sync::broadcast::{Receiver, error::TryRecvError};

use super::{ACCOUNT, Account};
use crate::Deployed;

/// The uploads that no trigger has seen yet.
#[derive(Debug)]
pub struct Uploads {
    region: String,
    unread: Receiver<Upload>,
}

impl Uploads {
    pub(super) fn new(account: &Account) -> Self {
        Uploads { region: account.region.clone(), unread: account.emulator.uploads() }
    }

    /// The events of the uploads since the last call, each with the function that a trigger sends it to.
    pub fn take_events(&mut self, deployed: &Deployed) -> Vec<(String, Value)> {
        let mut events = Vec::new();

        loop {
            let upload = match self.unread.try_recv() {
                Ok(upload) => upload,
                Err(TryRecvError::Lagged(_)) => continue,
                Err(_) => return events,
            };

            let arn = format!("acs:oss:{}:{ACCOUNT}:{}", self.region, upload.bucket);
            let object = format!("{arn}/{}", upload.key);
            let triggers = deployed.uploads.iter().filter(|(watched, _)| object.starts_with(*watched));
            events.extend(triggers.map(|(_, function)| (function.clone(), self.event(&arn, &upload))));
        }
    }

    fn event(&self, arn: &str, Upload { bucket, key, body, .. }: &Upload) -> Value {
        json!({
            "events": [{
                "eventName": "ObjectCreated:PutObject",
                "eventSource": "acs:oss",
                "eventTime": time::milliseconds(Clock::of_day()),
                "oss": {
                    "bucket": { "arn": arn, "name": bucket },
                    "object": { "eTag": digest::md5_hex_upper(body), "key": key, "size": body.len() },
                },
                "region": self.region,
                "responseElements": { "requestId": format!("{:024X}", fastrand::u64(..)) },
            }],
        })
    }
}
