//! The errors of a command: one clear line on stderr, a hint if there is one, and the exit code.

use std::{
    error::Error as StdError,
    fmt::Display,
    io::{self, Write as _},
    process::ExitCode,
};

use clap::error::{ContextKind, ErrorKind};
pub(super) use jointlambda_runtime::error::chain;
pub(super) use jointlambda_text::typable;

/// The workflow function returned an `Err`.
pub(super) const ERR_VALUE: u8 = 1;
/// The run failed or was not started, or the request was not possible.
pub(super) const FAILED: u8 = 2;
/// The code that shells use for a process that ended when its terminal was closed.
pub(super) const HUNG_UP: u8 = 129;
/// The code that shells use for a process that Ctrl-C ended.
pub(super) const INTERRUPTED: u8 = 130;
/// The code that shells use for a process that SIGTERM ended.
pub(super) const TERMINATED: u8 = 143;

/// An error message, with a hint and an exit code.
#[derive(Debug)]
pub(super) struct Trouble {
    error: String,
    hint: Option<String>,
    /// Command lines to copy, shown below the hint.
    commands: &'static [&'static str],
    code: u8,
}

impl Trouble {
    /// An error for a request that is not possible.
    pub(super) fn new(error: impl Into<String>) -> Self {
        Trouble { error: error.into(), hint: None, commands: &[], code: FAILED }
    }

    /// An error with all its causes, in one line.
    pub(super) fn of(error: &dyn StdError) -> Self {
        Trouble::new(chain(error))
    }

    /// A command line that could not be parsed. `usage` is the command with the help.
    pub(super) fn of_the_command_line(error: &clap::Error, usage: &str) -> Self {
        let advice = advice(error);
        let text = error.render().to_string();
        let end = ["\nUsage:", "\nFor more information"].iter().filter_map(|part| text.find(part)).min();
        let mut lines =
            text[..end.unwrap_or(text.len())].lines().map(str::trim).filter(|line| !line.is_empty());
        let first = lines.next().unwrap_or_default().trim_start_matches("error: ").to_owned();
        let rest: Vec<_> = lines
            .map(|line| match line.trim_start_matches("tip: ").trim_matches(['[', ']']) {
                // Do not suggest `--`: then `--store` and other flags after it would not be flags any more.
                tip if tip.starts_with("to pass '") && usage.split(' ').any(|word| word == "send") => {
                    "write a key that begins with `-` last, after `--`"
                }
                tip if tip.starts_with("to pass '") => "give a key that begins with `-` as `--id`",
                line => line,
            })
            .collect();
        // If the first line ends with a colon, a list follows. Anything else is a hint.
        let (error, tip) = match (rest.as_slice(), first.ends_with(':')) {
            ([], _) => (first, None),
            (rest, true) => (format!("{first} {}", with_target(error, rest.join(", "))), None),
            (rest, false) => (first, Some(rest.join("; "))),
        };
        let (help, tip) = (format!("see `{usage} --help`"), advice.or(tip));
        Trouble::new(error).hint(tip.map_or(help.clone(), |tip| format!("{tip}; {help}")))
    }

    /// Puts what has failed before the message, which becomes its cause.
    pub(super) fn into_cause_of(self, failure: &str) -> Self {
        Trouble { error: format!("{failure}: {}", self.error), commands: &[], ..self }
    }

    /// Adds a hint that says what to do.
    pub(super) fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Adds command lines below the hint.
    #[cfg(feature = "deployed")]
    pub(super) fn commands(mut self, commands: &'static [&'static str]) -> Self {
        self.commands = commands;
        self
    }

    /// Sets another exit code.
    pub(super) fn code(mut self, code: u8) -> Self {
        self.code = code;
        self
    }

    /// Names the settings by their path. The parser knows only their text, and uses the usual name.
    pub(super) fn of_settings(error: &dyn StdError, path: &std::path::Path) -> Self {
        let trouble = Trouble::of(error);
        Trouble {
            error: trouble.error.replace(jointlambda_settings::FILE, &path.to_string_lossy()),
            ..trouble
        }
    }

    /// The error and its hint in one line, for a program that reports them.
    pub(super) fn sentence(&self) -> String {
        self.hint.as_ref().map_or_else(|| self.error.clone(), |hint| format!("{}: {hint}", self.error))
    }

    /// The error alone, for a form of the web UI. A hint is about the command line.
    #[cfg(feature = "ui")]
    pub(super) fn without_hint(&self) -> String {
        one_line(&self.error)
    }

    /// The lines for stderr.
    pub(super) fn lines(&self) -> String {
        let mut lines = format!("error: {}\n", one_line(&self.error));
        if let Some(hint) = &self.hint {
            lines.push_str(&format!("hint: {}\n", one_line(hint)));
        }
        lines.extend(self.commands.iter().map(|command| format!("  {command}\n")));
        lines
    }

    /// Prints the error to stderr, and returns the exit code.
    pub(super) fn report(&self) -> ExitCode {
        say(self.lines().trim_end());
        ExitCode::from(self.code)
    }
}

impl From<io::Error> for Trouble {
    fn from(error: io::Error) -> Self {
        Trouble::new(format!("failed to write the output: {error}"))
    }
}

