//! How a run gets from a site of one definition to the current definition, or why it cannot.

use std::{collections::BTreeSet, fmt};

use crate::{
    Around, Compiled, Detour, File, Kind, Site, Variable, Version, detour::argument_texts,
    version::unformatted,
};

/// In `moves`: the user has yet to say where the runs go.
pub(crate) const UNDECIDED: &str = "?";

/// In `moves`: the runs end on their own definition.
pub(crate) const STAYS: &str = "stays";

/// An `#[upgrade]` function.
#[derive(Clone, Debug)]
pub struct Function {
    /// Its name.
    pub name: &'static str,
    /// The hash of the last definition that it is for.
    pub from: &'static str,
    /// What it returns, as its attribute says: `var = coupon`, `arg = charge::currency`, `branch = map` or `topic = cart`.
    pub target: String,
    /// The names of its parameters.
    pub params: &'static [&'static str],
    /// The shape of its result.
    pub shape: u32,
}

/// A move from one definition to another.
#[derive(Clone, Copy)]
pub struct Move<'a> {
    pub(crate) compiled: Option<&'a Compiled>,
    pub(crate) file: &'a File,
    pub(crate) functions: &'a [Function],
    pub(crate) from: usize,
    pub(crate) to: usize,
}

/// How to translate what a run has at one site.
#[derive(Debug)]
pub struct Plan {
    /// The index of the new site.
    pub to: usize,
    /// For each of its [`keeps`](Site::keeps).
    pub variables: Vec<Recipe>,
    /// For each of its [`takes`](Site::takes).
    pub arguments: Vec<Recipe>,
    /// For each of its [`results`](Site::results), if it has branches.
    pub results: Vec<Recipe>,
    /// Set if the run gives up its step.
    pub detour: Option<Detour>,
}

/// How to make a value of the new definition.
#[derive(Debug)]
pub enum Recipe {
    /// Copy the bytes.
    Same(Input),
    /// Read it as the new type, and refuse if that loses anything.
    ByValue(Input, Conversion),
    /// Call the function with this index.
    Call(usize, Vec<Recipe>),
    /// Translate the elements in the list of a `for`, as one `Vec`.
    List(Input, Box<Recipe>),
    /// Make the cursor of a topic that the run has not read.
    Open(String),
}

/// A value whose type has changed.
#[derive(Debug)]
pub struct Conversion {
    /// The [`Function::target`] of a function that would translate it.
    pub target: String,
    /// Its old shape.
    pub shape: u32,
    /// What to say if it does not fit. The reason is the subject of a sentence.
    pub refusal: Refusal,
}

/// A value of the old run.
#[derive(Clone, Copy, Debug)]
pub enum Input {
    /// The variable with this index.
    Variable(u16),
    /// The argument at this position.
    Argument(usize),
    /// The result of the branch, or the message.
    Itself,
}

/// Why runs cannot move, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Refusal {
    /// The reason.
    pub why: String,
    /// What to write.
    pub help: String,
}

/// A value that the new definition needs, and the old one with its shape, if the run has any.
pub(crate) struct Wanted {
    pub(crate) target: String,
    /// `None` for a parameter of a function, which checks the value itself.
    pub(crate) shape: Option<u32>,
    pub(crate) found: Option<(Input, u32)>,
}

/// How a value gets the meaning of a definition.
enum LastStep {
    /// By the function with this index, whose parameters have the meaning of the definition `takes`.
    Call { index: usize, takes: usize },
    /// No function applies. The value has another meaning if there is a `line`, and a function would be for the definition `from`.
    Keep { line: Option<usize>, from: usize },
}

impl<'a> Move<'a> {
    /// The move from the definition at `from` in a file to the current one. `None` if the file is empty.
    pub fn new(file: &'a File, functions: &'a [Function], from: usize) -> Option<Self> {
        Some(Move { compiled: None, file, functions, from, to: file.position(file.current)? })
    }

