//! The order in which the arms of a `select!` start. If an arm is ready at once, such as an answer that came early, it
//! arrives before the arms below it start. So it wins, as it does in the direct call.

use std::collections::HashMap;

use super::Tasks;
use crate::{
    definition::NodeIndex,
    wire::envelope::{FanIn, Frame, path},
};

impl Tasks {
    /// Puts the calls of arms in their order, and takes out the tasks of arms below an arm that is ready.
    pub(super) fn hold_back(&mut self) -> Tasks {
        self.outgoing.sort_by_key(|one| arm(&one.envelope.frames).map(|(_, index)| index));
        let ready = self
            .full
            .iter()
            .map(|full| &full.join.frames)
            .chain(self.arrivals.iter().map(|(frames, _)| frames));
        let mut first = HashMap::new();
        for (select, index) in ready.filter_map(|frames| arm(frames)) {
            first.entry(select).and_modify(|first: &mut u32| *first = index.min(*first)).or_insert(index);
        }
        if first.is_empty() {
            return Tasks::default();
        }
        let is_below = |frames: &[Frame]| {
            arm(frames).is_some_and(|(select, index)| first.get(&select).is_some_and(|first| index > *first))
        };
        Tasks {
            outgoing: self.outgoing.extract_if(.., |one| is_below(&one.envelope.frames)).collect(),
            arrivals: self.arrivals.extract_if(.., |(frames, _)| is_below(frames)).collect(),
            full: self.full.extract_if(.., |full| is_below(&full.join.frames)).collect(),
            ..Tasks::default()
        }
    }

    /// Puts back what [`hold_back`](Self::hold_back) took out.
    pub(super) fn release(&mut self, held: Tasks) {
        self.outgoing.extend(held.outgoing);
        self.arrivals.extend(held.arrivals);
        self.full.extend(held.full);
    }
}

/// The innermost `select!` around these frames, and the index of their arm.
fn arm(frames: &[Frame]) -> Option<((NodeIndex, Vec<u32>), u32)> {
    let depth = frames.iter().rposition(|frame| frame.fan_in == FanIn::Select)?;
    let frame = &frames[depth];
    Some(((frame.join, path(&frames[..depth], &frame.turns)), frame.index))
}
