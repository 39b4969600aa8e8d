//! `jointlambda.toml`: where each cloud of a workflow is. `cargo jointlambda init` writes the file, clients
//! read it, and functions get the same settings from their environment. It holds no secrets.
//!
//! Everything reads settings through this crate, so each mistake has one message. The [`description`] that a
//! program gives to the tool is also written and read as one type.

// `docs/reference/settings.md` is generated from the doc comments of `File`, of its sections, and of some modules. So those
// comments are for users who write the file, and remarks for maintainers go into plain comments.

pub mod agent;
pub mod bucket_name;
pub mod credentials;
pub mod database;
pub mod deploy;
pub mod description;
#[doc(hidden)]
pub mod dev;
pub mod environment;
mod events;
mod home_table;
mod one_database;
mod placement;
mod places;
mod policy;
pub mod preview;
pub mod quorum;
mod resident_bucket;
mod resolve;
pub mod stage;
mod state;
mod workflow;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use thiserror::Error;

pub use jointlambda_providers::deployed::{Placement, SETTINGS_FILE as FILE, StateAt};
use jointlambda_providers::{Provider, Storage, span};

pub use self::{
    events::{EventSection, EventSource},
    home_table::HomeTable,
    one_database::with_database,
    placement::with_placement,
    places::{located, provider_for_stage},
    policy::{FunctionsByWorkflow, PolicySection},
    resolve::{STAGE_RULE, check_clouds, check_endpoint, is_stage, resolve, resolve_with},
    workflow::{WorkflowSection, for_workflow},
};

/// The variable with the path of the settings, if no flag names them.
pub const FILE_VARIABLE: &str = "JOINTLAMBDA_SETTINGS";

/// Words that no key may contain.
const SECRETS: [&str; 5] = ["secret", "password", "access_key", "token", "credential"];

/// A mistake in settings, and how to fix it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{what}: {hint}")]
pub struct Mistake {
    /// The mistake, and where it is.
    pub what: String,
    /// How to fix it.
    pub hint: String,
}

impl Mistake {
    /// A mistake, and how to fix it.
    pub fn new(what: impl Into<String>, hint: impl Into<String>) -> Self {
        Mistake { what: what.into(), hint: hint.into() }
    }
}

/// A cloud as the workflow declares it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Declared<'d> {
    /// Its name in the workflow.
    pub name: &'d str,
    /// Its provider.
    pub provider: Provider,
    /// Its region.
    pub region: &'d str,
}

