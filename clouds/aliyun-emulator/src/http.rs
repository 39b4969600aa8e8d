//! HTTP listeners. They first check the head of a request, and then read its whole body, up to a limit. They
//! send the answer, or close the connection if a fault says so.

use std::{
    future::Future,
    io,
    net::{IpAddr, SocketAddr},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use aliyun_wire::{Header, WireError, text, time};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Limited};
use hyper::{
    body::{Body, Frame, Incoming, SizeHint},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use tokio::{net::TcpListener, task::JoinHandle};

use crate::{clock::Timestamp, fault::Damage};

/// The longest request body that is read, in bytes: the largest permitted upload, in base64.
const MAX_BODY: usize = 140 * 1024 * 1024;
/// How many bytes are read of a request that its head alone makes invalid. They must be read, because a
/// client that is still sending would not read the answer.
pub(crate) const MAX_REFUSED: usize = 1024 * 1024;
/// How long a refused request may take to send its body.
const REST: Duration = Duration::from_secs(5);

/// A request, read whole.
#[derive(Clone)]
pub(crate) struct Request {
    pub(crate) method: String,
    /// As it was sent, encoded.
    pub(crate) path: String,
    /// As it was sent, encoded.
    pub(crate) query: String,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: Bytes,
}

impl Request {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(has, _)| has.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
    }

    pub(crate) fn headers(&self) -> Vec<Header<'_>> {
        self.headers.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect()
    }

    pub(crate) fn query(&self) -> Result<Vec<(String, Option<String>)>, WireError> {
        text::parse_query(&self.query)
    }
}

/// An answer.
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: Bytes,
    /// How many bytes of `Content-Length` are never sent: the connection is closed before them.
    pub(crate) missing: usize,
}

impl Response {
    pub(crate) fn new(status: u16, body: impl Into<Bytes>) -> Self {
        Response { status, headers: Vec::new(), body: body.into(), missing: 0 }
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.headers.iter().any(|(has, _)| has == name)
    }

    /// Sets a header, in place of an earlier value.
    pub(crate) fn with(mut self, name: &str, value: impl Into<String>) -> Self {
        self.headers.retain(|(has, _)| has != name);
        self.header(name, value)
    }

    /// Applies the kinds of damage that all services share.
    pub(crate) fn damaged(mut self, damage: &Damage) -> Self {
        let length = self.body.len();
        let left = |at: &Option<usize>| at.unwrap_or(length / 2).min(length);
        match damage {
            Damage::Body { at } => self.body = turned(&self.body, at.unwrap_or(length / 2)),
            Damage::Truncated { at } => self.body.truncate(left(at)),
            Damage::Cut { at } => {
                self.body.truncate(left(at));
                self.missing = length - self.body.len();
            }
            Damage::Signature | Damage::Digest | Damage::Content { .. } => {}
        }
        self
    }

    pub(crate) fn header(mut self, name: &str, value: impl Into<String>) -> Self {
        self.headers.push((name.to_owned(), value.into()));
        self
    }
}

/// Flips one bit of the byte at `at`, if there is such a byte.
pub(crate) fn turned(bytes: &Bytes, at: usize) -> Bytes {
    let mut bytes = bytes.to_vec();
    bytes.get_mut(at).into_iter().for_each(|byte| *byte ^= 1);
    bytes.into()
}

/// An error, in the form that all services share: a status, a code and a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) status: u16,
    pub(crate) code: String,
    pub(crate) message: String,
}

impl Refusal {
    pub(crate) fn new(status: u16, code: impl Into<String>, message: impl Into<String>) -> Self {
        Refusal { status, code: code.into(), message: message.into() }
    }
}

/// What the head of a request says about its sender.
pub(crate) enum Sender {
    /// A key of the account signed the request.
    Known,
    /// The request needs no signature. Its body may have this many bytes.
    Anybody { longest: usize },
    /// The request is refused, whatever its body is.
    Refused(Response),
}

/// A service behind a listener. The answer `None` closes the connection.
pub(crate) trait Answers: Send + Sync + 'static {
    /// Checks the head of a request, before its body is read.
    fn sender(&self, head: &Request) -> Sender;

    /// Whether the request goes to the URL of a function, which web pages may use.
    fn is_public(&self, _head: &Request) -> bool {
        false
    }

    fn answer(self: Arc<Self>, request: Request) -> impl Future<Output = Option<Response>> + Send;

    /// The date of the answers.
    fn date(&self) -> Timestamp;
}

/// Opens a listener. Port 0 means any free port.
pub(crate) async fn bind(address: IpAddr, port: u16) -> io::Result<(TcpListener, SocketAddr)> {
    let listener = TcpListener::bind((address, port)).await.map_err(|error| {
        io::Error::new(error.kind(), format!("failed to listen on {address}:{port}: {error}"))
    })?;
    let address = listener.local_addr()?;
    Ok((listener, address))
}

