//! The program that Function Compute runs in its custom runtime. The same program serves all functions of a
//! workflow on Alibaba Cloud, its sweeper, and its public address. The environment says which of them a
//! process is.
//!
//! The platform sends events to a port of this process, on most runtimes with temporary credentials. It sends
//! several at once if the function is configured so. The platform ignores the status of an answer; a header tells
//! it to deliver an event again.
//!
//! The server has as many threads as there are processors, and at least two. It answers `/initialize`, `/pre-stop` and a health
//! check, but needs none of them. `build` configures none of them, because a call before the first event would make a cold start
//! longer. `build` also configures one event at a time, because a function that runs alone needs no memory for others. The tests
//! cover both as a user may configure them.
//!
//! Function Compute does not report the deadline of an event, so the process uses the timeout with which the function was
//! deployed. It responds 200 ms before that end, or at the latest 50 ms before it, even if a commit is on its way. The event then
//! comes again. If a function still runs after its timeout, the process exits once it has no request left.
//!
//! The credentials of an event sign all requests from then on. Connections do not depend on credentials, and stay open. Where
//! events lack the token, the process keeps the credentials of its environment. Those last 36 hours, and no instance lives longer
//! (github.com/aliyun-fc/fc-docs, pages 06/13 and 06/17). It is unverified that each instance gets fresh ones.

use std::{
    convert::Infallible,
    env,
    future::pending,
    io,
    net::Ipv4Addr,
    panic::AssertUnwindSafe,
    process::ExitCode,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    thread,
    time::{Duration, Instant},
};

