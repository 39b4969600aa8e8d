//! Follows a stream of a run. A follower only reads, so it holds up no function.

use std::{collections::VecDeque, fmt, marker::PhantomData, time::Duration};

use futures_util::future::BoxFuture;
use serde::{Serialize, de::DeserializeOwned};
use thiserror::Error;
use tokio::time::{Instant, timeout_at};

use super::{
    bookmark::{Bookmark, Source},
    followed::{Followed, Rank},
};
use crate::client::{Client, Core, Status};
use crate::{
    error::Fault,
    id::RunId,
    lang::{machine::Travel, stream::Stream},
    store::{
        series::Member,
        streams::{Cursor, StreamRows, page_after},
    },
};

/// How often a follower between two runs checks whether their series has been forgotten, and has begun anew.
const BETWEEN_RUNS: Duration = Duration::from_secs(600);

/// The same if the series may continue under another key than the next one: after a failover or a purge, or with a redrive.
const AFTER_TROUBLE: Duration = Duration::from_secs(5);

/// What has happened in a stream. Keep a text for each `call`. Clear it if `replaces` is set, and then append the `chunks`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Part<T> {
    /// The key of the run.
    pub key: String,
    /// Its place in the run's stream, from 0. At 0, forget any texts that you have of this run, and of later runs of its series.
    pub index: u32,
    /// To continue later, follow [`after`](Follower::after) it.
    pub bookmark: Bookmark,
    /// The [id](crate::current::CurrentCall::id) of the call that has written it.
    pub call: String,
    /// Whether the earlier chunks of this call no longer count.
    pub replaces: bool,
    /// The new chunks. There may be none.
    pub chunks: Vec<T>,
    /// Whether the call has its value, and its text is complete.
    pub done: bool,
}

/// The reason why a stream cannot be followed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum FollowError {
    /// No run has this key.
    #[error("there is no run with the key `{}`", .0.escape_debug())]
    NoSuchRun(String),
    /// The workflow does not declare this stream.
    #[error("the workflow has no stream `{}`: {}", .stream.escape_debug(), options(.known))]
    NoSuchStream {
        /// The name that was given.
        stream: String,
        /// The streams that the workflow has.
        known: Vec<String>,
    },
    /// Another version has written chunks of another type. The follower can continue after this part.
    #[error("the part {index} of the stream has chunks of another type: {why}")]
    OtherType {
        /// The index of the part.
        index: u32,
        /// The error of serde.
        why: String,
    },
    /// The stores failed. The follower can try again.
    #[error(transparent)]
    Fault(#[from] Fault),
}

fn options(known: &[String]) -> String {
    if known.is_empty() {
        "it declares none".to_owned()
    } else {
        format!("name one of `{}`", known.join("`, `"))
    }
}

/// Reads the [parts](Part) of a stream in order: see [`Client::follow`]. If a failover loses parts that it has read, it reads its run again.
pub struct Follower<T> {
    reader: Reader,
    of: PhantomData<fn() -> T>,
}

impl<W> Client<W> {
    /// Follows a stream of the run that `key` names, from the part with the index `from`. The stream lasts through redrives and
    /// moves, and is kept as long as its run. To continue where an earlier follower has stopped, use [`Follower::after`].
    ///
    /// # Errors
    /// See [`FollowError`].
    pub async fn follow<T: Travel>(
        &self,
        key: &str,
        stream: &Stream<T>,
        from: u32,
    ) -> Result<Follower<T>, FollowError> {
        self.follow_named(key, stream.name(), from).await
    }

    /// Like [`follow`](Self::follow), with the name of a stream. `T` may be any type that reads its JSON.
    ///
    /// # Errors
    /// See [`FollowError`].
    pub async fn follow_named<T: DeserializeOwned>(
        &self,
        key: &str,
        stream: &str,
        from: u32,
    ) -> Result<Follower<T>, FollowError> {
        Ok(Follower { reader: Reader::of(&self.core, key, stream, from).await?, of: PhantomData })
    }
}

