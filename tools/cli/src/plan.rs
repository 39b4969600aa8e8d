//! `plan`: finds the best cloud and memory size for each function, from measured runs or from the user's figures.

mod given;
mod latencies;
mod object;
mod picture;
mod quantile;
mod savings;
mod text;

use std::{
    io,
    path::{Path, PathBuf},
    process::ExitCode,
    str::FromStr,
    time::Duration,
};

use clap::Args;
use jointlambda_local::{
    Profile,
    embedded::{Embedded, config_of},
};
use jointlambda_plan::{
    Figure, Front, Goal, Inputs, Margin, Move, Origin, Place, Plan, Planner, Saving, Seat, allowed,
};
use jointlambda_providers::Card;
use jointlambda_runtime::{
    RunReport, Status, Which,
    client::Client,
    definition::{CloudDef, CloudIndex, Definition, FunctionIndex, NodeIndex},
    untyped::AnyInput,
};
use jointlambda_settings::{FILE, File, Mistake, Placement, for_workflow, with_placement};

#[cfg(feature = "deployed")]
use super::place::deployed::Deployed;
use super::{
    Cli,
    args::span,
    exit::{Trouble, say},
    input, json,
    place::{At, Use},
    print, put,
    run::runtime,
};
use given::{Given, position, sized};
use latencies::Latencies;
use quantile::{Quantile, Simulation};

/// How often the workflow is run to measure its functions.
const PROBES: usize = 10;

/// What `plan --help` says below its summary.
pub(super) const DETAILS: &str = r#"The search compares plans by cost and time. It is exact, so it misses no better plan. For a very large
workflow, `plan` may have to approximate, and then says so. The text shows about a dozen plans at most.
`--json` lists all of them, with the suggested edits in the field `savings`.

`plan` also suggests edits of your code:
- The saving of each edit assumes that you make only that edit.
- A suggestion of chunks multiplies the function's memory by the size of the chunk, and includes the cost of
  that memory. A new AWS account allows only 3,008 MB.
- The saving without a GPU assumes that the function is just as fast, so `plan` also prints the time up to
  which the edit saves money. Check that the function's `timeout` is long enough.
- `plan` suggests neither chunks nor `pure` for functions on your own servers, and no chunks for functions
  with an image or a GPU.

`plan` makes these assumptions:
- It knows the prices and locations of 34 regions of AWS and 20 of Alibaba Cloud, and uses the provider's
  default prices elsewhere. Some prices of Alibaba Cloud are unverified. Function Compute's minimum of $0.0014
  for each function in each hour with a call is left out.
- Distances are estimates. If your traffic goes between the two providers, or crosses the border of mainland
  China, measure the distance yourself. Your own servers have the distance 0 to every cloud, and clients are
  in the city of the home.
- Your account has no quotas. By default, Function Compute allows only three cards of the default type at
  once, so further GPU calls wait.
- Batches are as full as in earlier runs, or full if there are no such runs.
- With `state = "home"`, every function stores its result on the home, and every fan-in stays there.
- Each cloud is in the region that your code names. The setting `same_as` is ignored.
- With a quorum, the estimate counts the requests to both stores of a row, but not the traffic between them.

Settings such as `gpu_type`, ARM processors and a quorum change the cost. With `--target`, `plan` reads the
settings of that deployment. Otherwise, with `--apply`, it reads the file that it will write. Without either
flag it reads only `state`, and assumes the smallest GPU card that has enough memory.

With `--given`, your own figures override the measured ones. Every field is optional:
  {
    "functions": { "recognise": { "AWS": 1500, "ALIYUN": 400 } },
    "memory": { "extract": { "AWS": { "1024": 260, "2048": 150 } } },
    "calls": { "extract": 8 },
    "bytes": { "split": 40000 },
    "chunks": { "map": 10 },
    "batches": { "recognise": 2.5 },
    "prices": { "SERVER": { "gb_second": 0.000002 } },
    "distances": { "SERVER": { "AWS": 12 } },
    "latencies": { "table_ms": 7, "invoke_ms": 25 }
  }

