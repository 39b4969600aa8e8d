//! Finds the `at_most_once` calls that a plan would make again although nobody knows their outcomes.

use futures_util::{StreamExt as _, TryStreamExt as _, future::BoxFuture, stream};

use super::Plan;
use crate::{
    backoff::CONCURRENCY,
    carryover::{
        RedriveError,
        source::timeline::{PastStep, Timeline, flatten},
    },
    edit::{
        EditKind, part_of,
        steps::{EditableStep, steps},
    },
    error::Fault,
    protocol::extensions::at_most_once::{self, Progress},
    recovery::redrive::Doubt,
    runtime::Runtime,
    waits::Gate,
    wire::{continuation::BEGUN_AT, envelope::Continuation},
};

/// Looks for such calls in the runs of one workflow.
#[derive(Clone, Copy)]
pub(super) struct UnknownCalls<'a> {
    pub(super) runtime: &'a Runtime,
    /// The names of the calls that the operator wants repeated.
    pub(super) accepted: &'a [String],
}

impl<'a> UnknownCalls<'a> {
    /// Lets the calls in some branches of `left` begin again, and returns the titles of those with unknown outcomes. An `at_most_once`
    /// call that has not begun keeps the row of its old run, because a late execution may still begin it there.
    pub(super) async fn reset(
        self,
        left: &mut Continuation,
        within: &[Vec<u32>],
    ) -> Result<Vec<String>, Fault> {
        let runtime = self.runtime;
        let is_within = |step: &EditableStep<'_>| within.iter().any(|branch| step.branch.starts_with(branch));
        let calls = steps(&[], left).into_iter().filter(|step| step.has_moved() && is_within(step));
        let calls = Vec::from_iter(calls.map(EditableStep::without_variables));

        let mut reads = Vec::new();
        for step in &calls {
            let row = match part_of(left, &step.branch) {
                Continuation::Call(call) if runtime.callee(call.node)?.1.at_most_once => {
                    call.carried(BEGUN_AT)
                }
                _ => None,
            };
            reads.push(async move {
                let Some(row) = row else { return Ok(None) };
                at_most_once::progress(runtime, &row).await.map(Some)
            });
        }
        let progress: Vec<_> = stream::iter(reads).buffered(CONCURRENCY).try_collect().await?;

        let mut unknown = Vec::new();
        for (step, progress) in calls.iter().zip(progress) {
            if progress == Some(Progress::Unknown) && !self.accepts(runtime, step) {
                unknown.push(step.title(runtime));
            }
            if let Continuation::Call(call) = part_of(left, &step.branch)
                && progress != Some(Progress::NotBegun)
            {
                call.vars.retain(|(index, _)| *index != BEGUN_AT);
            }
        }
        Ok(unknown)
    }

    /// Whether the workflow or one of its descendants has an `at_most_once` function.
    pub(super) fn are_possible(self) -> bool {
        let family = self.runtime.options.family_of(self.runtime.workflow());
        family.iter().flat_map(|one| one.definition.functions).any(|function| function.at_most_once)
    }

    /// The titles of such calls among some past steps, and in the children that those steps have started.
    pub(super) fn among(
        self,
        timeline: &'a Timeline<'a>,
        steps: Vec<&'a PastStep>,
    ) -> BoxFuture<'a, Result<Vec<String>, Fault>> {
        Box::pin(async move {
            if !self.are_possible() {
                return Ok(Vec::new());
            }

            let each = Vec::from_iter(steps.into_iter().map(|step| self.at(timeline, step)));
            stream::iter(each).buffered(CONCURRENCY).try_concat().await
        })
    }

    async fn at(self, timeline: &Timeline<'_>, step: &PastStep) -> Result<Vec<String>, Fault> {
        let reader = timeline.reader_of(step);

        match &step.reached.doubt {
            Some(Doubt::Call(row)) if !self.accepts(reader, &step.as_step()) => {
                let is_unknown = at_most_once::progress(reader, row).await? == Progress::Unknown;
                Ok(Vec::from_iter(is_unknown.then(|| timeline.title(step))))
            }
            Some(Doubt::Child(waiting)) => {
                // A release may have removed the child's workflow. Then nothing starts that child again.
                let site = reader.code.links.child_at(step.reached.node);
                let Ok(guest) = site.and_then(|site| self.runtime.guest_named(site.name)) else {
                    return Ok(Vec::new());
                };

                let gate = Gate { runtime: reader, actor: &timeline.sources[step.run].run.actor, waiting };
                let Some(child) = gate.child().await? else { return Ok(Vec::new()) };
                let runs = guest.home_rows().history(&child.actor.run).await?;
                let timeline = Timeline::read(&guest, &runs).await?;
                UnknownCalls { runtime: &guest, accepted: self.accepted }
                    .among(&timeline, flatten(&timeline.steps))
                    .await
            }
            Some(Doubt::Call(_)) | None => Ok(Vec::new()),
        }
    }

    fn accepts(self, reader: &Runtime, step: &EditableStep<'_>) -> bool {
        self.accepted.iter().any(|name| step.is_named(reader, name))
    }
}

impl Plan {
    /// Refuses the plan unless its edits give each of these calls a result. Edits that do not fit have a refusal of their own.
    pub(super) fn unless_repeating(self, mut calls: Vec<String>) -> Result<Self, RedriveError> {
        match &self.edited {
            Some(Err(_)) => calls.clear(),
            Some(Ok(edited)) => calls.retain(|title| {
                !edited.edits.iter().any(|edit| edit.kind == EditKind::Give && edit.name == *title)
            }),
            None => {}
        }

        if calls.is_empty() { Ok(self) } else { Err(RedriveError::UnknownOutcome { calls }) }
    }
}
