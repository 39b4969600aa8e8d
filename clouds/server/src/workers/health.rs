//! Answers HTTP requests to workers: health checks and, if the workflow has a public address, answers for its
//! runs.

use std::{convert::Infallible, net::TcpListener, sync::Arc, time::Duration};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Collected, Full, Limited};
use hyper::{
    Method, Request, Response, StatusCode,
    body::Incoming,
    header::{HeaderName, HeaderValue},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};

use super::queue_worker::Pulse;
use jointlambda_deploy::callbacks::{Callbacks, HEADERS, LONGEST};

/// Workers count as healthy for this long after the queue last answered.
const WELL_FOR: Duration = Duration::from_secs(10);
/// How long the head of a request may take to arrive.
const HEAD: Duration = Duration::from_secs(10);
/// How long to wait when no connection can be accepted, for example because too many files are open.
const PAUSE: Duration = Duration::from_millis(50);

pub(super) async fn serve(listener: TcpListener, pulse: Pulse, callbacks: Option<Arc<Callbacks>>) {
    let listener = listener.set_nonblocking(true).and_then(|()| tokio::net::TcpListener::from_std(listener));
    let listener = match listener {
        Ok(listener) => listener,
        Err(error) => return tracing::error!(why = %error, "nothing is answered over HTTP"),
    };
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(PAUSE).await;
            continue;
        };
        let (pulse, callbacks) = (pulse.clone(), callbacks.clone());
        let service = service_fn(move |request| {
            let (pulse, callbacks) = (pulse.clone(), callbacks.clone());
            async move { Ok::<_, Infallible>(answer(request, &pulse, callbacks.as_deref()).await) }
        });
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEAD)
            .serve_connection(TokioIo::new(stream), service);
        tokio::spawn(connection);
    }
}

async fn answer(
    request: Request<Incoming>,
    pulse: &Pulse,
    callbacks: Option<&Callbacks>,
) -> Response<Full<Bytes>> {
    if request.method() == Method::GET && request.uri().path() == "/health" {
        let age = pulse.age();
        return if age <= WELL_FOR {
            plain(StatusCode::OK, "well\n")
        } else {
            plain(StatusCode::SERVICE_UNAVAILABLE, "the database has not answered for a while\n")
        };
    }
    let Some(callbacks) = callbacks else {
        return plain(StatusCode::NOT_FOUND, "there is only /health here\n");
    };
    let (head, body) = request.into_parts();
    let body = Limited::new(body, LONGEST).collect().await.ok().map(Collected::to_bytes);
    let said = callbacks.answer(head.method.as_str(), head.uri.path(), body.as_deref()).await;
    let status = StatusCode::from_u16(said.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = plain(status, &said.line);
    for (name, value) in HEADERS {
        response.headers_mut().insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
    response
}

fn plain(status: StatusCode, text: &str) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::copy_from_slice(text.as_bytes())));
    *response.status_mut() = status;
    response
}
