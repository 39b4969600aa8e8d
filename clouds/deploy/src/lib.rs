//! The deployment of a workflow: the names of its functions, and where its clouds keep rows and objects.
//! Clients read it from `jointlambda.toml`, deployed functions from their environment. It holds no secrets;
//! each provider has its own variables for those.
//!
//! The public modules are what all backends for real clouds share: how a deployed function handles an event
//! or a signal, timeouts, batch gets, the time of a table, and variables from a secret store.

pub mod account;
mod app;
mod backends;
pub mod batch_get;
pub mod border;
pub mod buckets;
pub mod callbacks;
mod client;
#[cfg(feature = "telemetry")]
pub mod collector;
pub mod credentials;
mod database;
pub mod dead_letter;
mod decoding;
pub mod detached;
mod error;
pub mod event;
pub mod exporter;
pub mod handler;
pub mod http;
#[cfg(feature = "https")]
#[doc(hidden)]
pub mod https;
pub mod in_flight;
pub mod intake;
pub mod lifecycle;
pub mod logs;
mod names;
mod old_tables;
mod options;
mod places;
pub mod process;
pub mod reach;
mod releases;
pub mod secret;
mod signing_secret;
pub mod state_bucket;
pub mod table_clock;
pub mod timeouts;
pub mod uploads;

use std::{env, process::ExitCode, time::Duration};

pub use self::{
    app::{check_app, reached_by},
    backends::{Backends, Platform, Prepare, backends, check_resident_bucket},
    client::{Deployed, Locate},
    database::on_database,
    error::SettingsError,
    names::{Names, workflow_name},
    old_tables::{moved_from, old_databases, old_tables},
    options::{
        accept_signals_as_told, keys_of_environment, options, options_of_environment, telemetry,
        telemetry_of_environment,
    },
    releases::{CountEvents, begin_listing_failures, count_events, set_behind, stop_schedule, uses},
};
use jointlambda_providers::{
    Provider,
    deployed::{ALLOW_HTTP, OPEN_RUNS, PLACEMENT, QUORUM},
};
use jointlambda_runtime::{
    app::AnyApp,
    definition::{
        CloudDef, CloudIndex, Definition, FunctionDef,
        fusion_plan::{Needs, Processes},
        losses::{Loss, Stores, losses},
    },
    id::DeploymentId,
    placement::Misplaced,
    runtime::Options,
};
use jointlambda_settings::{
    Declared, File, Section, Sections, check_endpoint,
    description::{self, Description},
    from_json,
    quorum::Written,
    resolve_with,
};

pub use jointlambda_log::{announce, log};
pub use jointlambda_providers::deployed::{
    CALLBACKS, CALLBACKS_MEMORY_MB, CALLBACKS_TIMEOUT_S, DESCRIBE, EVENTS, EVENTS_AT_ONCE, FUNCTION, HTTP,
    SECRET, SWEEPER, SWEEPER_MEMORY_MB, SWEEPER_TIMEOUT_S,
};
pub use jointlambda_quorum as quorum;
pub use jointlambda_settings::{CloudSettings, Endpoints, ErrorTexts, FILE, Mistake, Telemetry};

/// The id of the deployment of `definition` on `clouds`, given in the order of the definition.
pub fn deployment_of(definition: &Definition, clouds: &[CloudSettings]) -> DeploymentId {
    let tables: Vec<_> = clouds.iter().map(CloudSettings::place).collect();
    DeploymentId::of(definition.name, definition.hash, tables.iter().map(String::as_str))
}

/// The settings of each cloud. An address of a database may name a variable of this process.
fn resolve(
    (sections, quorum): (&Sections, &Written),
    declared: &[Declared<'_>],
    place: &str,
) -> Result<Vec<CloudSettings>, Mistake> {
    let variables = |name: &str| env::var(name).ok();
    let mut clouds = resolve_with(sections, declared, place, &variables)?;
    quorum.apply(&mut clouds, place, &variables)?;
    Ok(clouds)
}

/// Reads the quorum that the tool or the environment gives as JSON.
fn quorum_of(text: Option<String>) -> Result<Written, Mistake> {
    text.map_or_else(|| Ok(Written::default()), |text| read_json(&text, QUORUM))
}

/// The clouds as a workflow declares them.
fn declared(definition: &Definition) -> Vec<Declared<'_>> {
    let clouds = definition.clouds.iter();
    clouds
        .map(|def| Declared { name: def.name, provider: def.cloud.provider, region: def.cloud.region })
        .collect()
}

