//! Decides which earlier deployments stay in the folder of a provider.

use std::path::Path;

use super::{
    Options, containers,
    modules::{MODULE_FILE, ZIP_FILE, module_in},
    pruned_logs::PrunedLogs,
};
use crate::{
    deployments::{ENTRY_FILE, Earlier},
    notes,
    output::Files,
    program::Part,
    settings::FILE,
    terraform::{SERVERLESS_DEVS_FILE, root::Entry},
    trouble::Trouble,
};

/// How many deployments of each workflow one root can have. Each has a sweeper that runs every minute.
const DEPLOYMENTS: usize = 64;

/// The deployments of a provider after this build.
pub(super) struct Versions {
    pub(super) built: Vec<Entry>,
    /// The earlier ones that stay.
    pub(super) kept: Vec<Entry>,
    /// The log groups of pruned ones.
    pub(super) logs: Vec<PrunedLogs>,
    /// The shortened ids of those of which nothing stays.
    pub(super) removed: Vec<String>,
}

impl Versions {
    /// Decides what becomes of the earlier deployments, and removes the files of those that go.
    pub(super) fn sort_out(
        files: &mut Files,
        out: &Path,
        top: &str,
        built: Vec<Entry>,
        options: &Options,
    ) -> Result<Self, Trouble> {
        let is_built = |short: &str| built.iter().any(|own| own.short() == short);
        let (mut kept, mut logs, mut removed) = (Vec::new(), Vec::new(), Vec::new());

        for (short, earlier) in PrunedLogs::read_all(&out.join(top)) {
            if is_built(&short)
                || options.log_retention.is_some_and(|retention| earlier.is_older_than(retention))
            {
                earlier.remove(files, top, &short);
                removed.push(short);
            } else {
                logs.push(earlier);
            }
        }

        for entry in
            Earlier::read(&out.join(top), "")?.others.into_iter().filter(|entry| !is_built(entry.short()))
        {
            if !options.prunes(&entry) {
                kept.push(entry);
                continue;
            }

            remove(files, top, &entry);
            match (!options.prune_stores).then(|| PrunedLogs::shrink(files, out, top, &entry)).flatten() {
                Some(shrunk) => logs.push(shrunk),
                None => removed.push(entry.short().to_owned()),
            }
        }
        Ok(Versions { built, kept, logs, removed })
    }

    pub(super) fn notes(
        &self,
        folder: &Path,
        parts: &[Part<'_>],
        options: &Options,
    ) -> Result<Vec<String>, Trouble> {
        let kept = &self.kept;
        if kept.len() >= DEPLOYMENTS * parts.len() {
            return Err(Trouble::new(format!("{} deployments are there already", kept.len())).hint(
                "when no runs of the earlier ones are open any more, pass `--prune` with the deployed source",
            ));
        }

        // `deploy` says itself which versions stay, and why.
        let mut notes = Vec::from_iter(notes::kept(kept).filter(|_| options.managed.is_none()));
        notes.extend(
            kept.iter()
                .filter_map(|entry| notes::gpu_image_of(entry, &module_in(&folder.join(entry.short())))),
        );
        notes.extend(notes::schedules_left(kept, parts));
        Ok(notes)
    }
}

/// Marks the files of a deployment for removal.
fn remove(files: &mut Files, top: &str, entry: &Entry) {
    let deployment = entry.short();
    files.remove_rest_of(containers::folder(top, deployment));
    for name in [ENTRY_FILE, FILE, ZIP_FILE, MODULE_FILE, SERVERLESS_DEVS_FILE] {
        files.remove(format!("{top}/{deployment}/{name}"));
    }
    for region in entry.regions.keys() {
        for name in [MODULE_FILE, SERVERLESS_DEVS_FILE] {
            files.remove(format!("{top}/{deployment}/{region}/{name}"));
        }
    }
}
