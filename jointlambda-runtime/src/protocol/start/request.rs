//! What a client asks for when it starts a run, and why that may be refused.

use std::{
    any::Any,
    time::{Duration, UNIX_EPOCH},
};

use bytes::Bytes;
use thiserror::Error;

use super::DeadlineError;
use crate::{
    backend::{Sql, TransactionError},
    codec::request::Convert,
    error::Fault,
    id::{BadKey, DeploymentId, Digest},
    lang::{
        tags::{MAX_TAG_BYTES, MAX_TAGS},
        untyped::AnyInput,
    },
    runtime::Runtime,
    store::{
        log::Content,
        runs::{Run, unnumbered},
        topics::Entry,
    },
    wire::{context::Context, excerpt},
};

/// How much the clock of a machine that starts a run may be wrong, in milliseconds.
const MAX_CLOCK_OFF_MS: u64 = 5 * 60 * 1000;

/// The reason why a run was not started.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// The key names a run with another input, or with other values in its context.
    ///
    /// If the input arrives as JSON, the JSON that the client sent is compared, and not the deserialised value. Spaces and the
    /// order of object keys are ignored. So a client that repeats its old JSON gets the same run, even after a release has added
    /// a field with a default to the input type. If a Rust client passes a value, the serialised values are compared, and the
    /// order of a map's entries is ignored. Repeated messages are compared in the same way.
    #[error(
        "the key `{key}` already names a run with another input: use the same input to resume it, or another key"
    )]
    OtherInput {
        /// The key.
        key: String,
    },
    /// The key names a run of another deployment of the workflow: another version, or other tables.
    #[error(
        "the key `{key}` names a run {}", .theirs.instead_of(*.ours, "use another key")
    )]
    OtherDeployment {
        /// The key.
        key: String,
        /// The deployment of the run.
        theirs: DeploymentId,
        /// The deployment of this client.
        ours: DeploymentId,
    },
    /// The key is empty or too long.
    #[error("{}", BadKey { bytes: *bytes })]
    BadKey {
        /// The length of the key.
        bytes: usize,
    },
    /// The key has the form of a run in a series, and there is no such run. Only its series can start one.
    ///
    /// A run with this run key would receive the messages for that series.
    #[error("the key `{}` belongs to a run of a series: use another key, or send a message to the series", .key.escape_debug())]
    #[non_exhaustive]
    KeyOfSeries {
        /// The key.
        key: String,
    },
    /// The lock file of the workflow, or of a descendant, lacks this version. No later version could continue the run.
    #[error(
        "{path} does not record this version of `{workflow}`, so a release would strand the run: run `lock`, commit the file, and build again"
    )]
    #[non_exhaustive]
    Unrecorded {
        /// The workflow whose lock file it is.
        workflow: &'static str,
        /// Where the file was when the workflow was compiled.
        path: &'static str,
    },
    /// The functions of this version were pruned, or the workers of another version have replaced its own. The key is still free.
    #[error(
        "this version of `{workflow}` is not deployed, and nothing would continue the run: use a build of the deployed version, or deploy this one first"
    )]
    #[non_exhaustive]
    Retired {
        /// The workflow.
        workflow: &'static str,
    },
    /// There are too many tags, or one is too long or has no name.
    #[error("a run has up to {MAX_TAGS} tags, each a `name=value` of up to {MAX_TAG_BYTES} bytes")]
    BadTags,
    /// The context is too large or malformed, or the workflow does not take one.
    #[error("the context is refused: {why}")]
    BadContext {
        /// The reason, and what to do.
        why: String,
    },
    /// The clock of this machine is wrong by more than 5 minutes. Sooner or later services refuse its
    /// signatures, and the times that it prints would mislead.
    #[error(
        "the clock of this machine says {local}, and the table `{cloud}` says {theirs}: set the clock (for example with `timedatectl set-ntp true`)"
    )]
    Clock {
        /// The cloud whose table gave the time.
        cloud: String,
        /// This machine's time.
        local: String,
        /// The table's time.
        theirs: String,
    },
    /// The run could not last until its end.
    #[error(transparent)]
    Deadline(#[from] DeadlineError),
    /// PostgreSQL has refused a statement of [`start_in`](crate::Client::start_in).
    #[error(transparent)]
    Transaction(TransactionError),
    /// The stores or functions failed. It is safe to start again with the same key and input.
    #[error(transparent)]
    Fault(#[from] Fault),
}

impl From<BadKey> for StartError {
    fn from(BadKey { bytes }: BadKey) -> Self {
        StartError::BadKey { bytes }
    }
}

pub(crate) fn check_tags(tags: &[String]) -> Result<(), StartError> {
    let is_valid = |tag: &String| tag.len() <= MAX_TAG_BYTES && !tag.starts_with('=');
    if tags.len() <= MAX_TAGS && tags.iter().all(is_valid) { Ok(()) } else { Err(StartError::BadTags) }
}

/// The context that a client gives the runs of a workflow.
pub(crate) fn context_of(runtime: &Runtime, entries: &[(String, String)]) -> Result<Context, StartError> {
    if !entries.is_empty() && !runtime.code.links.has_context {
        let why = format!("`{}` takes none: write `#[workflow(context)]`", runtime.definition.name);
        return Err(StartError::BadContext { why });
    }
    Context::of(entries).map_err(|why| StartError::BadContext { why })
}

/// What tells whether two starts of a key are the same request.
#[derive(Clone)]
pub(crate) struct Request {
    pub(super) encoded: Bytes,
    pub(crate) digest: Digest,
    pub(super) json: Option<Digest>,
    convert: Convert,
}

impl Request {
    /// Takes an input apart.
    pub(crate) fn of(input: AnyInput) -> Result<(Self, Box<dyn Any + Send>), Fault> {
        let json = input.request;
        let convert = input.convert;
        let digest = input.digest()?;

        let (encoded, value) = input.into_parts()?;
        Ok((Request { digest, encoded, json, convert }, value))
    }

    /// Whether the same request has started a run.
    pub(crate) fn has_started(&self, run: &Run) -> Result<bool, Fault> {
        if run.is_unnumbered() {
            return Ok(run.record.input == unnumbered::input_digest(&self.encoded)?);
        }
        // The excerpt is often the whole input. A part of one cannot be read.
        Ok(run.record.input == self.digest
            || run.note.is_of(self.json)
            || self.convert.gives(&excerpt::of(&run.body), &self.encoded))
    }
}

/// What a client adds to a start.
#[derive(Default)]
pub(crate) struct Extras<'a> {
    pub(crate) context: Context,
    pub(crate) tags: &'a [String],
    pub(crate) transaction: Option<&'a dyn Sql>,
    /// A message that is there before the run's first step, with its topic.
    pub(crate) message: Option<(&'a str, &'a Entry, Content)>,
    /// Whether the code that follows at once is rehearsed before the run is stored.
    pub(crate) rehearses: bool,
}

/// Refuses to start a run on a machine whose clock is far from that of the home table.
pub(super) async fn check_clock(runtime: &Runtime) -> Result<(), StartError> {
    let rows = runtime.home_rows();
    if rows.ahead_ms().unsigned_abs() > MAX_CLOCK_OFF_MS {
        // The table's clock may have been corrected since this process heard it.
        rows.ask_time().await?;
    }

    let ahead_ms = rows.ahead_ms();
    let theirs = rows.now();
    if ahead_ms.unsigned_abs() <= MAX_CLOCK_OFF_MS {
        return Ok(());
    }

    let time = |ms| httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(ms));
    let cloud = runtime.cloud(runtime.definition.home)?.name.to_string();
    Err(StartError::Clock {
        cloud,
        local: time(theirs.saturating_add_signed(-ahead_ms)),
        theirs: time(theirs),
    })
}
