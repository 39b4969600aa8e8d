//! A command line that prints itself as a shell would take it, and the environment in which commands run.

use std::{
    env,
    ffi::OsString,
    fmt,
    path::{self, PathBuf},
    process::{self, Stdio},
};

use anyhow::{Context as _, Result, ensure};

/// The folders of the target folder into which programs are installed. Their `bin` joins the `PATH` of each command.
const PROGRAM_FOLDERS: [&str; 5] = ["actionlint", "mdbook", "nextest", "promtool", "terraform"];

/// `cargo run` sets variables with these prefixes for this program. They must not reach our commands: some build
/// scripts run again when one of them changes, and `.cargo/config.toml` sets the last one again where it is wanted.
const SET_BY_CARGO: [&str; 3] = ["CARGO_PKG_", "CARGO_MANIFEST_", "JOINTLAMBDA_FAULTS"];

/// A program with its arguments and its additional environment variables.
#[derive(Clone, Debug)]
pub(crate) struct Command {
    variables: Vec<(&'static str, String)>,
    pub(crate) words: Vec<String>,
}

impl Command {
    /// Makes a command from words that are separated by spaces. Pass paths to [`Command::arg`] instead.
    pub(crate) fn new(line: &str) -> Self {
        Command { variables: Vec::new(), words: Vec::new() }.words(line)
    }

    /// Makes a command from the path of its program.
    pub(crate) fn program(path: impl Into<String>) -> Self {
        Command { variables: Vec::new(), words: vec![path.into()] }
    }

    /// Appends words that are separated by spaces.
    pub(crate) fn words(self, line: &str) -> Self {
        self.args(line.split_whitespace())
    }

    pub(crate) fn arg(self, argument: impl Into<String>) -> Self {
        self.args([argument])
    }

    pub(crate) fn args(mut self, arguments: impl IntoIterator<Item: Into<String>>) -> Self {
        self.words.extend(arguments.into_iter().map(Into::into));
        self
    }

    pub(crate) fn env(mut self, name: &'static str, value: impl ToString) -> Self {
        self.variables.push((name, value.to_string()));
        self
    }

    /// Runs this command through another one, such as `sudo` or `timeout`.
    pub(crate) fn through(mut self, line: &str) -> Self {
        self.words.splice(..0, line.split_whitespace().map(String::from));
        self
    }

    /// Prints the command, and runs it. Fails unless the command succeeds.
    pub(crate) fn run(&self) -> Result<()> {
        eprintln!("$ {self}");

        let status =
            self.process().status().with_context(|| format!("failed to start `{}`", self.words[0]))?;
        ensure!(status.success(), "`{self}` ended with {status}");
        Ok(())
    }

    /// Runs the command silently. Returns its trimmed output if the command succeeds.
    pub(crate) fn output(&self) -> Option<String> {
        let output = self.process().stderr(Stdio::null()).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }

    fn process(&self) -> process::Command {
        let mut process = process::Command::new(&self.words[0]);
        process.args(&self.words[1..]).stdin(Stdio::null());

        for (name, _) in env::vars_os() {
            if SET_BY_CARGO.iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
                process.env_remove(name);
            }
        }
        process.env("PATH", search_path()).envs(self.variables.iter().map(|(name, value)| (name, value)));
        process
    }
}

impl fmt::Display for Command {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quote = |word: &str| shlex::try_quote(word).map(String::from).map_err(|_| fmt::Error);

        for (name, value) in &self.variables {
            write!(formatter, "{name}={} ", quote(value)?)?;
        }

        let words = self.words.iter().map(|word| quote(word)).collect::<Result<Vec<_>, _>>()?;
        formatter.write_str(&words.join(" "))
    }
}

/// The absolute path of an entry in cargo's target folder.
pub(crate) fn target(entry: &str) -> String {
    let folder = PathBuf::from(env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()));
    let path = path::absolute(folder.join(entry)).expect("the working directory exists");
    path.display().to_string()
}

/// Whether a command can start this program by its name.
pub(crate) fn is_on_path(program: &str) -> bool {
    env::split_paths(&search_path()).any(|folder| folder.join(program).is_file())
}

/// The line that gives a shell the `PATH` of our commands.
pub(crate) fn export_of_path() -> String {
    let folders = program_folders().join(":");
    format!("export PATH=$PATH:{}", shlex::try_quote(&folders).expect("a path has no NUL"))
}

fn program_folders() -> [String; 5] {
    PROGRAM_FOLDERS.map(|folder| target(&format!("{folder}/bin")))
}

fn search_path() -> OsString {
    let inherited = env::var_os("PATH").unwrap_or_default();
    let installed = program_folders().map(PathBuf::from);
    env::join_paths(env::split_paths(&inherited).chain(installed)).unwrap_or_else(|_| inherited.clone())
}
