//! Maps error answers of Alibaba Cloud to the runtime's errors. That decides whether to retry, and gives the
//! one line that people read. This module sends no requests.
//!
//! Codes are TableStore's `Error`, OSS's XML and Function Compute's JSON, and are distinguished as in the
//! services' own SDKs. An answer without a code is not from the service, so it is unknown what was done.
//!
//! The SDKs repeat some requests only if they are reads. jointlambda repeats writes too, because each write recognises itself.

use jointlambda_providers::{Provider, deployed::INDEX_SUFFIX};
use jointlambda_runtime::backend::{Invoked, StoreError};
use serde_json::Value as Json;

/// Parts of the codes with which services that answer in JSON refuse credentials.
const OF_CREDENTIALS: [&str; 3] = ["AccessKey", "SecurityToken", "Signature"];
/// What we say about a refusal that [is about the activation](aliyun_wire::is_about_activation) of a service.
pub(super) const NOT_ACTIVATED: &str = "the service is not activated, or the account has an open bill";
/// The longest part of a service's message that is repeated, in characters.
const LONGEST_MESSAGE: usize = 200;
/// The largest column of TableStore, in bytes: the body of a row is one.
const LARGEST_COLUMN: usize = Provider::ALIYUN.limits().row_bytes;
/// The largest object that one request can put, in bytes.
const LARGEST_OBJECT: usize = 5 * 1024 * 1024 * 1024;

/// A refusal that a service sends as JSON.
#[derive(Debug)]
pub(super) struct Refusal {
    code: String,
    message: String,
}

impl Refusal {
    /// Reads a refusal from an answer, whose fields have different names in different services. Empty if the
    /// answer is none.
    pub(super) fn of(body: &[u8]) -> Self {
        let said: Json = serde_json::from_slice(body).unwrap_or_default();
        let text = |names: [&str; 3]| match names.iter().map(|name| &said[*name]).find(|one| !one.is_null()) {
            None => String::new(),
            Some(Json::String(text)) => text.clone(),
            Some(other) => other.to_string(),
        };
        Refusal {
            code: text(["code", "Code", "errorCode"]),
            message: text(["message", "Message", "errorMessage"]),
        }
    }

    pub(super) fn said(&self, status: u16) -> ServiceError<'_> {
        ServiceError { status, code: &self.code, message: &self.message }
    }
}

/// The parts of an error answer that all services have.
#[derive(Clone, Copy, Debug)]
pub(super) struct ServiceError<'s> {
    pub(super) status: u16,
    /// Empty if the service gave none.
    pub(super) code: &'s str,
    pub(super) message: &'s str,
}

