//! Bearer tokens for HTTP. A token is its scope with a signature, so it is checked without a read.

use std::{
    fmt,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::{Deserialize, Serialize};

use super::keys::Keys;

/// Lets scanners for secrets recognise a token.
const PREFIX: &str = "jlt_";

/// Begins the entry among the workflows of a scope that names its stage. No workflow has such a name. Workers of an earlier release
/// would refuse a token with a new field, and they may run beside those of this release.
const STAGE: char = '@';

/// A kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Verb {
    /// Start a run.
    Start,
    /// Read its status, and the variables that it shows.
    Status,
    /// Read what it has returned, or why it has failed, and follow its streams.
    Result,
    /// Send it a message, and read the reply.
    Send,
    /// Cancel it.
    Cancel,
}

impl Verb {
    /// All of them, with their names.
    pub const ALL: [(Verb, &str); 5] = [
        (Verb::Start, "start"),
        (Verb::Status, "status"),
        (Verb::Result, "result"),
        (Verb::Send, "send"),
        (Verb::Cancel, "cancel"),
    ];
}

impl fmt::Display for Verb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Verb::ALL[*self as usize].1)
    }
}

/// What the holder of a token may do.
// A restriction of a later release must not be ignored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scope {
    workflows: Vec<String>,
    verbs: Vec<Verb>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    expires_s: u64,
}

impl Scope {
    /// These requests, about all runs of these workflows, until a time.
    pub fn new(workflows: &[&str], verbs: &[Verb], expires: SystemTime) -> Self {
        let expires_s = expires.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        Scope {
            workflows: workflows.iter().map(|&name| name.to_owned()).collect(),
            verbs: verbs.to_vec(),
            key: None,
            expires_s,
        }
    }

    /// Only about the run or the series with this key.
    #[must_use]
    pub fn only_key(self, key: impl Into<String>) -> Self {
        Scope { key: Some(key.into()), ..self }
    }
}

#[doc(hidden)]
impl Scope {
    /// Only for the deployments of this stage, or for those without a stage.
    #[must_use]
    pub fn only_stage(mut self, stage: Option<&str>) -> Self {
        self.workflows.push(format!("{STAGE}{}", stage.unwrap_or_default()));
        self
    }

    /// A token of an earlier release names no stage, and stays valid until it expires.
    pub fn is_for_stage(&self, stage: Option<&str>) -> bool {
        let mut named = self.workflows.iter().filter_map(|name| name.strip_prefix(STAGE));
        named.all(|named| named == stage.unwrap_or_default())
    }

    /// The token. `None` without a secret.
    pub fn sign(&self, keys: &Keys) -> Option<String> {
        Some(format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(keys.seal_token(&serde_json::to_vec(self).ok()?)?)))
    }

    /// `None` unless one of the secrets has signed the token.
    pub fn of(token: &str, keys: &Keys) -> Option<Self> {
        serde_json::from_slice(keys.open_token(&URL_SAFE_NO_PAD.decode(token.strip_prefix(PREFIX)?).ok()?)?)
            .ok()
    }

    pub fn has_expired(&self, now: SystemTime) -> bool {
        now.duration_since(UNIX_EPOCH).unwrap_or_default() >= Duration::from_secs(self.expires_s)
    }

    pub fn has_one_key(&self) -> bool {
        self.key.is_some()
    }

    pub fn names(&self, workflow: &str) -> bool {
        self.workflows.iter().any(|name| name == workflow)
    }

    pub fn allows(&self, workflow: &str, verb: Verb, key: &str) -> bool {
        self.names(workflow)
            && self.verbs.contains(&verb)
            && self.key.as_deref().is_none_or(|only| only == key)
    }
}
