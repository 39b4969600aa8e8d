//! Functions on Function Compute 3.0, invoked asynchronously.
//!
//! An envelope is sent as text in base64, so 92,160 bytes fit. The sweeper gets dead letters as JSON, which would damage raw
//! bytes.
//!
//! Ids of asynchronous tasks are not used. They would refuse a repeated invocation, which the commit makes harmless anyway. They
//! are slower, and an id stays taken for days, even if its event was lost.

use std::{
    env,
    sync::Arc,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use reqwest::Method;

use super::{
    acs3::Call,
    client::{self, Answer, Client, Endpoints, Key, NoAnswer, Request},
    error::{OfFunction, Refusal, of_function},
};
use jointlambda_deploy::{
    CloudSettings, Names, SWEEPER,
    event::to_text,
    reach::{self, NoResponse},
    timeouts,
};
use jointlambda_providers::Provider;
use jointlambda_runtime::{
    backend::{self, Invoked, StoreError},
    id::{DeploymentId, RunId},
};

pub(super) const VERSION: &str = "2023-03-30";
/// The header that delays an event, by 1 to 3600 seconds. The help page of Function Compute 3.0 has it
/// (help.aliyun.com/document_detail/2513619.html); its staff said in December 2023 that version 3.0 did not
/// take it yet (developer.aliyun.com/ask/582649). We have not seen whether it does now. If it does not, the
/// event comes at once, which does no harm.
const DELAY: &str = "x-fc-async-delay";
/// The longest answer, in bytes. An answer only accepts or refuses an event.
const ANSWER: usize = 64 * 1024;

/// The functions of one region.
pub(super) struct Functions {
    client: Arc<Client>,
    names: Names,
    /// When a connection was last used.
    used: Mutex<Option<Instant>>,
}

impl Functions {
    pub(super) fn new(client: Arc<Client>, names: Names) -> Self {
        Functions { client, names, used: Mutex::default() }
    }

    /// Notes that a connection is used now. Returns whether one was in use shortly before.
    fn note(&self) -> bool {
        let mut used = self.used.lock();
        used.replace(Instant::now()).is_some_and(|at| at.elapsed() < timeouts::IDLE)
    }
}

impl Client {
    /// A signed request to invoke `name` after `delay`, in whole seconds.
    fn async_invocation(&self, name: &str, event: Vec<u8>, delay: Duration) -> Request {
        let mut headers = vec![("x-fc-invocation-type", "Async".to_owned())];
        if delay.as_secs() > 0 {
            headers.push((DELAY, delay.as_secs().to_string()));
        }
        self.invocation(name, headers, timeouts::invocation(event.len()), event)
    }

    fn invocation(
        &self,
        name: &str,
        headers: Vec<(&'static str, String)>,
        timeout: Duration,
        event: Vec<u8>,
    ) -> Request {
        let call = Call {
            method: Method::POST,
            endpoint: &self.endpoints.function_compute,
            action: "InvokeFunction",
            version: VERSION,
            path: &format!("/{VERSION}/functions/{name}/invocations"),
            query: &[],
            content_type: "application/octet-stream",
            headers,
            body: event,
            timeout,
            longest: ANSWER,
        };
        call.signed(&self.key.get())
    }
}

/// The result of an event that was not refused.
fn taken(answer: &Answer) -> Invoked {
    let status = answer.status.as_u16();
    // Function Compute puts an id on every answer.
    let is_its_own = ["x-fc-request-id", "x-acs-request-id"].iter().any(|name| answer.header(name).is_some());
    match (status, answer.header("x-fc-error-type")) {
        // The function ran synchronously and failed, so no platform delivers the event again.
        (_, Some(kind)) => {
            Invoked::Unknown(format!("Function Compute ran the function, which failed: {kind}"))
        }
        // A proxy's page would not have this status.
        (202, None) => Invoked::Accepted,
        _ if !is_its_own => {
            Invoked::Unknown(format!("a response with status {status} is not from Function Compute"))
        }
        // The function has already run.
        (200, None) => Invoked::Accepted,
        _ => Invoked::Unknown(format!("Function Compute returned status {status}")),
    }
}

impl Functions {
    /// Invokes a function, and waits for its response.
    pub(super) async fn ask(&self, function: &str, event: String) -> Result<String, NoResponse> {
        let name = self.names.of(function);
        let bytes = event.len();
        let answer =
            self.client.send(self.client.invocation(&name, Vec::new(), reach::PATIENCE, event.into())).await;
        let answer = answer
            .map_err(|(NoAnswer::Unreachable(why) | NoAnswer::Lost(why))| NoResponse::NotInvoked(why))?;

        // An instance that does not start gives 412 (the manual, `02.云函数/04.功能说明/089`).
        let has_failed = answer.header("x-fc-error-type").is_some() || answer.status.as_u16() == 412;
        let refusal = || reach::refusal(self.refusal(&name, bytes, &answer));
        match answer.status.as_u16() {
            _ if has_failed => Err(NoResponse::Failed(reach::error_in(&answer.body))),
            200..300 => Ok(String::from_utf8_lossy(&answer.body).into_owned()),
            404 => Err(NoResponse::Failed(refusal())),
            _ => Err(NoResponse::NotInvoked(refusal())),
        }
    }

    /// Sends an event for delivery after `delay`, in whole seconds.
    async fn send(&self, name: String, envelope: Bytes, delay: Duration) -> Invoked {
        let (bytes, limit) = (envelope.len(), Provider::ALIYUN.limits().async_payload_bytes);
        if bytes > limit {
            return Invoked::Rejected(format!(
                "an envelope of {bytes} bytes is over Function Compute's limit of {limit}"
            ));
        }

        let event = to_text(&envelope);
        let bytes = event.len();
        let answer = match self.client.send(self.client.async_invocation(&name, event.into(), delay)).await {
            Ok(answer) => answer,
            Err(NoAnswer::Unreachable(why)) => return Invoked::Unavailable(why),
            Err(NoAnswer::Lost(why)) => return Invoked::Unknown(why),
        };
        if answer.status.is_success() {
            self.note();
            return taken(&answer);
        }
        self.refusal(&name, bytes, &answer)
    }

    fn refusal(&self, name: &str, bytes: usize, answer: &Answer) -> Invoked {
        let delays = answer.header("x-acs-retry-after").is_some();
        let asked = OfFunction { name, region: &self.client.region, bytes, delays };
        of_function(Refusal::of(&answer.body).said(answer.status.as_u16()), asked)
    }
}

#[async_trait]
impl backend::Functions for Functions {
    /// The queue of Function Compute cannot be seen, so it may still hold events of the run.
    async fn discard(&self, _: DeploymentId, _: &RunId) -> Result<bool, StoreError> {
        Ok(true)
    }

    fn memory(&self) -> backend::MemoryBound {
        backend::MemoryBound::Deployed { divisor: 1 }
    }

    async fn invoke(&self, function: &str, envelope: Bytes) -> Invoked {
        self.send(self.names.of(function), envelope, Duration::ZERO).await
    }

    async fn wake_after(&self, envelope: Bytes, delay: Duration) -> Invoked {
        self.send(self.names.of(SWEEPER), envelope, delay).await
    }

    async fn wake_other(&self, workflow: &str, deployment: DeploymentId, envelope: Bytes) -> Invoked {
        self.send(self.names.of_other(workflow, deployment).of(SWEEPER), envelope, Duration::ZERO).await
    }

    async fn warm(&self) {
        if self.note() {
            return;
        }
        // An unsigned request, which the service refuses without reading more. It opens the connection all
        // the same.
        let mut request = self.client.async_invocation("-", Vec::new(), Duration::ZERO);
        request.headers.retain(|(name, _)| *name != "authorization");
        // Do this in a task: a user function that has returned must not wait for a cloud that may be down.
        let client = self.client.clone();
        tokio::spawn(async move {
            let _ = client.send(request).await;
        });
    }
}

/// The largest asynchronous invocation, in bytes: by default, and where Alibaba Cloud has raised the limit.
pub(super) const ASYNC_LIMITS: [usize; 2] = [128 * 1024, 256 * 1024];

/// Invokes the function that this process is, asynchronously, and without the workflow's settings.
pub(super) async fn invoke_itself(event: Vec<u8>) -> Invoked {
    let key = match client::check_endpoints().and_then(|()| client::access_key("")) {
        Ok(key) => Key::Ambient(Arc::new(key)),
        Err(error) => return Invoked::Denied(error.to_string()),
    };
    let cloud = CloudSettings::new("", Provider::ALIYUN, &env::var("FC_REGION").unwrap_or_default());
    let client = Client::new(&cloud, key, Endpoints::of_environment(&cloud));

    let name = env::var("FC_FUNCTION_NAME").unwrap_or_default();
    match client.send(client.async_invocation(&name, event, Duration::ZERO)).await {
        Ok(answer) => taken(&answer),
        Err(NoAnswer::Unreachable(why) | NoAnswer::Lost(why)) => Invoked::Unknown(why),
    }
}
