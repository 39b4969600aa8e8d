//! Adds a definition to a lock file.

use crate::{
    Error, File, Function, Hash, Move, Version,
    pair::pair,
    plan::UNDECIDED,
    tree::{way_back, way_back_mark},
    version::unformatted,
};

/// What a source is to its lock file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Recorded {
    /// The first definition.
    First,
    /// A source of the current definition that was recorded before.
    Known,
    /// An edit of the current definition that keeps its hash, with the stored variables that are now computed otherwise.
    InPlace(Vec<String>),
    /// A new definition, with the variables that runs store only now.
    New(Vec<String>),
    /// A source of an earlier definition.
    Rollback,
}

impl File {
    /// Makes `own` the current definition. `is_new` rules out an edit in place.
    ///
    /// # Errors
    /// The file is that of another workflow, says too little to judge the edit, or a function does not fit it.
    pub fn record(
        &mut self,
        workflow: &str,
        own: &Version,
        functions: &[Function],
        is_new: bool,
    ) -> Result<Recorded, Error> {
        if !self.versions.is_empty() && self.workflow != workflow {
            return Err(Error::OtherWorkflow(self.workflow.clone()));
        }
        workflow.clone_into(&mut self.workflow);
        let before = self.position(self.current);
        if let Some(old) = before.filter(|_| self.position(own.hash).is_none()).map(|at| &self.versions[at])
            && let Some(site) = old.sites.iter().find(|site| old.lacks_route_of(site, own))
        {
            return Err(Error::NoRoutes { version: old.hash, step: site.text.clone() });
        }

        let is_new = is_new || functions.iter().any(|function| self.named(function.from) == before);
        if let Some(before) = before.filter(|_| is_new) {
            if self.current == own.hash {
                return Err(Error::SameSource);
            }
            self.versions[before].edits.remove(&own.hash);
        }
        let (current, recorded) = match (before, self.position(own.hash)) {
            (_, Some(known)) => {
                (known, if before == Some(known) { Recorded::Known } else { Recorded::Rollback })
            }
            (Some(before), None)
                if !is_new && let Some(changed) = edit_in_place(&mut self.versions[before], own) =>
            {
                (before, Recorded::InPlace(changed))
            }
            (Some(before), None) => {
                let mut new = self.with_ids(own.clone(), before);
                new.set_made_from(self.current);
                self.versions.insert(before + 1, new);
                (before + 1, Recorded::New(newly_kept(&self.versions[before], &self.versions[before + 1])))
            }
            (None, None) => {
                self.versions.push(own.clone());
                (0, Recorded::First)
            }
        };
        self.current = self.versions[current].hash;
        self.note_translations(functions, current)?;
        for from in 0..self.versions.len() {
            // A decision about a removed site does not outlast its return.
            let has = |at: usize, id: &str| self.versions[at].site(id).is_some();
            let has_returned =
                |id: &&String| has(current, id) && before.is_some_and(|before| !has(before, id));
            for id in Vec::from_iter(self.versions[from].moves.keys().filter(has_returned).cloned()) {
                self.versions[from].moves.remove(&id);
            }

            let gone =
                Move { compiled: None, file: self, functions, from, to: current }.sites_that_are_gone();
            let old = &mut self.versions[from];
            old.moves.retain(|_, to| to != UNDECIDED);
            gone.into_iter().for_each(|id| _ = old.moves.entry(id).or_insert_with(|| UNDECIDED.to_owned()));
            old.checksum = old.sum();
        }
        Ok(recorded)
    }

    /// Gives each site the id that it has in the nearest definition, or a new one.
    fn with_ids(&self, mut new: Version, before: usize) -> Version {
        let mut ids: Vec<Option<String>> = vec![None; new.sites.len()];
        for old in self.versions[..=before].iter().rev().chain(&self.versions[before + 1..]) {
            for (at, paired) in pair(old, &new).into_iter().enumerate() {
                let paired = paired.map(|paired| &old.sites[paired]);
                let id = paired.filter(|site| !old.lacks_route_of(site, &new)).map(|site| site.id.clone());
                if ids[at].is_none() && !ids.contains(&id) {
                    ids[at] = id;
                }
            }
        }
        for (site, id) in new.sites.iter_mut().zip(ids) {
            let mut names =
                [site.id.clone()].into_iter().chain((2..).map(|number| format!("{}-{number}", site.id)));
            let id =
                id.or_else(|| names.find(|name| self.versions.iter().all(|old| old.site(name).is_none())));
            site.id = id.expect("some number is free");
        }
        new
    }

