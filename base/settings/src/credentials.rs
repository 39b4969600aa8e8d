//! The settings hold no credentials. But they can name the account and the profile, so that no command depends on your shell:
//!
//! ```toml
//! [clouds.AWS]
//! account = "111122223333"   # `deploy` and `destroy` refuse the credentials of any other account
//! profile = "production"     # a profile of `aws`, or of `aliyun` for a cloud on Alibaba Cloud
//! ```
//!
//! `cargo jointlambda` and the CLI use the first of these sources:
//!
//! 1. **Keys in the environment,** as in CI. On AWS, these are `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and
//!    `AWS_SESSION_TOKEN`. On Alibaba Cloud, they are `ALIBABA_CLOUD_ACCESS_KEY_ID`, `ALIBABA_CLOUD_ACCESS_KEY_SECRET` and
//!    `ALIBABA_CLOUD_SECURITY_TOKEN`, or Terraform's `ALICLOUD_…`.
//! 2. **The option `profile`.** On AWS, the option is ignored on a machine without any profiles. On Alibaba Cloud, the profile
//!    must have the mode `AK`, `StsToken`, `RamRoleArn`, `ChainableRamRoleArn`, `External`, `OAuth` or `CloudSSO`.
//! 3. **The machine's own choice.** On AWS, this is `AWS_PROFILE`, or another source that
//!    `docs/run/aws.md#give-the-cli-credentials` lists. On Alibaba Cloud, it is `ALIBABA_CLOUD_PROFILE`, or else the current
//!    profile.
//!
//! If a machine has both such keys and the named profile, `deploy` needs `account`, by which it checks the keys. Services and
//! workers ignore `profile`, and read keys for Alibaba Cloud only from `ALIBABA_CLOUD_…`.
//!
//! A source may prompt you if the command runs in a terminal. A release looks the credentials up once, and gives them to each
//! process that it starts. So Terraform gets the resulting keys and the profile's endpoints, but no profile. Temporary keys are
//! renewed during a release. If that fails, `deploy` stops while it can still save Terraform's state.

use std::{
    collections::BTreeMap,
    fmt,
    process::Command,
    time::{Duration, SystemTime},
};

use jointlambda_providers::Provider;
use serde::{Deserialize, Serialize};

use crate::{Declared, FILE, File, Mistake};

/// The variable in which AWS's tools say when the keys in the environment expire.
pub const AWS_EXPIRATION: &str = "AWS_CREDENTIAL_EXPIRATION";

/// The variables with the id, the secret and the token of a key.
pub type Spelling = [&'static str; 3];

const AWS_SPELLING: Spelling = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];

/// The spellings that Alibaba's tools read, beginning with ours. Sources: `Provider` in `alicloud/provider.go` of
/// aliyun/terraform-provider-alicloud, and `OverwriteWithFlags` in `config/profile.go` of aliyun/aliyun-cli.
pub const ALIYUN_SPELLINGS: [Spelling; 4] = [
    ["ALIBABA_CLOUD_ACCESS_KEY_ID", "ALIBABA_CLOUD_ACCESS_KEY_SECRET", "ALIBABA_CLOUD_SECURITY_TOKEN"],
    ["ALICLOUD_ACCESS_KEY", "ALICLOUD_SECRET_KEY", "ALICLOUD_SECURITY_TOKEN"],
    ["ALIBABACLOUD_ACCESS_KEY_ID", "ALIBABACLOUD_ACCESS_KEY_SECRET", "ALIBABACLOUD_SECURITY_TOKEN"],
    ["ALICLOUD_ACCESS_KEY_ID", "ALICLOUD_ACCESS_KEY_SECRET", "ALICLOUD_SECURITY_TOKEN"],
];

/// The variables that choose a profile of Alibaba's CLI, in its order.
pub const ALIYUN_PROFILES: [&str; 3] = ["ALIBABACLOUD_PROFILE", "ALIBABA_CLOUD_PROFILE", "ALICLOUD_PROFILE"];

