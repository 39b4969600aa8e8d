//! The steps in what is left of a run, and their variables, by the names that people see.

use crate::{
    codec::splice::listed,
    definition::{NodeIndex, VarIndex},
    runtime::Runtime,
    wire::{
        continuation::BEGUN_AT,
        envelope::{Continuation, Failure, Frame, Value, Vars, path},
    },
};

/// A call, a wait, or a fan-in whose branches have ended.
pub(crate) struct EditableStep<'c> {
    pub(crate) node: NodeIndex,
    pub(crate) path: Vec<u32>,
    /// The indexes of the branches that lead to it.
    pub(crate) branch: Vec<u32>,
    /// The variables of the fan-outs around it, and then its own.
    pub(super) scopes: Vec<&'c Vars>,
}

/// A variable that a step can see.
pub(crate) struct Variable<'c> {
    /// Its name. If others have it too, a number follows, as in `total#2`.
    pub(crate) label: String,
    pub(crate) value: &'c Value,
    pub(super) index: VarIndex,
    /// The position of the scope that holds it.
    pub(super) scope: usize,
}

/// The steps of a continuation inside these frames.
pub(crate) fn steps<'c>(around: &'c [Frame], left: &'c Continuation) -> Vec<EditableStep<'c>> {
    let scopes = around.iter().map(|frame| &frame.vars).collect();
    let mut all = Vec::new();
    collect(
        left,
        EditableStep { node: NodeIndex(0), path: path(around, &[]), branch: Vec::new(), scopes },
        &mut all,
    );
    all
}

fn collect<'c>(part: &'c Continuation, mut step: EditableStep<'c>, all: &mut Vec<EditableStep<'c>>) {
    let (node, turns, vars, branches) = match part {
        Continuation::Call(call) => (call.node, &call.turns, &call.vars, &[][..]),
        Continuation::Fork(fork) => (fork.join, &fork.turns, &fork.vars, &fork.branches[..]),
        _ => return,
    };
    step.path.extend(turns);
    step.scopes.push(vars);
    let before = all.len();
    for (index, part) in (0..).zip(branches) {
        let [path, branch] = [&step.path, &step.branch].map(|outer| [outer, &[index][..]].concat());
        collect(part, EditableStep { node, path, branch, scopes: step.scopes.clone() }, all);
    }
    if all.len() == before {
        all.push(EditableStep { node, ..step });
    }
}

/// The variables in these scopes that the workflow has named. A branch that changes one has its newest value.
pub(crate) fn variables<'c>(runtime: &Runtime, scopes: &[&'c Vars]) -> Vec<Variable<'c>> {
    let name_of =
        |index: VarIndex| runtime.code.vars.get(usize::from(index)).filter(|name| !name.contains(' '));
    let all = scopes
        .iter()
        .enumerate()
        .flat_map(|(scope, vars)| vars.iter().map(move |(index, value)| (*index, (scope, value))));
    let all: std::collections::BTreeMap<_, _> = all.collect();
    let each = all.iter().filter_map(|(&index, &(scope, value))| {
        let name = name_of(index)?;
        let namesakes = || all.keys().filter(|other| name_of(**other) == Some(name));
        let label = match namesakes().count() {
            1 => (*name).to_owned(),
            _ => format!("{name}#{}", namesakes().filter(|other| **other <= index).count()),
        };
        Some(Variable { label, value, index, scope })
    });
    each.collect()
}

/// The names of the arguments at a node, such as `ship::address`. Only a workflow with a lock file has them.
pub(crate) fn arguments(runtime: &Runtime, node: NodeIndex) -> Vec<String> {
    let (Some(described), Ok((_, function))) = (runtime.described(), runtime.callee(node)) else {
        return Vec::new();
    };
    described.takes(node.into()).iter().map(|(name, _)| format!("{}::{name}", function.name)).collect()
}

impl<'c> EditableStep<'c> {
    /// A step whose variables are not needed.
    pub(crate) fn at(node: NodeIndex, path: Vec<u32>) -> Self {
        EditableStep { node, path, branch: Vec::new(), scopes: Vec::new() }
    }

    pub(crate) fn without_variables(self) -> EditableStep<'static> {
        EditableStep { node: self.node, path: self.path, branch: self.branch, scopes: Vec::new() }
    }

    /// Whether it is a call that names the row of its beginning in an earlier run, as one that a move has taken along does.
    pub(crate) fn has_moved(&self) -> bool {
        self.scopes.last().is_some_and(|vars| vars.iter().any(|(index, _)| *index == BEGUN_AT))
    }

    /// Its name with its path, as a report has it.
    pub(crate) fn title(&self, runtime: &Runtime) -> String {
        let name = runtime.label_of(self.node).or(runtime.node(self.node).ok().map(|node| node.name));
        let path = if self.path.is_empty() { String::new() } else { format!("{:?}", self.path) };
        name.unwrap_or_default().to_owned() + &path
    }

    /// Whether a text such as `charge` or `charge[3, 0]` names it. The name of a function stands for all its calls.
    pub(crate) fn is_named(&self, runtime: &Runtime, text: &str) -> bool {
        let (name, path) = text.split_at(text.find('[').unwrap_or(text.len()));
        let names = [
            runtime.node(self.node).ok().map(|node| node.name),
            runtime.callee(self.node).ok().map(|(_, function)| function.name),
            runtime.code.links.child_at(self.node).ok().map(|child| child.name),
            runtime.label_of(self.node),
        ];
        names.contains(&Some(name.trim()))
            && (path.is_empty() || serde_json::from_str::<Vec<u32>>(path).is_ok_and(|path| path == self.path))
    }

    pub(super) fn has_caused(&self, runtime: &Runtime, failure: Option<&Failure>) -> bool {
        let name = runtime.node(self.node).map_or("", |node| node.name);
        failure.is_some_and(|failure| failure.at == name && failure.path == self.path)
    }
}

/// The titles of some steps, for a message.
pub(crate) fn titles<'s>(runtime: &Runtime, steps: impl IntoIterator<Item = &'s EditableStep<'s>>) -> String {
    listed(steps.into_iter().map(|step| step.title(runtime)))
}

/// The position of the one call that a text names. Of several, the one that has failed the run is meant.
pub(crate) fn one_call(
    runtime: &Runtime,
    all: &[EditableStep<'_>],
    text: &str,
    failure: Option<&Failure>,
) -> Result<usize, String> {
    let calls = || all.iter().enumerate().filter(|(_, step)| runtime.callee(step.node).is_ok());
    let mut named: Vec<_> = calls().filter(|(_, step)| step.is_named(runtime, text)).collect();
    if let Some(&only) =
        named.iter().find(|(_, step)| step.has_caused(runtime, failure) || step.title(runtime) == text)
    {
        named = vec![only];
    }
    match named[..] {
        [(at, _)] => Ok(at),
        [] if all
            .iter()
            .any(|step| runtime.code.links.child_at(step.node).is_ok() && step.is_named(runtime, text)) =>
        {
            Err(format!(
                "{} takes a result only if its child has ended without a value, and has left no children running: if it is still open, let it end; or `cancel` the run first, which stops them all",
                listed([text])
            ))
        }
        [] => Err(format!(
            "there is no call {} to choose; the calls are {}",
            listed([text]),
            titles(runtime, calls().map(|(_, step)| step))
        )),
        _ => Err(format!(
            "{} names several calls: write one of {}",
            listed([text]),
            titles(runtime, named.iter().map(|(_, step)| *step))
        )),
    }
}
