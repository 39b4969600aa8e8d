//! The requests of `cargo jointlambda deploy` to its *agent*.
//!
//! The tool has no SDK of any cloud. So it starts the package's own CLI with [`FLAG`] and the path of the settings, and that
//! process reaches the accounts. Each request is a line of JSON on the agent's stdin. Each response is a line on its stdout:
//! [`RESPONSE`], and then a `Result<T, String>` as JSON.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::description::Pruned;

/// The first argument of an agent.
pub const FLAG: &str = "--deploy-agent";

/// What a response begins with. The user's own code may print other lines.
pub const RESPONSE: &str = "jointlambda-agent: ";

/// A request. Keys are those of objects in the state bucket.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Request {
    /// Returns the [`Description`](crate::description::Description) of the first workflow, without reading the settings.
    Describe,
    /// Returns an [`AccountReport`] for each region.
    CheckAccounts,
    /// Returns the name of a cloud whose table exists, if there is one.
    FindStore,
    /// Returns what the functions of this version cannot reach, as sentences.
    CheckFunctions,
    /// Returns a [`Use`] for each of these versions.
    FindUses(Vec<Version>),

    /// Creates the state bucket.
    CreateBucket,
    /// Deletes the state bucket with all its objects.
    DeleteBucket,
    /// Returns all keys, or `None` if the bucket does not exist.
    List,
    /// Returns the text of an object, or `None`.
    Read(String),
    /// Stores a text under a key.
    Write(String, String),
    /// Copies an object into a file, and returns whether the object exists.
    Download(String, PathBuf),
    /// Copies a file into an object.
    Upload(String, PathBuf),
    /// Deletes an object.
    Delete(String),

    /// Returns who holds the lease, if anybody does.
    FindHolder,
    /// Takes the lease under this name, and holds it until stdin is closed. Returns who else holds it, if anybody does.
    TakeLease(String),
    /// Fails if the lease was lost.
    CheckLease,
    /// From now on, uploads a file of Terraform's state whenever the file changes. See [`saved_copy`].
    Mirror(String, PathBuf),
    /// Uploads the mirrored files now.
    SaveMirrored,
}

/// The file in which an agent keeps what it has last uploaded of a mirrored file.
pub fn saved_copy(mirrored: &std::path::Path) -> PathBuf {
    mirrored.with_added_extension("saved")
}

/// What the checks of an account have found in one region.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AccountReport {
    /// The provider and the region, for people.
    pub place: String,
    /// The ARN of the user or role whose credentials the agent has.
    pub identity: Option<String>,
    /// What would make a deployment fail, each with its remedy.
    pub problems: Vec<String>,
}

/// A deployed version.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Version {
    /// Where its runs are.
    pub place: Pruned,
    /// With this time, in milliseconds since the epoch, the agent reads all runs. It then also looks for runs that can be
    /// redriven, and for runs that were started later.
    pub started_after: Option<u64>,
}

/// What still needs a version.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Use {
    /// The key of an open run.
    pub open_run: Option<String>,
    /// The hash of that run's definition, if the workflow's lock file lacks the definition.
    pub missing_in_lock: Option<String>,
    /// The key of a run that has ended, and can be redriven.
    pub failed_run: Option<String>,
    /// The key of a run that was started after [`Version::started_after`].
    pub recent_run: Option<String>,
    /// Whether the version starts the runs of a schedule.
    pub has_schedule: bool,
}
