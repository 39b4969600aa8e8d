//! Assembles the root of a provider: the calls of its modules, and its guards.

use std::path::Path;

use serde_json::Value;

use super::{
    Options,
    modules::{MODULE_FILE, is_child},
    versions::Versions,
};
use crate::{
    described::with_hyphens,
    notes,
    output::Files,
    platform::Provider,
    program::Part,
    terraform::{
        self, Writer, child,
        entrance::{self, Entrance},
        guards, identity, key_policies,
        root::{self, Entry, Left},
    },
};

/// What the root of a provider is made from, beside its deployments.
pub(super) struct Root<'a> {
    pub(super) provider: Provider,
    pub(super) writer: &'a Writer,
    pub(super) folder: &'a Path,
    /// The root of the last build, or `null`.
    pub(super) before: Value,
    pub(super) options: &'a Options,
}

impl Root<'_> {
    pub(super) fn document(
        &self,
        files: &mut Files,
        parts: &[Part<'_>],
        versions: &Versions,
        left: Left,
        notes: &mut Vec<String>,
    ) -> Value {
        let Root { writer, before, options, .. } = self;
        let entries = [&versions.kept[..], &versions.built].concat();
        let mut document = writer.root.root(&with_hyphens(parts[0].described.owner()), &entries, left);

        for (entry, part) in versions.built.iter().zip(parts) {
            Entrance::ALL
                .iter()
                .for_each(|entrance| entrance.call(writer, &mut document, part.described, entry));
        }
        entrance::keep_signals(&mut document, before, &entries);
        // `deploy` passes the URLs itself. So it can update the function for signals after the functions that hand out its URL.
        if options.managed.is_none() {
            entrance::pass_public_urls(&mut document, &entries);
        }
        for module in
            guards::modules(before, "callbacks-").iter().filter(|name| document["module"].get(name).is_none())
        {
            files.remove_rest_of(format!("{}/{module}", self.provider));
        }

        notes.extend(self.notes_of_stores(&document, parts, &versions.built));
        terraform::overrides::apply(&mut document, &versions.built);
        versions.logs.iter().for_each(|logs| logs.call(&mut document));
        self.add_identity(files, &mut document);

        let is_child = is_child(self.folder.parent().unwrap_or(self.folder), options);
        self.add_guards(&mut document, parts, &versions.removed, is_child);
        if is_child {
            notes.extend(self.convert_to_child(&mut document));
        } else {
            root::hide_policies(&mut document);
        }
        document
    }

    fn notes_of_stores(&self, document: &Value, parts: &[Part<'_>], built: &[Entry]) -> Vec<String> {
        let (mut notes, mut used) = (Vec::new(), Vec::new());

        for (entry, part) in built.iter().zip(parts) {
            for (region, calls) in &entry.regions {
                let module = calls.store_module(region);
                // Another workflow may need the longer time.
                if parts.iter().all(|other| other.described.object_days() <= part.described.object_days()) {
                    notes.extend(notes::longer(part.described, region, &document["module"][&module]));
                }
                used.push(module);
            }
        }

        let used: Vec<_> = used.iter().map(String::as_str).collect();
        notes.extend(
            notes::unused_stores(&self.before, document, &used).filter(|_| self.options.prunes_all()),
        );
        notes
    }

    fn add_identity(&self, files: &mut Files, document: &mut Value) {
        let Some((name, generations)) =
            self.options.managed.as_ref().and_then(|managed| managed.identity.as_ref())
        else {
            return;
        };
        let policy = files.get(&format!("{}/{}", self.provider, key_policies::OF_FUNCTIONS));
        let policy: Value =
            serde_json::from_slice(policy.expect("there are two providers")).expect("it is JSON");

        let module =
            identity::add(document, (self.provider, self.writer), name, &policy.to_string(), *generations);
        files.add(format!("{}/{}/{MODULE_FILE}", self.provider, identity::MODULE), terraform::text(&module));
    }

    fn add_guards(&self, document: &mut Value, parts: &[Part<'_>], removed: &[String], is_child: bool) {
        guards::pin_store_names(document);
        if !is_child {
            guards::mark_modules(document, &self.before, |module| {
                let is_of = |short: &String| module.starts_with(&format!("functions-{short}-"));
                removed.iter().any(is_of) || (self.options.prune_stores && module.starts_with("store-"))
            });
        }
        if !self.writer.has_deletion_protection {
            guards::protect_stores(document);
        }

        // Only a build for several providers has written this policy.
        let was_unchecked = self.folder.join(key_policies::OF_FUNCTIONS).exists();
        guards::require_keys(document, &self.before, &other_providers(self.provider, parts), was_unchecked);
    }

    fn convert_to_child(&self, document: &mut Value) -> Vec<String> {
        let spec = self.writer.root;
        child::convert(document, spec);
        self.writer.child.inspect(|child| (child.top)(document));

        let mut notes = vec![child::advice(document, spec, self.folder)];
        if !self.before.is_null() && !child::is_child(&self.before, spec) {
            notes.push(format!(
                "{}/{MODULE_FILE} was a root: if you have applied it, move its state into the caller's first",
                self.provider
            ));
        }
        notes
    }
}

/// The providers beside `own` that have a cloud of some workflow, or a store of its quorum.
fn other_providers(own: Provider, parts: &[Part<'_>]) -> Vec<Provider> {
    let is_used = |provider: Provider| {
        parts.iter().any(|Part { settings, .. }| {
            settings.providers().any(|(_, used)| used == provider)
                || settings.stores().iter().any(|store| store.provider == provider)
        })
    };
    Provider::ALL.iter().copied().filter(|&provider| provider != own && is_used(provider)).collect()
}
