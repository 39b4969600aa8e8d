//! A stream as server-sent events. Each part is an event, whose id says where to continue.
//!
//! A server that can keep a response open does so. Elsewhere a response ends with the events that are there, or the first that come, and `EventSource` comes back
//! with `Last-Event-ID`.
//!
//! Without `?ids=`, each part has two ids: the event has the index, and the bookmark follows as a second id without data. Firefox
//! and WebKit ignore such an id, so a browser gets it as an empty event of the type `bookmark`. A request counts as a browser's
//! if it has both the header `Pragma` and `?token=`. A client reconnects with the index if a proxy removes one of these, or if
//! the connection breaks between the two ids.
//!
//! The search for the next part of a series may skip many runs that have expired or have written nothing. A *progress id*, a
//! bookmark without data, then saves the next response that search. A client that gets only indexes receives a progress id only
//! after a timeout, a failed read, or a search of at least 4 s.

use std::{
    fmt::{Display, Write as _},
    sync::atomic::Ordering::Relaxed,
    time::{Duration, SystemTime},
};

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use http::{
    HeaderMap, HeaderValue, StatusCode,
    header::{ACCEPT, CONTENT_TYPE, PRAGMA},
};
use jointlambda_runtime::{
    Bookmark, Fault, FollowError, Follower, Part, Status, backend::StoreError, client::series_of,
    error::chain, token::Scope,
};
use serde_json::{json, value::RawValue};
use tokio::time::{Instant, sleep, timeout_at};

use super::{
    Refusal, Response, Served, plain,
    route::{Follow, Ids, LONGEST_WAIT, Target},
    waiting::Waiting,
};

/// A comment after this much silence keeps proxies from closing the response, and finds clients that have left.
const SILENCE: Duration = Duration::from_secs(15);

/// For how long an open response repeats reads that fail. Then its client may try another server.
const LONGEST_OUTAGE: Duration = Duration::from_secs(120);

/// The pause between its reads meanwhile.
const OUTAGE_PAUSE: Duration = Duration::from_secs(1);

/// A read that takes this long is worth an id, even for a client that wants only indexes.
const LONG_READ: Duration = Duration::from_secs(4);

/// No part is added to events of this size.
const BATCH_BYTES: usize = 256 * 1024;

const TRY_AGAIN: &str = ": the server cannot read the stream now\nretry: 1000\n\n";

const NO_ROOM: &str = ": the server has too many followers to keep this response open\nretry: 1000\n\n";

/// The events that one response has not sent yet.
pub(super) struct Events {
    follower: Follower<Box<RawValue>>,
    /// What the keys of the series' runs begin with. The ids of their events have the rest.
    prefix: Option<String>,
    ids: Ids,
    is_for_browser: bool,
    scope: Scope,
    stays_open: bool,
    failing_since: Option<Instant>,
    /// Whether the last read has found nothing. Then a comment costs no read.
    is_idle: bool,
    was_read_long: bool,
    has_ended: bool,
}

impl Events {
    pub(super) async fn of(
        served: &Served,
        target: &Target,
        Follow { stream, after, token, mut ids }: Follow,
        (headers, scope): (&HeaderMap, Scope),
    ) -> Result<Self, Refusal> {
        let last = headers.get("last-event-id").map(|id| id.to_str().map_err(|_| wrong_id())).transpose()?;
        let last = last.or(after.as_deref()).filter(|id| !id.is_empty());
        let place = last.map(|id| place_of(id, target)).transpose()?;

        // A parser that a user has written may take every id for a number.
        if ids == Ids::Both && !are_wanted(headers) {
            ids = Ids::Indexes;
        }

        // Such a parser may also fail on an event without data. `EventSource` always bypasses caches, and has its token in the URL.
        let is_event_source = headers.contains_key(PRAGMA) && token.is_some();
        let is_for_browser = are_wanted(headers) && (is_event_source || ids == Ids::Bookmarks);

        let follower = follower_at(served, target, &stream, place).await?;

        Ok(Events {
            follower: if target.is_series { follower.across_runs() } else { follower },
            prefix: target.is_series.then(|| format!("{}@", target.key)),
            ids,
            is_for_browser,
            scope,
            stays_open: false,
            failing_since: None,
            is_idle: false,
            was_read_long: false,
            has_ended: false,
        })
    }

    async fn first(mut self, until: Instant, waiting: Waiting<'_>) -> Result<Response, Refusal> {
        let stop = async { waiting.as_follower().at_most(until - Instant::now()).await };

        let events = match self.next(until, stop).await {
            // The search may itself be what the table throttles.
            Err(error) if may_pass(&error) && self.follower.progress().is_some() => {
                return Ok(response(format!("{TRY_AGAIN}{}", self.progress()).into()));
            }
            events => events?,
        };

        let retry = if waiting.was_cut_short.load(Relaxed) { NO_ROOM } else { "retry: 50\n\n" };
        Ok(response(format!("{retry}{events}").into()))
    }

