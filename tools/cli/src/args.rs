//! The command line: the commands, their flags, and their help.

use std::{env, path::PathBuf, time::Duration};

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, builder::ValueParser};

#[cfg(feature = "deployed")]
use super::place::deployed::Deployed;
use super::{exit::Trouble, place::At, plan::PlanArgs, spans::SpanArgs};
use crate::{bulk, filter::FilterArgs, help::Details as _, start_options::StartOptions};
use jointlambda_graph::Format;
use jointlambda_local::Profile;
use jointlambda_providers::span::{self, text as text_of_span};
use jointlambda_runtime::{
    ValuesOf,
    client::MAX_LISTED,
    definition::{Definition, NodeKind},
    runtime::Options,
};

/// The id of the flag `--full`. No field of a program's own flags can have it.
const FULL: &str = "full report";

/// `run`.
#[derive(Debug, Args)]
#[group(skip)]
pub(super) struct RunArgs {
    /// The input: JSON, a file with JSON (`@FILE`, or its path), or `-` for stdin.
    ///
    /// The JSON follows the rules of the HTTP API. The CLI also refuses an unknown field if the same object lacks a field, which
    /// is then probably misspelt. The forms of the web UI refuse every unknown field.
    #[arg(long, value_name = "JSON|FILE|-", allow_hyphen_values = true)]
    pub(super) input: Option<String>,
    /// Start the runs that an event would start: a file with the JSON that the cloud delivers, or `-` for stdin.
    ///
    /// Several events in the file run one after the other, each with the input and the run key that it would get on a cloud. With
    /// `--store`, a later command recognises a repeated event. An event that crashes your code also crashes the CLI.
    #[arg(long = "event", id = "run-event", value_name = "FILE|-", conflicts_with_all = ["input", "id"])]
    pub(super) event: Option<String>,
    /// The run key (default: a new one). Repeating a run key does not start a second run
    #[arg(long, value_name = "KEY", allow_hyphen_values = true)]
    pub(super) id: Option<String>,
    /// Keep the run state in this directory, so that the run can be resumed by its run key
    #[arg(long, value_name = "DIR")]
    pub(super) store: Option<PathBuf>,
    #[cfg(feature = "deployed")]
    #[command(flatten)]
    pub(super) deployed: Deployed,
    /// How long the services take: none, tokyo, wan or realistic
    #[arg(long, value_name = "PROFILE", default_value = "none")]
    pub(super) latency: Profile,
    /// Skip the run's waits: `sleep("3 days")` ends immediately. No signal can arrive, so a wait for one with `within` times out
    #[arg(long, conflicts_with = "store")]
    pub(super) skip_time: bool,
    #[command(flatten)]
    pub(super) times: Times,
    /// Print one JSON object: the result, what ran when, usage and cost
    #[arg(long)]
    pub(super) json: bool,
    /// Print the whole result and, on embedded clouds, the table of usage and cost
    #[arg(long = "full", id = FULL, conflicts_with = "json")]
    pub(super) full: bool,
    /// Also write an HTML report of the run, as one self-contained file
    #[arg(long, value_name = "FILE")]
    pub(super) html: Option<PathBuf>,
    /// Include the result in the HTML report, which draws each `data:image/…` string in it as a picture
    #[arg(long = "show-values", id = "run-show-values", requires = "html")]
    pub(super) show_values: bool,
    /// Only start the run, and print its key
    #[arg(long = "detach", id = "run-detach", conflicts_with_all = ["html", "skip_time", FULL])]
    pub(super) detach: bool,
    #[command(flatten)]
    pub(super) options: StartOptions,
}

/// How long a run may take, and is kept.
#[derive(Clone, Debug, Default, Args)]
#[group(skip)]
pub(super) struct Times {
    /// Fail the run if it has not ended so long after its start: `90s`, `5m`, `2h`, `3d`; unless given, the
    /// workflow's `deadline`, or time for its waits
    #[arg(long, value_name = "TIME", value_parser = span)]
    deadline: Option<Duration>,
    /// Keep what is stored of the run for so long after its end; 8 days unless given. Give `resume`
    /// and `redrive` the same
    #[arg(long, value_name = "TIME", value_parser = span)]
    retention: Option<Duration>,
}