impl ServiceError<'_> {
    /// Whether the code contains one of these parts.
    fn has(&self, parts: &[&str]) -> bool {
        parts.iter().any(|part| self.code.contains(part))
    }

    /// Whether it is about the credentials.
    fn is_about_credentials(&self) -> bool {
        !self.is_repeated() && self.has(&OF_CREDENTIALS)
    }

    /// Log Service says so with the code of an unknown key.
    fn is_about_activation(&self) -> bool {
        [self.code, self.message].into_iter().any(aliyun_wire::is_about_activation)
    }

    /// Whether the service has had the same request before. The next one is signed anew.
    fn is_repeated(&self) -> bool {
        self.code == "SignatureNonceUsed"
    }

    /// Whether it is about the date of a request.
    fn is_about_time(&self) -> bool {
        self.message.contains("x-acs-date") || self.has(&["imestamp", "imeStamp"])
    }

    /// Whether the message may repeat what was signed, such as the token.
    fn may_quote_secrets(&self) -> bool {
        let message = self.message.to_ascii_lowercase();
        message.contains("sign") || message.contains("token")
    }

    /// The message, in one line of limited length.
    fn words(&self) -> String {
        let one_line = self.message.chars().map(|c| if c.is_control() { ' ' } else { c });
        one_line.take(LONGEST_MESSAGE).collect()
    }

    /// The code and the message in one line, for a request about the account.
    pub(super) fn of_account(&self, service: &str, region: &str) -> String {
        match self.code {
            "" => self.unclear(service),
            code if self.is_about_activation() => format!("{code}: {NOT_ACTIVATED}"),
            _ if self.is_about_time() => self.clock(service),
            _ if self.is_about_credentials() => self.credentials(region),
            code if self.may_quote_secrets() => code.to_owned(),
            _ => self.line(),
        }
    }

    /// The code and the message in one line.
    fn line(&self) -> String {
        let words = self.words();
        format!("{}: {}", self.code, if words.is_empty() { "no message" } else { &words })
    }

    /// Our advice, with the service's message beside it: the message may name a policy or a network that is
    /// in the way.
    fn beside(&self, advice: String) -> String {
        let words = self.words();
        if words.is_empty() { advice } else { format!("{advice} ({words})") }
    }

    /// The line for an error after which it is unknown what was done.
    fn unclear(&self, service: &str) -> String {
        match self.code {
            "" => format!("a response with status {} is not from {service}", self.status),
            _ => format!("{service} returned status {}: {}", self.status, self.line()),
        }
    }

    /// The line for refused credentials. It has only the code: a message about a signature may repeat what
    /// was signed, such as the token.
    fn credentials(&self, region: &str) -> String {
        format!(
            "the credentials are not known in {region}, or have expired: check ALIBABA_CLOUD_ACCESS_KEY_ID, its secret and token, and the region ({})",
            self.code
        )
    }

    /// The line for a clock that is off. Services accept requests for 15 minutes before and after their date.
    fn clock(&self, service: &str) -> String {
        let advice = format!("the clock here and {service}'s are more than 15 minutes apart: set the clock");
        // A refused signature may quote the header with the date, among the others.
        if self.may_quote_secrets() { advice } else { self.beside(advice) }
    }
}

/// A request for rows.
#[derive(Clone, Copy, Debug)]
pub(super) struct OfTable<'s> {
    pub(super) operation: &'s str,
    pub(super) instance: &'s str,
    pub(super) table: &'s str,
    pub(super) region: &'s str,
    /// How many bytes the request writes.
    pub(super) bytes: usize,
}

/// The error for a request for rows. A condition that is not met is handled elsewhere.
pub(super) fn of_table(said: ServiceError<'_>, asked: OfTable<'_>) -> StoreError {
    const SERVICE: &str = "TableStore";
    let OfTable { operation, instance, table, region, bytes } = asked;
    let too_large = StoreError::TooLarge { what: "row".into(), bytes, limit: LARGEST_COLUMN };
    match said.code {
        // In these cases nothing was done, whatever the request was.
        "OTSNotEnoughCapacityUnit"
        // A hot partition key, such as the row of a wide fan-in. The SDK for C++ always repeats it (`retry.cpp`).
        | "OTSCapacityUnitExhausted"
        | "OTSServerBusy"
        | "OTSOperationThrottled"
        | "OTSRowOperationConflict"
        | "OTSOperationConflict"
        | "OTSStorageServerBusy"
        | "OTSPartitionUnavailable"
        | "OTSTableNotReady" => StoreError::Throttled,
        _ if said.status == 429 => StoreError::Throttled,
        "OTSQuotaExhausted" if said.message.contains("Too frequent") => StoreError::Throttled,
        // The SDKs retry only reads. Here every write is idempotent, so the runtime may retry it.
        "OTSTimeout" | "OTSRequestTimeout" | "OTSInternalServerError" | "OTSServerUnavailable" => {
            StoreError::Unknown(said.unclear(SERVICE))
        }
        "OTSOutOfRowSizeLimit" | "OTSRequestBodyTooLarge" | "OTSOutOfColumnCountLimit" => too_large,
        "OTSParameterInvalid" if bytes > LARGEST_COLUMN => too_large,
        "OTSObjectNotExist" => StoreError::Denied(format!(
            "there is no table `{instance}/{table}` in {region}, or it has no `{table}{INDEX_SUFFIX}`: deploy the workflow's store, or correct `table`"
        )),
        // After a freeze, a process may sign with an old time. The next request has the right one.
        "OTSAuthFailed" if said.message.contains("system time") => StoreError::Unavailable(said.clock(SERVICE)),
        "OTSAuthFailed" if said.message.starts_with("Request denied") => StoreError::Denied(said.beside(format!(
            "the instance `{instance}` takes no requests from this network: add it to Terraform's variable `table_networks`"
        ))),
        "OTSAuthFailed" if said.is_about_activation() => StoreError::Denied(format!("TableStore: {NOT_ACTIVATED}")),
        "OTSAuthFailed" if said.may_quote_secrets() => StoreError::Denied(said.credentials(region)),
        // TableStore has this one code for many causes, so only its message tells them apart.
        "OTSAuthFailed" if said.message.contains("instance") => StoreError::Denied(said.beside(format!(
            "the instance `{instance}` in {region} cannot be used: deploy the workflow's store, or correct `table`"
        ))),
        "OTSAuthFailed" => StoreError::Denied(said.beside(said.credentials(region))),
        "OTSNoPermissionAccess" => StoreError::Denied(said.beside(format!(
            "not allowed to use the table `{instance}/{table}`: grant ots:{operation} on it"
        ))),
        "" => StoreError::Unknown(said.unclear(SERVICE)),
        _ if said.status >= 500 => StoreError::Unknown(said.unclear(SERVICE)),
        _ => StoreError::Denied(format!("TableStore: {}", said.line())),
    }
}

