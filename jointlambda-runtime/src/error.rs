//! The errors of user code ([`Error`]) and of the runtime ([`Fault`]).

mod chain;
pub(crate) mod concealed;

pub use self::chain::ErrorChain;

use std::{any::Any, borrow::Cow, fmt, time::Duration};

use jointlambda_providers::span;
use serde::{Deserialize, Serialize, Serializer};
use thiserror::Error as ThisError;

/// `Result` with [`Error`], unless another error is named.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error value that can be passed between functions: a message and the messages of its causes.
///
/// `?` converts any `std::error::Error` into it. It is committed and flows through a workflow like any other
/// value. Use your own error type if a caller must distinguish errors.
///
/// ```
/// fn parse(text: &str) -> jointlambda_runtime::Result<u32> {
///     Ok(text.parse::<u32>()?)
/// }
/// assert_eq!(parse("x").unwrap_err().to_string(), "invalid digit found in string");
/// ```
///
/// # Conversions
///
/// | From | To | Write |
/// |---|---|---|
/// | any `std::error::Error` | `Error` | `?` |
/// | `anyhow::Error`, a box or a string | `Error` | `.map_err(Error::wrap)?` |
/// | `Error` | `anyhow::Error` or a box | `?`. Before anyhow's `.context(…)`, add `.map_err(anyhow::Error::from)` |
/// | an error that cannot be serialised | a field of your own error type | `ErrorChain::new` |
#[derive(Clone, PartialEq, Eq, Deserialize)]
pub struct Error {
    message: String,
    #[serde(default)]
    causes: Vec<String>,
}

impl Error {
    /// An error with a message.
    pub fn new(message: impl fmt::Display) -> Self {
        Error { message: message.to_string(), causes: Vec::new() }
    }

    /// Converts what `?` cannot convert: an `anyhow::Error`, a `Box<dyn Error + Send + Sync>`, or a text.
    ///
    /// ```
    /// # use jointlambda_runtime::{Error, Result};
    /// fn parse(text: &str) -> Result<u32> {
    ///     let parsed: anyhow::Result<u32> = anyhow::Context::context(text.parse(), "no amount");
    ///     parsed.map_err(Error::wrap)
    /// }
    /// assert_eq!(parse("x").unwrap_err().causes(), ["invalid digit found in string"]);
    /// ```
    pub fn wrap(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Error::from(&*error.into())
    }

    /// Puts a message in front. The old message becomes the first cause.
    #[must_use]
    pub fn context(mut self, message: impl fmt::Display) -> Self {
        self.causes.insert(0, std::mem::replace(&mut self.message, message.to_string()));
        self
    }

    /// The messages of the causes, nearest first.
    pub fn causes(&self) -> &[String] {
        &self.causes
    }
}

impl Serialize for Error {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        #[serde(rename = "Error")]
        struct Written<'e> {
            message: &'e str,
            #[serde(skip_serializing_if = "<[_]>::is_empty")]
            causes: &'e [String],
        }

        match concealed::replacement(|| format!("{self:?}")) {
            Some(message) => Written { message: &message, causes: &[] }.serialize(serializer),
            None => Written { message: &self.message, causes: &self.causes }.serialize(serializer),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        for cause in &self.causes {
            write!(f, ": {cause}")?;
        }
        Ok(())
    }
}

// As in anyhow, this conversion means that `Error` itself cannot be a `std::error::Error`.
impl<E: std::error::Error> From<E> for Error {
    fn from(error: E) -> Self {
        let mut causes = Vec::new();
        let mut source = error.source();
        while let Some(cause) = source {
            causes.push(cause.to_string());
            source = cause.source();
        }
        Error { message: error.to_string(), causes }
    }
}

impl From<Error> for anyhow::Error {
    fn from(error: Error) -> Self {
        anyhow::Error::new(ErrorChain::from(error))
    }
}

impl From<Error> for Box<dyn std::error::Error + Send + Sync> {
    fn from(error: Error) -> Self {
        Box::new(ErrorChain::from(error))
    }
}

impl From<Error> for Box<dyn std::error::Error> {
    fn from(error: Error) -> Self {
        Box::new(ErrorChain::from(error))
    }
}

/// The cause of the failed deliveries of an event.
///
/// When a platform gives up on an event, the cause of the last delivery decides what happens. The call fails
/// only if the call itself is the cause. If something is down or denied for a while, the call stays open, and
/// a sweep sends it again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Cause {
    /// The function: it panicked, timed out or ended its process. `catch` turns this into a value.
    Function,
    /// Another part of the call: the function's result cannot be stored, or the code after the function
    /// panicked.
    Call,
    /// What the call needs: a store, a cloud, credentials, or the platform before the call began.
    Surroundings,
}

