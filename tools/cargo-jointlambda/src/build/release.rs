//! Keeps a build from stranding open runs.

use std::{
    fs,
    io::Write as _,
    path::Path,
    process::{Command, Stdio},
};

use jointlambda_providers::{
    Storage,
    deployed::{ON_LAMBDA, OPEN_RUNS},
};
use jointlambda_settings::description::{Lock, Obstacle, Pruned};
use jointlambda_text::typable;

use super::{entrances, shown};
use crate::{
    deployments::{ENTRY_FILE, Earlier},
    output::{Action, Change},
    program::Programs,
    terraform::root::Entry,
    trouble::Trouble,
};

/// Refuses a lock file that fails its check, and fills an empty one. Returns notes for the user.
pub(crate) fn locks(programs: &Programs, is_dry_run: bool) -> Result<Vec<String>, Trouble> {
    let mut notes = Vec::new();
    for Lock { path, first } in
        programs.workflows.iter().filter_map(|workflow| workflow.described.first()?.lock.as_ref())
    {
        let name = shown(Path::new(path));
        let text = first.as_ref().map_err(|error| {
            Trouble::new(format!("{name}: {error}"))
                .hint("`cargo run -- lock` shows what becomes of all open runs")
        })?;
        // A binary that was compiled earlier does not know what the file holds by now.
        if fs::read_to_string(path).is_ok_and(|now| now.trim_start_matches('\u{feff}').trim().is_empty()) {
            if !is_dry_run {
                fs::write(path, text).map_err(|error| Trouble::of(format!("write {name}"), &error))?;
            }
            notes.push(format!(
                "{} the first version in {name}: commit that file",
                if is_dry_run { "would record" } else { "recorded" }
            ));
        }
    }
    Ok(notes)
}

/// Refuses `changes` that remove a deployment which a run needs, or may need.
pub(super) fn check_pruning(programs: &Programs, out: &Path, changes: &[Change]) -> Result<(), Trouble> {
    let cannot_tell = |why: String| {
        Trouble::new(format!("cannot tell whether open runs need the earlier deployments: {why}"))
            .hint("give this command the credentials of the workflow's command; `--force` prunes anyway")
    };
    let mut pruned = Vec::new();
    for provider in programs.programs.iter().map(|program| program.provider) {
        let (top, has_functions) = (provider.id(), provider.row().storage != Storage::Database);
        for entry in Earlier::read(&out.join(top), "")?.others {
            let name = format!("{top}/{}", entry.short());
            let is_removal = |change: &Change| {
                change.action == Action::Remove && change.path == format!("{name}/{ENTRY_FILE}")
            };
            if changes.iter().any(is_removal) {
                if entrances::lead_to(&out.join(top), &entry) {
                    return Err(Trouble::new(format!(
                        "requests or events still start runs on the earlier deployment {name}"
                    ))
                    .hint("deploy without `--prune` first; `--force` prunes anyway"));
                }
                pruned.extend(parts_of(entry, &name, has_functions).map_err(cannot_tell)?);
            }
        }
    }
    if pruned.is_empty() {
        return Ok(());
    }
    let Some(obstacle) = obstacle(programs, &pruned).map_err(cannot_tell)? else { return Ok(()) };
    Err(match obstacle {
        Obstacle::OpenRun { name, key } => {
            Trouble::new(format!("the run `{}` needs the earlier deployment {name}", typable(&key))).hint(
                "deploy without `--prune`, and run `upgrade` or let its runs end; `--force` prunes anyway",
            )
        }
        Obstacle::Schedule { name, workflow } => {
            Trouble::new(format!("the earlier deployment {name} still starts the scheduled runs of `{workflow}`")).hint(
                "wait for a sweep of this version, deploy `schedule(off)`, or run `schedule pause` with the settings of that \
                 deployment; `--force` prunes anyway",
            )
        }
        Obstacle::Workers { name } => Trouble::new(format!("workers of the earlier deployment {name} still run, and need its functions"))
            .hint("stop them first; `--force` prunes anyway"),
        Obstacle::NotDeployed { workflow, why } => Trouble::new(format!(
            "earlier deployments may start runs until this one of `{workflow}` is in place: {why}"
        ))
        .hint("deploy without `--prune` first; `--force` prunes anyway"),
        Obstacle::Tickets { workflow, key } => Trouble::new(format!(
            "the run `{}` of `{workflow}` may have sent tickets with the public URL of an earlier deployment",
            typable(&key)
        ))
        .hint(
            "let the migrated runs end; or pass `--force`, if signals come through a URL of your own",
        ),
    })
}

/// What to ask about a deployment: one question for each of its workflows.
pub(crate) fn parts_of(entry: Entry, name: &str, has_functions: bool) -> Result<Vec<Pruned>, String> {
    let has_own_url = entry.has_own_url();
    let Entry { deployment: Some(deployment), home: Some(home), homes, scheduled, .. } = entry else {
        return Err(format!("the version that built {name} did not record its table"));
    };
    // Workers of several workflows have a digest of all ids.
    let deployment = (homes.len() <= 1).then_some(deployment);
    let part = |workflow, home| Pruned {
        name: name.to_owned(),
        deployment: deployment.clone(),
        workflow,
        home,
        has_functions,
        scheduled: scheduled.clone(),
        has_own_url,
    };
    Ok(match homes.is_empty() {
        true => vec![part(None, home)],
        false => homes.into_iter().map(|(workflow, home)| part(Some(workflow), home)).collect(),
    })
}

fn obstacle(programs: &Programs, pruned: &[Pruned]) -> Result<Option<Obstacle>, String> {
    let program = programs
        .programs
        .iter()
        .find_map(|program| program.native.as_ref())
        .ok_or("no binary is compiled")?;
    ask_for_obstacle(Command::new(program), programs, pruned)
}

/// Has the binary of a `command` look for something that needs the `pruned` deployments.
pub(crate) fn ask_for_obstacle(
    mut command: Command,
    programs: &Programs,
    pruned: &[Pruned],
) -> Result<Option<Obstacle>, String> {
    let mut ask = || {
        let mut asked = command
            .args([OPEN_RUNS, &serde_json::to_string(pruned)?])
            .env_remove(ON_LAMBDA)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        asked.stdin.take().expect("it is piped").write_all(programs.workflows[0].settings.text.as_bytes())?;
        asked.wait_with_output()
    };
    let output = ask().map_err(|error| error.to_string())?;
    serde_json::from_slice(&output.stdout).map_err(|_| {
        String::from_utf8_lossy(&output.stderr)
            .lines()
            .last()
            .unwrap_or("the binary does not say")
            .trim_start_matches("error: ")
            .to_owned()
    })
}