    /// The definition that runs leave.
    pub fn old(self) -> &'a Version {
        &self.file.versions[self.from]
    }

    /// The definition that they continue on.
    pub fn target(self) -> &'a Version {
        &self.file.versions[self.to]
    }

    /// Checks what holds for all sites.
    ///
    /// # Errors
    /// The definitions have other clouds.
    pub fn check(self) -> Result<(), Refusal> {
        match (&self.old().clouds, self.old().home) == (&self.target().clouds, self.target().home) {
            true => Ok(()),
            false => Err(Refusal {
                why: "the workflow has other clouds, or another home".to_owned(),
                help: format!(
                    "let these runs end on their own binary, and run `lock --forget {}`",
                    self.old().hash
                ),
            }),
        }
    }

    /// The plan for the site with this index in the old definition.
    ///
    /// # Errors
    /// No run can move from there.
    pub fn plan(self, at: usize) -> Result<Plan, Refusal> {
        self.check()?;
        self.check_topics()?;
        self.plan_site(at).map_err(|refusal| self.or_stay(at, refusal))
    }

    /// Adds the choice that lifts every refusal of a site.
    pub(crate) fn or_stay(self, at: usize, mut refusal: Refusal) -> Refusal {
        let id = &self.old().sites[at].id;

        if !self.old().stays_at(id) && !refusal.help.contains(&format!("{STAYS:?}")) {
            let hash = self.old().hash;
            refusal.help += &format!("; or in the lock file, set {id:?} in `moves` of {hash} to {STAYS:?}");
        }
        refusal
    }

    fn plan_site(self, at: usize) -> Result<Plan, Refusal> {
        if let Some(destination) = self.destination(at) {
            return self.plan_detour(at, destination);
        }

        let old = &self.old().sites[at];
        let to = self.successor(at).ok_or_else(|| self.without_successor(at))?;
        let new = &self.target().sites[to];
        if let Some(why) = self.difference(at, to) {
            return Err(cannot(why));
        }
        self.check_sides(at, to)?;
        self.check_compensations(at, to)?;

        let arguments = new.takes.iter().map(|(name, shape)| {
            let wanted = Wanted {
                target: format!("arg = {}::{name}", new.of),
                shape: Some(*shape),
                found: argument(old, name),
            };
            self.recipe(old, &wanted, self.to).map(|recipe| match recipe {
                Recipe::Call(..) => recipe,
                _ => self.follow_variable(old, new, &wanted).unwrap_or(recipe),
            })
        });
        let results =
            new.results.iter().zip(&old.results).enumerate().filter(|_| new.kind.has_branches()).map(
                |(branch, (shape, before))| {
                    let wanted = Wanted {
                        target: branch_target(new, branch),
                        shape: Some(*shape),
                        found: Some((Input::Itself, *before)),
                    };
                    self.recipe(old, &wanted, self.to)
                },
            );
        Ok(Plan {
            to,
            variables: new.keeps.iter().map(|kept| self.variable(at, new, kept)).collect::<Result<_, _>>()?,
            arguments: arguments.collect::<Result<_, _>>()?,
            results: results.collect::<Result<_, _>>()?,
            detour: None,
        })
    }

    /// How to read a message of the old definition. `None` unless both have the topic.
    pub fn message(self, topic: &str) -> Option<Result<Recipe, Refusal>> {
        let ((_, old), (at, new)) = (self.old_topic(topic)?, self.new_topic(topic)?);
        let topic = &self.target().topics[at].0;
        let wanted = Wanted {
            target: format!("topic = {topic:?}"),
            shape: Some(new),
            found: Some((Input::Itself, old)),
        };
        Some(self.recipe(&Site::default(), &wanted, self.to).and_then(|recipe| match recipe {
            Recipe::Call(..) if old == new => Err(Refusal {
                why: format!("old and new messages of `{topic}` have one type, so they cannot be told apart"),
                help: "give the new type, or a field of it, another name".to_owned(),
            }),
            recipe => Ok(recipe),
        }))
    }

    /// Whether all sites are reviewed, and not only the waits. A file that a release up to a21105e has accepted stays accepted.
    pub(crate) fn is_strict(self) -> bool {
        self.old().details.is_some() || self.target().details.is_some()
    }

    pub(crate) fn successor(self, at: usize) -> Option<usize> {
        let id = &self.old().sites[at].id;
        match self.old().moves.get(id).filter(|to| *to != UNDECIDED && self.from != self.to) {
            Some(to) => self.target().site(to).filter(|_| self.destination(at).is_none()),
            None => self.target().site(id).or_else(|| self.renamed_site(at)),
        }
    }

    /// Whether two sites call one function, start one workflow or use one topic, if they do any of that.
    pub(crate) fn is_alike(self, old: &Site, new: &Site) -> bool {
        old.kind == new.kind
            && (old.of == new.of || old.kind.is_of_topic() && self.file.is_one_topic(&old.of, &new.of))
    }

    /// What keeps the stored state of a site from fitting another.
    pub(crate) fn difference(self, at: usize, to: usize) -> Option<&'static str> {
        let (old, new) = (&self.old().sites[at], &self.target().sites[to]);
        let has_other_branch = |(inner, branch)| {
            self.target().within(to).any(|(now, other)| Some(now) == self.successor(inner) && other != branch)
        };
        Some(if !self.is_alike(old, new) {
            "the new site is of another kind"
        } else if old.fallible && !new.fallible {
            "the wait has lost its `within` or `catch`"
        } else if !self.has_same_surroundings(at, to) {
            "the loops or branches around it have changed"
        } else if old.results.len() != new.results.len() || self.old().within(at).any(has_other_branch) {
            "its branches have another number or order"
        } else if old.kind == Kind::Child && old.results != new.results {
            "the child run returns another type"
        } else if old.kind.is_wait() && old.results != new.results {
            "the signal has another type, and tickets were sent for the old one"
        } else {
            return None;
        })
    }

    pub(crate) fn has_same_surroundings(self, at: usize, to: usize) -> bool {
        let old = &self.old().sites[at].inside;
        let new = &self.target().sites[to].inside;
        let is_same = |(old, new): (&Around, &Around)| match (*old, *new) {
            (Around::Loop(_), Around::Loop(_)) => true,
            (Around::Branch { index, of }, Around::Branch { index: now, of: within }) => {
                index == now && self.successor(of.into()).is_none_or(|of| of == usize::from(within))
            }
            _ => false,
        };
        old.len() == new.len() && old.iter().zip(new).all(is_same)
    }

    /// Refuses a step that has moved across the site.
    pub(crate) fn check_sides(self, at: usize, to: usize) -> Result<(), Refusal> {
        // A call has the same effect at any site. A wait is known only by its id.
        let step = |site: &'a Site| {
            if site.of.is_empty() || site.kind == Kind::Message { &site.id } else { &site.of }
        };
        let (old, new) = (self.old(), self.target());
        for (index, site) in old
            .sites
            .iter()
            .enumerate()
            .filter(|(_, site)| !site.kind.has_branches() && !old.accepts.contains(step(site)))
        {
            let count = |sites: &'a [Site]| {
                sites.iter().filter(|other| !site.of.is_empty() && step(other) == step(site)).count()
            };
            let before = count(&new.sites[..to]).cmp(&count(&old.sites[..at]));
            let after = count(&new.sites[to + 1..]).cmp(&count(&old.sites[at + 1..]));
            let same = self.successor(index).filter(|&now| index != at && now != to);
            let (name, is_later) =
                (step(site), before.is_lt() && after.is_gt() || index < at && same > Some(to));
            if is_later || before.is_gt() && after.is_lt() || index > at && same.is_some_and(|now| now < to) {
                let (side, harm) = if is_later { ("after", "repeat") } else { ("before", "skip") };
                return Err(Refusal {
                    why: format!("`{name}` now comes {side} this site, so a migrated run would {harm} it"),
                    help: format!(
                        "if that is harmless, add {name:?} to `accepts` of {} in the lock file; or set {:?} in its `moves` to {STAYS:?}",
                        old.hash, old.sites[at].id
                    ),
                });
            }
        }
        Ok(())
    }

    pub(crate) fn variable(
        self,
        at: usize,
        new: &Site,
        (name, index): &(String, u16),
    ) -> Result<Recipe, Refusal> {
        let (old, variable) = (&self.old().sites[at], &self.target().variables[usize::from(*index)]);
        let found = self
            .counterpart(old, new, name, variable)
            .map(|index| (index, &self.old().variables[usize::from(index)]));
        match (found, &variable.topic) {
            (None, Some(topic)) if self.old_topic(topic).is_none() => {
                return Ok(Recipe::Open(topic.clone()));
            }
            (None, Some(topic)) => {
                return Err(cannot(format!(
                    "these runs no longer know how far they have read the topic `{topic}`"
                )));
            }
            (None, _) if !variable.signals.is_empty() => {
                return Err(cannot(format!("these runs have made no ticket for `{name}`")));
            }
            (Some((_, before)), _) if !before.signals.is_subset(&variable.signals) => {
                return Err(cannot(format!(
                    "the signal of `{name}` has another type, and tickets were sent for the old one"
                )));
            }
            _ => {}
        }
        let before = found.map(|(_, before)| before.copy_of.as_ref().unwrap_or(&before.name));
        let found = found.map(|(index, before)| (Input::Variable(index), before.shape));
        let own = variable.copy_of.as_ref().unwrap_or(name);
        let wanted = Wanted { target: target("var", own), shape: Some(variable.shape), found };
        if let Some((input, shape)) = found
            && name.starts_with("for ")
        {
            let elements =
                Wanted { target: wanted.target.clone(), shape: None, found: Some((Input::Itself, shape)) };
            if let call @ Recipe::Call(..) = self.recipe(old, &elements, self.to)? {
                return Ok(Recipe::List(input, Box::new(call)));
            }
        }
        if let Some((input, shape)) = found
            && shape == variable.shape
            && before == Some(own)
            && self.old().details.is_none()
            && self.only_fills(own)
        {
            return Ok(Recipe::Same(input));
        }
        let recipe = self.recipe(old, &wanted, self.to);
        if found.is_none()
            && let Some((_, position)) = self.passed_at(old, new).into_iter().find(|(own, _)| own == index)
        {
            // The run's own value comes first, and then a function that supplies one.
            return match self.recover(old, position, &wanted, self.to) {
                same @ Ok(Recipe::Same(_)) => same,
                recovered => recipe.or(recovered),
            };
        }
        if let Some(before) = before.filter(|before| *before != own)
            && matches!(recipe, Ok(Recipe::Same(_) | Recipe::ByValue(..)))
            && self.file.translation_between(self.from, self.to, &target("var", before)).is_some()
        {
            return Err(self.needs_function(
                &wanted.target,
                self.from,
                format!("`{own}` was `{before}`, whose meaning an `#[upgrade]` function has changed"),
            ));
        }
        recipe.map_err(|mut refusal| {
let is_like = |(before, index): &&(String, u16)| new.kept(before).is_none() && self.old().variables[usize::from(*index)].shape == variable.shape;
            if let Some((before, _)) = old.keeps.iter().find(is_like).filter(|_| found.is_none()) {
                refusal.help += &format!("; if it was `{before}`, add `renamed = {{ {before:?} = {name:?} }}` to that version in the lock file");
            }
            refusal
        })
    }

    pub(crate) fn needs_function(self, target: &str, from: usize, why: String) -> Refusal {
        let hash = self.file.versions[from].hash;
        let mut help = format!("write a function with #[upgrade(from = \"{hash}\", {target})]");

        if let Some(end) = self.file.end_of_way_back(from, target).filter(|end| *end != self.to) {
            let end = self.file.versions[end].hash;
            help += &format!(" that returns the value as {end} has it; the functions of later edits follow");
        }
        Refusal { why, help }
    }

    /// The index of the old variable that a new one continues.
    fn counterpart(self, old: &Site, new: &Site, name: &String, variable: &Variable) -> Option<u16> {
        let all = || {
            old.keeps.iter().map(|(name, index)| (name, &self.old().variables[usize::from(*index)], *index))
        };
        if let Some(topic) = &variable.topic {
            let reads_it = |before: &Variable| {
                before.topic.as_ref().is_some_and(|own| self.file.is_one_topic(own, topic))
            };
            return all().find(|(_, before, _)| reads_it(before)).map(|(.., index)| index);
        }
        let own = variable.copy_of.as_ref().unwrap_or(name);
        let value = |variable: &Variable| variable.value.as_deref().map(unformatted);
        let is_like = |other: &Variable| variable.value.is_some() && value(other) == value(variable);
        // Two variables with one source may hold different values, such as the time.
        let is_unique = [self.old(), self.target()]
            .iter()
            .all(|version| version.variables.iter().filter(|other| is_like(other)).count() == 1);
        let found = all()
            .find(|(before, ..)| self.from != self.to && self.old().renamed.get(*before) == Some(own))
            .or_else(|| all().find(|(before, ..)| *before == name))
            .or_else(|| all().find(|(before, was, _)| was.copy_of.as_ref().unwrap_or(before) == own))
            .or_else(|| {
                all().find(|(before, was, _)| is_unique && is_like(was) && new.kept(before).is_none())
            });
        found.map(|(.., index)| index)
    }

    /// How to make a value as the definition at `upto` means it.
    pub(crate) fn recipe(self, site: &Site, wanted: &Wanted, upto: usize) -> Result<Recipe, Refusal> {
        let Wanted { target, shape, found } = wanted;
        let name = target.split_once(" = ").map_or("", |(_, name)| name.trim_matches('"'));
        let write = |why, from| self.needs_function(target, from, why);
        let own =
            self.functions.iter().enumerate().filter(|(_, function)| is_one_target(&function.target, target));
        let own = own.filter_map(|(index, function)| Some((self.file.named(function.from)?, index)));
        let has_variable = found.is_some_and(|(input, before)| match input {
            Input::Variable(index) => {
                let variable = &self.old().variables[usize::from(index)];
                variable.copy_of.as_ref().unwrap_or(&variable.name) == name
            }
            Input::Argument(_) => target.starts_with("var ") && shape.is_none_or(|shape| shape == before),
            Input::Itself => false,
        });
        let own = own.filter(|&(from, index)| {
            !has_variable || !self.file.versions[from].translated.contains(&self.functions[index].fill_mark())
        });
        let (index, upto) = match self.last_step(wanted, &Vec::from_iter(own), upto)? {
            LastStep::Call { index, takes } => (index, takes),
            LastStep::Keep { line, from: last } => {
                return match (*found, line) {
                    (None, _) => {
                        let why = format!("`{name}` is needed now, and these runs have not kept it");
                        let mut refusal = write(why, last);
                        if target.starts_with("var ") {
                            refusal.help += &format!(" ({})", self.kept_at(site));
                        }
                        Err(refusal)
                    }
                    (_, Some(_)) => Err(write(
                        format!("an `#[upgrade]` function has changed the meaning of `{name}`"),
                        last,
                    )),
                    (Some((input, before)), None) if Some(before) == *shape => Ok(Recipe::Same(input)),
                    (Some((input, shape)), None) => {
                        let subject =
                            if target.starts_with("compensation ") { "a compensation for " } else { "" };
                        let refusal = write(format!("{subject}`{name}`"), last);
                        Ok(Recipe::ByValue(input, Conversion { target: target.clone(), shape, refusal }))
                    }
                };
            }
        };

        let function = &self.functions[index];
        if shape.is_some_and(|shape| shape != function.shape) {
            return Err(Refusal {
                why: format!("`{}` does not return the type of `{name}`", function.name),
                help: "change its return type".to_owned(),
            });
        }
        let params = function.params.iter().enumerate().map(|(position, param)| {
            let wanted = match found {
                // No parameter could have its name.
                Some((input, _))
                    if position == 0 && (matches!(input, Input::Itself) || target.ends_with('"')) =>
                {
                    Wanted { target: target.clone(), shape: None, found: *found }
                }
                _ => self.parameter(site, param, target.starts_with("arg ") || target.starts_with("step ")),
            };
            if let (None, Some(passed)) = (wanted.found, site.passes(param)) {
                return self.recover(site, passed, &wanted, upto);
            }

            self.recipe(site, &wanted, upto).map_err(|refusal| match wanted.found {
                Some(_) => refusal,
                None => Refusal {
                    why: format!("`{}` takes `{param}`, which these runs have not kept", function.name),
                    help: format!("change its parameters: {}", self.kept_at(site)),
                },
            })
        });
        Ok(Recipe::Call(index, params.collect::<Result<_, _>>()?))
    }

    /// What gives a value the meaning of `upto`. `functions` has the definition and the index of each one for that value.
    ///
    /// The value of a definition that was rolled back first takes a way back, and then the edits from where that leads.
    fn last_step(
        self,
        wanted: &Wanted,
        functions: &[(usize, usize)],
        upto: usize,
    ) -> Result<LastStep, Refusal> {
        let (file, target) = (self.file, &wanted.target);
        let is_way_back = |&(from, index): &(usize, usize)| {
            file.descends_from(from, self.from)
                && !file.changes_input(self.from, from, &self.functions[index])
        };
        let is_abandoned = !file.descends_from(upto, self.from);
        let back = functions.iter().copied().filter(|function| is_abandoned && is_way_back(function)).min();

        let start = match back {
            Some((from, _)) => file.end_of_way_back(from, target).unwrap_or(self.to),
            // A later edit may make the value from others, and those take their own ways back.
            None if wanted.found.is_none() => file.fork_of(self.from, upto).unwrap_or(self.from),
            None => self.from,
        };
        let line = file.translation_between(start, upto, target);
        let is_on_line = file.descends_from(upto, start);
        let before_line = line.filter(|_| is_on_line).and_then(|line| file.made_from(line));

        let is_forward = |&(from, _): &(usize, usize)| {
            is_on_line && from >= before_line.unwrap_or(start) && file.next_towards(from, upto).is_some()
        };
        Ok(match (functions.iter().copied().filter(is_forward).max(), back) {
            (Some((from, index)), _) => LastStep::Call { index, takes: from },
            (None, Some((_, index))) if line.is_none() => LastStep::Call { index, takes: self.from },
            (None, Some((_, index))) if !is_on_line => {
                let (name, hash) = (self.functions[index].name, file.versions[start].hash);
                return Err(Refusal {
                    why: format!(
                        "`{name}` was written for the way back to {hash}, where the value has another meaning"
                    ),
                    help: "remove that function, run `lock`, and write it for this version".to_owned(),
                });
            }
            (None, _) => LastStep::Keep { line, from: before_line.unwrap_or(self.from) },
        })
    }

    /// The old argument or variable that a parameter of a function names.
    pub(crate) fn parameter(self, site: &Site, name: &str, sees_arguments: bool) -> Wanted {
        if let found @ Some(_) = argument(site, name).filter(|_| sees_arguments) {
            return Wanted { target: format!("arg = {}::{name}", site.of), shape: None, found };
        }
        let mut kept = self
            .scope(site)
            .flat_map(|site| &site.keeps)
            .map(|(name, index)| (name, *index, &self.old().variables[usize::from(*index)]));
        let found = kept.find(|(own, _, variable)| variable.copy_of.as_ref().unwrap_or(own) == name);
        Wanted {
            target: target("var", name),
            shape: None,
            found: found.map(|(_, index, variable)| (Input::Variable(index), variable.shape)),
        }
    }

    /// Says which variables a function can take at a site.
    fn kept_at(self, site: &Site) -> String {
        let kept = self.scope(site).flat_map(|site| &site.keeps).map(|(name, index)| {
            self.old().variables[usize::from(*index)].copy_of.as_ref().unwrap_or(name).as_str()
        });
        let passed = argument_texts(site).filter(|_| site.via.is_empty()).unwrap_or_default();

        let is_name = |text: &&str| {
            text.starts_with(char::is_lowercase)
                && !["true", "false"].contains(text)
                && text.chars().all(|letter| letter.is_alphanumeric() || letter == '_')
        };
        let names = Vec::from_iter(BTreeSet::from_iter(kept.chain(passed).filter(is_name)));

        if names.is_empty() {
            return "these runs have no variable that it could take".to_owned();
        }
        format!("it can take `{}`", names.join("`, `"))
    }

    /// A site, and the fan-ins around it.
    fn scope<'s>(self, site: &'s Site) -> impl Iterator<Item = &'s Site>
    where
        'a: 's,
    {
        let sites: &'s [Site] = &self.old().sites;
        [site].into_iter().chain(site.branches().rev().map(move |(of, _)| &sites[of]))
    }
}

