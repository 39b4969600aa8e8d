//! The top-level `--help`, which lists the commands in groups, and then says what holds for all of them. clap by itself prints
//! all commands in one list.

use std::fmt::Write as _;

use clap::Command;

/// The headings with their commands, the everyday ones first. A build lacks the commands of features that are off.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Start and inspect runs", &["run", "list", "status", "result", "trace", "logs", "overview", "ui"]),
    ("Talk to a run", &["signal", "send", "follow"]),
    ("Stop and recover runs", &["cancel", "redrive", "resume", "repair", "fork", "reset", "purge"]),
    ("Release a new version", &["lock", "upgrade"]),
    ("Operate a deployment", &["doctor", "schedule", "limit", "token", "quorum"]),
    ("Examine the workflow", &["graph", "definition", "plan"]),
];

/// The end of the top-level `--help`. `-h` leaves it out.
const FOR_ALL_COMMANDS: &str = "\
Most commands need a flag that says where the runs are stored. Without `--target`, the CLI uses embedded
clouds, which imitate the workflow's clouds inside the CLI's own process.
- With no flag, the embedded clouds are in memory. `run` works there, but the run is lost when the command
  ends. So commands such as `status` need one of the flags below, and so does `run --id` in a package with a
  deployment.
- With `--store DIR`, the embedded clouds save their runs in DIR. A child run is stored with its parent.
- With `--target`, the CLI uses the deployment that `jointlambda.toml` describes. `--stage` chooses a stage,
  and `--database` a PostgreSQL database.

Results go to stdout, and everything else to stderr. All commands about runs take `--json`, except
`purge KEY`, `reset`, `logs` and `ui`. The file `schema.json` in the crate `jointlambda-cli` has the schema of
that JSON.

To act on many runs at once, give `cancel`, `redrive`, `repair`, `purge` or `upgrade` a filter of `list`
instead of KEY.

The CLI is compiled from your workflow's code. \"This version\" means the version of that code.

If `app!` has put several workflows into the binary, name the workflow after the command, as in
`status order KEY`.
- If you name none, `list`, `overview`, `schedule list`, `lock`, `upgrade`, `doctor` and `ui` cover all
  workflows and their children.
- `limit` never takes a workflow, because the workflows share their limits. `signal` needs the workflow as
  well as the ticket. `token` takes a workflow, or `--all`.
- You can also name a child workflow, except to `run`. To start a child workflow by itself, list it in `app!`.
- With the key of a cleanup run, both the workflow's name and the cleanup's name work.
- With `--store DIR`, each workflow has its own folder inside DIR.

Exit codes:
  0    The command succeeded.
  1    The workflow returned an `Err`.
  2    The run failed or was cancelled, the command could not do what you asked, or `doctor` found a problem.
  129  The terminal was closed.
  130  You pressed Ctrl-C.
  143  The command received SIGTERM.";

/// Adds paragraphs to the help of a command.
pub(crate) trait Details {
    /// Makes `--help`, but not `-h`, print `text` below the summary. Set the summary first, with `about`.
    fn details(self, text: &str) -> Self;
}

impl Details for Command {
    fn details(self, text: &str) -> Self {
        let summary = self.get_about().map(ToString::to_string).unwrap_or_default();
        self.long_about(format!("{summary}.\n\n{text}"))
    }
}

/// Makes the help of a command list its subcommands in groups. Set the examples first, with `after_help`.
pub(crate) fn with_groups(command: Command) -> Command {
    let heading = *command.get_styles().get_header();
    let literal = *command.get_styles().get_literal();
    let width = command.get_subcommands().map(|one| one.get_name().len()).max().unwrap_or(0);

    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in GROUPS {
        _ = writeln!(template, "\n{heading}{title}:{heading:#}");
        for subcommand in names.iter().filter_map(|name| command.find_subcommand(name)) {
            let about = subcommand.get_about().cloned().unwrap_or_default();
            _ = writeln!(template, "  {literal}{:width$}{literal:#}  {about}", subcommand.get_name());
        }
    }
    _ = write!(template, "\n{heading}Options:{heading:#}\n{{options}}{{after-help}}");

    let examples = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    command.help_template(template).after_long_help(format!("{FOR_ALL_COMMANDS}\n\n{examples}"))
}

#[cfg(test)]
mod tests {
    use jointlambda_testkit::sample;

    use crate::args;

    #[test]
    fn the_help_lists_each_command_once_and_begins_with_run() {
        let mut command = args::command(&sample::ALL, None).unwrap();
        let help = command.render_help().to_string();
        let first_words = help.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
        let listed: Vec<_> = first_words.collect();

        assert_eq!(listed[0], "run", "{help}");
        for name in command.get_subcommands().map(clap::Command::get_name) {
            assert_eq!(listed.iter().filter(|word| **word == name).count(), 1, "{name}: {help}");
        }
    }

    #[test]
    fn only_the_long_help_has_the_details() {
        let mut command = args::command(&sample::ALL, None).unwrap();
        assert!(command.render_long_help().to_string().contains("Exit codes:"));
        assert!(!command.render_help().to_string().contains("Exit codes:"));

        let purge = command.find_subcommand_mut("purge").unwrap();
        assert!(purge.render_long_help().to_string().contains("DynamoDB"));
        assert!(!purge.render_help().to_string().contains("DynamoDB"));
    }
}
