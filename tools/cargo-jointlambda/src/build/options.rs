//! What `build` and `deploy` ask of the code that writes an output folder.

use std::{collections::BTreeSet, time::Duration};

use crate::{
    args::BuildArgs,
    platform::Image,
    terraform::{identity::Generations, root::Entry},
};

/// How to write an output folder.
#[derive(Clone, Debug, Default)]
pub(crate) struct Options {
    pub(crate) runtime: Image,
    /// Whether to write child modules, also into a folder that has none yet.
    pub(crate) module: bool,
    pub(crate) pruning: Pruning,
    /// Whether to remove the stores that no deployment uses.
    pub(crate) prune_stores: bool,
    /// How long the log groups of a pruned version stay. `None` keeps them.
    pub(crate) log_retention: Option<Duration>,
    /// Whether open runs do not matter.
    pub(crate) force: bool,
    /// Set if `deploy` applies the folder.
    pub(crate) managed: Option<Managed>,
}

/// Which earlier deployments are removed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Pruning {
    #[default]
    None,
    /// Those with these ids.
    Only(BTreeSet<String>),
    All,
}

/// What differs in a folder that `deploy` applies.
#[derive(Clone, Debug)]
pub(crate) struct Managed {
    /// The name and the keys of the user for the other provider's functions. `None` if no such user is needed.
    pub(crate) identity: Option<(String, Generations)>,
}

impl Options {
    pub(super) fn new(args: &BuildArgs, runtime: Image) -> Self {
        Options {
            runtime,
            module: args.module,
            pruning: if args.prune || args.prune_stores { Pruning::All } else { Pruning::None },
            prune_stores: args.prune_stores,
            // Only Terraform knows the retention, which is one of its variables.
            log_retention: args.prune_stores.then_some(Duration::ZERO),
            force: args.force,
            managed: None,
        }
    }

    pub(crate) fn prunes_all(&self) -> bool {
        self.pruning == Pruning::All
    }

    pub(super) fn prunes(&self, entry: &Entry) -> bool {
        match &self.pruning {
            Pruning::None => false,
            Pruning::Only(ids) => ids.contains(entry.id()),
            Pruning::All => true,
        }
    }
}
