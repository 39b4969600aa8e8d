//! Reads the rows of a stream for a follower, and decides which run of a series comes next.
//!
//! If there are no further rows, the reader reads the run, and waits with `Table::watch`. PostgreSQL looks for the rows of all
//! waiters of a process in one statement, and the other tables poll each row.

use std::{collections::VecDeque, ops::ControlFlow, time::Duration};

use futures_util::future::BoxFuture;
use tokio::time::{Instant, timeout_at};

use super::{FollowError, Part};
use crate::{
    client::{
        Core, Status,
        messaging::{
            bookmark::{Bookmark, Source},
            followed::{Followed, Rank},
            search::{Loss, Search},
        },
    },
    error::Fault,
    id::RunId,
    store::{
        series::Member,
        streams::{Cursor, Pieces, StreamRows, page_after},
    },
};

/// How often a follower between two runs checks whether their series has been forgotten, and has begun anew.
const BETWEEN_RUNS: Duration = Duration::from_secs(600);

/// The same if the series may continue under another key than the next one: after a failover or a purge, or with a redrive.
const AFTER_TROUBLE: Duration = Duration::from_secs(5);

/// A follower waits anew for each part, so polls as frequent as those for a result would multiply its reads. With this factor, each
/// pause is as long as the wait so far.
const WAIT_COUNTS_TIMES: u32 = 10;

/// After this many runs without a part, another follower should not have to pass them again.
const FAR: u32 = 8;

/// Where a reader begins.
#[derive(Clone, Copy)]
pub(super) enum Start {
    /// Its key is that of a run.
    Index(u32),
    /// Its key is that of a series.
    NewestRun,
}

/// A follower without its type. Its chunks are JSON.
pub(super) struct Reader {
    core: Core,
    pub(super) stream: &'static str,
    pub(super) crosses_runs: bool,
    /// The table's count of restarts when it began to follow.
    first_restarts: u64,
    pub(super) run: Followed,
    pub(super) cursor: Cursor,
    pub(super) pieces: Pieces,
    /// The run of the cursor. After a loss, later runs are unknown even if it has read their keys.
    pub(super) known_until: Rank,
    /// It reads no row until this has ended. If that finds no other run, it continues with its own.
    pub(super) search: Option<Search>,
    /// At least how many runs it has passed since its last part.
    passed: u32,
    /// The last run that it has begun since then, or the end of a search that has found none.
    reached: Option<(String, Bookmark)>,
    /// The current run of the series when it last searched for the run after its own.
    pub(super) searched_until: Option<Member>,
    pub(super) ready: VecDeque<Part<String>>,
    /// How many rows the last read has brought.
    last_read: usize,
    /// Whether these were all that it has asked for.
    pub(super) is_behind: bool,
    pub(super) awaited: Awaited,
    /// When it last read a part, or else when it began.
    waits_since: Instant,
    /// That of the run when it was last read.
    pub(super) status: Option<Status>,
}

/// What would bring the next part.
pub(super) enum Awaited {
    /// Another read, because the last one has failed or was dropped.
    Read,
    /// A row, or the end of this run.
    RowOf(RunId),
    /// The next run of the series, or the time to look at the series again.
    Start(RunId, Instant),
    Nothing,
}

