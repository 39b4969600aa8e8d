//! Reads how far single branches of a run have come, without a write.

use futures_util::future::BoxFuture;

use super::Walker;
use crate::{
    definition::NodeIndex,
    error::Fault,
    protocol::{
        cursor::{At, FanOut},
        fan_in,
    },
    runtime::Runtime,
    store::runs::Run,
    wire::envelope::{Continuation, Ended, Fork, Value, Vars},
};

/// What a branch has stored last.
pub(crate) enum Reached {
    Step(Vars),
    End { join: NodeIndex, branch: u32, returned: Value },
}

/// Says by its fan-in and its index whether a branch is of interest.
type IsWanted<'a> = &'a (dyn Fn(NodeIndex, u32) -> bool + Sync);

impl Walker<'_> {
    /// Follows some branches of a fan-out of the workflow function, and some inside them. Later entries are newer.
    pub(crate) async fn in_branches(
        runtime: &Runtime,
        run: &Run,
        fork: Fork,
        is_wanted: IsWanted<'_>,
    ) -> Result<Vec<Reached>, Fault> {
        let (walk, root) = Walker::reading(runtime, run).await?;
        let mut reached = Vec::new();
        walk.follow_branches(root.at, fork, is_wanted, &mut reached).await?;
        Ok(reached)
    }

    fn follow_branches<'f>(
        &'f self,
        around: At,
        fork: Fork,
        is_wanted: IsWanted<'f>,
        reached: &'f mut Vec<Reached>,
    ) -> BoxFuture<'f, Result<(), Fault>> {
        Box::pin(async move {
            let join = fork.join;
            let fan_out = FanOut::from(fork);
            if (0..fan_out.frame.of).all(|branch| !is_wanted(join, branch)) {
                return Ok(());
            }

            let arrived =
                fan_in::read_arrivals(self.runtime, &self.actor.of, &around.frames, &fan_out.frame).await?;
            let branches = (0..).zip(fan_out.branches(&around).zip(arrived));
            for (branch, ((at, first), slot)) in branches.filter(|(branch, _)| is_wanted(join, *branch)) {
                match self.last_step(&at, first, true).await?.0 {
                    Continuation::Call(call) => reached.push(Reached::Step(call.vars)),
                    Continuation::Fork(inner) => {
                        reached.push(Reached::Step(inner.vars.clone()));
                        self.follow_branches(at, inner, is_wanted, reached).await?;
                    }
                    Continuation::Return(returned) => reached.push(Reached::End { join, branch, returned }),
                    _ => {}
                }

                if let Some(Ended::Returned(returned)) = slot.map(|slot| slot.ended) {
                    reached.push(Reached::End { join, branch, returned });
                }
            }
            Ok(())
        })
    }
}
