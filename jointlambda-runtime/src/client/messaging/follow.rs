//! Follows a stream of a run. A follower only reads, so it holds up no function.

use std::{collections::VecDeque, fmt, marker::PhantomData, time::Duration};

use futures_util::future::BoxFuture;
use serde::{Serialize, de::DeserializeOwned};
use thiserror::Error;
use tokio::time::{Instant, timeout_at};

use super::{
    bookmark::{Bookmark, Source},
    followed::{Followed, Rank},
    search::{Loss, Search},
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

        self.reader.search = None;
        self.reader.searched_until = None;
        self.reader.ready.clear();
        self.reader.awaited = Awaited::Read;
        self
    }

    /// Like [`after`](Self::after), for a bookmark that came with the key of another run of its series: one that is gone, or the
    /// end of a [search](Self::progress_of_search).
    #[doc(hidden)]
    #[must_use]
    pub fn after_other_run(mut self, key: &str, bookmark: Bookmark) -> Self {
        let Some(((series, other), (_, own))) = Member::of(key).zip(Member::of(&self.reader.run.key)) else {
            return self;
        };

        let search = match bookmark.source.filter(|_| other.has_generation_of(own)) {
            None => Search::between(series, other, own),
            Some(source) if bookmark.is_of_search() => {
                Search::resumed(series, own, source.run, bookmark.index)
            }
            Some(_) => return self.after(bookmark),
        };
        self.reader.search = Some(search);
        self
    }

    /// Whether it is looking for the next run of its series.
    #[doc(hidden)]
    pub fn is_searching(&self) -> bool {
        self.reader.search.is_some()
    }

    /// A key and a bookmark with which another follower need not repeat a long search. `None` once it has read a part again.
    #[doc(hidden)]
    pub fn progress_of_search(&self) -> Option<(String, Bookmark)> {
        match &self.reader.search {
            Some(search) => search.progress(),
            None => self.reader.found.clone(),
        }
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
        self.try_next_within(Duration::MAX).await
    }

    /// Like [`try_next`](Self::try_next), but it leaves a longer search for the next run unfinished.
    #[doc(hidden)]
    pub async fn try_next_within(&mut self, time: Duration) -> Result<Option<Part<T>>, FollowError> {
        let began = Instant::now();

        self.reader.fill().await?;
        while self.is_searching() && began.elapsed() < time {
            self.reader.fill().await?;
        }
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
        if self.reader.ready.is_empty() && self.reader.is_behind && !self.is_searching() {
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
    /// It reads no row until this has ended. If that finds no other run, it continues with its own.
    search: Option<Search>,
    /// The result of a long search, until it reads a part.
    found: Option<(String, Bookmark)>,
    /// The current run of the series when it last searched for the run after its own.
    searched_until: Option<Member>,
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
                search: None,
                found: None,
                searched_until: None,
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
        self.searched_until = None;
        self.run = run;
    }

    /// Begins again with this run, or with an earlier one whose number the series has used again.
    fn begin_again(&mut self, run: Followed, loss: Loss) {
        let known = self.known_until;
        let member = Member::of(&run.key).filter(|_| self.crosses_runs && run.rank.is_after(known));

        self.search = member.map(|(series, member)| Search::before(series, member, known, loss));
        self.begin(run);
    }

    /// Whether the table may have lost commits since it began to follow.
    fn loss(&self) -> Loss {
        if self.core.rows().restarts() == self.first_restarts { Loss::None } else { Loss::Possible }
    }

    /// Reads until a part is ready, it is known what to wait for, or a search needs another step.
    fn fill(&mut self) -> BoxFuture<'_, Result<(), Fault>> {
        Box::pin(async move {
            while self.ready.is_empty() {
                self.awaited = Awaited::Read;
                if !self.end_search().await? {
                    break;
                }
                if self.read().await? {
                    continue;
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
                if !self.read().await? && !self.go_to_next_run().await? {
                    break;
                }
            }
            Ok(())
        })
    }

    /// Takes one step of its search, if it has one. Returns whether that has ended.
    async fn end_search(&mut self) -> Result<bool, Fault> {
        let Some(search) = &mut self.search else { return Ok(true) };
        let Some(found) = search.step(&self.core).await?.break_value() else { return Ok(false) };

        self.found = search.result(found.as_ref().unwrap_or(&self.run));
        self.search = None;
        if let Some(run) = found {
            self.begin(run);
        }
        Ok(true)
    }

    /// Reads the next rows. Returns whether there are any, or it has begun again.
    async fn read(&mut self) -> Result<bool, Fault> {
        let Some(updates) = self.run.rows(self.stream).updates(&mut self.cursor, self.last_read).await?
        else {
            self.begin_again(self.run.clone(), Loss::Possible);
            return Ok(true);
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
            self.found = None;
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
        } else {
            // A series that has begun anew may have the same keys too.
            self.begin_again(found, self.loss());
        }
        Ok(true)
    }

    /// Returns whether the series has another run.
    async fn go_to_next_run(&mut self) -> Result<bool, Fault> {
        let Some((series, member)) = Member::of(&self.run.key).filter(|_| self.crosses_runs) else {
            self.awaited = Awaited::Nothing;
            return Ok(false);
        };

        let is_gone = self.status.is_none();
        let may_be_lost = is_gone && self.loss() == Loss::Possible;
        // With an old database, a series that begins anew has the same keys.
        let may_have_gone_back = may_be_lost || (is_gone && !self.core.runtime.old_tables.is_empty());

        if let Some(next) = Followed::of(&self.core, member.next().key(series)).await? {
            if may_have_gone_back {
                self.begin_again(next, self.loss())
            } else {
                self.begin(next)
            }
            return Ok(true);
        }

        // The next run may be purged, or the series may have begun anew. If a failover has lost this run, an earlier one is current.
        let may_be_redriven = !is_gone && self.status != Some(Status::Returned);
        let mut pause = if may_be_lost || may_be_redriven { AFTER_TROUBLE } else { BETWEEN_RUNS };

        match self.core.member_of(series).await? {
            Some(named) if named == member.next() => pause = AFTER_TROUBLE,
            Some(named) if named.is_after(member) => {
                let search = match may_have_gone_back && named.has_generation_of(member) {
                    true => Search::before(series, named, self.known_until, self.loss()),
                    false => Search::between(series, member, named),
                };

                let current = Followed::of(&self.core, named.key(series)).await?;
                if current.is_some() || self.searched_until != Some(named) {
                    self.search = Some(search);
                    self.searched_until = Some(named);
                    if let Some(current) = current {
                        self.begin(current);
                    }
                    return Ok(true);
                }
                pause = AFTER_TROUBLE;
            }
            Some(named) if is_gone => {
                if member.is_after(named)
                    && let Some(current) = Followed::of(&self.core, named.key(series)).await?
                {
                    self.begin_again(current, Loss::Possible);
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
