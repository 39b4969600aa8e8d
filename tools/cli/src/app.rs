//! The command of an application. It has the commands of its workflows, with the workflow as their first argument.

use std::{ffi::OsString, process::ExitCode};

use clap::{Arg, Command, builder::PossibleValuesParser};
use jointlambda_runtime::app::AnyApp;

use crate::{Cli, Program, args, exit::Trouble};

/// The commands that cover all workflows, unless they are given one.
pub(crate) const FOR_ALL: [&str; 8] =
    ["list", "overview", "schedule", "token", "lock", "doctor", "quorum", "ui"];

/// The id of the argument that names that one.
const WORKFLOW: &str = "workflow";

/// The command of an application.
pub struct AppProgram {
    name: &'static str,
    version: Option<&'static str>,
    all: Vec<Cli>,
}

impl AppProgram {
    /// The command of the application `name`, without workflows yet.
    pub fn new(name: &'static str) -> Self {
        AppProgram { name, version: None, all: Vec::new() }
    }

    /// Adds the command of a workflow.
    #[must_use]
    pub fn with<W>(mut self, workflow: Program<W>) -> Self {
        self.all.push(Cli { app: Some(self.name), ..workflow.cli });
        self
    }

    /// Sets the version that `--version` prints.
    #[must_use]
    pub fn version(self, version: Option<&'static str>) -> Self {
        AppProgram { version, ..self }
    }

    /// Runs the command line.
    pub fn main(self) -> ExitCode {
        crate::main(|| self.dispatch())
    }

    fn dispatch(mut self) -> Result<ExitCode, Trouble> {
        let app = AnyApp::new(Some(self.name), self.all.iter().map(|cli| cli.workflow).collect());
        app.check().map_err(|conflict| Trouble::new(conflict.what).hint(conflict.hint))?;
        for cli in &mut self.all {
            let name = cli.definition().name;
            cli.ancestors = app
                .workflows
                .iter()
                .copied()
                .filter(|one| one.family().iter().skip(1).any(|child| child.definition.name == name))
                .collect();
        }
        crate::with_arguments(self.command()?, self.version, self.all[0].definition(), |verb, matches| {
            let (named, matches) = match matches.subcommand() {
                Some((workflow, matches)) => (Some(workflow), matches),
                None => (matches.get_one::<String>(WORKFLOW).map(String::as_str), matches),
            };
            let is_named = |cli: &Cli| named.is_none_or(|name| cli.definition().name == name);
            crate::execute(self.all.into_iter().filter(is_named).collect(), verb, matches)
        })
    }

    fn command(&self) -> Result<Command, Trouble> {
        let each = self
            .all
            .iter()
            .map(|cli| args::command(cli.definition(), None))
            .collect::<Result<Vec<_>, _>>()?;
        let (program, names) = (args::program_name(self.all[0].definition()), self.names());
        let verbs = each[0].get_subcommands().map(|verb| {
            if FOR_ALL.contains(&verb.get_name()) {
                let workflow = Arg::new(WORKFLOW).value_name("WORKFLOW").help("Only this workflow");
                return verb.clone().arg(workflow.value_parser(PossibleValuesParser::new(&names)));
            }
            // clap takes only static names, and the command line is made once.
            let command = Command::new(&*verb.get_name().to_owned().leak())
                .about(verb.get_about().cloned().unwrap_or_default());
            let workflows = self
                .all
                .iter()
                .zip(&each)
                .filter_map(|(cli, own)| of_workflow(cli, own, &program, verb.get_name()));
            command
                .subcommands(workflows)
                .subcommand_value_name("WORKFLOW")
                .subcommand_help_heading("Workflows")
                .subcommand_required(true)
                .disable_help_subcommand(true)
        });
        Ok(Command::new(self.name)
            .about(format!("The application {}, with the workflows {}", self.name, names.join(", ")))
            .after_help(format!(
                "Examples:\n  {program} run {} --help\n  {program} list --store runs",
                names[0]
            ))
            .subcommand_required(true)
            .arg_required_else_help(true)
            .disable_help_subcommand(true)
            .subcommands(verbs))
    }

    fn names(&self) -> Vec<&'static str> {
        self.all.iter().map(|cli| cli.definition().name).collect()
    }
}

/// A hint, if the command in `words` needs a workflow, and the next word is none.
pub(crate) fn missing_workflow(
    command: &Command,
    mut words: impl Iterator<Item = OsString>,
) -> Option<String> {
    let verb = command.find_subcommand(words.next()?).filter(|verb| verb.has_subcommands())?;
    let is_named = words.next().is_some_and(|word| verb.find_subcommand(word).is_some());
    let names: Vec<_> = verb.get_subcommands().map(|one| format!("'{}'", one.get_name())).collect();
    (!is_named).then(|| format!("name the workflow first: {}", names.join(", ")))
}

/// The subcommand `verb` of a workflow's own command, under the name of the workflow.
fn of_workflow(cli: &Cli, own: &Command, program: &str, verb: &str) -> Option<Command> {
    let command = own.find_subcommand(verb)?;
    let examples =
        command.get_after_help()?.to_string().replace(&format!("{program} {verb}"), &cli.command_line(verb));
    Some(command.clone().name(cli.definition().name).about(cli.definition().doc).after_help(examples))
}