/// A request for objects.
#[derive(Clone, Copy, Debug)]
pub(super) struct OfObjects<'s> {
    /// The option of the settings that names the bucket.
    pub(super) setting: &'s str,
    pub(super) action: &'s str,
    pub(super) bucket: &'s str,
    pub(super) region: &'s str,
    /// How many bytes the request stores.
    pub(super) bytes: usize,
    /// Whether OSS asks the client to wait.
    pub(super) delays: bool,
    /// Whether OSS names another endpoint for the bucket.
    pub(super) points_elsewhere: bool,
}

/// The error for a request for objects.
pub(super) fn of_objects(said: ServiceError<'_>, asked: OfObjects<'_>) -> StoreError {
    const SERVICE: &str = "OSS";
    let OfObjects { action, bucket, setting, region, bytes, delays, points_elsewhere } = asked;
    let is_elsewhere = match said.code {
        "AccessDenied" => points_elsewhere,
        "InvalidArgument" => said.message.contains("region"),
        _ => false,
    };
    match said.code {
        "" => StoreError::Unknown(said.unclear(SERVICE)),
        _ if said.status == 429 => StoreError::Throttled,
        code if said.status == 503 && (delays || code.ends_with("LimitExceeded")) => StoreError::Throttled,
        _ if said.status >= 500 => StoreError::Unknown(said.unclear(SERVICE)),
        // The request arrived too slowly or damaged, or conflicted with another one.
        "RequestTimeout" | "InvalidDigest" | "OperationConflict" => {
            StoreError::Unknown(said.unclear(SERVICE))
        }
        "NoSuchBucket" => StoreError::Denied(format!(
            "there is no bucket `{bucket}` in {region}: deploy the workflow's store, or correct `{setting}`"
        )),
        _ if is_elsewhere => StoreError::Denied(format!(
            "the bucket `{bucket}` is not in {region}: correct `{setting}`, or the region in the workflow"
        )),
        // In mainland China, newer accounts reach objects from the internet only by a domain of their own.
        "PublicEndpointForbidden" => StoreError::Denied(said.beside(format!(
            "the bucket `{bucket}` takes no requests at the public address of OSS: bind a domain to it, and set `object_endpoint`"
        ))),
        "RequestTimeTooSkewed" => StoreError::Unavailable(said.clock(SERVICE)),
        "SignatureDoesNotMatch" | "InvalidAccessKeyId" | "SecurityTokenExpired" | "InvalidSecurityToken" => {
            StoreError::Denied(said.credentials(region))
        }
        "EntityTooLarge" => StoreError::TooLarge { what: "object".into(), bytes, limit: LARGEST_OBJECT },
        _ if said.status == 403 => StoreError::Denied(format!(
            "not allowed to use the bucket `{bucket}`: grant oss:{action} on it ({})",
            said.line()
        )),
        _ => StoreError::Denied(format!("OSS: {}", said.line())),
    }
}