impl<T: DeserializeOwned> Follower<T> {
    /// Continues with the next run of the [series](Client::series) when a run has ended, and so never ends.
    #[must_use]
    pub fn across_runs(mut self) -> Self {
        self.reader.crosses_runs = true;
        self
    }

    /// Continues after the part with this bookmark. If the stream no longer has that part, the follower begins at the index 0.
    /// [Across runs](Self::across_runs), it first goes back to the run of that part, or to the last run before it that the database has kept.
    #[must_use]
    pub fn after(mut self, bookmark: Bookmark) -> Self {
        let Bookmark { index, source } = bookmark;
        self.reader.cursor = Cursor::after(index, source.map(|source| source.writer));
        self.reader.known_until = source.map_or(self.reader.run.rank, |source| source.run);

        self.reader.ready.clear();
        self.reader.awaited = Awaited::Read;
        self
    }

    /// Goes back to the oldest run of its series after the one with this key, which is gone.
    #[doc(hidden)]
    pub async fn back_to_run_after(&mut self, key: &str) -> Result<(), FollowError> {
        let reader = &mut self.reader;
        if let Some(((series, gone), (_, own))) = Member::of(key).zip(Member::of(&reader.run.key))
            && let Some(oldest) = Followed::oldest_after(&reader.core, series, gone, own).await?
        {
            reader.begin(oldest);
        }
        Ok(())
    }

    /// Waits for the next part. `None` when the run has ended, and all parts were read. It is safe to drop this future.
    ///
    /// # Errors
    /// See [`FollowError`].
    pub async fn next(&mut self) -> Result<Option<Part<T>>, FollowError> {
        match self.try_next().await? {
            None => self.wait_and_next().await,
            part => Ok(part),
        }
    }

    /// The next part, if it is there.
    ///
    /// # Errors
    /// See [`FollowError`].
    pub async fn try_next(&mut self) -> Result<Option<Part<T>>, FollowError> {
        self.reader.fill().await?;
        self.buffered()
    }

    /// Like [`next`](Self::next), if the last read has found nothing.
    #[doc(hidden)]
    pub async fn wait_and_next(&mut self) -> Result<Option<Part<T>>, FollowError> {
        while self.reader.ready.is_empty() && !self.has_ended() {
            self.reader.wait().await;
            self.reader.fill().await?;
        }
        self.buffered()
    }

    /// The next part, if it has been read already, or the last read has not reached the end. So a follower that is up to date reads nothing.
    #[doc(hidden)]
    pub async fn catch_up(&mut self) -> Result<Option<Part<T>>, FollowError> {
        if self.reader.ready.is_empty() && self.reader.is_behind {
            // The caller keeps the parts that it has, and the next read fails in its place.
            _ = self.reader.read().await;
        }
        self.buffered()
    }

    /// The next part, if it has been read already.
    #[doc(hidden)]
    pub fn buffered(&mut self) -> Result<Option<Part<T>>, FollowError> {
        let Some(Part { key, index, bookmark, call, replaces, chunks, done }) = self.reader.ready.pop_front()
        else {
            return Ok(None);
        };
        let chunks: Result<_, _> = chunks.iter().map(|chunk| serde_json::from_str(chunk)).collect();
        let chunks = chunks.map_err(|why| FollowError::OtherType { index, why: why.to_string() })?;
        Ok(Some(Part { key, index, bookmark, call, replaces, chunks, done }))
    }

    /// Whether the last read has found that no part will follow, unless the run is redriven.
    pub fn has_ended(&self) -> bool {
        matches!(self.reader.awaited, Awaited::Nothing)
    }

    /// How the run has ended, once [`has_ended`](Self::has_ended) says so. `None` also if it is no longer stored.
    pub fn status(&self) -> Option<&Status> {
        self.reader.status.as_ref().filter(|_| self.has_ended())
    }

