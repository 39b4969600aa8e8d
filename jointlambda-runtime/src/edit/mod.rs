//! Edits what is left of a run, in memory. `client/operations/repair.rs` says how an edit takes effect.
//!
//! A redrive and a move already hold that continuation in memory, so a repair needs no new format of rows.
//!
//! - To *set* a value, `codec/splice.rs` puts the encoded JSON into the stored bytes at its path. The variable's type then reads
//!   the whole value, and writes it again. So a part that JSON cannot express stays as it is, and no type needs code for JSON.
//! - To *give* a result, the workflow's code runs on that result, and what follows replaces the call.

pub(crate) mod child;
pub(crate) mod records;
mod request;
pub(crate) mod steps;

use std::collections::BTreeMap;

use bytes::Bytes;

pub use self::request::{EditKind, Repair};
use self::{
    records::StoredEdit,
    request::Edit,
    steps::{EditableStep, arguments, one_call, steps, titles, variables},
};
use crate::{
    codec::{
        self, convert,
        splice::{Path, listed},
    },
    definition::{NodeIndex, NodeKind, VarIndex},
    error::{Failed, Fault},
    lang::{lock::Described, machine::Input},
    protocol::glue::{self, Loaded},
    runtime::{Runtime, actor::Actor},
    store::step::Step,
    wire::{
        continuation::REQUEST,
        envelope::{Call, CloudSet, Continuation, EventId, Failure, Fork, Frame, Value},
        note::Repaired,
    },
};

/// How many of the next steps are named.
const MAX_NEXT: usize = 10;

/// Makes the edits of one repair. All values that it needs are in place.
pub(crate) struct Editor<'a> {
    pub(crate) runtime: &'a Runtime,
    pub(crate) repair: &'a Repair,
    /// The actor of the run that continues with the edits. Tickets name it.
    pub(crate) actor: &'a Actor,
    /// The fan-outs around an open call. They cannot change.
    pub(crate) around: &'a [Frame],
    /// Why the run has failed, if it has.
    pub(crate) failure: Option<&'a Failure>,
}

/// What the edits have done.
#[derive(Clone, Default)]
pub(crate) struct Edited {
    pub(crate) edits: Vec<StoredEdit>,
    /// The titles of the first steps that follow.
    pub(crate) next: Vec<String>,
    /// The titles of the steps with effects that run again.
    pub(crate) repeats: Vec<String>,
    pub(crate) warnings: Vec<String>,
    /// The results that were given, each with its branch.
    pub(crate) given: Vec<(Vec<u32>, Bytes)>,
}

impl Edited {
    /// What the row of the new run says about its repair.
    pub(crate) fn note(&self, mark: EventId) -> Box<Repaired> {
        let given = self.given.iter().filter(|(_, result)| !codec::is_err(result));
        Box::new(Repaired { mark, given: given.map(|(branch, _)| branch.clone()).collect() })
    }
}

/// Where a value is, at a step.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Slot {
    Variable(VarIndex),
    Argument(NodeIndex, usize),
}

/// A value that can be set. Its branch is `None` if a fan-out around the edited part holds it.
type Place = (Option<Vec<u32>>, Slot);

