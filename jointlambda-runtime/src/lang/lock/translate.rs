//! Translates what is left of a run for the current definition. All values are in memory, and nothing is written.

mod detour;
mod lifecycle;

use std::{collections::BTreeMap, panic::catch_unwind, rc::Rc};

use bytes::Bytes;
use jointlambda_lock::{Conversion, Input, Move, Plan, Recipe, Refusal};

use super::{Described, Type};
use crate::{
    codec::{self, convert},
    definition::{NodeIndex, VarIndex, WaitKind},
    error::Failed,
    id::Digest,
    lang::{
        child::{self, LAUNCH},
        topic,
    },
    wire::wait::WaitFor,
    wire::{
        continuation::{BEGUN_AT, REQUEST, SELECTS_SINCE},
        envelope::{Call, Continuation, FanIn, Fork, Launch, Source, Value, Vars, Watch},
    },
};

/// Translates one run.
pub(crate) struct Translator<'a> {
    described: &'a Described,
    route: Move<'a>,
    plans: BTreeMap<NodeIndex, Rc<Plan>>,
    /// The topics for which it has made a new cursor.
    pub(crate) opened: Vec<String>,
}

/// The old values that a recipe can use.
#[derive(Clone, Copy, Default)]
struct Scope<'a> {
    /// Those of the fan-outs around the site, and its own.
    vars: &'a [&'a Vars],
    args: &'a [Bytes],
    itself: Option<&'a Bytes>,
}

impl<'a> Translator<'a> {
    pub(crate) fn new(described: &'a Described, route: Move<'a>) -> Self {
        let route = route.knowing(&described.compiled);
        Translator { described, route, plans: BTreeMap::new(), opened: Vec::new() }
    }

    /// Translates a continuation inside the fan-outs with these variables.
    pub(crate) fn continuation(
        &mut self,
        old: &Continuation,
        around: &[&Vars],
    ) -> Result<Continuation, Refusal> {
        match old {
            Continuation::Call(call) => self.call(call, around),
            Continuation::Fork(fork) => self.fork(fork, around),
            _ => Ok(old.clone()),
        }
    }

    fn call(&mut self, old: &Call, around: &[&Vars]) -> Result<Continuation, Refusal> {
        let plan = self.plan(old.node, &old.turns)?;
        let (vars, args) =
            ([around, &[&old.vars]].concat(), convert::items(loaded(&old.args)).unwrap_or_default());
        let scope = Scope { vars: &vars, args: &args, itself: None };
        if let Some(entered) = self.detour(old.node, &old.turns, scope)? {
            return Ok(entered);
        }

        let mut vars = self.variables(&plan, scope)?;
        vars.extend(old.vars.iter().filter(|(index, _)| *index >= BEGUN_AT).cloned());
        let args = Value::Inline(convert::tuple(&self.arguments(&plan, scope)?));
        Ok(Continuation::Call(Call {
            node: plan.to.into(),
            turns: old.turns.clone(),
            args,
            vars,
            gathers: None,
        }))
    }

    fn fork(&mut self, old: &Fork, around: &[&Vars]) -> Result<Continuation, Refusal> {
        let (plan, inside) = (self.plan(old.join, &old.turns)?, [around, &[&old.vars]].concat());
        let (scope, types) = (Scope { vars: &inside, ..Scope::default() }, self.described.results(plan.to));
        if let Some(entered) = self.detour(old.join, &old.turns, scope)? {
            return Ok(entered);
        }

        if old.branches.len() > self.described.lock.source.max_branches as usize {
            return Err(over("max_branches"));
        }
        let mut vars = self.variables(&plan, scope)?;
        vars.extend(old.vars.iter().filter(|(index, _)| [REQUEST, SELECTS_SINCE].contains(index)).cloned());
        self.pending_compensation(plan.to, &mut vars)?;
        if let Some((_, launch)) = old.vars.iter().find(|(index, _)| *index == LAUNCH) {
            let child::Launch { key, input } =
                codec::unpack(loaded(launch), "a child").map_err(|_| misfit())?;
            if old.wait_for() == Some(WaitFor::Detached) {
                remember_input(&mut vars, &input)?;
            }
            let input = self.arguments(&plan, Scope { args: &[input], ..scope })?.pop().ok_or_else(misfit)?;
            vars.push((LAUNCH, Value::Inline(codec::pack(&child::Launch { key, input }))));
        }
        let is_message = matches!(old.wait_for(), Some(WaitFor::Message(_)));
        let mut branches = Vec::with_capacity(old.branches.len());
        for (index, branch) in old.branches.iter().enumerate() {
            let mut branch = self.continuation(branch, &inside)?;
            match &mut branch {
                // It is read again, as the new type.
                Continuation::Return(_) if is_message => branch = Continuation::Answer,
                Continuation::Return(value) | Continuation::Err(value) if !types.is_empty() => {
                    let (at, scope) =
                        (index.min(types.len() - 1), Scope { itself: Some(loaded(value)), ..scope });
                    *value = Value::Inline(self.make(&plan.results[at], types[at], scope)?);
                }
                _ => {}
            }
            branches.push(branch);
        }
        Ok(Continuation::Fork(Fork {
            join: plan.to.into(),
            turns: old.turns.clone(),
            vars,
            branches,
            fan_in: self.fan_in(old.fan_in.clone(), plan.to.into())?,
        }))
    }