The fields of `--given` have these meanings:
- `functions`: how long one call takes on each cloud, in milliseconds, if it runs alone. `plan` assumes that
  the branches of a chunk use the CPU all the time. That estimate is too high for branches that wait for I/O,
  so let `plan` measure real runs of those.
- `memory`: the same for other memory sizes, in MB. `plan` considers only sizes that the function's failover
  clouds offer too.
- `calls`: how many times one run calls a function, or passes a fan-in. A fan-out has the name of its fan-in,
  such as `map`.
- `bytes`: how many bytes a call passes on.
- `chunks`: how many branches one invocation runs. Give this if the argument of `.chunks(…)` is not a literal,
  or to try another size.
- `batches`: the average number of calls in a batch.
- `prices`: what a cloud charges, in US dollars. The fields are `invocations_per_million`, `gb_second`,
  `vcpu_second`, `gpu_gb_second`, `table_writes_per_million`, `table_reads_per_million`,
  `object_puts_per_million`, `object_gets_per_million` and `egress_gb`.
- `distances`: the milliseconds that the distance between two clouds adds to a round trip. Two clouds in one
  city have the distance 0.
- `latencies`: times that replace those of `--latency`, as `cargo jointlambda verify` measures them.
  `invoke_ms`, `table_ms` and `object_ms` are the times to invoke a function, and to access the database and
  the object store, within one cloud. `invoke_cross_ms`, `table_cross_ms` and `object_cross_ms` are the same
  times between clouds, and include the distance. `queue_ms` is the wait in the provider's queue, and
  `cold_start_ms` is the time of a cold start."#;

/// `plan`.
#[derive(Debug, Args)]
pub(super) struct PlanArgs {
    /// Learn from the runs in this directory, which was given to `run`
    #[arg(long, value_name = "DIR")]
    store: Option<PathBuf>,
    #[cfg(feature = "deployed")]
    #[command(flatten)]
    deployed: Deployed,
    /// From how many of the newest runs to learn
    #[arg(long, value_name = "N", default_value_t = 200)]
    runs: usize,
    /// Learn by running the workflow on embedded clouds with this input: JSON, a file, or `-` for stdin
    #[arg(long, value_name = "JSON|FILE|-", allow_hyphen_values = true)]
    input: Option<String>,
    /// Figures that replace measured ones: times of functions by cloud and memory size, calls, bytes, prices
    #[arg(long, value_name = "JSON|FILE")]
    given: Option<String>,
    /// How long the services take: none, tokyo, wan or realistic.
    ///
    /// `tokyo` models two providers in one city, with a round trip of 8 ms between them. Its times are the same for all regions,
    /// and `plan` adds the estimated distance between the regions. `wan` has the times of `tokyo` within each cloud, and a round
    /// trip of 40 ms between all clouds instead of the estimated distances.
    ///
    /// `realistic` has the times of `tokyo`. But in the simulation for `--quantile`, each time is up to 20 % longer at random,
    /// and a failed invocation is retried only after the provider's real delay. With `none`, the services take no time, and only
    /// the distances count.
    #[arg(long, value_name = "PROFILE", default_value = "tokyo")]
    latency: Profile,
    /// Use these clouds alone
    #[arg(long, value_name = "CLOUD,…", value_delimiter = ',')]
    clouds: Vec<String>,
    /// The cheapest plan whose runs take no longer: `800ms`, `3s`
    #[arg(long, value_name = "TIME", value_parser = span, conflicts_with = "budget")]
    deadline: Option<Duration>,
    /// Share of runs that must meet `--deadline`, instead of the average: `p95`. Needs `--input`
    #[arg(long, value_name = "pN", requires_all = ["deadline", "input"])]
    quantile: Option<Quantile>,
    /// The fastest plan that costs no more, in US dollars: `0.40/1000` is for 1,000 runs
    #[arg(long, value_name = "USD/RUNS")]
    budget: Option<Budget>,
    /// Compare the current plan with one that has a function, or the row of a fan-in, on another cloud,
    /// or with other memory
    #[arg(long, value_name = "NAME=CLOUD[:MB]", conflicts_with_all = ["deadline", "budget", "quantile"])]
    what_if: Vec<String>,
    /// Write the plan into the settings, for `cargo jointlambda build`; `-` prints it as settings
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = FILE)]
    apply: Option<PathBuf>,
    /// Draw the plans into a file
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

