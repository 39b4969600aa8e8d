//! The reference of commands, from what the programs print for `--help`.

use std::{collections::BTreeMap, fmt::Write as _, os::unix::process::CommandExt as _, path::Path, process};

use jointlambda_test_support::generated::{assert_page, one_line};

const INTRODUCTION: &str = "# Commands

This page has the `--help` of three programs: [the CLI](#the-cli) of a package named `orders`, [`cargo jointlambda`](#cargo-jointlambda),
and [the worker binary](#the-worker-binary). In your package, run the CLI as `cargo run -- COMMAND`.
";

/// A flag that so many commands have with the same text is described only once.
const SHARED_FROM: usize = 5;

#[test]
fn the_reference_of_commands_is_their_help() {
    let cli = Path::new(env!("CARGO_BIN_EXE_guide-orders"));
    let tool = cli.with_file_name("cargo-jointlambda");
    let worker = Path::new(env!("CARGO_BIN_EXE_guide-orders-server"));
    assert!(tool.is_file(), "add `--test package`, which builds the tool");

    let programs = [
        ("The CLI", Program { binary: cli, name: "orders", first_words: &[] }),
        ("`cargo jointlambda`", Program { binary: &tool, name: "cargo", first_words: &["jointlambda"] }),
        ("The worker binary", Program { binary: worker, name: "orders-server", first_words: &[] }),
    ];
    let sections = programs.map(|(heading, program)| format!("\n## {heading}\n\n{}", program.markdown()));
    assert_page(
        "commands.md",
        "the `--help` of the programs",
        &(INTRODUCTION.to_owned() + &sections.concat()),
    );
}

struct Program<'p> {
    binary: &'p Path,
    name: &'p str,
    first_words: &'p [&'p str],
}

impl Program<'_> {
    fn markdown(&self) -> String {
        let all = self.helps(&[]);
        let mut counts = BTreeMap::<&Entry, usize>::new();
        for entry in all.iter().flat_map(|help| &help.entries) {
            *counts.entry(entry).or_default() += 1;
        }

        // If two texts of one flag are frequent, a command's list of shared flags would not say which one it has.
        let mut frequent = Vec::from_iter(counts.into_iter().filter(|(_, count)| *count >= SHARED_FROM));
        frequent.sort_by_key(|(entry, count)| (&entry.label, usize::MAX - count));
        frequent.dedup_by_key(|(entry, _)| entry.label.clone());
        let shared = Vec::from_iter(frequent.into_iter().map(|(entry, _)| entry));

        let mut text = all[0].markdown(&shared);
        if !shared.is_empty() {
            text += "### Shared flags\n\n";
            text.extend(shared.iter().map(|entry| entry.markdown()));
            text.push('\n');
        }
        for help in &all[1..] {
            _ = write!(text, "### `{}`\n\n{}", help.words.join(" "), help.markdown(&shared));
        }
        text.trim_end().to_owned() + "\n"
    }

    /// The help of a command, and then those of its subcommands.
    fn helps(&self, words: &[String]) -> Vec<Help> {
        let mut command = process::Command::new(self.binary);
        command.arg0(self.name).args(self.first_words).args(words).arg("--help").env_clear();
        let output = command.output().expect("it starts");
        assert!(output.status.success(), "{command:?}: {output:?}");

        let help = Help::parse(words, str::from_utf8(&output.stdout).expect("it is text"));
        let inner =
            help.commands.iter().flat_map(|name| self.helps(&[words, std::slice::from_ref(name)].concat()));
        let inner = Vec::from_iter(inner);
        [help].into_iter().chain(inner).collect()
    }
}

#[derive(Default)]
struct Help {
    words: Vec<String>,
    /// The paragraphs up to the line of usage, and those after the flags, in Markdown.
    before: String,
    after: String,
    commands: Vec<String>,
    entries: Vec<Entry>,
}

impl Help {
    fn parse(words: &[String], text: &str) -> Self {
        let mut help = Help { words: words.to_vec(), ..Help::default() };
        let mut has_usage = false;

        for block in blocks(text) {
            let (first, rest) = block.split_once('\n').unwrap_or((&block, ""));
            let is_list = has_usage && first.ends_with(':') && !first.contains('.') && rest.starts_with(' ');
            let is_code = ["Example:", "Examples:", "Exit codes:"].contains(&first);

            if first.starts_with("Usage:") {
                has_usage = true;
                _ = write!(help.before, "```text\n{}\n```\n\n", block.trim_end());
            } else if is_list && !is_code && rest.trim_start().starts_with(['-', '<', '[']) {
                help.entries.extend(Entry::parse_all(rest));
            } else if is_list && !is_code {
                let names = rest.lines().filter_map(|line| line.split_whitespace().next());
                help.commands.extend(names.filter(|name| *name != "help").map(str::to_owned));
                _ = write!(help.before, "```text\n{}\n```\n\n", block.trim_end());
            } else {
                let prose = if has_usage { &mut help.after } else { &mut help.before };
                match rest.starts_with(' ') {
                    true => _ = write!(prose, "```text\n{}\n```\n\n", block.trim_end()),
                    false => _ = write!(prose, "{}\n\n", block.trim_end()),
                }
            }
        }
        help
    }

    fn markdown(&self, shared: &[&Entry]) -> String {
        let (common, own): (Vec<_>, Vec<_>) = self.entries.iter().partition(|entry| shared.contains(entry));
        let mut list = String::from_iter(own.iter().map(|entry| entry.markdown()));

        if !common.is_empty() {
            let labels = Vec::from_iter(common.iter().map(|entry| format!("`{}`", entry.label)));
            _ = writeln!(list, "- Shared: {}", labels.join(", "));
        }
        format!("{}{list}{}{}", self.before, if list.is_empty() { "" } else { "\n" }, self.after)
    }
}

/// Splits a help before each unindented line that follows an empty line.
fn blocks(text: &str) -> Vec<String> {
    let mut all = Vec::<String>::new();
    let mut is_after_gap = true;

    for line in text.lines().map(str::trim_end) {
        if is_after_gap && line.starts_with(|first| first != ' ') {
            all.push(String::new());
        }
        _ = writeln!(all.last_mut().expect("a help begins with text"), "{line}");
        is_after_gap = line.is_empty();
    }
    all
}

/// A flag or an argument.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    label: String,
    lines: Vec<String>,
}

impl Entry {
    fn parse_all(list: &str) -> Vec<Entry> {
        let mut all = Vec::<Entry>::new();

        for line in list.lines().filter(|line| !line.is_empty()) {
            // clap indents a flag by up to six spaces, and the lines of its text by more.
            if line.starts_with("       ") {
                all.last_mut().expect("a text follows its flag").lines.push(one_line(line));
            } else {
                let (label, text) = line.trim().split_once("  ").unwrap_or((line.trim(), ""));
                all.push(Entry {
                    label: label.to_owned(),
                    lines: Vec::from_iter((!text.is_empty()).then(|| one_line(text))),
                });
            }
        }

        all.retain(|entry| !entry.label.ends_with("--help") && !entry.label.ends_with("--version"));
        all
    }

    fn markdown(&self) -> String {
        let mut text = format!("- `{}`:", self.label);
        let mut lines = self.lines.iter().peekable();

        while let Some(line) = lines.next() {
            let is_value = line.starts_with("- ");
            // clap drops the full stop of a single paragraph.
            let is_open = !is_value && !line.ends_with(['.', ':', ']']) && lines.peek().is_some();
            _ = write!(
                text,
                "{}{line}{}",
                if is_value { "\n  " } else { " " },
                if is_open { "." } else { "" }
            );
        }
        text + "\n"
    }
}
