//! Tells the user what a release will change, and what it has left.

use std::collections::{BTreeMap, BTreeSet};

use jointlambda_settings::description::Loss;
use serde_json::{Value, json};

use super::{args::DeployArgs, deploy::IDLE_DAYS, report};
use crate::{
    deployment::{Deployment, Generations, Module, Status, Version},
    package::{
        described::{Entrance, short},
        platform::Provider,
        program::{Part, Programs},
    },
    release::{
        needs::Need,
        procedure::Release,
        target::{Action, Plans},
    },
    render::terraform::entrance::PUBLIC_URLS,
    terminal::{print, say},
    trouble::Trouble,
};

/// What an idle sweeper and an idle queue cost in a month, in US dollars. The method is in
/// `docs/reference/benchmarks.md#what-does-an-idle-deployment-cost`.
const SWEEPER_ON_AWS: f64 = 0.20;
const SWEEPER_ON_ALIYUN: f64 = 1.02;
const QUEUE_ON_AWS: f64 = 0.26;
/// The monthly price of a KMS key. Source: <https://aws.amazon.com/kms/pricing/>.
const KEY_ON_AWS: f64 = 1.0;

/// What the plan of a release has said.
pub(super) struct Summary {
    pub(super) has_changes: bool,
    /// All advice that holds, also what an earlier release has shown already.
    pub(super) advice: Vec<String>,
    /// The notes among that advice, and those about this release.
    notes: Vec<String>,
}

impl Summary {
    /// Shows the plan: first what changes, and then the advice that the last release has not shown.
    pub(super) fn show(release: &mut Release<'_>, programs: &Programs, mut notes: Vec<String>) -> Self {
        notes.append(&mut release.notes);
        let (deployment, prunable) = (&release.record.deployment, release.prunable());

        say("\nThe plan:");
        headlines(release, programs, &prunable).iter().for_each(|line| say(&format!("  {line}")));
        show_changes(&release.plans, release.serving(), deployment);
        release.pushes.iter().for_each(|command| say(&format!("Before you apply: {command}")));

        if release.serving().live().next().is_none() {
            say(&format!("\n{}", report::deployed_text(&report::deployed(programs, None), programs)));
            say(&format!(
                "Idle, the deployment costs an estimated ${:.2} a month, without alarms and storage.",
                idle_usd(deployment) + keys_usd(deployment, programs)
            ));
        }

        let mut lasting = Vec::new();
        for note in programs.notes.iter().chain(&release.advice) {
            if !lasting.contains(note) {
                lasting.push(note.clone());
            }
        }
        let advice = Vec::from_iter(
            programs.each().filter_map(outages).chain(lasting.iter().map(|note| format!("note: {note}"))),
        );
        advice.iter().filter(|lines| !release.record.advice.contains(*lines)).for_each(|lines| say(lines));
        notes.iter().for_each(|note| say(&format!("note: {note}")));

        let has_changes =
            !prunable.is_empty() || release.plans.values().flatten().any(|change| !change.is_guard());
        Summary { has_changes, advice, notes: [lasting, notes].concat() }
    }

    /// Prints the result on stdout.
    pub(super) fn print_result(
        &self,
        release: &Release<'_>,
        programs: &Programs,
        args: &DeployArgs,
    ) -> Result<(), Trouble> {
        let start = start_command(programs, "clouds") + &args.deployment.settings.flags();
        if args.apply.json {
            return print(&format!("{:#}\n", self.json(release, programs, args.apply.dry_run, start)));
        }
        if args.apply.dry_run {
            return print("Nothing was changed.\n");
        }

        let mut lines = vec!["Deployed.".to_owned()];
        lines.extend(urls(release).map(|(what, url)| format!("{what}: {url}")));
        lines.extend(release.pruned.iter().map(|id| format!("version {} was pruned", short(id))));
        lines.extend(
            release
                .needs
                .iter()
                .filter_map(|(id, need)| Some(format!("version {} stays: {}", short(id), need.as_ref()?))),
        );

        let unused =
            Vec::from_iter(release.needs.iter().filter(|(_, need)| need.is_none()).map(|(id, _)| short(id)));
        if !unused.is_empty() {
            lines.push(format!(
                "kept for clients and for a rollback, until unused for {IDLE_DAYS} days: version {}",
                unused.join(", ")
            ));
        }
        for cloud in release.record.deployment.behind.keys() {
            lines.push(format!(
                "{cloud} gets no new work: when it is back, run `cargo jointlambda deploy` again"
            ));
        }

        lines.extend(release.notes.iter().map(|note| format!("note: {note}")));
        lines.push(format!("next: {start}"));
        print(&(lines.join("\n") + "\n"))
    }