/// The settings file, `jointlambda.toml`, says where a workflow is deployed.
///
/// The file holds no secrets, so commit it with your package. `new` and `init` write the names of the tables and buckets into it.
/// On this page, `new`, `init`, `build`, `deploy`, `destroy`, `dev` and `verify` are commands of `cargo jointlambda`.
///
/// This example keeps each run for 30 days after its end. It also names the PostgreSQL database of the cloud that the workflow
/// declares as `const SERVER: Cloud`:
///
/// ```toml
/// retention = "30d"
///
/// [clouds.SERVER]
/// database = "$DATABASE_URL"
/// ```
///
/// After you change the file, deploy again. Most changes are released in place. If a change makes a new version of the workflow,
/// the option's entry says so, and `docs/run/versions.md` explains what happens to open runs.
///
/// The file has the following options and sections. Write these options at the top of the file, before the first section.
///
/// # How programs find the file
///
/// - **`cargo jointlambda` and the CLI** read `jointlambda.toml` in the package. You can run both programs in any folder of the
///   package. `--settings` names another file, for example if the package has the binaries of several workflows.
/// - **With `--stage STAGE`,** both programs read `jointlambda.STAGE.toml`. Each stage has its own file, except a preview.
/// - **On embedded clouds,** the CLI takes only `deadline`, `retention`, `deltas` and `[functions]` from the file.
/// - **A worker binary** reads `jointlambda.toml` in the current folder, or the file that `--settings` names.
/// - **Your own code** passes the file's text to `jointlambda::client`. See `docs/run/service.md#the-client`.
///
/// Like a lock file or an input, the file may be in UTF-8, or in UTF-16 with a byte order mark. A command that changes the file
/// saves it as UTF-8.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct File {
    /// Where the cloud `NAME` is deployed.
    #[serde(default)]
    pub clouds: Sections,
    /// Keeps all run state in three stores, so that runs survive the loss of one store.
    #[serde(default)]
    pub quorum: Option<quorum::QuorumSection>,
    /// The third store of the quorum, if that store is not a cloud of the workflow.
    #[serde(default)]
    pub stores: BTreeMap<String, quorum::StoreSection>,
    /// Where runs keep their run state, if the workflow has several clouds: `"placed"`, which is the default, or `"home"`.
    ///
    /// With `"placed"`, each function stores its results on its own cloud, which you choose with `#[function(on = …)]`. The
    /// results of parallel branches are collected on the cloud where most of those branches end.
    ///
    /// With `"home"`, the home stores all run state, also that of child runs, and the other clouds only compute. If a function
    /// cannot write to the home, it stores the text of that error in its own cloud's table. That text contains none of the run's
    /// data. You cannot combine `"home"` with `[quorum]`. See `docs/run/failover.md`.
    ///
    /// Changing this option makes a new version, unless the workflow already keeps all its run state on the home.
    #[serde(default)]
    pub state: StateAt,
    /// A table that holds the runs from before you moved to another table.
    #[serde(default)]
    pub moved_from: Vec<HomeTable>,
    /// Overrides the clouds and the memory sizes that the code declares.
    #[serde(default)]
    pub placement: Placement,
    /// Overrides the timeout and the retries of the function `NAME`.
    #[serde(default)]
    pub functions: BTreeMap<String, PolicySection>,
    /// A run fails if it has not ended within this time after its start, such as `"7d"`.
    ///
    /// This option overrides `#[workflow(deadline = …)]`. Without either, the deadline follows from the workflow's waits. See
    /// `docs/write/timers.md#deadlines`.
    #[serde(default)]
    pub deadline: Option<Span>,
    /// The minimum time for which a run is kept after its end, such as `"30d"`. The default is 8 days.
    ///
    /// This covers the run key, the run's result and the results of its calls. See `docs/run/inspect.md#retention`.
    #[serde(default)]
    pub retention: Option<Span>,
    /// Whether a process that has finished one call may run the next call itself. The default is `true`.
    ///
    /// With `false`, each call needs its own invocation. See `docs/write/short-calls.md#fusion`.
    #[serde(default)]
    pub fusion: Option<bool>,
    /// Whether a step stores only the changed parts of a large value. The default is `true`.
    ///
    /// With `false`, each large value gets an object of its own, and is stored in full after each change. See
    /// `docs/write/data.md#large-values`.
    #[serde(default)]
    pub deltas: Option<bool>,
    /// How many calls one worker runs at once, such as `512`. The default is 64.
    ///
    /// The worker's flag `--concurrency`, or `Settings::concurrency` in your code, overrides this option. On Linux, a worker logs
    /// one line if it stays at this limit for 3 seconds while it uses less than half of its processors. The worker does not count
    /// other processes, such as Python, so look at the load of the whole machine before you raise the limit.
    #[serde(default)]
    pub concurrency: Option<std::num::NonZeroUsize>,
    /// How open runs migrate to a new version: `"automatic"`, which is the default, or `"manual"`.
    ///
    /// With `"automatic"`, `deploy` and `dev` migrate the runs during a release, and new workers do so once all old workers are
    /// gone. With `"manual"`, runs migrate only when you run the CLI's command `upgrade`.
    #[serde(default)]
    pub upgrade: Upgrade,
    /// Where traces go, and the format of logs.
    #[serde(default)]
    pub telemetry: Telemetry,
    /// The base of the workflow's container image.
    #[serde(default)]
    pub image: Image,
    /// A source of events that start runs, such as the uploads to a bucket.
    #[serde(default)]
    pub events: BTreeMap<String, EventSection>,
    /// What the functions are compiled for, and which files are shipped with them.
    #[serde(default)]
    pub build: deploy::BuildSection,
    /// The state bucket, the secrets and the Terraform variables of `deploy`.
    #[serde(default)]
    pub deploy: Option<deploy::DeploySection>,
    /// Options for only the workflow `NAME`, in a binary with several workflows.
    // `for_workflow` applies them.
    #[serde(default)]
    pub workflows: BTreeMap<String, WorkflowSection>,
    /// In the file of a stage: the options or sections of `jointlambda.toml` that the stage does not inherit, such as
    /// `["deadline"]`. See "What a stage inherits".
    #[serde(default)]
    pub without: Vec<String>,
}

