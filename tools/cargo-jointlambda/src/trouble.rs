//! The errors of the tool: one line on stderr that says what is wrong, and one that says what to do.

use std::{
    error::Error as StdError,
    fmt,
    io::{self, Write as _},
    path::Path,
    process::ExitCode,
};

use jointlambda_settings::{FILE, Mistake};

/// The exit code of an error.
const FAILED: u8 = 2;
/// The exit code after Ctrl-C.
const INTERRUPTED: u8 = 130;

/// An error message, with a hint.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub(crate) struct Trouble {
    error: String,
    /// Lines between the error and the hint, such as one for each of several problems.
    details: Vec<String>,
    hint: Option<String>,
    code: u8,
}

impl From<Mistake> for Trouble {
    fn from(Mistake { what, hint }: Mistake) -> Self {
        Trouble::new(what).hint(hint)
    }
}

impl Trouble {
    pub(crate) fn new(error: impl Into<String>) -> Self {
        Trouble { error: error.into(), details: Vec::new(), hint: None, code: FAILED }
    }

    /// An error message that says what was tried, and names the error with all its causes.
    pub(crate) fn of(tried: impl fmt::Display, error: &dyn StdError) -> Self {
        let mut text = format!("failed to {tried}: {error}");
        let mut source = error.source();
        while let Some(cause) = source {
            let cause_text = cause.to_string();
            if !text.ends_with(&cause_text) {
                text.push_str(": ");
                text.push_str(&cause_text);
            }
            source = cause.source();
        }
        Trouble::new(text)
    }

    /// Adds a hint that says what to do.
    pub(crate) fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    pub(crate) fn details(mut self, details: impl IntoIterator<Item = String>) -> Self {
        self.details.extend(details);
        self
    }

    /// Names the settings at this path, where the messages have the usual name of that file.
    pub(crate) fn about_settings(self, path: &Path) -> Self {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let renamed = |text: String| text.replace(FILE, &name);
        Trouble { error: renamed(self.error), hint: self.hint.map(renamed), ..self }
    }

    pub(crate) fn is_interruption(&self) -> bool {
        self.code == INTERRUPTED
    }

    /// The error of a command that a signal has stopped.
    pub(crate) fn interrupted() -> Self {
        Trouble { code: INTERRUPTED, ..Trouble::new("interrupted").hint("repeat this command to finish") }
    }

    /// The lines for stderr.
    pub(crate) fn lines(&self) -> String {
        let mut lines = format!("error: {}\n", one_line(&self.error));
        self.details.iter().for_each(|detail| lines.push_str(&format!("  - {}\n", one_line(detail))));
        if let Some(hint) = &self.hint {
            lines.push_str(&format!("hint: {}\n", one_line(hint)));
        }
        lines
    }

    /// Prints the error to stderr, and returns the exit code.
    pub(crate) fn report(&self) -> ExitCode {
        // The terminal may be closed.
        _ = io::stderr().write_all(self.lines().as_bytes());
        ExitCode::from(self.code)
    }
}

/// Replaces characters that could forge output: line ends would start another line, and direction marks
/// change how a line reads.
fn one_line(text: &str) -> String {
    let is_shown = |c: char| !c.is_control() && !jointlambda_text::is_unseen(c);
    let words = text.trim().chars().map(|c| if is_shown(c) { c } else { ' ' }).collect::<String>();
    words.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// A list for messages: `a`, `b`.
pub(crate) fn quoted<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    names.into_iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trouble_is_one_line_and_a_hint() {
        let trouble = Trouble::new("first\n  second").hint("do\tthis");
        assert_eq!(trouble.lines(), "error: first second\nhint: do this\n");
    }
}
