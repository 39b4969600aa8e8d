//! AWS: functions on Lambda, rows in DynamoDB, objects on S3.
//!
//! - An envelope travels as a JSON string in base64, because Lambda accepts only JSON.
//! - The SDK's own retries are off. The runtime decides which requests may be retried (`backoff.rs`).
//! - Each client is created at its first use. Each has its own connections.

pub mod account;
mod client;
mod credentials;
mod dynamodb;
mod error;
mod lambda;
mod logs;
mod queue;
mod renewal;
mod request;
mod s3;
mod secret;
pub mod serve;
mod state_bucket;
mod transport;
mod url;

use std::{fmt, sync::Arc};

use futures_util::future::BoxFuture;

#[doc(hidden)]
pub use self::dynamodb::is_row;
#[doc(hidden)]
pub use self::logs::read_with as read_logs;
pub use self::transport::http_client;
#[doc(hidden)]
pub use self::url::answer as answer_request;

use crate::{client::Clients, renewal::Keys};
use jointlambda_deploy::{CloudSettings, Names, Platform, SettingsError, reach::NoResponse};
use jointlambda_providers::Provider;
use jointlambda_runtime::backend::Backend;

/// The functions with which a program uses AWS.
pub const PLATFORM: Platform = Platform {
    provider: Provider::AWS,
    backend,
    logs: logs::read,
    locate: None,
    prepare: None,
    ask: Some(ask),
    count_events: Some(count_events),
};

/// The credentials that sign requests. They are never printed.
#[derive(Clone)]
pub struct Credentials {
    /// The id of the access key.
    pub access_key_id: String,
    /// Its secret.
    pub secret_access_key: String,
    /// The session token, for temporary credentials.
    pub session_token: Option<String>,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

/// A cloud on AWS, with the credentials of the environment, on Lambda those of the function's role; or,
/// elsewhere, with the keys of a profile in the files of the AWS CLI, or of the instance. Keys that expire are renewed.
/// Nothing is connected yet.
///
/// # Errors
/// There are no credentials. The environment names an endpoint to which others could read
/// along.
pub fn backend(settings: &CloudSettings, names: Names) -> Result<Backend, SettingsError> {
    client::check_endpoints()?;
    let cloud = settings.name.clone();
    Ok(backend_of(settings, names, Keys::found(move || credentials::find(&cloud))?))
}

fn count_events(settings: CloudSettings, name: String) -> BoxFuture<'static, Result<u64, String>> {
    Box::pin(async move {
        client::check_endpoints().map_err(|error| error.to_string())?;
        let cloud = settings.name.clone();
        let keys = Keys::found(move || credentials::find(&cloud)).map_err(|error| error.to_string())?;

        queue::Queue::new(Arc::new(Clients::new(&settings, keys)), name).count().await
    })
}

fn ask(
    settings: CloudSettings,
    names: Names,
    function: &'static str,
    event: String,
) -> BoxFuture<'static, Result<String, NoResponse>> {
    let not_invoked = |error: SettingsError| NoResponse::NotInvoked(error.to_string());
    Box::pin(async move {
        client::check_endpoints().map_err(not_invoked)?;
        let cloud = settings.name.clone();

        // The AWS CLI may take seconds, and a service asks while it handles a request.
        let found = tokio::task::spawn_blocking(move || Keys::found(move || credentials::find(&cloud))).await;
        let keys = found.map_err(|error| NoResponse::NotInvoked(error.to_string()))?.map_err(not_invoked)?;
        lambda::Functions::new(Arc::new(Clients::new(&settings, keys)), names, settings.qualifier)
            .ask(function, event)
            .await
    })
}

/// Like [`backend()`], with other credentials, which are not renewed.
pub fn backend_with(settings: &CloudSettings, names: Names, credentials: Credentials) -> Backend {
    let Credentials { access_key_id, secret_access_key, session_token } = credentials;
    let keys = aws_sdk_dynamodb::config::Credentials::new(
        access_key_id,
        secret_access_key,
        session_token,
        None,
        "given",
    );
    backend_of(settings, names, Keys::given(keys))
}

fn backend_of(settings: &CloudSettings, names: Names, keys: Keys) -> Backend {
    let clients = Arc::new(Clients::new(settings, keys));
    Backend {
        name: settings.name.as_str().into(),
        provider: Provider::AWS,
        functions: Arc::new(lambda::Functions::new(clients.clone(), names, settings.qualifier.clone())),
        table: Arc::new(dynamodb::Table::new(clients.clone(), settings)),
        objects: Arc::new(s3::Objects::new(clients, settings)),
        place: settings.place().into(),
    }
}

#[cfg(test)]
mod tests {
    use jointlambda_deploy::{backends, from_toml};
    use jointlambda_testkit::sample::ALL;

    use super::*;

    #[test]
    fn clouds_that_are_the_same_have_one_backend() {
        let one = "[clouds.AWS]\ntable = \"tab\"\nbucket = \"bkt\"\n[clouds.ALI]\nsame_as = \"AWS\"\n";
        let clouds = from_toml(one, &ALL).unwrap();
        let backend = |settings: &CloudSettings, names| {
            let credentials = Credentials {
                access_key_id: "id".to_owned(),
                secret_access_key: "secret".to_owned(),
                session_token: None,
            };
            Ok(backend_with(settings, names, credentials))
        };
        let made = backends(&[Platform { backend, ..PLATFORM }], &ALL, &clouds).unwrap();
        assert!(Arc::ptr_eq(&made[0].functions, &made[1].functions));
        assert!(Arc::ptr_eq(&made[0].table, &made[1].table));
        assert_eq!(made[1].provider, Provider::AWS);
    }
}