impl Editor<'_> {
    /// An error says why the repair is refused.
    pub(crate) fn apply(&self, left: &mut Continuation) -> Result<Edited, String> {
        pass_given_calls(self.runtime, self.actor, left).map_err(|fault| fault.to_string())?;

        let mut edited = Edited::default();
        for edit in &self.repair.edits {
            let made = match edit.kind {
                EditKind::Set => self.set(edit, left, &mut edited.warnings)?,
                EditKind::Give | EditKind::Fail => match self.end_child(edit, left, &mut edited.given)? {
                    Some(made) => made,
                    None => self.end_call(edit, left, &mut edited.given)?,
                },
            };
            edited.edits.push(made);
        }
        self.check_no_wait_is_vacant(left)?;

        edited.next =
            steps(self.around, left).iter().take(MAX_NEXT).map(|step| step.title(self.runtime)).collect();
        Ok(edited)
    }

    fn described(&self) -> Result<&Described, String> {
        self.runtime.described().ok_or_else(|| {
            "only a workflow with a lock file can check the type of a value: write `#[workflow(lock = \"NAME.lock\")]`".to_owned()
        })
    }

    fn set(
        &self,
        edit: &Edit,
        left: &mut Continuation,
        warnings: &mut Vec<String>,
    ) -> Result<StoredEdit, String> {
        let (described, whole) = (self.described()?, listed([&edit.name]));
        let (name, path) = Path::split(&edit.name)
            .ok_or(format!("{whole} is no name with a path, such as `order.items[2].price`"))?;
        let ((branch, slot), step) = self.find(name, left, warnings)?;
        let branch = branch.ok_or(format!(
            "{whole} is kept by the other branches or the `within` around the open call, so it cannot change now"
        ))?;
        let set = |old: &Bytes, recode: fn(&[u8]) -> _| {
            let new = path
                .set(old, edit.value()?, &recode)
                .map_err(|why| format!("the value for {whole} does not fit: {why}"))?;
            Ok::<_, String>((
                StoredEdit::new(edit.kind, &edit.name, step, [path.get(old), path.get(&new)]),
                new,
            ))
        };
        let loaded =
            |value: &Value| value.bytes().cloned().expect("values are loaded before they are edited");
        match (part_of(left, &branch), slot) {
            (Continuation::Call(call), Slot::Argument(node, position)) => {
                let (mut all, of) = (
                    convert::items(&loaded(&call.args)).unwrap_or_default(),
                    described.takes(node.into())[position].1,
                );
                let argument = all.get_mut(position).ok_or("the call has lost its arguments")?;
                let (made, new) = set(argument, of.recode)?;
                *argument = new;
                call.args = Value::Inline(convert::tuple(&all));
                Ok(made)
            }
            (
                Continuation::Call(Call { vars, .. }) | Continuation::Fork(Fork { vars, .. }),
                Slot::Variable(index),
            ) => {
                let (variable, of) = described.variable(index);
                if variable.topic.is_some() || !variable.signals.is_empty() {
                    return Err(format!(
                        "{whole} belongs to a wait, and cannot be set: send the message or the signal"
                    ));
                }
                let (_, value) = vars.iter_mut().find(|(own, _)| *own == index).expect("it was found there");
                let old = loaded(value);
                let (made, new) = set(&old, of.recode)?;
                let has_changed = new != old;
                *value = Value::Inline(new);

                if has_changed && let Some(copy) = self.stale_copy(name, &old, &branch, left) {
                    return Err(format!(
                        "the argument `{copy}` may be a copy of `{name}`, and its call would still get the old value: set `{copy}` too, \
                         to the value that the call should get"
                    ));
                }
                Ok(made)
            }
            _ => unreachable!("only steps have values"),
        }
    }

    /// An argument that has the name or the old value of a variable, and that this repair leaves as it is. `holder` is the branch that
    /// holds the variable.
    fn stale_copy(&self, name: &str, old: &Bytes, holder: &[u32], left: &mut Continuation) -> Option<String> {
        let name = name.split('#').next();
        let is_ended = |step: &EditableStep<'_>| {
            self.repair.outcomes().any(|edit| step.is_named(self.runtime, &edit.name))
        };
        let pending = steps(self.around, left)
            .into_iter()
            .filter(|step| step.branch.starts_with(holder) && !is_ended(step));

        Vec::from_iter(pending.map(EditableStep::without_variables)).into_iter().find_map(|step| {
            let Continuation::Call(call) = part_of(left, &step.branch) else { return None };
            let values = convert::items(call.args.bytes()?).unwrap_or_default();

            let mut all = arguments(self.runtime, step.node).into_iter().zip(values);
            let copy = all.find(|(label, value)| {
                (label.rsplit("::").next() == name || value == old) && !self.sets(label)
            });
            copy.map(|(label, _)| label)
        })
    }

    /// Whether this repair sets the value with this label, or a part of it.
    fn sets(&self, label: &str) -> bool {
        self.repair.edits.iter().any(|edit| Path::split(&edit.name).is_some_and(|(own, _)| own == label))
    }

    /// The one place with this name, and the title of a step that sees it.
    fn find(
        &self,
        name: &str,
        left: &Continuation,
        warnings: &mut Vec<String>,
    ) -> Result<(Place, String), String> {
        let (runtime, all) = (self.runtime, steps(self.around, left));
        let chosen: Vec<_> = all
            .iter()
            .filter(|step| self.repair.at.as_ref().is_none_or(|at| step.is_named(runtime, at)))
            .collect();
        if let (Some(at), []) = (&self.repair.at, &chosen[..]) {
            return Err(format!(
                "the run is not at {}; its steps are {}",
                listed([at]),
                titles(runtime, &all)
            ));
        }
        let (mut found, mut names) = (BTreeMap::<Place, &EditableStep<'_>>::new(), Vec::new());
        for step in chosen {
            for (label, place) in self.places(step) {
                if label == name && (!found.contains_key(&place) || step.has_caused(runtime, self.failure)) {
                    found.insert(place, step);
                }
                if !names.contains(&label) {
                    names.push(label);
                }
            }
        }
        if found.values().any(|step| step.has_caused(runtime, self.failure)) {
            found.retain(|_, step| step.has_caused(runtime, self.failure));
        }
        if found.len() > 1 {
            return Err(format!(
                "several steps have a {} of their own: choose one of {} with `--at`",
                listed([name]),
                titles(runtime, found.into_values())
            ));
        }
        let (place, step) = found.pop_first().ok_or_else(|| {
            format!("the run has no {} now; the names are {}", listed([name]), listed(&names))
        })?;
        if self.repair.at.is_some() && place.0.as_ref().is_some_and(|holder| *holder != step.branch) {
            warnings.push(format!(
                "the branches share `{name}`, so it changes for all of them, and for the code after them"
            ));
        }
        if let Slot::Argument(..) = place.1 {
            let namesakes = names
                .iter()
                .filter(|label| label.rsplit("::").next() == name.rsplit("::").next() && !self.sets(label));
            warnings.extend(namesakes.map(|label| {
                format!("`{label}` keeps its value: an argument is a copy that was made before its call")
            }));
        }
        Ok((place, step.title(runtime)))
    }

    fn places(&self, step: &EditableStep<'_>) -> impl Iterator<Item = (String, Place)> {
        let arguments = arguments(self.runtime, step.node).into_iter().enumerate();
        let arguments = arguments.map(|(position, label)| {
            (label, (Some(step.branch.clone()), Slot::Argument(step.node, position)))
        });
        arguments.chain(variables(self.runtime, &step.scopes).into_iter().map(|variable| {
            let branch =
                variable.scope.checked_sub(self.around.len()).map(|depth| step.branch[..depth].to_vec());
            (variable.label, (branch, Slot::Variable(variable.index)))
        }))
    }

    /// Replaces a call by what follows its result, or its failure.
    fn end_call(
        &self,
        edit: &Edit,
        left: &mut Continuation,
        given: &mut Vec<(Vec<u32>, Bytes)>,
    ) -> Result<StoredEdit, String> {
        let (runtime, mut all) = (self.runtime, steps(self.around, left));
        let step = all.swap_remove(one_call(runtime, &all, &edit.name, self.failure)?);
        let (title, EditableStep { branch, .. }) = (step.title(runtime), step);
        let frames = [self.around, &frames_to(left, &branch)].concat();
        let part = part_of(left, &branch);
        let Continuation::Call(call) = part else { unreachable!("the step is a call") };
        let (node, function) = runtime.callee(call.node).map_err(|fault| fault.to_string())?;
        let mut instance =
            Step::new(self.actor, frames.clone(), call.node, call.turns.clone(), CloudSet::NONE);
        let cause = format!("an operator has failed it: {}", self.repair.why);
        let (input, result) = match (edit.kind, &node.kind) {
            (EditKind::Give, NodeKind::Call { function, .. }) if node.line.is_empty() => {
                let codec = self.described()?.result_of(*function).ok_or("the result has no JSON")?;
                let misfit = |why: String| format!("the result for `{title}` does not fit: {why}");
                let result = Path::default().set(&[], edit.value()?, &codec.recode).map_err(misfit)?;
                (
                    Some(Input::One((codec.decode)(&result).map_err(|fault| misfit(fault.to_string()))?)),
                    Some(result),
                )
            }
            (EditKind::Give, _) => {
                return Err(format!(
                    "`{title}` and the `pure` calls after it have one commit, so it takes no result: set its arguments"
                ));
            }
            (_, NodeKind::Call { caught: true, .. }) => {
                (Some(Input::Failed(Failed::of(function.name, &cause))), None)
            }
            _ => (None, None),
        };
        let loaded = Loaded { frames, vars: call.vars.clone(), ..Loaded::default() };
        *part = match input {
            None => Continuation::Failed(instance.failure(node, cause, 1)),
            Some(input) => {
                glue::after_call(runtime, &mut instance, input, loaded).map_err(|fault| fault.to_string())?
            }
        };
        given.extend(result.clone().map(|result| (branch, result)));
        Ok(StoredEdit::new(edit.kind, &title, title.clone(), [None, result]))
    }
}

