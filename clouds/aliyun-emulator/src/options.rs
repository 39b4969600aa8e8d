//! The options: ports, keys, and behaviour that was not verified against the live services.

use std::{
    net::{IpAddr, Ipv4Addr},
    path::PathBuf,
};

use aliyun_wire::AccessKey;

/// How the emulator behaves.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Options {
    /// The address of all listeners. Keep it on loopback unless the clients are elsewhere: anyone who can
    /// reach it can run programs on this machine.
    pub address: IpAddr,
    /// The port of TableStore. For this and the other ports, 0 means any free port.
    pub tablestore_port: u16,
    /// The port of OSS.
    pub oss_port: u16,
    /// The port of Function Compute.
    pub function_compute_port: u16,
    /// The port of KMS.
    pub kms_port: u16,
    /// The permanent keys that may sign requests.
    pub access_keys: Vec<AccessKey>,
    /// How long the credentials of a function's role are valid, in seconds by the emulator's clock. When half
    /// of that time is over, functions get new ones.
    pub credentials_s: u64,
    /// The region in signatures, in ARNs and in the functions' environment.
    pub region: String,
    /// The account in ARNs and in the functions' environment. It also owns all buckets.
    pub account_id: String,
    /// Whether OSS accepts V1 signatures, as it does for accounts from before 2025.
    pub oss_v1: bool,
    /// Extra environment variables for all functions.
    pub function_environment: Vec<(String, String)>,
    /// The folder for the functions' code and output. `None` means a temporary folder.
    pub folder: Option<PathBuf>,
    /// Whether instances are stopped (`SIGSTOP`) between requests.
    pub freeze: bool,
    /// How long a function's program may take before it listens, in milliseconds of real time.
    pub start_ms: u64,
    /// How long an instance may be idle before it ends, in milliseconds.
    pub idle_ms: u64,
    /// The most instances of one function.
    pub max_instances: usize,
    /// The longest asynchronous payload, in bytes: 128 KB, or 256 KB where Alibaba Cloud raised it.
    pub async_payload_bytes: usize,
    /// The first pause before a failed event is delivered again, in milliseconds. It doubles each time.
    pub retry_pause_ms: u64,
    /// How long throttled events and system errors are retried, in milliseconds.
    pub system_retry_ms: u64,
    /// The seed for the random choices of faults.
    pub seed: u64,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            address: Ipv4Addr::LOCALHOST.into(),
            tablestore_port: 0,
            oss_port: 0,
            function_compute_port: 0,
            kms_port: 0,
            access_keys: vec![AccessKey::new("testAccessKeyId", "testAccessKeySecret")],
            credentials_s: 36 * 60 * 60,
            region: "cn-hongkong".to_owned(),
            account_id: "1234567890123456".to_owned(),
            oss_v1: false,
            function_environment: Vec::new(),
            folder: None,
            freeze: true,
            start_ms: 120 * 1000,
            idle_ms: 3 * 60 * 1000,
            max_instances: 300,
            async_payload_bytes: 128 * 1024,
            retry_pause_ms: 500,
            system_retry_ms: 5 * 60 * 60 * 1000,
            seed: 1,
        }
    }
}

impl Options {
    /// Checks that the options are valid.
    pub(crate) fn check(&self) -> Result<(), String> {
        let name = |text: &str| {
            !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        };
        let all = [
            (!self.access_keys.is_empty(), "there must be an access key"),
            (
                self.access_keys.iter().all(|key| !key.id.is_empty() && !key.secret.is_empty()),
                "an access key has an id and a secret",
            ),
            (name(&self.region), "a region is of letters, digits and hyphens"),
            (
                !self.account_id.is_empty() && self.account_id.bytes().all(|byte| byte.is_ascii_digit()),
                "an account is of digits",
            ),
            (self.max_instances > 0, "there must be one instance of a function at least"),
            (self.credentials_s > 0, "credentials must be good for a second at least"),
            (self.retry_pause_ms > 0, "there must be a pause of a millisecond before an event is retried"),
            (
                self.function_environment.iter().all(|(name, _)| !name.is_empty() && !name.contains('=')),
                "an environment variable has a name, without `=`",
            ),
        ];
        all.iter().find(|(holds, _)| !holds).map_or(Ok(()), |(_, error)| Err((*error).to_owned()))
    }
}
