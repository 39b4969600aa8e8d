//! Rollbacks make the definitions of a file a tree. A translation belongs to the edit from one definition to the next.
//!
//! Each definition names the one that it was made from, and what that edit has translated. A value of an abandoned definition
//! takes one function for the way back, and then the functions of the edits from where that leads.

use std::iter;

use crate::{File, Function, Hash, Version, plan::is_one_target};

/// In `translated`, the hash of a definition follows this, then a colon, and the target of a function for the way back to it.
const BACK_TO: &str = "back to ";

impl File {
    /// The definition that one was made from. Those of releases up to a21105e do not say, and count as one line of edits.
    pub(crate) fn made_from(&self, at: usize) -> Option<usize> {
        let above = &self.versions[..at];
        match self.versions[at].made_from() {
            Some(hash) => above.iter().position(|version| version.hash == hash),
            None => above.iter().rposition(|version| version.made_from().is_none()),
        }
    }

    /// The definitions that were made from one.
    pub(crate) fn edits_of(&self, at: usize) -> Vec<usize> {
        (at..self.versions.len()).filter(|&later| self.made_from(later) == Some(at)).collect()
    }

    /// A definition, the one that it was made from, and so on.
    pub(crate) fn line_of(&self, at: usize) -> impl Iterator<Item = usize> {
        iter::successors(Some(at), |&at| self.made_from(at))
    }

    /// Whether a definition is another one, or was made from it by any number of edits.
    pub(crate) fn descends_from(&self, at: usize, earlier: usize) -> bool {
        self.line_of(at).any(|at| at == earlier)
    }

    /// The last definition from which two descend.
    pub(crate) fn fork_of(&self, one: usize, other: usize) -> Option<usize> {
        self.line_of(one).find(|&at| self.descends_from(other, at))
    }

    /// The definition after `from`, on the way to a later one.
    pub(crate) fn next_towards(&self, from: usize, to: usize) -> Option<usize> {
        self.line_of(to).find(|&at| self.made_from(at) == Some(from))
    }

    /// The last definition between two whose edit has changed the meaning of a value.
    pub(crate) fn translation_between(&self, one: usize, other: usize, target: &str) -> Option<usize> {
        let only_in = |own, other| self.line_of(own).take_while(move |&at| !self.descends_from(other, at));
        let edits = only_in(one, other).chain(only_in(other, one));
        edits.filter(|&at| self.versions[at].translates(target)).max()
    }

    /// Whether the edits up to a later definition have changed the meaning of a function's target, or of one of its parameters. An
    /// edit may have renamed the value too.
    pub(crate) fn changes_input(&self, earlier: usize, later: usize, function: &Function) -> bool {
        let is_input = |line: &String| {
            let name = line
                .strip_prefix("var = ")
                .or_else(|| Some(line.strip_prefix("arg = ")?.rsplit_once("::")?.1));
            is_one_target(line, &function.target) || name.is_some_and(|name| function.params.contains(&name))
        };
        self.line_of(later)
            .take_while(|&at| at != earlier)
            .any(|at| self.versions[at].translated.iter().any(is_input))
    }

    /// The definition whose meaning a function for the way back returns. Without a record, it is the current one.
    pub(crate) fn end_of_way_back(&self, from: usize, target: &str) -> Option<usize> {
        let mut ways = self.versions[from].translated.iter().filter_map(|line| way_back(line));
        self.named(ways.find(|(_, own)| is_one_target(own, target))?.0)
    }

    /// The marks of the ways back from which a value can get to a definition, each with the definition that it leaves.
    pub(crate) fn usable_ways_back(&self, to: usize) -> Vec<(usize, String)> {
        let is_usable = |line: &&String| {
            let Some((hash, target)) = way_back(line) else { return false };
            self.named(hash).is_some_and(|end| {
                self.descends_from(to, end) || self.translation_between(end, to, target).is_none()
            })
        };

        let abandoned = (0..self.versions.len()).filter(|&from| !self.descends_from(to, from));
        abandoned
            .flat_map(|from| {
                self.versions[from].translated.iter().filter(is_usable).map(move |line| (from, line.clone()))
            })
            .collect()
    }
}

impl Version {
    pub(crate) fn made_from(&self) -> Option<Hash> {
        self.details.as_ref()?.made_from
    }

    pub(crate) fn translates(&self, target: &str) -> bool {
        self.translated.iter().any(|own| is_one_target(own, target))
    }
}

/// The line of `translated` that says where a function for the way back leads.
pub(crate) fn way_back_mark(to: &Version, target: &str) -> String {
    format!("{BACK_TO}{}: {target}", to.hash)
}

/// The hash and the target in such a line.
pub(crate) fn way_back(line: &str) -> Option<(&str, &str)> {
    line.strip_prefix(BACK_TO)?.split_once(": ")
}
