//! The end of a release, for which the package's CLI has commands: `schedule take`, `upgrade` and `doctor`.

use std::{
    path::PathBuf,
    process::{Command, Output, Stdio},
};

use jointlambda_settings::dev;
use serde_json::Value;

use super::{say, session::Session};
use crate::{program::Programs, trouble::Trouble};

/// What `upgrade` says if no workflow has a lock file.
pub(crate) const NO_LOCK_FILE: &str = "has no lock file";

/// The package's CLI, with the deployment that it is to reach.
pub(crate) struct DeployedCli {
    program: PathBuf,
    /// The settings of real clouds.
    settings: Option<PathBuf>,
    /// The environment of the emulators, once they run.
    pub(crate) session: Option<dev::Session>,
}

impl DeployedCli {
    pub(super) fn on_clouds(session: &Session) -> Self {
        DeployedCli {
            program: session.cli.clone(),
            settings: Some(session.folder.settings_path()),
            session: None,
        }
    }

    pub(crate) fn on_emulators(program: PathBuf) -> Self {
        DeployedCli { program, settings: None, session: None }
    }

    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        command.args(arguments).args(["--target", self.target()]).stdin(Stdio::null());

        if let Some(settings) = &self.settings {
            command.arg("--settings").arg(settings);
        }
        self.session.iter().for_each(|session| session.isolate(&mut command));
        command
    }

    fn target(&self) -> &'static str {
        if self.settings.is_some() { "clouds" } else { "emulators" }
    }

    fn run(&self, arguments: &[&str]) -> Result<Output, Trouble> {
        self.command(arguments)
            .output()
            .map_err(|error| Trouble::of(format!("run `{}`", arguments[0]), &error))
    }
}

/// Lets this release start the scheduled runs. Without this, a version that was rolled back to would wait for a missed tick.
pub(crate) fn take_schedules(cli: &DeployedCli, programs: &Programs) -> Result<(), Trouble> {
    // Only the CLI of an application takes the name of a workflow.
    let has_names = cli
        .run(&["schedule", "--help"])
        .is_ok_and(|help| String::from_utf8_lossy(&help.stdout).contains("[WORKFLOW]"));

    for workflow in programs.workflows.iter().filter_map(|workflow| workflow.described.first()?.scheduled()) {
        let arguments =
            [&["schedule", "take"][..], has_names.then_some(workflow.as_str()).as_slice()].concat();
        let output = cli.run(&arguments)?;

        if !output.status.success() {
            return Err(Trouble::new(format!(
                "failed to take the schedule of `{workflow}`: {}",
                error_of(&output)
            ))
            .hint("repeat this command"));
        }
    }
    Ok(())
}

/// Migrates the open runs of earlier versions. A run that cannot migrate keeps its version. Returns notes for the user.
pub(crate) fn migrate(cli: &DeployedCli) -> Result<Vec<String>, Trouble> {
    say("Migrating the open runs of earlier versions");
    let output = cli.run(&["upgrade", "--json"])?;
    let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();

    let runs = report["runs"].as_array().map_or(&[][..], Vec::as_slice);
    say(&format!("  {} migrated", runs.iter().filter(|run| run["outcome"] == "moved").count()));

    let error = error_of(&output);
    let is_done = output.status.success() || error.contains(NO_LOCK_FILE);
    let note = format!(
        "some runs stay on their version: {error}; `cargo run -- upgrade --target {}` says more",
        cli.target()
    );
    Ok(Vec::from_iter((!is_done).then_some(note)))
}

/// The problems that `doctor` finds, as notes. The release has taken effect by now, so they do not fail it.
pub(super) fn diagnose(cli: &DeployedCli) -> Result<Vec<String>, Trouble> {
    let output = cli.run(&["doctor", "--json"])?;
    let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let Some(findings) = report["findings"].as_array() else {
        return Ok(vec![format!("`doctor` has failed: {}", error_of(&output))]);
    };

    let problems = findings.iter().filter(|finding| finding["level"] == "problem");
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    Ok(problems
        .map(|problem| format!("`doctor` says: {}; {}", text(&problem["text"]), text(&problem["todo"])))
        .collect())
}

/// The error that the CLI has printed.
pub(crate) fn error_of(output: &Output) -> String {
    let said = String::from_utf8_lossy(&output.stderr);
    let error = said.lines().find_map(|line| line.strip_prefix("error: "));
    error.map_or_else(|| output.status.to_string(), str::to_owned)
}