/// Functions with the option `image` or `python` are deployed as a container image, and `build` also writes a Dockerfile for
/// workers. See `docs/write/python.md#container-images`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Image {
    /// The base image, such as `"python:3.13-slim"`. The default is Debian, with Python if your package has Python files.
    ///
    /// A comment at the top of the generated Dockerfile says which version of glibc your binary needs.
    pub base: Option<String>,
}

/// How open runs migrate to a new version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Upgrade {
    /// Releases and new workers migrate them.
    #[default]
    Automatic,
    /// Only the command `upgrade` does.
    Manual,
}

/// The options for traces and logs. See `docs/run/monitoring.md`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Telemetry {
    /// The URL of an OpenTelemetry collector, such as `"https://collector.example.com"`. By default there is none.
    ///
    /// The sweeper sends the collector the trace of each run that has ended. This needs the Cargo feature `telemetry`. The URL
    /// must use `https://`, unless it names the local machine. If the collector needs an API key, put the key into the
    /// environment variable `OTEL_EXPORTER_OTLP_HEADERS`.
    pub sweeper: Option<String>,
    /// What those traces say about an error: `"text"`, which is the default, or `"kind"`.
    ///
    /// `"kind"` leaves error messages out, because a message may contain your data.
    pub errors: ErrorTexts,
    /// The format in which functions and workers log: `"text"`, which is the default, or `"json"`.
    ///
    /// With `"json"`, each line is a JSON object that names its run and its call.
    pub logs: LogFormat,
}

/// What leaves the workflow of an error.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ErrorTexts {
    /// Its text.
    #[default]
    Text,
    /// Only that there was one.
    Kind,
}

/// How lines of logs are written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum LogFormat {
    /// Text, for people.
    #[default]
    Text,
    /// JSON objects.
    Json,
}

/// A span of time, together with its text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Span {
    text: String,
    ms: u64,
}

impl Span {
    /// The length of the span.
    pub fn duration(&self) -> Duration {
        Duration::from_millis(self.ms)
    }

    /// The text as it was written.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl TryFrom<String> for Span {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        match span::parse(&text) {
            Ok(0) => Err(format!("`{text}` is not a duration: write {}", span::SPAN)),
            Ok(ms) => Ok(Span { ms, text }),
            Err(why) => Err(format!("`{text}` is not a duration: {why}")),
        }
    }
}

impl From<Span> for String {
    fn from(span: Span) -> Self {
        span.text
    }
}

/// The sections of clouds, by the clouds' names.
pub type Sections = BTreeMap<String, Section>;

