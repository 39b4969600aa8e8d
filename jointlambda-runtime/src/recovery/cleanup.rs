//! Starts the cleanup of a run that has ended without a value.
//!
//! Each step is a conditional write, and the run keeps its timer until the last one. So any number of processes may do this, or
//! repeat it. They may be of any workflow or version that has the same cleanup workflow.
//!
//! A note on the run row names the cleanup workflow and the longest timeout, and any end of such a run keeps its timer. After an
//! end with a value, the process reads the row, and takes the run out of the run index. After another end it tells the sweeper,
//! which does this:
//!
//! 1. It marks the run as cancelled, and stops the run's open parts and children.
//! 2. It writes the *quiet time* into a slot of the run row: now, plus the longest timeout.
//! 3. At that time it reads the log of compensations, and writes into another slot that the cleanup is wanted. `--skip-cleanup`
//!    writes the opposite there.
//! 4. It creates the cleanup run, whose key derives from the first incarnation.
//! 5. It records that in a third slot, and takes the run out of the run index.
//!
//! A workflow without compensations begins at 3. If the log is empty after 1, the quiet time is now.
//!
//! | Race or crash | Result |
//! |---|---|
//! | The run ends while a function makes a booking. | Its compensation is stored, and the quiet time waits for the function. |
//! | A queued call of the run or of a child arrives after the end. | The call reads the run row, and does not begin. |
//! | A compensation is stored after 3. | Its call never begins. |
//! | A late execution of the last call has a value. | It keeps the timer, and then reads which end counts. |
//! | A skip meets a sweeper. | The slot of 3 decides. |
//! | The cleanup run is purged, and the run is scanned again. | The slot of 5 is filled. |
//! | A run fails while it moves, and so does its successor. | Both have the same key for their cleanup. |
//! | A run with an empty log is redriven. | The client does all of the above, and then reads the log again. The new run names its own cleanup run. |
//! | The run's version has no workers. | Another version does the work. Without the definition it skips the walk of 1, and the children find the mark. |
//!
//! A compensation costs three writes and a read, like a message. Each call costs one more read for each run that may undo it, and
//! an end with a value costs one more read and write. A cleanup costs a walk, about ten requests, and its own run.

use std::borrow::Cow;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::recoverer::Recoverer;
use crate::{
    error::Fault,
    id::RunId,
    lang::cleanup::{AbortReason, Aborted, CleanupSite},
    protocol::{
        end,
        extensions::{
            children,
            delivery::{delayed, queued},
        },
        start,
    },
    runtime::{Runtime, actor::Actor},
    store::{
        compensations,
        payload::Values,
        runs::{Run, Stage},
    },
    time::Timestamp,
    wire::{
        envelope::{Ended, Task, Term, Value},
        note::Note,
        record::{AbortedRun, Cleanup},
    },
};

/// A run whose cleanup is due, and a runtime that can start it.
#[derive(Clone, Copy)]
pub(crate) struct CleanupStarter<'r> {
    runtime: &'r Runtime,
    site: &'static CleanupSite,
    run: &'r Run,
    cleanup: &'r Cleanup,
}

impl<'r> CleanupStarter<'r> {
    /// `None` if the run awaits no cleanup, or one of another workflow.
    pub(crate) fn of(runtime: &'r Runtime, run: &'r Run) -> Option<Self> {
        let (cleanup, site) = (run.due_cleanup()?, runtime.code.links.cleanup.as_ref()?);
        let starter = CleanupStarter { runtime, site, run, cleanup };
        (run.awaits_cleanup() && site.run.name == cleanup.workflow).then_some(starter)
    }

    /// Whether the runtime is one of the run's own workflow.
    pub(crate) fn is_of_its_workflow(self) -> bool {
        self.runtime.definition.name == self.cleanup.of
    }

