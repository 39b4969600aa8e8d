//! Requests to services with the signature `ACS3-HMAC-SHA256`: Function Compute and KMS.

use std::time::Duration;

use aliyun_wire::{
    AccessKey, acs3, digest,
    text::{Unescaped, percent_encode},
    time,
};
use reqwest::Method;

use super::client::{Request, host};
use jointlambda_deploy::table_clock::local_ms;

/// A request before it is signed. Every request is a POST.
pub(super) struct Call<'c> {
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
        let Call { endpoint, path, query, body, timeout, longest, .. } = self;
        let sha256 = digest::sha256_hex(&body);
        let mut headers = vec![
            ("host", host(endpoint).to_owned()),
            ("accept", "application/json".to_owned()),
            ("content-type", self.content_type.to_owned()),
            ("x-acs-action", self.action.to_owned()),
            ("x-acs-content-sha256", sha256.clone()),
            ("x-acs-date", time::seconds(local_ms())),
            ("x-acs-signature-nonce", format!("{:032x}", fastrand::u128(..))),
            ("x-acs-version", self.version.to_owned()),
        ];
        headers.extend(self.headers);
        if let Some(token) = &key.token {
            headers.push(("x-acs-accesskey-id", key.id.clone()));
            headers.push(("x-acs-security-token", token.clone()));
        }
        let signed: Vec<_> = headers.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let request = acs3::Request { method: "POST", path, query, headers: &signed, body_sha256: &sha256 };
        let authorization = request.authorize(key);
        headers.push(("authorization", authorization));
        let encoded = |text: &str| percent_encode(text, Unescaped::Nothing);
        let query: Vec<_> =
            query.iter().map(|(name, value)| format!("{}={}", encoded(name), encoded(value))).collect();
        let mark = if query.is_empty() { "" } else { "?" };
        let url = format!("{endpoint}{path}{mark}{}", query.join("&"));
        Request { method: Method::POST, url, headers, body, timeout, longest }
    }
}
