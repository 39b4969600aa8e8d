//! Errors in settings, and how to fix them.

use jointlambda_settings::Mistake;
use thiserror::Error;

/// Why the settings of a deployment cannot be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SettingsError {
    /// The settings of the clouds are wrong.
    #[error(transparent)]
    Mistake(#[from] Mistake),
    /// The environment names a function that the workflow does not have.
    #[error(
        "JOINTLAMBDA_FUNCTION is `{name}`, and the workflow has no such function, so the binary and its environment are of different versions: deploy this version"
    )]
    UnknownFunction {
        /// The name in the environment.
        name: String,
    },
    /// A variable of a function's environment is not set.
    #[error(
        "{0} is not set: a deployed function has it in its environment, see `cargo jointlambda build`; this binary runs only on AWS Lambda or Function Compute, so use the workflow's CLI on your machine"
    )]
    NotDeployed(&'static str),
    /// There are no credentials.
    #[error("no credentials for the cloud `{cloud}`: {missing} is not set; {hint}")]
    NoCredentials {
        /// The cloud.
        cloud: String,
        /// The variable.
        missing: &'static str,
        /// How to get them.
        hint: &'static str,
    },
    /// Neither the environment nor a profile has keys.
    #[error("no credentials for the cloud `{cloud}`: {why}; {hint}")]
    NoKeys {
        /// The cloud.
        cloud: String,
        /// Why there are no keys.
        why: String,
        /// How to get them.
        hint: String,
    },
    /// The program was built without the backend of a provider.
    #[error(
        "the cloud `{cloud}` is on {provider}, and this binary was built without the feature `{feature}`"
    )]
    NotBuilt {
        /// The cloud.
        cloud: String,
        /// The cloud's provider.
        provider: &'static str,
        /// The feature to build the program with.
        feature: &'static str,
    },
}