impl Times {
    /// The flags that set these times again, each with a blank before it.
    pub(super) fn words(&self) -> String {
        let word = |flag: &str, time: Option<Duration>| {
            time.map(|time| format!(" --{flag} {}", text_of_span(time.as_millis() as u64)))
        };
        [word("deadline", self.deadline), word("retention", self.retention)].into_iter().flatten().collect()
    }

    /// Puts these times into `options`, where they are given.
    pub(super) fn over(&self, options: Options) -> Options {
        let options = self.deadline.into_iter().fold(options, Options::deadline);
        self.retention.into_iter().fold(options, Options::retention)
    }

    /// Checks these times against a deployment with these options: its tables keep rows only for that long.
    #[cfg(feature = "deployed")]
    pub(super) fn within(
        &self,
        options: Options,
        workflow: jointlambda_runtime::untyped::AnyWorkflow,
    ) -> Result<Options, Trouble> {
        let longer = self.deadline.filter(|deadline| *deadline > options.deadline_of(workflow));
        match (longer, self.retention) {
            (None, None) => Ok(self.over(options)),
            (longer, _) => {
                let key = if longer.is_some() { "deadline" } else { "retention" };
                Err(Trouble::new(format!("the {key} is that of the deployment"))
                    .hint(format!("write `{key} = \"…\"` in the settings, and deploy again")))
            }
        }
    }
}

/// A run, and where it is: all that `cancel` needs to know.
#[derive(Debug, Args)]
#[group(skip)]
pub(super) struct StoredRun {
    /// The run key, or the run's id.
    ///
    /// The key of a series stands for its newest run, unless an ordinary run has that key.
    #[arg(
        value_name = "KEY",
        required_unless_present = "id",
        conflicts_with = "id",
        allow_negative_numbers = true
    )]
    key: Option<String>,
    /// The run key as a flag, as for `run`
    #[arg(long, value_name = "KEY", allow_hyphen_values = true)]
    id: Option<String>,
    #[command(flatten)]
    pub(super) at: At,
}

impl StoredRun {
    /// The key of the run.
    pub(super) fn key(&self) -> &str {
        self.key.as_deref().or(self.id.as_deref()).unwrap_or_default()
    }
}

/// `list`.
#[derive(Debug, Args)]
pub(super) struct ListArgs {
    #[command(flatten)]
    pub(super) at: At,
    /// Also list runs that have ended, as `--status`, `--tag` and `--error` do. Except on PostgreSQL, a list that includes returned runs scans the whole table
    #[arg(long)]
    pub(super) all: bool,
    #[command(flatten)]
    pub(super) filter: FilterArgs,
    /// Continue after the previous page, whose last line has this token
    #[arg(long, value_name = "PAGE", value_parser = page)]
    pub(super) page: Option<(u64, String)>,
    /// How many runs to list at most
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = limit_parser())]
    pub(super) limit: usize,
    /// Print one JSON object
    #[arg(long)]
    pub(super) json: bool,
}

pub(super) fn span(text: &str) -> Result<Duration, String> {
    span::parse(text).map(Duration::from_millis).map_err(|why| why.to_string())
}

fn step(text: &str) -> Result<ValuesOf, &'static str> {
    let (node, path) = text.find('[').map_or((text, "[]"), |at| text.split_at(at));
    Ok(ValuesOf::Step(
        node.trim().to_owned(),
        serde_json::from_str(path).map_err(|_| "write it like `charge[3, 0]`")?,
    ))
}

/// Parses a page: when the last run of the previous page was started, and its key.
fn page(text: &str) -> Result<(u64, String), String> {
    let (at, key) = text.split_once('/').ok_or("copy it from the end of the list before")?;
    Ok((at.parse().map_err(|_| "copy it from the end of the list before")?, key.to_owned()))
}

/// `trace`.
#[derive(Debug, Args)]
pub(super) struct TraceArgs {
    #[command(flatten)]
    pub(super) run: StoredRun,
    /// Print one JSON object: every call, when it was dispatched and when it was committed
    #[arg(long)]
    pub(super) json: bool,
    /// Write an HTML report of the run instead, as one self-contained file
    #[arg(long, value_name = "FILE", conflicts_with = "json")]
    pub(super) html: Option<PathBuf>,
    #[command(flatten)]
    pub(super) spans: SpanArgs,
}

