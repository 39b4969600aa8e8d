//! Tells the user what a release will change, and what it has left.

use std::{collections::BTreeMap, path::Path};

use jointlambda_settings::description::Loss;
use serde_json::{Map, Value, json};

use super::{roots::Plans, say, versions::Earlier};
use crate::{
    args::ApplyArgs, build::modules::module_in, platform::Provider, program::Programs, report,
    terraform::guards, trouble::Trouble,
};

/// What an idle sweeper and an idle queue cost in a month, in US dollars. The guide's page on deployment has the method.
const SWEEPER_ON_AWS: f64 = 0.20;
const SWEEPER_ON_ALIYUN: f64 = 0.16;
const QUEUE_ON_AWS: f64 = 0.26;

pub(super) struct Summary {
    /// The functions and the stores, as `build --json` reports them.
    report: Value,
    table: String,
    idle_usd: f64,
    /// What the loss of each cloud does, with the name of the workflow.
    losses: Vec<(String, Loss)>,
    pushes: Vec<String>,
    pub(super) plans: Plans,
    pub(super) earlier: Vec<Earlier>,
    pub(super) pruned: Vec<String>,
    /// The URLs of the HTTP API and for signals, each by workflow.
    pub(super) http_urls: Map<String, Value>,
    pub(super) signal_urls: Map<String, Value>,
    /// The command that starts a run.
    start: String,
}

impl Summary {
    pub(super) fn new(
        programs: &Programs,
        out: &Path,
        plans: Plans,
        earlier: Vec<Earlier>,
        pushes: Vec<String>,
    ) -> Self {
        let report = report::deployed(programs, None);

        Summary {
            table: report::deployed_text(&report, programs),
            idle_usd: plans.keys().map(|&provider| idle_usd(provider, &out.join(provider.id()))).sum(),
            losses: losses(programs),
            start: start_command(programs, "clouds"),
            report,
            pushes,
            plans,
            earlier,
            pruned: Vec::new(),
            http_urls: Map::new(),
            signal_urls: Map::new(),
        }
    }

    pub(super) fn has_changes(&self) -> bool {
        self.plans.values().flatten().any(|change| !change.is_guard())
    }

    pub(super) fn show_plan(&self) {
        say(&format!("\n{}", self.table));
        show_changes(&self.plans);
        say(&format!(
            "Idle, the deployment costs an estimated ${:.2} a month, without alarms and storage.",
            self.idle_usd
        ));
        self.show_losses();
        self.pushes.iter().for_each(|command| say(&format!("Before you apply: {command}")));
    }

    fn show_losses(&self) {
        for of_workflow in self.losses.chunk_by(|(one, _), (other, _)| one == other) {
            say(&format!("In an outage of a whole cloud, for {}:", of_workflow[0].0));

            for (_, Loss { effect, remedy, .. }) in of_workflow {
                say(&format!("  {effect}"));
                remedy.iter().for_each(|remedy| say(&format!("    → {remedy}")));
            }
        }
    }

