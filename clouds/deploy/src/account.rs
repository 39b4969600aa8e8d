//! What `cargo jointlambda verify` and `deploy` ask a provider about an account. Deployed functions use none of this.

use futures_util::future::BoxFuture;
use jointlambda_providers::Provider;

use crate::{CloudSettings, state_bucket};

/// The functions that ask. The crate of each cloud has one of these.
#[derive(Clone, Copy, Debug)]
pub struct AccountApi {
    /// The provider.
    pub provider: Provider,
    /// Checks the identity, the quotas and the services of the account in a region. It changes nothing.
    pub check: fn(CloudSettings) -> BoxFuture<'static, Account>,
    /// Looks for the service-linked roles that a deployment needs. Returns a remedy for each one that is missing.
    pub missing_roles: fn(CloudSettings, Features) -> BoxFuture<'static, Vec<String>>,
    /// Sends a request for the bucket with the state of `deploy`.
    pub state_bucket: state_bucket::Transport,
    /// The credentials of this process, as variables for functions on another cloud.
    pub credentials: fn() -> Result<Variables, String>,
    /// The URLs that the settings of a user can turn on, and of which it is unverified that functions reach them.
    pub optional_urls: fn(&CloudSettings, &Identity) -> Vec<String>,
}

/// The features of a deployment for which an account may have to be prepared.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Features {
    /// Whether events start runs in the region.
    pub has_events: bool,
    /// Whether a function there has an image or a GPU, or is in a VPC.
    pub has_images_or_vpc: bool,
}

/// Environment variables, each with its value.
pub type Variables = Vec<(String, String)>;

/// The result of [`AccountApi::check`].
#[derive(Debug)]
pub struct Account {
    /// Whose the credentials are, or why that is unknown.
    pub identity: Result<Identity, String>,
    /// The other checks, by name. Empty without an identity.
    pub checks: Vec<(&'static str, Outcome)>,
}

/// The owner of credentials.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The number of the account.
    pub account: String,
    /// The ARN of the user or role.
    pub arn: String,
}

/// The outcome of a check, with what was observed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It is as jointlambda assumes.
    Passed(String),
    /// It matters only to some workflows, or the response does not settle it.
    Noted(String),
    /// It is not as jointlambda assumes.
    Failed(String),
    /// It was not tried, for this reason.
    NotChecked(String),
}
