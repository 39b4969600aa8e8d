//! Invocations: synchronous ones run at once, asynchronous ones are accepted and run later.

use std::{io, sync::Arc, time::Duration};

use bytes::Bytes;
use serde_json::json;

use super::{
    FunctionCompute, MAX_HEADERS,
    function::{Config, Function, Inject, invalid},
    instance::NotStarted,
    pool::{NoPlace, Place},
    queue::Event,
};
use crate::{
    http::{Refusal, Request, Response},
    world::World,
};

/// The longest payload of a synchronous invocation, and of a request to a trigger, in bytes.
pub(super) const MAX_SYNC: usize = 32 * 1024 * 1024;
const MAX_DELAY_S: u64 = 3600;
const MAX_TASK_ID: usize = 128;
/// The requests to this runtime lack the token of the credentials. Source: the manual (github.com/aliyun-fc/fc-docs), page
/// 04/078. That page makes no exception for the key's id and secret, or for another runtime.
const RUNTIME_WITHOUT_TOKEN: &str = "custom.debian11";
/// The function reported its failure.
const HANDLED: &str = "HandledInvocationError";
/// The function failed without a report.
const UNHANDLED: &str = "UnhandledInvocationError";
/// The initializer or the first health check of a new instance failed.
const INITIALIZATION: &str = "InitializationError";

/// The result of a run.
pub(super) enum Ran {
    /// The function answered.
    Done(Bytes),
    /// The function failed: its answer, and the type of the error.
    Failed { body: Bytes, how: &'static str },
    /// The function did not run, and may run later.
    Refused(Refusal),
}

impl FunctionCompute {
    pub(super) async fn invoke(
        self: &Arc<Self>,
        name: &str,
        request: &Request,
        request_id: &str,
    ) -> Result<Response, Refusal> {
        let signer = request
            .header("authorization")
            .and_then(|text| text.split_once("Credential=")?.1.split(',').next());
        if !self.world.keys.may_invoke(signer.unwrap_or_default(), name) {
            return Err(Refusal::new(
                403,
                "AccessDenied",
                "the caller is not authorized to perform 'fc:InvokeFunction'",
            ));
        }

        let function = self.function(name)?;
        let qualifier = request.query().map_err(|error| invalid(error.to_string()))?;
        let qualifier =
            qualifier.iter().find(|(name, _)| name == "qualifier").and_then(|(_, value)| value.clone());
        if let Some(version) = qualifier.filter(|qualifier| qualifier != "LATEST") {
            return Err(Refusal::new(
                404,
                "VersionNotFound",
                format!("version or alias '{version}' does not exist"),
            ));
        }
        let too_large = |limit: usize| {
            let message = format!("payload size exceeds maximum allowed size ({limit} bytes)");
            Refusal::new(400, "EntityTooLarge", message)
        };
        match request.header("x-fc-invocation-type").unwrap_or("Sync") {
            "Sync" if request.body.len() > MAX_SYNC => Err(too_large(MAX_SYNC)),
            "Sync" => self.invoke_now(&function, request, request_id).await,
            "Async" if request.body.len() > self.world.options.async_payload_bytes => {
                Err(too_large(self.world.options.async_payload_bytes))
            }
            "Async" => self.accept(name, request, request_id),
            other => Err(invalid(format!("invalid x-fc-invocation-type '{other}'"))),
        }
    }

    async fn invoke_now(
        &self,
        function: &Arc<Function>,
        request: &Request,
        id: &str,
    ) -> Result<Response, Refusal> {
        let (body, error_type) = match self.run(function, id, request.body.clone()).await {
            Ran::Done(body) => (body, None),
            Ran::Failed { body, how } => (body, Some(how)),
            Ran::Refused(refusal) => return Err(refusal),
        };
        let mut response = Response::new(200, body)
            .header("content-type", "application/octet-stream")
            .header("x-fc-code-checksum", function.code.as_ref().map_or("", |code| &code.checksum))
            .header("x-fc-invocation-service-version", "LATEST");
        if let Some(error_type) = error_type {
            response = response.header("x-fc-error-type", error_type);
        }
        Ok(response)
    }