/// `resume`. Its deadline is that of the run.
#[derive(Debug, Args)]
pub(super) struct ResumeArgs {
    #[command(flatten)]
    run: StoredRun,
    /// How long the services take: none, tokyo, wan or realistic
    #[arg(long, value_name = "PROFILE", default_value = "none")]
    latency: Profile,
    /// As it was given to `run`
    #[arg(long, value_name = "TIME", value_parser = span)]
    retention: Option<Duration>,
    /// Print one JSON object: the result, what ran when, usage and cost
    #[arg(long)]
    json: bool,
    /// Print the whole result and, on embedded clouds, the table of usage and cost
    #[arg(long = "full", id = FULL, conflicts_with = "json")]
    full: bool,
}

impl From<ResumeArgs> for AgainArgs {
    fn from(ResumeArgs { run, latency, retention, json, full }: ResumeArgs) -> Self {
        AgainArgs { run, latency, times: Times { deadline: None, retention }, json, full, upgrade: false }
    }
}

/// `redrive`.
#[derive(Debug, Args)]
pub(super) struct AgainArgs {
    #[command(flatten)]
    pub(super) run: StoredRun,
    /// Continue the run on this version, if the run is on another version of the lock file
    #[arg(long)]
    pub(super) upgrade: bool,
    /// How long the services take: none, tokyo, wan or realistic
    #[arg(long, value_name = "PROFILE", default_value = "none")]
    pub(super) latency: Profile,
    #[command(flatten)]
    pub(super) times: Times,
    /// Print one JSON object: the result, what ran when, usage and cost
    #[arg(long)]
    pub(super) json: bool,
    /// Print the whole result and, on embedded clouds, the table of usage and cost
    #[arg(long = "full", id = FULL, conflicts_with = "json")]
    pub(super) full: bool,
}

/// `result`.
#[derive(Debug, Args)]
pub(super) struct ResultArgs {
    #[command(flatten)]
    pub(super) run: StoredRun,
    /// Print one JSON object: the run, with what it returned
    #[arg(long)]
    pub(super) json: bool,
}

/// `status`.
#[derive(Debug, Args)]
pub(super) struct StatusArgs {
    #[command(flatten)]
    pub(super) run: StoredRun,
    /// Also print the input, the result, and the arguments, failed attempts and results of calls
    #[arg(long)]
    pub(super) show_values: bool,
    /// The same for only this step, such as `charge` or `charge[3, 0]`
    #[arg(long, value_name = "STEP", value_parser = step)]
    pub(super) step: Option<ValuesOf>,
    /// Print one JSON object: the run, and the state of every step
    #[arg(long)]
    pub(super) json: bool,
}

/// `signal`.
#[derive(Debug, Args)]
pub(super) struct SignalArgs {
    /// The ticket, which is the callback token that the run has handed out
    #[arg(value_name = "TICKET")]
    pub(super) ticket: String,
    /// The signal's value: JSON, or `-` for stdin
    #[arg(long, value_name = "JSON|-", allow_hyphen_values = true)]
    pub(super) value: String,
    #[command(flatten)]
    pub(super) at: At,
    /// Print one JSON object: whether the signal was accepted
    #[arg(long)]
    pub(super) json: bool,
}

/// `graph`.
#[derive(Debug, Args)]
pub(super) struct GraphArgs {
    /// How to draw it
    #[arg(long, default_value = "text", value_parser = format_parser())]
    pub(super) format: Format,
    /// Write it to a file
    #[arg(long, short, value_name = "FILE")]
    pub(super) output: Option<PathBuf>,
}

/// `definition`.
#[derive(Debug, Args)]
pub(super) struct DefinitionArgs {
    /// Print the whole definition as JSON
    #[arg(long)]
    pub(super) json: bool,
}

fn limit_parser() -> impl clap::builder::TypedValueParser<Value = usize> {
    use clap::builder::{RangedU64ValueParser, TypedValueParser as _};
    RangedU64ValueParser::<u64>::new().range(1..=MAX_LISTED as u64).map(|limit| limit as usize)
}

