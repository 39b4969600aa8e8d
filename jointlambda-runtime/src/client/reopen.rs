//! Reopens the branches whose `Err` has ended a run, if they had ended before a move or a redrive. The run began with
//! only their values, and the rows of the earlier run say which calls returned those.

use std::mem;

use futures_util::{TryStreamExt as _, future::BoxFuture};

use super::{Core, MAX_REDRIVES, RedriveError, Status, children::Needy};
use crate::{
    error::{Fault, StoreError},
    recovery::branches::{Reopened, branch_of, is_open, keep_only},
    recovery::redrive::{self, Branches, Remainder},
    store::runs::Run,
    upgrade::earlier::Earlier,
    wire::envelope::Continuation,
    wire::envelope::Term,
};

impl Core {
    /// Follows the `inherited` branches of a run back through its earlier runs, and redrives their children. For an open
    /// run it begins with that one. A branch keeps its `Err` if its run cannot be read any more.
    pub(super) fn reopen<'a>(
        &'a self,
        run: &'a Run,
        mut inherited: Branches,
        term: &'a Term,
    ) -> BoxFuture<'a, Result<Reopened, RedriveError>> {
        Box::pin(async move {
            let mut reopened = Reopened::default();
            if !run.is_open() {
                without_given(&mut inherited, run);
            }
            if inherited.is_empty() || run.record.term.origin.is_none() && !run.is_open() {
                return Ok(reopened);
            }
            let chain: Vec<_> =
                self.rows().chain(&self.run_id(&run.record.key), MAX_REDRIVES).try_collect().await?;
            for old in chain
                .iter()
                .rev()
                .skip_while(|old| old.actor.of != run.actor.of)
                .skip(usize::from(!run.is_open()))
            {
                match self.reopen_in(old, &inherited, term, &mut reopened).await {
                    Ok(further) if further.is_empty() => break,
                    Ok(further) => inherited = further,
                    // Its large values are deleted.
                    Err(RedriveError::Fault(Fault::Store(StoreError::Corrupt(_)))) => break,
                    Err(error) => return Err(error),
                }
            }
            Ok(reopened)
        })
    }

    /// Reopens those of the `wanted` branches that ended in the run `old`. Returns the branches that ended still earlier.
    async fn reopen_in(
        &self,
        old: &Run,
        wanted: &Branches,
        term: &Term,
        reopened: &mut Reopened,
    ) -> Result<Branches, RedriveError> {
        let Ok(earlier) =
            (!self.runtime.owns(old)).then(|| Earlier::of(&self.runtime, &old.record)).transpose()
        else {
            return Ok(Branches::new());
        };
        let reader = self.with(earlier.as_ref().map_or(&self.runtime, |earlier| &earlier.runtime).clone());
        let Remainder { mut left, mut inherited, .. } =
            redrive::without_values(&reader.runtime, old, Status::of(old) == Status::Err, wanted).await?;
        inherited.retain(|branch| (1..=branch.len()).any(|length| wanted.contains(&branch[..length])));
        without_given(&mut inherited, old);
        let found: Branches = wanted
            .iter()
            .filter(|branch| branch_of(&mut left, branch).is_some_and(|it| is_open(it)))
            .cloned()
            .collect();
        if found.is_empty() {
            return Ok(inherited);
        }
        keep_only(&mut left, &[], &found);
        redrive::load_values(&reader.runtime, &old.actor, &mut left).await?;
        let children = reader.redrive_children(&old.actor, &mut left, term, Needy::All).await?;
        if children == 0 && !left.calls_or_sends() {
            return Ok(inherited);
        }
        if let Some(earlier) = &earlier {
            left = earlier.translate(old, &left).await?;
        }
        for branch in found {
            let first = branch_of(&mut left, &branch).map(|first| mem::replace(first, Continuation::Answer));
            reopened.0.extend(first.map(|first| (branch, first)));
        }
        Ok(inherited)
    }
}

/// Leaves out the branches of a run that have ended with a result that an operator gave.
fn without_given(inherited: &mut Branches, run: &Run) {
    let given = run.note.repaired.as_ref().map_or(&[][..], |repaired| &repaired.given);
    inherited.retain(|branch| given.iter().all(|given| !branch.starts_with(given)));
}
