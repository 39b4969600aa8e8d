//! Says for each step of the other definitions whether its runs can move. This needs no run.

use crate::{
    Around, Compiled, Detour, Error, File, Function, Hash, Kind, Move, Plan, Recipe, Refusal, Site, Version,
    version::unformatted,
};

/// The part of a review that needs the types of the current definition.
pub trait Trial {
    /// What the compiler knows about the current definition.
    fn compiled(&self) -> &Compiled;

    /// Tries what a run has at any site: its messages, compensations, cleanup, context and bounds.
    ///
    /// # Errors
    /// Some run could not move.
    fn try_run(&self, route: Move<'_>) -> Result<(), Refusal>;

    /// Tries the plan for the site with this index.
    ///
    /// # Errors
    /// Some run could not move.
    fn try_site(&self, route: Move<'_>, at: usize, plan: &Plan) -> Result<(), Refusal>;
}

/// What becomes of the runs at one step.
#[derive(Debug)]
pub struct Review {
    /// Their definition.
    pub from: Hash,
    /// The id of its site.
    pub site: String,
    /// Its source.
    pub text: String,
    /// The least safe verdict of the step, of the fan-ins around it, and of the topics.
    pub verdict: Verdict,
    /// Whether it has stored arguments, of which no function makes any.
    pub keeps_arguments: bool,
    /// What the user should confirm.
    pub notes: Vec<String>,
}

/// How the values of a run get to another definition.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// They are copied.
    Same,
    /// A type has changed, so each run's values decide.
    ByValue,
    /// An `#[upgrade]` function makes one.
    ByFunction,
    /// They do not.
    Refused(Refusal),
    /// They do not, and the user has accepted that.
    Stays,
}

impl File {
    /// Checks that `lock` would change nothing.
    ///
    /// # Errors
    /// The file is stale, or does not fit the source.
    pub fn check_fresh(&self, workflow: &str, own: &Version, functions: &[Function]) -> Result<(), Error> {
        let mut recorded = self.clone();
        recorded.record(workflow, own, functions, false)?;
        if recorded == *self { Ok(()) } else { Err(Error::Stale) }
    }

    /// Reviews the moves from all other definitions to the current one.
    pub fn review(&self, functions: &[Function]) -> Vec<Review> {
        self.review_with(functions, None)
    }

    /// The same, with the types of the current definition.
    pub fn review_with(&self, functions: &[Function], trial: Option<&dyn Trial>) -> Vec<Review> {
        let all = (0..self.versions.len()).filter_map(|from| Move::new(self, functions, from));
        let all = all.map(|one| Move { compiled: trial.map(Trial::compiled), ..one });
        all.filter(|one| one.from != one.to).flat_map(|one| one.review(trial)).collect()
    }

    /// Reviews the way back to the definition that the current one was made from.
    pub fn review_rollback(&self) -> Vec<Review> {
        let Some(from) = self.position(self.current) else { return Vec::new() };
        self.made_from(from)
            .map(|to| Move { compiled: None, file: self, functions: &[], from, to }.review(None))
            .unwrap_or_default()
    }
}

impl Review {
    /// The error of `lock --check`, if these runs cannot move.
    pub fn error(&self) -> Option<Error> {
        let Verdict::Refused(refusal) = &self.verdict else { return None };
        Some(Error::Refused { from: self.from, site: self.site.clone(), refusal: refusal.clone() })
    }
}

impl Move<'_> {
    fn review(self, trial: Option<&dyn Trial>) -> Vec<Review> {
        let trial = trial.filter(|_| self.is_strict());
        let of_run = trial.and_then(|trial| trial.try_run(self).err());

        let is_step = |at: usize| self.is_strict() && self.old().within(at).next().is_none();
        let steps =
            self.old().sites.iter().enumerate().filter(|(at, site)| site.kind.is_wait() || is_step(*at));
        let reviews = steps.map(|(at, site)| {
            let mut sites = Vec::from_iter(site.branches().map(|(of, _)| of).chain([at]));
            let detour = sites.iter().position(|at| self.has_detour(*at));
            sites.truncate(detour.map_or(usize::MAX, |outermost| outermost + 1));

            let notes = self.notes(sites[sites.len() - 1]);
            let sites = sites.into_iter().map(|at| self.verdict(at, trial));
            let topics = self
                .old()
                .topics
                .iter()
                .filter_map(|(name, _)| self.message(name))
                .map(|recipe| recipe.map_or_else(Verdict::Refused, |recipe| verdict(&recipe)));
            let verdict = sites
                .chain(topics)
                .chain(of_run.clone().map(Verdict::Refused))
                .max()
                .unwrap_or(Verdict::Same);
            Review {
                from: self.old().hash,
                site: site.id.clone(),
                text: site.source().to_owned(),
                verdict,
                keeps_arguments: matches!(site.kind, Kind::Call | Kind::Child | Kind::Detach)
                    && !self.translates_argument(at),
                notes,
            }
        });
        reviews.collect()
    }