/// Each `const NAME: Cloud` of the workflow has one such section, which says where the cloud keeps its run state.
///
/// A cloud on AWS or Alibaba Cloud needs `table` and `bucket`, and a cloud on PostgreSQL needs `database`. A cloud that shares
/// the place of another cloud needs only `same_as`. All other options are optional.
///
/// ```toml
/// [clouds.AWS]
/// table = "orders"
/// bucket = "orders-4f1c09ab27"
///
/// [clouds.ALIYUN]
/// same_as = "AWS"
/// ```
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Section {
    /// The provider: `"aws"`, `"aliyun"` or `"server"`. The default is the provider that the code declares.
    ///
    /// Only a stage may name another provider than the code does, which makes a new version. See "A stage in another place".
    #[serde(skip_serializing_if = "Option::is_none")]
    pub provider: Option<String>,
    /// The region, such as `"ap-northeast-1"`. The default is the region that the code declares.
    ///
    /// Only a stage may name another region than the code does, which makes a new version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// The id of the account, in quotes, such as `"111122223333"`. `deploy` and `destroy` then refuse the credentials of any
    /// other account.
    ///
    /// On AWS, the id has 12 digits. Adding the option there makes a new version, because the account also tells apart two
    /// DynamoDB tables with the same name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// The profile of the provider's own tool, `aws` or `aliyun`, from which commands take their credentials, such as
    /// `"production"`.
    ///
    /// Clouds of one provider cannot have different profiles. See "Credentials".
    #[serde(default, skip_serializing)]
    pub profile: Option<String>,
    /// The name of the table with the run state, such as `"orders"`. On Alibaba Cloud, write `"INSTANCE/TABLE"`.
    ///
    /// Another table makes a new version, although the workflow's hash stays the same. See `docs/run/move.md`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table: Option<String>,
    /// The name of the bucket for values that are too large for the table.
    ///
    /// A release refuses another bucket for the same version, because open runs keep their large values in the old bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bucket: Option<String>,
    /// The name of the bucket for values that must stay on the home. No other cloud can read this bucket.
    ///
    /// `init` writes the option once a function has the option `home`. The bucket must differ from all other buckets in the file.
    /// See `docs/run/security.md#keep-data-at-home`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resident_bucket: Option<String>,
    /// Puts this cloud on PostgreSQL and your workers, even if the code declares another provider.
    ///
    /// Write a URL without a password, such as `"postgres://jl@db.example.org/runs"`, or name an environment variable that holds
    /// the whole URL, as in `"$DATABASE_URL"`. See `docs/run/postgres.md#the-url`. Beside `database`, the section may have only
    /// `listen_database`, `stage`, `provider` and `region`.
    ///
    /// With a list of up to 16 URLs, the runs are spread over several databases, called shards. Workers refuse to start if the
    /// number or the order of the shards has changed, or if an empty database has replaced a used shard.
    ///
    /// With N shards, the recorded start time of a run is on average N² milliseconds too early. jointlambda chooses that time so
    /// that all rows of the run are on one shard.
    ///
    /// One URL may list a primary and its standbys. If a host does not respond within 5 s, a process tries the next host.
    ///
    /// A process has one connection pool for each URL, which all its clients and workers share. The pool closes a connection after
    /// 5 idle seconds, but keeps its last one. An idle function on AWS or Alibaba Cloud is frozen and cannot close its connections,
    /// so from PostgreSQL 14 on, the server closes them after 30 s.
    ///
    /// Adding the option to a deployed cloud makes a new version. Before you do that, or change the database's name or the number
    /// of shards, read `docs/run/move.md`.
    #[serde(default, deserialize_with = "database::one_or_list", skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// If `database` names a connection pooler: the direct URL of the same database, which is used only for PostgreSQL's
    /// notifications.
    ///
    /// The option takes the same forms as `database`, with one URL for each shard. If a process cannot reach this URL, or its
    /// variable is not set, the process logs a warning and polls. If the URL cannot be parsed, the process does not start.
    /// Functions on AWS and Alibaba Cloud never use the URL. See `docs/run/postgres.md#pgbouncer`.
    ///
    /// All processes also poll, so a missing notification only causes a delay: up to 0.1 s for a call, and up to 0.4 s for a result,
    /// or a second with a quorum. Functions on AWS and Alibaba Cloud, calls that a worker runs in a child process, and `start_in`
    /// send no notifications. With a quorum, no process listens for replies or streams. If PostgreSQL refuses a connection because
    /// it has too many, the process stops using notifications for a minute.
    #[serde(default, deserialize_with = "database::one_or_list", skip_serializing_if = "Option::is_none")]
    pub listen_database: Option<String>,
    /// One URL that replaces the provider's usual URLs for functions, tables and buckets.
    ///
    /// This URL and the next three must use `https://`, unless they name the local machine.
    ///
    /// Amazon SQS has no option of its own. If functions, tables and buckets all have the same URL, jointlambda uses that URL for
    /// SQS too, and otherwise the usual URL of SQS. To choose another URL, set the environment variable `AWS_ENDPOINT_URL_SQS`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The URL of Lambda or Function Compute, which overrides `endpoint`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub function_endpoint: Option<String>,
    /// The URL of DynamoDB or TableStore, which overrides `endpoint`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table_endpoint: Option<String>,
    /// The URL of S3 or OSS, which overrides `endpoint`. On OSS, this can also be a custom domain of the bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub object_endpoint: Option<String>,
    /// The name of the stage, such as `"dev"`, which becomes part of the names of all functions. By default there is none.
    ///
    /// A stage is a separate copy of the deployment, which can share an account or a database with production. The name has up to
    /// 12 lower-case letters, digits and `-`, and no `-q` before a digit. All clouds in the file must have the same `stage`. See
    /// `docs/run/deploy.md#stages`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stage: Option<String>,
    /// Only on AWS: the name of a Lambda alias, such as `"live"`. By default, functions are invoked without an alias.
    ///
    /// Terraform creates this alias for every function, and jointlambda invokes the functions through it. Provisioned concurrency
    /// and weighted routing need an alias. A Lambda version number does not work, because each function has a different number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub qualifier: Option<String>,
    /// Only on Alibaba Cloud: the card for functions with the option `gpu`. The default is `"fc.gpu.tesla.1"`. See
    /// `docs/run/alibaba.md#use-a-gpu`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gpu_type: Option<String>,
    /// Puts this cloud's functions and data on another cloud of the workflow, such as `"AWS"`. The section may then have no other
    /// option.
    ///
    /// Adding or removing the option makes a new version. Suppose that `[clouds.ALIYUN]` has `same_as = "AWS"`:
    ///
    /// - The prices and the limits of `AWS`, such as the maximum size of an invocation, also apply to the functions of `ALIYUN`.
    ///   Only the CLI's command `plan` ignores `same_as`.
    /// - A call does not fail over between the two clouds, because they are the same place.
    /// - The CLI's command `status` shows where each call really ran, so it shows `AWS` for the functions of `ALIYUN` too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub same_as: Option<String>,
    /// The layers, disk, file systems and secrets of one function on this cloud. The second `NAME` is the function's name.
    #[serde(default, skip_serializing)]
    pub functions: BTreeMap<String, FunctionSection>,
}

