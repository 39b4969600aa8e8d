//! Goes back to steps that have failed. What has followed them runs again, and the other branches keep their results.
//!
//! This collects what is left as a redrive does, but ignores the outcomes of the named steps and of the fan-ins around them. Each
//! of those is read from the last run that has reached it (`source/timeline.rs`).

use std::{collections::BTreeMap, mem};

use futures_util::future::BoxFuture;

use super::{Plan, Planner};
use crate::{
    carryover::{
        RedriveError,
        source::timeline::{PastStep, Timeline, flatten},
    },
    codec::splice::listed,
    definition::WaitKind,
    error::{Fault, StoreError},
    recovery::{
        branches::{Reopened, branch_of, keep_only},
        redrive::{Branches, Discarded, Remainder, load_values, without_outcomes},
    },
    runtime::Runtime,
    store::runs::Run,
    waits::child::has_left_children,
    wire::{
        envelope::{Continuation, Term},
        wait::WaitFor,
    },
};

/// What a repair reports about going back.
#[derive(Clone, Default)]
pub(crate) struct Rewound {
    /// The operator's names that have matched a step.
    pub(crate) names: Vec<String>,
    /// The titles of the later steps with effects.
    pub(crate) repeats: Vec<String>,
    /// The titles of the later `at_most_once` calls whose outcomes are unknown.
    pub(super) unknown: Vec<String>,
}

/// Finds the way to the named steps.
struct Search<'t> {
    timeline: &'t Timeline<'t>,
    names: &'t [String],
    rewound: Rewound,
    /// The steps that have followed the named ones.
    later: Vec<&'t PastStep>,
    /// For each run: the named steps, and the fan-ins around them.
    discarded: BTreeMap<usize, Discarded>,
    /// For each run: the branches that are taken from it. The empty one stands for the whole.
    taken: BTreeMap<usize, Branches>,
}

/// The titles of the steps to which a run can go back.
pub(crate) async fn failed_steps(runtime: &Runtime, run: &Run) -> Result<Vec<String>, Fault> {
    let runs = runtime.home_rows().history(&run.actor.run).await?;
    Ok(Timeline::read(runtime, &runs).await?.failed())
}

impl<'a> Planner<'a> {
    /// What is left after going back, on this definition. `None` if the request names no step of this run.
    pub(super) fn rewind(
        self,
        old: &'a Run,
        term: &'a Term,
        children: &'a mut Vec<Plan>,
    ) -> BoxFuture<'a, Result<Option<(Continuation, Rewound)>, RedriveError>> {
        Box::pin(async move {
            let names = self.request.back_to;
            if names.is_empty() {
                return Ok(None);
            }

            let runs = self.runtime.home_rows().history(&old.actor.run).await?;
            let timeline = &Timeline::read(self.runtime, &runs).await?;
            let mut search = Search {
                timeline,
                names,
                rewound: Rewound::default(),
                later: Vec::new(),
                discarded: BTreeMap::new(),
                taken: BTreeMap::new(),
            };
            if !search.enter(&timeline.steps, &[], None).map_err(RedriveError::NoWayBack)? {
                return Ok(None);
            }

            search.rewound.unknown =
                self.unknown_calls().among(timeline, mem::take(&mut search.later)).await?;

            match self.assemble(&mut search, term, children).await {
                Err(RedriveError::Fault(Fault::Store(StoreError::Corrupt(_)))) => {
                    Err(RedriveError::NoWayBack(
                        "the large values of that step were deleted when the run migrated or was redriven"
                            .to_owned(),
                    ))
                }
                left => Ok(Some((left?, search.rewound))),
            }
        })
    }

    /// Reads each branch from its run. A later run has the fan-ins around the branches of an earlier one, so it comes first.
    async fn assemble(
        self,
        search: &mut Search<'_>,
        term: &Term,
        children: &mut Vec<Plan>,
    ) -> Result<Continuation, RedriveError> {
        let mut parts = Reopened::default();
        let mut may_end_otherwise = false;

        while let Some((run, branches)) = search.taken.pop_last() {
            let source = &search.timeline.sources[run];
            let discarded = search.discarded.remove(&run).unwrap_or_default();
            let Remainder { mut left, mut inherited, .. } =
                without_outcomes(source.reader(), source.run, discarded).await?;
            keep_only(&mut left, &[], &branches);
            search.taken.values().flatten().for_each(|earlier| _ = take(&mut left, earlier));
            load_values(source.reader(), &source.run.actor, &mut left).await?;

            let adopted = self.adopt_children(source, &mut left, term, children).await?;
            adopted.accepted?;
            may_end_otherwise |= adopted.has_cause_of_err || left.calls_or_sends();

            // A sibling that has failed begins again, in whichever run it did.
            inherited.retain(|branch| matches!(branch_of(&mut left, branch), Some(Continuation::Failed(_))));
            let reopening = self.reopen_if_possible(source.run, inherited, term, children).await?;

            let mut left = source.translate(left).await?;
            reopening.branches.put_into(&mut left);
            parts.0.extend(
                branches
                    .into_iter()
                    .filter_map(|branch| take(&mut left, &branch).map(|first| (branch, first))),
            );
        }

        let mut left = Continuation::Answer;
        parts.put_into(&mut left);
        if may_end_otherwise { Ok(left) } else { Err(RedriveError::OwnErr) }
    }
}

