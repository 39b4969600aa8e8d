//! Asks AWS about an account, for `cargo jointlambda verify` and `deploy`. Sources: `GetCallerIdentity` in the API reference of
//! STS, and `GetAccountSettings` in that of Lambda.

use aws_sdk_dynamodb::config::Credentials;

use jointlambda_deploy::{
    CloudSettings,
    account::{Account, AccountApi, Identity, Outcome, Variables},
    timeouts::REQUEST,
};
use jointlambda_providers::Provider;

use super::{
    client::{Clients, DUALSTACK, FIPS, check_endpoints, endpoint_of_environment, is_on, service_endpoint},
    credentials,
    error::{RequestError, advice, line, of_answer, wrong},
    renewal::Keys,
    request, state_bucket,
};

/// The functions that ask.
pub const API: AccountApi = AccountApi {
    provider: Provider::AWS,
    check: |settings| Box::pin(check(settings)),
    // No resource that we generate needs a service-linked role.
    missing_roles: |_, _| Box::pin(async { Vec::new() }),
    state_bucket: |settings, request| Box::pin(state_bucket::send(settings, request)),
    credentials: variables,
    optional_urls,
};

/// The concurrency that Lambda lets no function reserve ("Lambda quotas"). New accounts have less in all.
const UNRESERVED: i32 = 100;

async fn check(settings: CloudSettings) -> Account {
    let identified = async {
        let keys = keys()?;
        Ok((identity(&settings.region, &keys).await?, keys))
    };
    match identified.await {
        Ok((identity, keys)) => {
            let quotas = quotas(&Clients::new(&settings, Keys::given(keys))).await;
            Account { identity: Ok(identity), checks: vec![("the quotas of Lambda", quotas)] }
        }
        Err(why) => Account { identity: Err(why), checks: Vec::new() },
    }
}

fn keys() -> Result<Credentials, String> {
    check_endpoints().and_then(|()| credentials::find("AWS")).map_err(|error| error.to_string())
}

/// The endpoint of STS in the region knows the keys only if the account has enabled that region.
pub(super) async fn identity(region: &str, keys: &Credentials) -> Result<Identity, String> {
    let url = endpoint_of_environment("STS").unwrap_or_else(|| service_endpoint("sts", region, is_on));
    let (client, headers) =
        (request::client_within(REQUEST)?, [("content-type", "application/x-www-form-urlencoded")]);
    let body = "Action=GetCallerIdentity&Version=2011-06-15".to_owned();
    let response = request::post(&client, keys, ("sts", region, &url), &headers, body).await;
    let (status, xml) = response.map_err(|error| why(error, region))?;
    let xml = String::from_utf8_lossy(&xml);
    // None of these elements can contain markup.
    let element = |name: &str| Some(xml.split_once(&format!("<{name}>"))?.1.split_once('<')?.0.to_owned());
    match (element("Account"), element("Arn")) {
        (Some(account), Some(arn)) if status.is_success() => Ok(Identity { account, arn }),
        _ => {
            let (code, message) = (element("Code"), element("Message").unwrap_or_default());
            Err(why(of_answer(status.as_u16(), code.as_deref(), message), region))
        }
    }
}

async fn quotas(clients: &Clients) -> Outcome {
    let request = clients.lambda().get_account_settings().send();
    let request = async {
        request
            .await
            .map(|all| all.account_limit.map(|limit| limit.concurrent_executions))
            .map_err(|error| wrong(&error))
    };
    match tokio::time::timeout(REQUEST, request).await {
        Ok(Ok(Some(most))) if most > UNRESERVED => Outcome::Passed(format!("{most} executions at once")),
        Ok(Ok(Some(most))) => Outcome::Noted(format!(
            "only {most} executions at once, as for a new account: wider fan-outs wait, `reserved_concurrency` fails, \
             and functions may be limited to 3,008 MB"
        )),
        Ok(Err(error)) => Outcome::Noted(why(error, &clients.region)),
        Ok(Ok(None)) | Err(_) => Outcome::Noted("Lambda did not report them".to_owned()),
    }
}

fn why(error: RequestError, region: &str) -> String {
    match error {
        RequestError::Unreachable(why) | RequestError::NoAnswer(why) => why,
        RequestError::Refused { code, message, .. } => {
            advice(&code, region).unwrap_or_else(|| format!("{code}: {}", line(&message)))
        }
    }
}

fn variables() -> Result<Variables, String> {
    let keys = keys()?;
    let all = [
        ("AWS_ACCESS_KEY_ID", Some(keys.access_key_id())),
        ("AWS_SECRET_ACCESS_KEY", Some(keys.secret_access_key())),
        ("AWS_SESSION_TOKEN", keys.session_token()),
    ];
    Ok(all.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?.to_owned()))).collect())
}

/// The FIPS and dual-stack endpoints that we name ourselves, or the one that replaces them all.
fn optional_urls(settings: &CloudSettings, _: &Identity) -> Vec<String> {
    if let Some(url) = endpoint_of_environment("SQS") {
        return vec![url];
    }
    let of_service =
        |service| [FIPS, DUALSTACK].map(|on| service_endpoint(service, &settings.region, |name| name == on));
    ["sqs", "logs", "secretsmanager"].into_iter().flat_map(of_service).collect()
}