/// The price of a run.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Budget {
    usd: f64,
}

impl FromStr for Budget {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (usd, runs) = text.split_once('/').unwrap_or((text, "1"));
        let number =
            |text: &str| text.parse::<f64>().ok().filter(|number| number.is_finite() && *number >= 0.0);
        let (usd, runs) = number(usd).zip(number(runs)).ok_or("write `0.40/1000`")?;
        if runs > 0.0 { Ok(Budget { usd: usd / runs }) } else { Err("write `0.40/1000`") }
    }
}

/// The facts to report about plans.
struct PlanFacts<'t> {
    definition: &'t Definition,
    inputs: &'t Inputs,
    latencies: &'t Latencies,
    /// How many runs the figures come from.
    runs: usize,
    front: &'t Front,
    present: &'t Plan,
    chosen: &'t Plan,
    /// Whether the user has set a goal. Otherwise the goal is the cheapest plan that is as fast as the
    /// present one.
    is_asked: bool,
    moves: Vec<Move>,
    margins: Vec<Margin>,
    /// What edits of the source would save beside the chosen plan.
    savings: Vec<Saving>,
    /// With `--quantile`: the quantile, the measured runs of the plan, and how many plans were run.
    quantile: Option<(Quantile, jointlambda_local::Sample, usize)>,
}