impl Reader {
    pub(super) fn of<'a>(
        core: &'a Core,
        key: &'a str,
        stream: &'a str,
        start: Start,
    ) -> BoxFuture<'a, Result<Self, FollowError>> {
        Box::pin(async move {
            let stream = declared(core, stream)?;
            let core = core.located().await?.into_owned();
            let first_restarts = core.rows().restarts();

            let (run, position) = match start {
                Start::Index(index) => (Followed::of(&core, key.to_owned()).await?, index),
                Start::NewestRun => (Followed::newest_of(&core, key).await?, 0),
            };
            let run = run.ok_or_else(|| FollowError::NoSuchRun(key.to_owned()))?;

            Ok(Reader {
                core,
                stream,
                crosses_runs: false,
                first_restarts,
                cursor: Cursor::at(run.rows(stream), position),
                pieces: Pieces::default(),
                known_until: run.rank,
                search: None,
                passed: 0,
                reached: None,
                searched_until: None,
                ready: VecDeque::new(),
                last_read: 0,
                is_behind: false,
                awaited: Awaited::RowOf(run.actor.run.clone()),
                waits_since: Instant::now(),
                status: None,
                run,
            })
        })
    }

    pub(super) fn rows(&self) -> StreamRows<'_> {
        self.run.rows(self.stream)
    }

    pub(super) fn is_on_its_way(&self) -> bool {
        matches!(self.awaited, Awaited::Read)
    }

    /// A short way that has ended is cheap to repeat, and so does not count.
    pub(super) fn progress(&self) -> Option<(String, Bookmark)> {
        let reached = self.reached.as_ref().filter(|_| self.passed >= FAR || self.is_on_its_way());
        self.search.as_ref().and_then(Search::progress).or_else(|| reached.cloned())
    }

    fn begin(&mut self, run: Followed) {
        self.cursor = Cursor::at(run.rows(self.stream), 0);
        self.known_until = run.rank;
        self.searched_until = None;
        self.passed = self.passed.saturating_add(1);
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

    /// Reads until a part is ready, or it is known what to wait for.
    pub(super) fn fill(&mut self) -> BoxFuture<'_, Result<(), Fault>> {
        Box::pin(async move {
            while self.ready.is_empty() {
                self.awaited = Awaited::Read;
                self.end_search().await?;

                let is_at_new_run =
                    self.passed > 0 && self.cursor.position() == 0 && self.searched_until.is_none();
                if self.crosses_runs && is_at_new_run {
                    self.reached = Some((self.run.key.clone(), Bookmark::before_all_of(self.known_until)));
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

    async fn end_search(&mut self) -> Result<(), Fault> {
        while let Some(search) = &mut self.search {
            let ControlFlow::Break(found) = search.step(&self.core).await? else {
                self.passed = FAR;
                continue;
            };

            let progress = search.progress();
            self.search = None;

            match found {
                Some(run) => self.begin(run),
                // The run at its end is gone too, so the reader is still at the one before the gap.
                None if self.searched_until.is_some() && progress.is_some() => self.reached = progress,
                None => {}
            }
        }
        Ok(())
    }

    /// Reads the next rows. Returns whether there are any, or it has begun again.
    pub(super) async fn read(&mut self) -> Result<bool, Fault> {
        let rows = self.run.rows(self.stream);
        let Some(updates) = rows.updates(&mut self.cursor, &mut self.pieces, self.last_read).await? else {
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
            self.waits_since = Instant::now();
            self.passed = 0;
            self.reached = None;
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

    pub(super) fn wait(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let waited = self.waits_since.elapsed() * WAIT_COUNTS_TIMES;

            match &self.awaited {
                // The table has restarted since the last read. No watch ends for that, so it must read again.
                _ if self.cursor.needs_check(self.rows()) => {}
                Awaited::RowOf(run) => {
                    self.run
                        .core
                        .rows()
                        .until_row_or_end(&self.rows().at(self.cursor.position()), run, waited)
                        .await
                }
                Awaited::Start(run, until) => {
                    _ = timeout_at(*until, self.core.rows().until_started(run, waited)).await
                }
                Awaited::Read | Awaited::Nothing => {}
            }
        })
    }
}

fn declared(core: &Core, stream: &str) -> Result<&'static str, FollowError> {
    let known = || core.runtime.code.links.streams.iter().map(|known| known.name);

    known().find(|known| *known == stream).ok_or_else(|| FollowError::NoSuchStream {
        stream: stream.to_owned(),
        known: known().map(str::to_owned).collect(),
    })
}