    /// Skips all parts but the last few. Returns how many it has skipped.
    #[doc(hidden)]
    pub async fn keep_last(&mut self, parts: u32) -> Result<u32, FollowError> {
        let skipped = self.reader.rows().len().await?.saturating_sub(parts);
        self.reader.cursor.skip_to(skipped);
        Ok(skipped)
    }
}

impl<T> fmt::Debug for Follower<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Reader { stream, run, cursor, .. } = &self.reader;
        f.debug_struct("Follower")
            .field("stream", stream)
            .field("key", &run.key)
            .field("position", &cursor.position())
            .finish()
    }
}

/// A follower without its type. Its chunks are JSON.
struct Reader {
    core: Core,
    stream: &'static str,
    crosses_runs: bool,
    /// The table's count of restarts when it began to follow.
    first_restarts: u64,
    run: Followed,
    cursor: Cursor,
    /// The run of the cursor. After a loss, later runs are unknown even if it has read their keys.
    known_until: Rank,
    ready: VecDeque<Part<String>>,
    /// How many rows the last read has brought.
    last_read: usize,
    /// Whether these were all that it has asked for.
    is_behind: bool,
    awaited: Awaited,
    /// That of the run when it was last read.
    status: Option<Status>,
}

/// What would bring the next part.
enum Awaited {
    /// Another read, because the last one has failed or was dropped.
    Read,
    /// A row, or the end of this run.
    RowOf(RunId),
    /// The next run of the series, or the time to look at the series again.
    Start(RunId, Instant),
    Nothing,
}

