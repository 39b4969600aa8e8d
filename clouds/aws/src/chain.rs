//! Credentials from `aws-config`, for commands, services and workers. Nothing that a deployed function reaches may refer to this module.
//!
//! One cache of the SDK serves all clients of a process, including OpenDAL and our own signed requests. `serve!` passes
//! `FUNCTION_PLATFORM`, which never refers to this code, so the linker leaves it out of functions.

mod aws_cli;
mod lookup;
mod profiles;

use std::{
    sync::{OnceLock, mpsc},
    time::Duration,
};

use aws_credential_types::{
    Credentials,
    provider::{ProvideCredentials, SharedCredentialsProvider, error::CredentialsError, future},
};
use aws_runtime::static_stability::StaticStabilityCache;
use aws_smithy_async::{rt::sleep::TokioSleep, time::SystemTimeSource};
use aws_smithy_runtime::client::{
    auth::no_auth::{NO_AUTH_SCHEME_ID, NoAuthScheme},
    orchestrator::endpoints::StaticUriEndpointResolver,
    retries::strategy::NeverRetryStrategy,
};
use aws_smithy_runtime_api::client::{
    auth::static_resolver::StaticAuthSchemeOptionResolver,
    identity::{ResolveCachedIdentity as _, SharedIdentityResolver},
    runtime_components::RuntimeComponents,
};
use aws_smithy_types::config_bag::ConfigBag;
use parking_lot::RwLock;
use tokio::runtime::{self, Runtime};

use self::lookup::{Lookup, LookupError};
use super::{
    account,
    client::check_endpoints,
    credentials::{Source, in_environment, variable},
};
use jointlambda_deploy::{
    CloudSettings, SettingsError,
    credentials::{AWS_EXPIRATION, CredentialsApi, Key},
};

pub(super) const API: CredentialsApi = CredentialsApi {
    choose_profile: profiles::choose,
    has_profile: profiles::exists,
    profile_options: profiles::options,
    find: |settings| find(settings).map_err(|error| error.to_string()),
    identify: |settings| {
        Box::pin(async move { account::identity(&settings.region, &account::keys(&settings).await?).await })
    },
    replace: |Key { id, secret, token, .. }| {
        *REPLACEMENT.write() = Some(Credentials::new(id, secret, token, None, "release"));
    },
};

/// The keys that a release has sent, after those in the environment have come close to their end.
static REPLACEMENT: RwLock<Option<Credentials>> = RwLock::new(None);

/// The timeout of a lookup. A `credential_process` may wait for a person.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The keys in the environment, or else the credentials that the SDK finds and renews.
pub(super) struct Chain;

impl Source for Chain {
    fn provider(settings: &CloudSettings) -> Result<SharedCredentialsProvider, SettingsError> {
        Ok(match in_environment(&settings.name)? {
            Some(keys) => SharedCredentialsProvider::new(Replaceable(keys)),
            None => SharedCredentialsProvider::new(Cached::new(settings)),
        })
    }

    fn check(settings: &CloudSettings) -> Result<(), SettingsError> {
        Chain::wait(settings).map(drop)
    }
}

impl Chain {
    /// Blocks until there are credentials.
    fn wait(settings: &CloudSettings) -> Result<Credentials, SettingsError> {
        if let Some(keys) = in_environment(&settings.name)? {
            return Ok(keys);
        }

        let cached = Cached::new(settings);
        let (sender, receiver) = mpsc::channel();
        cached.cache.runtime.spawn(async move { sender.send(cached.get().await).ok() });
        receiver.recv().expect("the lookup does not panic")
    }
}

fn find(settings: &CloudSettings) -> Result<Key, SettingsError> {
    check_endpoints()?;
    let keys = Chain::wait(settings)?;
    let is_from_environment = in_environment(&settings.name)?.is_some();

    let is_exported = is_from_environment && keys.session_token().is_some();
    let exported_expiry = variable(AWS_EXPIRATION).filter(|_| is_exported);
    Ok(Key {
        id: keys.access_key_id().to_owned(),
        secret: keys.secret_access_key().to_owned(),
        token: keys.session_token().map(str::to_owned),
        expires_at: keys.expiry().or_else(|| aws_cli::parse_time(&exported_expiry?)),
        is_from_environment,
    })
}

/// The keys of the environment, until there is a [`REPLACEMENT`].
#[derive(Debug)]
struct Replaceable(Credentials);

impl ProvideCredentials for Replaceable {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        future::ProvideCredentials::ready(Ok(REPLACEMENT.read().as_ref().unwrap_or(&self.0).clone()))
    }
}

/// The SDK's cache, which all clients of the process share.
#[derive(Debug)]
struct Cache {
    /// Lookups have their own thread. So a request that times out does not cancel a renewal, and a caller that blocks its
    /// runtime does not stall one.
    runtime: Runtime,
    components: RuntimeComponents,
    lookup: SharedIdentityResolver,
}

impl Cache {
    fn new(region: &str) -> Self {
        let mut runtime = runtime::Builder::new_multi_thread();
        runtime.worker_threads(1).thread_name("aws-credentials").enable_all();
        let lookup = SharedIdentityResolver::new(Lookup { region: region.to_owned() });

        // The cache uses only the clock and the timer, but the SDK hands those over as a part of a whole client.
        let components = RuntimeComponents::builder("credentials")
            .with_identity_cache(Some(StaticStabilityCache::builder().load_timeout(TIMEOUT).build()))
            .with_time_source(Some(SystemTimeSource::new()))
            .with_sleep_impl(Some(TokioSleep::new()))
            .with_identity_resolver(NO_AUTH_SCHEME_ID, lookup.clone())
            .with_auth_scheme(NoAuthScheme::new())
            .with_auth_scheme_option_resolver(Some(StaticAuthSchemeOptionResolver::new(Vec::new())))
            .with_endpoint_resolver(Some(StaticUriEndpointResolver::uri("")))
            .with_retry_strategy(Some(NeverRetryStrategy::new()));

        Cache {
            runtime: runtime.build().expect("a thread can be started"),
            components: components.build().expect("no component is missing"),
            lookup,
        }
    }
}

/// The cached credentials, with the name of the cloud for errors.
#[derive(Clone, Debug)]
struct Cached {
    cache: &'static Cache,
    cloud: String,
}

impl Cached {
    fn new(settings: &CloudSettings) -> Self {
        static CACHE: OnceLock<Cache> = OnceLock::new();

        Cached { cache: CACHE.get_or_init(|| Cache::new(&settings.region)), cloud: settings.name.clone() }
    }

    async fn get(self) -> Result<Credentials, SettingsError> {
        let Cache { components, lookup, .. } = self.cache;
        let cache = components.identity_cache();

        match cache.resolve_cached_identity(lookup.clone(), components, &ConfigBag::base()).await {
            Ok(identity) => Ok(identity.data::<Credentials>().expect("the lookup gives credentials").clone()),
            Err(error) => {
                let LookupError { why, hint } =
                    error.downcast().map_or_else(|other| LookupError::new(&*other), |error| *error);
                Err(SettingsError::NoKeys { cloud: self.cloud, why, hint })
            }
        }
    }
}

impl ProvideCredentials for Cached {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        future::ProvideCredentials::new(async {
            let found = self.cache.runtime.spawn(self.clone().get()).await;
            found.map_err(CredentialsError::unhandled)?.map_err(CredentialsError::provider_error)
        })
    }
}
