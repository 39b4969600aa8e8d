//! A stream as server-sent events. Each part is an event, whose id says where to continue.
//!
//! A server that can keep a response open does so. Elsewhere a response ends with the events that are there, or the first that come, and `EventSource` comes back
//! with `Last-Event-ID`.

use std::{
    fmt::Write as _,
    sync::atomic::Ordering::Relaxed,
    time::{Duration, SystemTime},
};

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use http::{
    HeaderMap, HeaderValue, StatusCode,
    header::{ACCEPT, CONTENT_TYPE},
};
use jointlambda_runtime::{FollowError, Follower, Part, Status, error::chain, token::Scope};
use serde_json::{json, value::RawValue};

use super::{
    Refusal, Response, Served, plain,
    route::{Follow, LONGEST_WAIT, Target},
    waiting::Waiting,
};

/// A comment after this much silence keeps proxies from closing the response, and finds clients that have left.
const SILENCE: Duration = Duration::from_secs(15);

/// No part is added to events of this size.
const BATCH_BYTES: usize = 256 * 1024;

const TRY_AGAIN: &str = ": the server cannot read the stream now\nretry: 1000\n\n";

const NO_ROOM: &str = ": the server has too many followers to keep this response open\nretry: 1000\n\n";

/// The events that one response has not sent yet.
pub(super) struct Events {
    follower: Follower<Box<RawValue>>,
    /// What the keys of the series' runs begin with. The ids of their events have the rest.
    prefix: Option<String>,
    scope: Scope,
    /// Whether the last read has found nothing. Then a comment costs no read.
    is_idle: bool,
    has_ended: bool,
}

impl Events {
    pub(super) async fn of(
        served: &Served,
        target: &Target,
        Follow { stream, after, .. }: Follow,
        (headers, scope): (&HeaderMap, Scope),
    ) -> Result<Self, Refusal> {
        let wrong =
            || Refusal::new(StatusCode::BAD_REQUEST, "`after` and `Last-Event-ID` take the id of an event");
        let last = headers.get("last-event-id").map(|id| id.to_str().map_err(|_| wrong())).transpose()?;
        let prefix = target.is_series.then(|| format!("{}@", target.key));
        let follow = async |key: &str, from| served.client.follow_named(key, &stream, from).await;
        let resumed = match last.or(after.as_deref()).filter(|id| !id.is_empty()) {
            None => None,
            Some(id) => {
                let (key, index) = match (&prefix, id.split_once(':')) {
                    (None, None) => (target.key.clone(), id),
                    // Any other character could name a run of another series.
                    (Some(prefix), Some((run, index))) if is_suffix(run) => (format!("{prefix}{run}"), index),
                    _ => return Err(wrong()),
                };
                let from =
                    index.parse::<u32>().ok().and_then(|index| index.checked_add(1)).ok_or_else(wrong)?;
                // A series outlasts its runs.
                Some(follow(&key, from).await)
                    .filter(|found| prefix.is_none() || !matches!(found, Err(FollowError::NoSuchRun(_))))
            }
        };
        let follower = match resumed {
            Some(follower) => follower?,
            None => follow(&served.key_of(target).await?, 0).await?,
        };
        let follower = if target.is_series { follower.across_runs() } else { follower };
        Ok(Events { follower, prefix, scope, is_idle: false, has_ended: false })
    }

    /// A whole response, with the first events that come.
    pub(super) async fn first(mut self, waiting: Waiting<'_>) -> Result<Response, Refusal> {
        let events = self.next(waiting.as_follower().at_most(LONGEST_WAIT)).await?;
        let retry = if waiting.was_cut_short.load(Relaxed) { NO_ROOM } else { "retry: 50\n\n" };
        Ok(response(format!("{retry}{events}").into()))
    }

    /// The body of a response that stays open. It ends with its token, or if a store fails. The client then comes back.
    pub(super) fn all(self) -> http::Response<impl Stream<Item = Bytes> + Send + 'static> {
        let rest = stream::unfold(self, async |mut events| {
            if events.has_ended || events.scope.has_expired(SystemTime::now()) {
                return None;
            }
            let next = events.next(tokio::time::sleep(SILENCE)).await;
            let next = next
                .inspect_err(|error| tracing::warn!(why = chain(error), "failed to follow a stream"))
                .ok()?;
            Some((if next.is_empty() { ":\n\n".into() } else { next.into() }, events))
        });
        let first = stream::iter([Bytes::from_static(b"retry: 500\n\n")]);
        response(Bytes::new()).map(|_| first.chain(rest))
    }

    /// The events that are there, or else the first that come before `stop` ends.
    async fn next(&mut self, stop: impl Future<Output = ()>) -> Result<String, FollowError> {
        let (mut events, mut part) = (String::new(), None);
        if !self.is_idle {
            part = self.follower.try_next().await?;
        }
        if part.is_none() && !self.follower.has_ended() {
            part = tokio::select! {
                biased;
                () = stop => None,
                part = self.follower.wait_and_next() => part?,
            };
        }
        self.is_idle = part.is_none();
        while let Some(one) = part {
            self.write(&one, &mut events);
            part = if events.len() < BATCH_BYTES { self.follower.catch_up().await? } else { None };
        }
        if events.is_empty() && self.follower.has_ended() {
            // Without this event, `EventSource` would come back for ever.
            let status = self.follower.status().map(Status::name);
            events = format!("event: end\ndata: {}\n\n", json!({ "status": status }));
            self.has_ended = true;
        }
        Ok(events)
    }

    fn write(&self, part: &Part<Box<RawValue>>, events: &mut String) {
        let run = self.prefix.as_ref().and_then(|prefix| part.key.strip_prefix(prefix));
        let (run, data) =
            (run.map(|run| format!("{run}:")), serde_json::to_string(part).expect("it holds JSON"));
        // A chunk that is raw JSON may have line ends between its tokens.
        _ = write!(
            events,
            "id: {}{}\ndata: {}\n\n",
            run.unwrap_or_default(),
            part.index,
            data.replace(['\r', '\n'], " ")
        );
    }
}

/// Whether a client asks for events, as `EventSource` does.
pub(super) fn are_wanted(headers: &HeaderMap) -> bool {
    headers.get(ACCEPT).is_some_and(|types| types.as_bytes().starts_with(b"text/event-stream"))
}

/// A refusal for such a client. It gives up for good on any status but 200, so a passing fault is a response without events.
pub(super) fn refusal(refused: Response) -> Response {
    if refused.status() == StatusCode::SERVICE_UNAVAILABLE { response(TRY_AGAIN.into()) } else { refused }
}

fn is_suffix(run: &str) -> bool {
    run.bytes().all(|byte| byte == b'.' || byte.is_ascii_hexdigit())
}

fn response(body: Bytes) -> Response {
    let mut response = plain(StatusCode::OK, body);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
    // Otherwise nginx holds the events back.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}
