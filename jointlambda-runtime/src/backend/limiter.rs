//! The store of limits: permits, tokens, waiting calls, and the rules of operators.

use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::Invocation;
use crate::{
    definition::limit::{LimitNumbers, Rate},
    error::Fault,
    id::{Incarnation, RowKey},
    time::Timestamp,
    wire::envelope::{Envelope, LimitKey},
};

/// Admits executions, and keeps the calls that must wait.
///
/// # Contract
/// - A key admits an execution only while fewer than `at_once` hold a permit, and its bucket has the cost.
/// - A permit lapses unless it is renewed, and not before its lease has passed since the request was made.
/// - A call that is refused is a *waiter*, and keeps its place if it is refused again. When there is room, the limiter *invites* the first
///   waiter: it reserves a permit and the cost, and sends the waiter's event. A reservation lapses, too.
/// - Tokens are taken on entry. Otherwise events that are late would begin together.
/// - Every request may be repeated. That takes no second permit, but may take the cost again.
#[async_trait]
pub trait Limiter: Send + Sync {
    /// Admits an execution, or makes its call a waiter.
    async fn enter(&self, entry: &Entry) -> Result<Admission, Fault>;

    /// Whether calls may run under this limiter, so that other databases have to [borrow](Self::lend) their permits here.
    async fn lends(&self) -> Result<bool, Fault> {
        Ok(false)
    }

    /// Like [`enter`](Self::enter), for a call of a run in another database. After [`Admission::Queued`] the call is no waiter here.
    async fn lend(&self, _: &Entry) -> Result<Admission, Fault> {
        Ok(Admission::Uncounted)
    }

    /// Extends the lease of a permit. Returns `false` if it has lapsed.
    async fn renew(&self, holder: &Holder) -> Result<bool, Fault>;

    /// Returns the permit of an execution, and the reservation of its call. The key admits nobody for `pause`.
    async fn leave(&self, holder: &Holder, pause: Duration) -> Result<(), Fault>;

    /// Finds the call that has this row.
    async fn find(&self, call: &RowKey) -> Result<Standing, Fault>;

    /// Removes the waiters of a run that is over. A limiter may also drop them in their turn.
    async fn withdraw(&self, of: &Incarnation) -> Result<(), Fault>;

    /// The load of one key, or of up to `most` keys with the longest queues. A limiter that cannot list its keys returns `None` for that.
    async fn loads(&self, limit: &str, key: Option<&str>, most: usize)
    -> Result<Option<Vec<KeyLoad>>, Fault>;

    /// What a key has left. This does not read its whole queue.
    async fn level(&self, key: &LimitKey) -> Result<KeyLevel, Fault>;

    /// The rules of a limit, in the order of their keys.
    async fn rules(&self, limit: &str) -> Result<Vec<LimitRule>, Fault>;

    /// Changes the rule of a limit, or of one of its keys.
    async fn change(&self, limit: &str, key: Option<&str>, change: LimitChange) -> Result<(), Fault>;
}

/// One execution of a call, for one key.
#[derive(Clone, Debug)]
pub struct Holder {
    /// The key.
    pub key: LimitKey,
    /// The row of the call.
    pub call: RowKey,
    /// A random number. 0 stands for the call's reservation.
    pub execution: u64,
}

/// The request of an execution for a permit.
#[derive(Clone, Debug)]
pub struct Entry {
    /// Who asks.
    pub holder: Holder,
    /// What the workflow declares. Rules come before it.
    pub numbers: LimitNumbers,
    /// What the attempt takes from the bucket.
    pub cost: f64,
    /// A digest of the key and the lane.
    pub lane: u64,
    /// Waiters with a higher one go first.
    pub priority: u8,
    /// Whether it has had its turn. Then it passes the waiters, even if its reservation has lapsed.
    pub is_invited: bool,
    /// The envelope of the call's invitation.
    pub invitation: Envelope,
    /// The same as an event of the home cloud.
    pub event: Invocation,
}

/// The answer of [`Limiter::enter`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// The execution may run, and holds a permit with this lease.
    Leased(Duration),
    /// The execution may run. The key does not count executions.
    Uncounted,
    /// The call is a waiter.
    Queued,
}

/// The answer of [`Limiter::find`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The limiter knows nothing of the call.
    Unknown,
    /// It waits for this key.
    Waits(LimitKey),
    /// It has a permit, or an invitation that cannot be lost.
    Admitted,
}

/// The calls of one key of a limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct KeyLoad {
    /// The key.
    pub key: String,
    /// How many executions hold a permit. They are counted only with `at_once`.
    pub running: u64,
    /// How many calls wait. Except on PostgreSQL, this includes those of ended runs until their turn.
    pub waiting: u64,
    /// Since when the oldest of them waits, in milliseconds since the epoch.
    pub waiting_since: Option<Timestamp>,
    /// Until when an error has paused the key.
    pub paused_until: Option<Timestamp>,
    /// Why its calls wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait: Option<LimitWait>,
}

/// The answer of [`Limiter::level`].
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyLevel {
    /// How many permits are taken or reserved.
    pub held: u64,
    /// Until when an error has paused the key.
    pub paused_until: Timestamp,
    /// What its bucket had, and when. `None` if it was full.
    pub tokens: Option<(f64, Timestamp)>,
    /// The cost of its reservations.
    pub reserved: f64,
    /// The cost of its first waiter.
    pub next_cost: f64,
}

/// Why a key of a limit admits no call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "reason", rename_all = "snake_case")]
#[non_exhaustive]
pub enum LimitWait {
    /// An operator has paused it.
    Paused,
    /// An error has named a pause.
    #[non_exhaustive]
    PausedByError {
        /// Its end, in milliseconds since the epoch.
        until: Timestamp,
    },
    /// Its burst is used up.
    #[non_exhaustive]
    Rate {
        /// The rate that applies.
        rate: Rate,
        /// The burst that applies, rounded up.
        burst: u64,
        /// When the first waiting call can begin, in milliseconds since the epoch.
        until: Timestamp,
    },
    /// All its permits are taken.
    #[non_exhaustive]
    Full {
        /// How many there are.
        at_once: u32,
    },
}

/// What an operator has set for a limit, or for one of its keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LimitRule {
    /// The key. `None` for all keys.
    pub key: Option<String>,
    /// The numbers that replace the declared ones.
    pub numbers: LimitNumbers,
    /// Whether no call is admitted.
    pub is_paused: bool,
}

/// A change of a limit. It holds for all versions, and stops no function that runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LimitChange {
    /// These numbers replace the declared ones, and those that were set before. The others stay.
    Set(LimitNumbers),
    /// The declared numbers count again.
    Reset,
    /// No call is admitted.
    Pause,
    /// Calls are admitted again. This also ends a pause that an error has named, and forgives the debt of a large cost.
    Resume,
}