impl<'t> Search<'t> {
    /// Searches a branch whose fan-in counts as that of the run `around`. Returns whether it has a named step.
    fn enter(
        &mut self,
        steps: &'t [PastStep],
        branch: &[u32],
        around: Option<usize>,
    ) -> Result<bool, String> {
        let mut found = None;
        for (at, step) in steps.iter().enumerate() {
            if !self.visit(step, branch)? {
                continue;
            }
            if found.replace(at).is_some() {
                let named = flatten(steps).into_iter().filter(|step| self.names_of(step).next().is_some());
                let titles = listed(named.map(|step| self.timeline.title(step)));
                return Err(format!("several of these steps follow each other, so name fewer: {titles}"));
            }
        }

        let Some(at) = found else { return Ok(false) };
        if around != Some(steps[at].run) {
            self.taken.entry(steps[at].run).or_default().insert(branch.to_vec());
        }
        self.later.extend(flatten(&steps[at + 1..]));
        flatten(&steps[at + 1..]).into_iter().try_for_each(|later| self.repeat(later))?;
        Ok(true)
    }

    /// Discards the outcome of a step if it is named, or has a named one inside. Returns whether it has.
    fn visit(&mut self, step: &'t PastStep, branch: &[u32]) -> Result<bool, String> {
        let names = Vec::from_iter(self.names_of(step).cloned());
        // The outcome of a wait is in its first branch.
        let mut entered = Vec::from_iter(names.first().map(|_| 0));
        self.rewound.names.extend(names);

        for (&index, steps) in &step.branches {
            if self.enter(steps, &[branch, &[index]].concat(), Some(step.run))? {
                entered.push(index);
            }
        }

        for (&run, &node) in step.nodes.iter().filter(|_| !entered.is_empty()) {
            let place = (node, step.reached.path.clone());
            self.discarded.entry(run).or_default().entry(place).or_default().extend(&entered);
        }
        Ok(!entered.is_empty())
    }

    fn names_of(&self, step: &PastStep) -> impl Iterator<Item = &String> {
        let reader = self.timeline.reader_of(step);
        self.names.iter().filter(|name| step.reached.has_failed && step.as_step().is_named(reader, name))
    }

    /// Notes a step that will run again, or refuses one that cannot.
    fn repeat(&mut self, step: &PastStep) -> Result<(), String> {
        let reader = self.timeline.reader_of(step);
        let title = self.timeline.title(step);
        // Without a lock file, a child or a message is named by its node alone.
        let keeps_id = reader.definition.lock.is_none();

        let run = self.timeline.sources[step.run].run;
        let may_compensate =
            run.has_compensations() && reader.definition.wait_of(step.reached.node) == Some(WaitKind::Write);

        let has_effect = match step.reached.wait_for {
            Some(WaitFor::Message(_)) => {
                return Err(format!("the run has waited for a message since, at `{title}`"));
            }
            Some(WaitFor::Child(child)) if child.has_chosen_key => {
                return Err(format!("`{title}` has followed, and the key of that child is taken"));
            }
            Some(WaitFor::Child(_)) if step.reached.is_unanswered && has_left_children(reader, run) => {
                return Err(format!("the child of `{title}` may still run: `cancel` the run first"));
            }
            Some(wait) if (wait.is_external() || may_compensate) && keeps_id => {
                return Err(format!("`{title}` has followed, and cannot run again without a lock file"));
            }
            Some(wait) => wait.is_external() || may_compensate,
            None => reader.callee(step.reached.node).is_ok_and(|(node, _)| !node.pure),
        };
        if has_effect {
            self.rewound.repeats.push(title);
        }
        Ok(())
    }
}

fn take(left: &mut Continuation, branch: &[u32]) -> Option<Continuation> {
    branch_of(left, branch).map(|first| mem::replace(first, Continuation::Answer))
}
