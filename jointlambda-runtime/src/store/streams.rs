//! The rows of a stream: a [log](super::log) that all executions of its calls share.
//!
//! An execution appends *begin*, chunks, and *end* with its value, and reads each row that it passes. Only the execution
//! that has begun last appends chunks, so text is never mixed. An older one continues in silence, because two that gave up
//! could use up each other's attempts. If it is the first to end, its *end* has its whole text. The first *end* counts.
//!
//! A row for the call's id records where its executions begin to read. The commit of the call does not change.
//!
//! | An execution passes | What it does |
//! |---|---|
//! | chunks of its call, before its own *begin* | It keeps them, if it resumes. |
//! | a later *begin* of its call | It appends no more chunks. |
//! | an *end* of its call | It returns that value. |
//! | a *begin* of a later run, with other arguments or types | It writes nothing more, because a move has fenced it. |
//!
//! In a function with a transaction, each execution counts as having other arguments, so it takes neither the value nor the
//! chunks of another.

mod cursor;
mod ending;

use std::{mem, time::Duration};

use bytes::Bytes;
use futures_util::future::{BoxFuture, try_join_all};
use jointlambda_providers::Storage;
use serde::{Deserialize, Serialize};

use self::ending::Ending;
pub(crate) use self::{cursor::Cursor, ending::Pieces};
use super::{log::Log, parts::RunPart};
use crate::{
    backoff::CONCURRENCY,
    codec,
    error::{Fault, StoreError},
    id::{Digest, RowKey},
    lang::stream::{Earlier, Opened, Opening, Writer},
    random,
    runtime::{Runtime, actor::Actor},
    time::Timestamp,
    wire::value::ROW_INLINE_MAX,
};

/// How many rows a stream has at most.
const MAX_ROWS: u32 = 1_000_000;

/// How many rows one request reads at most.
const PAGE: u32 = 64;

/// How long chunks gather between two writes: in a database, and where each write has a price.
const PAUSES: [Duration; 2] = [Duration::from_millis(50), Duration::from_millis(100)];

/// The most that a chunk takes in a row besides its text.
const CHUNK_BYTES: usize = 3;

#[derive(Clone, Serialize, Deserialize)]
struct Entry {
    call: String,
    /// By this an execution knows its own row, if the response was lost.
    writer: u64,
    event: Event,
}

#[derive(Clone, Serialize, Deserialize)]
enum Event {
    /// `run_started_at` orders the requests of a call.
    #[serde(rename = "b")]
    Begin { request: Digest, run_started_at: Timestamp, replaces: bool },
    #[serde(rename = "c")]
    Chunks(Vec<String>),
    /// An encoded [`Ending`] is `first`, and then as many further rows as `more` says.
    #[serde(rename = "e")]
    End { request: Digest, replaces: bool, first: Bytes, more: u32 },
}

/// A row as followers see it. Its chunks are JSON.
pub(crate) struct Update {
    pub(crate) index: u32,
    pub(crate) writer: u64,
    pub(crate) call: String,
    pub(crate) replaces: bool,
    pub(crate) chunks: Vec<String>,
    pub(crate) done: bool,
}

/// The rows of one stream of a run.
#[derive(Clone, Copy)]
pub(crate) struct StreamRows<'r> {
    pub(crate) runtime: &'r Runtime,
    pub(crate) actor: &'r Actor,
    pub(crate) name: &'r str,
}

impl<'r> StreamRows<'r> {
    pub(crate) fn at(self, position: u32) -> RowKey {
        self.log().at(position)
    }

    pub(crate) async fn len(self) -> Result<u32, Fault> {
        Ok(self.log().end().await?.0)
    }

    /// Passes the next rows: more than the caller has got the last time, or all that are there. It stops after an *end* of
    /// several rows, which may be large. `None` if passed rows are lost.
    pub(crate) async fn updates(
        self,
        cursor: &mut Cursor,
        pieces: &mut Pieces,
        last_time: usize,
    ) -> Result<Option<Vec<Update>>, Fault> {
        while let Some(page) = cursor.page(self, last_time).await? {
            match self.pass_page(cursor, pieces, page).await {
                // A failover may have lost the further rows of an *end*.
                Err(_) if cursor.needs_check(self) => {}
                updates => return updates.map(Some),
            }
        }
        Ok(None)
    }