    /// Prints the result on stdout. The user has seen the `earlier_notes` with the plan.
    pub(super) fn print_result(
        &self,
        args: &ApplyArgs,
        stage: Option<&str>,
        earlier_notes: &[String],
        notes: &[String],
    ) -> Result<(), Trouble> {
        let start = self.start.clone() + &stage.map(|stage| format!(" --stage {stage}")).unwrap_or_default();

        if args.json {
            let version =
                |version: &Earlier| json!({ "deployment": version.id, "needed_because": version.need() });
            let loss = |(workflow, Loss { cloud, effect, remedy }): &(String, Loss)| json!({ "workflow": workflow, "cloud": cloud, "runs_continue": remedy.is_none(), "effect": effect, "remedy": remedy });

            let mut report = self.report.clone();
            report["losses"] = self.losses.iter().map(loss).collect();
            report["dry_run"] = args.dry_run.into();
            report["changes"] = json!(self.plans);
            report["idle_usd_per_month"] = self.idle_usd.into();
            report["urls"] = json!({ "http": self.http_urls, "signals": self.signal_urls });
            report["earlier"] = self.earlier.iter().map(version).collect();
            report["pruned"] = json!(self.pruned);
            report["notes"] = json!([earlier_notes, notes].concat());
            report["next"] = json!(if args.dry_run { self.pushes.clone() } else { vec![start] });
            return crate::print(&format!("{report:#}\n"));
        }

        let mut lines = vec![if args.dry_run { "Nothing was changed." } else { "Deployed." }.to_owned()];
        for (what, urls) in [("HTTP API", &self.http_urls), ("signals", &self.signal_urls)] {
            lines.extend(urls.iter().map(|(workflow, url)| {
                format!("{what} of {workflow}: {}", url.as_str().unwrap_or_default())
            }));
        }

        lines.extend(self.pruned.iter().map(|version| format!("version {version} was pruned")));
        lines.extend(self.earlier.iter().map(|version| match version.need() {
            Some(need) => format!("version {} stays: {need}", version.short()),
            None => format!(
                "version {} looks unused: `cargo jointlambda deploy --prune` removes it",
                version.short()
            ),
        }));

        lines.extend(notes.iter().map(|note| format!("note: {note}")));
        lines.extend((!args.dry_run).then(|| format!("next: {start}")));
        crate::print(&(lines.join("\n") + "\n"))
    }
}

/// What the loss of each cloud does to each workflow. The binaries of all providers say the same.
fn losses(programs: &Programs) -> Vec<(String, Loss)> {
    let described = programs.workflows.iter().filter_map(|workflow| workflow.described.first());
    described
        .flat_map(|one| one.losses.iter().map(|loss| (one.definition.name.clone(), loss.clone())))
        .collect()
}

/// Counts the changes on each provider, and lists the deletions.
pub(super) fn show_changes(plans: &Plans) {
    for (provider, changes) in plans {
        let mut counts = BTreeMap::<&str, usize>::new();
        let mut deleted = BTreeMap::<&str, usize>::new();

        for change in changes.iter().filter(|change| !change.is_guard()) {
            *counts.entry(&change.action).or_default() += 1;
            if change.deletes() {
                *deleted
                    .entry(if change.module.is_empty() { &change.address } else { &change.module })
                    .or_default() += 1;
            }
        }

        let counts: Vec<_> = counts.iter().map(|(action, count)| format!("{count} to {action}")).collect();
        let counts = if counts.is_empty() { "no changes".to_owned() } else { counts.join(", ") };
        say(&format!("Resources on {}: {counts}", provider.name()));
        deleted.iter().for_each(|(place, count)| say(&format!("  {count} to delete or replace in {place}")));
    }
}

/// The monthly cost of the sweepers and the queues of all versions in a root.
fn idle_usd(provider: Provider, root: &Path) -> f64 {
    let document = module_in(root);

    let of_module = |name: &String| {
        let source = document["module"][name]["source"].as_str().unwrap_or_default();
        let resources = module_in(&root.join(source))["resource"].take();

        let queues = resources["aws_lambda_event_source_mapping"].as_object().map_or(0, Map::len);
        let sweeper = match provider {
            Provider::AWS => resources["aws_lambda_function"].get("sweeper").map(|_| SWEEPER_ON_AWS),
            _ => resources["alicloud_fcv3_function"].get("sweeper").map(|_| SWEEPER_ON_ALIYUN),
        };
        sweeper.unwrap_or(0.0) + queues as f64 * QUEUE_ON_AWS
    };
    guards::modules(&document, "").iter().map(of_module).sum()
}

/// The command that starts a run on a target.
pub(crate) fn start_command(programs: &Programs, target: &str) -> String {
    let project = &programs.project;
    let mut features: Vec<_> = project.programs.iter().flat_map(|program| program.features.clone()).collect();
    features.retain(|feature| !project.defaults.contains(feature));
    features.sort();
    features.dedup();

    let features =
        if features.is_empty() { String::new() } else { format!(" --features {}", features.join(",")) };
    let is_app = programs
        .described()
        .and_then(|one| one.app.as_ref())
        .is_some_and(|app| !app.workflows.contains(&app.name));
    format!("cargo run{features} -- run{} --target {target}", if is_app { " WORKFLOW" } else { "" })
}
