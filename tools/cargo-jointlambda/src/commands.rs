//! The commands: each takes its flags, and prints its result.

mod args;
mod build;
#[cfg(unix)]
mod deploy;
mod describe;
#[cfg(unix)]
mod destroy;
#[cfg(unix)]
mod dev;
#[cfg(unix)]
mod init;
mod new;
mod report;
#[cfg(unix)]
mod summary;
mod verify;

use std::{env, process::ExitCode};

use clap::{
    Parser as _,
    error::{ContextKind, ContextValue, ErrorKind},
};

use self::args::{Cli, Command, KeyCommand};
use crate::{digits::random_secret, terminal::print};

/// Runs the command line.
pub fn run() -> ExitCode {
    // Cargo passes the subcommand's name as the first argument.
    let mut arguments: Vec<_> = env::args_os().collect();
    if arguments.get(1).is_some_and(|argument| argument == "jointlambda") {
        arguments.remove(1);
    }

    let done = match &Cli::try_parse_from(arguments).unwrap_or_else(|error| with_advice(error).exit()).command
    {
        Command::New(args) => new::run(args),
        #[cfg(unix)]
        Command::Init(args) => init::run(args),
        #[cfg(unix)]
        Command::Deploy(args) => deploy::run(args),
        #[cfg(unix)]
        Command::Destroy(args) => destroy::run(args),
        #[cfg(unix)]
        Command::Dev(args) => dev::run(args),
        #[cfg(not(unix))]
        Command::Dev(_) | Command::Init(_) | Command::Deploy(_) | Command::Destroy(_) => {
            Err(crate::trouble::Trouble::new("this command runs on Linux and macOS").hint("use WSL"))
        }
        Command::Key { command: KeyCommand::New } => {
            random_secret().and_then(|secret| print(&(secret + "\n")))
        }
        Command::Build(args) => build::run(args),
        Command::Describe(args) => describe::run(args),
        Command::Verify(args) => verify::run(args),
    };
    done.map_or_else(|trouble| trouble.report(), |()| ExitCode::SUCCESS)
}

/// Points a user who tries `run` or `list` to the other command line.
fn with_advice(mut error: clap::Error) -> clap::Error {
    if error.kind() == ErrorKind::InvalidSubcommand {
        let tip = "the workflow's own CLI starts and operates runs: see `cargo run -- --help`";
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}