    /// The body of a response that stays open. It ends with its token, or if a store fails for too long. The client then comes back.
    pub(super) fn all(mut self) -> http::Response<impl Stream<Item = Bytes> + Send + 'static> {
        self.stays_open = true;

        let rest = stream::unfold(self, async |mut events| {
            if events.has_ended || events.scope.has_expired(SystemTime::now()) {
                return None;
            }

            let next = events.next_of_open_response().await;
            Some((if next.is_empty() { ":\n\n".into() } else { next.into() }, events))
        });
        let first = stream::iter([Bytes::from_static(b"retry: 500\n\n")]);
        response(Bytes::new()).map(|_| first.chain(rest))
    }

    async fn next_of_open_response(&mut self) -> String {
        let error = match self.next(Instant::now() + LONGEST_WAIT, sleep(SILENCE)).await {
            Ok(events) => {
                self.failing_since = None;
                return events;
            }
            Err(error) => error,
        };

        let since = *self.failing_since.get_or_insert_with(|| {
            tracing::warn!(why = chain(&error), "failed to follow a stream");
            Instant::now()
        });

        // This may be a failover. The follower knows which parts the client has, and an index would not tell the next one.
        if self.ids != Ids::Bookmarks && may_pass(&error) && since.elapsed() < LONGEST_OUTAGE {
            sleep(OUTAGE_PAUSE).await;
        } else {
            self.has_ended = true;
        }
        self.progress()
    }

    /// The events that it can read in time, or else the first that come before `stop` ends.
    async fn next(&mut self, until: Instant, stop: impl Future<Output = ()>) -> Result<String, FollowError> {
        let (mut events, mut part) = (String::new(), None);

        self.was_read_long = false;
        if !self.is_idle || self.follower.is_on_its_way() {
            part = self.read(until).await?;
        }
        if part.is_none() && !self.follower.has_ended() && !self.follower.is_on_its_way() {
            part = tokio::select! {
                biased;
                () = stop => None,
                part = self.follower.wait_and_next() => part?,
            };
        }
        self.is_idle = part.is_none();

        while let Some(one) = part {
            self.write(&one, &mut events);
            if events.len() >= BATCH_BYTES {
                break;
            }
            part = timeout_at(until, self.follower.catch_up()).await.unwrap_or(Ok(None))?;
        }

        events += &self.progress();
        if events.is_empty() && self.follower.has_ended() {
            // Without this event, `EventSource` would come back for ever.
            let status = self.follower.status().map(Status::name);
            events = format!("event: end\ndata: {}\n\n", json!({ "status": status }));
            self.has_ended = true;
        }
        Ok(events)
    }

    /// The next part, if it is found in time. The way through a series may be long, but that is no waiting, and needs no room.
    async fn read(&mut self, until: Instant) -> Result<Option<Part<Box<RawValue>>>, FollowError> {
        let began = Instant::now();
        let before = self.follower.progress();
        let pieces_before = self.follower.pieces_read();

        let read = timeout_at(until, self.follower.try_next()).await;
        self.was_read_long = began.elapsed() >= LONG_READ;

        // No id hands the pieces of a large part over to another response.
        let is_in_large_part = self.follower.pieces_read() != pieces_before;
        let has_advanced =
            if is_in_large_part { self.stays_open } else { self.follower.progress() != before };

        match read {
            Ok(part) => part,
            Err(_) if has_advanced => Ok(None),
            Err(_) => Err(timed_out()),
        }
    }

    /// An id without which the next response would pass the same runs again, and might never get beyond them.
    fn progress(&self) -> String {
        let is_wanted = self.ids != Ids::Indexes || self.follower.is_on_its_way() || self.was_read_long;
        let progress = self.follower.progress().filter(|_| is_wanted);
        progress.map(|(key, bookmark)| self.id_alone(&key, bookmark)).unwrap_or_default()
    }

    fn write(&self, part: &Part<Box<RawValue>>, events: &mut String) {
        let id = match self.ids {
            Ids::Both | Ids::Indexes => self.id(&part.key, part.index),
            Ids::Bookmarks => self.id(&part.key, part.bookmark),
        };

        let data = on_one_line(&serde_json::to_string(part).expect("it holds JSON"));
        _ = write!(events, "id: {id}\ndata: {data}\n\n");

        if self.ids == Ids::Both {
            events.push_str(&self.id_alone(&part.key, part.bookmark));
        }
    }

    /// Sets the id with which the client comes back, and gives it no part.
    fn id_alone(&self, key: &str, bookmark: Bookmark) -> String {
        // Against the standard, Firefox and WebKit ignore an id without an event. `onmessage` gets no event that has a name.
        let event = if self.is_for_browser { "event: bookmark\ndata\n" } else { "" };
        format!("id: {}\n{event}\n", self.id(key, bookmark))
    }

    fn id(&self, key: &str, place: impl Display) -> String {
        match self.prefix.as_ref().and_then(|prefix| key.strip_prefix(prefix)) {
            Some(run) => format!("{run}:{place}"),
            None => place.to_string(),
        }
    }
}

