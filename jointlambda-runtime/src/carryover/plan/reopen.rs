//! Reopens the branches whose failure or `Err` has ended a run, if they had ended before a move or a redrive. The run began with
//! only their values, and the rows of the earlier run say which calls returned those.
//!
//! The note of a repaired run names the branches with a given result, and the search leaves those out. A release that does not
//! know this note would make their calls.

use std::mem;

use futures_util::{TryStreamExt as _, future::BoxFuture};

use super::{Plan, Planner};
use crate::{
    carryover::{RedriveError, source::Source},
    error::{Fault, StoreError},
    recovery::{
        branches::{self, Reopened, branch_of, is_open, keep_only},
        redrive::{Branches, Remainder, load_values, without_values},
    },
    runtime::Runtime,
    store::runs::{MAX_REDRIVES, Run, Status},
    wire::envelope::{Continuation, Term},
};

/// What has come of the search for branches.
#[derive(Default)]
pub(super) struct Reopening {
    pub(super) branches: Reopened,
    /// Whether a branch keeps its `Err` only because its large values or its child have expired.
    pub(super) has_expired: bool,
}

/// The branches that a failure or an `Err` has ended, and in which nothing still runs. Some that ended in an earlier run
/// may have nothing to repeat.
pub(crate) async fn failed_branches(reader: &Runtime, run: &Run) -> Result<Branches, Fault> {
    let mut now = without_values(reader, run, false, &Branches::new()).await?;
    let mut ended = branches::ended(&now.left, &[]);
    ended.retain(|branch| branch_of(&mut now.left, branch).is_some_and(|end| end.may_be_err()));

    let mut again = if ended.is_empty() { now } else { without_values(reader, run, false, &ended).await? };
    let has_any = |of: &Branches, branch: &[u32]| of.iter().any(|inside| inside.starts_with(branch));
    ended.retain(|branch| {
        run.record.term.origin.is_some() && has_any(&again.inherited, branch)
            || branch_of(&mut again.left, branch).is_some_and(|first| is_open(first))
    });

    ended.append(&mut again.failed);
    ended.retain(|branch| !has_any(&again.unsettled, branch));
    Ok(ended)
}