/// Finds plans, and reports them.
pub(super) fn plan(args: &PlanArgs, cli: &Cli) -> Result<ExitCode, Trouble> {
    // A plan chooses among the clouds that the source allows. Of the placement in the settings, only the state and the policies stay.
    let settings = args.settings(cli)?;
    let Placement { state, policies, .. } = settings.placement_with_policies();
    let kept = Placement { state, policies, ..Placement::default() };
    let places = crate::settings_file::places(cli, &settings);
    let own = cli.definition().placed_at(&places, &kept).map_err(|error| Trouble::of(&error))?;

    let text = args.input.as_ref().map(|argument| input::read(argument, io::stdin().lock())).transpose()?;
    let input = || {
        (cli.parse)(text.as_deref().unwrap_or_default(), cli.workflow.parameters(), crate::input::MISSPELT)
    };
    let given = args.given.as_ref().map(|given| Given::read(&input::read(given, io::stdin().lock())?));
    let given = given.transpose()?.unwrap_or_default();
    let mut latencies = Latencies::of(own, args.latency).with(&given.latencies);
    given.apply_distances(own, &mut latencies)?;
    let mut inputs = Inputs::assumed(own, |from, to| latencies.between(from, to));
    let mut reports = args.reports(cli)?;
    if reports.is_empty() && text.is_some() {
        reports = probe(cli, &input)?;
    }
    inputs.learn(own, &args.deployment(cli)?.unwrap_or_default().placement, &reports);

    for (cloud, input) in own.clouds.iter().zip(&mut inputs.clouds) {
        if let Some(gpu_type) =
            settings.clouds.get(cloud.name).and_then(|section| section.gpu_type.as_deref())
        {
            input.prices = input.prices.with_card(Some(card(cloud, gpu_type)?));
        }
        if settings.is_on_arm(cloud.cloud.provider) {
            input.prices = input.prices.on_arm();
        }
    }

    inputs.with_times_alone(own, |inputs| given.apply(own, inputs))?;
    let mut times = inputs.functions.iter().flatten().chain(inputs.resized.values());
    if !times.any(|took| took.mean_ms.origin < Origin::Estimated) {
        return Err(Trouble::new("nothing says how long the functions take")
            .hint("give runs to learn from with `--store`, an input to try with `--input`, or figures with `--given`"));
    }
    inputs.with_times_alone(own, |inputs| inputs.estimate(own));
    inputs.fuses = settings.fusion != Some(false);
    if let Some(replicas) = settings.replicas(own.clouds.iter().map(|cloud| cloud.name)) {
        if args.quantile.is_some() {
            return Err(Trouble::new("`--quantile` does not simulate a quorum")
                .hint("leave it out, and plan for the mean"));
        }
        inputs.replicate(replicas);
    }
    let planner = Planner::new(own, inputs.clone(), args.allowed(own)?);
    let (front, present) = (planner.front(), planner.present());
    let simulated = match (args.quantile, args.deadline) {
        (Some(quantile), Some(deadline)) => {
            let simulation = Simulation {
                workflow: cli.workflow,
                definition: own,
                inputs: &inputs,
                latencies: &latencies,
                input: &input,
            };
            let found = simulation.cheapest(&front, quantile, deadline.as_secs_f64() * 1e3)?;
            Some((quantile, found))
        }
        _ => None,
    };
    let what_if = args.moved(own, &inputs)?;
    let goal = args.goal(&present);
    let chosen = match &simulated {
        Some((_, found)) => found.plan.clone(),
        None if !what_if.is_empty() => {
            let elsewhere = || {
                Trouble::new("something may not be where `--what-if` has it")
                    .hint("`on = [A, B]` or `on = any` lets a function be on several clouds")
            };
            planner.with(&present, &what_if).ok_or_else(elsewhere)?
        }
        None => front.best(goal).map_err(|error| Trouble::of(&error))?.clone(),
    };
    let margins =
        if what_if.is_empty() && simulated.is_none() { planner.margins(goal, &chosen) } else { Vec::new() };
    let told = PlanFacts {
        definition: own,
        inputs: &inputs,
        latencies: &latencies,
        runs: reports.len(),
        front: &front,
        present: &present,
        moves: planner.moves(&present, &chosen),
        margins,
        savings: jointlambda_plan::savings(own, cli.workflow.code().uneven_fan_outs, &inputs, &chosen),
        chosen: &chosen,
        is_asked: args.deadline.is_some() || args.budget.is_some() || !what_if.is_empty(),
        quantile: simulated.map(|(quantile, found)| (quantile, found.sample, found.tried)),
    };
    let (is_patch, placement) = (args.apply.as_deref() == Some(Path::new("-")), chosen.placement(own));
    print(&match (args.json, is_patch) {
        (true, _) => json::document(own.name, object::Object::of(&told))?,
        (false, true) => {
            with_placement("", cli.app.map(|_| own.name), &placement).map_err(|error| Trouble::of(&error))?
        }
        (false, false) => text::text(&told),
    })?;
    if let Some(file) = &args.svg {
        put(&told.picture().svg(own.name), Some(file.clone()))?;
    }
    if let Some(file) = args.apply.as_ref().filter(|_| !is_patch) {
        let has_sizes =
            |name: &str| inputs.resized.keys().any(|(at, _)| name_of(own, Seat::Function(*at)) == name);
        apply(file, cli, placement, has_sizes)?;
    }
    Ok(ExitCode::SUCCESS)
}

impl PlanArgs {
    /// Reports of the newest runs that have returned.
    fn reports(&self, cli: &Cli) -> Result<Vec<RunReport>, Trouble> {
        let at = At {
            store: self.store.clone(),
            #[cfg(feature = "deployed")]
            deployed: self.deployed.clone(),
        };
        if at.words().is_none() {
            return Ok(Vec::new());
        }
        let ask = async |client: &Client| {
            let has_returned = |run: &jointlambda_runtime::RunSummary| {
                run.status == Status::Returned && !run.is_of_another_version
            };
            let list = client.scan(Which::All, self.runs, has_returned).await?;
            let mut reports = Vec::with_capacity(list.runs.len());
            for run in &list.runs {
                reports.push(client.report(&run.run).await?);
            }
            Ok(reports)
        };
        let reports =
            runtime()?.block_on(at.ask(cli, Use::Look, ask))?.map_err(|error| Trouble::of(&error))?;
        if reports.is_empty() {
            return Err(
                Trouble::new("there is no run to learn from").hint("`run` makes one; it has to return")
            );
        }
        Ok(reports)
    }

