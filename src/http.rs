//! The HTTP API of workflows with `#[workflow(http)]`, for a server of your own.

pub use jointlambda_deploy::http::{Api, RunContext, Streaming};
use jointlambda_runtime::App;
pub use jointlambda_runtime::token::{Scope, Verb};

use crate::SettingsError;

/// The API of a workflow or an application. `settings` is the content of a `jointlambda.toml`. This does not connect yet.
///
/// It is a service of tower: mount it with `axum::Router::nest_service`.
///
/// # Errors
/// The settings are wrong, no workflow has `http`, or `JOINTLAMBDA_KEYS` holds no secret.
pub fn api<A: App>(settings: &str) -> Result<Api, SettingsError> {
    Api::by_settings(&A::any_app(), settings, crate::private::PLATFORMS)
}
