//! `ui`: shows runs in a browser. This module answers the pages' requests from the place where the runs are.
//!
//! Only one process at a time can open a store of embedded clouds. So the pages read runs from a copy, or ask
//! the process that has the store open. This process opens the store only while a run that it has changed is open.

use std::{
    path::Path,
    process::ExitCode,
    sync::Arc,
    time::{Duration, SystemTime},
};

use async_trait::async_trait;
use clap::{Args, Command};
use parking_lot::Mutex;
use tokio::{runtime::Handle, task::block_in_place};

use super::{
    Cli,
    exit::{Trouble, chain, one_line},
    follow::text_of,
    help::Details as _,
    interrupt, page,
    place::{At, Place, Use, folder_of, open_store, store_of},
    print,
    run::{SETTLE, runtime},
    send,
    show::{Layout, Shown},
    silence,
    start_options::StartOptions,
};
use jointlambda_local::{STORE_FILE, Storage, embedded::Embedded};
use jointlambda_page::web::{
    self, Access, Action, CallText, Change, Delivered, Matches, Message, Refused, Reply, Runs, StreamText,
    Told,
};
use jointlambda_runtime::{
    Filter, FollowError, Overview, Repair, RepairMode, RunRepair, StepValues, ValuesOf,
    backend::{LimitChange, Timestamp},
    client::{Actions, Bulk, Client, RunError, RunList, RunReport, RunSummary, Status, Which},
    definition::Definition,
    from_json::Unknown,
    id::RunId,
};

/// Of longer results only the beginning is shown, in bytes.
const LONGEST_VALUE: usize = 4 << 20;

/// How many of a stream's newest parts a page reads.
const SHOWN_PARTS: u32 = 500;

/// How long a page waits for a reply.
const REPLY_WITHIN: Duration = Duration::from_secs(5);

/// `ui`.
#[derive(Debug, Args)]
pub(super) struct UiArgs {
    #[command(flatten)]
    at: At,
    /// The port on 127.0.0.1; 0 takes any that is free
    #[arg(long, value_name = "PORT", default_value_t = 8123)]
    port: u16,
    /// Only show runs: nothing can be changed, and waits show no ticket
    #[arg(long)]
    read_only: bool,
    /// Also show inputs, results, replies, streams, and the arguments and failed attempts of calls
    #[arg(long)]
    show_values: bool,
}

const DETAILS: &str = "\
This command needs jointlambda's Cargo feature `ui`.

Open the printed URL, which contains a random token. Another user of the machine can reach the port, but gets
nothing without the token. Anyone who can read your terminal can read the token. The server accepts only
`127.0.0.1` and `localhost` in the header `Host`, so another domain that resolves to 127.0.0.1 does not work.
A request that changes a run also needs the server's own `Origin`, and a CSRF token from the server's forms.

The tab \"All runs\" lists the runs of all workflows together. On AWS and Alibaba Cloud, the list of open runs
updates by itself unless there are over 10,000. In a large table on PostgreSQL, the filters \"Key begins with\"
and \"Tags\" are faster than the search box.

Forms start a run, send a signal or a message, and repair runs. \"Send a message…\" waits 5 seconds for a reply,
and \"Send to a series…\" can start a run.

The form of a repair shows a dry run for you to confirm. With `--show-values`, you can edit the variables of
the run's current step there. For a single run, those edits apply only if the run is still at that step. For
another step or a child, choose it in the form, and type one `NAME=JSON` on each line of \"Further values to
set\".

The estimated cost of a run uses the setting `gpu_type` only with `--target`, and otherwise the smallest card
that has enough memory. A batch can hold calls from several runs, but the estimate charges the whole batch to
the run that you are looking at.";

/// The command, and its help.
pub(super) fn command(name: &str) -> Command {
    UiArgs::augment_args(Command::new("ui"))
        .about("Serve the web UI, which shows runs and lets you act on them")
        .details(DETAILS)
        .after_help(format!("Example:\n  {name} ui --store runs"))
}