impl<'a> Planner<'a> {
    /// Follows the `inherited` branches of a run back through its earlier runs, and adds the plans of their children. For an
    /// open run it begins with that one. A branch keeps its `Err` if its run cannot be read any more.
    pub(super) fn reopen(
        self,
        run: &'a Run,
        mut inherited: Branches,
        term: &'a Term,
        children: &'a mut Vec<Plan>,
    ) -> BoxFuture<'a, Result<Reopening, RedriveError>> {
        Box::pin(async move {
            if !run.is_open() {
                without_given(&mut inherited, run);
            }
            if inherited.is_empty() || run.record.term.origin.is_none() && !run.is_open() {
                return Ok(Reopening::default());
            }

            let mut runs = runs_up_to(self.runtime, run).await?;
            runs.pop_if(|_| !run.is_open());
            self.reopen_among(&runs, inherited, term, children).await
        })
    }

    /// Like [`reopen`](Self::reopen), where another branch can still win. Branches that cannot move then stay failed.
    pub(super) async fn reopen_if_possible(
        self,
        run: &Run,
        inherited: Branches,
        term: &Term,
        children: &mut Vec<Plan>,
    ) -> Result<Reopening, RedriveError> {
        let mut plans = Vec::new();
        match self.reopen(run, inherited, term, &mut plans).await {
            Ok(reopening) => {
                children.append(&mut plans);
                Ok(reopening)
            }
            Err(error @ (RedriveError::Fault(_) | RedriveError::Busy)) => Err(error),
            Err(_) => Ok(Reopening::default()),
        }
    }

    /// What a later redrive may need of a run that has ended: the children of its failed branches, and the runs of its key.
    /// The first of these comes last, so that after a crash the next plan extends all of them again.
    pub(super) async fn needed_later(self, source: &Source<'_>, term: &Term) -> Result<Vec<Run>, Fault> {
        let runs = runs_up_to(self.runtime, source.run).await?;
        let failed = failed_branches(source.reader(), source.run).await?;

        // A branch that cannot begin again needs nothing.
        let ahead = Planner { is_looking_ahead: true, is_hypothetical: true, repair: None, ..self };
        let mut plans = Vec::new();
        if !failed.is_empty()
            && let Err(RedriveError::Fault(fault)) = ahead.reopen_among(&runs, failed, term, &mut plans).await
        {
            return Err(fault);
        }

        let mut needed = Vec::new();
        while let Some(plan) = plans.pop() {
            plans.extend(plan.children);
            // An open run would still write rows with the earlier expiry.
            if plan.old.has_ended() {
                needed.extend(plan.extended);
            }
        }
        needed.extend(runs.into_iter().rev());
        Ok(needed)
    }

    /// Reopens branches in the runs in which they ended. The newest run is the last.
    fn reopen_among<'s>(
        self,
        runs: &'s [Run],
        mut wanted: Branches,
        term: &'s Term,
        children: &'s mut Vec<Plan>,
    ) -> BoxFuture<'s, Result<Reopening, RedriveError>>
    where
        'a: 's,
    {
        Box::pin(async move {
            let mut reopening = Reopening::default();
            for old in runs.iter().rev() {
                let Ok(source) = Source::new(self.runtime, old) else { break };
                match self.reopen_in(&source, &wanted, term, &mut reopening.branches, children).await {
                    Ok(further) if further.is_empty() => break,
                    Ok(further) => wanted = further,
                    Err(RedriveError::Fault(Fault::Store(StoreError::Corrupt(_)))) => {
                        reopening.has_expired = source.has_outlived_its_values();
                        break;
                    }
                    Err(RedriveError::TooLate) => {
                        reopening.has_expired = true;
                        break;
                    }
                    Err(error) => return Err(error),
                }
            }
            Ok(reopening)
        })
    }

    /// Reopens those of the `wanted` branches that ended in one run. Returns the branches that ended still earlier.
    async fn reopen_in(
        self,
        source: &Source<'_>,
        wanted: &Branches,
        term: &Term,
        reopened: &mut Reopened,
        children: &mut Vec<Plan>,
    ) -> Result<Branches, RedriveError> {
        let old = source.run;
        let Remainder { mut left, mut inherited, .. } =
            without_values(source.reader(), old, Status::of(old) == Status::Err, wanted).await?;
        inherited.retain(|branch| (1..=branch.len()).any(|length| wanted.contains(&branch[..length])));
        without_given(&mut inherited, old);

        let mut found = wanted.clone();
        found.retain(|branch| branch_of(&mut left, branch).is_some_and(|first| is_open(first)));
        if found.is_empty() {
            return Ok(inherited);
        }

        keep_only(&mut left, &[], &found);
        load_values(source.reader(), &old.actor, &mut left).await?;
        let mut plans = Vec::new();
        let adopted = self.adopt_children(source, &mut left, term, &mut plans).await?;
        if self.is_looking_ahead {
            children.extend(plans);
            return Ok(inherited);
        }

        adopted.accepted?;
        if !adopted.has_any && !left.calls_or_sends() {
            return Ok(inherited);
        }

        let mut left = source.translate(left).await?;
        for branch in found {
            let first = branch_of(&mut left, &branch).map(|first| mem::replace(first, Continuation::Answer));
            reopened.0.extend(first.map(|first| (branch, first)));
        }
        children.extend(plans);
        Ok(inherited)
    }
}

/// The runs of a key, from the first one up to this one.
pub(super) async fn runs_up_to(runtime: &Runtime, run: &Run) -> Result<Vec<Run>, Fault> {
    let rows = runtime.home_rows();
    let mut chain: Vec<_> = rows.chain(&rows.first_id(run), MAX_REDRIVES).try_collect().await?;
    chain.truncate(chain.iter().position(|old| old.actor.of == run.actor.of).map_or(0, |own| own + 1));
    Ok(chain)
}

/// Leaves out the branches of a run that have ended with a result that an operator gave.
fn without_given(inherited: &mut Branches, run: &Run) {
    let given = run.note.repaired.as_ref().map_or(&[][..], |repaired| &repaired.given);
    inherited.retain(|branch| given.iter().all(|given| !branch.starts_with(given)));
}
