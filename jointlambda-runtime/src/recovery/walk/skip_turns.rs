//! The leap over the turns of loops: from a decided instance to the last decided one on the same path. The
//! number of reads grows with the logarithm of the number of turns.

use std::ops::Range;

use super::{Found, Purpose, Walker, loops::Body};
use crate::{
    error::Fault,
    protocol::outcome::{self, Committed},
    store::step::Step,
};

/// How many rows are read at once to find a turn with a decided instance.
const READ: usize = 64;

/// How to search the turns of a loop.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Search {
    /// For the node where the leap begins, one turn at a time. Most loops call it in every turn.
    OneNode,
    /// For any node of the body, in several turns at a time. A turn may call one function or another, or
    /// none.
    AnyNode,
}

impl Walker<'_> {
    /// Continues to the last turn with a decided instance, for each loop around an instance, outermost first.
    /// Everything before that turn on the same path is decided, too.
    ///
    /// If many turns in a row have no call, this may stop before the last turn. That only costs the walk more
    /// steps.
    pub(super) async fn skip_decided_turns(
        &self,
        mut at: Step,
        mut settled: Committed,
        found: &mut Found,
    ) -> Result<(Step, Committed), Fault> {
        let mut depth = 0;
        while let Some(body) = self.loops.around(at.node, depth).filter(|_| depth < at.iterations.len()) {
            let leaves_something = matches!(self.purpose, Purpose::Stop) && body.is_loose;
            let is_last = self.runtime.definition.node(at.node).is_none_or(|node| node.tail);
            if !leaves_something
                && !is_last
                && let Some(later) = self.last_turn(&at, depth, body, found).await?
            {
                (at, settled) = later;
                // The last wait of these turns is before this instance.
                if body.nodes.iter().any(|&(node, _)| self.runtime.definition.wait_of(node).is_some()) {
                    self.note_woken(&settled, found.since);
                }
            }
            depth += 1;
        }
        Ok((at, settled))
    }

    /// The last turn of one loop, after that of `at`, with a decided instance.
    async fn last_turn(
        &self,
        at: &Step,
        depth: usize,
        body: &Body,
        found: &mut Found,
    ) -> Result<Option<(Step, Committed)>, Fault> {
        let (mut reached, mut last) = (at.iterations[depth], None);
        let (mut step, mut beyond) = (1_u32, self.runtime.definition.max_turns);
        let mut search = Search::OneNode;
        while reached + 1 < beyond {
            let from = reached.saturating_add(step).min(beyond - 1);
            let turns = match search {
                Search::OneNode => 1,
                Search::AnyNode => (READ / body.nodes.len().max(1)).max(1) as u32,
            };
            let turns = from..from.saturating_add(turns).min(beyond);
            match self.decided_in(at, depth, body, search, turns, found).await? {
                Some(later) => {
                    reached = later.0.iterations[depth];
                    last = Some(later);
                    step = step.saturating_mul(2);
                }
                None if from == reached + 1 && search == Search::AnyNode => break,
                None if from == reached + 1 => search = Search::AnyNode,
                None => {
                    beyond = from;
                    step = ((beyond - reached) / 2).max(1);
                }
            }
        }
        Ok(last)
    }

    /// The latest of these turns of a loop with a decided instance, and its outcome.
    async fn decided_in(
        &self,
        at: &Step,
        depth: usize,
        body: &Body,
        search: Search,
        turns: Range<u32>,
        found: &mut Found,
    ) -> Result<Option<(Step, Committed)>, Fault> {
        let own = [(at.node, at.iterations.len())];
        let nodes = match search {
            Search::OneNode => &own[..],
            Search::AnyNode => &body.nodes,
        };
        let instances = turns.rev().flat_map(|turn| {
            nodes.iter().map(move |&(node, loops)| {
                let mut turns = at.iterations[..depth].to_vec();
                turns.push(turn);
                turns.resize(loops, 0);
                Step::new(self.actor, at.frames.clone(), node, turns, at.objects)
            })
        });
        let instances: Vec<_> = instances.collect();
        found.looked_at += instances.len();
        let latest = outcome::read_first(self.runtime, instances).await?;
        let has_variables =
            |settled: &Committed| matches!(settled, Committed::Next(next) if !next.continuation.is_end());
        Ok(latest.filter(|(_, settled)| !self.needs_variables || has_variables(settled)))
    }
}