/// Writes a line to stderr. Unlike `eprintln!`, this does not panic if the reader has gone.
pub(super) fn say(line: impl Display) {
    let _ = writeln!(io::stderr(), "{line}");
}

/// Replaces control characters, because a line end in a message could forge another line.
pub(super) fn one_line(text: &str) -> String {
    let is_plain = |c: char| !c.is_control() && !jointlambda_text::is_unseen(c);
    text.trim().chars().map(|c| if is_plain(c) { c } else { ' ' }).collect()
}

/// Adds `--target` to a list of missing arguments that has `--store`. Either flag will do, but clap names only the first.
fn with_target(error: &clap::Error, list: String) -> String {
    let is_missing = error.kind() == ErrorKind::MissingRequiredArgument;
    if cfg!(feature = "deployed") && is_missing && !list.contains("--target") {
        list.replace("--store <DIR>", "--store <DIR> or --target <TARGET>")
    } else {
        list
    }
}

/// Advice for the command lines that newcomers try first.
fn advice(error: &clap::Error) -> Option<String> {
    const NEEDS_A_CLOUD: &str = "needs the feature of a cloud: `aws`, `aliyun` or `server`";

    let named = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let (command, argument) = (named(ContextKind::InvalidSubcommand), named(ContextKind::InvalidArg));
    let has_clouds = cfg!(feature = "deployed");

    Some(match (error.kind(), command.as_str()) {
        (ErrorKind::InvalidSubcommand, "ui") => "`ui` needs the feature `ui` of jointlambda".to_owned(),
        (ErrorKind::InvalidSubcommand, "logs" | "token" | "quorum") if !has_clouds => {
            format!("`{command}` {NEEDS_A_CLOUD}")
        }
        (ErrorKind::InvalidSubcommand, "retry") => "`redrive` retries a run that has failed".to_owned(),
        (ErrorKind::InvalidSubcommand, "migrate") => "`upgrade` migrates open runs".to_owned(),
        (ErrorKind::UnknownArgument, _) if argument == "--key" => "`--id` takes the run key".to_owned(),
        (ErrorKind::UnknownArgument, _) if argument == "--target" && !has_clouds => {
            format!("`--target` {NEEDS_A_CLOUD}")
        }
        (ErrorKind::MissingRequiredArgument, _) if argument.contains("--store <DIR>") => {
            let how = if has_clouds { "" } else { "build with the feature of its cloud, and " };
            format!(
                "`run --store DIR` keeps runs, and this command needs the same directory; \
                 for a deployment, {how}pass `--target`"
            )
        }
        _ => return None,
    })
}

/// The command whose `--help` explains a command line: the program, with those first `words` that are subcommands.
pub(super) fn usage(
    mut command: &clap::Command,
    mut line: String,
    words: impl Iterator<Item = std::ffi::OsString>,
) -> String {
    for word in words {
        let Some(subcommand) = command.find_subcommand(word) else { break };
        (command, line) = (subcommand, format!("{line} {}", subcommand.get_name()));
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trouble_is_one_line_and_a_hint() {
        let trouble = Trouble::new("first\nsecond").hint("do\tthis");
        assert_eq!(trouble.lines(), "error: first second\nhint: do this\n");
    }

    #[test]
    fn a_hint_names_the_help_of_the_subcommand() {
        let command = clap::Command::new("program").subcommand(clap::Command::new("list"));
        let of = |word: Option<&str>| usage(&command, "program".to_owned(), word.map(Into::into).into_iter());
        assert_eq!([of(Some("list")), of(Some("xyz")), of(None)], ["program list", "program", "program"]);
    }

    #[test]
    fn a_command_that_needs_a_feature_or_a_store_says_so() {
        let store = clap::Arg::new("store").long("store").value_name("DIR").required(true);
        let command = clap::Command::new("program").subcommand(clap::Command::new("list").arg(store));
        let hint = |word| {
            let error = command.clone().try_get_matches_from(["program", word]).unwrap_err();
            Trouble::of_the_command_line(&error, "program").hint.unwrap_or_default()
        };
        assert!(hint("ui").starts_with("`ui` needs the feature `ui`"), "{}", hint("ui"));
        for command in ["logs", "token", "quorum"] {
            let names_feature = hint(command).contains("needs the feature of a cloud");
            assert_eq!(names_feature, !cfg!(feature = "deployed"), "{}", hint(command));
        }
        assert!(hint("list").starts_with("`run --store DIR` keeps runs"), "{}", hint("list"));
        assert!(hint("retry").starts_with("`redrive`"), "{}", hint("retry"));
        assert!(hint("--key").starts_with("`--id`"), "{}", hint("--key"));
        assert_eq!(hint("xyz"), "see `program --help`");
    }

    #[test]
    fn a_missing_place_names_both_flags() {
        let store = clap::Arg::new("store").long("store").value_name("DIR").required(true);
        let missing = clap::Command::new("program").arg(store).try_get_matches_from(["program"]).unwrap_err();
        let error = Trouble::of_the_command_line(&missing, "program").error;
        let names_target = error.ends_with("--store <DIR> or --target <TARGET>");
        assert_eq!(names_target, cfg!(feature = "deployed"), "{error}");
    }
}