/// The same JSON without any character at which a client may end a line.
fn on_one_line(json: &str) -> String {
    let mut line = String::with_capacity(json.len());

    for letter in json.chars() {
        match letter {
            // A chunk that is raw JSON may have these between its tokens.
            '\r' | '\n' => line.push(' '),
            // These can only be in a string. Python's `splitlines`, which httpx uses, splits at them.
            '\u{85}' | '\u{2028}' | '\u{2029}' => _ = write!(line, "\\u{:04x}", u32::from(letter)),
            other => line.push(other),
        }
    }
    line
}

/// A whole response, with the first events that come.
pub(super) async fn whole(
    events: impl Future<Output = Result<Events, Refusal>>,
    waiting: Waiting<'_>,
) -> Result<Response, Refusal> {
    // This includes all reads, because the function's timeout has little more room.
    let until = Instant::now() + LONGEST_WAIT;

    let events = timeout_at(until, events).await.map_err(|_| timed_out())??;
    events.first(until, waiting).await
}

async fn follower_at(
    served: &Served,
    target: &Target,
    stream: &str,
    place: Option<(String, Bookmark)>,
) -> Result<Follower<Box<RawValue>>, Refusal> {
    let client = &served.client;

    match place {
        None => Ok(client.follow_named(&served.key_of(target).await?, stream, 0).await?),
        Some((key, bookmark)) if target.is_series => {
            match client.follow_series_after(&target.key, stream, (&key, bookmark)).await {
                Err(FollowError::NoSuchRun(_)) => Err(Refusal::empty_series()),
                follower => Ok(follower?),
            }
        }
        Some((key, bookmark)) => Ok(client.follow_named(&key, stream, 0).await?.after(bookmark)),
    }
}

/// The key of the run and the bookmark that the id of an event names.
fn place_of(id: &str, target: &Target) -> Result<(String, Bookmark), Refusal> {
    let (key, bookmark) = match id.split_once(':') {
        Some((run, rest)) if target.is_series => (format!("{}@{run}", target.key), rest),
        None if !target.is_series => (target.key.clone(), id),
        _ => return Err(wrong_id()),
    };

    // The token is for this series, and the key of any other run may begin like its own.
    if target.is_series && series_of(&key) != Some(&target.key) {
        return Err(wrong_id());
    }

    Ok((key, bookmark.parse().map_err(|_| wrong_id())?))
}

fn wrong_id() -> Refusal {
    Refusal::new(StatusCode::BAD_REQUEST, "`after` and `Last-Event-ID` take the id of an event")
}

fn timed_out() -> FollowError {
    Fault::Store(StoreError::Unknown("a read of a stream has timed out".into())).into()
}

fn may_pass(error: &FollowError) -> bool {
    matches!(error, FollowError::Fault(Fault::Store(error)) if error.is_transient())
}

/// Whether a client asks for events, as `EventSource` does.
pub(super) fn are_wanted(headers: &HeaderMap) -> bool {
    headers.get(ACCEPT).is_some_and(|types| types.as_bytes().starts_with(b"text/event-stream"))
}

/// A refusal for a client that asks for events. It gives up for good on any status but 200, so a passing fault is a response without events.
pub(super) fn refusal(refused: Response) -> Response {
    if refused.status() == StatusCode::SERVICE_UNAVAILABLE { response(TRY_AGAIN.into()) } else { refused }
}

fn response(body: Bytes) -> Response {
    let mut response = plain(StatusCode::OK, body);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
    // Otherwise nginx holds the events back.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

#[cfg(test)]
mod tests {
    use super::on_one_line;

    #[test]
    fn no_client_finds_a_line_end_in_the_data_of_an_event() {
        let text = "a\u{2028}b\u{2029}c\u{85}d\\\u{2028}\n\u{b}é";
        let line = on_one_line(&serde_json::to_string_pretty(&[text]).unwrap());

        assert!(
            line.chars().all(|letter| letter == 'é' || letter.is_ascii() && !letter.is_ascii_control()),
            "{line}"
        );
        assert_eq!(serde_json::from_str::<[String; 1]>(&line).unwrap(), [text]);
    }
}
