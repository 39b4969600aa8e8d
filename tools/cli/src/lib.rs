//! The command that `jointlambda::main!` gives a workflow. It runs the workflow on embedded clouds, shows the
//! state of runs, draws the workflow, and prints its definition. Results go to stdout, everything else to
//! stderr.

#![warn(clippy::print_stderr)]

mod args;
mod chart;
mod doctor;
mod exit;
mod input;
mod interrupt;
mod json;
mod list;
#[cfg(feature = "deployed")]
mod logs;
mod operate;
mod page;
mod place;
mod plan;
mod post;
mod progress;
mod report;
mod run;
#[cfg(test)]
mod samples;
pub mod show;
mod signal;
mod spans;
mod summary;
mod trace;
#[cfg(feature = "ui")]
mod ui;
mod usage;
#[cfg(feature = "deployed")]
pub mod workers;

use std::{
    fmt::Display,
    fs,
    io::{self, IsTerminal as _, Write as _},
    panic,
    path::PathBuf,
    process::ExitCode,
};

use clap::{ArgMatches, error::ErrorKind};
use serde::de::DeserializeOwned;

use self::{
    args::{
        AgainArgs, DefinitionArgs, GraphArgs, ListArgs, ResultArgs, ResumeArgs, RunArgs, SignalArgs,
        StatusArgs, StoredRun, TraceArgs,
    },
    exit::Trouble,
    show::Show,
};
use jointlambda_graph as graph;
use jointlambda_runtime::{definition::Definition, machine::Workflow};
use jointlambda_text::figures;

/// The command of the workflow `W`.
pub struct Program<W: Workflow> {
    show: Show<W::Output>,
    clouds: Clouds,
    version: Option<&'static str>,
    flags: Option<Flags<W::Input>>,
}

/// The program's support for clouds that are not embedded.
#[derive(Clone, Copy)]
struct Clouds {
    platforms: Platforms,
    #[cfg(feature = "deployed")]
    workers: Option<workers::Start>,
}

/// The providers that the program can use, besides embedded clouds.
#[cfg(feature = "deployed")]
pub type Platforms = &'static [jointlambda_deploy::Platform];
/// This program can use only embedded clouds.
#[cfg(not(feature = "deployed"))]
pub type Platforms = &'static [std::convert::Infallible];

/// The program's own flags, as functions of the flags' type.
struct Flags<I> {
    augment: fn(clap::Command) -> clap::Command,
    input: fn(&ArgMatches) -> Result<I, String>,
}

impl<W: Workflow> Program<W> {
    /// A command that shows outcomes with `show`.
    pub fn new(show: Show<W::Output>, platforms: Platforms) -> Self {
        let clouds = Clouds {
            platforms,
            #[cfg(feature = "deployed")]
            workers: None,
        };
        Program { show, clouds, version: None, flags: None }
    }

    /// Makes `run --database` start workers in its own process.
    #[cfg(feature = "deployed")]
    #[must_use]
    pub fn workers(mut self, start: workers::Start) -> Self {
        self.clouds.workers = Some(start);
        self
    }

    /// Sets the version that `--version` prints.
    #[must_use]
    pub fn version(self, version: Option<&'static str>) -> Self {
        Program { version, ..self }
    }

    /// Adds flags to `run` that make the workflow's input.
    #[must_use]
    pub fn flags<F>(mut self) -> Self
    where
        F: clap::Args + TryInto<W::Input>,
        F::Error: Display,
    {
        self.flags = Some(Flags {
            augment: F::augment_args,
            input: |matches| {
                let flags = F::from_arg_matches(matches).map_err(|error| error.to_string())?;
                flags.try_into().map_err(|error| error.to_string())
            },
        });
        self
    }