/// Serves the pages until the process is ended.
pub(super) fn ui(args: &UiArgs, all: Vec<Cli>) -> Result<ExitCode, Trouble> {
    let access = if args.read_only { Access::Look } else { Access::Change };
    let runtime = runtime()?;
    // Check the place first, so that errors appear here and not only in the browser.
    let looks = args.at.with_runs(&all).into_iter().map(|cli| {
        runtime.block_on(async {
            let place = args.at.open_to_look(cli).await?;
            let scan = async |client: &Client| client.scan(Which::Open, 1, |_| true).await;
            silence::read(cli, place.client(), scan).await.map(drop).map_err(|error| Trouble::of(&error))
        })
    });
    // One workflow that responds is enough. The pages say which ones do not.
    looks.reduce(|first, next| first.or_else(|trouble| next.map_err(|_| trouble))).transpose()?;

    let desk = |cli: Cli| {
        let (drawn, has_catalog) = runtime.block_on(async {
            let Ok(place) = args.at.open_to_look(&cli).await else { return (cli.definition(), false) };
            let has_catalog =
                silence::read(&cli, place.client(), async |client| Ok(client.has_catalog().await));
            (place.client().drawn(), has_catalog.await.unwrap_or(false))
        });
        Desk {
            drawn,
            has_catalog,
            at: args.at.clone(),
            shows_values: args.show_values,
            source: page::source(cli.definition()).map(Arc::from),
            seen: Mutex::new(None),
            working: Arc::new(Mutex::new(Working { clouds: None, runs: 0 })),
            cli,
        }
    };
    let desks: Vec<_> = all.into_iter().map(desk).map(Arc::new).collect();
    let working = desks.clone();
    interrupt::on_interrupt(move || {
        for clouds in working.iter().filter_map(|desk| desk.working()) {
            clouds.clouds().before_exit()();
        }
    });
    let desks = desks.into_iter().map(|desk| desk as Arc<dyn Runs>).collect();
    let ready = |address: &str| drop(print(&format!("{address}\n")));
    let served = runtime.block_on(jointlambda_page::web::serve(desks, args.port, access, ready));
    let Err(error) = served;
    Err(Trouble::new(format!("failed to serve port {}: {error}", args.port))
        .hint("choose another `--port`; 0 takes any that is free"))
}

/// The place of the runs, and what is open there.
struct Desk {
    at: At,
    cli: Cli,
    shows_values: bool,
    drawn: &'static Definition,
    has_catalog: bool,
    source: Option<Arc<str>>,
    /// The place that was last opened for reading, and the state of the store at that time.
    seen: Mutex<Option<(Mark, Arc<Place>)>>,
    working: Arc<Mutex<Working>>,
}

/// The embedded clouds that continue changed runs, and how many such runs there are.
struct Working {
    clouds: Option<Arc<Embedded>>,
    runs: usize,
}

/// A mark that changes with the store. `None` for deployed clouds.
type Mark = Option<(SystemTime, u64)>;

impl Desk {
    fn working(&self) -> Option<Arc<Embedded>> {
        self.working.lock().clouds.clone()
    }

    /// Asks a client. Other threads answer other requests meanwhile.
    fn ask<T>(&self, to: Use, ask: impl AsyncFn(&Client) -> Result<T, RunError>) -> Result<T, String> {
        let answer = block_in_place(|| {
            Handle::current().block_on(async {
                if let Some(clouds) = self.working() {
                    return Ok(ask(clouds.client()).await);
                }
                match to {
                    Use::Change if self.at.store.is_some() => self.at.ask(&self.cli, to, ask).await,
                    Use::Change => self.look(ask).await,
                    Use::Look => self.look(async |client| silence::read(&self.cli, client, &ask).await).await,
                }
            })
        });
        answer.map_err(|trouble| one_line(&trouble.lines()))?.map_err(|error| chain(&error))
    }

    async fn look<T>(
        &self,
        ask: impl AsyncFn(&Client) -> Result<T, RunError>,
    ) -> Result<Result<T, RunError>, Trouble> {
        let mark = self.at.store.as_ref().and_then(|store| mark(&store_of(&self.cli, store)));
        let known = self.seen.lock().clone().filter(|(of, _)| *of == mark);
        if let Some((_, place)) = known
            && let Ok(answer) = ask(place.client()).await
        {
            return Ok(Ok(answer));
        }
        let place = Arc::new(self.at.open_to_look(&self.cli).await?);
        let answer = ask(place.client()).await;
        // Do not keep access through another process: its data changes without the file, and it ends with
        // that process.
        let keeps = self.at.store.is_none() || matches!(*place, Place::Embedded(_));
        *self.seen.lock() = keeps.then_some((mark, place));
        Ok(answer)
    }

    /// Asks about one run. An error if no run has the key.
    fn of_run<T>(
        &self,
        key: &str,
        to: Use,
        ask: impl AsyncFn(&Client, &RunId) -> Result<T, RunError>,
    ) -> Result<T, Refused> {
        let answer = self.ask(to, async |client| {
            match ask(client, &client.run_id(&client.key_of(key).await?)).await {
                Err(RunError::NoSuchRun(_)) => Ok(None),
                answer => answer.map(Some),
            }
        });
        answer.map_err(Refused::Failed)?.ok_or_else(|| Refused::NoSuchRun(key.to_owned()))
    }