/// Reads the clouds from the content of a `jointlambda.toml`. Returns them in the order of the definition;
/// `same_as` makes two of them equal.
///
/// # Errors
/// The text is no valid `jointlambda.toml`, or does not fit the workflow.
pub fn from_toml(text: &str, definition: &Definition) -> Result<Vec<CloudSettings>, SettingsError> {
    let file = File::read(text)?;
    let clouds = resolve((&file.clouds, &file.written_quorum()), &declared(definition), FILE);
    // Several workflows share the file, and each has only the clouds that it uses.
    let named = |what: String| what.replace("this workflow", &format!("the workflow `{}`", definition.name));
    Ok(clouds.map_err(|Mistake { what, hint }| Mistake::new(named(what), hint))?)
}

/// The definition with the places of the clouds, the placement and the policies in `text`, the content of a `jointlambda.toml`. Give it to
/// [`Options::placed`], and to everything here that takes a definition.
///
/// # Errors
/// The text is no valid `jointlambda.toml`, or something cannot be placed where it says.
pub fn placed(text: &str, definition: &'static Definition) -> Result<&'static Definition, SettingsError> {
    let file = File::read(text)?;
    places::placed_in(&file.clouds, &file.placement_with_policies(), definition, FILE)
}

/// Like [`placed`], for a deployed function: reads the environment.
///
/// # Errors
/// The environment is not that of a deployed function of this workflow.
pub fn placed_by_environment(definition: &'static Definition) -> Result<&'static Definition, SettingsError> {
    let placement = env::var(PLACEMENT).ok().map(|text| read_json(&text, PLACEMENT)).transpose()?;

    // `from_environment` reports missing variables.
    let (_, sections) = sections_in(|name| env::var(name).ok()).unwrap_or_default();

    places::placed_in(&sections, &placement.unwrap_or_default(), definition, PLACEMENT)
}

fn read_json<T: serde::de::DeserializeOwned>(text: &str, place: &str) -> Result<T, Mistake> {
    let wrong = |error| Mistake::new(format!("{place} cannot be read: {error}"), "correct it");
    serde_json::from_str(text).map_err(wrong)
}

/// The mistake in `place` that keeps a placement from being applied.
fn misplaced(error: &Misplaced, place: &str) -> Mistake {
    match error {
        Misplaced::Transaction { .. } => Mistake::new(
            format!("`state` in {place}: {error}"),
            "put the function on the home cloud, or write `state = \"placed\"`",
        ),
        Misplaced::Provider { function, .. } => Mistake::new(
            error.to_string(),
            format!(
                "change its `#[function]`, or keep that cloud on its provider; for this stage alone, `[functions.{function}]` sets a \
                 `timeout`, and `[placement.memory]` a size"
            ),
        ),
        Misplaced::Policy { .. } => {
            Mistake::new(format!("`functions` in {place}: {error}"), "correct it, or change the source")
        }
        _ => Mistake::new(
            format!("`placement` in {place}: {error}"),
            "correct it, or remove it and run the workflow's `plan --apply` again",
        ),
    }
}

/// Checks that requests may go to the address in a variable of the environment. An unset variable is fine.
///
/// # Errors
/// Others could read the requests on the way, and `JOINTLAMBDA_ALLOW_HTTP` is not `true`.
pub fn check_variable(name: &str) -> Result<(), SettingsError> {
    check_address(name, |name| env::var(name).ok())
}

fn check_address(name: &str, variable: impl Fn(&str) -> Option<String>) -> Result<(), SettingsError> {
    if variable(ALLOW_HTTP).as_deref() == Some("true") {
        return Ok(());
    }
    let url = variable(name).filter(|url| !url.is_empty());
    let checked = check_endpoint(url.as_deref(), || format!("{name} in the environment"));
    checked.map_err(|Mistake { what, hint }| {
        let hint = format!("{hint}; {ALLOW_HTTP}=true lets them go through a network of your own");
        Mistake::new(what, hint).into()
    })
}

/// Reads the clouds of a workflow from the environment of a deployed function, and the cloud that this
/// function runs on.
///
/// # Errors
/// The environment is not that of a deployed function of this workflow.
pub fn from_environment(definition: &Definition) -> Result<(CloudIndex, Vec<CloudSettings>), SettingsError> {
    from_variables(definition, |name| env::var(name).ok())
}

/// Like [`from_environment`], with variables from another source.
///
/// # Errors
/// These are not the variables of a deployed function of this workflow.
pub fn from_variables(
    definition: &Definition,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<(CloudIndex, Vec<CloudSettings>), SettingsError> {
    let (here, sections) = sections_in(&variable)?;
    let all = resolve((&sections, &quorum_of(variable(QUORUM))?), &declared(definition), OTHERS)?;

    let index = definition.clouds.iter().position(|def| def.name == here);
    let index = index.ok_or(SettingsError::NotDeployed("JOINTLAMBDA_CLOUD"))?;
    Ok((index.into(), all))
}

/// The variable in which a deployed function has the sections of the other clouds.
const OTHERS: &str = "JOINTLAMBDA_CLOUDS";

/// The name of a deployed function's own cloud, and the sections of all clouds.
fn sections_in(variable: impl Fn(&str) -> Option<String>) -> Result<(String, Sections), SettingsError> {
    let get = |name: &'static str| variable(name).ok_or(SettingsError::NotDeployed(name));
    let here = get("JOINTLAMBDA_CLOUD")?;
    let text = variable(OTHERS).unwrap_or_else(|| "{}".to_owned());
    let mut written = from_json(&text, OTHERS)?;
    let own = Section {
        provider: variable("JOINTLAMBDA_PROVIDER"),
        region: variable("JOINTLAMBDA_REGION"),
        table: Some(get("JOINTLAMBDA_TABLE")?),
        bucket: Some(get("JOINTLAMBDA_BUCKET")?),
        resident_bucket: variable("JOINTLAMBDA_RESIDENT_BUCKET"),
        account: variable("JOINTLAMBDA_ACCOUNT"),
        function_endpoint: variable("JOINTLAMBDA_FUNCTION_ENDPOINT"),
        table_endpoint: variable("JOINTLAMBDA_TABLE_ENDPOINT"),
        object_endpoint: variable("JOINTLAMBDA_OBJECT_ENDPOINT"),
        stage: variable("JOINTLAMBDA_STAGE"),
        qualifier: variable("JOINTLAMBDA_QUALIFIER"),
        ..Section::default()
    };
    written.insert(here.clone(), own);
    Ok((here, written))
}

/// The timeout of `function` when each execution runs only this function, in whole seconds.
pub fn timeout(definition: &Definition, function: &str) -> Duration {
    let mut functions = definition.functions.iter();
    let found = functions.find(|def| def.name == function);
    let own =
        if [CALLBACKS, EVENTS, HTTP].contains(&function) { CALLBACKS_TIMEOUT_S } else { SWEEPER_TIMEOUT_S };
    Duration::from_secs(found.map_or(own, |def| def.delivery_ms().div_ceil(1_000)))
}

/// Describes what a workflow needs on the clouds of a provider. Names of functions depend on where the clouds
/// are: without `clouds`, the names are empty.
pub fn describe(
    definition: &Definition,
    platforms: &[Platform],
    provider: Provider,
    clouds: Option<&[CloudSettings]>,
) -> Description {
    let names = clouds.map(|clouds| Names::of_deployment(definition, clouds));
    let name_of = |function| names.as_ref().map(|names| names.of(function)).unwrap_or_default();

    let processes = Processes::of(definition, |cloud| canonical_cloud(clouds.unwrap_or_default(), cloud));
    let longest_ms = u64::from(provider.limits().timeout_s) * 1_000;
    let fused = |(index, function): (usize, &FunctionDef)| {
        let Needs { memory_mb, delivery_ms } = processes.needs(index.into(), longest_ms)?;
        let is_more = memory_mb > function.delivery_mb() || delivery_ms > function.delivery_ms();
        is_more.then_some(description::Fused { memory_mb, timeout_s: delivery_ms.div_ceil(1_000) })
    };
    let function_of = |(index, function): (usize, &FunctionDef)| description::Function {
        function: function.name.to_owned(),
        name: name_of(function.name),
        memory_mb: function.delivery_mb(),
        timeout_s: timeout(definition, function.name).as_secs(),
        gpu_gb: function.gpu_gb,
        image: function.image,
        home: function.home,
        cpu_milli: function.cpu_milli,
        clouds: function.placements().map(|at| definition.clouds[usize::from(at)].name.to_owned()).collect(),
        fused: fused((index, function)),
        also_runs: (processes.functions_of(index.into()).filter(|other| other.name != function.name))
            .map(|other| other.name.to_owned())
            .collect(),
    };
    let own_function = |function, memory_mb| description::OwnFunction {
        name: name_of(function),
        memory_mb,
        timeout_s: timeout(definition, function).as_secs(),
    };
    Description {
        definition: description::Definition {
            name: definition.name.to_owned(),
            hash: definition.hash,
            home: definition.home.into(),
            clouds: definition.clouds.iter().map(described_cloud).collect(),
        },
        deployment: clouds.map(|clouds| deployment_of(definition, clouds).to_string()),
        provider,
        functions: definition.functions.iter().enumerate().map(function_of).collect(),
        sweeper: own_function(SWEEPER, SWEEPER_MEMORY_MB),
        callbacks: definition.public_callbacks.then(|| own_function(CALLBACKS, CALLBACKS_MEMORY_MB)),
        has_input: !definition.params.is_empty(),
        has_precise_waits: definition.has_precise_waits(),
        retention_s: Options::default().retention.as_secs(),
        backends: platforms.iter().map(|platform| platform.provider).collect(),
        runtime_version: env!("CARGO_PKG_VERSION").to_owned(),
        has_test_hooks: jointlambda_runtime::HAS_TEST_HOOKS && !cfg!(debug_assertions),
        app: None,
        called: [(definition.name.to_owned(), definition.called())].into(),
        descendants: Vec::new(),
        other_sweepers: Vec::new(),
        all_versions: names.as_ref().map(Names::of_all_versions).unwrap_or_default(),
        lock: None,
        source_hash: None,
        locked: None,
        lasting_callbacks: None,
        http: None,
        events: None,
        has_schedule: false,
        losses: losses_of(definition, clouds.unwrap_or_default()).into_iter().map(described_loss).collect(),
    }
}

/// What the loss of each of these clouds does to the runs of a workflow.
#[doc(hidden)]
pub fn losses_of(definition: &Definition, clouds: &[CloudSettings]) -> Vec<Loss> {
    let has_quorum = clouds.iter().any(|cloud| cloud.quorum.is_some());
    let stores = if has_quorum { Stores::Quorum } else { Stores::OfEachCloud };
    losses(definition, stores, |cloud| canonical_cloud(clouds, cloud))
}

/// The first cloud that is the same as this one.
fn canonical_cloud(clouds: &[CloudSettings], cloud: CloudIndex) -> CloudIndex {
    let same = clouds.iter().position(|other| Some(other) == clouds.get(usize::from(cloud)));
    same.map_or(cloud, CloudIndex::from)
}

fn described_loss(Loss { cloud, effect, remedy, .. }: Loss) -> description::Loss {
    description::Loss { cloud: cloud.to_owned(), effect, remedy }
}

fn described_cloud(def: &CloudDef) -> description::Cloud {
    description::Cloud {
        name: def.name.to_owned(),
        provider: def.cloud.provider,
        region: def.cloud.region.to_owned(),
    }
}

/// Answers `cargo jointlambda` if it started this program. Otherwise returns `None`.
pub fn answer(app: &AnyApp, platforms: &[Platform], provider: Provider) -> Option<ExitCode> {
    let mut arguments = env::args().skip(1);
    let answer = match &*arguments.next()? {
        DESCRIBE => described(app, platforms, provider, arguments)
            .map(|described| serde_json::to_string(&described))
            .map_err(|error| error.to_string()),
        OPEN_RUNS => {
            releases::uses_by_stdin(app, platforms.to_vec().leak(), &arguments.next().unwrap_or_default())
                .map(|uses| serde_json::to_string(&uses))
        }
        _ => return None,
    };
    Some(match answer {
        Ok(json) => {
            println!("{}", json.expect("strings and numbers are JSON"));
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(2)
        }
    })
}

/// Describes the first workflow of a program, as far as that is possible without settings.
///
/// # Errors
/// The workflows of the program do not fit together.
pub fn describe_unplaced(app: &AnyApp, platforms: &[Platform]) -> Result<Description, SettingsError> {
    let first = app.workflows[0].definition;
    described(app, platforms, first.clouds[usize::from(first.home)].cloud.provider, std::iter::empty())
}

/// Describes the deployment that the arguments after [`DESCRIBE`] ask for.
fn described(
    app: &AnyApp,
    platforms: &[Platform],
    provider: Provider,
    mut arguments: impl Iterator<Item = String>,
) -> Result<Description, SettingsError> {
    let workflow = app::selected(app)?;
    let sections = arguments.next().map(|text| from_json(&text, FILE)).transpose()?;
    let clouds = sections.as_ref().map(|sections| told(sections, workflow.definition)).transpose()?;

    let placement = arguments.next().map(|text| read_json(&text, FILE)).transpose()?.unwrap_or_default();
    let definition = places::placed_in(&sections.unwrap_or_default(), &placement, workflow.definition, FILE)?;

    let names = clouds.as_ref().map(|clouds| Names::of_deployment(definition, clouds));
    let other_sweepers =
        names.iter().flat_map(|names| app::reached_by(app, workflow).map(|other| names.sweepers_of(other)));
    let entrance = |function| description::OwnFunction {
        name: names.as_ref().map(|names| names.of_entrance(function)).unwrap_or_default(),
        memory_mb: CALLBACKS_MEMORY_MB,
        timeout_s: CALLBACKS_TIMEOUT_S,
    };

    // Rows and objects outlast the deadline by a day.
    let options = app::with_children(Options::default().placed(definition), workflow)?;
    let kept_s = options.deadline_of(workflow).as_millis().div_ceil(1000) as u64 + 24 * 3600;

    Ok(Description {
        retention_s: kept_s.max(options.retention.as_secs()),
        app: app::described(app),
        called: app::called(app),
        descendants: workflow.family().iter().skip(1).map(|child| child.definition.name.to_owned()).collect(),
        other_sweepers: other_sweepers.collect(),
        lock: releases::lock(workflow),
        source_hash: Some(releases::source_hash(workflow)),
        locked: releases::locked(workflow),
        lasting_callbacks: definition.public_callbacks.then(|| entrance(CALLBACKS)),
        http: workflow.http().map(|_| entrance(HTTP)),
        events: workflow.events().map(|_| entrance(EVENTS)),
        has_schedule: workflow.has_schedule(),
        has_precise_waits: definition.has_precise_waits() || !workflow.limits().is_empty(),
        ..describe(definition, platforms, provider, clouds.as_deref())
    })
}

/// The clouds of a workflow, from the sections that the tool has taken from its settings file.
fn told(sections: &Sections, definition: &Definition) -> Result<Vec<CloudSettings>, SettingsError> {
    Ok(resolve((sections, &quorum_of(env::var(QUORUM).ok())?), &declared(definition), FILE)?)
}

#[cfg(test)]
mod tests {
    use super::{names::LONGEST_NAME, *};
    use jointlambda_testkit::sample::ALL;

    #[test]
    fn names_of_functions_fit_and_stay_apart() {
        let names = Names::of_deployment(&ALL, &clouds("tab"));
        let short = names.of("f");
        assert!(short.ends_with("-f") && !short.contains('_'), "{short}");
        let long = |end: &str| names.of(&format!("{}{end}", "x".repeat(80)));
        assert_eq!(long("a").len(), LONGEST_NAME);
        assert_ne!(long("a"), long("bkt"));
    }

    #[test]
    fn services_take_the_names_of_functions_whatever_a_workflow_is_called() {
        let one = "[clouds.AWS]\ntable = \"tab\"\nbucket = \"bkt\"\nstage = \"dev\"\n\
                   [clouds.ALI]\nsame_as = \"AWS\"\n";
        let long: &'static str = "x".repeat(100).leak();
        let name = |workflow, clouds: &[CloudSettings], function| {
            Names::of_deployment(&Definition { name: workflow, ..ALL }, clouds).of(function)
        };
        let (both, alone) = (clouds("tab"), from_toml(one, &ALL).unwrap());
        for workflow in ["a", "ab", "_x", "__", "_1x", "a__b_", "Loud", long] {
            for function in ["f", "_", SWEEPER, long] {
                for clouds in [&both, &alone] {
                    let name = name(workflow, clouds, function);
                    for cloud in clouds {
                        let naming = &cloud.provider.row().function_name;
                        assert!(naming.takes(&name), "{} takes {}: {name}", cloud.provider, naming.words);
                    }
                }
            }
        }
        assert!(name("_1x", &both, "f").starts_with("w-1x-"), "Function Compute takes no digit first");
        assert!(name("_1x", &alone, "f").starts_with("1x-dev-"), "what Lambda takes stays as it is");
    }

    /// The clouds of the sample. The rows of `AWS` are in `table`.
    fn clouds(table: &str) -> Vec<CloudSettings> {
        let text = format!(
            "[clouds.AWS]\ntable = \"{table}\"\nbucket = \"bkt\"\n[clouds.ALI]\ntable = \"ins/tab\"\nbucket = \"cup\"\n"
        );
        from_toml(&text, &ALL).unwrap()
    }

    #[test]
    fn a_deployment_on_other_tables_has_functions_of_its_own() {
        let name = |clouds: &[CloudSettings]| Names::of_deployment(&ALL, clouds).of("f");
        let one = "[clouds.AWS]\ntable = \"tab\"\nbucket = \"bkt\"\n[clouds.ALI]\nsame_as = \"AWS\"\n";
        let names = [name(&clouds("tab")), name(&clouds("tub")), name(&from_toml(one, &ALL).unwrap())];
        assert!(names[0] != names[1] && names[0] != names[2] && names[1] != names[2], "{names:?}");
        let mut other_bucket = clouds("tab");
        other_bucket[0].bucket = "other".to_owned();
        assert_eq!(name(&other_bucket), names[0], "no row is in a bucket");
    }

    #[test]
    fn a_function_is_told_of_its_own_cloud_and_of_the_others() {
        let text = "[clouds.AWS]\ntable = \"tab\"\nbucket = \"bkt\"\nqualifier = \"live\"\naccount = \"111122223333\"\n\
                    [clouds.ALI]\nsame_as = \"AWS\"\n";
        let others = |text: &'static str| {
            move |name: &str| {
                let value = match name {
                    "JOINTLAMBDA_CLOUD" => "AWS",
                    "JOINTLAMBDA_TABLE" => "tab",
                    "JOINTLAMBDA_BUCKET" => "bkt",
                    "JOINTLAMBDA_QUALIFIER" => "live",
                    "JOINTLAMBDA_ACCOUNT" => "111122223333",
                    "JOINTLAMBDA_CLOUDS" => text,
                    _ => return None,
                };
                Some(value.to_owned())
            }
        };
        let clouds = from_toml(text, &ALL).unwrap();
        let told = from_variables(&ALL, others(r#"{"ALI": {"same_as": "AWS"}}"#)).unwrap();
        assert_eq!(told, (CloudIndex(0), clouds));
        let wrong = from_variables(&ALL, others(r#"{"ALI": {"same_as": "GCP"}}"#)).unwrap_err();
        assert!(wrong.to_string().starts_with("`[clouds.ALI]` in JOINTLAMBDA_CLOUDS is to be"), "{wrong}");
    }

    #[test]
    fn what_goes_to_an_address_in_the_environment_is_read_by_nobody_else() {
        let check = |url: &str, allowed: &str| {
            let value = |name: &str| if name == ALLOW_HTTP { allowed } else { url }.to_owned();
            check_address("AWS_ENDPOINT_URL", |name| Some(value(name)))
        };
        for url in ["", "https://dynamodb.example.com", "http://127.0.0.1:8000"] {
            assert!(check(url, "").is_ok(), "{url}");
        }
        let refused = check("http://dynamodb.example.com", "false").unwrap_err().to_string();
        let what =
            "AWS_ENDPOINT_URL in the environment is `http://dynamodb.example.com`: write an `https://`";
        assert!(refused.starts_with(what) && refused.contains("JOINTLAMBDA_ALLOW_HTTP=true"), "{refused}");
        assert!(check("http://dynamodb.example.com", "true").is_ok());
    }

    #[test]
    fn run_rows_that_have_moved_back_are_looked_for_once() {
        let text = "[clouds.AWS]\ntable = \"tab\"\nbucket = \"bkt\"\n[clouds.ALI]\nsame_as = \"AWS\"\n\
                    [[moved_from]]\nprovider = \"aws\"\nregion = \"ap-northeast-1\"\ntable = \"tab\"\n";
        assert!(moved_from(&[], text, &ALL).unwrap().is_empty());
    }

    #[test]
    fn the_tool_tells_of_all_clouds_at_once() {
        let text =
            r#"{"AWS": {"table": "tab", "bucket": "bkt"}, "ALI": {"table": "ins/tab", "bucket": "cup"}}"#;
        let read = |text| told(&from_json(text, FILE).unwrap(), &ALL);
        assert_eq!(read(text).unwrap(), clouds("tab"));
        let error = read(r#"{"AWS": {"table": "tab", "bucket": "bkt"}}"#).unwrap_err();
        assert_eq!(
            error.to_string(),
            "jointlambda.toml has no settings for the cloud `ALI`: add `[clouds.ALI]`"
        );
    }
}
