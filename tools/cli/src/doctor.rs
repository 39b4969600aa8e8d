//! `doctor`: finds problems of a deployment or a store, and says how to fix them. It changes no run.

mod scans;

use std::{collections::BTreeSet, process::ExitCode, time::Duration};

use clap::{Args, Command};
use serde::Serialize;

use self::scans::Scans;
use super::{
    Cli,
    exit::{FAILED, Trouble, one_line},
    figures,
    help::Details as _,
    json,
    list::now,
    place::{At, Use},
    print,
    run::runtime,
};
use jointlambda_runtime::{
    ClocksApart, LimitReport, ValuesOf,
    client::{CleanupTrouble, Client, Keys, MAX_LISTED, RunError, RunReport, StoreProbe, Survey},
    definition::{
        Definition,
        losses::{Loss, Stores, losses},
    },
    error::{StoreError, chain},
    id::DeploymentId,
};

/// Of how many open runs the steps are read.
const MOST_RUNS: usize = 100;
/// How many runs are listed by name.
const MOST_NAMED: usize = 5;
/// How many kept events are counted.
const MOST_KEPT: usize = 100;
/// Sweeps run every minute. After this long without one, the sweeper is considered dead.
const UNSWEPT: Duration = Duration::from_secs(5 * 60);
/// Smaller differences of clocks are not reported, in milliseconds.
pub(super) const CLOCK_OFF_MS: u64 = 10_000;

const ONCE_READABLE: &str = "run `doctor` again once they can be read";
const WAIT_FOR_STORE: &str = "try again; functions continue by themselves once it responds";