    fn accept(
        self: &Arc<Self>,
        name: &str,
        request: &Request,
        request_id: &str,
    ) -> Result<Response, Refusal> {
        let delay_s = match request.header("x-fc-async-delay") {
            None => 0,
            Some(text) => text
                .parse()
                .ok()
                .filter(|delay| *delay <= MAX_DELAY_S)
                .ok_or_else(|| invalid(format!("x-fc-async-delay must be within [0, {MAX_DELAY_S}]")))?,
        };
        let task_id = request.header("x-fc-async-task-id").unwrap_or(request_id).to_owned();
        let valid = (1..=MAX_TASK_ID).contains(&task_id.len())
            && task_id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'-')
            && (task_id == request_id
                || task_id.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_'));
        if !valid {
            return Err(invalid(format!("invalid x-fc-async-task-id '{task_id}'")));
        }
        self.enqueue(Event {
            function: name.to_owned(),
            request_id: request_id.to_owned(),
            task_id: task_id.clone(),
            body: request.body.clone(),
            accepted_ms: self.world.clock.now(),
            delay_ms: delay_s * 1000,
        })?;
        Ok(Response::new(202, "").header("x-fc-async-task-id", task_id))
    }

    /// Runs the function once.
    pub(super) async fn run(&self, function: &Arc<Function>, request_id: &str, body: Bytes) -> Ran {
        let failed = |how, kind: &str, message: String| Ran::Failed { body: error_body(kind, &message), how };
        let place = match Place::find(&self.world, function, &self.folder.join("log")).await {
            Ok(place) => place,
            Err(NoPlace::Full) => {
                return Ran::Refused(Refusal::new(
                    429,
                    "ResourceExhausted",
                    "too many instances of the function",
                ));
            }
            Err(NoPlace::NotStarted(NotStarted::Program(error))) => {
                let message = format!("failed to start the function: {error}");
                let is_forbidden = error.kind() == io::ErrorKind::PermissionDenied;
                let code = if is_forbidden { "CAFilePermission" } else { "FunctionNotStarted" };
                return failed(UNHANDLED, code, message);
            }
            Err(NoPlace::NotStarted(NotStarted::Initialization(why))) => {
                return failed(INITIALIZATION, INITIALIZATION, why);
            }
        };
        let config = &function.config;
        let headers = headers(&self.world, config, request_id, "/invoke");
        let bound = Duration::from_secs(config.timeout);
        let sent = place.instance.send("POST", "/invoke", &headers, body);
        match tokio::time::timeout(bound, sent).await {
            Err(_) => {
                place.instance.kill();
                let message = format!("Function timed out after {} seconds", config.timeout);
                failed(UNHANDLED, "FunctionTimeout", message)
            }
            Ok(Err(error)) if error.kind() == io::ErrorKind::FileTooLarge => {
                let message = format!("the response is over {MAX_SYNC} bytes");
                failed(UNHANDLED, "FunctionResponseTooLarge", message)
            }
            Ok(Err(error)) => {
                place.instance.kill();
                let message = format!("Process exited unexpectedly before completing request: {error}");
                failed(UNHANDLED, "FunctionUnhandledError", message)
            }
            Ok(Ok(answer)) if answer.header_bytes > MAX_HEADERS => {
                Ran::Refused(Refusal::new(502, "BadResponse", "the headers of the response are over 8 KB"))
            }
            Ok(Ok(answer)) if answer.failed => Ran::Failed { body: answer.body, how: HANDLED },
            Ok(Ok(answer)) => Ran::Done(answer.body),
        }
    }
}

/// The headers that a function gets with each request. The credentials in them stay valid for at least half
/// of their time.
pub(super) fn headers(
    world: &World,
    config: &Config,
    request_id: &str,
    path: &str,
) -> Vec<(&'static str, String)> {
    let options = &world.options;
    let mut headers = vec![
        ("x-fc-request-id", request_id.to_owned()),
        ("x-fc-function-name", config.function_name.clone()),
        ("x-fc-function-handler", config.handler.clone()),
        ("x-fc-function-memory", config.memory_size.to_string()),
        ("x-fc-function-timeout", config.timeout.to_string()),
        ("x-fc-region", options.region.clone()),
        ("x-fc-account-id", options.account_id.clone()),
        ("x-fc-qualifier", "LATEST".to_owned()),
        ("x-fc-version-id", "LATEST".to_owned()),
        ("x-fc-control-path", path.to_owned()),
    ];
    if let Some(role) = config.role_for(Inject::Request) {
        let key = world.credentials_of(role).key;
        headers.push(("x-fc-access-key-id", key.id));
        headers.push(("x-fc-access-key-secret", key.secret));
        if config.runtime != RUNTIME_WITHOUT_TOKEN {
            headers.push(("x-fc-security-token", key.token.unwrap_or_default()));
        }
    }
    headers
}

fn error_body(kind: &str, message: &str) -> Bytes {
    json!({ "errorType": kind, "errorMessage": message }).to_string().into()
}