impl Function {
    /// The [`target`](Self::target) of an attribute with `key = name`.
    pub fn target(key: &str, name: &str) -> String {
        if key == "topic" { format!("topic = {name:?}") } else { target(key, name) }
    }
}

impl Version {
    /// Whether the user has decided that the runs at a site do not move.
    pub(crate) fn stays_at(&self, id: &str) -> bool {
        self.moves.get(id).is_some_and(|to| to == STAYS)
    }

    /// Whether a function with this target has anything to translate.
    pub(crate) fn has_target(&self, wanted: &str) -> bool {
        let mut all: Vec<_> = self.topics.iter().map(|(name, _)| Function::target("topic", name)).collect();
        match &self.details {
            Some(details) => all.extend(details.cleanup.iter().map(|(name, _)| target("compensation", name))),
            None if wanted.starts_with("compensation ") => return true,
            None => {}
        }
        for site in &self.sites {
            all.extend(site.keeps.iter().map(|(name, index)| {
                target("var", self.variables[usize::from(*index)].copy_of.as_ref().unwrap_or(name))
            }));
            all.extend(site.takes.iter().map(|(name, _)| format!("arg = {}::{name}", site.of)));
            all.extend(
                (0..site.results.len())
                    .filter(|_| site.kind.has_branches())
                    .map(|branch| branch_target(site, branch)),
            );
        }
        all.iter().any(|target| target == wanted)
    }
}

