//! Keeps `lock --forget` from removing a definition that a run still needs in order to migrate.

use std::path::Path;

use jointlambda_lock::{File, Hash};
use jointlambda_runtime::private::Described;

use crate::{Cli, exit::Trouble, settings_file};

/// Refuses if a run of one of these definitions is open or can be redriven, or if a deployment of the package cannot be asked.
/// `digits` has the first digits of each hash.
pub(super) fn refuse_needed(cli: &Cli, described: &Described, digits: &[&str]) -> Result<(), Trouble> {
    // The caller reports a file that cannot be read, and a hash that the file lacks.
    let lock_file = Path::new(described.lock.path);
    let written = jointlambda_encoding::read(lock_file).ok().and_then(|text| text.parse::<File>().ok());
    let file = written.or_else(|| described.lock.file.clone().ok()).unwrap_or_default();

    let is_named = |hash: Hash| digits.iter().any(|digits| String::from(hash).starts_with(digits));
    let named =
        file.versions.iter().filter(|version| version.hash != file.current && version.hashes().any(is_named));
    let hashes = Vec::from_iter(named.flat_map(|version| version.hashes()));

    if hashes.is_empty() || !settings_file::has_deployment(cli).map_err(cannot_tell)? {
        return Ok(());
    }
    refuse_in_deployments(cli, lock_file, &hashes)
}

fn cannot_tell(cause: Trouble) -> Trouble {
    cause
        .into_cause_of("failed to look for runs that need the definition")
        .hint("repeat this where each deployment can be reached, or pass `--force`; nothing was written")
}

#[cfg(not(feature = "deployed"))]
fn refuse_in_deployments(_: &Cli, _: &Path, _: &[Hash]) -> Result<(), Trouble> {
    Err(cannot_tell(Trouble::new("this binary was built without the features of the package's clouds")))
}

#[cfg(feature = "deployed")]
use self::deployed::refuse_in_deployments;

#[cfg(feature = "deployed")]
mod deployed {
    use std::{collections::BTreeSet, fs, path::Path};

    use jointlambda_lock::Hash;
    use jointlambda_runtime::Client;
    use jointlambda_settings::deploy::stage_of_file;
    use jointlambda_text::typable;

    use super::cannot_tell;
    use crate::{
        Cli,
        exit::Trouble,
        place::{
            At, Use,
            deployed::{Deployed, Target},
        },
        run::runtime,
        settings_file,
    };

    pub(super) fn refuse_in_deployments(cli: &Cli, lock_file: &Path, hashes: &[Hash]) -> Result<(), Trouble> {
        let has_own = !settings_file::of_workflow(cli).map_err(cannot_tell)?.clouds.is_empty();
        let stages = has_own.then_some(None).into_iter().chain(stages(lock_file).into_iter().map(Some));

        for stage in stages {
            let place = stage.as_ref().map(|stage| format!(" in the stage `{stage}`")).unwrap_or_default();
            let deployed = Deployed { target: Some(Target::Clouds), stage, ..Deployed::default() };
            let at = At { store: None, deployed };

            let asked =
                at.ask(cli, Use::Look, async |client: &Client| Ok(client.runs_by_version(None).await?));
            let versions =
                runtime()?.block_on(asked).and_then(|all| all.map_err(|error| Trouble::of(&error)));

            for runs in versions.map_err(cannot_tell)?.into_values() {
                let Some(hash) = runs.definition.filter(|hash| hashes.contains(hash)) else { continue };
                let (key, state, remedy) = match (runs.open_run, runs.failed_run) {
                    (Some(key), _) => (key, "is open", "migrate it with `upgrade`, or let it end"),
                    (None, Some(key)) => (key, "can be redriven", "use `redrive --upgrade` or `purge` on it"),
                    (None, None) => continue,
                };

                let key = typable(&key);
                return Err(Trouble::new(format!(
                    "the run `{key}`{place} {state}, and needs the definition {hash}"
                ))
                .hint(format!("{remedy}; `--force` forgets the definition anyway; nothing was written")));
            }
        }
        Ok(())
    }

    /// The stages that have a settings file in the package of a lock file.
    fn stages(lock_file: &Path) -> BTreeSet<String> {
        let package = lock_file.ancestors().find(|folder| folder.join("Cargo.toml").exists());
        let files = fs::read_dir(package.unwrap_or(Path::new("."))).into_iter().flatten().flatten();
        files.filter_map(|file| stage_of_file(&file.file_name()).map(str::to_owned)).collect()
    }
}
