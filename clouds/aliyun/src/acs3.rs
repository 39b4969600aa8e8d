//! Requests to services with the signature `ACS3-HMAC-SHA256`: Function Compute, KMS, and the questions about an account.

use std::time::Duration;

use aliyun_wire::{AccessKey, acs3, digest, time};
use reqwest::Method;

use super::client::{Request, host, url};
use jointlambda_deploy::table_clock::local_ms;
use jointlambda_runtime::random;

/// A request before it is signed.
pub(super) struct Call<'c> {
    pub(super) method: Method,
    pub(super) endpoint: &'c str,
    pub(super) action: &'static str,
    /// The version of the service's API.
    pub(super) version: &'static str,
    /// The plain path. It must have only characters that need no encoding.
    pub(super) path: &'c str,
    pub(super) query: &'c [(String, String)],
    pub(super) content_type: &'static str,
    /// Additional headers.
    pub(super) headers: Vec<(&'static str, String)>,
    pub(super) body: Vec<u8>,
    pub(super) timeout: Duration,
    /// The longest answer to read, in bytes.
    pub(super) longest: usize,
}

impl Call<'_> {
    pub(super) fn signed(self, key: &AccessKey) -> Request {
        let Call { method, endpoint, path, query, body, timeout, longest, .. } = self;
        let sha256 = digest::sha256_hex(&body);
        let mut headers = vec![
            ("host", host(endpoint).to_owned()),
            ("accept", "application/json".to_owned()),
            ("content-type", self.content_type.to_owned()),
            ("x-acs-action", self.action.to_owned()),
            ("x-acs-content-sha256", sha256.clone()),
            ("x-acs-date", time::seconds(local_ms())),
            ("x-acs-signature-nonce", format!("{:032x}", random::rng().u128(..))),
            ("x-acs-version", self.version.to_owned()),
        ];
        headers.extend(self.headers);
        if let Some(token) = &key.token {
            headers.push(("x-acs-accesskey-id", key.id.clone()));
            headers.push(("x-acs-security-token", token.clone()));
        }
        let signed: Vec<_> = headers.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let request =
            acs3::Request { method: method.as_str(), path, query, headers: &signed, body_sha256: &sha256 };
        let authorization = request.authorize(key);
        headers.push(("authorization", authorization));
        let url = url(endpoint, path, query);
        Request { method, url, headers, body, timeout, longest }
    }
}
