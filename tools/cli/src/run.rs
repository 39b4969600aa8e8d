//! `run`, `resume` and `redrive`: run the workflow on embedded clouds in this process, from its input to its
//! report.

use futures_util::{FutureExt as _, future::OptionFuture};
use jointlambda_text::{shell_word, typable};
use std::{
    path::Path,
    process::ExitCode,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use super::{
    Cli,
    args::{self, AgainArgs, RunArgs},
    chart::Canvas,
    detail::Detail,
    exit::{FAILED, Trouble, say},
    hints, interrupt, page,
    place::{At, folder_of},
    print,
    progress::{AboveBars, Live, Progress},
    report::{self, Ended, Report, cancelled},
    show::{Layout, Shown},
    signal,
};
#[cfg(feature = "deployed")]
use super::{json, list, trace, workers};
use crate::start_options::StartOptions;
use jointlambda_local::{
    Config, OpenError, STORE_FILE, Storage,
    embedded::{Embedded, EmbeddedError, config_of},
};
use jointlambda_runtime::{
    client::{Client, RedriveError, RunError, StartError, Status},
    current::functions_left,
    id::RunId,
    random,
    runtime::OwnRuns,
    untyped::{AnyInput, AnyOutput, AnyWorkflow},
};

/// The least number of threads for functions and clouds.
const LEAST_THREADS: usize = 16;
/// How many executions the timeline keeps.
const MAX_TIMELINE: usize = 200_000;
/// How long to wait for executions that still run when the run has ended.
pub(super) const SETTLE: Duration = Duration::from_millis(300);

/// Runs the workflow and prints the report. The exit code says how the run ended.
pub(super) fn run(
    args: &RunArgs,
    input: impl FnOnce() -> Result<AnyInput, Trouble>,
    cli: &Cli,
) -> Result<ExitCode, Trouble> {
    jointlambda_log::log_to(cli.workflow, &settings_of(args), || AboveBars);
    let runtime = runtime()?;
    let code = if args.detach {
        runtime.block_on(crate::detach::start(args, input()?, cli))
    } else {
        runtime.block_on(beside_workers(args, || Ok(Begin::Start(input()?)), cli))
    };
    // Do not wait for user functions: those of a failed run may never end.
    runtime.shutdown_background();
    code
}

/// Refuses a run key without a place in a package that is deployed. The user would take the run for one of the deployment, but it
/// would run in memory, where a repeated key repeats the effects.
pub(super) fn check_place(args: &RunArgs, cli: &Cli) -> Result<(), Trouble> {
    if args.id.is_some() && place_of(args).words().is_none() && crate::settings_file::has_deployment(cli)? {
        return Err(Trouble::new("`--id` needs `--store` or `--target` in a package with a deployment")
            .hint(
                "add one of them, since in memory a repeated run key repeats the run's effects; \
                   or leave out `--id` to run the functions here, in memory",
            ));
    }
    Ok(())
}

/// Continues a run and prints the report, as [`run`] does.
pub(super) fn again(args: AgainArgs, begin: Begin, cli: &Cli) -> Result<ExitCode, Trouble> {
    let AgainArgs { run, latency, times, json, full, .. } = args;
    let mut id = run.key().to_owned();
    let summary = || {
        crate::operate::of_run(&run, cli, crate::place::Use::Look, async |client, run| {
            client.summary(run).await
        })
    };
    if RunId::parse(&id).is_some() {
        id = summary()?.key;
    } else if cli.workflow.topics().next().is_some() {
        // It may be the key of a series.
        id = summary().map_or(id, |run| run.key);
    }
    let at = run.at;
    let args = RunArgs {
        input: None,
        event: None,
        id: Some(id),
        store: at.store,
        #[cfg(feature = "deployed")]
        deployed: at.deployed,
        latency,
        skip_time: false,
        times,
        json,
        full,
        html: None,
        show_values: false,
        detach: false,
        options: StartOptions::default(),
    };
    jointlambda_log::log_to(cli.workflow, &settings_of(&args), || AboveBars);
    let runtime = runtime()?;
    let code = runtime.block_on(beside_workers(&args, || Ok(begin), cli));
    runtime.shutdown_background();
    code
}

/// How a command begins or continues a run.
pub(super) enum Begin {
    Start(AnyInput),
    Resume,
    Redrive,
    RedriveUpgraded,
}

impl Begin {
    /// Begins or continues the run with a client.
    async fn with(self, client: &Client, key: &str) -> Result<RunId, EmbeddedError> {
        let run = client.run_id(key);
        Ok(match self {
            Begin::Start(input) => client.start_any(key, input).await?,
            Begin::Resume => client.resume(&run).await.map(|_| run)?,
            Begin::Redrive => client.redrive(&run).await?,
            Begin::RedriveUpgraded => client.redrive_upgraded(&run).await?,
        })
    }
}

/// The tokio runtime for clouds and functions.
pub(super) fn runtime() -> Result<tokio::runtime::Runtime, Trouble> {
    // A function that blocks keeps one thread busy. The clouds need other threads to go on.
    let threads =
        thread::available_parallelism().map_or(LEAST_THREADS, |cores| cores.get().max(LEAST_THREADS));
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(threads).enable_all().build();
    runtime.map_err(|error| Trouble::new(format!("failed to start threads: {error}")))
}

/// How often to try a store that another command may have open, and the pause between tries.
const TRIES: u32 = 50;
const PAUSE: Duration = Duration::from_millis(20);

/// Opens the store that has a run. That is the store of an ancestor, if one has started the run.
async fn open_with(key: &str, args: &RunArgs, cli: &Cli, store: &Path) -> Result<Embedded, Trouble> {
    let mut owners = place_of(args).owners(cli);
    loop {
        check_existing(&folder_of(cli, owners[0], store))?;
        let clouds = open(args, cli, owners.remove(0)).await?.for_workflow(cli.definition().name);
        if owners.is_empty() || before(clouds.client(), key).await? != Before::Nothing {
            return Ok(clouds);
        }
    }
}

/// Opens a workflow on embedded clouds, in memory or in a directory.
pub(super) async fn open(args: &RunArgs, cli: &Cli, owner: AnyWorkflow) -> Result<Embedded, Trouble> {
    let mut tries = 1;
    loop {
        let config = Config {
            storage: args
                .store
                .as_ref()
                .map_or(Storage::Memory, |store| Storage::Disk(folder_of(cli, owner, store))),
            profile: args.latency,
            skips_waits: args.skip_time,
            timeline_spans: MAX_TIMELINE,
            seed: random::rng().u64(..),
            ..config_of(owner.definition)
        };
        match Embedded::of(owner, config, args.times.over(crate::settings_file::local_options(owner)?)) {
            Err(OpenError::InUse { .. }) if tries < TRIES => tokio::time::sleep(PAUSE).await,
            opened => return opened.map_err(|error| refused(&error)),
        }
        tries += 1;
    }
}

/// Checks that `run` has used a directory before.
pub(super) fn check_existing(store: &Path) -> Result<(), Trouble> {
    if store.join(STORE_FILE).is_file() {
        return Ok(());
    }
    let trouble = Trouble::new(format!("there are no runs in {}", store.display()));
    Err(trouble.hint("give the directory that `run` was given as `--store`"))
}

/// Runs a command that begins or continues a run. If the command has the database of a server, this also
/// starts workers.
async fn beside_workers(
    args: &RunArgs,
    begin: impl FnOnce() -> Result<Begin, Trouble>,
    cli: &Cli,
) -> Result<ExitCode, Trouble> {
    let on_clouds = async |begin, own_runs| on_clouds(args, begin, own_runs, cli).await;
    #[cfg(feature = "deployed")]
    {
        workers::beside(cli, &args.deployed, begin, on_clouds).await
    }
    #[cfg(not(feature = "deployed"))]
    {
        on_clouds(begin()?, None).await
    }
}

/// `own_runs` are those of the command's workers, if it has any.
#[cfg_attr(not(feature = "deployed"), expect(unused_variables, reason = "there are no workers"))]
async fn on_clouds(
    args: &RunArgs,
    begin: Begin,
    own_runs: Option<OwnRuns>,
    cli: &Cli,
) -> Result<ExitCode, Trouble> {
    let definition = cli.definition();
    let key = args.id.clone().unwrap_or_else(fresh_key);
    args.html.as_deref().map_or(Ok(()), page::check)?;
    #[cfg(feature = "deployed")]
    if let Some(client) = args.deployed.client(cli, Some(&args.times))? {
        if args.skip_time {
            return Err(Trouble::new("only embedded clouds can skip time")
                .hint("leave out `--target`, or `--skip-time`"));
        }
        let client = own_runs.into_iter().fold(client, Client::limited_to);
        return deployed(args, &key, &client, begin, cli).await;
    }
    crate::prerequisites::prepare(cli).await?;
    let is_start = matches!(begin, Begin::Start(_));
    let clouds = match &args.store {
        Some(store) if !is_start => open_with(&key, args, cli, store).await?,
        _ => open(args, cli, cli.workflow).await?,
    };
    let before = match (&args.store, &begin) {
        (Some(_), Begin::Start(_) | Begin::Resume) => before(clouds.client(), &key).await?,
        (None, _) => Before::Nothing,
        (_, Begin::Redrive | Begin::RedriveUpgraded) => Before::Started,
    };
    let progress = Arc::new(Progress::new(definition));
    clouds.clouds().observe(progress.clone());
    // A deployment retries an `#[init]` until the deadline. A run in memory is not kept, and somebody waits for it.
    let cannot_start = OptionFuture::from(args.store.is_none().then(|| progress.cannot_start()));
    if args.store.is_some() {
        clouds.client().store_manifests().await;
    }
    args.options.warn_of_unused_tags(clouds.client(), &key).await;
    let used_before = clouds.clouds().meter();

    let began = Instant::now();
    let run = begin.with(&args.options.apply(clouds.client()), &key).await;
    on_ctrl_c(args, cli, &key, clouds.clouds().before_exit());
    if let (Ok(_), Some(store), true) = (&run, &args.store, is_start) {
        announce(before, store, &key);
    }
    if run.is_ok() && before != Before::Ended {
        match args.skip_time {
            true => say("note: waits take no time, and no signal can arrive"),
            false => signal::note(cli, &place_of(args))
                .into_iter()
                .chain(crate::send::note(cli, &key, &place_of(args)))
                .for_each(say),
        }
    }
    let live = Live::start(progress);
    let ended = match run {
        Ok(run) => {
            let followed = async {
                let ended = clouds.follow_any(&run).await;
                if ended.is_ok() || cli.workflow.family().iter().any(|one| one.cleanup().is_some()) {
                    crate::tree::follow_detached(&clouds, cli.workflow, &run).await;
                }
                ended
            };
            tokio::select! {
                ended = followed => ended,
                Some(why) = cannot_start => return Err(Trouble::new(why)),
            }
        }
        Err(error) => Err(error),
    };
    // If the store broke, report that: it has caused any other error.
    let ended = match (ended, clouds.clouds().broken().now_or_never()) {
        (Err(_), Some(why)) => Err(EmbeddedError::Store(why)),
        (ended, _) => ended,
    };
    let took = began.elapsed();
    // Wait only for a short time: functions of a failed run may never end.
    let _ = tokio::time::timeout(SETTLE, clouds.clouds().idle()).await;
    drop(live);

    let layout = if args.json { Layout::Compact } else { Layout::Pretty };
    let mut output = None;
    let ended = match ended {
        Ok(outcome) => match (cli.show)(output.insert(outcome), layout)? {
            Shown::Value(json) => Ended::Value(json),
            Shown::Error { text, json } => Ended::Error { text, json },
        },
        Err(EmbeddedError::Run(RunError::Failed(failure))) => Ended::Failed(failure),
        Err(EmbeddedError::Run(RunError::Cancelled)) if args.json => Ended::Cancelled,
        Err(EmbeddedError::Run(RunError::Cancelled)) => {
            return Err(was_cancelled(clouds.client(), &key).await);
        }
        Err(error) if is_no_such_run(&error) => return Err(no_such_run(args, &key)),
        Err(error) => return Err(not_run(&error)),
    };
    if let left @ 1.. = functions_left() {
        let functions = if left == 1 { "function" } else { "functions" };
        say(format!("note: {left} {functions} never awaited, and ran on though nothing waited for that"));
    }
    let run = clouds.client().run_id(&key);
    let summary = clouds.client().summary(&run).await;
    let usage = clouds.clouds().meter().since(&used_before);
    let timeline = clouds.clouds().timeline();
    let instances = match args.html.is_some() || args.skip_time {
        true => Some(clouds.client().report(&run).await.map_err(|error| Trouble::of(&error))?.with_history()),
        false => None,
    };
    if let (Some(file), Some(report)) = (&args.html, &instances) {
        // If the run existed before, the usage of this process is incomplete. Then the page estimates the
        // bill from the run's rows.
        let bill = (before == Before::Nothing).then(|| page::counted(usage.cost()));
        page::write(
            file,
            definition,
            (&run, report),
            (ended.error(), ended.json().filter(|_| args.show_values)),
            bill.as_ref(),
        )?;
    }
    let is_drawn = |name: &str| timeline.spans.iter().any(|span| &*span.function == name);
    // A function without an execution of its own may have run in the process of another one.
    let may_be_fused = !args.json && !definition.functions.iter().all(|function| is_drawn(function.name));
    let calls = if may_be_fused { clouds.client().report(&run).await.ok() } else { None };
    let fused = calls.map(|calls| report::fused(definition, &calls, is_drawn)).unwrap_or_default();
    let report = Report {
        definition,
        fused,
        summary: summary.map_err(|error| Trouble::of(&error))?,
        before,
        ended,
        took,
        skipped: instances.filter(|_| args.skip_time),
        timeline,
        usage,
    };
    let trouble = trouble_of(&report.ended, clouds.client(), args, cli, &key).await;
    finish(args, report, trouble, output.as_ref(), cli)
}

fn is_no_such_run(error: &EmbeddedError) -> bool {
    matches!(
        error,
        EmbeddedError::Redrive(RedriveError::NoSuchRun(_)) | EmbeddedError::Run(RunError::NoSuchRun(_))
    )
}

fn no_such_run(args: &RunArgs, key: &str) -> Trouble {
    place_of(args).no_such_run(key)
}

pub(super) fn place_of(args: &RunArgs) -> At {
    At {
        store: args.store.clone(),
        #[cfg(feature = "deployed")]
        deployed: args.deployed.clone(),
    }
}

/// Starts or redrives a run of a deployed workflow, waits for its end, and shows its timeline.
#[cfg(feature = "deployed")]
async fn deployed(
    args: &RunArgs,
    key: &str,
    client: &Client,
    begin: Begin,
    cli: &Cli,
) -> Result<ExitCode, Trouble> {
    let (definition, run) = (client.drawn(), client.run_id(key));
    // Such a run may wait for messages for months.
    let ends_hold = matches!(begin, Begin::Redrive | Begin::RedriveUpgraded)
        && cli.workflow.code().links.holds_series
        && jointlambda_runtime::client::series_of(key).is_some();
    args.options.warn_of_unused_tags(client, key).await;
    match begin.with(&args.options.apply(client), key).await {
        Err(error) if is_no_such_run(&error) => return Err(no_such_run(args, key)),
        begun => begun.map_err(|error| not_run(&error))?,
    };
    if ends_hold && args.deployed.database.is_none() {
        let summary = client.summary(&run).await.map_err(|error| Trouble::of(&error))?;
        return crate::detach::leave(args, &summary, cli);
    }

    let again = command_for("resume", args, cli, key).unwrap_or_default();
    say(format!("run {}: waiting for its end; the same command with this key follows it", typable(key)));
    if let Some(apart) = client.clocks_apart() {
        say(format!("note: {apart}"));
    }
    if client.summary(&run).await.is_ok_and(|run| run.is_of_another_version)
        && client.is_stranded(&run).await.unwrap_or(false)
    {
        say("warning: no worker runs the version of this run: it continues when one is started");
    }
    signal::note(cli, &place_of(args))
        .into_iter()
        .chain(crate::send::note(cli, key, &place_of(args)))
        .for_each(say);
    let goes_on = if args.deployed.database.is_some() { "resume it" } else { "the run continues, follow it" };
    interrupt::on_interrupt(move || say(format!("interrupted; {goes_on}: {again}")));
    let layout = if args.json { Layout::Compact } else { Layout::Pretty };
    let mut output = None;
    let result = tokio::select! {
        result = client.any_result(&run) => result,
        never = workers::keep_own_runs(client, &run) => match never {},
        never = crate::stalls::watch(client, &run, cli) => match never {},
    };
    let ended = match result {
        Ok(outcome) => match (cli.show)(output.insert(outcome), layout)? {
            Shown::Value(json) => Ended::Value(json),
            Shown::Error { text, json } => Ended::Error { text, json },
        },
        Err(RunError::Failed(failure)) => Ended::Failed(failure),
        Err(RunError::Cancelled) if args.json => Ended::Cancelled,
        Err(RunError::Cancelled) => return Err(was_cancelled(client, key).await),
        Err(error) => return Err(not_run(&EmbeddedError::from(error))),
    };
    let report = client
        .inspect(&run, jointlambda_runtime::ValuesOf::Nothing)
        .await
        .map_err(|error| Trouble::of(&error))?;
    let json =
        args.json.then(|| json::document(definition.name, json::Instances::of(&run, &report, Some(&ended))?));
    let report = report.with_history();
    if let Some(file) = &args.html {
        let bill = page::estimated(&place_of(args), cli, definition, &report);
        page::write(
            file,
            definition,
            (&run, &report),
            (ended.error(), ended.json().filter(|_| args.show_values)),
            bill.as_ref(),
        )?;
    }
    let text = if let Some(json) = json {
        json?
    } else {
        let canvas = Canvas::of_stdout();
        let result = ended.value(|| cli.summary_of(output.as_ref()?), canvas, detail(args, cli));
        result + &trace::text(&report, None, definition, canvas, list::now())
    };
    print(&text)?;
    match trouble_of(&ended, client, args, cli, key).await {
        Some(trouble) => Err(trouble),
        None => Ok(ExitCode::from(ended.exit_code())),
    }
}

/// The message for a run that has ended without a value, with the command that continues the run.
async fn trouble_of(ended: &Ended, client: &Client, args: &RunArgs, cli: &Cli, key: &str) -> Option<Trouble> {
    match (ended, command_for("redrive", args, cli, key).zip(command_for("repair", args, cli, key))) {
        (Ended::Cancelled, _) => Some(was_cancelled(client, key).await),
        (Ended::Failed(_), Some((redrive, repair))) => {
            let repair = repair.strip_suffix(&args.times.words()).unwrap_or(&repair).to_owned();
            let hint =
                hints::after_failure(client, &client.run_id(key), hints::Commands { redrive, repair }).await;
            Some(ended.trouble()?.hint(hint))
        }
        _ => ended.trouble(),
    }
}

async fn was_cancelled(client: &Client, key: &str) -> Trouble {
    cancelled().hint(hints::after_cancellation(client, &client.run_id(key)).await)
}

/// A command line for further work on the run. `None` if the run is not kept anywhere.
fn command_for(command: &str, args: &RunArgs, cli: &Cli, key: &str) -> Option<String> {
    let (command, key) = (cli.command_line(command), shell_word(key));
    #[cfg(feature = "deployed")]
    if args.deployed.target.is_some() {
        return Some(format!("{command}{} --id {key}", args.deployed.words()));
    }
    let store = shell_word(&args.store.as_ref()?.display().to_string());
    Some(format!("{command} --store {store} --id {key}{}", args.times.words()))
}

/// The state of the run when the command began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Before {
    Nothing,
    Started,
    Ended,
}

