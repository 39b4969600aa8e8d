//! Alibaba Cloud: functions on Function Compute 3.0, rows in TableStore, objects on OSS.
//!
//! There is no official SDK for Rust. The crate `aliyun-wire` has the wire formats. This crate uses them over
//! one HTTP client, and implements the runtime's backend. It has never run against the live services. The
//! tests use `aliyun-emulator`, which is itself tested with Alibaba's own SDKs.
//!
//! The clients are our own, with some 30 lines for each signature, because no crate fits:
//!
//! - There is none for Function Compute 3.0.
//! - The crate for TableStore knows only the older signature, checks no response's signature, and waits 10 s between attempts.
//! - OpenDAL signs requests to OSS with V1, which new accounts cannot use. `ali-oss-rs` has no path style, which loopback needs,
//!   and `reqsign-aliyun-oss` would do only the smallest part.
//!
//! A response counts only if it provably comes from the service. TableStore signs its responses, so a success does not count if
//! it is unsigned, is signed for another body, or cannot be read. OSS and Function Compute name every request, and OSS sends
//! checksums, also of what it has received. Any other response counts as lost. Function Compute's status 202 counts by itself,
//! because no proxy sends that.

pub mod account;
mod acs3;
mod client;
mod connection;
mod credentials;
mod error;
mod function_compute;
mod logs;
mod oss;
mod secret;
pub mod serve;
mod state_bucket;
mod tablestore;

use std::sync::Arc;

pub use aliyun_wire::AccessKey;
use futures_util::future::BoxFuture;

pub use self::client::Endpoints;
#[doc(hidden)]
pub use self::logs::read_at as read_logs;
#[doc(hidden)]
pub use self::oss::is_answer as is_oss_answer;
use crate::client::{Client, Key};
use jointlambda_deploy::{
    CloudSettings, Mistake, Names, Platform, SettingsError, buckets::Buckets, reach::NoResponse,
    uploads::Uploads,
};
use jointlambda_providers::Provider;
use jointlambda_runtime::backend::{Backend, NoResidents};

/// The functions with which a program uses Alibaba Cloud.
pub const PLATFORM: Platform = Platform {
    provider: Provider::ALIYUN,
    backend,
    logs: logs::read,
    locate: None,
    prepare: None,
    ask: Some(ask),
    count_events: None,
    buckets: Some(buckets),
};

/// A cloud on Alibaba Cloud, with the credentials and endpoints of the environment. It does not connect yet.
///
/// # Errors
/// The environment has no credentials, or has an endpoint where others could read the requests on the way. Or
/// the table is not written as `INSTANCE/TABLE`.
pub fn backend(settings: &CloudSettings, names: Names) -> Result<Backend, SettingsError> {
    client::check_endpoints()?;
    let key = Key::Ambient(Arc::new(client::access_key(&settings.name)?));
    with_key(settings, names, key, Endpoints::of_environment(settings))
}

fn buckets(settings: &CloudSettings) -> Result<Arc<dyn Buckets>, SettingsError> {
    client::check_endpoints()?;
    let key = Key::Ambient(Arc::new(client::access_key(&settings.name)?));
    Ok(Arc::new(oss::Buckets(Arc::new(Client::new(settings, key, Endpoints::of_environment(settings))))))
}

fn ask(
    settings: CloudSettings,
    names: Names,
    function: &'static str,
    event: String,
) -> BoxFuture<'static, Result<String, NoResponse>> {
    let not_invoked = |error: SettingsError| NoResponse::NotInvoked(error.to_string());
    Box::pin(async move {
        let key = client::check_endpoints().and_then(|()| client::access_key(&settings.name));
        let key = Key::Ambient(Arc::new(key.map_err(not_invoked)?));
        let client = Client::new(&settings, key, Endpoints::of_environment(&settings));
        function_compute::Functions::new(Arc::new(client), names).ask(function, event).await
    })
}

/// Like [`backend()`], with other credentials and endpoints.
///
/// # Errors
/// The table is not written as `INSTANCE/TABLE`.
pub fn backend_with(
    settings: &CloudSettings,
    names: Names,
    key: AccessKey,
    endpoints: Endpoints,
) -> Result<Backend, SettingsError> {
    with_key(settings, names, Key::Given(Arc::new(key)), endpoints)
}

fn with_key(
    settings: &CloudSettings,
    names: Names,
    key: Key,
    endpoints: Endpoints,
) -> Result<Backend, SettingsError> {
    let (instance, table) = settings.table.split_once('/').ok_or_else(|| {
        let what = format!("`table` of the cloud `{}` is `{}`", settings.name, settings.table);
        Mistake::new(what, "write `INSTANCE/TABLE`")
    })?;
    let client = Arc::new(Client::new(settings, key, endpoints));
    Ok(Backend {
        name: settings.name.as_str().into(),
        provider: Provider::ALIYUN,
        functions: Arc::new(function_compute::Functions::new(client.clone(), names.clone())),
        table: Arc::new(tablestore::Table::new(client.clone(), instance, table)),
        objects: Arc::new(oss::Objects::new(client.clone(), &settings.bucket)),
        residents: match &settings.resident_bucket {
            Some(bucket) => Arc::new(oss::Objects::of_residents(client.clone(), bucket)),
            None => Arc::new(NoResidents),
        },
        uploads: Arc::new(Uploads::new(Arc::new(oss::Buckets(client)), settings, names)),
        place: settings.place().into(),
    })
}
