//! The HTTP API: start, status, result, send, follow and cancel. Every request needs a token. All are idempotent, except cancelling a series.

mod body;
mod context;
mod events;
mod openapi;
mod refusal;
mod route;
mod runs;
mod waiting;

use std::{
    convert::Infallible,
    convert::identity,
    error::Error,
    fmt,
    sync::{Arc, atomic::AtomicBool},
    task::{Context, Poll},
    time::SystemTime,
};

use bytes::Bytes;
use futures_util::{
    StreamExt as _,
    future::{BoxFuture, OptionFuture},
};
pub use http::{HeaderName, HeaderValue, Request};
use http::{
    Method, StatusCode,
    header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE},
};
use http_body::Frame;
use http_body_util::{BodyExt as _, Full, StreamBody, combinators::UnsyncBoxBody};
use jointlambda_providers::deployed::KEYS;
use jointlambda_runtime::{Client, Workflow, app::AnyApp, keys::Keys, token::Scope, untyped::AnyWorkflow};
use tokio::sync::Semaphore;

pub(crate) use self::waiting::WaitingRoom;
pub use self::{
    body::{Content, MAX_BODY, Unread},
    context::RunContext,
};
use self::{
    events::Events,
    refusal::Refusal,
    route::{Action, Route},
    runs::Served,
    waiting::{Guest, Waiting},
};
use crate::{Deployed, Mistake, Platform, SettingsError, callbacks::HEADERS};

/// What all paths begin with.
pub const PREFIX: &str = "/v1/";

/// What lets pages of any origin use a function's URL. That gives them nothing without a token: there are no cookies.
const CORS: [(&str, &str); 5] = [
    ("access-control-allow-origin", "*"),
    ("access-control-allow-methods", "GET, HEAD, POST, PUT"),
    (
        "access-control-allow-headers",
        "authorization, content-encoding, content-type, jointlambda-token, last-event-id, traceparent, tracestate",
    ),
    ("access-control-expose-headers", "retry-after"),
    ("access-control-max-age", "7200"),
];

type BoxError = Box<dyn Error + Send + Sync>;
type Body = UnsyncBoxBody<Bytes, BoxError>;
type Response = http::Response<Bytes>;

/// A response whose body may be a stream of events.
pub type OpenResponse = http::Response<UnsyncBoxBody<Bytes, Infallible>>;

/// How many responses a [`Streaming`] API keeps open in one process.
static FOLLOWERS: Semaphore = Semaphore::const_new(4_096);

/// A server puts this into the extensions of a request for which it has no room to wait. The request then gets the state of
/// its run at once.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct NoWaiting;

/// A server puts this into the extensions of a request to have its body read on another runtime. Otherwise functions and
/// the parsing of other bodies would use up the time that the client has to send it.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct ReadOn(pub tokio::runtime::Handle);

/// The `Content-Encoding` of a request. It is empty if there is none.
pub fn encoding_of(headers: &http::HeaderMap) -> &[u8] {
    headers.get(http::header::CONTENT_ENCODING).map_or(&[], HeaderValue::as_bytes)
}

/// The HTTP API of some workflows, as a service of tower. A clone is cheap.
#[derive(Clone)]
pub struct Api {
    workflows: Arc<[Served]>,
    keys: Keys,
    /// Set in a function on a cloud.
    waiting_room: Option<Arc<WaitingRoom>>,
}

/// An [`Api`] that keeps the responses of streams open: see [`Api::streaming`].
#[derive(Clone, Debug)]
pub struct Streaming(Api);

/// What a request gets.
enum Answer {
    Whole(Response),
    Open(Box<Events>),
}

/// Whether a server can keep a response open.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Bodies {
    Whole,
    Open,
}

impl Api {
    /// The API of one workflow, on the clouds of a client. These may be embedded. `keys` sign its tokens.
    ///
    /// # Errors
    /// The workflow does not have `http`, or there is no secret.
    pub fn of<W: Workflow>(client: &Client<W>, keys: Keys) -> Result<Self, SettingsError> {
        Ok(Api::new([(AnyWorkflow::of::<W>(), client.cast())], keys)?)
    }

    /// The same service, which keeps one response open for each follower of a stream.
    ///
    /// One process keeps up to 4,096 responses open at once. A response ends when its token expires, or when the database cannot
    /// be read: at once with `ids=bookmarks`, and otherwise after about two minutes of retries.
    ///
    /// Without `streaming`, a response ends with its first events, and the follower reconnects. Such a response takes at most
    /// 25 s, and has up to about 256 KB of events.
    pub fn streaming(self) -> Streaming {
        Streaming(self)
    }

