//! Lines: calls of `pure` functions in a row that run as one instance.
//!
//! The attributes as written decide which calls form a line, never memory or timeouts. So those may change
//! under runs in flight. A line only goes down in the source. So it has an end, and the next turn of a loop
//! begins another one.

use std::{collections::BTreeSet, iter};

use super::{List, Lowered, Node, NodeId, NodeKind};
use crate::{diagnostics::Diagnostics, model::Model, suggest};

/// The time and memory that a function needs for the longest line that begins with it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Needs {
    pub(crate) timeout_ms: u64,
    pub(crate) memory_mb: u32,
}

/// Finds the calls that run in place after each call. A call ends its branch if its whole line does.
pub(super) fn analyse(model: &Model, lowered: &mut Lowered) {
    for id in lowered.nodes.ids().rev() {
        let seen = &*lowered;
        let next = &seen.nodes[id].next;
        let line: Vec<NodeId> =
            next.iter().copied().filter(|&next| is_in_place(model, seen, id, next)).collect();
        let ends = |next: &NodeId| line.contains(next) && seen.nodes[*next].tail;
        let ends_there = !next.is_empty() && next.iter().all(ends);
        let node = &mut lowered.nodes[id];
        node.tail |= ends_there;
        node.line = line;
    }
}

/// Whether `next` runs in the same instance as `call` when it follows.
fn is_in_place(model: &Model, lowered: &Lowered, call: NodeId, next: NodeId) -> bool {
    let place = |id: NodeId| {
        let NodeKind::Call { function, is_caught: false } = lowered.nodes[id].kind else { return None };
        let placement = &model.functions[function].placement;
        let region = lowered.states[lowered.nodes[id].resume].region;
        let place = (region, placement.on, &placement.failover, placement.gpu_gb, placement.cpu_milli);
        (placement.pure && !placement.isolate).then_some(place)
    };
    next > call && place(call).is_some_and(|place_of_call| place(next) == Some(place_of_call))
}

/// The longest way through a line.
#[derive(Clone, Copy, Default)]
struct Longest {
    needs: Needs,
    /// The next call on that way.
    next: Option<NodeId>,
}

/// For each node, the longest line that begins there.
fn longest(model: &Model, lowered: &Lowered) -> List<NodeId, Longest> {
    let mut all = lowered.nodes.map(|_| Longest::default());
    for (id, node) in lowered.nodes.with_ids().rev() {
        let NodeKind::Call { function, .. } = node.kind else { continue };
        let placement = &model.functions[function].placement;
        let after = |next: &NodeId| all[*next].needs;
        let next = node.line.iter().copied().max_by_key(|next| after(next).timeout_ms);
        let needs = Needs {
            timeout_ms: placement.timeout_ms + next.map_or(0, |next| after(&next).timeout_ms),
            memory_mb: node.line.iter().map(|next| after(next).memory_mb).fold(placement.memory_mb, u32::max),
        };
        all[id] = Longest { needs, next };
    }
    all
}

/// For each function, the needs of the lines that begin with it; `None` if there are none.
pub(crate) fn needs(model: &Model, lowered: &Lowered) -> Vec<Option<Needs>> {
    let mut all: Vec<Option<Needs>> = vec![None; model.functions.len()];
    for (node, Longest { needs, .. }) in lowered.nodes.iter().zip(&longest(model, lowered)) {
        if let Node { kind: NodeKind::Call { function, .. }, line, .. } = node
            && !line.is_empty()
        {
            let most = all[*function].get_or_insert_default();
            most.timeout_ms = most.timeout_ms.max(needs.timeout_ms);
            most.memory_mb = most.memory_mb.max(needs.memory_mb);
        }
    }
    all
}

/// Refuses lines that may take longer than a function can run on one of its clouds.
pub(super) fn check(model: &Model, lowered: &Lowered, diagnostics: &mut Diagnostics) {
    let longest = longest(model, lowered);
    // A line that begins inside another line is shorter, so it needs no check.
    let inside: BTreeSet<NodeId> = lowered.nodes.iter().flat_map(|node| node.line.iter().copied()).collect();
    let mut refused = BTreeSet::new();
    for (id, node) in lowered.nodes.with_ids() {
        let NodeKind::Call { function, .. } = node.kind else { continue };
        if node.line.is_empty() || inside.contains(&id) {
            continue;
        }
        let placement = &model.functions[function].placement;
        let clouds = iter::once(&placement.on).chain(&placement.failover).map(|&cloud| &model.clouds[cloud]);
        let Some(cloud) = clouds.min_by_key(|cloud| cloud.provider.limits().timeout_s) else { continue };
        let limit_s = u64::from(cloud.provider.limits().timeout_s);
        let takes_s = longest[id].needs.timeout_ms.div_ceil(1000);
        if takes_s <= limit_s || !refused.insert(function) {
            continue;
        }
        let line = iter::successors(Some(id), |&at| longest[at].next);
        let names = line.filter_map(|at| match lowered.nodes[at].kind {
            NodeKind::Call { function, .. } => Some(&model.functions[function].ident),
            NodeKind::Join { .. } => None,
        });
        let (names, service) = (suggest::all_of(names), cloud.provider.row().function_service);
        diagnostics.error(
            &model.functions[function].ident,
            format!(
                "{names} are `pure` and run as one, which may take {takes_s} s, and jointlambda limits a function on {service} (`{}`) to {limit_s} s\n\
                 note: consecutive calls of `pure` functions share one execution, so their timeouts add up\n\
                 help: add the option `isolate` to one of the functions, so that it runs separately; or write shorter timeouts",
                cloud.ident
            ),
        );
    }
}
