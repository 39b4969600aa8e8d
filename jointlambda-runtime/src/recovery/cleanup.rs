//! Starts the cleanup of a run that has ended without a value. `docs/internals/lifecycle.md` says why each step is safe.
//!
//! Each step is a conditional write, and the run keeps its timer until the last one. So any number of processes may do this, or
//! repeat it. They may be of any workflow or version that has the same cleanup workflow.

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
