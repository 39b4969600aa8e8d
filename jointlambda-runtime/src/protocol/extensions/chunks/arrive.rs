//! Branches that one execution has run arrive together: one write fills all their slots, if none of them is filled.

use futures_util::future::{self, BoxFuture};

use crate::{
    backend::{Arrival, Arrived},
    codec,
    error::Fault,
    protocol::{extensions::ArrivalState, fan_in::Branch},
    runtime::{Runtime, actor::Actor},
    store::{payload::Values, step::DueFanIn},
    wire::envelope::{Ending, Frame},
};

/// Ends several branches of a fan-out, all of which arrive in one row. This can be repeated, even if some of them have arrived
/// before, together with other branches. Returns the fan-in if this execution has to continue from it.
pub(crate) fn arrive_together<'a>(
    runtime: &'a Runtime,
    actor: &'a Actor,
    mut ended: Vec<(Vec<Frame>, Ending)>,
) -> BoxFuture<'a, Result<Option<DueFanIn>, Fault>> {
    Box::pin(async move {
        let values = Values::of(runtime);
        let fitted: Vec<_> =
            ended.iter_mut().map(|(frames, ending)| values.fit_slot(actor, frames, ending)).collect();
        future::try_join_all(fitted).await?;

        let Some(((frames, ending), others)) = ended.split_first() else { return Ok(None) };
        let Some((frame, around)) = frames.split_last() else { return Ok(None) };
        let mut branch = Branch::new(runtime, actor, around, frame, ending);

        let mut features = ArrivalState::default();
        for (frames, ending) in others {
            let slot = frames.last().map_or(0, |frame| frame.index % branch.rows.slots(0));
            features.more_slots.push((slot, codec::pack_row(ending)));
            branch.objects |= ending.objects;
        }
        branch.fill_slot(&mut features).await
    })
}

/// Repeats a refused arrival with the slots that are still open. Slots are never emptied, so this ends.
pub(in crate::protocol) async fn fill_open_slots(
    branch: &Branch<'_>,
    arrival: &Arrival,
    answer: &mut Arrived,
) -> Result<(), Fault> {
    let table = branch.table()?;
    let (leaf, _) = branch.rows.of_branch(branch.frame.index);
    let mut open = [&[(arrival.slot, arrival.value.clone())], &arrival.more[..]].concat();

    while !answer.fresh && open.len() > 1 {
        if answer.row.is_none() {
            answer.row = table.get(&leaf).await?;
        }
        open.retain(|(slot, _)| answer.row.as_ref().is_none_or(|row| !row.slots.contains_key(slot)));

        let Some(((slot, value), more)) = open.split_first() else { break };
        let rest = Arrival { slot: *slot, value: value.clone(), more: more.to_vec(), ..arrival.clone() };
        *answer = table.arrive(&leaf, &rest).await?;
    }
    Ok(())
}