    /// Makes all steps that are due, and sets the run's timer for the next one.
    pub(crate) fn advance(self, until: Option<Instant>) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let (rows, run) = (self.runtime.home_rows(), self.run);
            let mut stage = run.stage;
            loop {
                let next = match stage {
                    Stage::NotStopped if run.has_compensations() => match self.stop(until).await? {
                        Some(quiet_at) => Stage::QuietAt(quiet_at),
                        None => return rows.check_at(run, rows.soon()).await,
                    },
                    Stage::QuietAt(at) if at > rows.now() => return self.come_back_at(at).await,
                    // A cleanup that cannot start can still be skipped.
                    Stage::NotStopped | Stage::QuietAt(_) | Stage::Wanted => {
                        let input = self.input().await?;
                        match rows.reach(run, Stage::Wanted).await? {
                            Some(Stage::Wanted) => self.start(&input).await.map(|()| Stage::Started)?,
                            Some(decided) => break stage = decided,
                            None => return Ok(()),
                        }
                    }
                    Stage::Skipped | Stage::Started => break,
                };
                let Some(reached) = rows.reach(run, next).await? else { return Ok(()) };
                stage = reached;
            }
            if self.runtime.options.is_exported {
                return rows.check_at(run, rows.now()).await;
            }
            end::leave_index(self.runtime, &Run { stage, ..run.clone() }).await
        })
    }

    /// Stops the run's open parts and its children. Returns when their last function will have ended, or `None` if there is more
    /// to stop.
    async fn stop(self, until: Option<Instant>) -> Result<Option<Timestamp>, Fault> {
        let (CleanupStarter { runtime, run, .. }, rows) = (self, self.runtime.home_rows());
        // Children that no walk reaches find this mark themselves.
        if !run.state.is_cancelled() {
            rows.cancel_run(run).await?;
            rows.check_at(run, rows.soon()).await?;
        }
        if !runtime.owns(run) {
            queued::discard(runtime, run.record.deployment, &run.actor.run).await?;
        }
        if let Some(reader) = runtime.reader_of(run) {
            match Recoverer::of(&reader).close(run, until).await {
                Ok(true) => {}
                Err(fault) if fault.is_damage() || fault.is_of_the_code() => {}
                // After the deadline no call begins.
                _ if runtime.is_past(&run.record.term).await => {}
                closed => return closed.map(|_| None),
            }
        }
        // A compensation is stored before its call begins. So without one, nothing that has to be undone can be running.
        if !compensations::has_any(runtime, &run.actor).await? {
            return Ok(Some(rows.now()));
        }
        // A release may have changed the timeouts since the run began.
        let own_ms = self.is_of_its_workflow().then(|| runtime.busy_ms());
        Ok(Some(rows.now().saturating_add(self.cleanup.busy_ms.max(own_ms).unwrap_or(0))))
    }

    async fn come_back_at(self, at: Timestamp) -> Result<(), Fault> {
        let (CleanupStarter { runtime, run, .. }, rows) = (self, self.runtime.home_rows());
        rows.check_at(run, at).await?;
        // Where delayed events need no further service, the cleanup does not wait for a sweep.
        if runtime.owns(run)
            && runtime.cloud(runtime.definition.home)?.functions.wakes_waits_within().is_some()
        {
            delayed::send_at(runtime, &run.actor, Task::Attend, at).await;
        }
        Ok(())
    }

    async fn input(self) -> Result<Bytes, Fault> {
        let CleanupStarter { runtime, run, site, cleanup } = self;
        let compensations = if run.has_compensations() {
            compensations::all(runtime, &run.actor).await?
        } else {
            Ok(Vec::new())
        };
        let compensations = compensations.map_err(|refusal| Fault::Bound(refusal.to_string()))?;

        let (workflow, key) = (cleanup.of.clone(), run.record.key.clone());
        (site.input)(Aborted { workflow, key, reason: self.reason().await, compensations }).map_err(|why| {
            Fault::Bound(format!("a compensation {why}: start a worker of the version that has added it"))
        })
    }

    async fn reason(self) -> AbortReason {
        let mut ended = Cow::Borrowed(self.run.state.ended().expect("its cleanup is due"));
        // The cleanup does not wait for an object store that is down.
        if let Ended::Err(value) = &*ended
            && let Ok(bytes) = Values::of(self.runtime).fetch(&self.run.actor.of, value).await
        {
            ended = Cow::Owned(Ended::Err(Value::Inline(bytes)));
        }
        match ended.error_text(self.runtime.code.error_text) {
            Some(text) if matches!(*ended, Ended::Err(_)) => AbortReason::Err(text),
            Some(text) => AbortReason::Failed(text),
            None => AbortReason::Cancelled,
        }
    }

    /// Creates the cleanup run. One that exists counts, whatever its input is.
    async fn start(self, input: &Bytes) -> Result<(), Fault> {
        let CleanupStarter { runtime, run, site, cleanup } = self;
        let (guest, key, own) = (runtime.guest(site.run.node)?, run.cleanup_key(), &run.record.term.context);
        let id = RunId::derive(site.run.name, &key);
        let mut term = guest.term_from(guest.home_rows().start_time(&id));
        if site.run.has_context {
            term = Term { context: own.of_detached(&run.actor.of), ..term };
        }
        let aborted = AbortedRun { workflow: cleanup.of.clone(), key: run.record.key.clone() };
        let (actor, note) =
            (Actor::client_or_sweep(id, term), Note { aborted: Some(aborted.into()), ..Note::default() });
        // If its event is lost, the first check of the new run sends its calls.
        let since = run.ended_at().unwrap_or(actor.term.started_at);
        children::create_as_guest(
            (&guest, &site.run),
            &actor,
            (&key, input),
            None,
            note,
            since,
            start::Begin::Now,
        )
        .await
        .map(drop)
    }
}