    fn has_no_runs(&self) -> bool {
        self.cli.app.is_some() && !self.at.has_runs(&self.cli)
    }

    async fn apply(&self, client: &Client, key: &str, change: &Change) -> Result<(), String> {
        match change {
            Change::Bulk(Bulk::Redrive, filter) if self.drawn.lock.is_some() => {
                Bulk::RedriveUpgraded.apply(client, key, filter).await
            }
            Change::Bulk(action, filter) => action.apply(client, key, filter).await,
            Change::Start { input, tags } => {
                let options = StartOptions { tags: tags.clone(), ..StartOptions::default() };
                self.start_run(&options.apply(client), key, input).await
            }
            Change::Signal { ticket, value } => {
                let ticket = ticket.parse().map_err(|error| chain(&error))?;
                client.signal_json(&ticket, value).await.map_err(|error| chain(&error))
            }
            Change::Send { topic, id, value } => {
                client.send_json(key, topic, id, value).await.map_err(|error| chain(&error))
            }
        }
    }

    async fn start_run(&self, client: &Client, key: &str, input: &str) -> Result<(), String> {
        let input = (self.cli.parse)(input.as_bytes(), self.cli.workflow.parameters(), Unknown::Refused);
        let started = client.start_any(key, input.map_err(|trouble| trouble.without_hint())?).await;
        started.map(drop).map_err(|error| chain(&error))
    }

    /// Makes a change. On embedded clouds this process then continues the run, whose key `changed` finds in the result.
    fn changing<T>(
        &self,
        change: impl AsyncFn(&Client) -> Result<T, String>,
        changed: impl FnOnce(&T) -> String,
    ) -> Result<T, Refused> {
        let held = self.at.store.as_ref().and_then(|store| block_in_place(|| self.hold(store)));
        let done = self
            .ask(Use::Change, async |client| {
                let client = if held.is_some() { client.clone() } else { self.at.for_changes(client) };
                Ok(change(&client.with_unknown_fields(Unknown::Refused)).await)
            })
            .flatten();
        if let Some(clouds) = held {
            let run = done.as_ref().ok().map(|done| clouds.client().run_id(&changed(done)));
            self.follow(clouds, run);
        }
        done.map_err(Refused::Failed)
    }

    async fn stream(
        &self,
        client: &Client,
        key: &str,
        name: &'static str,
    ) -> Result<StreamText, FollowError> {
        let mut follower = client.follow_named(key, name, 0).await?;
        let (skipped, mut calls) = (follower.keep_last(SHOWN_PARTS).await?, Vec::<CallText>::new());
        while let Some(part) = follower.try_next().await? {
            let new = CallText {
                call: part.call,
                text: self.shows_values.then(String::new),
                ..CallText::default()
            };
            let at = calls.iter().position(|known| known.call == new.call).unwrap_or(calls.len());
            match calls.get_mut(at) {
                Some(known) if part.replaces => *known = new,
                Some(_) => {}
                None => calls.push(new),
            }
            let CallText { chunks, text, done, .. } = &mut calls[at];
            (*chunks, *done) = (*chunks + part.chunks.len(), part.done);
            if let Some(text) = text {
                text.push_str(&text_of(&part.chunks));
                text.truncate(text.floor_char_boundary(LONGEST_VALUE / 16));
            }
        }
        Ok(StreamText { name, skipped, calls })
    }

    /// Opens the store for one more run. `None` if that fails, as when another process has it open.
    fn hold(&self, store: &Path) -> Option<Arc<Embedded>> {
        let mut working = self.working.lock();
        if working.clouds.is_none() {
            let owner = self.at.owners(&self.cli)[0];
            let options = crate::settings_file::local_options(owner).ok()?;
            let opened = open_store(owner, Storage::Disk(folder_of(&self.cli, owner, store)), &options);
            // A page may be copying the store. `open` waits for that.
            let awaited = || match Handle::current().block_on(self.at.open(&self.cli, owner, Use::Change)) {
                Ok(Place::Embedded(clouds)) => Some(*clouds),
                Ok(Place::Elsewhere(_)) | Err(_) => None,
            };
            working.clouds = Some(Arc::new(opened.ok().or_else(awaited)?.for_workflow(self.drawn.name)));
        }
        working.runs += 1;
        working.clouds.clone()
    }