    /// Signs a token, for example for the browser of one customer. The token is valid only in the stage of this API.
    pub fn token(&self, scope: &Scope) -> String {
        let scope = scope.clone().only_stage(self.workflows[0].client.stage());
        scope.sign(&self.keys).expect("there is no API without a secret")
    }
}

#[doc(hidden)]
impl Api {
    pub fn new(
        workflows: impl IntoIterator<Item = (AnyWorkflow, Client)>,
        keys: Keys,
    ) -> Result<Self, Mistake> {
        let served =
            |(workflow, client): (AnyWorkflow, _)| Some(Served { types: workflow.http()?, workflow, client });
        let workflows: Arc<[_]> = workflows.into_iter().filter_map(served).collect();
        if workflows.is_empty() {
            return Err(Mistake::new("no workflow is served over HTTP", "write `#[workflow(http)]`"));
        }
        if keys.is_empty() {
            let hint = format!("set {KEYS}, as `cargo jointlambda key new` makes one");
            return Err(Mistake::new("the HTTP API needs a secret, which signs its tokens", hint));
        }
        Ok(Api { workflows, keys, waiting_room: None })
    }

    pub(crate) fn with(self, waiting_room: WaitingRoom) -> Self {
        Api { waiting_room: Some(Arc::new(waiting_room)), ..self }
    }

    pub fn by_settings(
        app: &AnyApp,
        text: &str,
        platforms: &'static [Platform],
    ) -> Result<Self, SettingsError> {
        let mut workflows = Vec::new();
        for &workflow in app.workflows.iter().filter(|workflow| workflow.http().is_some()) {
            workflows.push((workflow, Deployed::by_settings(text, workflow)?.client(workflow, platforms)?));
        }

        let keys = crate::keys_of_environment(jointlambda_settings::File::read(text)?.stage())?;
        Ok(Api::new(workflows, keys)?)
    }

    /// The response of a server that has no room for another request.
    pub fn busy() -> Response {
        Refusal::try_again("the server is busy: send the request again").into_response()
    }

    /// The same for a request with these headers, from a server that is busy, or is starting or stopping.
    pub fn not_now(headers: &http::HeaderMap) -> Response {
        if events::are_wanted(headers) { events::refusal(Api::busy()) } else { Api::busy() }
    }

    /// With the workflows of another API of this process.
    #[must_use]
    pub fn and(self, other: &Api) -> Self {
        Api { workflows: [&*self.workflows, &other.workflows].concat().into(), ..self }
    }

