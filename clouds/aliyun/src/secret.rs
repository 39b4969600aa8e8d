//! Reads environment variables from a secret in KMS.
//!
//! Sources: `GetSecretValue` in the reference of KMS, version 2016-01-20 (alibabacloud.com/help/en/kms,
//! `api-kms-2016-01-20-getsecretvalue`), and its SDK for Python, `alibabacloud-kms20160120` 3.3.1, which
//! signs requests in this way. This code has never run against the live service.
//!
//! The process reads the secret with the credentials of its environment, and then starts itself again, as on AWS. It asks KMS
//! inside the region, and at the public address if that does not respond.

use std::time::Duration;

use serde::Deserialize;

use super::{
    acs3::Call,
    client::{self, NoAnswer},
    error::{Refusal, of_secret},
};
use jointlambda_deploy::{SettingsError, secret};

const VERSION: &str = "2016-01-20";
/// The permissions that a function's role needs. KMS checks the second one if the secret is encrypted with a
/// key of the user's own.
const RIGHTS: &str = "`kms:GetSecretValue` on it, and `kms:Decrypt` on its key";
/// The timeout of a request to KMS.
const TIME: Duration = Duration::from_secs(2);
/// The longest answer, in bytes. A secret has 30 KB at most, and JSON takes up to six bytes for each.
const ANSWER: usize = 256 * 1024;

/// The parts of KMS's answer that we need.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SecretValue {
    secret_data: String,
    secret_data_type: String,
}

/// Restarts this program with the variables of the secret that `JOINTLAMBDA_SECRET` names. Returns at once if
/// the variable is not set.
///
/// # Errors
/// The secret cannot be read, or is no JSON object of strings.
pub(super) fn restart_with_secret() -> Result<(), SettingsError> {
    let Some(arn) = secret::named() else { return Ok(()) };
    client::check_endpoints()?;
    secret::restart_with_secret(&arn, RIGHTS, read)
}

/// Reads the text of a secret. `arn` has the form `acs:kms:REGION:ACCOUNT:secret/NAME`.
async fn read(arn: &str) -> Result<String, String> {
    let region = match arn.split(':').collect::<Vec<_>>()[..] {
        ["acs", "kms", region, _, name, ..] if !region.is_empty() && name.starts_with("secret/") => region,
        _ => return Err("this is no ARN, such as `acs:kms:REGION:ACCOUNT:secret/NAME`".to_owned()),
    };
    let key = client::access_key("").map_err(|_| "the function has no role whose credentials it is given")?;
    let (http, mut unheard) = (client::http(), String::new());
    for endpoint in client::kms_endpoints(region) {
        let call = Call {
            method: reqwest::Method::POST,
            endpoint: &endpoint,
            action: "GetSecretValue",
            version: VERSION,
            path: "/",
            query: &[("SecretName".to_owned(), arn.to_owned())],
            content_type: "application/x-www-form-urlencoded",
            headers: Vec::new(),
            body: Vec::new(),
            timeout: TIME,
            longest: ANSWER,
        };
        let answer = match call.signed(&key).send(&http).await {
            Ok(answer) => answer,
            Err(NoAnswer::Unreachable(why) | NoAnswer::Lost(why)) => {
                unheard = why;
                continue;
            }
        };
        let status = answer.status.as_u16();
        if !answer.status.is_success() {
            return Err(of_secret(Refusal::of(&answer.body).said(status), region));
        }
        // Drop serde's message: it may quote a part of the secret.
        let value = serde_json::from_slice::<SecretValue>(&answer.body)
            .map_err(|_| format!("a response with status {status} is not from KMS"))?;
        return if value.secret_data_type == "text" {
            Ok(value.secret_data)
        } else {
            Err("it has no text".to_owned())
        };
    }
    Err(unheard)
}
