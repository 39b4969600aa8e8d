//! The outcomes of the checks: printed as they come, and written without secrets at the end.

use std::{cell::RefCell, env, fmt::Write as _, fs, path::Path};

use jointlambda_deploy::account::Outcome;
use serde_json::{Value, json};

use crate::{cloud::Cloud, say};

/// The longest observation, in characters.
const LONGEST: usize = 2_000;
/// Shorter values are no secrets, and hiding them would garble words.
const SHORTEST_SECRET: usize = 8;

pub(crate) struct Report {
    clouds: String,
    lines: RefCell<Vec<Line>>,
    hidden: RefCell<Vec<String>>,
    latencies: RefCell<Option<Value>>,
}

struct Line {
    status: &'static str,
    cloud: &'static str,
    check: String,
    observed: String,
}

const FAILED: &str = "FAILED";

impl Report {
    pub(crate) fn new(clouds: &[Cloud]) -> Self {
        let clouds: Vec<_> =
            clouds.iter().map(|cloud| format!("{} {}", cloud.name(), cloud.def.cloud.region)).collect();
        let hidden =
            RefCell::new(env::var("HOME").into_iter().filter(|home| home.len() >= SHORTEST_SECRET).collect());
        Report {
            clouds: clouds.join(" and "),
            lines: RefCell::default(),
            hidden,
            latencies: RefCell::default(),
        }
    }

    /// From now on, replaces this text wherever a service or Terraform repeats it.
    pub(crate) fn hide(&self, private: String) {
        self.hidden.borrow_mut().extend(Some(private).filter(|private| private.len() >= SHORTEST_SECRET));
    }

    pub(crate) fn add(&self, cloud: &'static str, check: &str, outcome: Outcome) {
        let (status, observed) = match outcome {
            Outcome::Passed(observed) => ("passed", observed),
            Outcome::Noted(observed) => ("note", observed),
            Outcome::Failed(observed) => (FAILED, observed),
            Outcome::NotChecked(why) => ("not checked", why),
        };
        let observed =
            self.hidden.borrow().iter().fold(observed, |text, private| text.replace(private, "***"));
        let observed: String =
            observed.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(LONGEST).collect();
        say(&format!(
            "{status:<12}{cloud:<15}{check}{}{observed}",
            if observed.is_empty() { "" } else { ": " }
        ));
        self.lines.borrow_mut().push(Line { status, cloud, check: check.to_owned(), observed });
    }

    /// Sets the figures for `plan --given`.
    pub(crate) fn set_latencies(&self, latencies: Value) {
        self.latencies.replace(Some(latencies));
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.lines.borrow().iter().any(|line| line.status == FAILED)
    }

    /// Writes the files, and prints a summary.
    pub(crate) fn write(&self, out: &Path) -> Result<(), String> {
        let write = |name: &str, text: String| {
            let path = out.join(name);
            fs::write(&path, text).map_err(|error| format!("failed to write {}: {error}", path.display()))?;
            say(&format!("wrote {}", path.display()));
            Ok::<_, String>(())
        };
        let mut lines = self.lines.borrow_mut();
        lines.sort_by_key(|line| (line.status != FAILED, line.cloud));
        let count = |status| lines.iter().filter(|line| line.status == status).count();
        let summary = format!(
            "{} passed, {} failed, {} noted, {} not checked",
            count("passed"),
            count(FAILED),
            count("note"),
            count("not checked")
        );
        let mut text = format!(
            "# jointlambda {} on {}\n\nFrom {} on {}: {summary}.\n\n| outcome | cloud | check | observed |\n|---|---|---|---|\n",
            env!("CARGO_PKG_VERSION"),
            self.clouds,
            env::consts::OS,
            env::consts::ARCH
        );
        for Line { status, cloud, check, observed } in lines.iter() {
            let observed = jointlambda_text::visible(observed).replace('|', "\\|").replace('<', "&lt;");
            _ = writeln!(text, "| {status} | {cloud} | {check} | {observed} |");
        }
        say(&format!("\n{summary}"));
        write("report.md", text)?;
        self.latencies
            .take()
            .map_or(Ok(()), |all| write("latencies.json", format!("{:#}\n", json!({ "latencies": all }))))
    }
}
