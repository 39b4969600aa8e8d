//! Sends the requests for the bucket in which `cargo jointlambda deploy` keeps its state.

use std::sync::Arc;

use aliyun_wire::digest;
use jointlambda_deploy::{
    CloudSettings,
    state_bucket::{LARGEST, Request, Response, TIMEOUT},
};

use super::{
    client::{self, Client, Endpoints, Key},
    oss::Objects,
};

pub(super) async fn send(settings: CloudSettings, request: Request) -> Result<Response, String> {
    let Request { method, key, query, is_create_only, body, .. } = request;

    let access_key = client::check_endpoints().and_then(|()| client::access_key(&settings.name));
    let access_key = Key::Given(Arc::new(access_key.map_err(|error| error.to_string())?));
    let client = Client::new(&settings, access_key, Endpoints::of_environment(&settings));
    let objects = Objects::new(Arc::new(client), &settings.bucket).with_timeout(TIMEOUT);

    // The digest makes OSS refuse a damaged body.
    let mut headers = Vec::from_iter((!body.is_empty()).then(|| ("content-md5", digest::md5_base64(&body))));
    headers.extend(is_create_only.then(|| ("x-oss-forbid-overwrite", "true".to_owned())));
    let query = query.into_iter().map(|(name, value)| (name.to_owned(), Some(value))).collect();

    let response = objects.ask(method, &key, query, headers, &body, LARGEST).await;
    response.map(|response| (response.status, response.body)).map_err(|error| error.to_string())
}
