//! Lets any version read the runs of this one, also a version that was built earlier.
//!
//! Rows name nodes and variables by their indexes, and only the definition says where the row of a step is. So whatever runs
//! the functions of a version stores its [`Manifest`]. Another version makes a definition of that, as it does of an entry in
//! its lock file. It uses this definition only to read.
//!
//! Workers store the manifest when they start. On a cloud, a release and the sweeper do.

use std::sync::atomic::Ordering::Relaxed;

use futures_util::future::BoxFuture;
use jointlambda_lock::{Hash, Kind, Site, Variable, Version};

use super::earlier;
use crate::{
    definition::{Definition, FunctionDef, NodeDef, NodeIndex, NodeKind, RetryDef, WaitKind},
    error::{Fault, chain},
    id::DeploymentId,
    lang::{lock::nest, machine::shown},
    protocol::extensions::pure_fan_in,
    runtime::Runtime,
    store::runs::Run,
    wire::{manifest::Manifest, record::Locked},
};

impl Runtime {
    /// Stores the manifest of this version, once in each process. No run depends on that, so a failure is only logged.
    #[doc(hidden)]
    pub fn store_manifest(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.has_stored_manifest().load(Relaxed) {
                return;
            }

            match self.home_rows().put_manifest(self.deployment, &describe(self)).await {
                Ok(()) => self.has_stored_manifest().store(true, Relaxed),
                Err(fault) => {
                    tracing::warn!(fault = chain(&fault), "failed to store the manifest of this version")
                }
            }
        })
    }

    /// Like [`reader_of`](Self::reader_of), also for a version that only its manifest describes. Nothing may be written with it.
    pub(crate) async fn viewer_of(&self, run: &Run) -> Result<Option<Runtime>, Fault> {
        match self.reader_of(run) {
            Some(reader) => Ok(Some(reader)),
            None => Ok(self.manifest_of(run.record.deployment).await?.map(|(viewer, _)| viewer)),
        }
    }

    /// The manifest of another deployment, and a runtime that reads its runs. `None` also if these have rows in other tables.
    pub(crate) fn manifest_of(
        &self,
        deployment: DeploymentId,
    ) -> BoxFuture<'_, Result<Option<(Runtime, &'static Manifest)>, Fault>> {
        Box::pin(async move {
            if let Some(known) = self.manifests().get(&deployment) {
                return Ok(Some(known.clone()));
            }

            let stored = self.home_rows().manifest(deployment).await?;
            let Some(manifest) = stored.filter(|manifest| fits(self, manifest)) else { return Ok(None) };

            let make = || {
                let tables =
                    (definition(self.definition, &manifest), earlier::code(self.code, &manifest.version));
                (self.as_deployment(deployment, tables), &*Box::leak(Box::new(manifest)))
            };
            Ok(Some(self.manifests().entry(deployment).or_insert_with(make).clone()))
        })
    }
}

fn describe(runtime: &Runtime) -> Manifest {
    let (definition, code) = (runtime.definition, runtime.code);
    let nodes = || definition.nodes.iter().enumerate().map(|(at, node)| (NodeIndex::from(at), node));

    let mut sites = Vec::from_iter(nodes().map(|(at, node)| site(runtime, at, node)));
    nest(definition.outline, (&[], ""), &mut 0, &mut sites);
    for at in 0..sites.len() {
        sites[at].when.clear();

        // A fan-in has a result for each of its branches.
        for (of, branch) in Vec::from_iter(sites[at].branches()) {
            let results = &mut sites[of].results;
            results.resize(results.len().max(usize::from(branch) + 1), 0);
        }
    }

    let variable = |name: &&str| Variable { name: (*name).to_owned(), ..Variable::default() };
    let version = Version {
        hash: Hash(definition.hash),
        home: definition.home.0,
        topics: code.links.topics.iter().map(|topic| (topic.name.to_owned(), 0)).collect(),
        variables: code.vars.iter().map(variable).collect(),
        sites,
        ..Version::default()
    };

    Manifest {
        version,
        tables: runtime.other_tables(),
        max_branches: definition.max_branches,
        attempts: definition
            .functions
            .iter()
            .map(|function| (function.name.to_owned(), function.retry.attempts))
            .collect(),
        bare_fan_ins: nodes()
            .filter_map(|(at, node)| Some((at, pure_fan_in::known_call(runtime, node)?)))
            .collect(),
        shown: shown::of(definition, code).iter().map(shown::Shown::stored).collect(),
    }
}

/// A site with the first kind that reads as the node does.
fn site(runtime: &Runtime, at: NodeIndex, node: &NodeDef) -> Site {
    let kind = match node.kind {
        NodeKind::Call { .. } => Kind::Call,
        NodeKind::Join { wait: None, first: None, .. } => Kind::Map,
        NodeKind::Join { wait: None, first: Some(_), .. } => Kind::First,
        NodeKind::Join { wait: Some(wait), .. } => match wait {
            WaitKind::Time | WaitKind::PreciseTime => Kind::Sleep,
            WaitKind::Answers => Kind::Signal,
            WaitKind::Call => Kind::Within,
            WaitKind::Child => Kind::Child,
            WaitKind::Message => Kind::Message,
            WaitKind::Send => Kind::Send,
            WaitKind::Write => Kind::Reply,
        },
    };
    let function = runtime.definition.function_of(node).map(|function| function.name);
    let child = runtime.code.links.child_at(at).ok().map(|site| site.name);

    Site {
        id: node.name.to_owned(),
        kind,
        of: function.or(child).unwrap_or_default().to_owned(),
        cloud: runtime.definition.home_of(node).0,
        tail: node.tail,
        ..Site::default()
    }
}

/// Whether this runtime has the tables that a manifest names, and the manifest is not damaged.
fn fits(runtime: &Runtime, Manifest { version, tables, .. }: &Manifest) -> bool {
    let is_sound = |(at, site): (usize, &Site)| {
        usize::from(site.cloud) < runtime.clouds.len() && site.branches().all(|(of, _)| of < at)
    };

    *tables == runtime.other_tables()
        && version.home == runtime.definition.home.0
        && version.sites.iter().enumerate().all(is_sound)
}

/// The definition that a lock file would give, with what only the manifest knows.
fn definition(current: &Definition, manifest: &Manifest) -> Definition {
    let Manifest { version, tables, .. } = manifest;
    let locked = Locked { definition: version.hash.0, tables: *tables, placed: Vec::new(), links: 0 };
    let plain = earlier::definition(current, version, &locked);

    let functions = plain.functions.iter().map(|function| match manifest.attempts.get(function.name) {
        Some(&attempts) => FunctionDef { retry: RetryDef { attempts, ..RetryDef::NONE }, ..*function },
        None => FunctionDef { ..*function },
    });
    let nodes = plain.nodes.iter().enumerate().map(|(at, node)| {
        let bare = manifest.bare_fan_ins.iter().filter(|(join, _)| usize::from(*join) == at);
        let next = Vec::from_iter(bare.map(|(_, call)| *call));
        NodeDef { pure: !next.is_empty(), next: next.leak(), ..*node }
    });

    Definition {
        functions: Vec::leak(functions.collect()),
        nodes: Vec::leak(nodes.collect()),
        max_branches: manifest.max_branches,
        ..plain
    }
}