    fn json(&self, release: &Release<'_>, programs: &Programs, is_dry_run: bool, start: String) -> Value {
        let losses = programs.each().flat_map(|Part { described, .. }| {
            described.losses.iter().map(|Loss { cloud, effect, remedy }| {
                let workflow = &described.definition.name;
                json!({ "workflow": workflow, "cloud": cloud, "runs_continue": remedy.is_none(), "effect": effect, "remedy": remedy })
            })
        });
        let earlier = release.needs.iter();
        let earlier = earlier.map(
            |(id, need)| json!({ "deployment": id, "needed_because": need.as_ref().map(Need::to_string) }),
        );

        let mut report = report::deployed(programs, None);
        report["losses"] = losses.collect();
        report["dry_run"] = is_dry_run.into();
        report["changes"] = json!(release.plans);
        report["idle_usd_per_month"] = idle_usd(&release.record.deployment).into();
        report["urls"] = json!({ "http": release.urls("http"), "signals": release.urls(PUBLIC_URLS) });
        report["earlier"] = earlier.collect();
        report["pruned"] = release.pruned.iter().map(|id| short(id)).collect();
        report["notes"] = json!([&self.notes[..], &release.notes].concat());
        report["next"] = json!(if is_dry_run { release.pushes.clone() } else { vec![start] });
        report
    }
}

/// The URLs of the entry points, each with what it is for.
pub(super) fn urls(release: &Release<'_>) -> impl Iterator<Item = (String, String)> {
    [("HTTP API", "http"), ("signals", PUBLIC_URLS)].into_iter().flat_map(|(what, output)| {
        let urls = release.urls(output).into_iter();
        urls.map(move |(workflow, url)| {
            (format!("{what} of {workflow}"), url.as_str().unwrap_or_default().to_owned())
        })
    })
}

/// Counts the changes on each provider, and names all that is destroyed on the way from one deployment to the `next`.
pub(super) fn show_changes(plans: &Plans, serving: &Deployment, next: &Deployment) {
    for (&provider, changes) in plans {
        let mut counts = BTreeMap::<Action, usize>::new();
        let mut destroyed = BTreeSet::new();

        for change in changes.iter().filter(|change| !change.is_guard()) {
            *counts.entry(change.action).or_default() += 1;
            if change.deletes() {
                let whole =
                    change.module.as_ref().and_then(|module| removed(provider, module, serving, next));
                let verb = if change.action == Action::Replace { "replaces" } else { "destroys" };
                destroyed.insert(format!("  {verb} {}", whole.unwrap_or_else(|| change.address.clone())));
            }
        }

        let counts: Vec<_> =
            counts.iter().map(|(action, count)| format!("{count} to {}", action.word())).collect();
        let counts = if counts.is_empty() { "no changes".to_owned() } else { counts.join(", ") };
        say(&format!("Resources on {}: {counts}", provider.name()));
        destroyed.iter().for_each(|line| say(line));
    }
}

/// What a module is, if it leaves the deployment as a whole.
fn removed(provider: Provider, module: &Module, serving: &Deployment, next: &Deployment) -> Option<String> {
    let (before, after) = (serving.roots.get(&provider)?, next.roots.get(&provider));

    match module {
        Module::Store(_) if after.is_none_or(|root| !root.stores.contains_key(module)) => {
            let store = before.stores.get(module)?;
            Some(format!(
                "the table `{}` and the bucket `{}` in {}, with all runs",
                store.table(),
                store.bucket(),
                store.region
            ))
        }
        Module::Residents(region) if after.is_none_or(|root| !root.residents.contains_key(module)) => {
            Some(format!(
                "the bucket `{}` in {region}, with all residents",
                before.residents.get(module)?.bucket()
            ))
        }
        Module::Functions { version, region } if next.live().all(|live| live.short() != version) => {
            let what = if serving.live().any(|live| live.short() == version) { "functions" } else { "rest" };
            Some(format!("the {what} of version {version} in {region}"))
        }
        Module::EntryPoint(kind, _) if after.is_none_or(|root| !root.entry_points.contains_key(module)) => {
            let what = match kind {
                Entrance::Http => "the URL of the HTTP API",
                Entrance::Events => "the queue and the triggers for the events",
                Entrance::Signals => "the URL for the signals",
            };
            Some(format!("{what} of `{}`", before.entry_points.get(module)?.workflow))
        }
        Module::Identity if after.is_none() => {
            Some(format!("the user `{}` and its key", serving.user.as_ref()?))
        }
        _ => None,
    }
}

