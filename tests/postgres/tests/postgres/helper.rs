//! Starts the programs of the helper binary, by their names in `src/main.rs`.

use std::process::{Command, Output};

use jointlambda_postgres_tests::PROGRAM;
use jointlambda_test_support::program::Program;

/// The command that runs a program.
pub(crate) fn program(name: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_postgres-helper"));
    command.env(PROGRAM, name).env_remove("JOINTLAMBDA_SETTINGS");
    command
}

/// The command for the workers of a `serve!`. Their leases last a day, unless `more` has a `--lease`.
pub(crate) fn worker_command(name: &str, address: &str, more: &[&str]) -> Command {
    let mut command = program(name);
    command.args(["--unsafe-database", "--database", address]).args(more);
    if !more.contains(&"--lease") {
        command.args(["--lease", "1d"]);
    }
    command
}

/// Starts such workers.
pub(crate) fn worker(name: &str, address: &str, more: &[&str]) -> Program {
    Program::spawn(&mut worker_command(name, address, more))
}

/// Runs a command. Returns its stdout, its stderr and its exit code.
pub(crate) fn output(command: &mut Command) -> (String, String, Option<i32>) {
    let Output { stdout, stderr, status } = command.output().expect("it starts");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (text(&stdout), text(&stderr), status.code())
}

/// Runs the command of a workflow on a database. Returns whether it has succeeded, and all that it has printed.
pub(crate) fn operate(name: &str, address: &str, words: &[&str]) -> (bool, String) {
    let (stdout, stderr, code) =
        output(program(name).args(words).args(["--target", "server", "--database", address]));
    (code == Some(0), stdout + &stderr)
}
