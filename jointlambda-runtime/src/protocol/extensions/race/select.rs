//! The order in which the arms of a `select!` start. If an arm is ready at once, such as an answer that came early, it
//! arrives before the arms below it start. So it wins, as it does in the direct call.

use std::collections::HashMap;

use crate::{
    definition::NodeIndex,
    protocol::{
        cursor::{At, FanOut},
        dispatch::Tasks,
    },
    wire::envelope::{FanIn, Frame, path},
};

/// The first arm of each `select!` that is ready.
type Ready = HashMap<(NodeIndex, Vec<u32>), u32>;

impl Tasks {
    /// Puts the calls of arms in their order, and takes out the tasks of arms below an arm that is ready.
    pub(crate) fn hold_back(&mut self) -> Tasks {
        self.outgoing.sort_by_key(|one| arm(&one.envelope.frames).map(|(_, index)| index));
        let first = self.ready();
        if first.is_empty() {
            return Tasks::default();
        }
        let is_below = |frames: &[Frame]| is_below(&first, frames);
        Tasks {
            outgoing: self.outgoing.extract_if(.., |one| is_below(&one.envelope.frames)).collect(),
            arrivals: self.arrivals.extract_if(.., |(frames, _)| is_below(frames)).collect(),
            full: self.full.extract_if(.., |full| is_below(&full.join.frames)).collect(),
            ..Tasks::default()
        }
    }

    /// Takes out those of the [children of arms](Self::of_arms) that no ready arm is above.
    pub(crate) fn startable(&mut self) -> Vec<(At, FanOut)> {
        let first = self.ready();
        self.of_arms.extract_if(.., |(at, _)| !is_below(&first, &at.frames)).collect()
    }

    fn ready(&self) -> Ready {
        let ready = self
            .full
            .iter()
            .map(|full| &full.join.frames)
            .chain(self.arrivals.iter().map(|(frames, _)| frames));
        let mut first = HashMap::new();
        for (select, index) in ready.filter_map(|frames| arm(frames)) {
            first.entry(select).and_modify(|first: &mut u32| *first = index.min(*first)).or_insert(index);
        }
        first
    }

    /// Puts back what [`hold_back`](Self::hold_back) took out.
    pub(crate) fn release(&mut self, held: Tasks) {
        self.outgoing.extend(held.outgoing);
        self.arrivals.extend(held.arrivals);
        self.full.extend(held.full);
        self.waits.append(&mut self.of_arms);
    }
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