/// Why a function has no outcome. [`catch`](crate::lang::plain::catch) returns it.
///
/// Its text is the message of the panic, or otherwise what the platform said when it gave up.
///
/// The text is cut after 4 KB, or after as few as 384 bytes among many parallel branches, and then ends with `…`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ThisError)]
#[error("{message}")]
pub struct Failed {
    message: String,
}

impl Failed {
    /// The failure of a function that panicked.
    pub(crate) fn of_panic(panic: &(dyn Any + Send)) -> Self {
        Failed { message: message_of(panic) }
    }

    /// The failure of a call that had no outcome within its time limit.
    pub(crate) fn of_time(time: Duration) -> Self {
        let time = span::text(time.as_millis() as u64);
        Failed { message: format!("it had no outcome within {time}") }
    }

    /// The failure of a child run or a branch, with its cause. As in the direct call, a panic gives only its message.
    pub(crate) fn of_child(why: &str) -> Self {
        Failed { message: why.split_once(" panicked: ").map_or(why, |(_, message)| message).to_owned() }
    }

    /// The failure of a function that its platform gave up on, with the reason.
    pub(crate) fn of(function: &str, why: &str) -> Self {
        let panicked = format!("{function} panicked: ");
        Failed { message: why.strip_prefix(&*panicked).unwrap_or(why).to_owned() }
    }
}

/// The message of a panic.
pub fn message_of(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "with no message".to_owned())
}

/// The report of a platform that gives up on an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GivenUp {
    /// The cause of the last failure.
    pub cause: Cause,
    /// The message of the last failure.
    pub why: String,
    /// How often the event was delivered.
    pub attempts: u32,
}

/// The name of a call's arguments in messages, until the function is known.
pub(crate) const ARGS: &str = "the arguments of a call";
/// The end of the message about a function that could not be stopped.
const BLOCKS: &str = ", and does not await: it keeps its thread";

/// Why the runtime could not do its part of a run. A fault is never a value of the workflow.
#[derive(Clone, Debug, ThisError)]
#[non_exhaustive]
pub enum Fault {
    /// A store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// This deployment cannot understand an envelope or row. A retry cannot help.
    #[error("{0}")]
    Poison(String),
    /// A value does not survive its own serialisation. A retry cannot help.
    #[error("failed to {action} {what}: {cause}")]
    Value {
        /// `encode`, `decode` or `keep`.
        action: &'static str,
        /// Which value.
        what: String,
        /// The error of serde.
        cause: String,
    },
    /// Storage would change a value. A run of a release without this check waits for corrected code, and any other gets a [`Fault::Value`].
    #[error("failed to keep {what}: {why}")]
    Lossy {
        /// Which value.
        what: String,
        /// The cause, and what to change.
        why: String,
    },
    /// This code would read a stored value as another one. The run waits for code that can read it.
    #[error("failed to restore {what}: {why}")]
    Unreadable {
        /// Which value.
        what: String,
        /// The cause, and what to change.
        why: String,
    },
    /// A limit was exceeded. A retry cannot help.
    #[error("{0}")]
    Bound(String),
    /// The workflow's own code after a call panicked.
    ///
    /// Correct the workflow, and start a new run. A change to this code usually makes a new version.
    #[error("the code after {at} panicked: {message}")]
    Glue {
        /// The node.
        at: String,
        /// The panic's message.
        message: String,
    },
    /// The user function panicked.
    ///
    /// Correct the function, deploy it, and redrive the run. To handle the failure in the workflow instead, wrap the call in
    /// `catch`.
    #[error("{function} panicked: {message}")]
    Panic {
        /// The name of the function.
        function: String,
        /// The panic's message.
        message: String,
    },
    /// The user function took longer than its timeout.
    ///
    /// Raise `timeout`, or split the work. The process cannot stop a function that never awaits, so let a long computation await
    /// regularly, for example with `tokio::task::yield_now().await`.
    #[error("{function} was still running after {timeout_ms} ms{}", if *.blocks { BLOCKS } else { "" })]
    Timeout {
        /// Which function.
        function: String,
        /// Its timeout.
        timeout_ms: u64,
        /// Whether it blocked its thread, and so could not be stopped.
        blocks: bool,
    },
    /// The user function failed in every attempt that its `retry(…)` allows.
    #[error("{last}")]
    Exhausted {
        /// The message of the last attempt.
        last: String,
        /// The number of attempts.
        attempts: u32,
    },
    /// The process could not create what the function needs, see [`state`](crate::lang::state::state).
    ///
    /// For example, an `#[init]` function has failed. The run stays open, and the call is tried again until the run's deadline.
    #[error("{function} {}: {why}", jointlambda_providers::deployed::COULD_NOT_START)]
    Startup {
        /// Which function.
        function: String,
        /// What went wrong.
        why: String,
    },
    /// An earlier delivery began the function, which runs at most once, and did not reach an outcome.
    ///
    /// Find out whether the function's effect has happened. To handle this case in the workflow, wrap the call in `catch`.
    #[error("{function} was interrupted, and runs at most once")]
    Interrupted {
        /// Which function.
        function: String,
    },
    /// An earlier delivery began the function, which runs at most once, and may still be running it.
    #[error("{function} has begun before, runs at most once, and may still run for {for_s} s")]
    Underway {
        /// Which function.
        function: String,
        /// For how many more seconds, at most.
        for_s: u64,
    },
    /// A successor could not be invoked on any of its clouds.
    ///
    /// jointlambda repeats the request. If the error persists, run the command `doctor`.
    #[error("failed to invoke {function}: {cause}")]
    Invoke {
        /// Which function.
        function: String,
        /// The error of the last cloud.
        cause: String,
        /// Whether each cloud lacks the function or denies the permission, so that waiting does not help.
        is_denied: bool,
    },
    /// Another version of the workflow or of this crate wrote this. This version cannot judge it.
    #[error("{0}")]
    Foreign(String),
    /// The time of the delivery ran out before the outcome was committed and dispatched.
    ///
    /// Raise the function's `timeout`.
    #[error("{function} had no time left to finish: the platform gave {given_ms} ms")]
    OutOfTime {
        /// Which function.
        function: String,
        /// The time of the delivery.
        given_ms: u64,
    },
    /// The client has no signing secret, and needs one for the tickets of its workflow.
    #[error(
        "`{workflow}` makes tickets, which anyone could forge without a secret: set JOINTLAMBDA_KEYS to the secret of its workers"
    )]
    #[non_exhaustive]
    NoSecret {
        /// The workflow, or the descendant that makes tickets.
        workflow: &'static str,
    },
    /// The workers or functions do not have the signing secret of the client, and would drop what it sends.
    #[error(
        "this client does not have the signing secret of the deployment: set JOINTLAMBDA_KEYS to {wanted}"
    )]
    #[non_exhaustive]
    OtherSecret {
        /// Where the right secret is.
        wanted: String,
    },
}

