//! Gives the result of a child that has ended, so that its parent continues without a redrive of it. That is the only way
//! past a child that its cleanup has undone, or that has expired.
//!
//! The plan [vacates](vacate) the wait, because only it knows that the child has ended. The editor then fills it.

use bytes::Bytes;

use super::{
    EditKind, Editor, Repair, part_of,
    records::StoredEdit,
    request::Edit,
    steps::{EditableStep, steps, titles},
};
use crate::{
    codec::{self, splice::Path},
    lang::child::ChildOutcome,
    runtime::Runtime,
    wire::{
        envelope::{Continuation, Failure, Fork, Value},
        wait::{WaitFor, Waiting},
    },
};

impl Repair {
    /// Whether it gives a result to this wait for a child.
    pub(crate) fn gives_to(&self, runtime: &Runtime, waiting: &Waiting) -> bool {
        let step = EditableStep::at(waiting.frame.join, waiting.path());
        self.edits.iter().any(|edit| edit.kind == EditKind::Give && step.is_named(runtime, &edit.name))
    }
}

/// Marks a wait for a child as one that needs a given result. No wait has a failure as its branch otherwise.
pub(crate) fn vacate(wait: &mut Fork) {
    let failure = Failure::new("the run", Vec::new(), "no result was given for a child".to_owned(), 1);
    wait.branches = vec![Continuation::Failed(failure)];
}

impl Editor<'_> {
    /// Fills all vacated waits that an edit names. `None` if it names none.
    pub(super) fn end_child(
        &self,
        edit: &Edit,
        left: &mut Continuation,
        given: &mut Vec<(Vec<u32>, Bytes)>,
    ) -> Result<Option<StoredEdit>, String> {
        let runtime = self.runtime;
        let mut named = self.vacated(left);
        named.retain(|step| edit.kind == EditKind::Give && step.is_named(runtime, &edit.name));

        let mut made = None;
        for step in &named {
            let title = if named.len() == 1 { step.title(runtime) } else { edit.name.clone() };
            let site = runtime.code.links.child_at(step.node).map_err(|fault| fault.to_string())?;
            let result = Path::default().set(&[], edit.value()?, &site.recode_result);
            let result = result.map_err(|why| format!("the result for `{title}` does not fit: {why}"))?;

            let Continuation::Fork(wait) = part_of(left, &step.branch) else {
                unreachable!("the step is a wait")
            };
            let outcome = codec::pack(&ChildOutcome::Returned(result.clone()));
            wait.branches = vec![Continuation::Return(Value::Inline(outcome))];

            given.push((step.branch.clone(), result.clone()));
            made = Some(StoredEdit::new(edit.kind, &title, title.clone(), [None, Some(result)]));
        }
        Ok(made)
    }

    /// Refuses a repair whose names have meant another wait in the run's own definition.
    pub(super) fn check_no_wait_is_vacant(&self, left: &mut Continuation) -> Result<(), String> {
        match &self.vacated(left)[..] {
            [] => Ok(()),
            vacant => Err(format!("give the result of {} too", titles(self.runtime, vacant))),
        }
    }

    fn vacated(&self, left: &mut Continuation) -> Vec<EditableStep<'static>> {
        let mut all =
            Vec::from_iter(steps(self.around, left).into_iter().map(EditableStep::without_variables));
        all.retain(|step| {
            let Continuation::Fork(fork) = part_of(left, &step.branch) else { return false };
            fork.wait_for().and_then(WaitFor::child).is_some()
                && matches!(fork.branches[..], [Continuation::Failed(_)])
        });
        all
    }
}