fn format_parser() -> ValueParser {
    use clap::builder::{PossibleValuesParser, TypedValueParser as _};
    let names = PossibleValuesParser::new(Format::ALL.map(Format::name));
    let parser = names.map(|name| {
        let found = Format::ALL.into_iter().find(|format| format.name() == name);
        found.expect("only names of formats are possible")
    });
    ValueParser::new(parser)
}

const RUN_DETAILS: &str = "\
The command also prints a timeline, and the `info` log lines of the workflow's crate. On embedded clouds, it
prints one line with the estimated cost too.

On a terminal, a result whose JSON needs more than eight lines is shortened. If the result's type implements
`Display`, and that text fits into eight lines, you see that text. Otherwise you see the start of the JSON. A
pipe always gets the whole result.

If the run is in memory, and an `#[init]` function has failed three times, the command stops with that error.
A deployment keeps retrying until the run's deadline.

With `main!(Workflow, Flags)`, you can add your own flags to this command. If one of yours is named `--full`,
jointlambda's flag becomes `--full-report`. If one is named `--show-values`, `--detach`, `--event`, `--stage`,
`--tag` or `--context`, jointlambda's flag gets the prefix `run-`, as in `--run-detach`. Any other collision
of names is an error.";

const STATUS_DETAILS: &str = "\
For an `Err`, the command prints the name of the variant and the message, but no other field. For a cleanup
run, it shows the aborted run. It prints up to 12 children of each run, and reads at most 200 descendants in
total, as the web UI does.

If the table of a cloud other than the home cannot be read, the command says so, and shows the rest
of the run.";

const RESULT_DETAILS: &str = "A value that no longer fits this version's type is printed as it is stored.";

const LIST_DETAILS: &str = "\
To list other runs than the open ones, add a filter, such as `--status failed` for runs that failed, or
`--status err` for runs that returned an `Err`. A damaged run is named by its id, and needs `--all` if it has
ended.

If a cloud is down, the command lists the workflows whose home is elsewhere, names the others, and
exits with 2.";

const TRACE_DETAILS: &str = "\
The timeline shows when and where each call ran. It has up to 12 children of each run, and at most 200
descendants in total. An exported trace has all descendants.";

const PURGE_DETAILS: &str = "\
In a deployment, every cloud must be up. That holds even with `state = \"home\"`, because a run may have stored
something elsewhere before you added that setting. With a quorum, all three stores must be up, except one that
is marked as `lost`.

In a `--store`, a run can be purged at once, unless another process has had the store open since before the
run ended. The store's file is then rewritten, so that no deleted value stays in it. If the rewrite fails, so
does this command, and each later process tries again.

With a filter, the command purges the matching runs that have ended. All of them share one scan of DynamoDB.";

const RESUME_DETAILS: &str = "\
In a deployment, the command sends the run's open calls again. It prints the result and a timeline, as `run`
does.";

const REDRIVE_DETAILS: &str = "\
You can also redrive a run that ended with an `Err` from one of its functions. In an open run, the command
repeats a parallel branch that has failed.

With a run key, the command waits for the run to end, and prints the result and a timeline, as `run` does.
With a filter, it does not wait. Nor does it wait for a deployed run of a series, whose end may be months
away. With `--database`, it waits for such a run too, because it runs the functions in its own process.";

const DEFINITION_DETAILS: &str = "\
The hash names the workflow's definition. Other commands show a version by an id of 8 digits, which also
covers the tables. If the hash and the tables are those of the last release, a release is in place.

The successor table says what can follow each call.";