impl Fault {
    /// Whether the workflow's own code or data is at fault, and not a store or cloud.
    pub(crate) fn is_of_the_code(&self) -> bool {
        self.cause() != Cause::Surroundings
    }

    /// Whether something that is stored cannot be read by any version.
    #[doc(hidden)]
    pub fn is_damage(&self) -> bool {
        matches!(self, Fault::Store(StoreError::Corrupt(_)) | Fault::Value { action: "decode", .. })
    }

    /// The cause that a delivery with this fault reports for its call.
    pub fn cause(&self) -> Cause {
        match self {
            Fault::Store(StoreError::TooLarge { .. })
            | Fault::Poison(_)
            | Fault::Value { .. }
            | Fault::Bound(_)
            | Fault::Glue { .. } => Cause::Call,
            Fault::Panic { .. }
            | Fault::Timeout { .. }
            | Fault::Exhausted { .. }
            | Fault::Interrupted { .. } => Cause::Function,
            Fault::Store(_)
            | Fault::Lossy { .. }
            | Fault::Unreadable { .. }
            | Fault::Startup { .. }
            | Fault::Underway { .. }
            | Fault::Invoke { .. }
            | Fault::Foreign(_)
            | Fault::NoSecret { .. }
            | Fault::OtherSecret { .. }
            | Fault::OutOfTime { .. } => Cause::Surroundings,
        }
    }

    /// How often the call was tried, if that differs from the number of deliveries.
    pub fn attempts(&self) -> Option<u32> {
        match self {
            Fault::Exhausted { attempts, .. } => Some(*attempts),
            _ => None,
        }
    }

    /// Whether this fault is one failed attempt of a user function, so that another attempt may succeed.
    pub(crate) fn is_of_the_function(&self) -> bool {
        matches!(self, Fault::Panic { .. } | Fault::Timeout { .. })
    }

    /// Turns the damage of a value that a step needs into a fault of that step. No sweep could cure it, so it fails the run.
    pub(crate) fn of_needed_value(self) -> Self {
        match self {
            Fault::Store(StoreError::Corrupt(cause)) => {
                Fault::Value { action: "decode", what: "damaged data of the run".to_owned(), cause }
            }
            other => other,
        }
    }