    async fn pass_page(
        self,
        cursor: &mut Cursor,
        pieces: &mut Pieces,
        page: Vec<Entry>,
    ) -> Result<Vec<Update>, Fault> {
        // The caller's cursor stays if a read fails, or this future is dropped.
        let mut passed = *cursor;
        let mut updates = Vec::new();
        for Entry { call, writer, event } in page {
            let is_large = matches!(event, Event::End { more: 1.., .. });
            let (replaces, chunks, done) = match event {
                Event::Begin { replaces, .. } => (replaces, Vec::new(), false),
                Event::Chunks(chunks) => (false, chunks, false),
                Event::End { replaces, first, more, .. } => {
                    (replaces, self.ending((writer, replaces), first, more, pieces).await?.chunks, true)
                }
            };

            updates.push(Update { index: passed.position(), writer, call, replaces, chunks, done });
            passed.pass(writer);
            if is_large {
                break;
            }
        }

        *cursor = passed;
        Ok(updates)
    }

    fn log(self) -> Log<'r, Entry> {
        Log::new(self.runtime, self.actor, self.name, RunPart::Streams)
    }

    fn restarts(self) -> u64 {
        self.runtime.home_rows().restarts()
    }
}

/// How many rows a request asks for after one that has brought so many. A missing row is billed too, so pages grow only while they are full.
pub(crate) fn page_after(last_time: usize) -> u32 {
    (last_time.pow(2) as u32).clamp(2, PAGE)
}

/// One execution of a call that writes a stream.
pub(crate) struct StreamWriter {
    runtime: Runtime,
    actor: Actor,
    opening: Opening,
    call: String,
    /// The digest of the call's arguments and types. A move or a repair may change them, and keeps the id.
    request: Digest,
    id: u64,
    cursor: Cursor,
    standing: Standing,
    /// What followers have of the call until it begins, and from then on its own text.
    text: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Standing {
    /// It has not begun. The text that followers have may be of another request.
    Reading {
        may_resume: bool,
    },
    Visible,
    /// Another execution has begun later, or has ended another request.
    Hidden,
    /// A later run has made the call with another request, so this execution cannot commit.
    Superseded,
}

impl StreamWriter {
    pub(crate) fn new(
        runtime: &Runtime,
        actor: &Actor,
        (call, args): (String, &Bytes),
        opening: Opening,
    ) -> Self {
        let id = random::rng().u64(..);
        let request = match opening.earlier {
            Earlier::Replaced | Earlier::Kept => {
                codec::pack(&(Digest::of(&codec::canonical(args)), opening.shapes))
            }
            // No other execution has this request, so they share neither chunks nor a value.
            Earlier::RolledBack => codec::pack(&id),
        };

        let cursor = Cursor::at(StreamRows { runtime, actor, name: opening.stream }, 0);

        StreamWriter {
            runtime: runtime.clone(),
            actor: actor.clone(),
            opening,
            call,
            request: Digest::of(&request),
            id,
            cursor,
            standing: Standing::Reading { may_resume: false },
            text: Vec::new(),
        }
    }

    fn rows(&self) -> StreamRows<'_> {
        StreamRows { runtime: &self.runtime, actor: &self.actor, name: self.opening.stream }
    }

    fn place(&mut self) -> (StreamRows<'_>, &mut Cursor) {
        let rows = StreamRows { runtime: &self.runtime, actor: &self.actor, name: self.opening.stream };
        (rows, &mut self.cursor)
    }

    /// Tries to append an event. If another row is there, it passes all rows up to the end of the log.
    async fn put(&mut self, event: Event) -> Result<Put, Fault> {
        if self.cursor.position() >= MAX_ROWS {
            let name = self.opening.stream;
            return Err(Fault::Bound(format!(
                "the stream `{name}` is full with {MAX_ROWS} rows: continue in another run"
            )));
        }

        let (rows, cursor) = self.place();
        if !cursor.check(rows).await? {
            return Err(lost_rows());
        }

        let entry = Entry { call: self.call.clone(), writer: self.id, event };
        let mut passed = vec![self.rows().log().put(self.cursor.position(), entry).await?];
        if passed[0].writer == self.id {
            self.cursor.pass(self.id);
            return Ok(Put::Appended);
        }

        while !passed.is_empty() {
            let count = passed.len();
            for entry in passed {
                if let Some(value) = self.pass(entry).await? {
                    return Ok(Put::Ended(value));
                }
            }

            let (rows, cursor) = self.place();
            passed = cursor.page(rows, count).await?.ok_or_else(lost_rows)?;
        }
        Ok(Put::Passed)
    }