    /// The settings of the deployment that `--target` names, whose runs are measured.
    #[cfg_attr(not(feature = "deployed"), expect(unused_variables, reason = "there is no deployment"))]
    fn deployment(&self, cli: &Cli) -> Result<Option<File>, Trouble> {
        #[cfg(feature = "deployed")]
        if self.deployed.target.is_some() && self.deployed.database.is_none() {
            let (path, text) = self.deployed.file()?;
            return settings_of(cli, &text).map(Some).map_err(|error| Trouble::of_settings(&error, &path));
        }
        Ok(None)
    }

    /// The settings of the deployment that the plan is for. If none are named, the package's own say where the state is.
    fn settings(&self, cli: &Cli) -> Result<File, Trouble> {
        if let Some(settings) = self.deployment(cli)? {
            return Ok(settings);
        }

        match self.apply.as_deref().filter(|file| *file != Path::new("-")) {
            Some(file) => settings_of(cli, &read(file)?).map_err(|error| Trouble::of(&error)),
            None => Ok(File { state: crate::settings_file::of_workflow(cli)?.state, ..File::default() }),
        }
    }

    fn allowed(&self, definition: &Definition) -> Result<Vec<Vec<CloudIndex>>, Trouble> {
        let names = || definition.clouds.iter().map(|cloud| cloud.name);
        let only = self.clouds.iter().map(|name| position("cloud", name, names()).map(CloudIndex::from));
        let mut only = only.collect::<Result<Vec<_>, _>>()?;
        if only.is_empty() {
            only = (0..definition.clouds.len()).map(CloudIndex::from).collect();
        }
        allowed(definition, &only).map_err(|error| {
            Trouble::of(&error).hint("allow other clouds, in the function's option `on` or with `--clouds`")
        })
    }

    /// The goal. Without one from the user, it is a cheaper plan that is not slower than the present one.
    fn goal(&self, present: &Plan) -> Goal {
        match (self.deadline, self.budget) {
            (Some(deadline), _) => Goal::Within { ms: deadline.as_secs_f64() * 1e3 },
            (None, Some(Budget { usd })) => Goal::For { usd },
            (None, None) => Goal::Within { ms: present.at.time_ms() },
        }
    }