    /// Runs the functions of a run in this process, and then releases the store.
    fn follow(&self, clouds: Arc<Embedded>, run: Option<RunId>) {
        let working = self.working.clone();
        tokio::spawn(async move {
            // Ignore the result: the page of the run shows it.
            if let Some(run) = run {
                let _ = clouds.follow_any(&run).await;
            }
            let _ = tokio::time::timeout(SETTLE, clouds.clouds().idle()).await;
            drop(clouds);
            let mut working = working.lock();
            working.runs -= 1;
            if working.runs == 0 {
                working.clouds = None;
            }
        });
    }
}

#[async_trait]
impl Runs for Desk {
    fn definition(&self) -> &'static Definition {
        self.drawn
    }

    fn place(&self) -> String {
        self.at.words().unwrap_or_default().trim().to_owned()
    }

    fn bill_settings(&self) -> Option<jointlambda_page::BillSettings> {
        self.at.bill_settings(&self.cli)
    }

    fn all_is_cheap(&self) -> bool {
        self.at.store.is_some() || self.has_catalog
    }

    async fn list(&self, which: Which, most: usize, matches: Matches) -> Result<RunList, Refused> {
        if self.has_no_runs() {
            return Ok(RunList::default());
        }
        let ask = async |client: &Client| client.scan(which, most, |run: &RunSummary| matches(run)).await;
        self.ask(Use::Look, ask).map_err(Refused::Failed)
    }

    async fn run(&self, key: &str) -> Result<Told, Refused> {
        if self.has_no_runs() {
            return Err(Refused::NoSuchRun(key.to_owned()));
        }
        let (id, report, outcome) = self.of_run(key, Use::Look, async |client, run| {
            let report = client
                .inspect(run, if self.shows_values { ValuesOf::Run } else { ValuesOf::Nothing })
                .await?;
            let is_read = match report.status {
                Status::Err => true,
                Status::Returned => self.shows_values,
                _ => false,
            };
            let outcome = if is_read { client.any_result(run).await.ok() } else { None };
            Ok((run.clone(), report, outcome))
        })?;
        let (error, value) = match outcome.map(|outcome| (self.cli.show)(&outcome, Layout::Pretty)) {
            Some(Ok(Shown::Error { text, .. })) => (Some(text), None),
            Some(Ok(Shown::Value(json))) if json.len() <= LONGEST_VALUE => (None, Some(json)),
            _ => (None, None),
        };
        Ok(Told { id, report: report.with_history(), error, value, source: self.source.clone() })
    }

    async fn glance(&self, key: &str) -> Result<(String, Option<Timestamp>), Refused> {
        if self.has_no_runs() {
            return Err(Refused::NoSuchRun(key.to_owned()));
        }
        let summary = self.of_run(key, Use::Look, async |client, run| client.summary(run).await)?;
        Ok((summary.key, summary.ended_at))
    }

    async fn actions(&self, report: &RunReport) -> Result<Actions, Refused> {
        self.ask(Use::Look, async |client| client.actions(report).await).map_err(Refused::Failed)
    }

    async fn act(&self, key: &str, action: Action) -> Result<(), Refused> {
        self.change(
            key,
            Change::Bulk(
                if action == Action::Cancel { Bulk::Cancel } else { Bulk::Redrive },
                Filter::default(),
            ),
        )
        .await
    }

    async fn change(&self, key: &str, change: Change) -> Result<(), Refused> {
        self.changing(async |client| self.apply(client, key, &change).await, |()| key.to_owned())
    }

    async fn start(&self, key: &str, input: String, options: web::StartOptions) -> Result<(), Refused> {
        let options = StartOptions::from(options);
        self.changing(
            async |client| self.start_run(&options.apply(client), key, &input).await,
            |()| key.to_owned(),
        )
    }

    fn examples(&self, of: web::JsonOf<'_>) -> Vec<String> {
        let workflow = self.cli.workflow;
        match of {
            web::JsonOf::Input => (self.cli.input_examples)(workflow.parameters()),
            web::JsonOf::Signal { type_name } => workflow.signal_examples(type_name),
            web::JsonOf::Message { topic } => workflow.message_examples(topic),
            web::JsonOf::Set { node } => workflow.edit_examples(node).unwrap_or_default().set,
            web::JsonOf::Give { node } => workflow.edit_examples(node).unwrap_or_default().give,
        }
    }

    fn can_start(&self) -> bool {
        self.cli.can_start
    }

    fn has_context(&self) -> bool {
        self.cli.workflow.has_context()
    }

    async fn change_limit(&self, name: &str, key: Option<&str>, change: LimitChange) -> Result<(), Refused> {
        let change =
            async |client: &Client| Ok(self.at.for_changes(client).change_limit(name, key, change).await);
        self.ask(Use::Change, change)
            .map_err(Refused::Failed)?
            .map_err(|error| Refused::Failed(chain(&error)))
    }

    async fn send(&self, key: &str, message: Message) -> Result<Delivered, Refused> {
        self.send_with(key, message, web::StartOptions::default()).await
    }

    async fn send_with(
        &self,
        key: &str,
        Message { topic, id, value, series_input }: Message,
        options: web::StartOptions,
    ) -> Result<Delivered, Refused> {
        let options = StartOptions::from(options);
        let has_replies = self.cli.workflow.topics_with_replies().any(|own| own == topic);
        let json = |input: String| Some(input.into_bytes()).filter(|json| !json.trim_ascii().is_empty());
        let input = series_input
            .map(|input| send::input_of_series(&self.cli, json(input), Unknown::Refused))
            .transpose();
        let input = input.map_err(|trouble| Refused::Failed(trouble.without_hint()))?;
        let sent = async |client: &Client| {
            let client = &options.apply(client);
            let series = input.clone().map(|input| send::series(&self.cli, client, key, input));
            let wait = has_replies.then_some(REPLY_WITHIN);
            let message = send::Message { key, topic: &topic, id: &id, value: &value, series, wait };
            message.send(client).await.map_err(|error| chain(&error))
        };
        let (key, reply) = self.changing(sent, |(key, _)| key.clone())?;
        let shown = |reply| if self.shows_values { Reply::Given(reply) } else { Reply::Hidden };
        Ok(Delivered { key, reply: has_replies.then(|| reply.map_or(Reply::Awaited, shown)) })
    }

    async fn repair(
        &self,
        key: &str,
        repair: &Repair,
        mode: RepairMode,
        filter: &Filter,
    ) -> Result<RunRepair, Refused> {
        let repair = repair.clone().by(crate::repair::login());
        let repaired = async |client: &Client| {
            let run = client.run_id(key);
            Bulk::check_matches(client, &run, filter).await?;
            let done = client.repair(&run, &repair, mode).await;
            done.map_err(|error| chain(&if self.shows_values { error } else { error.without_values() }))
        };
        let mut done = match mode {
            RepairMode::Apply => self.changing(repaired, |_| key.to_owned())?,
            RepairMode::DryRun => self
                .ask(Use::Look, async |client| Ok(repaired(client).await))
                .flatten()
                .map_err(Refused::Failed)?,
        };
        if !self.shows_values {
            done.record = done.record.without_values();
        }
        Ok(done)
    }

    async fn streams(&self, key: &str) -> Result<Vec<StreamText>, Refused> {
        let read = |name| {
            let text = self.ask(Use::Look, async |client| match self.stream(client, key, name).await {
                Err(FollowError::Fault(fault)) => Err(fault.into()),
                text => Ok(text.ok()),
            });
            text.map_err(Refused::Failed).transpose()
        };
        self.cli.workflow.streams().filter_map(read).collect()
    }

    async fn find(&self, filter: &Filter, most: usize) -> Result<RunList, Refused> {
        if self.has_no_runs() {
            return Ok(RunList::default());
        }
        self.ask(Use::Look, async |client| client.find(filter, most).await).map_err(Refused::Failed)
    }

    async fn overview(&self, last: Duration) -> Result<Overview, Refused> {
        if self.has_no_runs() {
            return Ok(Overview::default());
        }
        self.ask(Use::Look, async |client| client.overview(last).await).map_err(Refused::Failed)
    }

    async fn values(&self, key: &str, step: ValuesOf) -> Result<Option<Vec<StepValues>>, Refused> {
        if !self.shows_values {
            return Ok(None);
        }
        let report =
            self.of_run(key, Use::Look, async |client, run| client.inspect(run, step.clone()).await)?;
        Ok(Some(report.with_history().instances.into_iter().filter_map(|step| Some(*step.values?)).collect()))
    }

    fn topics(&self) -> Vec<&'static str> {
        self.cli.workflow.topics().collect()
    }
}

impl From<web::StartOptions> for StartOptions {
    fn from(web::StartOptions { tags, context, .. }: web::StartOptions) -> Self {
        StartOptions { tags, context }
    }
}

fn mark(store: &Path) -> Mark {
    let store = std::fs::metadata(store.join(STORE_FILE)).ok()?;
    Some((store.modified().ok()?, store.len()))
}
