//! `cargo jointlambda`: turns a workflow into files that Terraform applies, and has Terraform apply them.
//!
//! The tool knows nothing about a workflow. It asks the program that `jointlambda::serve!` makes for a
//! description of the deployment (`--describe`), inspects the program for its needs, and writes files. It has no
//! cloud's SDK: `deploy` reaches the accounts through the package's own CLI, and `verify` through another binary.

mod args;
mod build;
mod compile;
#[cfg(unix)]
mod deploy;
mod deployments;
mod describe;
mod described;
#[cfg(unix)]
mod dev;
mod elf;
mod ignored;
mod image;
mod names;
mod new;
mod notes;
mod origin;
mod output;
mod package;
mod platform;
#[doc(hidden)]
pub mod private;
mod program;
mod project;
mod rebuild;
mod report;
mod server;
mod settings;
mod terraform;
mod trouble;
mod verify;

use std::{
    env,
    io::{self, IsTerminal as _, Write as _},
    process::ExitCode,
};

use clap::Parser as _;

use args::{Cli, Command, KeyCommand};
use trouble::Trouble;

/// Runs the command line.
pub fn run() -> ExitCode {
    // Cargo passes the subcommand's name as the first argument.
    let mut arguments: Vec<_> = env::args_os().collect();
    if arguments.get(1).is_some_and(|argument| argument == "jointlambda") {
        arguments.remove(1);
    }
    let cli = Cli::parse_from(arguments);
    let done = match &cli.command {
        Command::New(args) => new::run(args),
        #[cfg(unix)]
        Command::Init(args) => deploy::init::run(args),
        #[cfg(unix)]
        Command::Deploy(args) => deploy::run(args),
        #[cfg(unix)]
        Command::Destroy(args) => deploy::destroy::run(args),
        #[cfg(unix)]
        Command::Dev(args) => dev::run(args),
        #[cfg(not(unix))]
        Command::Dev(_) | Command::Init(_) | Command::Deploy(_) | Command::Destroy(_) => {
            Err(Trouble::new("this command runs on Linux and macOS").hint("use WSL"))
        }
        Command::Key { command: KeyCommand::New } => {
            random_secret().and_then(|secret| print(&(secret + "\n")))
        }
        Command::Build(args) => build::run(args),
        Command::Describe(args) => describe::run(args),
        Command::Verify(args) => verify::run(args),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(trouble) => trouble.report(),
    }
}

/// Draws 64 hexadecimal digits.
fn random_secret() -> Result<String, Trouble> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|error| Trouble::of("draw a secret", &error))?;
    Ok(hex::encode(bytes))
}

/// Writes to stdout. It is no error if the reader has already gone.
fn print(text: &str) -> Result<(), Trouble> {
    let mut stdout = io::stdout().lock();
    // Names come from the workflow and from settings, which other people may have written.
    let text = if stdout.is_terminal() { jointlambda_text::visible(text) } else { text.into() };
    match stdout.write_all(text.as_bytes()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(Trouble::of("write the output", &error))
        }
        _ => Ok(()),
    }
}