/// What one function gets on one cloud besides its binary, as in `[clouds.AWS.functions.recognise]`.
///
/// Each release gives its functions the layers, disk and mounts that the settings have at that moment. Earlier versions keep what
/// they had. If two functions may share a process through fusion, the first function gets the layers and mounts of both, and the
/// larger of their disks. `docs/write/python.md#large-models` has an example.
///
/// The limits below are from AWS's page "Lambda quotas", and from the pages `aws_lambda_function` and `alicloud_fcv3_function` of
/// Terraform's providers.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct FunctionSection {
    /// A list with the ARNs of the function's layers, whose files appear in `/opt`.
    ///
    /// Lambda allows at most 5 layers, which must fit into 250 MB together with the binary. A layer can supply a program such as
    /// ffmpeg, as a static binary in a folder on the `PATH`. A function with an image cannot have layers.
    pub layers: Vec<String>,
    /// The size of `/tmp` in MB, such as `2048`. The default is 512.
    ///
    /// Lambda allows 512 to 10240 MB, and Function Compute either 512 or 10240 MB.
    pub disk: Option<u32>,
    /// Network file systems, by the folders in which they appear, as in `{ "/mnt/models" = "ARN" }`.
    ///
    /// On Lambda, this is the ARN of one access point of EFS, at a folder in `/mnt`. On Function Compute, these are folders on
    /// NAS, written as `HOST:/FOLDER`.
    ///
    /// A mount needs a VPC. On AWS, set the Terraform variables `subnet_ids` and `security_group_ids`, and add
    /// `AWSLambdaVPCAccessExecutionRole` to `policy_arns`. If the file system has a policy, also grant
    /// `elasticfilesystem:ClientMount` through `policy_arns`. On Alibaba Cloud, set `vpcs`.
    ///
    /// If you remove a function's last mount on Alibaba Cloud, the Terraform provider keeps the mount (see `nas_config` in the
    /// provider's source). The mount stays until you deploy a new version of the workflow, or recreate the function with
    /// `terraform apply -replace`.
    pub mounts: BTreeMap<String, String>,
    /// The names of secret environment variables that only this function gets, such as `["STRIPE_KEY"]`.
    ///
    /// Their values stay out of the file. See `docs/run/security.md#give-a-secret-to-one-function`.
    pub secrets: Vec<String>,
}

