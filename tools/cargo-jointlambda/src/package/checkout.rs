//! Tells from git whether a checkout is older than the one that made the last release.

use std::{
    path::Path,
    process::{Command, Stdio},
};

use serde::{Deserialize, Serialize};

/// How many commits are remembered.
const MOST_COMMITS: usize = 1_000;

/// The commit of a checkout, followed by its ancestors. It is empty outside of git.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Commits(Vec<String>);

impl Commits {
    pub(crate) fn of_checkout(folder: &Path) -> Self {
        let mut git = Command::new("git");
        git.current_dir(folder).args(["rev-list", &format!("--max-count={MOST_COMMITS}"), "HEAD"]);

        let listed = git.stdin(Stdio::null()).output().map(|output| output.stdout).unwrap_or_default();
        Commits(String::from_utf8_lossy(&listed).lines().map(str::to_owned).collect())
    }

    /// The commit that was `released`, if this checkout is at one of its ancestors.
    pub(crate) fn is_behind<'r>(&self, released: &'r Commits) -> Option<&'r str> {
        let (newest, ancestors) = released.0.split_first()?;
        ancestors.contains(self.0.first()?).then_some(newest)
    }

    /// What to remember after a release from this checkout. A CI runner's shallow clone has no ancestors, so the commits of the
    /// `earlier` releases stand for them.
    pub(crate) fn after(mut self, earlier: &Commits) -> Self {
        if let [own] = &self.0[..] {
            let start = earlier.0.iter().position(|commit| commit == own).map_or(0, |at| at + 1);
            self.0.extend(earlier.0[start..].iter().take(MOST_COMMITS - 1).cloned());
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commits(letters: &str) -> Commits {
        Commits(letters.chars().map(String::from).collect())
    }

    #[test]
    fn only_an_ancestor_of_the_released_commit_is_behind() {
        let released = commits("cba");
        let behind = ["ba", "cba", "dcba", "xba", ""].map(|own| commits(own).is_behind(&released));
        assert_eq!(behind, [Some("c"), None, None, None, None]);
    }

    #[test]
    fn shallow_clones_remember_the_releases_before_them() {
        let released = commits("c").after(&commits("b").after(&commits("a")));
        assert_eq!(commits("a").is_behind(&released), Some("c"));
        assert_eq!(commits("c").is_behind(&commits("b").after(&released)), None);
    }
}
