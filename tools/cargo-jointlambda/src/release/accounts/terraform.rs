//! Runs one command of Terraform, shows its progress, and lets it save its state after Ctrl-C.
//!
//! Terraform writes into a file and not into a pipe, and has a process group of its own. So if this tool is killed, Terraform
//! still finishes its command, and the agent saves the state.
//!
//! Source of the messages: "Machine-readable UI" in Terraform's documentation.

use std::{
    collections::BTreeMap,
    env,
    fs::File,
    io::{self, BufRead as _, BufReader},
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use jointlambda_settings::agent::Request;
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use signal_hook::{
    consts::{SIGHUP, SIGINT, SIGTERM},
    flag,
};

use crate::{
    release::{
        agent::Agent,
        target::{Action, Change, Inputs},
    },
    terminal::say,
    trouble::Trouble,
};

const LOG_FILE: &str = "terraform.log";
/// The shell holds the agent's stdin open for Terraform. Terraform must not inherit that, because a provider can outlive it.
const WRAPPER: &str = r#"trap : INT; "$@" </dev/null; exit $?"#;
const POLL: Duration = Duration::from_millis(100);
const LEASE_CHECK: Duration = Duration::from_secs(5);
/// How many errors are shown. One missing permission may fail every function.
const MOST_ERRORS: usize = 10;

/// The summary of the warning about a value in a `.tfvars` file that has no variable.
const UNDECLARED: &str = "Value for undeclared variable";
/// Parts of the errors with which the services refuse to create what exists, in lower case.
const EXISTS: [&str; 4] = ["already exist", "alreadyexist", "alreadyownedbyyou", "resourceinuse"];
/// The prefixes of the variables with which a shell would change what Terraform does.
const NOT_INHERITED: [&str; 4] = ["TF_VAR_", "TF_CLI_ARGS", "TF_WORKSPACE", "TF_DATA_DIR"];

pub(super) struct Terraform {
    program: PathBuf,
    /// While this is set, a signal ends this process.
    is_idle: Arc<AtomicBool>,
    is_interrupted: Arc<AtomicBool>,
}

/// What a command has printed.
#[derive(Default)]
pub(super) struct Messages {
    /// The command, if it has failed.
    failed: Option<String>,
    pub(super) changes: Vec<Change>,
    /// The variables that have a value, but no declaration. Terraform names only the first two.
    pub(super) undeclared: Vec<String>,
    errors: Vec<String>,
    /// The addresses of the resources that exist although the state lacks them, each with the error.
    pub(super) existing: BTreeMap<String, String>,
    /// The addresses of the resources whose creation has not finished.
    pub(super) tainted: Vec<String>,
    /// The lines that are no JSON, as from `init`.
    plain: Vec<String>,
    applied: usize,
}

impl Terraform {
    pub(super) fn new(program: PathBuf) -> Result<Self, Trouble> {
        let (is_idle, is_interrupted) = (Arc::new(AtomicBool::new(true)), Arc::default());

        for signal in [SIGINT, SIGTERM, SIGHUP] {
            flag::register_conditional_default(signal, is_idle.clone())
                .and_then(|_| flag::register(signal, Arc::clone(&is_interrupted)))
                .map_err(|error| Trouble::of("handle signals", &error))?;
        }
        Ok(Terraform { program, is_idle, is_interrupted })
    }

    /// Terraform in a folder of the user's, with the user's whole environment.
    pub(super) fn as_the_user(&self, root: &Path) -> Command {
        let mut command = Command::new(&self.program);
        command.arg(format!("-chdir={}", root.display())).stdin(Stdio::null());
        command.envs([("TF_IN_AUTOMATION", "1"), ("TF_INPUT", "0"), ("CHECKPOINT_DISABLE", "1")]);
        command
    }

    /// Runs a command in a root of the work folder. If `is_leased`, the command is stopped when the lease is lost.
    pub(super) fn run(
        &self,
        root: &Path,
        arguments: &[String],
        agent: &Agent,
        is_leased: bool,
    ) -> Result<Messages, Trouble> {
        let name = root.file_name().unwrap_or_default().to_string_lossy();
        let title = format!("`terraform {}` for {name}", arguments[0]);
        let (mut messages, mut lost_lease) = (Messages::default(), None);

        self.is_idle.store(false, Ordering::SeqCst);
        let has_succeeded = self.start(root, arguments, agent).and_then(|(child, log)| {
            let mut checked = Instant::now();
            follow(child, log, &mut messages, || {
                if is_leased && checked.elapsed() > LEASE_CHECK {
                    checked = Instant::now();
                    lost_lease = agent.tell(&Request::CheckLease).err();
                }
                lost_lease.is_some() || self.is_interrupted.load(Ordering::SeqCst)
            })
        });
        let saved = if is_leased { agent.tell(&Request::SaveMirrored) } else { Ok(()) };
        self.is_idle.store(true, Ordering::SeqCst);

        let has_succeeded = has_succeeded.map_err(|error| Trouble::of(format!("run {title}"), &error))?;
        if let Some(trouble) = lost_lease.or(saved.err()) {
            return Err(
                trouble.hint("repeat this command in the same checkout, which has Terraform's last state")
            );
        }
        if self.is_interrupted.load(Ordering::SeqCst) {
            return Err(Trouble::interrupted());
        }
        Ok(Messages { failed: (!has_succeeded).then_some(title), ..messages })
    }

    /// The plan for some resources, with the values of their attributes. It has secrets, and only its owner can read a temporary folder.
    pub(super) fn planned_values<'a>(
        &self,
        root: &Path,
        addresses: impl Iterator<Item = &'a String>,
    ) -> Option<Value> {
        let folder = tempfile::tempdir().ok()?;
        let plan = folder.path().join("plan");

        let mut command = isolated(self.as_the_user(root));
        command.args(["plan", "-refresh=false", &format!("-out={}", plan.display())]);
        command.args(addresses.map(|address| format!("-target={address}"))).output().ok()?;

        let shown = isolated(self.as_the_user(root)).args(["show", "-json"]).arg(plan).output().ok()?;
        serde_json::from_slice(&shown.stdout).ok()
    }

    fn start(&self, root: &Path, arguments: &[String], agent: &Agent) -> io::Result<(Child, File)> {
        let terraform = self.as_the_user(root);
        let mut command = isolated(Command::new("sh"));
        command
            .args(["-c", WRAPPER, "sh"])
            .arg(terraform.get_program())
            .args(terraform.get_args())
            .args(arguments);
        command.envs(terraform.get_envs().filter_map(|(name, value)| Some((name, value?))));

        let log = File::create(root.join(LOG_FILE))?;
        command.stdin(agent.keep_alive()?).stdout(log.try_clone()?).stderr(log).process_group(0);
        Ok((command.spawn()?, File::open(root.join(LOG_FILE))?))
    }
}