    /// Records where functions change the meaning of a value. No run crosses that line without a function, in either
    /// direction: dollars have the shape of cents.
    fn note_translations(&mut self, functions: &[Function], current: usize) -> Result<(), Error> {
        let mut ways_back = Vec::new();
        for function in functions {
            let from = self
                .named(function.from)
                .filter(|from| *from != current)
                .ok_or_else(|| Error::Unknown(function.from.to_owned()))?;
            // The function of a detour changes the meaning of no value.
            if self.versions[from]
                .sites
                .iter()
                .any(|site| Function::target("step", &site.id) == function.target)
            {
                continue;
            }
            let next = self.next_towards(from, current);
            let end = next.or_else(|| self.end_of_way_back(from, &function.target)).unwrap_or(current);
            let later = self.line_of(current).take_while(|&at| at >= next.unwrap_or(current));
            if !later.chain([end]).any(|at| self.versions[at].has_target(&function.target)) {
                return Err(Error::Unused {
                    function: function.name.to_owned(),
                    target: function.target.clone(),
                });
            }

            let is_fill = self.note_fill(function, from, current);
            match next {
                Some(_) if is_fill => {}
                Some(next) => self.note_edit(next, current, &function.target),
                // A release up to a21105e has not recorded this, and its file must stay fresh.
                None if self.versions[from].details.is_none() && self.versions[current].details.is_none() => {
                }
                None => ways_back.push((from, way_back_mark(&self.versions[end], &function.target))),
            }
        }

        // A function that is removed may be restored, and then returns what it did before.
        ways_back.extend(self.usable_ways_back(current));
        self.versions
            .iter_mut()
            .for_each(|version| version.translated.retain(|line| way_back(line).is_none()));
        for (from, mark) in ways_back {
            self.versions[from].translated.insert(mark);
        }
        Ok(())
    }

    /// Records that the edit to a definition has changed the meaning of a value.
    fn note_edit(&mut self, at: usize, current: usize, target: &str) {
        if !self.versions[at].translated.insert(target.to_owned()) {
            return;
        }

        // A definition that a release up to a21105e has rolled back looks like a later edit, and still has the old meaning.
        for abandoned in self.edits_of(current) {
            if self.versions[abandoned].made_from().is_none() {
                self.versions[abandoned].translated.insert(target.to_owned());
            }
        }
    }

    /// Marks a function that only stands in for a missing variable. Returns whether it is one.
    fn note_fill(&mut self, function: &Function, from: usize, current: usize) -> bool {
        let route = Move { compiled: None, file: self, functions: &[], from, to: current };
        let is_marked = self.versions[from].translated.contains(&function.fill_mark());
        let takes_it = function.params.iter().any(|param| Function::target("var", param) == function.target);
        let next = self.next_towards(from, current);
        let is_released = next
            .is_some_and(|next| next != current && self.versions[next].translated.contains(&function.target));
        if takes_it || !(is_marked || !is_released && route.is_strict() && route.is_filled_by(function)) {
            self.versions[from].translated.remove(&function.fill_mark());
            return false;
        }

        self.versions[from].translated.insert(function.fill_mark());
        // `lock` may have run before the decision that leaves the variable missing.
        if let Some(next) = next.filter(|_| !is_marked) {
            self.versions[next].translated.remove(&function.target);
        }
        true
    }
}

/// Records `new` under the hash of `old`, if both can serve the same runs.
fn edit_in_place(old: &mut Version, new: &Version) -> Option<Vec<String>> {
    if old.layout != new.layout || !pair(old, new).into_iter().eq((0..new.sites.len()).map(Some)) {
        return None;
    }
    old.edits.insert(new.hash);
    let changed =
        old.variables.iter().zip(&new.variables).filter(|(old, new)| {
            old.value.as_deref().map(unformatted) != new.value.as_deref().map(unformatted)
        });
    let changed = changed.map(|(old, _)| old.name.clone()).collect();
    old.variables.clone_from(&new.variables);
    old.sites.iter_mut().zip(&new.sites).for_each(|(old, new)| old.set_source(new));
    Some(changed)
}

impl Version {
    pub(crate) fn set_made_from(&mut self, before: Hash) {
        if let Some(details) = &mut self.details {
            details.made_from = Some(before);
            self.checksum = self.sum();
        }
    }
}

impl Move<'_> {
    /// The ids of the sites for which the user has to decide. A fan-in decides for its branches.
    fn sites_that_are_gone(self) -> Vec<String> {
        let is_gone = |at| self.successor(at).is_none();
        let asked = self.old().sites.iter().enumerate().filter(|(_, site)| match self.is_strict() {
            true => !site.branches().any(|(of, _)| is_gone(of)),
            false => site.kind.is_wait(),
        });
        asked.filter(|(at, _)| is_gone(*at)).map(|(_, site)| site.id.clone()).collect()
    }
}

fn newly_kept(old: &Version, new: &Version) -> Vec<String> {
    let mut names = Vec::new();
    for site in &new.sites {
        let Some(before) = old.site(&site.id).map(|at| &old.sites[at].keeps) else { continue };
        for (name, _) in &site.keeps {
            if before.iter().all(|(kept, _)| kept != name) && !names.contains(name) {
                names.push(name.clone());
            }
        }
    }
    names
}