impl Site {
    pub(crate) fn kept(&self, name: &str) -> Option<u16> {
        self.keeps.iter().find(|(own, _)| own == name).map(|(_, index)| *index)
    }
}

/// A refusal that no function can lift.
fn cannot(why: impl Into<String>) -> Refusal {
    Refusal { why: why.into(), help: "undo that".to_owned() }
}

fn argument(site: &Site, name: &str) -> Option<(Input, u32)> {
    site.takes.iter().position(|(own, _)| own == name).map(|at| (Input::Argument(at), site.takes[at].1))
}

/// A run has one list of compensations, whatever its cleanup workflow is called.
pub(crate) fn is_one_target(one: &str, other: &str) -> bool {
    one == other || [one, other].iter().all(|target| target.starts_with("compensation "))
}

/// A name that is no Rust path needs quotes in an attribute.
fn target(key: &str, name: &str) -> String {
    match name.chars().all(|letter| letter.is_alphanumeric() || matches!(letter, '_' | ':')) {
        true => format!("{key} = {name}"),
        false => format!("{key} = {name:?}"),
    }
}

fn branch_target(site: &Site, branch: usize) -> String {
    target(
        "branch",
        &if matches!(site.kind, Kind::Join | Kind::TryJoin) {
            format!("{}.{branch}", site.id)
        } else {
            site.id.clone()
        },
    )
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.why, self.help)
    }
}
