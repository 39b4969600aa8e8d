//! Fan-outs that stop at the first `Err` or failure, and are too wide for a race or have `at_most`.
//!
//! Their branches arrive in a tree of join rows, as in any fan-out. An arrival that is not `Ok` starts no further branch, and
//! makes the fan-in due at once. The fan-in commits under its own name, so it does not matter how many arrivals do that.
//!
//! The slots decide. The *stop row*, which the fan-in writes first, only saves each loser a read of all of them.

pub(crate) mod turns;

use crate::{
    backend::Arrived,
    codec,
    error::Fault,
    protocol::{
        end,
        fan_in::{Decider, arrival_in},
    },
    runtime::actor::Actor,
    store::{
        rows::Rows,
        step::{DueFanIn, JoinRows, Step},
    },
    wire::envelope::{Ended, Ending, Frame},
};

/// Whether an arrival stops the other branches.
pub(crate) fn stops(arrived: &Ending) -> bool {
    matches!(arrived.ended, Ended::Err(_) | Ended::Failed(_))
}

/// Whether the fan-out has stopped, and has no value of the branch in this frame.
pub(crate) async fn has_lost(rows: Rows<'_>, join: &JoinRows<'_>, frame: &Frame) -> Result<bool, Fault> {
    if rows.get(&join.stop()).await?.is_none() {
        return Ok(false);
    }

    let (leaf, slot) = join.of_branch(frame.index);
    let own = arrival_in(rows.get(&leaf).await?.as_ref(), slot)?;
    Ok(own.is_none_or(|own| own.ended.value().is_none()))
}

impl Decider<'_> {
    /// Marks the end of a branch as an `Err` if its value is one. Rows before the slot do not say so, because the release
    /// a21105e would refuse them.
    pub(crate) async fn recognise_err(self, actor: &Actor, arrived: &mut Ending) -> Result<(), Fault> {
        if let Ended::Returned(value) = &arrived.ended
            && codec::is_err(&self.values.fetch(&actor.of, value).await?)
        {
            arrived.ended = Ended::Err(value.clone());
        }
        Ok(())
    }

    /// The end in the slot of a branch that has just tried to arrive, if it [`stops`] the others.
    pub(crate) async fn stopping_end(
        self,
        join: &JoinRows<'_>,
        frame: &Frame,
        own: &Ending,
        answer: &mut Arrived,
    ) -> Result<Option<Ending>, Fault> {
        if answer.fresh {
            return Ok(stops(own).then(|| own.clone()));
        }

        let (leaf, slot) = join.of_branch(frame.index);
        if answer.row.is_none() {
            answer.row = self.runtime.rows(join.cloud)?.get(&leaf).await?;
        }
        Ok(arrival_in(answer.row.as_ref(), slot)?.filter(stops))
    }

    /// The fan-in that such an end has made due, if this execution is to continue from it.
    pub(crate) async fn stopped_by(
        self,
        actor: &Actor,
        around: &[Frame],
        frame: &Frame,
        end: Ending,
        is_fresh: bool,
    ) -> Result<Option<DueFanIn>, Fault> {
        // As in any fan-in: an earlier delivery of this event may have made it due, and crashed.
        if !is_fresh
            && !actor.continues_any_outcome
            && (end.stamp.event != actor.event || end::tidy_if_over(self.runtime, actor, end.objects).await?)
        {
            return Ok(None);
        }

        // The other branches may have objects anywhere.
        let objects = self.runtime.objects_of(&[None]);
        let join = Step::new(actor, around.to_vec(), frame.join, frame.turns.clone(), objects);
        Ok(Some(DueFanIn::new(join, frame.clone(), vec![end], || self.runtime.stamp(actor))))
    }

    /// Writes the stop row of a fan-in that is due.
    pub(crate) async fn stop(self, DueFanIn { join, frame, .. }: &DueFanIn) -> Result<(), Fault> {
        let keys = JoinRows::of(self.runtime.definition, &join.actor.of, &join.frames, frame);
        let rows = self.runtime.rows(keys.cloud)?;
        rows.arrive(&keys.stop(), &rows.arrival(&join.actor.term, 0, 1)).await.map(drop)
    }
}
