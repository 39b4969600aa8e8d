//! Follows a stream of a run. A follower only reads, so it holds up no function.

mod reader;

use std::{fmt, marker::PhantomData};

use serde::{Serialize, de::DeserializeOwned};
use thiserror::Error;

use self::reader::{Awaited, Reader, Start};
use super::{bookmark::Bookmark, search::Search};
use crate::{
    client::{Client, Status},
    error::Fault,
    lang::{machine::Travel, stream::Stream},
    store::{series::Member, streams::Cursor},
};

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
    /// On PostgreSQL, followers are woken by `NOTIFY`. Each process also polls 16 times a second, with one query for all its
    /// followers.
    ///
    /// A run that has expired or was purged gives `FollowError::NoSuchRun`. If your bookmark is from such a run of a series,
    /// follow the run that `Series::current` returns, with `after(bookmark)` and `across_runs()`. The follower then continues
    /// with the next run after the bookmark that is still stored.
    ///
    /// If a restore of the database has lost parts that the follower has read, the follower reads the stream again from index 0.
    /// If the whole run is lost, the stream ends, and a follower of a series continues with the run that is now current. A saved
    /// index may then name other data, so begin again at 0.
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
        Ok(Follower {
            reader: Reader::of(&self.core, key, stream, Start::Index(from)).await?,
            of: PhantomData,
        })
    }

    /// Follows a series after a bookmark that came with the key of one of its runs. Any of them may be gone.
    #[doc(hidden)]
    pub async fn follow_series_after<T: DeserializeOwned>(
        &self,
        series: &str,
        stream: &str,
        (key, bookmark): (&str, Bookmark),
    ) -> Result<Follower<T>, FollowError> {
        if !bookmark.is_of_search() {
            match self.follow_named(key, stream, 0).await {
                Err(FollowError::NoSuchRun(_)) => {}
                own => return Ok(own?.across_runs().after(bookmark)),
            }
        }

        let reader = Reader::of(&self.core, series, stream, Start::NewestRun).await?;
        Ok(Follower { reader, of: PhantomData }.across_runs().after_other_run(key, bookmark))
    }
}

impl<T: DeserializeOwned> Follower<T> {
    /// Continues with the next run of the [series](Client::series) when a run has ended, and so never ends.
    ///
    /// The follower skips runs that have expired or were purged, and misses no run that is still stored. Each skipped run costs
    /// one read, in batches of 100. If a failover has lost the run that the follower was reading, the follower goes back to the
    /// last run that the database still has. If the series expires or is purged, and then starts again, the follower finds the
    /// new run within 10 minutes.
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
    /// end of a search.
    fn after_other_run(mut self, key: &str, bookmark: Bookmark) -> Self {
        let Some(((series, other), (_, own))) = Member::of(key).zip(Member::of(&self.reader.run.key)) else {
            return self;
        };

        let search = match bookmark.source.filter(|_| other.has_generation_of(own)) {
            None => Search::between(series, other, own),
            Some(source) if bookmark.is_of_search() => {
                Search::resumed(series, own, source.run, bookmark.index)
            }
            Some(_) if other == own && bookmark.is_before_all() => return self,
            Some(_) => return self.after(bookmark),
        };
        self.reader.search = Some(search);
        self
    }

    /// Whether its last read has failed or was dropped, so that it does not know if a part is there.
    #[doc(hidden)]
    pub fn is_on_its_way(&self) -> bool {
        self.reader.is_on_its_way()
    }

    /// A key and a bookmark with which another follower need not pass the same runs. `None` once it has read a part again.
    #[doc(hidden)]
    pub fn progress(&self) -> Option<(String, Bookmark)> {
        self.reader.progress()
    }

    /// How many rows of a large part it has read, while it lacks others.
    #[doc(hidden)]
    pub fn pieces_read(&self) -> usize {
        self.reader.pieces.count()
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

    /// The next part, if it is there. It is safe to drop this future.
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
        if self.reader.ready.is_empty() && self.reader.is_behind && self.reader.search.is_none() {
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
