//! Finds the fan-out and the branch of each instance of a run.

use std::collections::HashMap;

use jointlambda_runtime::{
    InstanceReport,
    definition::{Definition, NodeIndex, Outline},
};

/// The nodes of a workflow, and their places in its source.
pub(crate) struct Tree<'t> {
    nodes: HashMap<&'t str, NodeIndex>,
    places: Vec<Place>,
    /// How many branch indexes and loop counters are around each fan-in. The calls of its branches have at
    /// least one more.
    depths: HashMap<NodeIndex, usize>,
}

/// The place of a node in the source.
#[derive(Clone, Debug, Default)]
struct Place {
    /// The fan-ins of the fan-outs around it, outermost first.
    around: Vec<NodeIndex>,
    /// Whether it is a fan-in of branches. Other fan-ins wait for a time or for answers.
    has_branches: bool,
}

/// A branch of a fan-out, or the workflow function itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Branch<'t> {
    /// The fan-in where it ends.
    pub(crate) fan_in: Option<NodeIndex>,
    /// The path of that fan-in, and then the index of the branch.
    path: &'t [u32],
}

impl<'t> Branch<'t> {
    /// The workflow function itself.
    pub(crate) const WHOLE: Branch<'static> = Branch { fan_in: None, path: &[] };

    /// The path of the fan-in where it ends.
    pub(crate) fn path_of_fan_in(&self) -> &'t [u32] {
        self.path.split_last().map_or(&[], |(_, path)| path)
    }
}

impl<'t> Tree<'t> {
    pub(crate) fn of(definition: &'t Definition, instances: &'t [InstanceReport]) -> Self {
        let nodes = definition.nodes.iter().enumerate().map(|(index, node)| (node.name, index.into()));
        let nodes: HashMap<_, NodeIndex> = nodes.collect();
        let mut places = vec![Place::default(); definition.nodes.len()];
        note(definition.outline, &mut Vec::new(), &mut places);
        let depth = |one: &InstanceReport| Some((*nodes.get(&*one.node)?, one.path.len()));
        let depths = instances.iter().filter_map(depth).collect();
        Tree { nodes, places, depths }
    }

    /// The node with this name. `None` if it belongs to another definition.
    pub(crate) fn node(&self, name: &str) -> Option<NodeIndex> {
        self.nodes.get(name).copied()
    }

    /// The innermost branch that contains an instance. Fan-ins that the report leaves out are skipped.
    pub(crate) fn branch(&self, node: NodeIndex, path: &'t [u32]) -> Branch<'t> {
        let mut around = self.places[usize::from(node)].around.iter().rev();
        let branch = around.find_map(|fan_in| {
            let path = path.get(..=*self.depths.get(fan_in)?)?;
            Some(Branch { fan_in: Some(*fan_in), path })
        });
        branch.unwrap_or(Branch::WHOLE)
    }

    /// The branch around the fan-out of a branch.
    pub(crate) fn outer(&self, branch: Branch<'t>) -> Option<Branch<'t>> {
        Some(self.branch(branch.fan_in?, branch.path_of_fan_in()))
    }

    /// Whether a node is the fan-in of branches.
    pub(crate) fn has_branches(&self, node: NodeIndex) -> bool {
        self.places[usize::from(node)].has_branches
    }
}

/// Records the places of the nodes in a part of the source.
fn note(outline: &[Outline], around: &mut Vec<NodeIndex>, places: &mut [Place]) {
    for part in outline {
        let (node, branches): (_, Vec<&[Outline]>) = match part {
            Outline::Call { node } | Outline::Wait { node, .. } => (node, Vec::new()),
            Outline::Map { node, body, .. } => (node, vec![body]),
            Outline::Join { node, branches } => (node, branches.to_vec()),
            Outline::Choice { arms, .. } => {
                arms.iter().for_each(|(_, arm)| note(arm, around, places));
                continue;
            }
            Outline::Loop { body, .. } | Outline::Group { body, .. } => {
                note(body, around, places);
                continue;
            }
            _ => continue,
        };
        places[usize::from(*node)] = Place { around: around.clone(), has_branches: !branches.is_empty() };
        around.push(*node);
        branches.into_iter().for_each(|branch| note(branch, around, places));
        around.pop();
    }
}
