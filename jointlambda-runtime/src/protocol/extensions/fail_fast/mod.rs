//! Fan-outs that stop at the first `Err` or failure, and are too wide for a race or have `at_most`.
//!
//! Their branches arrive in a tree of join rows, as in any fan-out. An arrival that is not `Ok` starts no further branch, and
//! makes the fan-in due at once. The fan-in commits under its own name, so it does not matter how many arrivals do that.
//!
//! The slots decide. The *stop row*, which the fan-in writes first, only saves each loser a read of all of them.
//!
//! A fan-out with `fail_fast`, at most 128 branches and no `at_most` does not come here. It is a race that needs all its branches
//! to be `Ok`. The frame marks the form of this module by a last variable.

pub(crate) mod turns;

use crate::{
    backend::Arrived,
    codec,
    error::Fault,
    protocol::{
        end,
        fan_in::{Branch, arrival_in},
    },
    runtime::{Runtime, actor::Actor},
    store::{
        payload::Values,
        rows::Rows,
        step::{DueFanIn, JoinRows},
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

/// Marks the end of a branch as an `Err` if its value is one. Rows before the slot do not say so, because the release a21105e
/// would refuse them.
pub(super) async fn recognise_err(
    runtime: &Runtime,
    actor: &Actor,
    ending: &mut Ending,
) -> Result<(), Fault> {
    if let Ended::Returned(value) = &ending.ended
        && codec::is_err(&Values::of(runtime).fetch(&actor.of, value).await?)
    {
        ending.ended = Ended::Err(value.clone());
    }
    Ok(())
}

/// The end in the slot of a branch that has just tried to arrive, if that end [`stops`] the others.
pub(super) async fn read_stopping_end(
    branch: &Branch<'_>,
    answer: &mut Arrived,
) -> Result<Option<Ending>, Fault> {
    if answer.fresh {
        return Ok(stops(branch.ending).then(|| branch.ending.clone()));
    }

    let (leaf, slot) = branch.rows.of_branch(branch.frame.index);
    if answer.row.is_none() {
        answer.row = branch.table()?.get(&leaf).await?;
    }
    Ok(arrival_in(answer.row.as_ref(), slot)?.filter(stops))
}

/// The fan-in that such an end has made due, if this execution has to continue from it.
pub(super) async fn continue_after_stop(
    branch: &Branch<'_>,
    ending: Ending,
    answer: &Arrived,
) -> Result<Option<DueFanIn>, Fault> {
    let Branch { runtime, actor, frame, .. } = *branch;

    // As in any fan-in: an earlier delivery of this event may have made it due, and crashed.
    if !answer.fresh
        && !actor.continues_any_outcome
        && (ending.stamp.event != actor.event || end::tidy_if_over(runtime, actor, ending.objects).await?)
    {
        return Ok(None);
    }

    // The other branches may have objects anywhere.
    let step = branch.fan_in(runtime.objects_of(&[None]));
    Ok(Some(DueFanIn::new(step, frame.clone(), vec![ending], || runtime.stamp(actor))))
}

/// Writes the stop row of a fan-in that is due.
pub(super) async fn write_stop_row(
    runtime: &Runtime,
    DueFanIn { join, frame, .. }: &DueFanIn,
) -> Result<(), Fault> {
    let keys = JoinRows::of(runtime.definition, &join.actor.of, &join.frames, frame);
    let rows = runtime.rows(keys.cloud)?;
    rows.arrive(&keys.stop(), &rows.arrival(&join.actor.term, 0, 1)).await.map(drop)
}
