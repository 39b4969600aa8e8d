//! The names and formats that deployed programs and `cargo jointlambda` share.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

/// A plan, which gives functions and fan-ins another cloud or memory size than the code declares.
///
/// The CLI's command `plan --apply` writes the plan into the settings. See `docs/write/short-calls.md#plan-placement-and-cost`.
/// Changing a cloud or a size here makes a new version.
///
/// ```toml
/// [placement.functions]
/// score = "ALIYUN"
///
/// [placement.memory]
/// score = 2048
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(default, deny_unknown_fields)
)]
pub struct Placement {
    /// The cloud of each function, by the function's name. The function's option `on` must allow that cloud.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "BTreeMap::is_empty"))]
    pub functions: BTreeMap<String, String>,
    /// The cloud that collects the results of each fan-in, by the name that `plan` shows for the fan-in.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "BTreeMap::is_empty"))]
    pub fan_ins: BTreeMap<String, String>,
    /// The memory of each function in MB, by the function's name. A size here overrides the option `memory` in your code.
    ///
    /// The CLI's command `graph` and the web UI ignore these sizes. They show the size in your code, and estimate costs with that
    /// size.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "BTreeMap::is_empty"))]
    pub memory: BTreeMap<String, u32>,
    /// The timeouts and retries of functions, by the NAME of `[functions.NAME]` in the settings. [`Called::meant_by`] says which
    /// functions a name means. A name may also be for a function of another workflow.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "BTreeMap::is_empty"))]
    pub policies: BTreeMap<String, Policy>,
    /// Where runs store their rows and objects. The settings have this as `state`, outside of the placement.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "StateAt::is_placed"))]
    pub state: StateAt,
}

/// Where runs store their rows and objects. This decides whether a run outlives the loss of a cloud.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum StateAt {
    /// On the cloud where each function or fan-in is placed. A commit is quick, but a run needs all of these clouds.
    #[default]
    Placed,
    /// On the home cloud. A function that runs elsewhere commits across the clouds, and a run needs no other cloud's stores.
    Home,
}

impl StateAt {
    /// Whether this is the default.
    pub fn is_placed(&self) -> bool {
        *self == StateAt::Placed
    }
}

/// Values that replace the `timeout` and the keys of `retry(…)` of a function.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
pub struct Policy {
    /// `timeout`.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    pub timeout_ms: Option<u64>,
    /// `attempts`.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    pub attempts: Option<u32>,
    /// `backoff`.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    pub backoff_ms: Option<u64>,
    /// `longest`.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    pub longest_ms: Option<u64>,
    /// `per_attempt`.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    pub per_attempt_ms: Option<u64>,
}

impl Policy {
    /// It replaces nothing.
    pub const NONE: Policy =
        Policy { timeout_ms: None, attempts: None, backoff_ms: None, longest_ms: None, per_attempt_ms: None };

    /// Whether it has a key of `retry(…)`.
    pub fn sets_retries(&self) -> bool {
        Policy { timeout_ms: None, ..*self } != Policy::NONE
    }

    /// This policy, with the values of `other` for the keys that it lacks.
    fn or(self, other: Policy) -> Policy {
        Policy {
            timeout_ms: self.timeout_ms.or(other.timeout_ms),
            attempts: self.attempts.or(other.attempts),
            backoff_ms: self.backoff_ms.or(other.backoff_ms),
            longest_ms: self.longest_ms.or(other.longest_ms),
            per_attempt_ms: self.per_attempt_ms.or(other.per_attempt_ms),
        }
    }
}

/// A function as one workflow calls it, which is what the settings need to find the function.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Called {
    /// Its name in the workflow. After `use … as …`, this is not the name in its path.
    pub name: String,
    /// The path of its declaration, which identifies the function in all workflows.
    pub path: String,
    /// Whether its source has `retry(…)`.
    pub has_retry: bool,
}

impl Called {
    /// Whether `key` is the end of the function's path, as `charge` and `billing::charge` are of `shop::billing::charge`.
    pub fn is_declared_as(&self, key: &str) -> bool {
        if let Some(in_crate) = key.strip_prefix("crate::") {
            return self.path.split_once("::").is_some_and(|(_, path)| path == in_crate);
        }
        self.path.strip_suffix(key).is_some_and(|before| before.is_empty() || before.ends_with("::"))
    }

    /// The functions of a workflow that get the policy of `[functions.KEY]`.
    ///
    /// A key means one function. That is the one which the workflow calls by this name, or else the only one which is declared
    /// so. The policy follows that function to its other names, unless it would retry a function without `retry(…)`.
    pub fn meant_by<'f>(key: &str, policy: &Policy, functions: &'f [Called]) -> Vec<&'f Called> {
        let declared = || functions.iter().filter(|function| function.is_declared_as(key));
        let only_declared =
            declared().next().filter(|first| declared().all(|other| other.path == first.path));
        let Some(meant) = functions.iter().find(|function| function.name == key).or(only_declared) else {
            return Vec::new();
        };

        let fits = meant.has_retry || !policy.sets_retries() || key.contains("::");
        let follows = |function: &Called| fits && function.path == meant.path && function.is_declared_as(key);
        functions.iter().filter(|function| function.name == key || follows(function)).collect()
    }
}