/// What the release does to the workflows.
fn headlines(release: &Release<'_>, programs: &Programs, prunable: &BTreeSet<String>) -> Vec<String> {
    let (serving, next) = (release.serving(), &release.record.deployment);
    let mut lines = Vec::from_iter(programs.each().map(|part| {
        let version = &next.versions[part.described.deployment()];
        format!("{}: {}", part.described.definition.name, change_of(version, serving))
    }));

    let names = Vec::from_iter(programs.each().map(|part| &part.described.definition.name));
    let current = serving.live().filter(|version| version.status == Status::Current);
    let gone = current.filter_map(|version| version.name.as_ref()).filter(|name| !names.contains(name));
    lines.extend(gone.map(|name| format!("{name}: is no longer in the source, and its open runs finish")));

    let in_service =
        release.lost_schedules().into_iter().filter(|(version, _)| version.status == Status::Current);
    lines.extend(in_service.map(|(_, workflow)| format!("{workflow}: its schedule is turned off")));

    let retired = |deployment: &Deployment| deployment.keys.generations()?.retired;
    if next.keys.generations().is_some_and(Generations::is_replacing) {
        lines.push("the keys between the clouds are replaced".to_owned());
    } else if retired(serving).is_some() && retired(next).is_none() {
        lines.push("the keys between the clouds that no function holds are deleted".to_owned());
    }
    lines.extend(next.behind.keys().map(|cloud| match release.is_lost(cloud) {
        true => format!("{cloud} is left out, and gets no new work until a later release has caught it up"),
        false => format!("{cloud} is caught up, and gets work again"),
    }));
    lines.extend(
        prunable.iter().map(|id| format!("version {} is pruned, unless something needs it", short(id))),
    );
    lines
}

fn change_of(version: &Version, serving: &Deployment) -> String {
    let own = version.short();
    let is_replaced =
        |other: &&Version| other.status == Status::Current && other.workflow() == version.workflow();

    match serving.live().find(is_replaced) {
        None => format!("version {own} is new"),
        Some(current) if current.id != version.id => format!("version {own} replaces {}", current.short()),
        Some(current)
            if current.functions.iter().zip(&version.functions).any(|(old, new)| old.zip != new.zip) =>
        {
            format!("version {own} gets new code, which its open runs use too")
        }
        Some(_) => format!("version {own} keeps its code"),
    }
}

/// What the loss of each cloud does to the runs of a workflow.
fn outages(Part { described, .. }: Part<'_>) -> Option<String> {
    let mut lines = format!("In an outage of a whole cloud, for {}:", described.definition.name);
    for Loss { effect, remedy, .. } in &described.losses {
        lines += &format!("\n  {effect}");
        lines.extend(remedy.iter().map(|remedy| format!("\n    → {remedy}")));
    }
    (!described.losses.is_empty()).then_some(lines)
}

/// The monthly cost of the sweepers and the queues of all versions.
fn idle_usd(deployment: &Deployment) -> f64 {
    let of_versions =
        deployment.live().flat_map(|version| &version.functions).map(|functions| match functions.provider {
            Provider::AWS => SWEEPER_ON_AWS + functions.queues as f64 * QUEUE_ON_AWS,
            _ => SWEEPER_ON_ALIYUN,
        });

    let queues =
        deployment.entry_points(Entrance::Events).filter_map(|(_, entry_point)| entry_point.queue.as_ref());
    of_versions.sum::<f64>()
        + queues.filter(|queue| queue.provider == Provider::AWS).count() as f64 * QUEUE_ON_AWS
}

/// The monthly cost of the KMS keys of the functions and of the state bucket.
fn keys_usd(deployment: &Deployment, programs: &Programs) -> f64 {
    let state = programs.workflows[0].settings.state_bucket().filter(|state| state.provider == Provider::AWS);
    (deployment.regions_with_key(Provider::AWS).len() + state.iter().len()) as f64 * KEY_ON_AWS
}

/// The command that starts a run on a target.
pub(super) fn start_command(programs: &Programs, target: &str) -> String {
    let project = &programs.project;
    let mut features: Vec<_> = project.programs.iter().flat_map(|program| program.features.clone()).collect();
    features.retain(|feature| !project.defaults.contains(feature));
    features.sort();
    features.dedup();

    let features =
        if features.is_empty() { String::new() } else { format!(" --features {}", features.join(",")) };
    let operands = match programs.described().map(|one| (&one.app, one.has_input)) {
        Some((Some(app), _)) if !app.workflows.contains(&app.name) => " WORKFLOW",
        Some((None, true)) => " --input JSON",
        _ => "",
    };
    format!("cargo run{features} -- run{operands} --target {target}")
}