/// An invocation.
#[derive(Clone, Copy, Debug)]
pub(super) struct OfFunction<'s> {
    pub(super) name: &'s str,
    pub(super) region: &'s str,
    /// The size of its event as it is sent, in bytes.
    pub(super) bytes: usize,
    /// Whether Function Compute asks the caller to wait.
    pub(super) delays: bool,
}

/// The result of an invocation that failed with this error.
pub(super) fn of_function(said: ServiceError<'_>, asked: OfFunction<'_>) -> Invoked {
    const SERVICE: &str = "Function Compute";
    let OfFunction { name, region, bytes, delays } = asked;
    match said.status {
        // A proxy may answer this too.
        429 => Invoked::Throttled,
        _ if delays || said.has(&["Throttl", "ResourceExhausted"]) => Invoked::Throttled,
        _ if said.code.is_empty() => Invoked::Unknown(said.unclear(SERVICE)),
        // The service accepted the same task before.
        409 if said.has(&["AlreadyExists"]) => Invoked::Accepted,
        409 | 500.. => Invoked::Unknown(said.unclear(SERVICE)),
        _ if said.is_repeated() => Invoked::Unknown(said.unclear(SERVICE)),
        _ if said.code == "EntityTooLarge" || said.status == 413 => Invoked::Rejected(format!(
            "an event of {bytes} bytes is more than Function Compute takes in {region}: have Alibaba Cloud raise its limit ({})",
            said.line()
        )),
        404 => Invoked::Denied(format!(
            "there is no function `{name}` in {region}: deploy this version of the workflow"
        )),
        _ if said.is_about_time() => Invoked::Unavailable(said.clock(SERVICE)),
        _ if said.is_about_credentials() => Invoked::Denied(said.credentials(region)),
        403 => Invoked::Denied(
            said.beside(format!("not allowed to invoke `{name}`: grant fc:InvokeFunction on it")),
        ),
        _ => Invoked::Denied(format!("Function Compute: {}", said.line())),
    }
}

/// What it means for a request for the logs of a project.
pub(super) fn of_logs(said: ServiceError<'_>, project: &str, region: &str) -> StoreError {
    const SERVICE: &str = "Log Service";
    match said.code {
        "" => StoreError::Unknown(said.unclear(SERVICE)),
        _ if said.status == 429 || said.code.ends_with("ReadQuotaExceed") => StoreError::Throttled,
        _ if said.status >= 500 => StoreError::Unknown(said.unclear(SERVICE)),
        "RequestTimeExpired" => StoreError::Denied(said.clock(SERVICE)),
        "IndexConfigNotExist" => StoreError::Denied(format!(
            "the logs in `{project}` have no index: apply Terraform again"
        )),
        "ProjectNotExist" | "LogStoreNotExist" => StoreError::Denied(format!(
            "there are no logs of a project `{project}` in {region}: deploy the workflow's store, or correct `bucket`"
        )),
        // It says so of a missing right, too.
        "Unauthorized" => StoreError::Denied(said.beside(format!(
            "not allowed to read the logs in `{project}`: grant log:GetLogStoreLogs on it, or renew credentials that have expired"
        ))),
        _ if said.is_about_credentials() => StoreError::Denied(said.credentials(region)),
        _ => StoreError::Denied(format!("Log Service: {}", said.line())),
    }
}

/// Why KMS does not give a secret that should be in `region`.
pub(super) fn of_secret(said: ServiceError<'_>, region: &str) -> String {
    const SERVICE: &str = "KMS";
    match said.code {
        "" => said.unclear(SERVICE),
        _ if said.is_about_time() => said.clock(SERVICE),
        _ if said.is_about_credentials() => said.credentials(region),
        "Forbidden.ResourceNotFound" => format!("there is no such secret in {region}"),
        _ => said.line(),
    }
}
