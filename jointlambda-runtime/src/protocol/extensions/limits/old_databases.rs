//! Keeps a limit while a deployment grows into new databases, and the old one still finishes its runs.
//!
//! Each database counts the permits of its own calls, so together they would admit twice as many. The old workers may know nothing
//! of the new databases. So a new call takes a permit in both places: its own, and one that the old database lends.
//!
//! Old calls have priority in the old database. A read-only old database runs no more calls, so new calls then need no permit
//! from it. The first new workers copy an operator's changes of a limit from the old database.

use std::time::Duration;

use futures_util::{
    FutureExt as _,
    future::{BoxFuture, join_all},
};

use super::Limits;
use crate::{
    backend::{Admission, Entry, Holder, LimitChange, Limiter},
    definition::limit::LimitNumbers,
    error::Fault,
    random,
    runtime::Runtime,
};

/// How long a key waits at most before it asks an old database again, in milliseconds.
const ASKS_AGAIN_WITHIN_MS: u64 = 1_000;

/// How long the renewal or the return of a borrowed permit may take.
const WAITS_FOR_LENDERS: Duration = Duration::from_secs(1);

impl Limits<'_> {
    /// Admits an execution, or makes its call a waiter.
    pub(super) async fn enter(&self, entry: &Entry) -> Result<Admission, Fault> {
        loop {
            let admission = self.limiter().enter(entry).await?;
            if admission == Admission::Queued || self.borrow(entry, admission).await? {
                return Ok(admission);
            }

            // The pause makes the call a waiter here. It is random, because two databases may borrow from each other.
            let pause = random::rng().u64(ASKS_AGAIN_WITHIN_MS / 5..ASKS_AGAIN_WITHIN_MS);
            self.leave(&entry.holder, Duration::from_millis(pause)).await?;
        }
    }

    /// Extends the lease of a permit. Returns `false` if it has lapsed.
    pub(super) async fn renew(&self, holder: &Holder) -> Result<bool, Fault> {
        let is_held = self.limiter().renew(holder).await;

        // A borrowed permit that lapses stops nothing, because the old database may just have been made read-only.
        self.tell_lenders(|old| old.renew(holder).map(drop).boxed()).await;
        is_held
    }

    /// Returns the permits of an execution. The key admits nobody for `pause`.
    pub(super) async fn leave(&self, holder: &Holder, pause: Duration) -> Result<(), Fault> {
        // A borrowed permit that is not returned lapses with its lease.
        self.tell_lenders(|old| old.leave(holder, Duration::ZERO).map(drop).boxed()).await;
        self.limiter().leave(holder, pause).await
    }

    /// Sends a request whose failure does no harm to each old database. One that hangs must not cost a call its own permit.
    async fn tell_lenders<'s>(&'s self, request: impl Fn(&'s dyn Limiter) -> BoxFuture<'s, ()>) {
        if self.old().is_empty() {
            return;
        }

        let all = async { join_all(self.lenders().await.unwrap_or_default().into_iter().map(request)).await };
        _ = tokio::time::timeout(WAITS_FOR_LENDERS, all).await;
    }

    /// Changes a rule in all databases, because the rules of an old one also apply to the permits that it lends.
    pub(crate) async fn change(
        &self,
        limit: &str,
        key: Option<&str>,
        change: LimitChange,
    ) -> Result<(), Fault> {
        for limiter in self.lenders().await?.into_iter().chain([self.limiter()]) {
            limiter.change(limit, key, change).await?;
        }
        Ok(())
    }

    /// Returns whether each old database has lent a permit. `own` is the admission in this database.
    async fn borrow(&self, entry: &Entry, own: Admission) -> Result<bool, Fault> {
        for old in self.lenders().await? {
            match old.lend(entry).await? {
                Admission::Queued => return Ok(false),
                // An execution without a lease of its own would never return the permit.
                Admission::Leased(_) if own == Admission::Uncounted => {
                    old.leave(&entry.holder, Duration::ZERO).await?
                }
                Admission::Leased(_) | Admission::Uncounted => {}
            }
        }
        Ok(true)
    }

    async fn lenders(&self) -> Result<Vec<&dyn Limiter>, Fault> {
        let mut lenders = Vec::new();
        for old in self.old() {
            lenders.extend(old.lends().await?.then_some(old));
        }
        Ok(lenders)
    }

    fn old(&self) -> Vec<&dyn Limiter> {
        self.0.runtime.old_tables.iter().filter_map(|old| old.table.limiter()).collect()
    }
}

impl Runtime {
    /// Copies the pauses and the numbers that operators have set in the old databases. The first workers of a new database do this.
    #[doc(hidden)]
    pub async fn inherit_rules_of_limits(&self) -> Result<(), Fault> {
        let limits = Limits::of(self);

        for limit in self.own_limits() {
            for old in limits.old() {
                for rule in old.rules(limit).await? {
                    let set =
                        (rule.numbers != LimitNumbers::default()).then_some(LimitChange::Set(rule.numbers));
                    for change in set.into_iter().chain(rule.is_paused.then_some(LimitChange::Pause)) {
                        limits.limiter().change(limit, rule.key.as_deref(), change).await?;
                    }
                }
            }
        }
        Ok(())
    }
}