impl Reader {
    fn of<'a>(
        core: &'a Core,
        key: &'a str,
        stream: &'a str,
        position: u32,
    ) -> BoxFuture<'a, Result<Self, FollowError>> {
        Box::pin(async move {
            let known = || core.runtime.code.links.streams.iter().map(|known| known.name);
            let stream = known().find(|known| *known == stream).ok_or_else(|| FollowError::NoSuchStream {
                stream: stream.to_owned(),
                known: known().map(str::to_owned).collect(),
            })?;
            let core = core.located().await?.into_owned();
            let first_restarts = core.rows().restarts();
            let run = Followed::of(&core, key.to_owned()).await?;
            let run = run.ok_or_else(|| FollowError::NoSuchRun(key.to_owned()))?;
            let (ready, awaited) = (VecDeque::new(), Awaited::RowOf(run.actor.run.clone()));
            let cursor = Cursor::at(run.rows(stream), position);
            Ok(Reader {
                core,
                stream,
                crosses_runs: false,
                first_restarts,
                known_until: run.rank,
                run,
                cursor,
                ready,
                last_read: 0,
                is_behind: false,
                awaited,
                status: None,
            })
        })
    }

    fn rows(&self) -> StreamRows<'_> {
        self.run.rows(self.stream)
    }

    fn begin(&mut self, run: Followed) {
        self.cursor = Cursor::at(run.rows(self.stream), 0);
        self.known_until = run.rank;
        self.run = run;
    }

    /// Begins again after a loss. That may also have taken the end of an earlier run, which has then written other parts.
    async fn begin_again(&mut self, mut run: Followed) -> Result<(), Fault> {
        if self.crosses_runs {
            run = run.back_to(&self.core, self.known_until).await?;
        }
        self.begin(run);
        Ok(())
    }

    /// Whether the table may have lost commits since it began to follow.
    fn has_seen_restart(&self) -> bool {
        self.core.rows().restarts() != self.first_restarts
    }

    /// Reads until a part is ready, or it is known what to wait for.
    fn fill(&mut self) -> BoxFuture<'_, Result<(), Fault>> {
        Box::pin(async move {
            while self.ready.is_empty() {
                self.awaited = Awaited::Read;
                if self.read().await? {
                    break;
                }

                let Followed { core, actor, .. } = &self.run;
                let run =
                    core.rows().latest(&actor.run).await?.filter(|run| run.actor.origin() == actor.origin());
                if run.is_none() && self.find_run_again().await? {
                    continue;
                }
                self.status = run.as_ref().map(Status::of);

                if let Some(open) = run.filter(|run| !run.has_ended()) {
                    self.awaited = Awaited::RowOf(open.actor.run);
                    break;
                }
                // It may have written since the read above.
                if self.read().await? || !self.go_to_next_run().await? {
                    break;
                }
            }
            Ok(())
        })
    }

    /// Reads the next rows. Returns whether there are any.
    async fn read(&mut self) -> Result<bool, Fault> {
        let updates = loop {
            match self.run.rows(self.stream).updates(&mut self.cursor, self.last_read).await? {
                Some(updates) => break updates,
                None => self.begin_again(self.run.clone()).await?,
            }
        };

        self.is_behind = updates.len() as u32 == page_after(self.last_read);
        self.last_read = updates.len();
        for update in updates {
            let source = Source { writer: update.writer, run: self.known_until };
            self.ready.push_back(Part {
                key: self.run.key.clone(),
                index: update.index,
                bookmark: Bookmark { index: update.index, source: Some(source) },
                call: update.call,
                replaces: update.replaces,
                chunks: update.chunks,
                done: update.done,
            });
            self.awaited = Awaited::RowOf(self.run.actor.run.clone());
        }
        Ok(self.last_read > 0)
    }

    /// Looks for a missing run by its key. A failover may have lost only its move, and a series starts a lost run again.
    async fn find_run_again(&mut self) -> Result<bool, Fault> {
        let Some(found) = Followed::of(&self.core, self.run.key.clone()).await? else { return Ok(false) };

        if found.actor.origin() == self.run.actor.origin() {
            self.run = found;
        } else if !self.crosses_runs || Member::of(&found.key).is_none() {
            return Ok(false);
        } else if self.has_seen_restart() {
            self.begin_again(found).await?;
        } else {
            // A series that has begun anew may have the same keys.
            let first = found.back_to_first_after(&self.core, self.known_until).await?;
            self.begin(first);
        }
        Ok(true)
    }

    /// Returns whether the series has another run.
    async fn go_to_next_run(&mut self) -> Result<bool, Fault> {
        let Some((series, member)) = Member::of(&self.run.key).filter(|_| self.crosses_runs) else {
            self.awaited = Awaited::Nothing;
            return Ok(false);
        };
        if let Some(next) = Followed::of(&self.core, member.next().key(series)).await? {
            self.begin(next);
            return Ok(true);
        }

        // The next run may be purged, or the series may have begun anew. If a failover has lost this run, an earlier one is current.
        let is_gone = self.status.is_none();
        let may_be_lost = is_gone && self.has_seen_restart();
        let may_be_redriven = !is_gone && self.status != Some(Status::Returned);
        let mut pause = if may_be_lost || may_be_redriven { AFTER_TROUBLE } else { BETWEEN_RUNS };

        match self.core.member_of(series).await? {
            Some(named) if named.is_after(member) => {
                if let Some(next) = Followed::oldest_after(&self.core, series, member, named).await? {
                    self.begin(next);
                    return Ok(true);
                }
                pause = AFTER_TROUBLE;
            }
            Some(named) if is_gone => {
                if member.is_after(named)
                    && let Some(current) = Followed::of(&self.core, named.key(series)).await?
                {
                    self.begin_again(current).await?;
                    return Ok(true);
                }
                pause = AFTER_TROUBLE;
            }
            _ => {}
        }

        let next = self.core.run_id(&member.next().key(series));
        self.awaited = Awaited::Start(next, Instant::now() + pause);
        Ok(false)
    }

    fn wait(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            match &self.awaited {
                // The table has restarted since the last read. No watch ends for that, so it must read again.
                _ if self.cursor.needs_check(self.rows()) => {}
                Awaited::RowOf(run) => {
                    self.run.core.rows().until_row_or_end(&self.rows().at(self.cursor.position()), run).await
                }
                Awaited::Start(run, until) => {
                    _ = timeout_at(*until, self.core.rows().until_started(run)).await
                }
                Awaited::Read | Awaited::Nothing => {}
            }
        })
    }
}