/// The other variables from which Terraform's provider for Alibaba Cloud takes an identity.
const ALIYUN_SOURCES: [&str; 12] = [
    "ALIBABA_CLOUD_CREDENTIALS_FILE",
    "ALIBABA_CLOUD_CREDENTIALS_URI",
    "ALIBABA_CLOUD_ECS_METADATA",
    "ALIBABA_CLOUD_OIDC_PROVIDER_ARN",
    "ALIBABA_CLOUD_OIDC_TOKEN",
    "ALIBABA_CLOUD_OIDC_TOKEN_FILE",
    "ALIBABA_CLOUD_ROLE_ARN",
    "ALICLOUD_ACCOUNT_ID",
    "ALICLOUD_ASSUME_ROLE_ARN",
    "ALICLOUD_CREDENTIALS_URI",
    "ALICLOUD_ECS_ROLE_NAME",
    "ALICLOUD_SHARED_CREDENTIALS_FILE",
];

/// The same for AWS, whose provider leaves this to the SDK for Go (`credentials.go` in hashicorp/aws-sdk-go-base).
const AWS_SOURCES: [&str; 11] = [
    "AWS_ACCESS_KEY",
    "AWS_ACCOUNT_ID",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_DEFAULT_PROFILE",
    "AWS_PROFILE",
    "AWS_ROLE_ARN",
    "AWS_SECRET_KEY",
    "AWS_SECURITY_TOKEN",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    AWS_EXPIRATION,
];

/// Without these variables, AWS's SDKs would read the endpoints of the profile `default`.
const AWS_FILES: [&str; 2] = ["AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"];

/// Environment variables, each with its value.
pub type Variables = BTreeMap<String, String>;

/// An access key. It is never printed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key {
    /// Its id.
    pub id: String,
    /// Its secret.
    pub secret: String,
    /// The token of a temporary key.
    pub token: Option<String>,
    /// When it expires, if its source says so.
    pub expires_at: Option<SystemTime>,
    /// Whether it comes from the environment, where no lookup can find a newer one.
    pub is_from_environment: bool,
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Key").finish_non_exhaustive()
    }
}

impl Key {
    /// How long the key is still valid.
    pub fn time_left(&self, now: SystemTime) -> Duration {
        self.expires_at.map_or(Duration::MAX, |at| at.duration_since(now).unwrap_or_default())
    }

    /// Gives a command this key, and removes each variable through which it could get another identity.
    pub fn give(&self, provider: Provider, command: &mut Command) {
        let (spellings, others) = match provider {
            Provider::AWS => (&[AWS_SPELLING][..], AWS_SOURCES.to_vec()),
            _ => (&ALIYUN_SPELLINGS[..], [&ALIYUN_SOURCES[..], &ALIYUN_PROFILES].concat()),
        };
        for name in spellings.as_flattened().iter().chain(&others) {
            command.env_remove(name);
        }

        let [id, secret, token] = spellings[0];
        command
            .env(id, &self.id)
            .env(secret, &self.secret)
            .envs(self.token.iter().map(|value| (token, value)));
    }
}

/// Keeps a command from the files with a provider's profiles.
pub fn hide_profiles(provider: Provider, command: &mut Command) {
    if provider == Provider::AWS {
        command.envs(AWS_FILES.map(|name| (name, "/dev/null")));
    }
}

/// What a lookup has found.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Found {
    /// The key.
    pub key: Key,
    /// The ARN of its user or role, without the name of a session. It is asked for only if the key will need renewal.
    pub owner: Option<String>,
}

/// What the clouds of one provider say about their credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Named {
    /// Their `profile`.
    pub profile: Option<String>,
    /// Whether one of them has an `account`.
    pub has_account: bool,
}

impl File {
    /// What the sections of a provider's clouds say about credentials.
    ///
    /// # Errors
    /// They name two profiles, although a process has one identity on each provider.
    pub fn credentials_on(&self, provider: Provider, declared: &[Declared<'_>]) -> Result<Named, Mistake> {
        let mut named = Named::default();

        for (name, section) in &self.clouds {
            let of_source = declared.iter().find(|cloud| cloud.name == name).map(|cloud| cloud.provider.id());
            if section.provider.as_deref().or(of_source) != Some(provider.id()) {
                continue;
            }
            named.has_account |= section.account.is_some();

            let Some(own) = &section.profile else { continue };
            let first = named.profile.get_or_insert_with(|| own.clone());
            if first != own {
                return Err(Mistake::new(
                    format!("{FILE} names the profiles `{first}` and `{own}` for {}", provider.name()),
                    "write the same `profile` for all clouds of a provider",
                ));
            }
        }
        Ok(named)
    }
}
