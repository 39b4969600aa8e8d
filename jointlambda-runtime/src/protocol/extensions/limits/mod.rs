//! Limits across runs. An attempt takes a permit before its function begins. Without one, its call is stored, and sent
//! again in its turn.
//!
//! # An attempt
//! 1. The execution reads the row of its call. If the call is committed, the execution takes no permit.
//! 2. It evaluates `limit` on the arguments, and *enters* under a random id. So a duplicate needs a permit of its own.
//! 3. If it is refused, the call is now a *waiter*, and the event is done.
//! 4. Otherwise it runs the function, and renews the permit's lease. It drops the function when the lease ends by its own
//!    monotonic clock, counted from before the request. So the function has stopped before the store gives its permit away.
//! 5. It commits, and *leaves*.
//!
//! When a key has room, it *invites* its first waiter: it reserves a permit and the cost, and sends the call. An invitation names
//! its key, so a call that is committed, cancelled or past its deadline leaves at once. A reservation lapses like a permit, or
//! within seconds once its version has no workers. A waiter whose version has no workers is sent without a reservation, and waits
//! in that version's queue, where a move or a cancellation finds it.
//!
//! `Limiter` in `backend/limiter.rs` is the contract of the store. PostgreSQL has tables for it, and every other table uses
//! `cells.rs`. The hash of a definition covers whether a function has a limit, and only such definitions send the tasks `Invited`
//! and `Limit`.
//!
//! # Designs that would not work
//! - Permits as a wait in the workflow would not count retries and duplicates.
//! - The leases of PostgreSQL's queue cannot be counted instead. Events are sharded by run, an expired lease stops no function,
//!   and every poll would pay.
//! - With delayed redelivery, 100,000 waiters would poll, in no order.
//! - With a workflow as the limiter, each permit would take several commits, and a cancelled holder would never respond.
//!
//! # Tests
//! `tests/trials/src/limits.rs` is the contract, which runs on embedded clouds, a quorum, PostgreSQL with and without shards,
//! DynamoDB Local and the emulator of TableStore. `tests/model/src/permits.rs` checks the protocol of a cell in every
//! interleaving. The simulation in `tests/faults/service` counts the executions and tokens of each key.

mod cells;
mod inboxes;
mod key_state;
mod old_databases;
mod pages;
mod permit;
mod request;
mod rules;
mod step;
mod why;

use futures_util::future::BoxFuture;

use self::cells::Cells;
pub(crate) use self::{permit::Permit, rules::renew_rules};
use crate::{
    backend::{Limiter, Standing},
    definition::{NodeIndex, limit::Limit},
    error::{Fault, chain},
    lang::limited::Limited,
    runtime::{Runtime, actor::Actor},
    store::step::Step,
    wire::envelope::{LimitKey, LimitTask},
};

/// The limiter of a workflow: that of its home table, or cells in that table.
pub(crate) struct Limits<'r>(Cells<'r>);

impl<'r> Limits<'r> {
    pub(crate) fn of(runtime: &'r Runtime) -> Self {
        Limits(Cells { runtime })
    }

    pub(crate) fn limiter(&self) -> &dyn Limiter {
        self.0.runtime.home_rows().limiter().unwrap_or(&self.0)
    }

    /// The key that a call waits for.
    pub(crate) async fn awaited_by(&self, call: &Step) -> Result<Option<LimitKey>, Fault> {
        Ok(match self.limiter().find(&call.row()).await? {
            Standing::Waits(key) => Some(key),
            Standing::Unknown | Standing::Admitted => None,
        })
    }

    /// Whether an open call needs no further event. A waiter in a cell does: its execution may have crashed before it told the cell.
    pub(crate) async fn keeps(&self, call: &Step) -> Result<bool, Fault> {
        if self.0.runtime.limit_at(call.node).is_none() {
            return Ok(false);
        }
        Ok(match self.limiter().find(&call.row()).await? {
            Standing::Unknown => false,
            Standing::Waits(_) => self.0.runtime.home_rows().limiter().is_some(),
            Standing::Admitted => true,
        })
    }

    /// Makes sure that the key of a waiting call wakes again. PostgreSQL's workers check their keys themselves.
    pub(crate) async fn revive(&self, call: &Step) -> Result<(), Fault> {
        if self.0.runtime.home_rows().limiter().is_some() { Ok(()) } else { self.0.revive(&call.row()).await }
    }

    /// Removes the waiters of a run that is over. If this fails, each leaves in its turn.
    pub(crate) async fn withdraw(&self, run: &Actor) {
        if self.0.runtime.has_limits()
            && let Err(fault) = self.limiter().withdraw(&run.of).await
        {
            tracing::warn!(run = %run.run, fault = chain(&fault), "failed to remove calls from the queues of limits");
        }
    }

    /// Handles an event of the sweeper.
    pub(crate) fn attend<'a>(
        &'a self,
        key: &'a LimitKey,
        task: LimitTask,
    ) -> BoxFuture<'a, Result<(), Fault>> {
        match task {
            LimitTask::Wake(at) => Box::pin(self.0.wake(key, at)),
            LimitTask::Invite(call) => Box::pin(self.0.send_invited(key, call)),
        }
    }
}

impl Runtime {
    /// The names of the workflow's limits, if its home table keeps them itself, and this code runs there.
    #[doc(hidden)]
    pub fn own_limits(&self) -> Vec<&'static str> {
        let is_home = self.here().place == self.clouds[usize::from(self.definition.home)].place;
        let limits = if is_home && self.home_rows().limiter().is_some() {
            self.code.links.limits()
        } else {
            Vec::new()
        };
        limits.iter().map(Limit::name).collect()
    }

    pub(crate) fn has_limits(&self) -> bool {
        !self.code.links.limited.is_empty()
    }

    /// The limit of the function that is called at a node.
    pub(crate) fn limit_at(&self, call: NodeIndex) -> Option<&'static Limited> {
        let function = self.definition.function_index(self.definition.node(call)?)?;
        self.code.links.limited.iter().find(|limited| limited.function == function)
    }
}