    fn verdict(self, at: usize, trial: Option<&dyn Trial>) -> Verdict {
        if self.old().stays_at(&self.old().sites[at].id) {
            return Verdict::Stays;
        }
        self.plan(at).map_or_else(Verdict::Refused, |plan| {
            if let Some(Err(refusal)) = trial.map(|trial| trial.try_site(self, at, &plan)) {
                return Verdict::Refused(self.or_stay(at, refusal));
            }

            let of_detour =
                plan.detour.iter().flat_map(|(Detour::At(recipe) | Detour::After(recipe))| recipe);
            plan.variables
                .iter()
                .chain(&plan.arguments)
                .chain(&plan.results)
                .chain(of_detour)
                .map(verdict)
                .max()
                .unwrap_or(Verdict::Same)
        })
    }

    fn translates_argument(self, at: usize) -> bool {
        self.plan(at).is_ok_and(|plan| plan.arguments.iter().any(|one| verdict(one) == Verdict::ByFunction))
    }

    fn notes(self, at: usize) -> Vec<String> {
        let detour = self.destination(at).map(|destination| destination.to);
        let Some(to) = detour.or(self.successor(at)) else { return Vec::new() };
        let (old, new) = (&self.old().sites[at], &self.target().sites[to]);
        let kept = match old.kind.is_wait() {
            true => "old end time",
            false if self.translates_argument(at) => "translated arguments",
            false => "old arguments",
        };
        let changed = (unformatted(old.source()) != unformatted(new.source()))
            .then(|| format!("continues at `{}`, with its {kept}", new.source()));
        let changed = detour
            .map(|_| {
                format!(
                    "leaves this step: check that the code between it and `{}` changes no variable",
                    new.text
                )
            })
            .or(changed);

        let only_in = |sites: &[Site], own: &Site, other: &Version| {
            let calls = sites.iter().filter(|site| !are_siblings(site, own)).filter(|site| {
                matches!(
                    site.kind,
                    Kind::Call | Kind::Child | Kind::Detach | Kind::Send | Kind::Reply | Kind::Compensation
                ) && other.site(&site.id).is_none()
            });
            Some(calls.map(Site::source).collect::<Vec<_>>().join("`, `")).filter(|all| !all.is_empty())
        };
        let (before, after) = self.target().sites.split_at(to);
        let skipped = only_in(before, new, self.old()).map(|calls| format!("skips the new `{calls}`"));
        let repeated =
            only_in(&self.old().sites[..at], old, self.target()).zip(only_in(after, new, self.old()));
        let repeated = repeated.map(|(gone, new)| {
            format!("is past `{gone}`, and will also call `{new}`: check that they do not do the same")
        });
        changed.into_iter().chain(skipped).chain(repeated).collect()
    }
}

fn verdict(recipe: &Recipe) -> Verdict {
    match recipe {
        Recipe::Same(_) | Recipe::Open(_) => Verdict::Same,
        Recipe::ByValue(..) => Verdict::ByValue,
        Recipe::Call(..) | Recipe::List(..) => Verdict::ByFunction,
    }
}

/// Whether two sites are in different branches of one fan-in, so that neither comes before the other.
pub(crate) fn are_siblings(one: &Site, other: &Site) -> bool {
    one.inside.iter().zip(&other.inside).any(|pair| {
        matches!(pair, (Around::Branch { index, of }, Around::Branch { index: theirs, of: same }) if of == same && index != theirs)
    })
}