/// Every checkout must deploy the same, so variables come only from the settings.
fn isolated(mut command: Command) -> Command {
    for (name, _) in env::vars_os() {
        if NOT_INHERITED.iter().any(|start| name.to_string_lossy().starts_with(start)) {
            command.env_remove(name);
        }
    }
    command
}

/// Reads the log until Terraform has ended, and returns whether it has succeeded. Terraform is interrupted only once, because a
/// second signal would make it exit without its state.
fn follow(
    mut child: Child,
    log: File,
    messages: &mut Messages,
    mut must_stop: impl FnMut() -> bool,
) -> io::Result<bool> {
    let (mut log, mut line) = (BufReader::new(log), Vec::new());
    let mut is_stopping = false;

    loop {
        let status = child.try_wait()?;
        while log.read_until(b'\n', &mut line)? > 0 && line.ends_with(b"\n") {
            messages.add(String::from_utf8_lossy(&line).trim());
            line.clear();
        }
        if let Some(status) = status {
            return Ok(status.success());
        }

        if !is_stopping && must_stop() {
            is_stopping = true;
            say("Stopping. Terraform first finishes the resources that it has begun, and saves its state.");
            _ = kill_process_group(Pid::from_child(&child), Signal::INT);
        }
        thread::sleep(POLL);
    }
}

impl Messages {
    /// Fails if the command has failed. The error contains none of the root's secrets.
    pub(super) fn succeeded(mut self, root: &Inputs) -> Result<Self, Trouble> {
        match self.failed.take() {
            None => Ok(self),
            Some(title) => Err(self.into_trouble(&title, root.provider.id(), &root.secrets)),
        }
    }