async fn before(client: &Client, key: &str) -> Result<Before, Trouble> {
    match client.status(&client.run_id(key)).await {
        Ok(Status::Running | Status::Cancelling) => Ok(Before::Started),
        Ok(_) => Ok(Before::Ended),
        Err(RunError::NoSuchRun(_)) => Ok(Before::Nothing),
        Err(error) => Err(Trouble::of(&error)),
    }
}

/// Prints the key of the run as soon as the run exists: without the key, nobody can resume it.
fn announce(before: Before, store: &Path, key: &str) {
    let verb = match before {
        Before::Nothing => "started; the same command with this key resumes it",
        Before::Started => "resumed",
        Before::Ended => "has ended before",
    };
    say(format!("run {} in {}: {verb}", typable(key), store.display()));
}

fn on_ctrl_c(args: &RunArgs, cli: &Cli, key: &str, before_exit: impl FnOnce() + Send + 'static) {
    let resume = command_for("resume", args, cli, key);
    interrupt::on_interrupt(move || {
        before_exit();
        Live::clear();
        match resume {
            Some(resume) => say(format!("interrupted; resume it: {resume}")),
            None => say("interrupted; nothing of the run is kept (use `--store DIR` to keep it)"),
        }
    });
}

fn finish(
    args: &RunArgs,
    report: Report,
    trouble: Option<Trouble>,
    output: Option<&AnyOutput>,
    cli: &Cli,
) -> Result<ExitCode, Trouble> {
    let code = report.ended.exit_code();
    if args.json {
        print(&report.json()?)?;
    } else {
        print(&report.text(|| cli.summary_of(output?), Canvas::of_stdout(), detail(args, cli)))?;
    }
    match trouble {
        Some(trouble) => Err(trouble),
        None => Ok(ExitCode::from(code)),
    }
}