/// Answers requests until the task is aborted.
pub(crate) fn serve(listener: TcpListener, service: Arc<impl Answers>) -> JoinHandle<()> {
    tokio::spawn(async move {
        let mut connections = tokio::task::JoinSet::new();
        loop {
            while connections.try_join_next().is_some() {}
            // After a failed accept, for example with too many open files, the next one may succeed.
            let Ok((stream, _)) = listener.accept().await else {
                tokio::task::yield_now().await;
                continue;
            };
            let _ = stream.set_nodelay(true);
            let service = service.clone();
            connections.spawn(async move {
                let answer = service_fn(move |request| exchange(service.clone(), request));
                // A client that disconnects is not an error of the emulator. Without a timer, hyper keeps idle
                // connections open: closing one would race with its next request.
                let _ = http1::Builder::new().serve_connection(TokioIo::new(stream), answer).await;
            });
        }
    })
}

async fn exchange(
    service: Arc<impl Answers>,
    request: hyper::Request<Incoming>,
) -> Result<hyper::Response<Sent>, io::Error> {
    let (parts, body) = request.into_parts();
    let headers = parts
        .headers
        .iter()
        .map(|(name, value)| (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into_owned()))
        .collect();
    let mut request = Request {
        method: parts.method.to_string(),
        path: parts.uri.path().to_owned(),
        query: parts.uri.query().unwrap_or_default().to_owned(),
        headers,
        body: Bytes::new(),
    };
    if let Some(why) = browser_refusal(&parts.headers).filter(|_| !service.is_public(&request)) {
        let refused = Sent { left: Some(Bytes::from(why)), missing: 0 };
        return hyper::Response::builder().status(403).body(refused).map_err(io::Error::other);
    }

    let longest = match service.sender(&request) {
        Sender::Known => MAX_BODY,
        Sender::Anybody { longest } => longest,
        Sender::Refused(response) => {
            let _ = tokio::time::timeout(REST, Limited::new(body, MAX_REFUSED).collect()).await;
            return sent(response, service.date());
        }
    };
    request.body = match Limited::new(body, longest).collect().await {
        Ok(body) => body.to_bytes(),
        Err(error) => return Err(io::Error::other(error)),
    };
    // A task of its own, so that the request takes effect even if the client has disconnected.
    let date = service.date();
    let answered = tokio::spawn(service.answer(request)).await.map_err(io::Error::other)?;
    sent(answered.ok_or_else(|| io::Error::other("closed on purpose"))?, date)
}

/// The answer for `hyper`.
fn sent(response: Response, date: Timestamp) -> Result<hyper::Response<Sent>, io::Error> {
    let mut builder = hyper::Response::builder().status(response.status).header("date", time::http(date));
    for (name, value) in response.headers {
        builder = builder.header(name, value);
    }
    let sent = Sent { left: Some(response.body).filter(|body| !body.is_empty()), missing: response.missing };
    builder.body(sent).map_err(io::Error::other)
}

/// The reason to refuse a request, if a web page may have sent it. A page can reach loopback through a domain
/// of its own that resolves there. But it cannot leave out the `Origin` header or set another `Host`.
fn browser_refusal(headers: &hyper::HeaderMap) -> Option<&'static str> {
    if headers.contains_key("origin") {
        return Some("a web page may not use the emulator");
    }
    let host = headers.get("host")?.to_str().unwrap_or_default();
    let name =
        host.rsplit_once(':').map_or(host, |(name, port)| if port.ends_with(']') { host } else { name });
    let is_address = name.starts_with('[') || name.parse::<IpAddr>().is_ok();
    // Some SDKs always name the service's own host, wherever they connect to. Only Alibaba can point that
    // domain at this machine.
    let is_own = name.ends_with(".aliyuncs.com");
    let is_here = is_address || is_own || name == "localhost" || name.ends_with(".localhost");
    (!is_here).then_some("the host is no address and not localhost: a web page may have sent this")
}

/// A body. Some of the announced bytes may never come.
struct Sent {
    left: Option<Bytes>,
    missing: usize,
}

impl Body for Sent {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, io::Error>>> {
        Poll::Ready(match self.left.take() {
            Some(bytes) => Some(Ok(Frame::data(bytes))),
            None if self.missing > 0 => Some(Err(io::Error::other("closed on purpose"))),
            None => None,
        })
    }

    fn is_end_stream(&self) -> bool {
        self.left.is_none() && self.missing == 0
    }

    fn size_hint(&self) -> SizeHint {
        let left = self.left.as_ref().map_or(0, Bytes::len);
        SizeHint::with_exact(u64::try_from(left + self.missing).unwrap_or(u64::MAX))
    }
}
