//! The configuration of embedded clouds: option structs with defaults, and the errors of opening.

use std::{path::PathBuf, time::Duration};

use thiserror::Error;

use super::profile::Profile;
use jointlambda_providers::Provider;
use jointlambda_runtime::{backend::Timestamp, definition::FunctionDef};

/// How many executions a cloud runs at the same time by default: Lambda's default quota.
pub const DEFAULT_CONCURRENCY: usize = 1_000;
/// How many events a cloud accepts by default before it throttles.
pub const DEFAULT_QUEUE_LENGTH: usize = 1_000_000;
/// How long an idle instance stays warm by default.
pub const DEFAULT_KEEP_WARM: Duration = Duration::from_secs(600);
/// How long objects stay unless told otherwise: as long as a run with the default deadline and retention needs them.
pub const DEFAULT_OBJECT_LIFETIME: Duration = Duration::from_secs(19 * 24 * 3600);

/// The configuration of [`LocalClouds`](super::LocalClouds).
///
/// ```
/// use jointlambda_local::{CloudConfig, Config, Profile};
///
/// let config = Config {
///     profile: Profile::TOKYO,
///     seed: 7,
///     ..Config::of([CloudConfig::aws("AWS"), CloudConfig::aliyun("ALI")])
/// };
/// assert_eq!(config.clouds.len(), 2);
/// ```
// Users write literals of this struct and of those in it, so a new field would break their programs.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// The clouds; their order gives their indices.
    pub clouds: Vec<CloudConfig>,
    /// Where rows and objects are kept.
    pub storage: Storage,
    /// The owner of the rows and objects, such as a workflow's name. Opening a store on disk that another
    /// owner made fails. `None` accepts any owner.
    pub owner: Option<String>,
    /// The seed of every random choice (jitter, duplicates).
    pub seed: u64,
    /// The latencies of clouds without a profile of their own.
    pub profile: Profile,
    /// The time that the clouds' clock shows at first; `None` takes the time of day. Set it when a run must
    /// come out the same each time.
    pub epoch_ms: Option<Timestamp>,
    /// Whether waits take no time. While nothing runs, the clouds skip the time until a sweep must look at a
    /// wait or a run. This needs rows in memory, and sweeps while runs are open. A function still takes its
    /// own time, and so does a wait of up to 2 s that runs inside a function.
    pub skips_waits: bool,
    /// How many spans the timeline keeps; 0 records nothing. At most
    /// [`MAX_SPANS`](super::timeline::MAX_SPANS).
    pub timeline_spans: usize,
}

impl Config {
    /// These clouds, in memory, without latency.
    pub fn of(clouds: impl IntoIterator<Item = CloudConfig>) -> Self {
        Config { clouds: clouds.into_iter().collect(), ..Config::default() }
    }
}

/// Where rows and objects are kept.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub enum Storage {
    /// In memory, for as long as the clouds exist.
    #[default]
    Memory,
    /// In the file `store.redb` of this directory, which is created if it is missing. Every acknowledged
    /// write survives a crash of the process and of the machine.
    Disk(PathBuf),
    /// In a temporary copy of such a directory, deleted together with the clouds. For a store that can only
    /// be read.
    CopyOf(PathBuf),
}

/// One embedded cloud.
#[derive(Clone, Debug)]
pub struct CloudConfig {
    /// The name the workflow gives it; unique.
    pub name: String,
    /// The provider that sets the limits, prices and redeliveries.
    #[doc(hidden)]
    pub provider: Provider,
    /// The region, which sets the prices.
    pub region: String,
    /// How many executions run at the same time; further events wait.
    pub concurrency: usize,
    /// How many accepted events may wait or run before the cloud throttles.
    pub queue_length: usize,
    /// How long an idle instance stays warm.
    pub keep_warm: Duration,
    /// How often a failed event is delivered again; `None` takes the provider's number.
    pub redeliveries: Option<u32>,
    /// How many write units one row takes within a second before writes to it are throttled. `None` takes the
    /// provider's limit, or no limit on a cloud without latencies, where runs are much faster than real ones.
    pub row_writes_per_s: Option<u32>,
    /// How long an object stays if nothing removes it, for example after a crash. A bucket does this with a
    /// lifecycle rule.
    pub object_lifetime: Duration,
    /// The longest time for which an expired row stays visible; each row has its own. DynamoDB removes
    /// expired rows within some days, in any order.
    pub expiry_lag: Duration,
    /// How many events in a hundred are delivered twice, chosen at random.
    pub duplicate_percent: u8,
    /// The functions that exist; `None` accepts every name.
    pub functions: Option<Vec<FunctionConfig>>,
    /// Latencies of this cloud's services; `None` takes those of [`Config::profile`].
    pub profile: Option<Profile>,
    /// How far away the callers of this cloud's services are.
    #[doc(hidden)]
    pub distances: Distances,
}