    /// Reads a row of another execution. Returns the value, if it ends this request.
    async fn pass(&mut self, Entry { call, writer, event }: Entry) -> Result<Option<Bytes>, Fault> {
        self.cursor.pass(writer);
        match (event, self.standing) {
            _ if call != self.call => {}
            (Event::End { request, replaces, first, more }, _) if request == self.request => {
                let ending =
                    self.rows().ending((writer, replaces), first, more, &mut Pieces::default()).await?;
                return Ok(Some(ending.value));
            }
            (_, Standing::Superseded) => {}
            (Event::Begin { request, run_started_at, .. }, _)
                if request != self.request && run_started_at > self.actor.term.started_at =>
            {
                self.standing = Standing::Superseded;
            }
            (Event::Begin { request, replaces, .. }, Standing::Reading { .. }) => {
                let may_resume = request == self.request && self.opening.earlier == Earlier::Kept;
                self.standing = Standing::Reading { may_resume };
                self.text.retain(|_| may_resume && !replaces);
            }
            (Event::Chunks(chunks), Standing::Reading { may_resume: true }) => self.text.extend(chunks),
            (Event::Begin { .. }, _) | (Event::End { .. }, Standing::Visible) => {
                self.standing = Standing::Hidden
            }
            (Event::Chunks(_) | Event::End { .. }, _) => {}
        }
        Ok(None)
    }

    /// The *end* with these chunks. Writes the rows that it needs besides its own.
    async fn end_with(&self, replaces: bool, chunks: Vec<String>, value: Bytes) -> Result<Event, Fault> {
        let mut rest = codec::pack(&Ending { chunks, value });
        let first = rest.split_to(rest.len().min(ROW_INLINE_MAX));
        let pieces: Vec<_> = rest.chunks(ROW_INLINE_MAX).enumerate().collect();
        for pieces in pieces.chunks(CONCURRENCY) {
            let each = pieces.iter().map(|&(number, piece)| {
                let (key, body) =
                    (self.rows().piece(self.id, replaces, number), codec::pack_row(&rest.slice_ref(piece)));
                async move { self.runtime.home_rows().create(&key, &self.actor.term, body).await }
            });
            try_join_all(each.collect::<Vec<_>>()).await?;
        }
        Ok(Event::End { request: self.request, replaces, first, more: pieces.len() as u32 })
    }
}

/// The text of the call would have a hole, or followers would stop at a gap. So the call must begin again.
fn lost_rows() -> Fault {
    StoreError::Unknown("the database has lost the end of a stream".to_owned()).into()
}

enum Put {
    Appended,
    Passed,
    /// Another execution has ended with this value.
    Ended(Bytes),
}

impl Writer for StreamWriter {
    fn begin(&mut self) -> BoxFuture<'_, Result<Opened, Fault>> {
        Box::pin(async move {
            let first = self.rows().log().first_end(Digest::of(self.call.as_bytes())).await?;
            self.cursor.skip_to(first);

            while let Standing::Reading { may_resume } = self.standing {
                let (request, run_started_at) = (self.request, self.actor.term.started_at);
                match self.put(Event::Begin { request, run_started_at, replaces: !may_resume }).await? {
                    Put::Appended => self.standing = Standing::Visible,
                    Put::Passed => {}
                    Put::Ended(value) => return Ok(Opened::Ended(value)),
                }
            }
            Ok(Opened::After(self.text.last().cloned()))
        })
    }

    fn append(&mut self, chunks: Vec<String>) -> BoxFuture<'_, Result<Option<Bytes>, Fault>> {
        Box::pin(async move {
            let mut written = self.text.len();
            self.text.extend(chunks);
            while self.standing == Standing::Visible && written < self.text.len() {
                let (rest, mut bytes) = (&self.text[written..], 0);
                let fit = rest.iter().take_while(|chunk| {
                    bytes += chunk.len() + CHUNK_BYTES;
                    bytes <= ROW_INLINE_MAX
                });
                let count = fit.count().max(1);
                match self.put(Event::Chunks(rest[..count].to_vec())).await? {
                    Put::Appended => written += count,
                    Put::Passed => {}
                    Put::Ended(value) => return Ok(Some(value)),
                }
            }
            Ok(None)
        })
    }

    fn end(&mut self, last: Vec<String>, value: Bytes) -> BoxFuture<'_, Result<Option<Bytes>, Fault>> {
        Box::pin(async move {
            while self.standing != Standing::Superseded {
                let (standing, replaces) = (self.standing, self.standing == Standing::Hidden);
                let earlier = if replaces { mem::take(&mut self.text) } else { Vec::new() };
                let end = self.end_with(replaces, [earlier, last.clone()].concat(), value.clone()).await?;
                while self.standing == standing {
                    match self.put(end.clone()).await? {
                        Put::Appended => return Ok(None),
                        Put::Passed => {}
                        Put::Ended(value) => return Ok(Some(value)),
                    }
                }
            }
            Ok(None)
        })
    }

    fn pause(&self) -> Duration {
        let home = &self.runtime.clouds[usize::from(self.runtime.definition.home)];
        PAUSES[usize::from(!matches!(home.provider.row().storage, Storage::Database))]
    }
}
