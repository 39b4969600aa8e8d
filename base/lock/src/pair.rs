//! Finds the sites that two definitions share. Names and indexes are only positions, so neither identifies a site.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Kind, Site, Version, version::unformatted};

/// For each site of `new`, the index of the same site in `old`.
pub(crate) fn pair(old: &Version, new: &Version) -> Vec<Option<usize>> {
    if has_only_other_times(old, new) {
        return (0..new.sites.len()).map(Some).collect();
    }
    let mut pairs = Pairs { old, new, found: vec![None; new.sites.len()] };
    for (has_branches, by) in
        [(false, By::Route), (false, By::Source), (false, By::Position), (true, By::Position)]
    {
        pairs.by(has_branches, by, Conditions::Equal);
        pairs.by(has_branches, by, Conditions::Any);
        pairs.fan_ins();
    }
    pairs.found
}

/// Whether sleeps in sequence have other times, and nothing else has changed. `1d, 2d` may become `2d, 3d`.
fn has_only_other_times(old: &Version, new: &Version) -> bool {
    let key = |site: &Site| {
        let is_timer = site.kind == Kind::Sleep && site.branches().next().is_none();
        (site.kind, site.of.clone(), unformatted(&site.when), (!is_timer).then(|| By::Route.key(site)))
    };
    let times =
        |version: &Version| version.sites.iter().map(|site| By::Source.key(site)).collect::<BTreeSet<_>>();
    old.sites.iter().map(key).eq(new.sites.iter().map(key)) && times(old) != times(new)
}

/// What two sites of one kind must share.
#[derive(Clone, Copy, PartialEq)]
enum By {
    /// Their source, and the calls of subroutines that lead to them.
    Route,
    /// Their source, wherever it stands. A subroutine may have been extracted, renamed or inlined.
    Source,
    /// Their depth, and their place among the sites that are paired.
    Position,
}

impl By {
    fn key(self, site: &Site) -> String {
        match self {
            By::Route => unformatted(&format!("{}\n{}", site.via, site.source())),
            By::Source => unformatted(site.source()),
            By::Position => site.inside.len().to_string(),
        }
    }

    /// Whether two sites with one key are the same, although other sites have moved from one side of them to the other.
    fn is_proof(self, old: &Site, new: &Site) -> bool {
        match self {
            By::Route => true,
            // Two calls of a subroutine with other arguments may do different things by the same source.
            By::Source => old.via.is_empty() || new.via.is_empty() || !new.inlined.is_empty(),
            By::Position => false,
        }
    }
}

/// Under other conditions, only a site without a twin is recognised: the arms of an `if` may have changed places.
#[derive(Clone, Copy, PartialEq)]
enum Conditions {
    Equal,
    Any,
}

struct Pairs<'a> {
    old: &'a Version,
    new: &'a Version,
    found: Vec<Option<usize>>,
}

impl Pairs<'_> {
    /// Pairs the remaining sites that are alike in order, if both definitions have equally many.
    fn by(&mut self, has_branches: bool, by: By, conditions: Conditions) {
        let mut groups = BTreeMap::<_, [Vec<usize>; 2]>::new();
        for (side, version) in [self.old, self.new].into_iter().enumerate() {
            for (at, site) in version.sites.iter().enumerate() {
                let is_paired =
                    if side == 0 { self.found.contains(&Some(at)) } else { self.found[at].is_some() };
                if !is_paired && site.kind.has_branches() == has_branches {
                    groups
                        .entry((
                            site.kind,
                            &site.of,
                            by.key(site),
                            (conditions == Conditions::Equal).then(|| unformatted(&site.when)),
                        ))
                        .or_default()[side]
                        .push(at);
                }
            }
        }
        for [old, new] in groups.into_values().filter(|[old, new]| {
            old.len() == new.len() && (old.len() == 1 || conditions == Conditions::Equal)
        }) {
            for (new, old) in new.into_iter().zip(old) {
                let crosses = |(now, before): (usize, &Option<usize>)| {
                    before.is_some_and(|before| (now < new) != (before < old))
                };
                if by.is_proof(&self.old.sites[old], &self.new.sites[new])
                    || !self.found.iter().enumerate().any(crosses)
                {
                    self.found[new] = Some(old);
                }
            }
        }
    }

    /// Pairs the fan-ins around paired sites.
    fn fan_ins(&mut self) {
        for new in (0..self.found.len()).rev() {
            if let Some(old) = self.found[new]
                && let Some((old, _)) = self.old.sites[old].branches().next_back()
                && let Some((new, _)) = self.new.sites[new].branches().next_back()
                && self.old.sites[old].kind == self.new.sites[new].kind
                && !self.found.contains(&Some(old))
            {
                self.found[new].get_or_insert(old);
            }
        }
    }
}
