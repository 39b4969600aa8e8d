//! `build --prune`: removes all earlier versions from a deployment, unless something needs one of them.

use std::{
    collections::BTreeSet,
    io::Write as _,
    process::{Command, Stdio},
    time::{Duration, SystemTime},
};

use jointlambda_providers::deployed::{ON_LAMBDA, OPEN_RUNS};
use jointlambda_settings::agent::{self, Search, Uses};

use crate::{
    commands::args::BuildArgs,
    deployment::{Deployment, Status, Version},
    package::{
        described::{Entrance, short},
        program::Programs,
    },
    release::needs::{self, Clients, Need},
    trouble::Trouble,
};

/// `earlier` is the deployment before this build.
pub(super) fn prune(
    deployment: &mut Deployment,
    earlier: &Deployment,
    programs: &Programs,
    args: &BuildArgs,
) -> Result<(), Trouble> {
    let pruned = Vec::from_iter(deployment.live().filter(|version| version.status != Status::Current));
    if !args.force && !pruned.is_empty() {
        refuse_needed(&pruned, deployment, earlier, programs)?;
    }

    let (ids, now) = (pruned.iter().map(|version| version.id.clone()).collect(), SystemTime::now());
    deployment.prune(&ids, now);

    if args.prune_stores {
        deployment.expire_logs(Duration::ZERO, now);
        deployment.remove_unused_stores();
    }
    Ok(())
}

fn refuse_needed(
    pruned: &[&Version],
    deployment: &Deployment,
    earlier: &Deployment,
    programs: &Programs,
) -> Result<(), Trouble> {
    let apply_first = "apply a build without `--prune` first; `--force` prunes anyway";

    // After a rollback the entry points still lead to a later version, although the functions of this one exist.
    let entry_points = earlier.roots.values().flat_map(|root| &root.entry_points);
    let mut starters = entry_points.filter(|(module, _)| module.entrance() != Some(Entrance::Signals));
    if let Some((_, starter)) =
        starters.find(|(_, one)| pruned.iter().any(|version| version.id == one.version))
    {
        let version = short(&starter.version);
        return Err(Trouble::new(format!(
            "requests or events still start runs on the earlier version {version}"
        ))
        .hint(apply_first));
    }

    let questions = needs::questions(pruned, Search::BeforeRemoval)
        .map_err(|trouble| trouble.hint("`--force` prunes anyway"))?;
    let Uses { absence, each } = ask(programs, &questions).map_err(|why| {
        Trouble::new(format!("cannot tell whether runs need the earlier versions: {why}"))
            .hint("give this command the credentials of the workflow's CLI; `--force` prunes anyway")
    })?;

    let just_now = earlier.live().filter(|version| version.status == Status::Current);
    let just_now = &BTreeSet::from_iter(just_now.map(|version| version.id.clone()));
    let needs = needs::judge(
        deployment,
        &needs::found(pruned, each),
        Clients::Switched { just_now },
        SystemTime::now(),
    );

    let needed = Vec::from_iter(needs.iter().filter_map(|(id, need)| Some((id, need.as_ref()?))));
    let mut lines =
        needed.iter().map(|(id, need)| format!("the earlier version {} is needed: {need}", short(id)));
    if let Some(first) = lines.next() {
        let remedies = BTreeSet::from_iter(needed.iter().filter_map(|(_, need)| remedy(need)));
        let remedies = String::from_iter(remedies.iter().map(|remedy| format!("{remedy}; ")));

        return Err(Trouble::new(first).details(lines).hint(format!(
            "apply without `--prune`, and prune when that has changed; {remedies}`--force` prunes anyway"
        )));
    }

    match absence {
        None => Ok(()),
        Some(why) => {
            Err(Trouble::new(format!("earlier versions may start runs until this one is in place: {why}"))
                .hint(apply_first))
        }
    }
}

/// What the user can do about a need, other than wait.
fn remedy(need: &Need) -> Option<&'static str> {
    match need {
        Need::OpenRun(_) => Some("`upgrade` migrates open runs"),
        Need::Schedule(_) => Some(
            "wait for a sweep of this version, or run `schedule pause` with the settings in that version's folder",
        ),
        Need::Workers => Some("stop those workers first"),
        _ => None,
    }
}

/// A package that is only built needs no CLI, so one of its binaries asks the stores.
fn ask(programs: &Programs, questions: &[agent::Version]) -> Result<Uses, String> {
    let program = programs
        .programs
        .iter()
        .find_map(|program| program.native.as_ref())
        .ok_or("no binary is compiled")?;

    let ask = || {
        let mut command = Command::new(program);
        command.args([OPEN_RUNS, &serde_json::to_string(questions)?]).env_remove(ON_LAMBDA);

        let mut asked =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        asked.stdin.take().expect("it is piped").write_all(programs.workflows[0].settings.text.as_bytes())?;
        asked.wait_with_output()
    };
    let output = ask().map_err(|error| error.to_string())?;

    let uses =
        serde_json::from_slice::<Uses>(&output.stdout).ok().filter(|uses| uses.each.len() == questions.len());
    uses.ok_or_else(|| {
        let said = String::from_utf8_lossy(&output.stderr);
        said.lines().last().unwrap_or("the binary does not say").trim_start_matches("error: ").to_owned()
    })
}
