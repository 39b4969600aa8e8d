//! The order in which the arms of a `select!` start. If an arm is ready at once, such as a signal that came early, it
//! arrives before the arms below it start. So it wins, as it does in the direct call.

use std::collections::HashMap;

use crate::{
    definition::NodeIndex,
    protocol::{
        cursor::{At, FanOut},
        dispatch::Tasks,
    },
    wire::envelope::{Ended, Ending, FanIn, Frame, path},
};

/// The first arm of each `select!` that is ready.
type Ready = HashMap<(NodeIndex, Vec<u32>), u32>;

/// Puts the calls of arms in their order, and takes out the tasks of arms below an arm that is ready.
pub(in crate::protocol) fn take_arms_below_ready(tasks: &mut Tasks) -> Tasks {
    tasks.outgoing.sort_by_key(|one| arm(&one.envelope.frames).map(|(_, index)| index));

    let first = ready(tasks);
    if first.is_empty() {
        return Tasks::default();
    }

    let is_below = |frames: &[Frame]| is_below(&first, frames);
    Tasks {
        outgoing: tasks.outgoing.extract_if(.., |one| is_below(&one.envelope.frames)).collect(),
        arrivals: tasks.arrivals.extract_if(.., |(frames, _)| is_below(frames)).collect(),
        due: tasks.due.extract_if(.., |due| is_below(&due.join.frames)).collect(),
        ..Tasks::default()
    }
}

/// Takes out the failures in a race if a value arrives too. After a move they stand for its losers, and must not decide it.
pub(in crate::protocol) fn take_failures_beside_values(tasks: &mut Tasks) -> Vec<(Vec<Frame>, Ending)> {
    let is_failure = |(frames, ending): &(Vec<Frame>, Ending)| {
        matches!(ending.ended, Ended::Failed(_))
            && frames.last().is_some_and(|frame| frame.fan_in != FanIn::Select)
    };

    match tasks.arrivals.iter().all(is_failure) {
        true => Vec::new(),
        false => tasks.arrivals.extract_if(.., |arrival| is_failure(arrival)).collect(),
    }
}

/// Takes out those waits for children that no ready arm is above.
pub(in crate::protocol) fn take_startable_children(tasks: &mut Tasks) -> Vec<(At, FanOut)> {
    let first = ready(tasks);
    tasks.features.of_arms.extract_if(.., |(at, _)| !is_below(&first, &at.frames)).collect()
}

/// Puts back the tasks that were held back for one round.
pub(in crate::protocol) fn put_back(tasks: &mut Tasks, held: Tasks) {
    tasks.outgoing.extend(held.outgoing);
    tasks.arrivals.extend(held.arrivals);
    tasks.due.extend(held.due);
    tasks.features.waits.append(&mut tasks.features.of_arms);
}

fn ready(tasks: &Tasks) -> Ready {
    let due = tasks.due.iter().map(|due| &due.join.frames);
    let ready = due.chain(tasks.arrivals.iter().map(|(frames, _)| frames));

    let mut first = HashMap::new();
    for (select, index) in ready.filter_map(|frames| arm(frames)) {
        first.entry(select).and_modify(|first: &mut u32| *first = index.min(*first)).or_insert(index);
    }
    first
}

fn is_below(ready: &Ready, frames: &[Frame]) -> bool {
    arm(frames).is_some_and(|(select, index)| ready.get(&select).is_some_and(|first| index > *first))
}

/// The innermost `select!` around these frames, and the index of their arm.
pub(crate) fn arm(frames: &[Frame]) -> Option<((NodeIndex, Vec<u32>), u32)> {
    let depth = frames.iter().rposition(|frame| frame.fan_in == FanIn::Select)?;
    let frame = &frames[depth];
    Some(((frame.join, path(&frames[..depth], &frame.turns)), frame.index))
}
