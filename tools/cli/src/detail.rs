//! How much of a run's result and cost is printed. By default the report fits one screen.

use std::io::{IsTerminal as _, stdout};

use jointlambda_local::Usage;

use super::{chart::Canvas, figures, usage};

/// A longer result is shortened on a terminal.
const RESULT_LINES: usize = 8;
/// How many lines of the terminal a shortened result fills.
const SHORT_LINES: usize = 2;

/// How much to print.
#[derive(Clone, Copy, Debug)]
pub(super) struct Detail {
    pub(super) level: Level,
    /// The name of the flag that asks for [`Level::Full`].
    pub(super) flag: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Level {
    /// A short result, and one line of cost.
    Screen,
    /// The whole result, because a program may read it, and one line of cost.
    Pipe,
    /// The whole result, and the table of usage and cost.
    Full,
}

impl Detail {
    /// The detail for stdout.
    pub(super) fn of_stdout(is_full: bool, flag: &'static str) -> Self {
        let level = match (is_full, stdout().is_terminal()) {
            (true, _) => Level::Full,
            (false, true) => Level::Screen,
            (false, false) => Level::Pipe,
        };
        Detail { level, flag }
    }

    /// A result, from its indented JSON, with an empty line after it.
    pub(super) fn result(self, json: &str, canvas: Canvas) -> String {
        let rows = json.lines().map(|line| line.len().div_ceil(canvas.width.max(1))).sum::<usize>();
        if self.level != Level::Screen || rows <= RESULT_LINES {
            return format!("{json}\n\n");
        }
        let line = json.lines().map(str::trim_start).collect::<Vec<_>>().join(" ");
        let short = jointlambda_text::cut(&line, SHORT_LINES * canvas.width);
        if short == line {
            return format!("{line}\n\n");
        }
        format!("{short}\n(shortened: `--{}` or a pipe gives the whole result)\n\n", self.flag)
    }

    /// What a run used, and its estimated cost.
    pub(super) fn cost(self, usage: &Usage, canvas: Canvas) -> String {
        if self.level == Level::Full {
            return usage::table(usage, canvas) + "\n";
        }
        let Some(total) = usage.total() else { return String::new() };
        let (invocations, usd) = (figures::count(total.invocations), figures::usd(usage.cost().usd() * 1e6));
        format!(
            "estimated cost of 1,000,000 such runs: {usd} USD; invocations in each: {invocations}; more with `--{}`\n",
            self.flag
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result(level: Level, value: serde_json::Value) -> (String, String) {
        let json = serde_json::to_string_pretty(&value).unwrap();
        (Detail { level, flag: "full" }.result(&json, Canvas { width: 20, colour: false }), json + "\n\n")
    }

    #[test]
    fn a_terminal_gets_the_start_of_a_long_result() {
        for long in [(100..200).collect(), "x".repeat(1_000).into()] {
            let (text, _) = result(Level::Screen, long);
            let (start, note) = text.split_once('\n').unwrap();
            assert!(start.chars().count() == 40 && start.ends_with('…'), "{text}");
            assert!(note.contains("`--full`"), "{text}");
        }
        assert_eq!(result(Level::Screen, (0..9).collect()).0, "[ 0, 1, 2, 3, 4, 5, 6, 7, 8 ]\n\n");
    }

    #[test]
    fn a_short_result_and_any_result_on_a_pipe_are_unchanged() {
        for (level, items) in [(Level::Screen, 3), (Level::Pipe, 100), (Level::Full, 100)] {
            let (text, whole) = result(level, (0..items).collect());
            assert_eq!(text, whole);
        }
    }
}
