//! The order in which runs make their calls. If several calls may come before another one, reports tell how
//! often each of them did. In a loop that calls two functions in turn, for example, neither follows itself.

use std::collections::BTreeMap;

use jointlambda_runtime::{
    InstanceState, RunReport,
    definition::{Definition, NodeIndex, Outline},
};

use crate::{
    flow::{End, Flow, From, To, Way, sum},
    inputs::Step,
};

/// The steps that these runs took within their branches.
pub(crate) fn steps(definition: &Definition, reports: &[&RunReport]) -> Vec<Step> {
    let mut places = Places { of: vec![None; definition.nodes.len()], regions: 0 };
    places.branch(definition.outline, 0);
    let names: BTreeMap<_, _> =
        definition.nodes.iter().enumerate().map(|(index, node)| (node.name, index)).collect();
    let mut counts: BTreeMap<(Option<usize>, Option<usize>), (f64, f64)> = BTreeMap::new();
    let mut count = |after: Option<(usize, u64)>, then: Option<usize>| {
        let (often, bytes) = counts.entry((after.map(|(node, _)| node), then)).or_default();
        *often += 1.0;
        *bytes += after.map_or(0.0, |(_, bytes)| bytes as f64);
    };
    for report in reports {
        let mut last: BTreeMap<(usize, &[u32]), (usize, u64)> = BTreeMap::new();
        // Instances are in the order of the workflow.
        for instance in report.instances.iter().filter(|one| !matches!(one.state, InstanceState::Late)) {
            let Some(&node) = names.get(&*instance.node) else { continue };
            let Some(Place { region, depth }) = places.of[node] else { continue };
            let branch = instance.path.get(..depth).unwrap_or(&instance.path);
            count(last.insert((region, branch), (node, instance.bytes)), Some(node));
        }
        last.into_values().for_each(|ended| count(Some(ended), None));
    }
    let steps = counts.into_iter().map(|((after, then), (often, bytes))| Step {
        after: after.map(NodeIndex::from),
        then: then.map(NodeIndex::from),
        often,
        bytes: bytes / often,
    });
    steps.collect()
}

/// The place of a call or fan-in.
#[derive(Clone, Copy)]
struct Place {
    /// Its branch in the workflow, or the run outside of branches.
    region: usize,
    /// How many numbers of a path identify one copy of the branch.
    depth: usize,
}

struct Places {
    of: Vec<Option<Place>>,
    regions: usize,
}

impl Places {
    fn branch(&mut self, outline: &[Outline], depth: usize) {
        self.regions += 1;
        self.note(outline, Place { region: self.regions, depth }, 0);
    }

    /// Records the places of a part. `loops` is the number of loops around it within its branch.
    fn note(&mut self, outline: &[Outline], at: Place, loops: usize) {
        for part in outline {
            match part {
                Outline::Call { node } | Outline::Wait { node, .. } => self.put(*node, at),
                Outline::Map { node, body, .. } => {
                    self.put(*node, at);
                    self.branch(body, at.depth + loops + 1);
                }
                Outline::Join { node, branches } => {
                    self.put(*node, at);
                    branches.iter().for_each(|branch| self.branch(branch, at.depth + loops + 1));
                }
                Outline::Choice { arms, .. } => arms.iter().for_each(|(_, arm)| self.note(arm, at, loops)),
                Outline::Loop { body, .. } => self.note(body, at, loops + 1),
                Outline::Group { body, .. } => self.note(body, at, loops),
                Outline::Return | Outline::Break { .. } | Outline::Continue { .. } | Outline::Try => {}
            }
        }
    }

    fn put(&mut self, node: NodeIndex, at: Place) {
        if let Some(place) = self.of.get_mut(usize::from(node)) {
            *place = Some(at);
        }
    }
}