fn detail(args: &RunArgs, cli: &Cli) -> Detail {
    Detail::of_stdout(args.full, args::full_flag(cli.flags.as_ref().map(|flags| flags.augment)))
}

/// A random key of 64 bits, which is enough for the runs of one store.
pub(super) fn fresh_key() -> String {
    format!("{:016x}", random::rng().u64(..))
}

pub(super) fn refused(error: &OpenError) -> Trouble {
    let trouble = Trouble::of(error);
    match error {
        OpenError::InUse { .. } => {
            trouble.hint("wait until that process has ended, or use another directory")
        }
        OpenError::ReadOnly { .. } => {
            trouble.hint("correct its permissions, use another directory, or copy this one")
        }
        OpenError::OtherOwner { .. } => trouble.hint("use a directory of its own for each workflow"),
        _ => trouble,
    }
}

pub(super) fn not_run(error: &EmbeddedError) -> Trouble {
    let trouble = match error {
        EmbeddedError::Start(StartError::Fault(fault)) => {
            let cause = super::exit::chain(fault);
            Trouble::new(format!("failed to start the run: {cause}"))
        }
        EmbeddedError::Store(_) => Trouble::of(error)
            .hint("nothing that was committed is lost: make room, and run the same command again"),
        EmbeddedError::Start(StartError::OtherInput { .. }) => {
            Trouble::of(error).hint("`resume` and `result` need no input")
        }
        EmbeddedError::Run(RunError::OtherDeployment(_))
        | EmbeddedError::Redrive(RedriveError::OtherDeployment(_)) => Trouble::of(error).hint(
            "with a lock file, `upgrade` migrates an open run here, and `redrive --upgrade` a failed one",
        ),
        EmbeddedError::Redrive(RedriveError::Child { why, .. })
            if matches!(**why, RedriveError::OtherDeployment(_)) =>
        {
            Trouble::of(error).hint("if the child has a lock file, `--upgrade` continues it on this version")
        }
        other => Trouble::of(other),
    };
    trouble.code(FAILED)
}

/// The content of the settings that a run uses. Errors are reported where they are read for the run.
#[cfg(feature = "deployed")]
fn settings_of(args: &RunArgs) -> String {
    args.deployed.file().map(|(_, text)| text).unwrap_or_default()
}

#[cfg(not(feature = "deployed"))]
fn settings_of(_: &RunArgs) -> String {
    String::new()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fresh_keys_differ() {
        assert_ne!(fresh_key(), fresh_key());
    }
}
