//! Detours: a run gives up its step, and continues where `moves` says. That is at another call, or after another step.

use crate::{
    Function, Kind, Move, Plan, Recipe, Refusal, Site,
    plan::{STAYS, Wanted},
    version::unformatted,
};

/// In `moves`: the runs continue as if the site that follows this had just ended.
const AFTER: &str = "after ";

/// How a run enters a site that is not the one that it has left.
#[derive(Debug)]
pub enum Detour {
    /// It makes the call. The recipe gives all arguments, unless the plan has one for each.
    At(Option<Recipe>),
    /// It runs the code that follows. The recipe gives the result of the step, unless that is `()`.
    After(Option<Recipe>),
}

/// The site that a detour names.
#[derive(Clone, Copy)]
pub(crate) struct Destination {
    pub(crate) to: usize,
    is_after: bool,
}

impl Move<'_> {
    /// Whether the runs at the site with this index give up their step.
    pub fn has_detour(self, at: usize) -> bool {
        self.destination(at).is_some()
    }

    /// Where `moves` sends the runs at a site, if that is a detour.
    pub(crate) fn destination(self, at: usize) -> Option<Destination> {
        let old = &self.old().sites[at];
        let entry = self.old().moves.get(&old.id).filter(|_| self.from != self.to)?;
        let after = entry.strip_prefix(AFTER);
        let to = self.target().site(after.unwrap_or(entry))?;

        let new = &self.target().sites[to];
        // Another call of the same function has its own arguments, and its own id.
        let is_other_call = new.kind == Kind::Call && new.id != old.id && self.old().site(&new.id).is_some();
        let is_detour = after.is_some() || !self.is_alike(old, new) || is_other_call && self.is_strict();
        is_detour.then_some(Destination { to, is_after: after.is_some() })
    }

    pub(crate) fn plan_detour(self, at: usize, destination: Destination) -> Result<Plan, Refusal> {
        let Destination { to, is_after } = destination;
        let old = &self.old().sites[at];
        let new = &self.target().sites[to];
        if let Some(why) = self.obstacle(at, destination) {
            return Err(Refusal { why: why.to_owned(), ..self.without_successor(at) });
        }
        self.check_effects(at, destination)?;
        self.check_sides(at, to)?;
        self.check_compensations(at, to)?;

        let variables =
            new.keeps.iter().map(|kept| self.variable(at, new, kept)).collect::<Result<_, _>>()?;
        let plan = |arguments, detour| Plan { to, variables, arguments, results: Vec::new(), detour };

        let wanted = Wanted { target: Function::target("step", &old.id), shape: None, found: None };
        let has_function = self.functions.iter().any(|function| function.target == wanted.target);
        let function = has_function.then(|| self.recipe(old, &wanted, self.to)).transpose()?;
        if is_after {
            return Ok(plan(Vec::new(), Some(Detour::After(function))));
        }
        if function.is_some() {
            return Ok(plan(Vec::new(), Some(Detour::At(function))));
        }

        // A call whose function has only got a new name keeps its id and its attempts.
        let is_renamed = self.old().site(&new.id).is_none() && argument_texts(old) == argument_texts(new);
        Ok(plan(self.arguments(at, new)?, (!is_renamed).then_some(Detour::At(None))))
    }

    /// The refusal for a detour from a site that lacks the function which returns `what`.
    pub fn needs_step_function(self, at: usize, what: &str) -> Refusal {
        let target = Function::target("step", &self.old().sites[at].id);
        self.needs_function(&target, self.from, format!("these runs need a function that returns {what}"))
    }

    /// Asks the user where the runs at a site continue.
    pub(crate) fn without_successor(self, at: usize) -> Refusal {
        let old = &self.old().sites[at];
        if self.old().stays_at(&old.id) {
            return Refusal {
                why: "the lock file says `stays`".to_owned(),
                help: "keep their binary running until they have left this site".to_owned(),
            };
        }

        let choices =
            Vec::from_iter(self.choices(at).iter().map(|choice| format!("{choice:?}"))).join(" or ");
        let mut help =
            format!("in the lock file, set {:?} in `moves` of {} to {choices}", old.id, self.old().hash);
        if old.kind == Kind::Call {
            help += "; or keep the call, and let its function do nothing";
        }
        Refusal { why: "the site is gone".to_owned(), help }
    }

    /// The sites of the same kind, and the neighbours.
    fn choices(self, at: usize) -> Vec<String> {
        let old = &self.old().sites[at];
        let sites = &self.target().sites;
        let fits = |to, is_after| self.obstacle(at, Destination { to, is_after }).is_none();
        let before = (0..at).rev().find_map(|earlier| self.successor(earlier));
        let next = before.map_or(0, |before| before + 1);

        let is_alike = |to: usize| {
            self.difference(at, to).is_none()
                && (old.kind != Kind::Call || self.old().site(&sites[to].id).is_none())
        };
        let entered = (0..sites.len()).filter(|&to| is_alike(to) || to == next && fits(to, false));

        let is_stored = |to: &usize| self.compiled.is_none_or(|compiled| !compiled.unstored.contains(to));
        let left = before.filter(is_stored).filter(|&to| fits(to, true));
        let left = left.map(|to| format!("{AFTER}{}", sites[to].id));
        entered.map(|to| sites[to].id.clone()).chain(left).chain([STAYS.to_owned()]).collect()
    }

    fn obstacle(self, at: usize, Destination { to, is_after }: Destination) -> Option<&'static str> {
        let kind = self.target().sites[to].kind;
        let can_be_left = matches!(kind, Kind::Call | Kind::Sleep | Kind::Reply | Kind::Compensation);
        let reads_topic = |site: &Site| site.kind == Kind::Message && self.new_topic(&site.of).is_some();

        if !is_after && kind != Kind::Call {
            Some("the new site is of another kind, and is no call")
        } else if !can_be_left {
            Some("runs continue only after a call, a sleep, a reply or a compensation")
        } else if !self.has_same_surroundings(at, to) || !self.has_same_loops(at, to) {
            Some("the new site is in other loops or branches")
        } else if !self.meets_conditions(at, to) {
            Some("the new site is under a condition that these runs may not meet")
        } else if self.given_up(at).any(|index| reads_topic(&self.old().sites[index])) {
            Some("they would lose a message that they wait for")
        } else {
            None
        }
    }

    /// Loops have no ids, so they are known by the sites in them.
    fn has_same_loops(self, at: usize, to: usize) -> bool {
        let old = &self.old().sites;
        let new = &self.target().sites;
        let depth = |one: &Site, other: &Site| {
            one.inside.iter().zip(&other.inside).take_while(|(a, b)| a == b).count()
        };
        (0..old.len()).all(|index| {
            self.successor(index).is_none_or(|now| depth(&old[index], &old[at]) == depth(&new[now], &new[to]))
        })
    }

    fn meets_conditions(self, at: usize, to: usize) -> bool {
        let old = &self.old().sites;
        let new = &self.target().sites[to];
        // The same edit may have reworded a condition.
        let needed = &self.old().site(&new.id).map_or(new, |before| &old[before]).when;
        let conditions = |when: &str| Vec::from_iter(when.split(';').map(unformatted));
        needed.is_empty() || conditions(&old[at].when).starts_with(&conditions(needed))
    }

    /// Refuses a detour that repeats a step or skips one, unless the user has accepted that.
    fn check_effects(self, at: usize, Destination { to, is_after }: Destination) -> Result<(), Refusal> {
        let last_begun = self.given_up(at).max().unwrap_or(at);
        for (index, site) in self.old().sites.iter().enumerate().filter(|(_, site)| !site.kind.has_branches())
        {
            let Some(now) = self.target().site(&site.id) else { continue };
            let harm = match (index <= last_begun, now >= to + usize::from(is_after)) {
                (true, true) => "repeat",
                (false, false) => "skip",
                _ => continue,
            };
            let name = if site.of.is_empty() { &site.id } else { &site.of };
            self.unless_accepted(
                name,
                format!("a migrated run would {harm} `{name}`"),
                "if that is harmless",
            )?;
        }
        Ok(())
    }

    /// Finds each argument of a call that is a variable of the old run, or has the source of one of its arguments.
    fn arguments(self, at: usize, new: &Site) -> Result<Vec<Recipe>, Refusal> {
        let old = &self.old().sites[at];
        let unknown = || self.needs_step_function(at, &format!("the arguments of `{}`", new.of));
        let before = argument_texts(old).unwrap_or_default();

        let each =
            argument_texts(new).ok_or_else(unknown)?.into_iter().zip(&new.takes).map(|(text, (_, shape))| {
                let mut wanted = self.parameter(old, text, false);
                if let (None, Some(position)) = (wanted.found, before.iter().position(|own| *own == text)) {
                    wanted = self.parameter(old, &old.takes[position].0, true);
                }
                wanted.found.ok_or_else(unknown)?;
                self.recipe(old, &Wanted { shape: Some(*shape), ..wanted }, self.to)
            });
        each.collect()
    }

    /// A site, and those in its branches.
    fn given_up(self, at: usize) -> impl Iterator<Item = usize> {
        self.old().within(at).map(|(inner, _)| inner).chain([at])
    }
}

/// The source of each argument of a call, without a borrow or a clone. `None` if the commas do not tell where each one ends.
pub(crate) fn argument_texts(site: &Site) -> Option<Vec<&str>> {
    let all = site.text.split_once('(').filter(|_| site.kind == Kind::Call)?.1.strip_suffix(')')?;

    // A string, or an argument that is cut off, may have brackets without a partner.
    let counts_brackets = !all.contains(['"', '\'', '…']);
    let mut depth = 0;
    let is_end = move |letter| {
        match letter {
            '(' | '[' | '{' if counts_brackets => depth += 1,
            ')' | ']' | '}' if counts_brackets => depth -= 1,
            _ => {}
        }
        letter == ',' && depth == 0
    };

    let each = all.split(is_end).map(|text| text.trim().trim_start_matches('&').trim_end_matches(".clone()"));
    Some(Vec::from_iter(each.filter(|text| !text.is_empty()))).filter(|texts| texts.len() == site.takes.len())
}
