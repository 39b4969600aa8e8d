//! Sends the requests for the bucket in which `cargo jointlambda deploy` keeps its state.
//!
//! S3 itself refuses a request with 403 if the bucket is not of the account that the request expects. Source:
//! <https://docs.aws.amazon.com/AmazonS3/latest/userguide/bucket-owner-condition.html>.

use std::sync::OnceLock;

use jointlambda_deploy::{
    CloudSettings,
    state_bucket::{LARGEST, Request, Response, TIMEOUT},
};
use tokio::sync::OnceCell;

use super::{
    account,
    client::{check_endpoints, endpoint_of_environment, is_on, service_endpoint},
    credentials,
    error::RequestError,
    renewal::Keys,
    request::{self, Signable},
};

pub(super) async fn send(settings: CloudSettings, request: Request) -> Result<Response, String> {
    let CloudSettings { region, bucket, .. } = &settings;
    let creates_bucket = request.creates_bucket();
    let Request { method, key, query, is_create_only, mut body, .. } = request;

    // `CreateBucket` refuses the name of S3's first region, and requires that of any other.
    if creates_bucket && region != "us-east-1" {
        let location = format!("<LocationConstraint>{region}</LocationConstraint>");
        let namespace = "http://s3.amazonaws.com/doc/2006-03-01/";
        body = format!(
            "<CreateBucketConfiguration xmlns=\"{namespace}\">{location}</CreateBucketConfiguration>"
        )
        .into();
    }

    let endpoint = endpoint_of_environment("S3").unwrap_or_else(|| service_endpoint("s3", region, is_on));
    // The FIPS endpoints take the bucket only in the host.
    let mut url = match endpoint.strip_prefix("https://").filter(|host| host.starts_with("s3-fips.")) {
        Some(host) => format!("https://{bucket}.{host}/{key}"),
        None => format!("{}/{bucket}/{key}", endpoint.trim_end_matches('/')),
    };
    for (index, (name, value)) in query.iter().enumerate() {
        url += &format!("{}{name}={}", if index == 0 { '?' } else { '&' }, value.replace('/', "%2F"));
    }

    let mut headers = Vec::from_iter(is_create_only.then_some(("if-none-match", "*")));
    if !creates_bucket {
        headers.push(("x-amz-expected-bucket-owner", own_account(region).await?));
    }

    let signable =
        Signable { method, service: "s3", region, url: &url, headers: &headers, body, longest: LARGEST };
    match signable.send(&request::client_within(TIMEOUT)?, &keys()?.get().await).await {
        Ok((status, body)) => Ok((status, body.into())),
        Err(RequestError::Unreachable(why) | RequestError::NoAnswer(why)) => Err(why),
        Err(RequestError::Refused { message, .. }) => Err(message),
    }
}

/// The account of the keys. STS is asked until it has responded once.
async fn own_account(region: &str) -> Result<&'static str, String> {
    static ACCOUNT: OnceCell<String> = OnceCell::const_new();

    let ask = async || {
        let identity = account::identity(region, &keys()?.get().await).await;
        identity
            .map(|identity| identity.account)
            .map_err(|why| format!("failed to ask STS for the account: {why}"))
    };
    ACCOUNT.get_or_try_init(ask).await.map(String::as_str)
}

/// Looks the keys up once, because that may start the AWS CLI.
fn keys() -> Result<&'static Keys, String> {
    static KEYS: OnceLock<Result<Keys, String>> = OnceLock::new();

    let find = || check_endpoints().and_then(|()| Keys::found(|| credentials::find("AWS")));
    KEYS.get_or_init(|| find().map_err(|error| error.to_string())).as_ref().map_err(String::clone)
}