/// How the queue of a cloud behaves: see [`LocalClouds::with_queues`](super::LocalClouds::with_queues).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum QueueMode {
    /// Like that of a function service: nobody can look into it, and its functions are always there.
    #[default]
    Platform,
    /// Like that of PostgreSQL workers. Events are created with their rows, and handed off while there is no backlog.
    /// Those of a run can be found and discarded, unless they are leased. The events of a deployment wait until
    /// [its workers start](super::LocalClouds::start_workers).
    Database,
}

/// How much longer each request to a cloud takes than its profile says, in milliseconds for the round trip.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Distances {
    /// For functions on each cloud, in the order of the clouds. A missing entry is 0.
    pub from_clouds_ms: Vec<u64>,
    /// For clients.
    pub from_client_ms: u64,
}

impl Distances {
    /// The distance of the functions on a cloud. `None` stands for a client.
    pub fn from_ms(&self, cloud: Option<usize>) -> u64 {
        cloud.map_or(self.from_client_ms, |cloud| self.from_clouds_ms.get(cloud).copied().unwrap_or(0))
    }
}

impl CloudConfig {
    /// A cloud with the defaults of `provider`.
    #[doc(hidden)]
    pub fn new(name: impl Into<String>, provider: Provider) -> Self {
        CloudConfig {
            name: name.into(),
            provider,
            region: "local".to_owned(),
            concurrency: DEFAULT_CONCURRENCY,
            queue_length: DEFAULT_QUEUE_LENGTH,
            keep_warm: DEFAULT_KEEP_WARM,
            row_writes_per_s: None,
            object_lifetime: DEFAULT_OBJECT_LIFETIME,
            redeliveries: None,
            expiry_lag: Duration::ZERO,
            duplicate_percent: 0,
            functions: None,
            profile: None,
            distances: Distances::default(),
        }
    }

    /// A cloud that behaves like AWS.
    pub fn aws(name: impl Into<String>) -> Self {
        CloudConfig::new(name, Provider::AWS)
    }

    /// A cloud that behaves like Alibaba Cloud.
    pub fn aliyun(name: impl Into<String>) -> Self {
        CloudConfig::new(name, Provider::ALIYUN)
    }
}

/// A function's resources, which it is billed for.
#[derive(Clone, Debug)]
pub struct FunctionConfig {
    /// Its name.
    pub name: String,
    /// Memory in MB.
    pub memory_mb: u32,
    /// GPU memory in GB; 0 for none.
    pub gpu_gb: u32,
    /// vCPUs in thousandths; 0 leaves the choice to the provider.
    pub cpu_milli: u32,
    /// The time after which the platform kills an execution. `None` never kills one, and tells the function
    /// the provider's longest timeout.
    pub timeout: Option<Duration>,
}

impl FunctionConfig {
    /// The memory of a function that declares none: the smallest size that both providers offer.
    pub const DEFAULT_MEMORY_MB: u32 = 128;

    /// A function with the least resources.
    pub fn new(name: impl Into<String>) -> Self {
        FunctionConfig {
            name: name.into(),
            memory_mb: Self::DEFAULT_MEMORY_MB,
            gpu_gb: 0,
            cpu_milli: 0,
            timeout: None,
        }
    }
}

impl From<&FunctionDef> for FunctionConfig {
    fn from(function: &FunctionDef) -> Self {
        FunctionConfig {
            name: function.name.to_owned(),
            memory_mb: function.delivery_mb(),
            gpu_gb: function.gpu_gb,
            cpu_milli: function.cpu_milli,
            timeout: Some(Duration::from_millis(function.delivery_ms())),
        }
    }
}

/// Why embedded clouds could not be opened.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The configuration contradicts itself.
    #[error("failed to set up the embedded clouds: {0}")]
    Config(String),
    /// Only one process can use a store at a time.
    #[error("the store {} is in use by another process", .path.display())]
    InUse {
        /// The store's file.
        path: PathBuf,
    },
    /// The store cannot be written. A copy of it can be read.
    #[error("the store {} cannot be written", .path.display())]
    ReadOnly {
        /// The store's file.
        path: PathBuf,
    },
    /// The store belongs to another owner.
    #[error("the store {} belongs to `{theirs}`, not to `{ours}`", .path.display())]
    OtherOwner {
        /// The store's file.
        path: PathBuf,
        /// The owner of the store.
        theirs: String,
        /// The owner that wants to open it.
        ours: String,
    },
    /// A later release wrote the store.
    #[error("the store {} has format {theirs}, and this build reads format {ours}: use a newer build", .path.display())]
    Newer {
        /// The store's file.
        path: PathBuf,
        /// The format of the store.
        theirs: String,
        /// The latest format that this build reads.
        ours: u32,
    },
    /// The file system failed, or the file is damaged.
    #[error("failed to open the store {}: {cause}", .path.display())]
    Store {
        /// The store's file.
        path: PathBuf,
        /// The error of the system.
        cause: String,
    },
}

#[cfg(test)]
mod tests {
    use super::*;
    use jointlambda_providers::deployed::objects_kept;
    use jointlambda_runtime::Options;

    #[test]
    fn no_row_names_an_object_that_is_gone() {
        let Options { deadline, retention, .. } = Options::default();
        assert_eq!(DEFAULT_OBJECT_LIFETIME, objects_kept(deadline, retention));
    }
}