    /// Turns a fault of the glue into a permanent one, because the code after this function cannot run again.
    pub(crate) fn for_good(self) -> Self {
        match self {
            Fault::Glue { .. } => Fault::Bound(self.to_string()),
            fault => fault,
        }
    }

    /// Whether a check has found that storage would change a value.
    pub(crate) fn is_of_a_value_check(&self) -> bool {
        matches!(self, Fault::Lossy { .. } | Fault::Unreadable { .. })
    }

    /// Turns a loss into a fault of the value itself, where no run of an earlier release depends on that value.
    pub(crate) fn of_new_value(self) -> Self {
        match self {
            Fault::Lossy { what, why } => Fault::Value { action: "keep", what, cause: why },
            fault => fault,
        }
    }

    /// Adds the name of the function, if the fault is about the arguments of a call.
    pub(crate) fn of_call(mut self, function: &str) -> Self {
        if let Fault::Value { what, .. } | Fault::Lossy { what, .. } | Fault::Unreadable { what, .. } =
            &mut self
            && what == ARGS
        {
            *what = format!("the arguments of `{function}`");
        }
        self
    }

    /// Marks the fault as the end of the last allowed attempt.
    pub(crate) fn after(self, attempts: u32) -> Self {
        Fault::Exhausted { last: self.to_string(), attempts }
    }

    /// Whether another delivery of the same event may succeed.
    pub fn is_transient(&self) -> bool {
        match self {
            // In the minutes until the next delivery, new permissions may take effect, and keys may be
            // renewed.
            Fault::Store(error) => !matches!(error, StoreError::TooLarge { .. } | StoreError::Corrupt(_)),
            Fault::Poison(_)
            | Fault::Value { .. }
            | Fault::Lossy { .. }
            | Fault::Unreadable { .. }
            | Fault::Bound(_)
            | Fault::Foreign(_)
            | Fault::NoSecret { .. }
            | Fault::OtherSecret { .. }
            | Fault::Interrupted { .. }
            | Fault::Exhausted { .. } => false,
            Fault::Glue { .. }
            | Fault::Startup { .. }
            | Fault::Panic { .. }
            | Fault::Timeout { .. }
            | Fault::Underway { .. }
            | Fault::Invoke { .. }
            | Fault::OutOfTime { .. } => true,
        }
    }
}

/// An error and all its causes, in one line. A cause that already ends the message is not repeated.
pub fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let cause_text = cause.to_string();
        if !text.ends_with(&cause_text) {
            text.push_str(": ");
            text.push_str(&cause_text);
        }
        source = cause.source();
    }
    text
}

/// Why a store did not carry out a request.
#[derive(Clone, Debug, ThisError, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum StoreError {
    /// The store refuses the request because of too many requests. Nothing was changed.
    #[error("the store is throttling")]
    Throttled,
    /// The store cannot be reached. Nothing was changed.
    #[error("the store is unavailable: {0}")]
    Unavailable(String),
    /// No answer came. The change may have been made.
    #[error("the store did not respond: {0}")]
    Unknown(String),
    /// The row or object is over the provider's limit. Nothing was changed.
    ///
    /// Keep large data in an object store, and pass its URL.
    #[error("{what} of {bytes} bytes is over the limit of {limit}")]
    TooLarge {
        /// The kind of thing that is too large.
        what: Cow<'static, str>,
        /// Its size.
        bytes: usize,
        /// The limit.
        limit: usize,
    },
    /// The store refuses the request permanently, for example because of its credentials or a missing table.
    ///
    /// The text ends with the store's own error. The command `doctor` checks the permissions and the tables.
    #[error("the store refuses: {0}")]
    Denied(String),
    /// The stored data cannot be read.
    ///
    /// A row or an object has changed since jointlambda wrote it. Find out what else writes to the table or the bucket.
    #[error("stored data is damaged: {0}")]
    Corrupt(String),
}

impl StoreError {
    /// The error for an object that has more than the `length` bytes that were stored.
    pub fn too_long(length: usize) -> Self {
        StoreError::Corrupt(format!("an object is longer than the {length} bytes that were stored"))
    }

    /// Whether the same request may succeed if it is repeated.
    pub fn is_transient(&self) -> bool {
        matches!(self, StoreError::Throttled | StoreError::Unavailable(_) | StoreError::Unknown(_))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_keeps_its_causes_through_serialisation() {
        let error = Error::new("inner").context("outer");
        let json = serde_json::to_string(&error).unwrap();
        assert_eq!(serde_json::from_str::<Error>(&json).unwrap(), error);
        assert_eq!(format!("{error:?}"), "outer: inner");
    }
}