/// `doctor`.
#[derive(Debug, Args)]
pub(super) struct DoctorArgs {
    #[command(flatten)]
    at: At,
    /// Also scan the whole table for runs of other versions that are open or can be redriven
    #[arg(long)]
    all: bool,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

const DETAILS: &str = "\
The command exits with 2 if it finds a problem.

With a quorum, it tries each store from your machine and from each cloud. It also checks the identity rows,
the stores' clocks, that the stores delete expired rows, and that PostgreSQL has `fsync` on.";

/// The command; `name` is that of the program.
pub(super) fn command(name: &str) -> Command {
    DoctorArgs::augment_args(Command::new("doctor"))
        .about("Check a deployment or a store, and suggest fixes")
        .details(DETAILS)
        .after_help(format!(
            "Examples:\n  {name} doctor --store runs\n  {name} doctor --store runs --all --json"
        ))
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Finding {
    /// Set in an application, if the finding is about one workflow.
    #[serde(skip_serializing_if = "Option::is_none")]
    workflow: Option<&'static str>,
    about: About,
    level: Level,
    text: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    todo: Option<String>,
    /// The cloud or the store that this finding reports as down.
    #[serde(skip)]
    outage_of: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum About {
    Settings,
    Rights,
    Stores,
    Secrets,
    Clocks,
    Sweepers,
    Runs,
    Versions,
    Failover,
    Python,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Level {
    /// Everything is right.
    Good,
    /// This may be on purpose.
    Note,
    Problem,
}

impl Finding {
    pub(super) fn good(about: About, text: impl Into<String>) -> Self {
        Finding { workflow: None, about, level: Level::Good, text: text.into(), todo: None, outage_of: None }
    }

    pub(super) fn note(about: About, text: impl Into<String>, todo: impl Into<String>) -> Self {
        Finding { level: Level::Note, todo: Some(todo.into()), ..Finding::good(about, text) }
    }

    pub(super) fn problem(about: About, text: impl Into<String>, todo: impl Into<String>) -> Self {
        Finding { level: Level::Problem, ..Finding::note(about, text, todo) }
    }

    /// Marks the report that a cloud is down. It comes once for all workflows, and replaces the findings that follow from it.
    pub(super) fn into_outage_of(self, cloud: &str) -> Self {
        Finding { outage_of: Some(cloud.to_owned()), ..self }
    }

    /// The text, if this finding is a problem.
    #[cfg(feature = "deployed")]
    pub(super) fn as_problem(&self) -> Option<&str> {
        (self.level == Level::Problem).then_some(&self.text)
    }
}

/// The facts that a client has gathered.
struct Seen {
    answers: Vec<StoreProbe>,
    /// How many secrets this command knows.
    secrets: usize,
    /// Whether the workers have the first of them, if they say.
    shares_secret: Option<bool>,
    clocks_apart: Option<ClocksApart>,
    unswept_for: Option<Duration>,
    survey: Survey,
    /// The open runs whose steps were read.
    open: Vec<RunReport>,
    /// The open runs of other versions. `None` if the run index showed none, and nobody asked to read all rows.
    of_other_versions: Option<Keys>,
    /// The key of a run that can be redriven, for each other version that has one. Only `--all` looks for these.
    redrivable: Vec<(DeploymentId, String)>,
    /// The names of the files with bad events, or why they cannot be listed.
    kept_events: Result<Vec<String>, String>,
    /// The open runs in the tables of `moved_from`, or why one cannot be read.
    in_old_tables: Result<Keys, String>,
    /// The keys of damaged runs, or their ids if the keys cannot be read.
    damaged: BTreeSet<String>,
    cleanups: CleanupTrouble,
    /// The keys of the series that refuse messages.
    held: Vec<String>,
    limits: Vec<LimitReport>,
    /// Why the facts about sweeps and runs are incomplete.
    incomplete: Option<String>,
}

impl Seen {
    async fn by(
        client: &Client,
        args: &DoctorArgs,
        cli: &Cli,
        scans: Option<&Scans>,
    ) -> Result<Self, RunError> {
        let answers = client.answers().await;
        let home = usize::from(cli.definition().home);
        let mut seen = Seen {
            secrets: client.secrets(),
            shares_secret: None,
            clocks_apart: client.clocks_apart(),
            unswept_for: None,
            open: Vec::new(),
            of_other_versions: None,
            redrivable: Vec::new(),
            kept_events: Ok(Vec::new()),
            in_old_tables: Ok(Keys::default()),
            survey: Survey::default(),
            damaged: BTreeSet::new(),
            cleanups: CleanupTrouble::default(),
            held: Vec::new(),
            limits: Vec::new(),
            incomplete: None,
            answers,
        };
        if seen.answers.get(home).is_some_and(|home| home.table.is_err()) {
            // The other checks need this table.
            return Ok(seen);
        }

        match seen.read_runs(client, cli, scans).await {
            // The caller opens a store again if the process that had it has ended.
            Err(error) if args.at.store.is_some() => return Err(error),
            read => seen.incomplete = read.err().map(|error| one_line(&chain(&error))),
        }
        Ok(seen)
    }

    async fn read_runs(&mut self, client: &Client, cli: &Cli, scans: Option<&Scans>) -> Result<(), RunError> {
        let home = usize::from(cli.definition().home);
        self.shares_secret = client.shares_secret().await?;
        self.unswept_for = client.unswept_for().await?;
        self.cleanups = client.cleanup_trouble().await?;
        self.held = client.held_series().await?;
        self.limits = client.limits().await?;
        if self.answers.get(home).is_some_and(|home| home.objects.is_ok()) {
            self.kept_events = client.kept_events(MOST_KEPT).await.map_err(|fault| chain(&fault));
        }

        self.survey = client.survey().await?;
        self.damaged.extend(self.survey.damaged.iter().cloned());
        self.of_other_versions = Some(self.survey.of_other_versions.clone()).filter(|keys| keys.count > 0);

        for (run, key) in self.survey.suspects.iter().take(MOST_RUNS) {
            match client.inspect(run, ValuesOf::Nothing).await {
                Ok(report) => self.open.push(report),
                // The run is gone by now.
                Err(RunError::NoSuchRun(_)) => {}
                Err(RunError::Fault(fault)) if fault.is_damage() => _ = self.damaged.insert(key.clone()),
                Err(error) => return Err(error),
            }
        }

        if let Some(scans) = scans {
            scans.add_to(self, client, cli).await?;
        }
        self.in_old_tables = client.open_in_old_tables().await.map(Keys::from).map_err(|error| chain(&error));
        Ok(())
    }
}

pub(super) fn doctor(args: &DoctorArgs, all: &[Cli]) -> Result<ExitCode, Trouble> {
    let scans = args.all.then(|| Scans::new(&args.at, all));
    let mut each = Vec::new();
    for cli in args.at.with_runs(all) {
        each.push((cli, examine(args, cli, scans.as_ref())?));
    }
    let findings = merged(&each);
    print(&if args.json {
        #[derive(Serialize)]
        struct Body<'f> {
            findings: &'f [Finding],
        }
        json::document(super::name_of(all), Body { findings: &findings })?
    } else {
        text(&findings)
    })?;
    let is_well = findings.iter().all(|finding| finding.level != Level::Problem);
    Ok(if is_well { ExitCode::SUCCESS } else { ExitCode::from(FAILED) })
}

/// The findings of all workflows. What holds for all of them comes once, and the rest names its workflow.
fn merged(each: &[(&Cli, Vec<Finding>)]) -> Vec<Finding> {
    let is_common = |finding: &Finding| each.iter().all(|(_, own)| own.contains(finding));
    let (mut common, mut own) = (Vec::<Finding>::new(), Vec::new());
    for (cli, findings) in each {
        for finding in findings {
            if finding.outage_of.is_some() {
                let is_known =
                    common.iter().any(|one| one.outage_of == finding.outage_of && one.about == finding.about);
                common.extend((!is_known).then(|| finding.clone()));
                continue;
            }

            let is_of_runs =
                matches!(finding.about, About::Runs | About::Versions) && finding.level != Level::Good;
            let is_one_of_many = cli.app.is_some() || !cli.ancestors.is_empty();
            if is_one_of_many && (is_of_runs || !is_common(finding)) {
                own.push(Finding { workflow: Some(cli.definition().name), ..finding.clone() });
            } else if !common.contains(finding) {
                common.push(finding.clone());
            }
        }
    }
    [common, own].concat()
}

fn examine(args: &DoctorArgs, cli: &Cli, scans: Option<&Scans>) -> Result<Vec<Finding>, Trouble> {
    let ask = async |client: &Client| {
        let refusal = client.check_deadline().await.err();
        Seen::by(client, args, cli, scans)
            .await
            .map(|seen| (seen, client.deadline(), refusal, client.drawn()))
    };
    // The settings say which clouds to ask.
    let seen = runtime()?.block_on(args.at.ask(cli, Use::Look, ask))?;
    let (seen, deadline, refusal, definition) = match seen {
        // The home hangs. Workflows on other clouds are still examined.
        Err(RunError::Fault(jointlambda_runtime::error::Fault::Store(error @ StoreError::Unknown(_)))) => {
            let home = cli.definition().clouds[usize::from(cli.definition().home)].name;
            return Ok(vec![
                Finding::problem(About::Rights, error.to_string(), WAIT_FOR_STORE).into_outage_of(home),
            ]);
        }
        seen => seen.map_err(|error| Trouble::of(&error))?,
    };
    let command = format!("{} KEY{}", cli.command_line("resume"), args.at.words().unwrap_or_default());
    let mut findings = findings(definition, &seen, args.at.store.is_some(), &command, now());
    findings.extend(failover(args, cli)?);
    findings.extend(ambiguous_functions(&args.at, cli));
    #[cfg(feature = "deployed")]
    findings.extend(runtime()?.block_on(crate::quorum::findings(&args.at.deployed, cli))?);
    #[cfg(feature = "deployed")]
    {
        let down = Vec::from_iter(findings.iter().filter_map(|finding| finding.outage_of.clone()));
        findings.extend(runtime()?.block_on(crate::reach::findings(&args.at.deployed, cli, down))?);
    }
    findings.extend(
        refusal
            .map(|refusal| Finding::problem(About::Settings, "every start is refused", refusal.to_string())),
    );
    findings.extend(children_past_deadline(cli, deadline));
    findings.extend(runtime()?.block_on(crate::prerequisites::findings(cli, args.at.runs_here())));
    Ok(findings)
}

/// A note for each `[functions.NAME]` of the settings that fits several functions of the workflow and its descendants.
#[cfg_attr(not(feature = "deployed"), expect(unused_variables, reason = "there is no deployment"))]
fn ambiguous_functions(at: &At, cli: &Cli) -> Vec<Finding> {
    #[cfg(feature = "deployed")]
    let named = at.deployed.file().ok().and_then(|(_, text)| crate::plan::settings_of(cli, &text).ok());
    #[cfg(not(feature = "deployed"))]
    let named = None;
    let Some(file) = named.or_else(|| crate::settings_file::of_workflow(cli).ok()) else { return Vec::new() };

    let family = cli
        .workflow
        .family()
        .into_iter()
        .map(|one| (one.definition.name.to_owned(), one.definition.called()));
    let warnings = file.ambiguous_functions(&family.collect()).into_iter();
    warnings.map(|text| Finding::note(About::Settings, text, "correct the settings")).collect()
}

/// A note for each child that names a longer deadline than this one.
fn children_past_deadline(cli: &Cli, deadline: Duration) -> impl Iterator<Item = Finding> {
    // A cleanup run has a deadline of its own.
    let children = cli.workflow.child_nodes().zip(cli.workflow.children()).map(|(_, child)| child.definition);
    let is_longer = |child: &&Definition| child.deadline_ms.map(Duration::from_millis) > Some(deadline);
    let longer: BTreeSet<_> = children.filter(is_longer).map(|child| child.name).collect();
    longer.into_iter().map(|name| {
        let text =
            format!("`{name}` has a longer deadline than its parent, which counts unless it is detached");
        Finding::note(About::Settings, text, "state a later one for the parent, or none")
    })
}

/// The results of all checks. `is_embedded` says that the runs are in a store, where the command itself
/// sweeps.
fn findings(
    definition: &'static Definition,
    seen: &Seen,
    is_embedded: bool,
    command: &str,
    now: u64,
) -> Vec<Finding> {
    let mut all = vec![Finding::good(About::Settings, "the settings fit the workflow")];
    all.extend(rights(&seen.answers));
    let mut warnings: Vec<_> = seen.answers.iter().flat_map(|answer| &answer.warnings).collect();
    warnings.dedup();
    all.extend(warnings.into_iter().map(|(text, todo)| Finding::note(About::Stores, text, todo)));
    all.extend(clocks(&seen.answers, seen.clocks_apart.as_ref()));

    // Workers cannot report or sweep then, so the other findings would blame them.
    let mut unwritable = Vec::from_iter(seen.answers.iter().filter_map(|answer| answer.unwritable.as_ref()));
    unwritable.dedup();
    if !unwritable.is_empty() {
        let problem = |(why, todo): &(String, String)| {
            Finding::problem(About::Stores, format!("{why}, so no run can continue"), todo)
        };
        all.extend(unwritable.into_iter().map(problem));
        return all;
    }

    // Nothing else was read then.
    let home = usize::from(definition.home);
    if seen.answers.get(home).is_some_and(|home| home.table.is_err()) {
        let text = format!("the runs are not checked, because they are on {}", definition.clouds[home].name);
        all.push(Finding::note(About::Runs, text, ONCE_READABLE));
        return all;
    }
    if let Some(why) = &seen.incomplete {
        let text = format!("the runs cannot be checked: {why}");
        all.push(Finding::problem(About::Runs, text, ONCE_READABLE));
        return all;
    }

    if !is_embedded {
        all.push(secrets(seen, now));
        all.push(match seen.unswept_for.filter(|time| *time > UNSWEPT) {
            Some(time) => Finding::problem(
                About::Sweepers,
                format!("no sweep has come for {}", figures::duration(time)),
                "check that the sweeper's schedule is enabled, and read the sweeper's log",
            ),
            None => Finding::good(About::Sweepers, "nothing waits for a sweep"),
        });
    }
    if !seen.open.is_empty() || seen.of_other_versions.as_ref().is_none_or(|keys| keys.count == 0) {
        all.push(runs(definition, seen, command, now));
    }
    if !seen.damaged.is_empty() {
        let text = format!("these runs are damaged: {}", named(seen.damaged.iter().map(String::as_str)));
        all.push(Finding::problem(About::Runs, text, crate::operate::REMOVE_DAMAGED));
    }
    if !seen.held.is_empty() {
        let text = format!("these series are held: {}", named(seen.held.iter().map(String::as_str)));
        let todo = "`status` says why; `redrive` or `repair` them to keep their state, with `--upgrade` after a release and `--give` for a child that is undone, or `reset` them";
        all.push(Finding::problem(About::Runs, text, todo));
    }
    all.extend(seen.limits.iter().flat_map(|limit| crate::limit::findings(limit, &seen.open, now)));
    all.extend(stranded(&seen.survey.stranded));
    all.extend(unchecked(seen.survey.unchecked));
    all.extend(seen.survey.has_unread_busy_runs.then(unread));
    all.extend(cleanups(&seen.cleanups));
    all.extend(kept_events(&seen.kept_events));

    let old_tables = old_tables(&seen.in_old_tables);
    let is_nothing_else_needed = old_tables.is_none() && seen.redrivable.is_empty();
    all.extend(
        seen.of_other_versions.as_ref().filter(|keys| keys.count > 0 || is_nothing_else_needed).map(versions),
    );
    all.extend(seen.redrivable.iter().map(|(version, key)| redrivable(*version, key)));
    all.extend(old_tables);
    all
}

fn cleanups(CleanupTrouble { failed, stuck }: &CleanupTrouble) -> impl Iterator<Item = Finding> {
    let each = [
        (
            failed,
            "these cleanup runs have failed",
            "`status` says why; fix the cause and `redrive` them, or `cancel` them to give up",
        ),
        (
            stuck,
            "the cleanups of these runs have not started",
            "start a worker of their version, or `resume` them in a store; `cancel --skip-cleanup` gives one up",
        ),
    ];
    each.into_iter().filter(|(keys, ..)| !keys.is_empty()).map(|(keys, what, todo)| {
        Finding::problem(About::Runs, format!("{what}: {}", named(keys.iter().map(String::as_str))), todo)
    })
}

fn rights(answers: &[StoreProbe]) -> Vec<Finding> {
    let mut all = Vec::new();
    for answer in answers {
        if let Err(error) = &answer.table
            && error.is_transient()
        {
            let what = if answer.objects.is_ok() { "table" } else { "table and the bucket" };
            let text =
                format!("the {what} of {} cannot be read: {}", answer.cloud, one_line(&error.to_string()));
            all.push(Finding::problem(About::Rights, text, WAIT_FOR_STORE).into_outage_of(answer.cloud));
            continue;
        }

        for (what, result) in [("table", &answer.table), ("bucket", &answer.objects)] {
            let Err(error) = result else { continue };
            let todo = match error {
                StoreError::Denied(_) => "grant it, or correct the settings",
                _ => WAIT_FOR_STORE,
            };
            let text =
                format!("the {what} of {} cannot be read: {}", answer.cloud, one_line(&error.to_string()));
            all.push(Finding::problem(About::Rights, text, todo));
        }
    }
    if all.is_empty() {
        all.push(Finding::good(About::Rights, "the tables and buckets of all clouds can be read"));
    }
    all
}

/// Checks whether invocations are signed, and whether an old secret can be removed.
fn secrets(seen: &Seen, now: u64) -> Finding {
    let count = match seen.secrets {
        _ if seen.shares_secret == Some(false) => {
            return Finding::problem(
                About::Secrets,
                "this CLI and the workers have different secrets, or only one of them has any",
                "give both the same JOINTLAMBDA_KEYS: workers drop an invocation that is not signed with their secret",
            );
        }
        0 => {
            return Finding::note(
                About::Secrets,
                "without a secret, anyone who may invoke the functions can change runs",
                "make one with `cargo jointlambda key new`; JOINTLAMBDA_KEYS and Terraform's `keys` take it",
            );
        }
        1 if seen.shares_secret.is_some() => return Finding::good(About::Secrets, "invocations are signed"),
        1 => {
            return Finding::good(
                About::Secrets,
                "this CLI signs its invocations; no worker says which secret it has",
            );
        }
        count => count,
    };
    let others = seen.of_other_versions.iter().chain(&seen.in_old_tables).any(|keys| keys.count > 0);
    let own = &seen.survey.own;
    let open = match seen.survey.oldest {
        // The oldest one may not have been read.
        Some(_) if own.is_truncated || own.count > own.some.len() as u64 => {
            format!("{} runs are open", number(own))
        }
        Some(oldest) => {
            let age = Duration::from_millis(now.saturating_sub(oldest));
            format!("the oldest open run began {} ago", figures::duration(age))
        }
        None if others => "runs of other versions are open".to_owned(),
        None => {
            return Finding::note(
                About::Secrets,
                format!("there are {count} secrets, and no open run needs an old one"),
                "once the new one is first on all clouds, apply it alone",
            );
        }
    };
    Finding::note(
        About::Secrets,
        format!("there are {count} secrets, and {open}"),
        "keep an old one until all runs have ended that began before the new one was first on all clouds",
    )
}

fn clocks(answers: &[StoreProbe], apart: Option<&ClocksApart>) -> Vec<Finding> {
    let mut all: Vec<_> = apart
        .map(|apart| {
            let todo = "leave that much time for deadlines; only the providers can fix it";
            Finding::note(About::Clocks, apart.to_string(), todo)
        })
        .into_iter()
        .collect();
    let off = answers.iter().max_by_key(|answer| answer.ahead_ms.unsigned_abs());
    if let Some(off) = off.filter(|answer| answer.ahead_ms.unsigned_abs() > CLOCK_OFF_MS) {
        let by = figures::duration(Duration::from_millis(off.ahead_ms.unsigned_abs()));
        let side = if off.ahead_ms > 0 { "behind" } else { "ahead of" };
        all.push(Finding::problem(
            About::Clocks,
            format!("the clock of this machine is {by} {side} that of {}", off.cloud),
            "set the clock that is wrong, for example with `timedatectl set-ntp true`",
        ));
    }
    if all.is_empty() {
        all.push(Finding::good(About::Clocks, "the clocks agree"));
    }
    all
}

fn runs(definition: &Definition, Seen { open, survey, .. }: &Seen, command: &str, now: u64) -> Finding {
    let still =
        open.iter().filter_map(|run| Some((run, jointlambda_page::stands_still(definition, run, now)?)));
    let still: Vec<_> = still.collect();
    if open.is_empty() {
        return Finding::good(About::Runs, "no run is open");
    }

    let count = |runs: usize| figures::count(runs as u64);
    let is_sample = survey.own.count > MOST_RUNS as u64;
    let sample = format!("the {} oldest busy runs, of {} open ones,", count(open.len()), number(&survey.own));
    if still.is_empty() {
        let text = if is_sample {
            format!("none of {sample} is stalled")
        } else {
            "no open run is stalled".to_owned()
        };
        return Finding::good(About::Runs, text);
    }

    let read = if is_sample { sample } else { figures::runs(open.len()) };
    let longest = still.iter().map(|(_, time)| *time).max().unwrap_or_default();
    let text = format!(
        "{} of {read} {} stalled, for up to {}: {}",
        count(still.len()),
        if still.len() == 1 { "is" } else { "are" },
        figures::duration(longest),
        named(still.iter().map(|(run, _)| &*run.key)),
    );
    let todo = match still
        .iter()
        .all(|(run, _)| run.remedy() == Some(jointlambda_runtime::client::Remedy::Worker))
    {
        true => "start a worker of this version".to_owned(),
        false => format!("a sweep sends what is lost again; `{command}` does so at once"),
    };
    Finding::problem(About::Runs, text, todo)
}

fn stranded(keys: &Keys) -> Option<Finding> {
    let have = if keys.count == 1 { "run has" } else { "runs have" };
    let text = format!("{} open {have} no worker: {}", number(keys), some_named(keys));
    let todo = "start workers of the version that began them, and keep those until they have ended; or `cancel` them";
    (keys.count > 0).then(|| Finding::problem(About::Versions, text, todo))
}

fn unread() -> Finding {
    let text =
        format!("only the {} oldest busy runs of a version were read", figures::count(MAX_LISTED as u64));
    Finding::note(
        About::Runs,
        text,
        "a newer one may be stalled or wait for its cleanup: run this again when fewer are busy",
    )
}

fn unchecked(runs: u64) -> Option<Finding> {
    let text = format!("{} open runs of versions without workers were not read here", figures::count(runs));
    let todo =
        "workers try each of them after a release, and this command then names those that cannot migrate";
    (runs > 0).then(|| Finding::note(About::Versions, text, todo))
}

fn versions(keys: &Keys) -> Finding {
    if keys.count == 0 {
        let text = "no run of another version is open or can be redriven";
        return Finding::good(About::Versions, text);
    }

    let are = if keys.count == 1 { "run of other versions is" } else { "runs of other versions are" };
    Finding::note(
        About::Versions,
        format!("{} {are} open: {}", number(keys), some_named(keys)),
        "keep the functions of those versions until these have ended; with a lock file, `upgrade` migrates them",
    )
}

fn redrivable(version: DeploymentId, key: &str) -> Finding {
    Finding::note(
        About::Versions,
        format!("the version {} has runs that can be redriven, such as {}", version.short(), one_line(key)),
        "keep that version until they are redriven, purged or expired; with a lock file, `redrive --upgrade` continues them on this one",
    )
}

fn kept_events(names: &Result<Vec<String>, String>) -> Option<Finding> {
    let names = match names {
        Ok(names) => names,
        Err(why) => {
            let text = format!("failed to look for bad events: {}", one_line(why));
            return Some(Finding::note(
                About::Runs,
                text,
                "use credentials that may list the workflow's bucket",
            ));
        }
    };

    let first = one_line(names.first()?);
    let text = match names.len() {
        1 => format!("a bad event waits in the workflow's bucket: {first}"),
        MOST_KEPT.. => {
            format!("at least {MOST_KEPT} bad events wait in the workflow's bucket, such as {first}")
        }
        count => format!("{count} bad events wait in the workflow's bucket, such as {first}"),
    };
    let todo = "each file has the reason; correct its input or its `key`, send it with `run --event FILE`, and then delete it from the bucket";
    Some(Finding::problem(About::Runs, text, todo))
}

fn old_tables(open: &Result<Keys, String>) -> Option<Finding> {
    match open {
        Ok(keys) if keys.count == 0 => None,
        Ok(keys) => Some(Finding::note(
            About::Versions,
            format!(
                "the tables of `moved_from` have open runs, {} in all: {}",
                number(keys),
                some_named(keys)
            ),
            "they cannot migrate here, so keep the workers or functions of those tables until they have ended",
        )),
        Err(why) => Some(Finding::problem(
            About::Versions,
            format!("a table of `moved_from` cannot be read: {}", one_line(why)),
            "no run starts without it: check the permissions, or remove it from the settings if it is gone",
        )),
    }
}

fn number(keys: &Keys) -> String {
    format!("{}{}", if keys.is_truncated { "at least " } else { "" }, figures::count(keys.count))
}

fn some_named(keys: &Keys) -> String {
    first_of(keys.some.iter().map(String::as_str), keys.count as usize)
}

/// Says what the loss of each cloud does to runs, and what would help.
fn failover(args: &DoctorArgs, cli: &Cli) -> Result<Vec<Finding>, Trouble> {
    let finding = |Loss { effect, remedy, .. }| match remedy {
        Some(remedy) => Finding::note(About::Failover, effect, remedy),
        None => Finding::good(About::Failover, effect),
    };
    Ok(losses_at(&args.at, cli)?.into_iter().map(finding).collect())
}

#[cfg_attr(not(feature = "deployed"), expect(unused_variables, reason = "there is no deployment"))]
fn losses_at(at: &At, cli: &Cli) -> Result<Vec<Loss>, Trouble> {
    #[cfg(feature = "deployed")]
    if at.store.is_none() {
        // All clouds are then one database.
        if at.deployed.database.is_some() {
            return Ok(Vec::new());
        }
        let (deployed, _) = at.deployed.read(cli)?;
        return Ok(jointlambda_deploy::losses_of(deployed.definition, &deployed.clouds));
    }

    // Embedded clouds cannot be lost, so this is about the deployment that the package's settings would give.
    let file = crate::settings_file::of_workflow(cli)?;
    let placed =
        cli.definition().placed(&file.placement_with_policies()).map_err(|error| Trouble::of(&error))?;
    let stores = if file.quorum.is_some() { Stores::Quorum } else { Stores::OfEachCloud };
    Ok(losses(placed, stores, |cloud| cloud))
}

/// The first of some names, and how many more there are.
fn named<'n>(names: impl ExactSizeIterator<Item = &'n str>) -> String {
    let count = names.len();
    first_of(names, count)
}

fn first_of<'n>(names: impl Iterator<Item = &'n str>, count: usize) -> String {
    let more = count.saturating_sub(MOST_NAMED);
    let first: Vec<_> = names.take(MOST_NAMED).map(one_line).collect();
    let more = if more > 0 { format!(" and {} more", figures::count(more as u64)) } else { String::new() };
    first.join(", ") + &more
}

fn text(findings: &[Finding]) -> String {
    let mut text = String::new();
    for Finding { workflow, level, text: said, todo, .. } in findings {
        let mark = match level {
            Level::Good => "good    ",
            Level::Note => "note    ",
            Level::Problem => "PROBLEM ",
        };
        let of = workflow.map(|name| format!("{name}: ")).unwrap_or_default();
        text.push_str(&format!("{mark} {of}{said}\n"));
        if let Some(todo) = todo {
            text.push_str(&format!("          → {}\n", todo.replace('\n', "\n            ")));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use jointlambda_runtime::client::Status;

    use super::*;
    use crate::samples::{self, instance};
    use jointlambda_runtime::InstanceState;
    use jointlambda_testkit::sample::ALL;

    fn seen() -> Seen {
        let open = vec![samples::report(&Status::Running, None, &[])];
        Seen {
            shares_secret: Some(true),
            damaged: BTreeSet::new(),
            cleanups: CleanupTrouble::default(),
            held: Vec::new(),
            limits: Vec::new(),
            incomplete: None,
            answers: Vec::new(),
            secrets: 1,
            clocks_apart: None,
            unswept_for: None,
            open,
            survey: Survey::default(),
            of_other_versions: None,
            redrivable: Vec::new(),
            kept_events: Ok(Vec::new()),
            in_old_tables: Ok(Keys::default()),
        }
    }

    /// The answers of a cloud where nothing is wrong.
    fn answers() -> StoreProbe {
        let json = r#"{"cloud": "ALI", "table": {"Ok": null}, "objects": {"Ok": null}, "ahead_ms": 0}"#;
        serde_json::from_str(json).expect("they are answers")
    }

    fn of(seen: &Seen, now: u64) -> Vec<(About, Level)> {
        let all = findings(&ALL, seen, false, "w resume KEY", now);
        assert!(all.iter().all(|one| (one.level == Level::Good) == one.todo.is_none()), "{all:?}");
        all.into_iter().map(|one| (one.about, one.level)).collect()
    }

    #[test]
    fn each_kind_of_problem_is_found() {
        let well = of(&seen(), 1_500);
        assert!(well.iter().all(|(_, level)| *level != Level::Problem), "{well:?}");
        let slowest = ALL.functions.iter().map(|function| function.delivery_ms()).max().unwrap();
        let late = 1_000 + 2 * slowest;
        assert!(of(&seen(), late).contains(&(About::Runs, Level::Problem)));
        let unswept = Seen { unswept_for: Some(Duration::from_secs(3_600)), ..seen() };
        assert!(of(&unswept, 1_500).contains(&(About::Sweepers, Level::Problem)));
        // An old secret can be removed when no open run may have been signed with it.
        let with_secrets = |secrets, open: Vec<RunReport>| {
            let oldest = open.first().map(|run| run.started_at);
            let seen = Seen { secrets, open, survey: Survey { oldest, ..Survey::default() }, ..seen() };
            findings(&ALL, &seen, false, "w resume KEY", 3_601_000)
        };
        let open = || seen().open;
        let of_secrets = |all: Vec<Finding>| all.into_iter().find(|one| one.about == About::Secrets).unwrap();
        assert!(of_secrets(with_secrets(0, open())).text.contains("without a secret"));
        assert_eq!(of_secrets(with_secrets(1, open())).level, Level::Good);
        let needed = of_secrets(with_secrets(2, open())).text;
        assert_eq!(needed, "there are 2 secrets, and the oldest open run began 60 min 0 s ago");
        assert!(of_secrets(with_secrets(2, Vec::new())).text.contains("no open run needs an old one"));
        let others = Seen { of_other_versions: Some(Keys { count: 1, ..Keys::default() }), ..seen() };
        assert!(of(&others, 1_500).contains(&(About::Versions, Level::Note)));
        // A waiting run is not stuck.
        let waits = InstanceState::Waiting { arrived: 0, of: 0, until: Some(2 * late) };
        let open = vec![samples::report(&Status::Running, None, &[instance("sleep", &[], 1_000, &waits)])];
        assert!(!of(&Seen { open, ..seen() }, late).contains(&(About::Runs, Level::Problem)));
    }

    #[test]
    fn kept_events_are_a_problem() {
        let found = |count: usize| {
            let names = (0..count).map(|at| format!("kept-events/all/{at}.json")).collect();
            text(&findings(&ALL, &Seen { kept_events: Ok(names), ..seen() }, false, "w resume KEY", 1_500))
        };

        assert!(!found(0).contains("bad event"));
        assert!(
            found(1).contains("PROBLEM  a bad event waits in the workflow's bucket: kept-events/all/0.json")
        );
        assert!(found(2).contains("PROBLEM  2 bad events wait"));
        assert!(found(MOST_KEPT).contains("PROBLEM  at least 100 bad events wait"));
    }

    #[test]
    fn a_denied_right_and_an_outage_have_different_advice() {
        let mut bad = answers();
        bad.table = Err(StoreError::Denied("no right".to_owned()));
        bad.objects = Err(StoreError::Unavailable("no route".to_owned()));
        let seen = Seen { answers: vec![answers(), bad], ..seen() };
        let expected = "\
PROBLEM  the table of ALI cannot be read: the store refuses: no right
          → grant it, or correct the settings
PROBLEM  the bucket of ALI cannot be read: the store is unavailable: no route
          → try again; functions continue by themselves once it responds
";
        assert_eq!(text(&rights(&seen.answers)), expected);
        assert!(of(&seen, 1_500).contains(&(About::Rights, Level::Problem)));
        assert_eq!(rights(&[answers()])[0].level, Level::Good);
    }

    #[test]
    fn a_clock_that_is_off_is_found() {
        let found = |ahead_ms: i64| {
            let mut off = answers();
            off.ahead_ms = ahead_ms;
            let seen = Seen { answers: vec![off, answers()], ..seen() };
            text(&findings(&ALL, &seen, false, "w resume KEY", 1_500))
        };
        assert!(found(10_000).contains("the clocks agree") && found(-10_000).contains("the clocks agree"));
        let problem = "PROBLEM  the clock of this machine is 30.00 s";
        assert!(found(30_000).contains(&format!("{problem} behind that of ALI")));
        assert!(found(-30_000).contains(&format!("{problem} ahead of that of ALI")));
        // A user cannot set the clocks of tables, so their difference is only a note.
        let apart = serde_json::from_str(r#"{"behind": "AWS", "ahead": "ALI", "by_ms": 90000}"#);
        let seen = Seen { clocks_apart: Some(apart.expect("they are clocks")), ..seen() };
        assert!(of(&seen, 1_500).contains(&(About::Clocks, Level::Note)));
    }

    #[test]
    fn the_schema_knows_each_kind_of_finding() {
        let schema: serde_json::Value = serde_json::from_str(include_str!("../schema.json")).unwrap();
        let known = schema.pointer("/$defs/doctor/properties/findings/items/properties/about/enum").unwrap();
        let seen = Seen { of_other_versions: Some(Keys::default()), ..seen() };
        let found: Vec<_> = of(&seen, 1_500).into_iter().map(|(about, _)| about).collect();
        let found = serde_json::to_value(found).unwrap();
        let known = known.as_array().unwrap();
        assert!(found.as_array().unwrap().iter().all(|about| known.contains(about)), "{found}");
    }
}
