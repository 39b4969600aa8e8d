//! Finds out what still needs the earlier versions of a deployment.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, SystemTime},
};

use jointlambda_settings::agent::{Request, Use, Version};
use jointlambda_text::typable;

use super::{record::Record, session::Session};
use crate::{
    build::release::parts_of, deployments, described::short, program::Programs, terraform::root::Entry,
    trouble::Trouble,
};

/// For so long after it has started a run, a version counts as in use.
const LATELY: Duration = Duration::from_secs(24 * 3600);

/// A version beside those of the release.
#[derive(Clone)]
pub(super) struct Earlier {
    /// The id of its deployment.
    pub(super) id: String,
    /// Whether its functions have passed their check, so that runs could start on it.
    was_released: bool,
    pub(super) found: Use,
}

/// How thoroughly to look for runs.
#[derive(Clone, Copy)]
pub(super) enum Search<'a> {
    /// Reads only the run index.
    OpenRuns,
    /// Reads the whole table. `was_current` are the versions that this command has replaced.
    AllRuns { was_current: &'a BTreeSet<String> },
}

impl Earlier {
    pub(super) fn short(&self) -> &str {
        short(&self.id)
    }

    /// Why the version must stay, if it must.
    pub(super) fn need(&self) -> Option<String> {
        let Use { open_run, failed_run, recent_run, has_schedule, .. } = &self.found;
        let of_run = |key: &Option<String>, what: &str| {
            key.as_ref().map(|key| format!("the run `{}` {what}", typable(key)))
        };

        of_run(open_run, "is open")
            .or_else(|| of_run(failed_run, "can be redriven"))
            .or_else(|| {
                of_run(
                    recent_run,
                    "was started on it within the last day, perhaps by a client of that version",
                )
            })
            .or_else(|| has_schedule.then(|| "it starts the runs of a schedule".to_owned()))
    }

    /// Whether the version is left from a release that has not got as far as the check of its functions.
    pub(super) fn is_abandoned(&self) -> bool {
        !self.was_released && self.need().is_none()
    }
}

/// The ids of the deployments that these programs make: one for each workflow.
pub(crate) fn current_ids(programs: &Programs) -> BTreeSet<String> {
    let described = programs.workflows.iter().filter_map(|workflow| workflow.described.first());
    described.map(|described| described.deployment().to_owned()).collect()
}

/// The versions in the work folder, apart from the `current` ones, each with what needs it.
pub(super) fn earlier(
    session: &Session,
    current: &BTreeSet<String>,
    record: &Record,
    search: Search<'_>,
) -> Result<Vec<Earlier>, Trouble> {
    let mut all = Vec::new();

    for (id, entry) in entries(session)?.into_iter().filter(|(id, _)| !current.contains(id)) {
        let started_after = match search {
            Search::OpenRuns => None,
            Search::AllRuns { was_current } => {
                Some(start_of_recent_runs(record, &id, was_current.contains(&id)))
            }
        };
        let name = entry.short().to_owned();
        let places = parts_of(entry, &name, true).map_err(Trouble::new)?;
        let versions = places.into_iter().map(|place| Version { place, started_after }).collect();

        // The table of a first release that was interrupted may not exist.
        let was_released = record.versions.contains_key(&id);
        let found = match session.agent.ask::<Vec<Use>>(&Request::FindUses(versions)) {
            Err(_) if !was_released && !has_stores(session)? => Use::default(),
            uses => uses?.pop().unwrap_or_default(),
        };
        all.push(Earlier { id, was_released, found });
    }
    Ok(all)
}

/// Refuses a lock file that lacks a version with open runs, as after a rollback that has reverted that file too.
pub(super) fn check_lock_files(earlier: &[Earlier]) -> Result<(), Trouble> {
    for Use { open_run, missing_in_lock, .. } in earlier.iter().map(|version| &version.found) {
        if let (Some(key), Some(hash)) = (open_run, missing_in_lock) {
            return Err(Trouble::new(format!(
                "the lock file lacks the version {hash}, on which the run `{}` is open",
                typable(key)
            ))
            .hint(
                "restore the lock file of the last release, also for a rollback, and run `cargo run -- lock`",
            ));
        }
    }
    Ok(())
}

/// The entry of each version, by its id. All providers have the same facts about a version, but only one has its URL.
fn entries(session: &Session) -> Result<BTreeMap<String, Entry>, Trouble> {
    let mut entries = BTreeMap::<String, Entry>::new();

    for provider in session.folder.providers() {
        for entry in deployments::Earlier::read(&session.folder.root(provider), "")?.others {
            if entries.get(entry.id()).is_none_or(|other| !other.has_own_url()) {
                entries.insert(entry.id().to_owned(), entry);
            }
        }
    }
    Ok(entries)
}

fn has_stores(session: &Session) -> Result<bool, Trouble> {
    Ok(session.agent.ask::<Option<String>>(&Request::FindStore)?.is_some())
}

/// From when on a run shows that a client still uses a version, in milliseconds since the epoch. The runs from before its
/// replacement do not show that. But if it was replaced just now, its clients have had no time to show themselves.
fn start_of_recent_runs(record: &Record, id: &str, was_current: bool) -> u64 {
    let replaced_at =
        record.versions.get(id).and_then(|version| version.replaced_at).filter(|_| !was_current);
    let since = replaced_at.into_iter().fold(SystemTime::now() - LATELY, SystemTime::max);
    since.duration_since(SystemTime::UNIX_EPOCH).map_or(0, |time| time.as_millis() as u64)
}