/// The addresses of services, if they are not the provider's own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Endpoints {
    /// For functions.
    pub functions: Option<String>,
    /// For tables. On a server this is the address of its database, which holds everything.
    pub tables: Option<String>,
    /// For objects. On OSS this can also be the domain of a bucket.
    pub objects: Option<String>,
}

/// Where a cloud of a workflow is. If a cloud is the same as another one in this deployment, it has the
/// settings of the other cloud, including the name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CloudSettings {
    /// Its name in the workflow.
    pub name: String,
    /// Its provider.
    pub provider: Provider,
    /// Its region.
    pub region: String,
    /// Its account, if the settings name one.
    pub account: Option<String>,
    /// The table with its rows; on a server, the name of its database.
    pub table: String,
    /// The bucket with its objects.
    pub bucket: String,
    /// The bucket with its residents, if the settings name one. A quorum neither renames nor replicates it.
    pub resident_bucket: Option<String>,
    /// The addresses of its services, if they are not the provider's own.
    pub endpoints: Endpoints,
    /// On a server: the address at which processes listen for notifications, if it is not that of the database.
    pub listen_database: Option<String>,
    /// A word in the names of all functions.
    pub stage: Option<String>,
    /// The alias that its functions are invoked by. `None` invokes their current version.
    pub qualifier: Option<String>,
    /// The quorum that holds its rows and objects.
    pub quorum: Option<Arc<quorum::Quorum>>,
}

impl CloudSettings {
    /// A cloud at the provider's own addresses, without a table or bucket yet.
    pub fn new(name: &str, provider: Provider, region: &str) -> Self {
        CloudSettings {
            name: name.to_owned(),
            provider,
            region: region.to_owned(),
            account: None,
            table: String::new(),
            bucket: String::new(),
            resident_bucket: None,
            endpoints: Endpoints::default(),
            listen_database: None,
            stage: None,
            qualifier: None,
            quorum: None,
        }
    }

    /// The address of its database, if the cloud is a server.
    pub fn database(&self) -> Option<&str> {
        let is_one = self.provider.row().storage == Storage::Database;
        self.endpoints.tables.as_deref().filter(|_| is_one)
    }

    /// Whether the settings say that this store of a quorum is gone for good.
    pub fn is_lost(&self) -> bool {
        self.quorum
            .as_ref()
            .is_some_and(|quorum| quorum.lost.is_some_and(|at| quorum.stores[at].name == self.name))
    }

    /// Identifies the cloud's table: the same text for the same table everywhere, and never the same for two
    /// tables. For a server, the text has the names of the server and its database, because the database's
    /// address may differ between machines.
    pub fn place(&self) -> String {
        if let Some(quorum) = &self.quorum {
            return quorum.place();
        }
        let account = self.account.as_ref().map(|account| format!("{account}/")).unwrap_or_default();
        format!("{}/{}/{account}{}", self.provider, self.region, self.table)
    }
}

impl File {
    /// The stage of the deployment, which all clouds share.
    pub fn stage(&self) -> Option<&str> {
        self.clouds.values().find_map(|section| section.stage.as_deref())
    }