/// Replaces each call to which a detour has given a result by what follows it. Tickets that this makes name the actor's run.
pub(crate) fn pass_given_calls(
    runtime: &Runtime,
    actor: &Actor,
    left: &mut Continuation,
) -> Result<(), Fault> {
    for branch in Vec::from_iter(steps(&[], left).into_iter().map(|step| step.branch)) {
        let Continuation::Call(call) = part_of(left, &branch) else { continue };
        let Some(result) = call.carried::<Bytes>(REQUEST) else { continue };
        let Call { node, turns, mut vars, .. } = call.clone();
        vars.pop();

        let (function, _) = runtime.called_at(runtime.node(node)?)?;
        let codec = runtime.described().and_then(|described| described.result_of(function));
        let input = Input::One((codec.expect("the translation has checked the result").decode)(&result)?);

        let frames = frames_to(left, &branch);
        let mut instance = Step::new(actor, frames.clone(), node, turns, CloudSet::NONE);
        let loaded = Loaded { frames, vars, ..Loaded::default() };
        *part_of(left, &branch) = glue::after_call(runtime, &mut instance, input, loaded)?;
    }
    Ok(())
}

/// The part that these branches lead to.
pub(crate) fn part_of<'c>(left: &'c mut Continuation, branch: &[u32]) -> &'c mut Continuation {
    branch.iter().fold(left, |part, index| match part {
        Continuation::Fork(fork) => &mut fork.branches[*index as usize],
        _ => unreachable!("a branch is in a fan-out"),
    })
}

/// The frames around that part.
fn frames_to(mut left: &Continuation, branch: &[u32]) -> Vec<Frame> {
    let each = branch.iter().map_while(|&index| {
        let Continuation::Fork(fork) = left else { return None };
        left = &fork.branches[index as usize];
        Some(Frame { index, ..Frame::of_first(fork) })
    });
    each.collect()
}