    /// Responds to a request to a function's URL. Its body was read, and `None` stands for one that is too large.
    pub fn answer_read(&self, request: Request<Option<Bytes>>) -> BoxFuture<'static, Response> {
        let response = (request.method() != Method::OPTIONS).then(|| {
            self.answer(request.map(|body| Full::new(body.unwrap_or_else(|| vec![0; MAX_BODY + 1].into()))))
        });
        Box::pin(async {
            let mut response = OptionFuture::from(response).await.unwrap_or_default();
            for (name, value) in CORS {
                response.headers_mut().insert(name, HeaderValue::from_static(value));
            }
            response
        })
    }

    pub fn answer<B>(&self, request: Request<B>) -> BoxFuture<'static, Response>
    where
        B: http_body::Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    {
        let answered = self.clone().answer_any(boxed(request), Bodies::Whole);
        Box::pin(async {
            match answered.await {
                Answer::Whole(response) => response,
                Answer::Open(_) => unreachable!("it was not asked for"),
            }
        })
    }

    /// Like [`answer`](Self::answer), for a server that can keep a response open. The body of such a one keeps `room`.
    pub fn answer_open<B>(
        &self,
        request: Request<B>,
        room: impl Send + 'static,
    ) -> BoxFuture<'static, OpenResponse>
    where
        B: http_body::Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    {
        let answered = self.clone().answer_any(boxed(request), Bodies::Open);
        Box::pin(async {
            match answered.await {
                Answer::Whole(response) => response.map(|body| Full::new(body).boxed_unsync()),
                Answer::Open(events) => events.all().map(|events| {
                    let frames = events.map(move |events| {
                        let _kept = &room;
                        Ok(Frame::data(events))
                    });
                    StreamBody::new(frames).boxed_unsync()
                }),
            }
        })
    }

    /// Whether the response to a request may take long.
    pub fn waits<B>(request: &Request<B>) -> bool {
        Route::of(request.method(), request.uri()).is_ok_and(|route| route.waits())
    }

    fn answer_any(self, request: Request<Body>, bodies: Bodies) -> BoxFuture<'static, Answer> {
        Box::pin(async move {
            let is_head = request.method() == Method::HEAD;
            let respond = if events::are_wanted(request.headers()) { events::refusal } else { identity };
            let refused = |refusal: Refusal| Answer::Whole(respond(refusal.into_response()));
            let mut answer = self.try_answer(request, bodies).await.unwrap_or_else(refused);
            if is_head && let Answer::Whole(response) = &mut answer {
                let length = std::mem::take(response.body_mut()).len();
                response.headers_mut().insert(CONTENT_LENGTH, length.into());
            }
            answer
        })
    }

    async fn try_answer(&self, request: Request<Body>, bodies: Bodies) -> Result<Answer, Refusal> {
        let route = Route::of(request.method(), request.uri())?;
        let scope = self.scope_of(request.headers(), route.token())?;

        // The workflows that share an address may be of different stages.
        if self.workflows.iter().any(|one| scope.names(one.name()) && !scope.is_for_stage(one.client.stage()))
        {
            return Err(Refusal::unauthorised(
                "the token is for another stage: make it with the settings of this one",
            ));
        }

        let Route::Run { workflow, target, action } = route else {
            let named = self.workflows.iter().filter(|one| scope.names(one.name()));
            return Ok(Answer::Whole(json(StatusCode::OK, &openapi::document(named))));
        };
        if !scope.allows(&workflow, action.verb(), &target.key) {
            return Err(Refusal::new(
                StatusCode::FORBIDDEN,
                format!("the token does not allow `{}` for this workflow and key", action.verb()),
            ));
        }
        let served = self.workflows.iter().find(|one| one.name() == workflow);
        let served =
            served.ok_or_else(|| Refusal::new(StatusCode::NOT_FOUND, "this workflow is not served here"))?;
        let waiting = Waiting {
            is_allowed: request.extensions().get::<NoWaiting>().is_none(),
            room: self.waiting_room.as_deref(),
            guest: Guest::Caller,
            was_cut_short: &AtomicBool::new(false),
        };
        let Action::Follow(follow) = action else {
            let served = served.for_request(&request);
            return served.act(&target, action, request, (&scope, waiting)).await.map(Answer::Whole);
        };
        let headers = request.into_parts().0.headers;
        let events = Events::of(served, &target, follow, (&headers, scope));
        match bodies {
            Bodies::Open if waiting.is_allowed => Ok(Answer::Open(Box::new(events.await?))),
            _ => events::whole(events, waiting).await.map(Answer::Whole),
        }
    }

    fn scope_of(&self, headers: &http::HeaderMap, in_url: Option<&str>) -> Result<Scope, Refusal> {
        let given = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok()?.split_once(' '));
        let as_bearer =
            given.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")).map(|(_, token)| token);
        // The signature of a request to a URL with IAM takes the place of a bearer.
        let in_header = as_bearer.or_else(|| headers.get("jointlambda-token")?.to_str().ok());

        Err(Refusal::unauthorised(
            match in_header.or(in_url).map(|token| Scope::of(token.trim(), &self.keys)) {
                None => "send a token: `Authorization: Bearer TOKEN`",
                Some(None) => "the token is damaged, or was signed with another secret",
                Some(Some(scope)) if scope.has_expired(SystemTime::now()) => "the token has expired",
                // Proxies and browsers record URLs.
                Some(Some(scope)) if in_header.is_none() && !scope.has_one_key() => {
                    "a token in a URL must be for one key: make it with `--key`"
                }
                Some(Some(scope)) => return Ok(scope),
            },
        ))
    }
}

fn boxed<B>(request: Request<B>) -> Request<Body>
where
    B: http_body::Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    request.map(|body| body.map_err(Into::into).boxed_unsync())
}

impl<B> tower_service::Service<Request<B>> for Streaming
where
    B: http_body::Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    type Response = OpenResponse;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<OpenResponse, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<B>) -> Self::Future {
        let room = Api::waits(&request).then(|| FOLLOWERS.try_acquire().ok());
        if matches!(room, Some(None)) {
            request.extensions_mut().insert(NoWaiting);
        }
        let response = self.0.answer_open(request, room);
        Box::pin(async { Ok(response.await) })
    }
}

impl<B> tower_service::Service<Request<B>> for Api
where
    B: http_body::Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    type Response = http::Response<Full<Bytes>>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let response = self.answer(request);
        Box::pin(async { Ok(response.await.map(Full::new)) })
    }
}

impl fmt::Debug for Api {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.workflows.iter().map(Served::name)).finish()
    }
}

fn json(status: StatusCode, value: &impl serde::Serialize) -> Response {
    let mut response =
        plain(status, (serde_json::to_string(value).expect("its keys are strings") + "\n").into());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

fn plain(status: StatusCode, body: Bytes) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    for (name, value) in HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}