impl Placement {
    /// The policy of one of a workflow's functions. If several keys mean the function, the most specific one counts first: a name
    /// that the workflow has given it with `as`, and then the longest path.
    pub fn policy_of(&self, function: &Called, functions: &[Called]) -> Option<Policy> {
        let mut policies: Vec<_> = (self.policies.iter())
            .filter(|(key, policy)| Called::meant_by(key, policy, functions).contains(&function))
            .collect();

        policies.sort_by_key(|(key, _)| (function.is_declared_as(key), Reverse(key.len())));
        policies.into_iter().map(|(_, policy)| *policy).reduce(Policy::or)
    }

    /// Whether everything is as the workflow declares it.
    pub fn is_empty(&self) -> bool {
        self.functions.is_empty()
            && self.fan_ins.is_empty()
            && self.memory.is_empty()
            && self.policies.is_empty()
            && self.state.is_placed()
    }
}

/// How long after its deadline a run is kept. A run that fails at its deadline can be redriven, and if it then ends within
/// three days, it still has its whole retention. A shorter retention also shortens those days.
pub const fn kept_after_deadline(retention: Duration) -> Duration {
    const FOR_REDRIVES: Duration = Duration::from_secs(3 * 24 * 3600);
    retention.saturating_add(if retention.as_secs() < FOR_REDRIVES.as_secs() {
        retention
    } else {
        FOR_REDRIVES
    })
}

/// How long the objects of a run are kept: as long as the rows that name them. A day is added, because clocks differ.
pub const fn objects_kept(deadline: Duration, retention: Duration) -> Duration {
    deadline.saturating_add(kept_after_deadline(retention)).saturating_add(Duration::from_secs(24 * 3600))
}

/// The file that says where a workflow is deployed.
pub const SETTINGS_FILE: &str = "jointlambda.toml";
/// The function that sweeps late runs and handles given-up events.
pub const SWEEPER: &str = "sweeper";
/// Its memory, in MB.
pub const SWEEPER_MEMORY_MB: u32 = 256;
/// Its timeout, in seconds.
pub const SWEEPER_TIMEOUT_S: u64 = 300;
/// The function at the public address, where everyone with a ticket can answer. The name contains a `-`, so
/// no function of a workflow can have it.
pub const CALLBACKS: &str = "public-callbacks";
/// Its memory, in MB.
pub const CALLBACKS_MEMORY_MB: u32 = 256;
/// Its timeout, in seconds.
pub const CALLBACKS_TIMEOUT_S: u64 = 30;
/// The prefixes of the objects that expire in a workflow's bucket. The keys of a run's objects begin with its id, in hexadecimal
/// digits. Any other object stays, such as a bad event that waits for an operator.
pub const EXPIRING_PREFIXES: [&str; 17] =
    ["0", "1", "2", "3", "4", "5", "6", "7", "8", "9", "a", "b", "c", "d", "e", "f", "tried-events/"];
/// The argument that makes a deployed program describe its deployment. Two optional arguments may follow. The
/// first says where the workflow's clouds are: a JSON object with the settings of each. The second is the
/// [`Placement`], as JSON.
pub const DESCRIBE: &str = "--describe";

/// The argument that makes a deployed program say what still needs earlier versions. A JSON list of those follows. The
/// settings come on stdin.
pub const OPEN_RUNS: &str = "--open-runs";
/// The variable with the [`Placement`] of a deployed program, as JSON.
pub const PLACEMENT: &str = "JOINTLAMBDA_PLACEMENT";
/// The variable with the placement and the deadline of each descendant that has them in the settings, as JSON.
pub const CHILDREN: &str = "JOINTLAMBDA_CHILDREN";
/// The variable with the quorum of a deployed program, as JSON.
pub const QUORUM: &str = "JOINTLAMBDA_QUORUM";
/// What a process logs while a store of its quorum fails. Alarms count these lines.
pub const STORE_AVOIDED: &str = "avoiding a store of the quorum";
/// The variable of an image that names the cache folder of its base.
#[doc(hidden)]
pub const BASE_CACHE: &str = "JOINTLAMBDA_BASE_CACHE";
/// What a process logs that lacks the Python module or the `#[init]` of a function. Alarms count these lines.
#[doc(hidden)]
pub const COULD_NOT_START: &str = "could not start";
/// What the process logs that ends a run as failed. Alarms count these lines.
pub const RUN_FAILED: &str = "run failed";
/// The variable with the name of the function that a program runs.
pub const FUNCTION: &str = "JOINTLAMBDA_FUNCTION";
/// The variable with the name of the workflow that a program runs, if it has several.
pub const WORKFLOW: &str = "JOINTLAMBDA_WORKFLOW";

