//! The command of an application. It has the commands of its workflows, with the workflow as their first argument.

use std::{ffi::OsString, process::ExitCode};

use clap::{Arg, ArgMatches, Command, builder::PossibleValuesParser};
use jointlambda_runtime::app::AnyApp;

use crate::{Cli, Program, args, bulk, children, exit::Trouble};

/// The commands that cover all workflows, unless they are given one.
pub(crate) const FOR_ALL: [&str; 9] =
    ["list", "overview", "schedule", "limit", "token", "lock", "doctor", "quorum", "ui"];

/// The id of the argument that names that one.
const WORKFLOW: &str = "workflow";

/// This command covers all workflows too, but takes keys after the name of one.
const UPGRADE: &str = "upgrade";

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
        let named_in_app = self.all.len();
        self.all = children::with_descendants(self.all);

        #[cfg(feature = "deployed")]
        if let Some(settings) = crate::agent::requested() {
            return crate::agent::serve(settings, app, &self.all);
        }

        crate::with_arguments(self.command()?, self.version, self.all[0].definition(), |verb, matches| {
            let (named, matches) = match matches.subcommand() {
                Some((workflow, matches)) => (Some(workflow), matches),
                None => (matches.try_get_one::<String>(WORKFLOW).ok().flatten().map(String::as_str), matches),
            };
            // `status` and `doctor` show the key of a cleanup run beside the workflow that it cleans up after.
            let cleanup = self
                .all
                .iter()
                .find(|cli| Some(cli.definition().name) == named)
                .and_then(|cli| cli.workflow.cleanup());
            let named = cleanup.filter(|_| children::names_a_cleanup_run(verb, matches)).or(named);
            match named.and_then(|name| self.all.iter().position(|cli| cli.definition().name == name)) {
                Some(at) => {
                    let named = self.all.remove(at);
                    self.all.retain(|cli| verb == UPGRADE && children::descends_from(cli, named.workflow));
                    self.all.insert(0, named);
                }
                None if verb == UPGRADE && selects_runs(matches) => {
                    return Err(Trouble::new("keys and filters select the runs of one workflow")
                        .hint(format!("name the workflow first: {}", self.names().join(", "))));
                }
                // A token allows no more than `app!` names.
                None if verb == "token" => self.all.truncate(named_in_app),
                None => {}
            }
            crate::execute(self.all, verb, matches)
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
            // Workflows share a limit by its name.
            if verb.get_name() == "limit" {
                return verb.clone();
            }
            if FOR_ALL.contains(&verb.get_name()) {
                let workflow = Arg::new(WORKFLOW).value_name("WORKFLOW").help("Only this workflow");
                return verb.clone().arg(workflow.value_parser(PossibleValuesParser::new(&names)));
            }
            // clap takes only static names, and the command line is made once.
            let command = match &*verb.get_name().to_owned().leak() {
                UPGRADE => verb.clone().args_conflicts_with_subcommands(true).subcommand_negates_reqs(true),
                name => Command::new(name)
                    .about(verb.get_about().cloned().unwrap_or_default())
                    .long_about(verb.get_long_about().or(verb.get_about()).cloned().unwrap_or_default())
                    .subcommand_required(true),
            };
            let workflows = self
                .all
                .iter()
                .zip(&each)
                .filter_map(|(cli, own)| of_workflow(cli, own, &program, verb.get_name()));
            command
                .subcommands(workflows)
                .subcommand_value_name("WORKFLOW")
                .subcommand_help_heading("Workflows")
                .disable_help_subcommand(true)
        });
        let command = Command::new(self.name)
            .about(format!("The application {}, with the workflows {}", self.name, names.join(", ")))
            .after_help(format!(
                "Examples:\n  {program} run {} --help\n  {program} list --store runs",
                names[0]
            ))
            .subcommand_required(true)
            .arg_required_else_help(true)
            .disable_help_subcommand(true)
            .subcommands(verbs);
        Ok(crate::help::with_groups(command))
    }

    fn names(&self) -> Vec<&'static str> {
        self.all.iter().map(|cli| cli.definition().name).collect()
    }
}

/// Whether `upgrade` has keys or a filter.
fn selects_runs(matches: &ArgMatches) -> bool {
    matches.contains_id("keys") || bulk::action(UPGRADE, matches).is_some()
}

/// A hint, if the command in `words` needs a workflow, and the next word is none.
pub(crate) fn missing_workflow(
    command: &Command,
    mut words: impl Iterator<Item = OsString>,
) -> Option<String> {
    let verb = command.find_subcommand(words.next()?).filter(|verb| verb.is_subcommand_required_set())?;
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