    /// A wait keeps its time and its ticket.
    fn fan_in(&self, mut fan_in: FanIn, node: NodeIndex) -> Result<FanIn, Refusal> {
        match &mut fan_in {
            FanIn::Wait { wait, .. } => {
                wait.precise = self.described.lock.source.wait_of(node) == Some(WaitKind::PreciseTime);
                if let Some(Watch::Source(Source::Message(message))) = &mut wait.watch {
                    let (name, _) =
                        self.route.old().topics.get(usize::from(message.topic)).ok_or_else(misfit)?;
                    message.topic = self.route.new_topic(name).ok_or_else(misfit)?.0 as u16;
                }
            }
            // The new branches may have more than one call.
            FanIn::All { launch: launch @ Launch::Chunks(_), .. } => *launch = Launch::AtOnce,
            _ => {}
        }
        Ok(fan_in)
    }

    fn plan(&mut self, node: NodeIndex, turns: &[u32]) -> Result<Rc<Plan>, Refusal> {
        if turns.iter().any(|turn| *turn >= self.described.lock.source.max_turns) {
            return Err(over("max_turns"));
        }
        if !self.plans.contains_key(&node) {
            self.route.old().sites.get(usize::from(node)).ok_or_else(misfit)?;
            self.plans.insert(node, Rc::new(self.route.plan(node.into())?));
        }
        Ok(self.plans[&node].clone())
    }

    fn variables(&mut self, plan: &Plan, scope: Scope<'_>) -> Result<Vars, Refusal> {
        let each = self.route.target().sites[plan.to].keeps.iter().zip(&plan.variables);
        each.map(|(&(_, index), recipe)| {
            let mut value = self.make(recipe, self.described.types.vars[usize::from(index)], scope)?;
            if let Some(name) = &self.route.target().variables[usize::from(index)].topic {
                value = topic::renamed_cursor(&value, name).ok_or_else(misfit)?;
            }
            Ok((VarIndex(index), Value::Inline(value)))
        })
        .collect()
    }

    fn arguments(&mut self, plan: &Plan, scope: Scope<'_>) -> Result<Vec<Bytes>, Refusal> {
        self.described
            .takes(plan.to)
            .into_iter()
            .zip(&plan.arguments)
            .map(|((_, of), recipe)| self.make(recipe, of, scope))
            .collect()
    }

    /// Translates the content of an `Ok`, or the first field of a struct.
    fn in_first_field(
        &mut self,
        whole: &Bytes,
        recipe: &Recipe,
        of: Type,
        scope: Scope<'_>,
    ) -> Result<Bytes, Refusal> {
        let (name, old) = convert::entries(whole).and_then(|all| all.first().copied()).ok_or_else(misfit)?;
        let (start, old) = (1 + name.len(), whole.slice_ref(old));
        let made = self.make(recipe, of, Scope { itself: Some(&old), ..scope })?;
        Ok([&whole[..start], &made, &whole[start + old.len()..]].concat().into())
    }

