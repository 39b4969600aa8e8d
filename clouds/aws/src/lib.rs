//! AWS: functions on Lambda, rows in DynamoDB, objects on S3.
//!
//! - An envelope travels as a JSON string in base64, because Lambda accepts only JSON.
//! - The SDK's own retries are off. The runtime decides which requests may be retried (`backoff.rs`).
//! - Each client is created at its first use. Each has its own connections.
//! - A request that was refused before it was sent is *unavailable*. A timeout, a 5xx status and a broken connection are
//!   *unknown*.
//! - An envelope has up to 780,288 bytes of Lambda's 1 MB. Lambda needs the last 8 KB when it dead-letters an event.
//! - A function may be frozen, and its connections may be gone afterwards. If nothing was sent on a dead connection, the HTTP
//!   client takes another by itself. Otherwise the result is *unknown*, and the request is repeated after its timeout.
//! - At most 128 requests to a cloud are in flight, and the timeout of a request begins only when the request does.

pub mod account;
mod buckets;
mod chain;
mod client;
mod credentials;
mod dynamodb;
mod error;
mod lambda;
mod logs;
mod queue;
mod request;
mod s3;
mod secret;
pub mod serve;
mod state_bucket;
mod transport;
mod url;

use std::{fmt, sync::Arc};

use aws_credential_types::provider::SharedCredentialsProvider;
use futures_util::future::BoxFuture;

#[doc(hidden)]
pub use self::dynamodb::is_row;
#[doc(hidden)]
pub use self::logs::read_with as read_logs;
pub use self::transport::http_client;
#[doc(hidden)]
pub use self::url::answer as answer_request;

use crate::{
    chain::Chain,
    client::Clients,
    credentials::{Environment, Source},
};
use jointlambda_deploy::{
    CloudSettings, Names, Platform, SettingsError, reach::NoResponse, uploads::Uploads,
};
use jointlambda_providers::Provider;
use jointlambda_runtime::backend::{Backend, NoResidents};

/// AWS for commands, services and workers, with all sources of credentials that AWS's SDK knows.
pub const PLATFORM: Platform = platform::<Chain>();

/// AWS for deployed functions, with the keys in the environment. A binary that uses only this one does not link `aws-config`.
pub const FUNCTION_PLATFORM: Platform = platform::<Environment>();

const fn platform<S: Source>() -> Platform {
    Platform {
        provider: Provider::AWS,
        backend: backend::<S>,
        logs: logs::read::<S>,
        locate: None,
        prepare: None,
        ask: Some(ask::<S>),
        count_events: Some(count_events::<S>),
        buckets: Some(|settings| {
            let clients = Clients::new(settings, provider::<S>(settings)?);
            Ok(Arc::new(buckets::Buckets::new(Arc::new(clients))))
        }),
    }
}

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

/// The provider of credentials, after a check that the environment names no endpoint on the way to which others could read them.
fn provider<S: Source>(settings: &CloudSettings) -> Result<SharedCredentialsProvider, SettingsError> {
    client::check_endpoints()?;
    S::provider(settings)
}

fn backend<S: Source>(settings: &CloudSettings, names: Names) -> Result<Backend, SettingsError> {
    let keys = provider::<S>(settings)?;
    S::check(settings)?;
    Ok(backend_of(settings, names, keys))
}

fn count_events<S: Source>(settings: CloudSettings, name: String) -> BoxFuture<'static, Result<u64, String>> {
    Box::pin(async move {
        let keys = provider::<S>(&settings).map_err(|error| error.to_string())?;
        queue::Queue::new(Arc::new(Clients::new(&settings, keys)), name).count().await
    })
}

fn ask<S: Source>(
    settings: CloudSettings,
    names: Names,
    function: &'static str,
    event: String,
) -> BoxFuture<'static, Result<String, NoResponse>> {
    Box::pin(async move {
        let keys = provider::<S>(&settings).map_err(|error| NoResponse::NotInvoked(error.to_string()))?;
        credentials::current(&keys).await.map_err(NoResponse::NotInvoked)?;

        lambda::Functions::new(Arc::new(Clients::new(&settings, keys)), names, settings.qualifier)
            .ask(function, event)
            .await
    })
}

/// A cloud on AWS with these credentials, which are not renewed. Nothing is connected yet.
pub fn backend_with(settings: &CloudSettings, names: Names, credentials: Credentials) -> Backend {
    let Credentials { access_key_id, secret_access_key, session_token } = credentials;
    let keys = aws_sdk_dynamodb::config::Credentials::new(
        access_key_id,
        secret_access_key,
        session_token,
        None,
        "given",
    );
    backend_of(settings, names, SharedCredentialsProvider::new(keys))
}

fn backend_of(settings: &CloudSettings, names: Names, keys: SharedCredentialsProvider) -> Backend {
    let clients = Arc::new(Clients::new(settings, keys));
    Backend {
        name: settings.name.as_str().into(),
        provider: Provider::AWS,
        functions: Arc::new(lambda::Functions::new(
            clients.clone(),
            names.clone(),
            settings.qualifier.clone(),
        )),
        table: Arc::new(dynamodb::Table::new(clients.clone(), settings)),
        objects: Arc::new(s3::Objects::new(clients.clone(), &settings.bucket)),
        residents: match &settings.resident_bucket {
            Some(bucket) => Arc::new(s3::Objects::of_residents(clients.clone(), bucket)),
            None => Arc::new(NoResidents),
        },
        uploads: Arc::new(Uploads::new(Arc::new(buckets::Buckets::new(clients)), settings, names)),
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