    /// Runs the command line.
    pub fn main(self) -> ExitCode {
        // Do not report panics from reading a damaged store: they are returned as errors.
        let report = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !jointlambda_local::is_reading_store() {
                report(info);
            }
        }));
        match self.dispatch() {
            Ok(code) => code,
            Err(trouble) => trouble.report(),
        }
    }

    fn dispatch(self) -> Result<ExitCode, Trouble> {
        let definition = W::definition();
        let command = args::command(definition, self.flags.as_ref().map(|flags| flags.augment))?;
        let command = match self.version {
            Some(version) => command.version(version),
            None => command,
        };
        let usage = exit::usage(&command, args::program_name(definition), std::env::args_os().nth(1));
        let matches = match command.try_get_matches() {
            Ok(matches) => matches,
            Err(help) if !help.use_stderr() => {
                let _ = help.print();
                return Ok(ExitCode::SUCCESS);
            }
            Err(help) if help.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
                let _ = help.print();
                return Ok(ExitCode::from(exit::FAILED));
            }
            Err(error) => return Err(Trouble::of_the_command_line(&error, &usage)),
        };
        let platforms = self.clouds.platforms;
        match matches.subcommand() {
            Some(("run", matches)) => {
                let args: RunArgs = args::parse(matches)?;
                run::run::<W>(&args, || self.input(&args, matches), self.show, &self.clouds)
            }
            Some(("status", matches)) => {
                operate::status::<W>(&args::parse::<StatusArgs>(matches)?, self.show, platforms)
            }
            Some(("result", matches)) => {
                operate::result::<W>(&args::parse::<ResultArgs>(matches)?, self.show, platforms)
            }
            Some(("list", matches)) => {
                list::list::<W>(&args::parse::<ListArgs>(matches)?, self.show, platforms)
            }
            Some(("trace", matches)) => {
                trace::trace::<W>(&args::parse::<TraceArgs>(matches)?, self.show, platforms)
            }
            #[cfg(feature = "deployed")]
            Some(("logs", matches)) => logs::logs::<W>(&args::parse(matches)?, platforms),
            Some(("doctor", matches)) => doctor::doctor::<W>(&args::parse(matches)?, platforms),
            Some(("signal", matches)) => signal::signal::<W>(&args::parse::<SignalArgs>(matches)?, platforms),
            Some(("cancel", matches)) => operate::cancel::<W>(&args::parse::<StoredRun>(matches)?, platforms),
            Some(("resume", matches)) => {
                let args = args::parse::<ResumeArgs>(matches)?.into();
                run::again::<W>(args, run::Begin::Resume, self.show, &self.clouds)
            }
            Some(("redrive", matches)) => run::again::<W>(
                args::parse::<AgainArgs>(matches)?,
                run::Begin::Redrive,
                self.show,
                &self.clouds,
            ),
            Some(("purge", matches)) => operate::purge::<W>(&args::parse::<StoredRun>(matches)?, platforms),
            Some(("graph", matches)) => {
                let args: GraphArgs = args::parse(matches)?;
                put(&graph::render(definition, args.format), args.output)
            }
            #[cfg(feature = "ui")]
            Some(("ui", matches)) => ui::ui::<W>(args::parse(matches)?, self.show, platforms),
            Some(("plan", matches)) => plan::plan::<W>(&args::parse(matches)?, platforms),
            Some(("definition", matches)) => {
                let args: DefinitionArgs = args::parse(matches)?;
                let text = if args.json {
                    #[derive(serde::Serialize)]
                    struct Body {
                        definition: &'static Definition,
                    }
                    json::document(definition.name, Body { definition })?
                } else {
                    summary::summary(definition)
                };
                put(&text, None)
            }
            _ => Err(Trouble::new("there is no such command")),
        }
    }

    fn input(&self, args: &RunArgs, matches: &ArgMatches) -> Result<W::Input, Trouble> {
        let params = W::definition().params;
        match (&args.input, &self.flags) {
            (Some(argument), _) => input::parse(&input::read(argument, io::stdin().lock())?, params),
            (None, Some(flags)) => (flags.input)(matches)
                .map_err(|error| Trouble::new(format!("the flags make no input: {error}"))),
            (None, None) => input::parse(b"", params),
        }
    }
}

/// Whether a text is an input for these parameters.
#[doc(hidden)]
pub fn is_input<I: DeserializeOwned>(text: &[u8], params: &[&str]) -> bool {
    input::parse::<I>(text, params).is_ok()
}

/// Writes a text to a file, or to stdout.
fn put(text: &str, file: Option<PathBuf>) -> Result<ExitCode, Trouble> {
    match file {
        None => print(text)?,
        Some(path) => fs::write(&path, text)
            .map_err(|error| Trouble::new(format!("failed to write {}: {error}", path.display())))?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Writes to stdout. It is no error if the reader has gone, as with `head`.
fn print(text: &str) -> Result<(), Trouble> {
    let mut stdout = io::stdout().lock();
    // Only a terminal needs this. A file or a pipe gets the text unchanged.
    let text = if stdout.is_terminal() { jointlambda_text::visible(text) } else { text.into() };
    match stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(()),
    }
}
