//! `cargo jointlambda`: turns a workflow into files that Terraform applies, starting with `cargo build`.
//!
//! The tool knows nothing about a workflow. It asks the program that `jointlambda::serve!` makes for a
//! description of the deployment (`--describe`), inspects the program for its needs, and writes files. It
//! connects to no cloud, and needs no credentials. For that, `verify` starts another binary.

mod args;
mod build;
mod compile;
mod deployments;
mod describe;
mod described;
mod elf;
mod ignored;
mod image;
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
        Command::Key { command: KeyCommand::New } => new_key(),
        Command::Build(args) => build::run(args),
        Command::Describe(args) => describe::run(args),
        Command::Verify(args) => verify::run(args),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(trouble) => trouble.report(),
    }
}

/// Prints a new secret.
fn new_key() -> Result<(), Trouble> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|error| Trouble::of("draw a secret", &error))?;
    print(&format!("{}\n", hex::encode(bytes)))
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
