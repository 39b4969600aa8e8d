//! Runs Terraform, one command at a time.

use std::{
    io::{self, BufRead as _, BufReader},
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::Arc,
};

use jointlambda_deploy::account::Variables;
use serde_json::Value;
use tokio::sync::Mutex;

use crate::say;

/// How much of Terraform's errors is kept, in bytes.
const LONGEST_ERRORS: usize = 16 * 1024;
/// The user's variables for another deployment, which do not suit this one.
const NOT_INHERITED: [&str; 5] = [
    "TF_VAR_secret_arn",
    "TF_VAR_secret_arns",
    "TF_VAR_secret_key_arns",
    "TF_VAR_reserved_concurrency",
    "TF_WORKSPACE",
];

pub(crate) struct Terraform {
    program: PathBuf,
    is_running: Arc<Mutex<()>>,
}

impl Terraform {
    pub(crate) fn new(program: &Path) -> Self {
        Terraform { program: program.to_owned(), is_running: Arc::default() }
    }

    /// Runs a command in a root. It runs to its end even if this future is dropped, so that the state has all that
    /// it created. The next command waits for that.
    pub(crate) async fn run(
        &self,
        root: &Path,
        arguments: &[&str],
        variables: Variables,
    ) -> Result<(), String> {
        let mut command = self.command(root);
        command.args(arguments).args(["-no-color", "-input=false"]).envs(variables);
        let turn = self.is_running.clone().lock_owned().await;
        let title = format!("terraform {} in {}", arguments[0], root.display());
        say(&title);
        let ended = tokio::task::spawn_blocking(move || (follow(command), turn)).await;
        match ended.map_or_else(|error| Err(error.into()), |(ended, _)| ended) {
            Ok(None) => Ok(()),
            Ok(Some(errors)) => Err(format!("`terraform {}` failed: {errors}", arguments[0])),
            Err(error) => Err(format!("failed to run {title}: {error}")),
        }
    }

    /// Reads an output of a root.
    pub(crate) fn output(&self, root: &Path, name: &str) -> Result<Value, String> {
        let output = self.command(root).args(["output", "-no-color", "-json", name]).output();
        let output = output.map_err(|error| format!("failed to run `terraform output`: {error}"))?;
        serde_json::from_slice(&output.stdout)
            .map_err(|_| format!("`terraform output` failed: {}", String::from_utf8_lossy(&output.stderr)))
    }

    fn command(&self, root: &Path) -> Command {
        let mut command = Command::new(&self.program);
        command.arg(format!("-chdir={}", root.display())).stdin(Stdio::null());
        command.envs([("TF_IN_AUTOMATION", "1"), ("TF_VAR_keep_data", "false")]);
        NOT_INHERITED.iter().for_each(|name| _ = command.env_remove(name));
        // In a group of its own, it does not get the terminal's Ctrl-C.
        command.process_group(0);
        command
    }
}

/// Prints the progress of a command. If it fails, returns its errors, or the resources that a plan would change.
fn follow(mut command: Command) -> io::Result<Option<String>> {
    let (output, input) = io::pipe()?;
    let mut child = command.stdout(input.try_clone()?).stderr(input).spawn()?;
    // The command still has the pipe open, which would never end.
    drop(command);
    let (mut errors, mut changes) = (String::new(), String::new());
    for line in BufReader::new(output).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        if let Some((progress, _)) = line.split_once(" complete after ") {
            say(&format!("  {progress} complete"));
        } else if (line.starts_with("Error") || !errors.is_empty()) && errors.len() < LONGEST_ERRORS {
            errors.extend([&line, "\n"]);
        } else if let Some(change) = line.strip_prefix("  # ").filter(|_| changes.len() < LONGEST_ERRORS) {
            changes.extend([change, "\n"]);
        }
    }
    let status = child.wait()?;
    let said = [errors, changes].into_iter().find(|said| !said.is_empty());
    Ok((!status.success()).then(|| said.unwrap_or_else(|| status.to_string())))
}
