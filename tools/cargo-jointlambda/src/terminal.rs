//! What the tool writes to the terminal, and the one question that it asks there.

use std::{
    env,
    io::{self, IsTerminal as _, Write as _},
    path::Path,
};

use crate::trouble::Trouble;

/// Writes a result to stdout. It is no error if the reader has already gone.
pub(crate) fn print(text: &str) -> Result<(), Trouble> {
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

/// Shows progress on stderr. A closed terminal must not stop a release, so errors are ignored.
pub(crate) fn say(text: &str) {
    for line in text.split('\n') {
        _ = writeln!(io::stderr(), "{}", jointlambda_text::visible(line));
    }
}

/// Fails unless the user types `yes`.
pub(crate) fn confirm(question: &str) -> Result<(), Trouble> {
    say(&format!("\n{question} Type `yes`:"));

    let mut typed = String::new();
    match io::stdin().read_line(&mut typed) {
        Ok(_) if typed.trim() == "yes" => Ok(()),
        _ => Err(Trouble::new("the plan was not applied").hint("type `yes`, or pass `--yes`")),
    }
}

/// A path as the user would type it in this directory.
pub(crate) fn shown(path: &Path) -> String {
    let here = env::current_dir().unwrap_or_default();
    jointlambda_text::shell_word(&path.strip_prefix(here).unwrap_or(path).display().to_string())
}

/// The error of an operation on a file.
pub(crate) fn failed_to(action: &str, path: &Path, error: &io::Error) -> Trouble {
    Trouble::of(format!("{action} {}", shown(path)), error)
}
