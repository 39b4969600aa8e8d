//! The top-level `--help`, which lists the commands in groups. clap by itself prints all commands in one list.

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

/// Makes the help of a command list its subcommands in groups.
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

    command.help_template(template)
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
}