/// The command of a workflow. `augment` adds the program's own flags to `run`.
pub(super) fn command(
    definition: &Definition,
    augment: Option<fn(Command) -> Command>,
) -> Result<Command, Trouble> {
    let name = program_name(definition);
    let named = |command: Command| command.mut_arg(FULL, |full| full.long(full_flag(augment)));
    let run = named(run_command(definition, augment, &name)?);
    let status = StatusArgs::augment_args(Command::new("status"))
        .about("Print the status of a run and of each of its steps")
        .details(STATUS_DETAILS)
        .after_help(format!("Example:\n  {name} status monday --store runs"));
    let result = ResultArgs::augment_args(Command::new("result"))
        .about("Print what a run returned")
        .details(RESULT_DETAILS)
        .after_help(format!("Example:\n  {name} result monday --store runs"));
    let list = ListArgs::augment_args(Command::new("list"))
        .about("List the open runs, or all runs")
        .details(LIST_DETAILS)
        .after_help(format!(
            "Examples:\n  {name} list --store runs\n  {name} list --store runs --status failed --since 2h\n  {name} list --store runs --all --json"
        ));
    let trace = TraceArgs::augment_args(Command::new("trace"))
        .about("Draw a timeline of a run's calls, or export the run as a trace")
        .details(TRACE_DETAILS)
        .after_help(format!(
            "Examples:\n  {name} trace monday --store runs\n  {name} trace monday --store runs --html monday.html\n  {name} trace monday --store runs --otlp http://127.0.0.1:4318   # with the feature `telemetry`"
        ));
    let send = StartOptions::only_with("series", crate::send::SendArgs::augment_args(Command::new("send")))
        .about("Send a message to a topic of a run or a series")
        .after_help(format!(
            "Examples:\n  {name} send KEY TOPIC --value '\"hello\"' --store runs\n  {name} send KEY TOPIC --value 3 --series --wait 20s --store runs"
        ));
    let signal = SignalArgs::augment_args(Command::new("signal"))
        .about("Send a signal to a waiting run")
        .after_help(format!("Example:\n  {name} signal TICKET --value true --store runs"));
    let cancel = StoredRun::augment_args(Command::new("cancel"))
        .about("Cancel a run, so that it starts no further calls")
        .arg(
            Arg::new("skip-cleanup")
                .long("skip-cleanup")
                .action(clap::ArgAction::SetTrue)
                .help("Start no cleanup run, so that nothing is undone"),
        )
        .arg(Arg::new("json").long("json").action(clap::ArgAction::SetTrue).help("Print one JSON object"))
        .after_help(format!(
            "Examples:\n  {name} cancel monday --store runs\n  {name} cancel --tag customer=42 --store runs"
        ));
    let cancel = bulk::augment(cancel, &["key", "id"]);
    let purge = StoredRun::augment_args(Command::new("purge"))
        .about("Delete the data of a run that has ended, which frees its run key")
        .details(PURGE_DETAILS)
        .arg(
            Arg::new("series")
                .long("series")
                .action(clap::ArgAction::SetTrue)
                .help("KEY names a series: remove all its runs. This cannot be combined with `--dry-run`"),
        )
        .arg(
            Arg::new("dry-run")
                .long("dry-run")
                .action(clap::ArgAction::SetTrue)
                .conflicts_with("series")
                .help("Say which runs would be removed and which would be refused, and change nothing"),
        )
        .arg(
            Arg::new("json")
                .long("json")
                .action(clap::ArgAction::SetTrue)
                .conflicts_with_all(["key", "id"])
                .help("With a filter: print one JSON object"),
        )
        .after_help(format!(
            "Examples:\n  {name} purge monday --store runs\n  {name} purge --tag customer=42 --dry-run --store runs"
        ));
    let purge = bulk::augment(purge, &["key", "id", "series"]);
    let resume = named(ResumeArgs::augment_args(Command::new("resume")))
        .about("Continue a run whose process was stopped, and wait for its end")
        .details(RESUME_DETAILS)
        .after_help(format!("Example:\n  {name} resume monday --store runs"));
    let redrive = named(AgainArgs::augment_args(Command::new("redrive")))
        .about("Retry a failed or cancelled run from where it stopped")
        .details(REDRIVE_DETAILS)
        .after_help(format!("Examples:\n  {name} redrive monday --store runs\n  {name} redrive --error timeout --since 2h --store runs"));
    let redrive = bulk::augment(redrive, &["key", "id", "deadline", "retention"]);
    let graph = GraphArgs::augment_args(Command::new("graph"))
        .about("Draw the workflow")
        .after_help(format!("Examples:\n  {name} graph\n  {name} graph --format svg -o workflow.svg"));
    let plan = PlanArgs::augment_args(Command::new("plan"))
        .about("Find the best cloud for each function, from the times of earlier runs")
        .details(super::plan::DETAILS)
        .after_help(format!(
            "Examples:\n  {name} plan --store runs\n  {name} plan --input input.json --deadline 3s --quantile p95\n  {name} plan --store runs --what-if FUNCTION=CLOUD\n  {name} plan --store runs --budget 0.40/1000 --apply"
        ));
    let show = DefinitionArgs::augment_args(Command::new("definition"))
        .about("Print the hash, clouds, functions and successor table of the workflow")
        .details(DEFINITION_DETAILS)
        .after_help(format!("Examples:\n  {name} definition\n  {name} definition --json"));
    let about = if definition.doc.is_empty() {
        format!("The workflow `{}`", definition.name)
    } else {
        format!("{}: {}", definition.name, definition.doc)
    };
    let command = Command::new(definition.name)
        .about(about)
        .after_help(format!("Example:\n  {}", example(definition, &name)))
        .subcommand_required(true)
        .arg_required_else_help(true)
        .disable_help_subcommand(true)
        .subcommands([
            run,
            resume,
            result,
            list,
            status,
            trace,
            signal,
            send,
            super::follow::command(&name),
            cancel,
            redrive,
            super::series::command(&name),
            purge,
            graph,
            plan,
            show,
        ]);
    let command = command.subcommands(super::repair::commands(&name)).subcommands([
        super::lock::command(&name),
        bulk::augment(super::upgrade::command(&name), &["keys", "dry_run", "wait"]),
        super::overview::command(&name),
        super::schedule::command(&name),
        super::limit::command(&name),
        super::doctor::command(&name),
    ]);
    #[cfg(feature = "deployed")]
    let command = command.subcommands([
        super::logs::command(&name),
        super::quorum::command(&name),
        super::token::command(&name),
    ]);
    #[cfg(feature = "ui")]
    let command = command.subcommand(super::ui::command(&name));
    Ok(crate::help::with_groups(command))
}

