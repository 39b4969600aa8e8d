//! A repair on its way through a redrive or a move. It goes that way twice: first as a trial that writes nothing.

use std::sync::{Mutex, PoisonError};

use super::{Edited, Editor, Repair, records::StoredEdit};
use crate::{
    codec,
    id::Incarnation,
    runtime::{Runtime, actor::Actor},
    store::runs::Run,
    wire::{
        envelope::{Continuation, Ended, EventId},
        note::{Note, Repaired},
    },
};

/// The edits for the run that continues another.
pub(crate) struct Pending {
    repair: Repair,
    /// The run as the client has read it. No later one is edited.
    of: Incarnation,
    phase: Phase,
}

/// The run has changed since the trial, so that the record would be wrong.
pub(crate) struct Changed;

enum Phase {
    /// What the trial has found, once it has reached the run.
    Trial(Mutex<Option<Result<Edited, String>>>),
    /// The record is written, with this mark and these edits.
    Recorded(EventId, Vec<StoredEdit>),
}

impl Pending {
    pub(crate) fn trial(repair: &Repair, run: &Run) -> Self {
        Pending { repair: repair.clone(), of: run.actor.of, phase: Phase::Trial(Mutex::default()) }
    }

    pub(crate) fn recorded(&self, mark: EventId, edits: &[StoredEdit]) -> Self {
        Pending { repair: self.repair.clone(), of: self.of, phase: Phase::Recorded(mark, edits.to_vec()) }
    }

    pub(crate) fn is_trial(&self) -> bool {
        matches!(self.phase, Phase::Trial(_))
    }

    pub(crate) fn is_for(&self, run: &Run) -> bool {
        run.actor.of == self.of
    }

    /// The result of the trial. `None` if it has not reached the run.
    pub(crate) fn tried(&self) -> Option<Result<Edited, String>> {
        let Phase::Trial(tried) = &self.phase else { return None };
        tried.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Edits what the run of `actor` begins with, if that continues the repaired one, and marks its note.
    pub(crate) fn apply(
        &self,
        runtime: &Runtime,
        (old, actor): (&Run, &Actor),
        left: &mut Continuation,
        note: &mut Note,
    ) -> Result<(), Changed> {
        if !self.is_for(old) {
            return Ok(());
        }
        let failure = if let Some(Ended::Failed(failure)) = old.state.ended() { Some(failure) } else { None };
        let edited = Editor { runtime, repair: &self.repair, actor, around: &[], failure }.apply(left);
        match &self.phase {
            Phase::Trial(tried) => *tried.lock().unwrap_or_else(PoisonError::into_inner) = Some(edited),
            Phase::Recorded(mark, edits) => {
                // The values of a step never change. Their JSON may, if they have a hash map.
                let place = |edit: &StoredEdit| (edit.kind, edit.name.clone(), edit.step.clone());
                let is_recorded =
                    |edited: &Edited| edited.edits.iter().map(place).eq(edits.iter().map(place));
                note.repaired = Some(edited.ok().filter(is_recorded).ok_or(Changed)?.note(*mark));
            }
        }
        Ok(())
    }
}

impl Edited {
    /// What the row of the new run says about its repair.
    pub(crate) fn note(&self, mark: EventId) -> Box<Repaired> {
        let given = self.given.iter().filter(|(_, result)| !codec::is_err(result));
        Box::new(Repaired { mark, given: given.map(|(branch, _)| branch.clone()).collect() })
    }
}