    fn make(&mut self, recipe: &Recipe, of: Type, scope: Scope<'_>) -> Result<Bytes, Refusal> {
        match recipe {
            Recipe::Same(input) => scope.get(*input).cloned(),
            Recipe::ByValue(input, Conversion { refusal: Refusal { why, help }, .. }) => {
                let converted = of.convert(scope.get(*input)?);
                converted.map_err(|loss| Refusal { why: format!("{why} {loss}"), help: help.clone() })
            }
            Recipe::List(input, elements) => {
                let list = scope.get(*input)?;
                let made = self.in_first_field(list, elements, of, scope)?;
                of.convert(&made).map_err(|loss| Refusal {
                    why: format!("the list of a `for` {loss}"),
                    help: "return a `Vec` of its elements".to_owned(),
                })
            }
            Recipe::Open(name) => {
                self.opened.push(name.clone());
                Ok(topic::new_cursor(name))
            }
            Recipe::Call(index, params) => {
                let function = &self.described.locked.upgrades[*index];
                let refused = |why| Refusal {
                    why,
                    help: format!(
                        "correct `{}`: its parameters have the types that the old runs have stored",
                        function.name
                    ),
                };
                let args =
                    params.iter().zip(function.types).map(|(recipe, of)| self.make(recipe, *of, scope));
                let args = args.collect::<Result<Vec<_>, _>>().map_err(|refusal| refused(refusal.why))?;
                match catch_unwind(|| (function.call)(&args)) {
                    Ok(made) => made.map_err(|fault| refused(fault.to_string())),
                    Err(panic) => Err(Refusal {
                        why: format!("`{}` has failed: {}", function.name, Failed::of_panic(&*panic)),
                        help: "correct that function".to_owned(),
                    }),
                }
            }
        }
    }
}

impl Described {
    /// Reads a message that was sent with the `shape` of another definition. It is stored as an `Ok`.
    pub(crate) fn message(&self, topic: usize, shape: u32, stored: &Bytes) -> Result<Bytes, Refusal> {
        let name = self.code.links.topics[topic].name;
        let unknown = || Refusal {
            why: format!("a message of `{name}` has a type that the lock file does not have"),
            help: "restore the run's version there, and run `lock`".to_owned(),
        };
        let file = self.file().map_err(|_| unknown())?;
        let from = file
            .versions
            .iter()
            .position(|version| file.topic_in(version, name).is_some_and(|(_, own)| own == shape));
        let route = from.and_then(|from| Move::new(file, &self.functions, from)).ok_or_else(unknown)?;
        let recipe = route.message(name).ok_or_else(unknown)??;
        Translator::new(self, route).in_first_field(
            stored,
            &recipe,
            self.locked.topics[topic],
            Scope::default(),
        )
    }
}

impl<'a> Scope<'a> {
    fn get(self, input: Input) -> Result<&'a Bytes, Refusal> {
        let found = match input {
            // A branch that changes a variable has the newest value of it.
            Input::Variable(index) => self
                .vars
                .iter()
                .rev()
                .copied()
                .flatten()
                .find(|(own, _)| own.0 == index)
                .map(|(_, value)| loaded(value)),
            Input::Argument(position) => self.args.get(position),
            Input::Itself => self.itself,
        };
        found.ok_or_else(misfit)
    }
}

/// Adds the digest of an input to the variables of a `detach`. The old run may have started the detached one with it, or still do so.
fn remember_input(vars: &mut Vars, input: &Bytes) -> Result<(), Refusal> {
    let mut digests: Vec<Digest> = match vars.pop_if(|(index, _)| *index == REQUEST) {
        Some((_, earlier)) => codec::unpack(loaded(&earlier), "earlier inputs").map_err(|_| misfit())?,
        None => Vec::new(),
    };
    digests.push(Digest::of(&codec::canonical(input)));
    vars.push((REQUEST, Value::Inline(codec::pack(&digests))));
    Ok(())
}

fn loaded(value: &Value) -> &Bytes {
    value.bytes().expect("values are loaded before they are translated")
}

fn over(bound: &str) -> Refusal {
    Refusal {
        why: format!("the run is over the new `{bound}`"),
        help: format!("raise `#[workflow({bound} = …)]`"),
    }
}

fn misfit() -> Refusal {
    Refusal {
        why: "the run does not fit its version in the lock file".to_owned(),
        help: "restore the file from version control".to_owned(),
    }
}
