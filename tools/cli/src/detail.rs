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

    /// A result, from its indented JSON, with an empty line after it. If the JSON is too long for a terminal, the
    /// terminal gets the result's summary, or else the start of the JSON.
    pub(super) fn result(
        self,
        json: &str,
        summary: impl FnOnce() -> Option<String>,
        canvas: Canvas,
    ) -> String {
        if self.level != Level::Screen || fits(json, canvas) {
            return format!("{json}\n\n");
        }

        let note = format!("(shortened: `--{}` or a pipe gives the whole result)", self.flag);

        // A summary is the user's text. Unlike JSON, it could hold codes that the terminal would obey.
        let is_plain = |text: &str| !text.trim().is_empty() && !text.chars().any(jointlambda_text::is_unseen);
        if let Some(summary) = summary().filter(|text| fits(text, canvas) && is_plain(text)) {
            return format!("{}\n{note}\n\n", summary.trim_end());
        }

        let line = json.lines().map(str::trim_start).collect::<Vec<_>>().join(" ");
        let short = jointlambda_text::cut(&line, SHORT_LINES * canvas.width);
        if short == line {
            return format!("{line}\n\n");
        }
        format!("{short}\n{note}\n\n")
    }

    /// What a run used, and its estimated cost.
    pub(super) fn cost(self, usage: &Usage, canvas: Canvas) -> String {
        if self.level == Level::Full {
            return usage::table(usage, canvas) + "\n";
        }
        let Some(total) = usage.total() else { return String::new() };
        let usd = figures::usd(usage.cost().usd() * 1e6);

        // With the invocations, the line would not fit into the 80 columns of a terminal.
        let invocations = match self.level {
            Level::Screen => String::new(),
            _ => format!("; invocations in each: {}", figures::count(total.invocations)),
        };
        format!(
            "estimated cost of 1,000,000 such runs: {usd} USD{invocations}; more with `--{}`\n",
            self.flag
        )
    }
}

/// Whether a text takes at most [`RESULT_LINES`] lines of the terminal.
fn fits(text: &str, canvas: Canvas) -> bool {
    let rows = text.lines().map(|line| line.len().div_ceil(canvas.width.max(1)).max(1));
    rows.sum::<usize>() <= RESULT_LINES
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result(level: Level, value: serde_json::Value) -> (String, String) {
        result_with(None, level, value)
    }

    fn result_with(summary: Option<&str>, level: Level, value: serde_json::Value) -> (String, String) {
        let json = serde_json::to_string_pretty(&value).unwrap();
        let canvas = Canvas { width: 20, colour: false };
        (Detail { level, flag: "full" }.result(&json, || summary.map(String::from), canvas), json + "\n\n")
    }

    #[test]
    fn a_terminal_gets_the_summary_of_a_long_result() {
        let (text, _) = result_with(Some("100 numbers\n"), Level::Screen, (0..100).collect());
        assert!(text.starts_with("100 numbers\n(shortened: `--full`"), "{text}");
    }

    #[test]
    fn a_summary_is_left_out_if_it_is_empty_or_long_or_has_control_codes() {
        let (without, _) = result(Level::Screen, (0..100).collect());

        for summary in [" \n", &"x".repeat(200), &"x\n\n".repeat(5), "\u{1b}[2J"] {
            assert_eq!(
                result_with(Some(summary), Level::Screen, (0..100).collect()).0,
                without,
                "{summary:?}"
            );
        }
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
            let (text, whole) = result_with(Some("numbers"), level, (0..items).collect());
            assert_eq!(text, whole);
        }
    }
}