/// The name of the flag for the full report. A program's own `--full` keeps its meaning.
pub(super) fn full_flag(augment: Option<fn(Command) -> Command>) -> &'static str {
    if is_taken(augment, "full") { "full-report" } else { "full" }
}

fn is_taken(augment: Option<fn(Command) -> Command>, flag: &str) -> bool {
    let has = |arg: &Arg| {
        arg.get_long().into_iter().chain(arg.get_all_aliases().unwrap_or_default()).any(|name| name == flag)
    };
    augment.is_some_and(|augment| augment(Command::new("run")).get_arguments().any(has))
}

/// A flag with an id like `run-NAME` is younger than some programs. If one has its own `--NAME`, ours is `--run-NAME`.
fn yielding(run: Command, augment: Option<fn(Command) -> Command>) -> Command {
    let taken = ["run-show-values", "run-detach", "run-event"]
        .into_iter()
        .chain(cfg!(feature = "deployed").then_some("run-stage"))
        .chain(StartOptions::FLAGS)
        .filter(|id| is_taken(augment, &id["run-".len()..]));
    taken.fold(run, |run, id| run.mut_arg(id, |flag| flag.long(id)))
}

fn run_command(
    definition: &Definition,
    augment: Option<fn(Command) -> Command>,
    name: &str,
) -> Result<Command, Trouble> {
    let has_flags = augment.is_some();
    let mut own = Command::new("run");
    if let Some(augment) = augment {
        own = augment(own);
    }
    let plain = yielding(RunArgs::augment_args(Command::new("run")), augment)
        .mut_arg(FULL, |full| full.long(full_flag(augment)));
    if let Some(taken) = own.get_arguments().find(|arg| plain.get_arguments().any(|other| clash(arg, other)))
    {
        let name = taken.get_long().unwrap_or(taken.get_id().as_str());
        return Err(Trouble::new(format!("your flag `--{name}` collides with a flag of `run`"))
            .hint("give it another name: `#[arg(long = \"…\", id = \"…\")]`"));
    }
    let flags: Vec<_> = own.get_arguments().map(|arg| arg.get_id().clone()).collect();
    let mut examples = vec![if has_flags { format!("{name} run") } else { example(definition, name) }];
    if has_flags || !definition.params.is_empty() {
        examples.push(format!("{name} run --input input.json --latency tokyo"));
        examples.push(format!("{name} run --input - --store runs --id monday < input.json"));
    }
    if definition.nodes.iter().any(|node| matches!(node.kind, NodeKind::Join { wait: Some(_), .. })) {
        examples.push(format!("{} --skip-time", examples[0]));
    }
    let run = yielding(RunArgs::augment_args(own), augment)
        .about("Start a run, wait for its end, and print its result")
        .details(RUN_DETAILS)
        .after_help(format!("Examples:\n  {}", examples.join("\n  ")));

    let needs_input = !has_flags && !definition.params.is_empty();
    // clap does not require a flag beside one that conflicts with it.
    let run = run.mut_arg("run-event", |event| event.conflicts_with_all(flags.clone()));
    Ok(run.mut_arg("input", |input| input.conflicts_with_all(flags).required(needs_input)))
}