/// The variable that says how long rows are kept, if the settings say it.
pub const RETENTION: &str = "JOINTLAMBDA_RETENTION";
/// The variable that turns fusion off when it is `off`. Then each call is an invocation, and no process goes
/// on with the next call.
pub const FUSION: &str = "JOINTLAMBDA_FUSION";
/// The variable that makes a step store a large value in full, instead of its changes, when it is `off`.
pub const DELTAS: &str = "JOINTLAMBDA_DELTAS";
/// The variable with the address of an OpenTelemetry collector. The sweeper sends each ended run there.
pub const TRACES: &str = "JOINTLAMBDA_TRACES";
/// The variable that, where it is `kind`, has the sweeper leave the texts of errors out of what it sends there.
pub const TRACED_ERRORS: &str = "JOINTLAMBDA_TRACED_ERRORS";
/// The variable for the format of logs. With `json` each line is an object that names its run.
pub const LOG_FORMAT: &str = "JOINTLAMBDA_LOG_FORMAT";
/// The log store that functions write to, if the provider has log stores. Its project has the name of the
/// bucket.
pub const LOG_STORE: &str = "functions";
/// The column with the key of a row, in the tables of providers.
pub const ROW_KEY: &str = "key";
/// The column that says when a row may go, in seconds since the epoch, where the table removes it.
pub const ROW_EXPIRY: &str = "expires_at";
/// The columns by which the run index is ordered: its part, and when a row is to be looked at.
pub const INDEX_KEYS: [&str; 2] = ["shard", "check_at"];
/// The run index, where a table has indexes.
pub const INDEX: &str = "due";
/// What follows the name of a table in that of its run index, where that is a table too.
pub const INDEX_SUFFIX: &str = "_due";
/// What comes before the name of a function in that of its log group, on AWS.
pub const LOG_GROUPS: &str = "/aws/lambda/";
/// The variable that AWS sets where a function runs, and nowhere else.
pub const ON_LAMBDA: &str = "AWS_LAMBDA_RUNTIME_API";
/// The variable with the secrets that envelopes are signed with.
pub const KEYS: &str = "JOINTLAMBDA_KEYS";
/// The variable with the ARN of a secret in the provider's secret store. The secret's text is a JSON object
/// of more variables.
pub const SECRET: &str = "JOINTLAMBDA_SECRET";
/// The variable that, when it is `true`, allows addresses of services on other machines without encryption.
pub const ALLOW_HTTP: &str = "JOINTLAMBDA_ALLOW_HTTP";
/// The variable that tells a sweeper how many events one process handles at once. Set it if you raised that
/// number above one (on Function Compute, `instance_concurrency`).
pub const EVENTS_AT_ONCE: &str = "JOINTLAMBDA_INSTANCE_CONCURRENCY";

/// The function that serves the HTTP API. It has the memory and the timeout of [`CALLBACKS`].
pub const HTTP: &str = "public-http";
/// The function that starts runs from events. It has the memory and the timeout of [`CALLBACKS`].
pub const EVENTS: &str = "from-events";
/// What that function logs about an event that it has to keep. Alarms count these lines.
pub const NO_RUN_STARTED: &str = "an event has started no run";
/// The variable that says how many instances of [`HTTP`] may wait for results at once.
pub const WAITING_INSTANCES: &str = "JOINTLAMBDA_WAITING_INSTANCES";
/// The variable with the `deadline` of the settings, for functions that start runs.
pub const DEADLINE: &str = "JOINTLAMBDA_DEADLINE";
/// The variable with the URL that accepts the signals of a workflow with `callbacks = public`.
pub const PUBLIC_URL: &str = "JOINTLAMBDA_PUBLIC_URL";
/// The variable with a folder whose files `WORKFLOW.lock` take the place of the compiled lock files. `cargo jointlambda dev` sets it.
pub const LOCK_FOLDER: &str = "JOINTLAMBDA_LOCK_FOLDER";
/// The variable with the IP address on which a function of Function Compute listens, instead of all interfaces.
pub const LISTEN_ADDRESS: &str = "JOINTLAMBDA_LISTEN_ADDRESS";
/// The variable with the token of the web UI, with which `cargo jointlambda dev` keeps the URL across restarts.
pub const UI_TOKEN: &str = "JOINTLAMBDA_UI_TOKEN";
/// The variable with the names of the clouds that have missed a release, separated by commas. A function invokes nothing on these
/// clouds, because they still have the earlier code. A name may be that of a cloud which only another workflow has.
pub const BEHIND: &str = "JOINTLAMBDA_BEHIND";
