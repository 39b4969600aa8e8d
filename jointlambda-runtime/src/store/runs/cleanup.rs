//! How far the cleanup of a run has come. Each stage is a slot of the run's row, so its first write counts.

use bytes::Bytes;

use super::{
    Run,
    state::{CLEANUP_AT, CLEANUP_STARTED, CLEANUP_WANTED, slot},
};
use crate::{
    backend::{Arrival, Row},
    codec,
    error::Fault,
    id::{Digest, RunId},
    runtime::Runtime,
    store::{compensations, rows::Rows},
    time::Timestamp,
    wire::record::Cleanup,
};

/// What the keys of cleanup runs begin with.
pub const CLEANUP_PREFIX: &str = "cleanup-";

/// The stages, in their order. A run can be skipped until it is `Wanted`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    NotStopped,
    /// No function of the run runs after this time.
    QuietAt(Timestamp),
    Skipped,
    /// It can no longer be skipped.
    Wanted,
    /// The cleanup run was created. It may be gone by now.
    Started,
}

impl Stage {
    pub(super) fn of(row: &Row) -> Result<Self, Fault> {
        Ok(match slot(row, CLEANUP_WANTED, "the cleanup of a run")? {
            // On a quorum, a row that replaces an expired one may still have that slot.
            Some(true) if row.slots.contains_key(&CLEANUP_STARTED) => Stage::Started,
            Some(true) => Stage::Wanted,
            Some(false) => Stage::Skipped,
            None => slot(row, CLEANUP_AT, "the time of a cleanup")?.map_or(Stage::NotStopped, Stage::QuietAt),
        })
    }
}

impl Run {
    /// Whether it, or a run that it continues, has a definition that adds compensations.
    pub(crate) fn has_compensations(&self) -> bool {
        self.note.cleanup.as_ref().is_some_and(|cleanup| cleanup.busy_ms.is_some())
    }

    /// Its cleanup, if it has one, and has ended without a value.
    pub(crate) fn due_cleanup(&self) -> Option<&Cleanup> {
        self.note.cleanup.as_deref().filter(|_| self.is_aborted())
    }

    /// Whether its cleanup run has yet to be started. For so long it stays in the run index.
    pub(crate) fn awaits_cleanup(&self) -> bool {
        self.due_cleanup().is_some() && !matches!(self.stage, Stage::Skipped | Stage::Started)
    }

    /// Whether it is a cleanup run that has ended without a value, and that no operator has redriven or given up since.
    pub(crate) fn is_failed_cleanup(&self) -> bool {
        self.note.aborted.is_some() && self.is_aborted() && !self.state.is_cancelled()
    }

    /// The key of its cleanup run. The runs before and after a move share their compensations, and both may fail.
    pub(crate) fn cleanup_key(&self) -> String {
        let redriven_as = self.note.cleanup.as_ref().and_then(|cleanup| cleanup.redriven_as);
        let first = redriven_as.unwrap_or(self.actor.origin());
        match self.has_compensations() {
            true => format!("{CLEANUP_PREFIX}{}", Digest::of(&first.bytes())),
            false => format!("{CLEANUP_PREFIX}{}", self.actor.of),
        }
    }
}

impl Runtime {
    /// What the row of a new run says about its cleanup. It may continue a run with the cleanup `before`.
    pub(crate) fn cleanup_of_new_run(&self, before: Option<&Cleanup>) -> Option<Box<Cleanup>> {
        let site = self.code.links.cleanup.as_ref()?;
        let busy_ms =
            site.has_compensations.then(|| self.busy_ms()).max(before.and_then(|before| before.busy_ms));
        Some(Box::new(Cleanup {
            of: self.definition.name.to_owned(),
            workflow: site.run.name.to_owned(),
            busy_ms,
            redriven_as: before.and_then(|before| before.redriven_as),
        }))
    }

    /// For how long a function of this workflow, or of a descendant, may run after the end of a run.
    pub(crate) fn busy_ms(&self) -> u64 {
        let descendants = self.options.descendants(self.code.links.children.iter());
        let definitions = descendants.iter().map(|child| child.definition).chain([self.definition]);

        definitions
            .flat_map(|definition| definition.functions)
            .map(|function| function.timeout_ms)
            .max()
            .unwrap_or(0)
    }

    /// Whether its runs may have a cleanup. A runtime that is made of a lock file cannot tell.
    pub(crate) fn may_have_cleanup(&self) -> bool {
        self.code.links.cleanup.is_some() || self.definition.lock.is_some() && self.code.locked.is_none()
    }
}

impl Rows<'_> {
    /// Whether a cleanup gets compensations of a run, or has got some. Until it has started, a late one may still be stored.
    pub(crate) async fn is_undone(self, run: &Run) -> Result<bool, Fault> {
        let Some(cleanup) = run.note.cleanup.as_ref().filter(|_| run.has_compensations()) else {
            return Ok(false);
        };
        // The run before a move may have failed, too, and then has started the same cleanup run.
        let is_skipped = run.stage == Stage::Skipped
            && self.run_row(&RunId::derive(&cleanup.workflow, &run.cleanup_key())).await?.is_none();
        Ok(!is_skipped && compensations::has_any(self.runtime, &run.actor).await?)
    }

    /// Takes the cleanup of a run to a stage, unless another process has decided that one. Returns the stage that counts, or
    /// `None` if the run is gone.
    pub(crate) async fn reach(self, run: &Run, stage: Stage) -> Result<Option<Stage>, Fault> {
        let (slot, value) = match stage {
            Stage::NotStopped => return Ok(Some(run.stage)),
            Stage::QuietAt(at) => (CLEANUP_AT, codec::pack_row(&at)),
            Stage::Skipped | Stage::Wanted => (CLEANUP_WANTED, codec::pack_row(&(stage == Stage::Wanted))),
            Stage::Started => (CLEANUP_STARTED, Bytes::new()),
        };
        let filled = self.fill(&run.actor, slot, Arrival::NEVER_FULL, value).await?;
        if filled.fresh && !filled.gone {
            return Ok(Some(stage));
        }
        Ok(self.run_of(&run.actor).await?.map(|run| run.stage))
    }
}
