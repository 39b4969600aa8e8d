//! The steps that all runs of a key have reached, as one tree. A step that several runs have reached counts as the last one's.

use std::{collections::BTreeMap, mem};

use jointlambda_lock::Hash;

use super::Source;
use crate::{
    carryover::Obstacle,
    definition::NodeIndex,
    edit::steps::EditableStep,
    error::{Fault, StoreError},
    recovery::redrive::{Reached, survey},
    runtime::Runtime,
    store::runs::Run,
};

/// The steps of a run or of a branch, in their order.
pub(in crate::carryover) type Sequence = Vec<PastStep>;

/// The runs that can still be read, the first one first, and their steps outside of branches.
pub(in crate::carryover) struct Timeline<'r> {
    pub(in crate::carryover) sources: Vec<Source<'r>>,
    pub(in crate::carryover) steps: Sequence,
}

pub(in crate::carryover) struct PastStep {
    /// The index of its run.
    pub(in crate::carryover) run: usize,
    pub(in crate::carryover) reached: Reached,
    /// Its node in each run that has reached it.
    pub(in crate::carryover) nodes: BTreeMap<usize, NodeIndex>,
    pub(in crate::carryover) branches: BTreeMap<u32, Sequence>,
    /// What names its site in all definitions.
    site: &'static str,
}

impl<'r> Timeline<'r> {
    pub(in crate::carryover) async fn read(runtime: &'r Runtime, runs: &'r [Run]) -> Result<Self, Fault> {
        let mut timeline = Timeline { sources: Vec::new(), steps: Vec::new() };
        for run in runs {
            match timeline.add(runtime, run).await {
                Ok(()) => {}
                Err(Obstacle::Fault(fault)) if !matches!(fault, Fault::Store(StoreError::Corrupt(_))) => {
                    return Err(fault);
                }
                // Its definition or its large values are gone, so nobody can tell what it has made of the earlier steps.
                Err(_) => timeline.steps.clear(),
            }
        }
        Ok(timeline)
    }

    pub(in crate::carryover) fn reader_of(&self, step: &PastStep) -> &Runtime {
        self.sources[step.run].reader()
    }

    pub(in crate::carryover) fn title(&self, step: &PastStep) -> String {
        step.as_step().title(self.reader_of(step))
    }

    /// The titles of the steps that have failed.
    pub(in crate::carryover) fn failed(&self) -> Vec<String> {
        flatten(&self.steps)
            .into_iter()
            .filter(|step| step.reached.has_failed)
            .map(|step| self.title(step))
            .collect()
    }

    async fn add(&mut self, runtime: &'r Runtime, run: &'r Run) -> Result<(), Obstacle> {
        let source = Source::new(runtime, run)?;
        let index = self.sources.len();

        let mut own = Sequence::new();
        for reached in survey(source.reader(), run).await? {
            let branches = reached.order.iter().skip(1).step_by(2);
            let sequence = branches.fold(&mut own, |around, branch| {
                around
                    .last_mut()
                    .expect("a fan-in comes before its branches")
                    .branches
                    .entry(*branch)
                    .or_default()
            });
            let site = site_of(source.reader(), reached.node)?;
            let nodes = [(index, reached.node)].into();
            sequence.push(PastStep { run: index, reached, nodes, branches: BTreeMap::new(), site });
        }

        // An earlier step does not have the edits of a repair, unless it is in another branch.
        if let Some(repaired) = &run.note.repaired {
            repaired.given.iter().for_each(|branch| forget(&mut self.steps, branch));
        }
        extend(&mut self.steps, own, run.note.repaired.is_some());
        self.sources.push(source);
        Ok(())
    }
}

impl PastStep {
    pub(in crate::carryover) fn as_step(&self) -> EditableStep<'static> {
        EditableStep::at(self.reached.node, self.reached.path.clone())
    }
}

/// The steps, with those in their branches.
pub(in crate::carryover) fn flatten(steps: &[PastStep]) -> Vec<&PastStep> {
    let mut all = Vec::new();
    for step in steps {
        all.push(step);
        all.extend(step.branches.values().flat_map(|branch| flatten(branch)));
    }
    all
}

/// Continues a sequence with that of the next run. If that begins with a step of it, it replaces all from there on.
fn extend(before: &mut Sequence, mut after: Sequence, is_edited: bool) {
    if let Some(first) = after.first_mut()
        && let Some(at) =
            before.iter().position(|step| step.site == first.site && step.reached.path == first.reached.path)
    {
        let earlier = before.drain(at..).next().expect("it was found there");
        first.nodes.extend(earlier.nodes);
        for (index, branch) in mem::replace(&mut first.branches, earlier.branches) {
            extend(first.branches.entry(index).or_default(), branch, is_edited);
        }
    }

    if is_edited {
        before.clear();
    }
    before.append(&mut after);
}

/// Removes the steps of a branch, in any of the fan-outs.
fn forget(steps: &mut Sequence, branch: &[u32]) {
    let Some((index, inside)) = branch.split_first() else { return steps.clear() };
    steps.iter_mut().filter_map(|step| step.branches.get_mut(index)).for_each(|steps| forget(steps, inside));
}

fn site_of(reader: &Runtime, node: NodeIndex) -> Result<&'static str, Fault> {
    // The nodes of a definition that is made of the lock file are named by their ids.
    let in_file = || {
        let lock = reader.described()?.lock;
        let file = lock.file.as_ref().ok()?;
        Some(&*file.versions[file.position(Hash(lock.source.hash))?].sites.get(usize::from(node))?.id)
    };
    Ok(in_file().unwrap_or(reader.node(node)?.name))
}
