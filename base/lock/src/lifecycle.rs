//! What a move does to the compensations of a run, to its cleanup and to its context.

use crate::{
    Around, File, Function, Hash, Input, Kind, Move, Recipe, Refusal, Site, Version,
    plan::{STAYS, Wanted},
    review::are_siblings,
};

/// In `translated`, the hash of a forgotten definition follows this. Its compensations have the meaning that they have here.
pub(crate) const FORGOTTEN: &str = "forgotten ";

impl File {
    /// The index of the definition as which the compensations of this one are read.
    ///
    /// # Errors
    /// The file does not have it, and so cannot tell whether they need a function.
    pub fn reader_of_compensations(&self, added_by: Hash) -> Result<Option<usize>, Refusal> {
        let mark = format!("{FORGOTTEN}{added_by}");
        let heir = self.versions.iter().position(|version| version.translated.contains(&mark));
        match self.position(added_by).or(heir) {
            None if self.versions.iter().any(Version::translates_compensations) => Err(Refusal {
                why: format!(
                    "a compensation is from the definition {added_by}, which the lock file does not have"
                ),
                help: "restore it there".to_owned(),
            }),
            found => Ok(found),
        }
    }

    /// Runs that have moved keep the compensations of a definition that is being forgotten. The one that it was made from, or one of
    /// its edits, reads them from now on.
    pub(crate) fn pass_compensations_on(&mut self, at: usize, before: Option<usize>, edits: &[usize]) {
        let forgotten = &self.versions[at];
        let mut marks =
            Vec::from_iter(forgotten.translated.iter().filter(|line| line.starts_with(FORGOTTEN)).cloned());
        marks.extend(forgotten.has_compensations().then(|| format!("{FORGOTTEN}{}", forgotten.hash)));

        let next = edits.iter().copied().find(|&next| !self.versions[next].translates_compensations());
        if let Some(heir) = next.or(before.filter(|_| !forgotten.translates_compensations())) {
            self.versions[heir].translated.extend(marks);
        }
    }
}

impl Move<'_> {
    /// How to read a compensation of the old definition, for the cleanup workflow with this name and shape.
    ///
    /// # Errors
    /// An `#[upgrade]` function is missing, or does not fit.
    pub fn compensation(self, cleanup: &str, shape: u32) -> Result<Recipe, Refusal> {
        let before = self.old().details.as_ref().and_then(|details| details.cleanup.as_ref());
        // An unknown type counts as another one.
        let before = before.map_or(!shape, |(_, before)| *before);

        let target = Function::target("compensation", cleanup);
        let wanted = Wanted { target, shape: Some(shape), found: Some((Input::Itself, before)) };
        self.recipe(&Site::default(), &wanted, self.to)
    }

    /// For a run that has a `cleanup` or a `context`, and a target without that key.
    ///
    /// # Errors
    /// The user has not accepted the loss.
    pub fn check_loss_of(self, key: &str) -> Result<(), Refusal> {
        let why = format!("a run has a {key}, and the workflow no longer has one");
        self.unless_accepted(key, why, &format!("keep `{key}`; or to migrate runs without it"))
    }

    /// Refuses with this reason, unless `accepts` has the key. `choice` begins the help.
    ///
    /// # Errors
    /// That refusal.
    pub fn unless_accepted(self, key: &str, why: String, choice: &str) -> Result<(), Refusal> {
        if self.old().accepts.contains(key) {
            return Ok(());
        }
        let help = format!("{choice}, add {key:?} to `accepts` of {} in the lock file", self.old().hash);
        Err(Refusal { why, help })
    }

    /// Refuses a run that is past a new compensation, so that its cleanup would leave an effect in place.
    pub(crate) fn check_compensations(self, at: usize, to: usize) -> Result<(), Refusal> {
        let sites = &self.target().sites;
        let own = &sites[to];
        let shares_loop = |site: &Site| {
            site.inside.iter().any(|around| matches!(around, Around::Loop(_)) && own.inside.contains(around))
        };
        let is_new = |index: usize| {
            let has_predecessor = (0..self.old().sites.len()).any(|old| self.successor(old) == Some(index));
            !has_predecessor && !self.old().stays_at(&sites[index].id)
        };

        for (index, site) in sites.iter().enumerate().filter(|(_, site)| site.kind == Kind::Compensation) {
            // Another branch, or an earlier iteration, may have ended.
            let is_passed = index <= to || are_siblings(site, own) || shares_loop(site);
            if self.is_strict() && is_passed && is_new(index) {
                let why =
                    format!("they are past the new `{}`, so a cleanup would not undo that effect", site.text);
                let id = &self.old().sites[at].id;
                let choice = format!("set {id:?} in `moves` to {STAYS:?}; or to migrate them without it");
                self.unless_accepted(&site.id, why, &choice)?;
            }
        }
        Ok(())
    }
}

impl Version {
    /// Whether its runs add compensations.
    pub fn has_compensations(&self) -> bool {
        self.sites.iter().any(|site| site.kind == Kind::Compensation)
    }

    fn translates_compensations(&self) -> bool {
        self.translated.iter().any(|target| target.starts_with("compensation "))
    }
}
