//! Releases up to 419de30 have not recorded the *route* of a site: its `via` and `inlined`. In such a definition, the sites of
//! `approve("manager")` and `approve("finance")` look the same, so an edit could move a run from one approval to the other.

use crate::{File, Site, Version, version::unformatted};

impl File {
    /// Adds the routes, if an earlier release has recorded `own` without them. Such a file is not stale.
    pub fn add_missing_routes(&mut self, own: &Version) {
        let Some(known) = self.position(own.hash).map(|at| &mut self.versions[at]) else { return };

        if !known.has_routes() && known.sites.len() == own.sites.len() {
            let with_routes = known.sites.iter_mut().zip(&own.sites).filter(|(_, own)| own.has_route());
            with_routes.for_each(|(known, own)| known.set_source(own));
        }
    }
}

impl Version {
    /// Gives a definition without subroutines one `inlined`, if it could otherwise be taken for one whose routes are missing.
    pub(crate) fn mark_routes_as_known(&mut self) {
        let first = self.sites.iter().position(|site| self.has_peer(site));

        if let Some(at) = first.filter(|_| !self.has_routes()) {
            self.sites[at].inlined = self.sites[at].text.clone();
        }
    }

    /// Whether a site may be in a subroutine, and only its missing route could say which site of `new` it is.
    pub(crate) fn lacks_route_of(&self, site: &Site, new: &Version) -> bool {
        if self.has_routes() || !self.has_peer(site) {
            return false;
        }

        let is_twin =
            |other: &&Site| site.is_peer(other) && unformatted(&site.text) == unformatted(&other.text);
        let is_in_subroutine = new.sites.iter().filter(is_twin).any(|twin| !twin.via.is_empty());

        // The edit may have inlined the subroutine, or renamed its parameter.
        let is_reworded = !site.takes.is_empty() && !new.sites.iter().any(|other| is_twin(&other));
        is_in_subroutine || is_reworded && self.sites.iter().filter(is_twin).count() > 1
    }

    fn has_routes(&self) -> bool {
        self.sites.iter().any(Site::has_route)
    }

    /// Whether a step could be confused with another one.
    fn has_peer(&self, site: &Site) -> bool {
        let is_step = !site.kind.has_branches() && !site.text.is_empty();
        is_step && self.sites.iter().filter(|other| site.is_peer(other)).count() > 1
    }
}

impl Site {
    fn has_route(&self) -> bool {
        !self.via.is_empty() || !self.inlined.is_empty()
    }

    fn is_peer(&self, other: &Site) -> bool {
        self.kind == other.kind && self.of == other.of
    }
}