/// Adjusts the weights of a flow's steps to the steps that runs took. The total weight of each target stays
/// the same.
pub(crate) fn weigh(flow: &mut Flow, definition: &Definition, steps: &[Step]) {
    if steps.is_empty() {
        return;
    }
    for region in 0..flow.regions.len() {
        let told = Told { flow: &*flow, definition, steps, region };
        let (calls, others): (Vec<Way>, Vec<Way>) =
            flow.regions[region].ways.iter().copied().partition(|way| matches!(way.to, To::Call(_)));
        let (mut weighed, mut done) = (others, Vec::new());
        for &Way { to, .. } in &calls {
            let To::Call(node) = to else { continue };
            if !done.contains(&node) {
                done.push(node);
                let ends: Vec<End> = calls.iter().filter(|way| way.to == to).map(|way| way.end).collect();
                weighed.extend(told.ends(&ends, Some(node)).into_iter().map(|end| Way { end, to }));
            }
        }
        flow.regions[region].ways = weighed;
    }
    for fork in 0..flow.forks.len() {
        let branches = flow.forks[fork].branches.iter().map(|(region, ends)| {
            let told = Told { flow: &*flow, definition, steps, region: *region };
            (*region, told.ends(ends, None))
        });
        let branches = branches.collect();
        flow.forks[fork].branches = branches;
    }
}

/// The ends of the run, with weights adjusted in the same way.
pub(crate) fn weighed_ends(flow: &Flow, definition: &Definition, steps: &[Step], ends: Vec<End>) -> Vec<End> {
    if steps.is_empty() { ends } else { Told { flow, definition, steps, region: 0 }.ends(&ends, None) }
}

struct Told<'f> {
    flow: &'f Flow,
    definition: &'f Definition,
    steps: &'f [Step],
    region: usize,
}

impl Told<'_> {
    /// The origins of a step to `then`, or to the end of the branch if `then` is `None`. Each gets the weight
    /// that runs gave it.
    fn ends(&self, ends: &[End], then: Option<NodeIndex>) -> Vec<End> {
        let resolved: Vec<End> = ends.iter().flat_map(|end| self.flow.resolved(*end)).collect();
        // A branch without calls leaves no trace in reports.
        let (kept, open): (Vec<End>, Vec<End>) =
            resolved.into_iter().partition(|end| then.is_none() && self.is_outside(end.from));
        let told: Vec<f64> = open.iter().map(|end| self.often(end, &open, then)).collect();
        let (all, told_all) = (sum(&open), told.iter().sum::<f64>());
        if told_all <= 0.0 || !told_all.is_finite() {
            return ends.to_vec();
        }
        let weighed = open.iter().zip(told).map(|(end, told)| End { weight: all * told / told_all, ..*end });
        kept.into_iter().chain(weighed).filter(|end| end.weight > 0.0).collect()
    }

    /// How often runs took the step from this end. Reports cannot distinguish some ends; these share the
    /// number by their weights.
    fn often(&self, end: &End, all: &[End], then: Option<NodeIndex>) -> f64 {
        let is_like =
            |other: &&End| other.from == end.from || self.is_outside(other.from) && self.is_outside(end.from);
        let like: f64 = all.iter().filter(is_like).map(|other| other.weight).sum();
        let steps = self.steps.iter().filter(|step| step.then == then && self.is_after(end.from, step.after));
        let often: f64 = steps.map(|step| step.often).sum();
        if like > 0.0 { often * end.weight / like } else { 0.0 }
    }

    fn is_after(&self, from: From, after: Option<NodeIndex>) -> bool {
        match (from, after) {
            (_, None) => self.is_outside(from),
            (From::Call(call), Some(after)) => call == after && !self.is_outside(from),
            (From::Fork(fork), Some(after)) => self.flow.forks[fork].node == after && !self.is_outside(from),
            (From::Sweep, Some(after)) => self.definition.wait_of(after).is_some(),
            (From::Client | From::Head(_), Some(_)) => false,
        }
    }

    /// Whether an origin is before the beginning of the branch.
    fn is_outside(&self, from: From) -> bool {
        let region = &self.flow.regions[self.region];
        match from {
            From::Call(call) => !region.calls.iter().any(|(one, _)| *one == call),
            From::Fork(fork) => !region.forks.contains(&fork),
            From::Sweep => region.starts.iter().any(|start| start.from == From::Sweep),
            From::Client | From::Head(_) => true,
        }
    }
}