use aliyun_wire::AccessKey;
use bytes::Bytes;
use futures_util::FutureExt as _;
use http_body_util::{BodyExt as _, Collected, Full, Limited};
use hyper::{
    Method, Request, Response, StatusCode,
    body::Incoming,
    header::{ALLOW, CONNECTION, CONTENT_TYPE, HeaderMap, HeaderValue},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use serde::Serialize;
use tokio::net::TcpListener;

use super::{
    client,
    connection::{Connection, Progress},
    function_compute::{ASYNC_LIMITS, invoke_itself},
    secret,
};
use jointlambda_deploy::{
    self as deployment, Platform,
    callbacks::{Callbacks, LONGEST},
    handler::{Function, Unhandled},
    intake::{resend, trial},
    process,
};
use jointlambda_providers::{Provider, deployed::EVENTS};
use jointlambda_runtime::{
    app::{AnyApp, App},
    backend::Handler,
    error::message_of,
    runtime::Runtime,
};

/// The variables with the port to listen on, in order of priority.
const PORTS: [&str; 2] = ["FC_CUSTOM_LISTEN_PORT", "FC_SERVER_PORT"];
const DEFAULT_PORT: u16 = 9000;
/// The largest body, in bytes: an asynchronous event, or the record of a given-up event.
const MAX_BODY: usize = 1024 * 1024;
const NO_CREDENTIALS: &str = "there are no credentials: give the function a role, which may use the workflow's \
                              table, bucket and functions";
/// How long to wait when no connection can be accepted, for example because too many files are open.
const PAUSE: Duration = Duration::from_millis(50);
/// After this time, a process that has failed to start only finishes the requests that it has.
const LIFE_WITHOUT_START: Duration = Duration::from_secs(60);

/// The function, or why it cannot work.
type Started = Result<Function, String>;

/// The program's `main`. With the argument `--describe` it prints the description of the deployment.
pub fn main<A: App>(platforms: &[Platform]) -> ExitCode {
    main_with::<A>(platforms, |runtime| Arc::new(runtime))
}

/// Like [`main()`], with another receiver of the functions' events. Tests use it to see how the platform
/// handles events.
pub fn main_with<A: App>(
    platforms: &[Platform],
    receive: impl FnOnce(Runtime) -> Arc<dyn Handler>,
) -> ExitCode {
    start(&A::any_app(), platforms, Box::new(receive))
}

fn start(
    app: &AnyApp,
    platforms: &[Platform],
    receive: Box<dyn FnOnce(Runtime) -> Arc<dyn Handler> + '_>,
) -> ExitCode {
    if let Some(code) = deployment::answer(app, platforms, Provider::ALIYUN) {
        return code;
    }

    deployment::https::use_compiled_roots();
    let started = secret::restart_with_secret().and_then(|()| {
        client::expect_credentials_in_events();
        Function::of_environment(app, platforms, receive)
    });
    if trial::is_child() {
        // The main thread has a larger stack than those that handle requests.
        let trials = thread::spawn(move || trial::serve(started.as_ref().ok().and_then(Function::intake)));
        return trials.join().unwrap_or(ExitCode::FAILURE);
    }

    if let Err(error) = &started {
        eprintln!("error: {error}");
        // The trigger of the queue for events repeats only the errors of a function that runs.
        if env::var(deployment::FUNCTION).as_deref() != Ok(EVENTS) {
            return ExitCode::from(2);
        }
    }

    let function = Arc::new(started.map_err(|error| error.to_string()));
    deployment::log(&app.workflows, "");
    match process::threads().and_then(|threads| threads.block_on(serve(function))) {
        Ok(never) => match never {},
        Err(error) => {
            eprintln!("error: failed to serve: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn serve(function: Arc<Started>) -> io::Result<Infallible> {
    let port = PORTS.iter().find_map(|name| env::var(name).ok()?.parse().ok()).unwrap_or(DEFAULT_PORT);
    // The platform needs all interfaces. An emulator on a laptop must not open them.
    let address =
        env::var(jointlambda_providers::deployed::LISTEN_ADDRESS).ok().and_then(|text| text.parse().ok());
    let listener = TcpListener::bind((address.unwrap_or(Ipv4Addr::UNSPECIFIED), port)).await?;
    // Each request in flight holds a clone.
    let requests = Arc::new(());
    let began = Instant::now();
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(PAUSE).await;
            continue;
        };
        // Without this option, an answer may be delayed. If setting it fails, the request fails by itself.
        let _ = stream.set_nodelay(true);
        let (function, progress) = (function.clone(), Progress::default());
        let stream = TokioIo::new(Connection::new(stream, progress.clone()));
        let (requests, is_last) = (Arc::downgrade(&requests), Arc::new(AtomicBool::new(false)));
        let ends_process = is_last.clone();
        let service = service_fn(move |request: Request<Incoming>| {
            let (function, progress, is_last) = (function.clone(), progress.clone(), is_last.clone());
            let in_flight = requests.upgrade();
            async move {
                let (head, body) = request.into_parts();
                let longest = match &*function {
                    Ok(function) if function.callbacks().is_some() => LONGEST,
                    Ok(function) if function.api().is_some() => jointlambda_deploy::http::MAX_BODY,
                    _ => MAX_BODY,
                };
                let body = Limited::new(body, longest).collect().await.ok().map(Collected::to_bytes);
                let _handled = progress.handles();
                let is_invocation = head.uri.path() == "/invoke";
                let is_alone =
                    |all: &Option<Arc<()>>| all.as_ref().is_some_and(|all| Arc::strong_count(all) == 2);

                // Requests that always overlap would keep this process for ever. When it ends, the platform repeats this one.
                if function.is_err()
                    && is_invocation
                    && began.elapsed() > LIFE_WITHOUT_START
                    && !is_alone(&in_flight)
                {
                    drop(in_flight);
                    return pending().await;
                }

                let mut response = answer(&function, Request::from_parts(head, body)).await;
                // The next process reads the secret again.
                let has_failed_to_start = function.is_err() && is_invocation;
                if is_alone(&in_flight) && (has_failed_to_start || process::has_runaway_function()) {
                    is_last.store(true, SeqCst);
                    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
                }
                Ok::<_, Infallible>(response)
            }
        });
        tokio::spawn(async move {
            let _ = http1::Builder::new().serve_connection(stream, service).await;
            // The platform starts another process for the next event.
            if ends_process.load(SeqCst) {
                std::process::exit(0);
            }
        });
    }
}

/// Answers a request. Its body is `None` if it was too long or did not arrive.
async fn answer(function: &Started, request: Request<Option<Bytes>>) -> Response<Full<Bytes>> {
    if let Some(callbacks) = function.as_ref().ok().and_then(Function::callbacks) {
        return answer_outside(callbacks, request).await;
    }
    if let Some(api) = function.as_ref().ok().and_then(Function::api) {
        renew_from_outside(request.headers());
        return api.answer_read(request).await.map(Full::new);
    }
    let (head, body) = request.into_parts();
    match (head.method, head.uri.path()) {
        (Method::POST, "/invoke") => {}
        (_, "/invoke") => {
            let mut response = plain(StatusCode::METHOD_NOT_ALLOWED, "events are posted");
            response.headers_mut().insert(ALLOW, POST);
            return response;
        }
        // The paths of health checks.
        (_, "/" | "/health") => return plain(StatusCode::OK, ""),
        // Nothing to do: the process prepares nothing before the first event, and has nothing to save at its
        // end.
        (_, path @ ("/initialize" | "/pre-stop")) => {
            tracing::debug!(instance = instance(), path, "asked by the platform");
            return plain(StatusCode::OK, "");
        }
        (_, path) => return plain(StatusCode::NOT_FOUND, &format!("there is no {path} here")),
    }

    let request = head.headers.get("x-fc-request-id").and_then(|id| id.to_str().ok()).unwrap_or_default();
    tracing::debug!(instance = instance(), request, "an event came");
    match of_request(&head.headers) {
        Some(key) => client::renew(key),
        None if client::credentials_are_missing() => {
            return failure(&Unhandled::not_started(NO_CREDENTIALS));
        }
        None => {}
    }
    let Some(body) = body else {
        return failure(&Unhandled::not_started(format!("an event is at most {MAX_BODY} bytes")));
    };

    let receive = async |intake| {
        to_response(resend::receive(intake, &body, request, &ASYNC_LIMITS, invoke_itself).await)
    };
    let function = match function {
        Ok(function) if let Some(intake) = function.intake() => return receive(Ok(intake)).await,
        Ok(function) => function,
        // Only the function for events serves without a start.
        Err(why) => return receive(Err(why)).await,
    };

    // Catch a panic: it would close the connection, and the platform would not learn why.
    let handled = AssertUnwindSafe(function.handle(&body, None)).catch_unwind().await;
    to_response(handled.unwrap_or_else(|panic| {
        Err(Unhandled::not_started(format!("the program panicked: {}", message_of(&*panic))))
    }))
}

/// Answers a request to the public address. The platform forwards such a request unchanged.
async fn answer_outside(callbacks: &Callbacks, request: Request<Option<Bytes>>) -> Response<Full<Bytes>> {
    let (head, body) = request.into_parts();
    renew_from_outside(&head.headers);
    let said = callbacks
        .answer(
            head.method.as_str(),
            head.uri.path(),
            jointlambda_deploy::http::encoding_of(&head.headers),
            body,
        )
        .await;
    let status = StatusCode::from_u16(said.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = plain(status, &said.line);
    for (name, value) in said.headers() {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

/// An outsider cannot set the headers with credentials: the platform drops them from requests.
fn renew_from_outside(headers: &hyper::HeaderMap) {
    if let Some(key) = of_request(headers) {
        client::renew(key);
    }
}

/// The answer to the platform about an event.
fn to_response(handled: Result<impl Serialize, Unhandled>) -> Response<Full<Bytes>> {
    match handled {
        Ok(done) => {
            let text = serde_json::to_string(&done).unwrap_or_default();
            let mut response = plain(StatusCode::OK, &text);
            response.headers_mut().insert(CONTENT_TYPE, JSON);
            response
        }
        Err(unhandled) => failure(&unhandled),
    }
}

fn failure(unhandled: &Unhandled) -> Response<Full<Bytes>> {
    let said = serde_json::json!({ "errorType": unhandled.error_type(), "errorMessage": unhandled.why });

    let mut response = plain(StatusCode::NOT_FOUND, &said.to_string());
    response.headers_mut().insert(CONTENT_TYPE, JSON);
    // Without this header, the platform would take the event as handled, whatever the status.
    response.headers_mut().insert(STATUS, FAILED);
    response
}

/// The platform's id for this process.
fn instance() -> String {
    env::var("FC_INSTANCE_ID").unwrap_or_default()
}

const STATUS: &str = "x-fc-status";
const POST: HeaderValue = HeaderValue::from_static("POST");
const JSON: HeaderValue = HeaderValue::from_static("application/json");
const FAILED: HeaderValue = HeaderValue::from_static("404");

fn plain(status: StatusCode, text: &str) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::copy_from_slice(text.as_bytes())));
    *response.status_mut() = status;
    response
}

/// The credentials of the function's role that a request brings. Those of the environment are as old as the
/// process.
///
/// A temporary key is useless without its token, and the runtime `custom.debian11` gets the token only in its environment.
/// Source: the manual (github.com/aliyun-fc/fc-docs), page 04/078.
fn of_request(headers: &HeaderMap) -> Option<AccessKey> {
    let get = |name| headers.get(name).and_then(|value| value.to_str().ok()).filter(|text| !text.is_empty());
    let key = AccessKey::new(get("x-fc-access-key-id")?, get("x-fc-access-key-secret")?);
    Some(key.with_token(get("x-fc-security-token")?))
}

#[cfg(test)]
mod tests {
    use jointlambda_deploy::handler::Done;

    use super::*;

    #[test]
    fn a_failure_is_said_in_the_header_that_the_platform_reads() {
        let failed = failure(&Unhandled::not_started("no table"));
        assert_eq!(failed.headers()["x-fc-status"], "404");
        let done = to_response(Ok(Done::default()));
        assert_eq!((done.status(), done.headers().get("x-fc-status")), (StatusCode::OK, None));
    }

    #[test]
    fn credentials_are_whole_or_none() {
        let mut headers = HeaderMap::new();
        assert_eq!(of_request(&headers), None);
        headers.insert("x-fc-access-key-id", "STS.id".parse().unwrap());
        assert_eq!(of_request(&headers), None);
        headers.insert("x-fc-access-key-secret", "secret".parse().unwrap());
        assert_eq!(of_request(&headers), None);
        headers.insert("x-fc-security-token", "token".parse().unwrap());
        assert_eq!(of_request(&headers), Some(AccessKey::new("STS.id", "secret").with_token("token")));
    }
}