    /// The moves that `--what-if` asks for.
    fn moved(&self, definition: &Definition, inputs: &Inputs) -> Result<Vec<(Seat, Place)>, Trouble> {
        let of = |text: &String| {
            let wrong = || {
                Trouble::new(format!("`{text}` does not say what is where"))
                    .hint("write `--what-if FUNCTION=CLOUD`, or `FUNCTION=CLOUD:MB` with its memory")
            };
            let (name, place) = text.split_once('=').ok_or_else(wrong)?;
            let (cloud, memory) =
                place.split_once(':').map_or((place, None), |(cloud, mb)| (cloud, Some(mb)));
            let cloud = position("cloud", cloud, definition.clouds.iter().map(|cloud| cloud.name))?;
            let (seat, on) = (seat_of(definition, name)?, CloudIndex::from(cloud));
            let Some(memory) = memory else { return Ok((seat, on.into())) };
            let (Seat::Function(function), Ok(memory_mb)) = (seat, memory.parse()) else {
                return Err(wrong());
            };
            let place = sized(definition, function, on, memory_mb)?;
            if place.memory_mb.is_some() && !inputs.resized.contains_key(&(function, place)) {
                let cloud = definition.clouds[cloud].name;
                let given = format!(r#"{{"memory": {{"{name}": {{"{cloud}": {{"{memory_mb}": MS}}}}}}}}"#);
                return Err(Trouble::new(format!(
                    "nothing says how long `{name}` takes with {memory_mb} MB"
                ))
                .hint(format!("add `--given '{given}'`")));
            }
            Ok((seat, place))
        };
        self.what_if.iter().map(of).collect()
    }
}

/// The card that the settings of a cloud name.
fn card(cloud: &CloudDef, gpu_type: &str) -> Result<Card, Trouble> {
    let cards = cloud.cloud.provider.row().gpu_cards;
    let known = cards.iter().find(|card| card.name == gpu_type);

    known.copied().ok_or_else(|| {
        let why = format!(
            "`gpu_type` of `[clouds.{}]` is `{gpu_type}`, which its provider does not offer",
            cloud.name
        );
        Trouble::new(why).hint("`cargo jointlambda build` lists the cards")
    })
}

/// The function or fan-in of this name.
fn seat_of(definition: &Definition, name: &str) -> Result<Seat, Trouble> {
    let fan_in = definition
        .nodes
        .iter()
        .position(|node| definition.function_index(node).is_none() && node.name == name);
    let functions = definition.functions.iter().map(|function| function.name);
    match (functions.clone().position(|function| function == name), fan_in) {
        (Some(function), _) => Ok(Seat::Function(FunctionIndex::from(function))),
        (None, Some(node)) => Ok(Seat::FanIn(NodeIndex::from(node))),
        (None, None) => position("function", name, functions).map(|function| Seat::Function(function.into())),
    }
}

/// Runs the workflow several times in this process, to measure it.
fn probe(cli: &Cli, input: &dyn Fn() -> Result<AnyInput, Trouble>) -> Result<Vec<RunReport>, Trouble> {
    let inputs = (0..=PROBES).map(|_| input()).collect::<Result<Vec<_>, _>>()?;
    let config = config_of(cli.definition());
    runtime()?.block_on(async {
        let clouds = Embedded::of(cli.workflow, config, crate::settings_file::local_options(cli.workflow)?)
            .map_err(|error| Trouble::of(&error))?;
        let sample = clouds.sample_any(inputs, PROBES).await.map_err(|error| Trouble::of(&error))?;
        Ok(sample.reports)
    })
}

/// Settings, which need not be there yet.
fn read(file: &Path) -> Result<String, Trouble> {
    match jointlambda_encoding::read(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        read => read.map_err(|error| Trouble::new(format!("failed to read {}: {error}", file.display()))),
    }
}

/// Reads the part of the settings that is for the workflow.
pub(super) fn settings_of(cli: &Cli, text: &str) -> Result<File, Mistake> {
    let clouds: Vec<_> = cli.definition().clouds.iter().map(|cloud| cloud.name).collect();
    File::read(&for_workflow(text, cli.definition().name, &clouds)?)
}

/// Writes a plan into the settings. A function keeps its memory size there unless the plan had sizes to choose
/// from: it may not fit into less.
fn apply(
    file: &Path,
    cli: &Cli,
    mut placement: Placement,
    has_sizes: impl Fn(&str) -> bool,
) -> Result<(), Trouble> {
    let before = read(file)?;
    let (settings, name) = (File::read(&before).map_err(|error| Trouble::of(&error))?, cli.definition().name);
    let section = (cli.app.is_some() || settings.workflows.contains_key(name)).then_some(name);
    let sizes = settings.placement_of(section).memory;
    for (name, memory_mb) in sizes.into_iter().filter(|(name, _)| !has_sizes(name)) {
        say(format!("note: `{name}` keeps its {memory_mb} MB; the plan has no time for that size"));
        placement.memory.insert(name, memory_mb);
    }
    let text = with_placement(&before, section, &placement).map_err(|error| Trouble::of(&error))?;
    put(&text, Some(file.to_owned()))?;
    say(format!(
        "wrote the plan into {}: `cargo jointlambda build` makes a deployment of it, beside the one before",
        file.display()
    ));
    Ok(())
}

/// The name of a function or fan-in.
fn name_of(definition: &Definition, seat: Seat) -> &'static str {
    match seat {
        Seat::Function(function) => definition.functions[usize::from(function)].name,
        Seat::FanIn(node) => definition.nodes[usize::from(node)].name,
    }
}

/// The name of a cloud, with the memory if that differs from the function's own.
fn place_name(definition: &Definition, place: Place) -> String {
    let cloud = definition.clouds[usize::from(place.cloud)].name;
    place.memory_mb.map_or_else(|| cloud.to_owned(), |memory_mb| format!("{cloud} {memory_mb} MB"))
}

/// The origin of a figure, in one word.
fn origin(figure: Figure) -> &'static str {
    match figure.origin {
        Origin::Measured { .. } => "measured",
        Origin::Declared => "given",
        Origin::Estimated => "estimated",
        Origin::Assumed => "assumed",
    }
}