    fn add(&mut self, line: &str) {
        let Ok(message) = serde_json::from_str::<Value>(line) else {
            self.plain.extend((!line.is_empty()).then(|| line.to_owned()));
            return;
        };

        match message["type"].as_str().unwrap_or_default() {
            "planned_change" => {
                let Some(change) = change_in(&message["change"]) else { return };
                self.tainted
                    .extend((message["change"]["reason"] == "tainted").then(|| change.address.clone()));
                self.changes.push(change);
            }
            "apply_complete" => {
                let Some(change) = change_in(&message["hook"]).filter(|change| !change.is_guard()) else {
                    return;
                };
                self.applied += 1;
                // A replacement is a deletion and a creation.
                let steps = self.changes.iter().filter(|change| !change.is_guard());
                let all: usize =
                    steps.map(|change| if change.action == Action::Replace { 2 } else { 1 }).sum();
                say(&format!(
                    "  [{}/{}] {} {}",
                    self.applied,
                    all.max(self.applied),
                    change.action.word(),
                    change.address
                ));
            }
            "diagnostic" => self.add_diagnostic(&message["diagnostic"]),
            _ => {}
        }
    }

    fn add_diagnostic(&mut self, diagnostic: &Value) {
        let text = |name: &str| diagnostic[name].as_str().unwrap_or_default();

        if text("summary") == UNDECLARED {
            self.undeclared.extend(text("detail").split('"').nth(1).map(str::to_owned));
        } else if text("severity") == "error" {
            let parts = [text("address"), text("summary"), text("detail")];
            let error = parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(": ");

            if !text("address").is_empty() && EXISTS.iter().any(|words| error.to_lowercase().contains(words))
            {
                self.existing.insert(text("address").to_owned(), error.clone());
            }
            self.errors.push(error);
        }
    }

    fn into_trouble(self, title: &str, provider: &str, secrets: &[String]) -> Trouble {
        let mut errors = self.errors;
        if errors.is_empty() {
            let first = self.plain.iter().position(|line| line.starts_with("Error"));
            errors.extend(Some(self.plain[first.unwrap_or(0)..].join(" ")).filter(|text| !text.is_empty()));
        }

        // A service may quote a function's environment.
        let hidden = |error: String| {
            let long = secrets.iter().filter(|secret| secret.len() >= 8);
            long.fold(error, |error, secret| error.replace(secret, "(secret)"))
        };
        let trouble =
            Trouble::new(format!("{title} failed")).details(errors.into_iter().take(MOST_ERRORS).map(hidden));

        if self.existing.is_empty() {
            return trouble.hint("remove the cause, and repeat this command; if a whole cloud is lost, pass its name as `--without CLOUD`");
        }
        let blocks = self.existing.keys().map(|address| format!("to import: {address}"));
        trouble.details(blocks).hint(format!(
            "these resources may be somebody else's: choose other names; or delete them, or give each an `import` block in the \
             package's terraform/{provider}/imports.tf, and repeat this command"
        ))
    }
}

/// The change in a message, unless it only reads or moves a resource.
fn change_in(message: &Value) -> Option<Change> {
    let text = |name: &str| message["resource"][name].as_str();
    let action = if message.get("importing").is_some() {
        Action::Import
    } else {
        Action::named(message["action"].as_str()?)?
    };
    Some(Change::new(text("addr")?, text("resource_type")?, action))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn trouble_of(diagnostics: &[Value]) -> String {
        let mut messages = Messages::default();
        for diagnostic in diagnostics {
            messages.add(&json!({ "type": "diagnostic", "diagnostic": diagnostic }).to_string());
        }
        messages.into_trouble("apply", "aws", &["0123456789abcdef".to_owned()]).lines()
    }

    #[test]
    fn a_resource_that_the_state_lacks_is_named_for_an_import() {
        let address = "module.functions-0123abcd-us-east-1.aws_iam_role.function";
        let summary = "creating IAM Role (orders): EntityAlreadyExists";

        let lines = trouble_of(&[json!({ "severity": "error", "address": address, "summary": summary })]);
        assert!(
            lines.contains(&format!("to import: {address}")) && lines.contains("terraform/aws/imports.tf"),
            "{lines}"
        );
    }

    #[test]
    fn an_error_repeats_no_secret() {
        let lines = trouble_of(&[
            json!({ "severity": "error", "summary": "too large: {\"KEYS\": \"0123456789abcdef\"}" }),
        ]);
        assert!(lines.contains("too large") && !lines.contains("0123456789abcdef"), "{lines}");
    }
}
