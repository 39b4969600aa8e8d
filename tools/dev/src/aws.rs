//! An account on ministack, a third party's emulator of AWS, and the requests with which a deployment creates things there.
//!
//! ministack checks the permissions of users and roles. It takes any signature from the account's root.
//!
//! ministack computes checksums in Python, so large values are slow. It answers no other request meanwhile.

mod apply;
mod ministack;

use aliyun_wire::text::{Unescaped, percent_encode};
use bytes::Bytes;
use serde_json::{Value, json};

pub use self::ministack::{Ministack, install};
use crate::{Deployed, Variables, documents::Resource, http};

/// The number of ministack's account.
pub const ACCOUNT: &str = "000000000000";
/// The id and the secret of the root's key.
const ROOT_KEY: &str = "test";
/// The signature of a deployment's own requests. `launcher.py` lets those pass during an outage.
const DEPLOYER: &str = "deployer";

/// The account of the ministack on a port of loopback.
#[derive(Clone, Copy, Debug)]
pub struct Account {
    port: u16,
}

pub(crate) fn arn(service: &str, region: &str, resource: &str) -> String {
    format!("arn:aws:{service}:{region}:{ACCOUNT}:{resource}")
}

pub(crate) fn function_arn(region: &str, name: &str) -> String {
    arn("lambda", region, &format!("function:{name}"))
}

/// The region in an ARN, and the ARN's last part.
pub fn region_and_name(arn: &str) -> (&str, &str) {
    (arn.split(':').nth(3).unwrap_or_default(), arn.rsplit(':').next().unwrap_or_default())
}

impl Account {
    /// The variable with which a program finds all services.
    pub fn endpoints(self) -> Variables {
        [("AWS_ENDPOINT_URL".to_owned(), format!("http://{}", http::host(self.port)))].into()
    }

    /// The variables with a key of the account's root.
    pub fn credentials(self) -> Variables {
        ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]
            .map(|name| (name.to_owned(), ROOT_KEY.to_owned()))
            .into()
    }

    /// Changes an `earlier` deployment into one with these resources.
    pub async fn apply(self, resources: &[Resource], earlier: Deployed) -> Result<Deployed, String> {
        apply::apply(resources, earlier, self).await
    }

    /// Invokes a function as its schedule does, and waits for the function.
    pub async fn fire(self, arn: &str) -> Result<(), String> {
        let (region, function) = region_and_name(arn);
        let event = json!({ "source": "aws.events", "detail-type": "Scheduled Event", "detail": {} });
        self.lambda(region, "POST", &format!("/2015-03-31/functions/{function}/invocations"), &event)
            .await
            .map(drop)
    }

    /// Puts an object into a bucket.
    pub async fn put_object(
        self,
        region: &str,
        bucket: &str,
        key: &str,
        bytes: Vec<u8>,
    ) -> Result<(), String> {
        self.s3(region, &format!("/{bucket}/{}", percent_encode(key, Unescaped::Slashes)), bytes).await
    }

    async fn s3(self, region: &str, path: &str, body: impl Into<Bytes>) -> Result<(), String> {
        self.send(("s3", region), "PUT", path, &[], body).await.map(drop)
    }

    async fn lambda(self, region: &str, method: &str, path: &str, body: &Value) -> Result<Value, String> {
        let headers = [("content-type", "application/json")];
        let response = self.send(("lambda", region), method, path, &headers, body.to_string()).await?;
        Ok(serde_json::from_slice(&response).unwrap_or_default())
    }

    /// Sends a request to a service that has its operation in a header. `target` is the value of that header.
    async fn json(self, service: &str, region: &str, target: &str, body: &Value) -> Result<(), String> {
        let headers = [("content-type", "application/x-amz-json-1.0"), ("x-amz-target", target)];
        self.send((service, region), "POST", "/", &headers, body.to_string()).await.map(drop)
    }

    /// Sends a request to IAM, and returns the XML of the response.
    async fn iam(self, action: &str, fields: &[(&str, &str)]) -> Result<String, String> {
        let fields = fields
            .iter()
            .map(|(name, value)| format!("&{name}={}", percent_encode(value, Unescaped::Nothing)));
        let form = format!("Action={action}&Version=2010-05-08{}", String::from_iter(fields));

        let headers = [("content-type", "application/x-www-form-urlencoded")];
        let response = self.send(("iam", "us-east-1"), "POST", "/", &headers, form).await?;
        Ok(String::from_utf8_lossy(&response).into_owned())
    }

    /// ministack takes the service and the region from the scope of the signature, and checks no signature of the root.
    async fn send(
        self,
        (service, region): (&str, &str),
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Bytes>,
    ) -> Result<Bytes, String> {
        let scope = format!("{ROOT_KEY}/20260101/{region}/{service}/aws4_request");
        let authorization =
            format!("AWS4-HMAC-SHA256 Credential={scope}, SignedHeaders=host, Signature={DEPLOYER}");
        let host = http::host(self.port);

        let headers = [headers, &[("host", &host), ("authorization", &authorization)]].concat();
        http::body_of(service, http::send(self.port, method, path, &headers, body).await?)
    }
}
