//! Tells whose macro a name such as `join!` or `select!` means, as far as the imports of a module say.

use proc_macro2::Ident;
use syn::{Path, UseTree};

use crate::crate_name::is_ours;

/// Crates whose `try_join!` returns the first error at once, and drops the other branches.
const FOREIGN_CRATES: [&str; 5] = ["tokio", "futures", "futures_util", "futures_lite", "async_std"];

/// Where a macro comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// jointlambda, or a crate whose macro of that name does the same.
    Language,
    /// One of the [`FOREIGN_CRATES`], whose macro differs from ours.
    Foreign,
    /// A `macro_rules!` of the module.
    Declared,
    /// Any other path, which may lead to the user's macro or to a re-export of ours.
    Unknown,
}

/// The names that a module, and perhaps a body in it, imports or declares.
#[derive(Clone, Debug, Default)]
pub(crate) struct ImportedMacros {
    /// Later ones hide earlier ones.
    names: Vec<(String, Origin)>,
    has_prelude: bool,
}

impl ImportedMacros {
    pub(crate) fn declare(&mut self, name: &Ident) {
        self.names.push((name.to_string(), Origin::Declared));
    }

    pub(crate) fn import(&mut self, tree: &UseTree) {
        self.import_from(None, tree);
    }

    fn import_from(&mut self, root: Option<&Ident>, tree: &UseTree) {
        match tree {
            UseTree::Path(path) => self.import_from(root.or(Some(&path.ident)), &path.tree),
            UseTree::Group(group) => group.items.iter().for_each(|tree| self.import_from(root, tree)),
            UseTree::Name(name) => self.names.push((name.ident.to_string(), origin(root, &name.ident))),
            UseTree::Rename(name) => self.names.push((name.rename.to_string(), Origin::Unknown)),
            UseTree::Glob(_) => self.has_prelude |= root.is_some_and(is_ours),
        }
    }

    /// Whether a `use` names this, with a path that may lead to anything.
    pub(crate) fn is_from_elsewhere(&self, name: &Ident) -> bool {
        self.names.iter().any(|(known, origin)| name == known && *origin == Origin::Unknown)
    }

    pub(crate) fn origin(&self, path: &Path) -> Origin {
        let Some(name) = path.get_ident() else {
            let root = path.segments.first().map(|first| &first.ident);
            return path.segments.last().map_or(Origin::Unknown, |last| origin(root, &last.ident));
        };

        match self.names.iter().rfind(|(known, _)| name == known) {
            Some((_, origin)) => *origin,
            // The prelude has no `select!`.
            None if self.has_prelude && name != "select" => Origin::Language,
            None => Origin::Unknown,
        }
    }
}

/// Whether a path begins with jointlambda or one of the [`FOREIGN_CRATES`].
pub(super) fn is_known_crate(root: &Ident) -> bool {
    is_ours(root) || FOREIGN_CRATES.iter().any(|name| root == name)
}

fn origin(root: Option<&Ident>, name: &Ident) -> Origin {
    let Some(root) = root.filter(|root| is_known_crate(root)) else { return Origin::Unknown };

    let differs = name == "try_join"
        || name == "race"
        || name == "select_biased"
        || (name == "select" && root != "tokio");
    if differs && !is_ours(root) { Origin::Foreign } else { Origin::Language }
}