    /// The placement that is written for `workflow`, or at the top.
    pub fn placement_of(&self, workflow: Option<&str>) -> Placement {
        match workflow {
            Some(name) => self.workflows.get(name).and_then(|own| own.placement.clone()).unwrap_or_default(),
            None => self.placement.clone(),
        }
    }

    /// Checks that each `[workflows.NAME]` is for one of these workflows.
    ///
    /// # Errors
    /// One is not, so its settings would be ignored.
    pub fn check_workflows(&self, names: &[&str]) -> Result<(), Mistake> {
        let Some(unknown) = self.workflows.keys().find(|name| !names.contains(&name.as_str())) else {
            return Ok(());
        };
        Err(Mistake::new(
            format!("{FILE} has `[workflows.{unknown}]`, and the application has no such workflow"),
            format!("remove it, or name one of `{}`", names.join("`, `")),
        ))
    }

    /// Reads the content of a `jointlambda.toml`.
    ///
    /// # Errors
    /// The text is no TOML. Or a key is unknown or looks like a secret. Or `moved_from` names a table that
    /// the provider cannot have.
    pub fn read(text: &str) -> Result<Self, Mistake> {
        let wrong = |error: toml::de::Error| {
            let line = error.span().map(|span| text[..span.start.min(text.len())].matches('\n').count() + 1);
            let line = line.map(|line| format!("line {line}: ")).unwrap_or_default();
            Mistake::new(format!("{FILE} cannot be read: {line}{}", error.message()), "correct it")
        };
        let table: toml::Table = toml::from_str(text).map_err(wrong)?;
        let clouds = table.get("clouds").and_then(toml::Value::as_table).into_iter().flatten();
        let keys = clouds.filter_map(|(cloud, section)| Some((cloud, section.as_table()?)));
        let mut keys = keys.flat_map(|(cloud, section)| section.keys().map(move |key| (cloud, key)));
        let is_secret =
            |(_, key): &(&String, &String)| SECRETS.iter().any(|secret| key.to_lowercase().contains(secret));
        if let Some((cloud, key)) = keys.find(is_secret) {
            return Err(Mistake::new(
                format!("`{key}` of `[clouds.{cloud}]` in {FILE} looks like a secret"),
                "remove it; credentials come from each provider's own environment variables, \
                 because this file is meant to be committed",
            ));
        }
        let file: Self = toml::from_str(text).map_err(wrong)?;
        file.check_placements()?;
        file.check_state()?;
        file.check_state_bucket()?;
        file.check_resident_buckets()?;
        check_collector(file.telemetry.sweeper.as_deref())?;
        file.moved_from.iter().try_for_each(HomeTable::check)?;
        Ok(file)
    }
}

/// Checks that the text is an address of a collector, without a secret in it, and that nobody can read the
/// traces on the way.
fn check_collector(url: Option<&str>) -> Result<(), Mistake> {
    let Some(url) = url else { return Ok(()) };
    let place = || format!("`sweeper` of `[telemetry]` in {FILE}");
    let rest = ["http://", "https://"].iter().find_map(|scheme| url.strip_prefix(scheme));
    let host = rest.and_then(|rest| rest.split('/').next()).unwrap_or_default();
    if host.is_empty() || host.contains('@') {
        return Err(Mistake::new(
            format!("{} is not the URL of a collector", place()),
            "write one such as \"https://collector.example.com\"; a key goes into OTEL_EXPORTER_OTLP_HEADERS",
        ));
    }
    let hint = "write an `https://` URL: it receives traces and the collector's key, so `http://` is allowed only for this machine";
    check_endpoint(Some(url), place).map_err(|mistake| Mistake::new(mistake.what, hint))
}

/// Reads the sections of clouds from a JSON object. `place` says where it was written, for messages.
///
/// # Errors
/// The text is no such object.
pub fn from_json(text: &str, place: &str) -> Result<Sections, Mistake> {
    serde_json::from_str(text)
        .map_err(|error| Mistake::new(format!("{place} cannot be read: {error}"), "correct it"))
}

#[cfg(test)]
mod tests;