fn clash(one: &Arg, other: &Arg) -> bool {
    one.get_id() == other.get_id()
        || one.get_long().is_some_and(|long| Some(long) == other.get_long())
        || matches!(one.get_long(), Some("help"))
}

fn example(definition: &Definition, name: &str) -> String {
    let fields = definition.params.iter().map(|param| format!("\"{param}\": …"));
    match definition.params {
        [] => format!("{name} run"),
        [""] => format!("{name} run --input '<JSON>'"),
        [param] => format!("{name} run --input '<{param} as JSON>'"),
        _ => format!("{name} run --input '{{{}}}'", fields.collect::<Vec<_>>().join(", ")),
    }
}

/// The program's name on the command line.
pub(super) fn program_name(definition: &Definition) -> String {
    let path = env::args_os().next().map(PathBuf::from);
    let name =
        path.as_ref().and_then(|path| path.file_stem()).map(|name| name.to_string_lossy().into_owned());
    name.unwrap_or_else(|| definition.name.to_owned())
}

/// Reads the flags of a command.
pub(super) fn parse<T: FromArgMatches>(matches: &ArgMatches) -> Result<T, Trouble> {
    T::from_arg_matches(matches).map_err(|error| Trouble::new(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use jointlambda_testkit::sample;

    #[test]
    fn the_command_is_consistent_and_has_help_with_examples() {
        let command = command(&sample::ALL, None).unwrap();
        command.clone().debug_assert();
        for mut command in command.get_subcommands().cloned() {
            let help = command.render_long_help().to_string();
            assert!(help.contains("Example"), "{help}");
        }
    }

    #[test]
    fn a_flag_that_run_has_itself_is_refused() {
        let augment = |command: Command| command.arg(Arg::new("other").long("store"));
        let trouble = command(&sample::ALL, Some(augment)).unwrap_err().lines();
        assert!(trouble.contains("collides with a flag of `run`"), "{trouble}");
    }

    #[test]
    fn flags_and_input_exclude_each_other_and_a_required_flag_is_waived_by_the_input() {
        let augment = |command: Command| command.arg(Arg::new("size").long("size").required(true));
        let command = command(&sample::ALL, Some(augment)).unwrap();
        let parse = |args: &[&str]| command.clone().try_get_matches_from(args).map(|_| ());
        parse(&["w", "run", "--size", "1"]).unwrap();
        parse(&["w", "run", "--input", "5"]).unwrap();
        parse(&["w", "run", "--input", "-5"]).unwrap();
        assert!(parse(&["w", "run"]).is_err());
        assert!(parse(&["w", "run", "--input", "5", "--size", "1"]).is_err());
    }

    #[test]
    fn a_key_that_looks_like_a_flag_is_given_as_one() {
        let command = command(&sample::ALL, None).unwrap();
        let parse = |args: &[&str]| command.clone().try_get_matches_from(args).map(|_| ());
        parse(&["w", "status", "-5", "--store", "s"]).unwrap();
        parse(&["w", "status", "--id", "-x", "--store", "s"]).unwrap();
        let error = parse(&["w", "status", "-x", "--store", "s"]).unwrap_err();
        let lines = Trouble::of_the_command_line(&error, "w").lines();
        assert!(lines.contains("hint: give a key that begins with `-` as `--id`; see "), "{lines}");
    }

    #[test]
    fn an_unknown_profile_is_answered_with_the_valid_ones() {
        let command = command(&sample::ALL, None).unwrap();
        let args = ["w", "run", "--input", "5", "--latency", "osaka"];
        let error = command.try_get_matches_from(args).unwrap_err().to_string();
        assert!(error.contains("use none, tokyo, wan or realistic"), "{error}");
    }
}
