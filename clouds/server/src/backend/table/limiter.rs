//! Limits in tables of their own (`limits.sql`).
//!
//! Only a program with a limit creates them. One SQL function locks the row of a key, applies a batch of requests, and moves the
//! invited waiters into the table of events. Workers call it for each key whose next token or lapse is due, and delete idle keys.
//! A function that can run on another cloud is invited through the sweeper.

use std::time::Duration;

use async_trait::async_trait;

use super::Table;
use crate::{
    process::limits::{DELIVERIES, Request, Stepped},
    sql::limits,
    upkeep::schema,
};
use jointlambda_runtime::{
    Fault,
    backend::{Admission, Entry, Holder, KeyLevel, KeyLoad, LimitChange, LimitRule, Limiter, Standing},
    backoff,
    envelope::LimitKey,
    id::{Incarnation, RowKey},
};

impl Table {
    /// Asks for a permit. `request` says how the call waits if it gets none.
    async fn admit(&self, entry: &Entry, request: Request) -> Result<Admission, Fault> {
        let lease = *self.database.limits.lease.lock();
        let request = Request { time: lease, numbers: Some(entry.numbers), cost: entry.cost, ..request };

        Ok(match self.step(&entry.holder, request).await? {
            Stepped { is_admitted: false, .. } => Admission::Queued,
            Stepped { is_counted: true, .. } => Admission::Leased(lease),
            Stepped { is_counted: false, .. } => Admission::Uncounted,
        })
    }

    async fn step(&self, holder: &Holder, request: Request) -> Result<Stepped, Fault> {
        let (key, call) =
            (self.stage.stored(holder.key.stored()).await?, self.stage.stored(&holder.call).await?);
        let request = Request { call, execution: holder.execution.cast_signed(), ..request };
        let stepped = backoff::store(|| self.database.limits.step(key.clone(), request.clone())).await?;
        if stepped.has_invited {
            self.inbox.announce_any();
        }
        Ok(stepped)
    }
}

#[async_trait]
impl Limiter for Table {
    async fn enter(&self, entry: &Entry) -> Result<Admission, Fault> {
        let request = Request {
            kind: if entry.is_invited { "invited" } else { "enter" },
            priority: entry.priority.into(),
            lane: entry.lane.cast_signed(),
            workers: self.stage.stored(format!("w/{}", entry.invitation.deployment)).await?,
            function: self.names.of(entry.event.function),
            envelope: entry.event.envelope.clone(),
            deliveries: DELIVERIES.try_get().unwrap_or_default(),
            ..Request::default()
        };
        self.admit(entry, request).await
    }

    async fn lends(&self) -> Result<bool, Fault> {
        Ok(limits::is_in_use(&self.pool).await?)
    }

    async fn lend(&self, entry: &Entry) -> Result<Admission, Fault> {
        // `limit_step` makes a waiter of each call that it refuses. This waiter has no function and no workers, so nobody would run it.
        let admission = self.admit(entry, Request { kind: "enter", ..Request::default() }).await?;
        if admission == Admission::Queued {
            limits::take_back(&self.pool, self.stage.stored(&entry.holder.call).await?).await?;
        }
        Ok(admission)
    }

    async fn renew(&self, holder: &Holder) -> Result<bool, Fault> {
        let lease = *self.database.limits.lease.lock();
        Ok(self.step(holder, Request { kind: "renew", time: lease, ..Request::default() }).await?.is_admitted)
    }

    async fn leave(&self, holder: &Holder, pause: Duration) -> Result<(), Fault> {
        self.step(holder, Request { kind: "leave", time: pause, ..Request::default() }).await.map(drop)
    }

    async fn find(&self, call: &RowKey) -> Result<Standing, Fault> {
        Ok(limits::find(&self.pool, self.stage.prefix().await?, call.as_str()).await?)
    }

    async fn withdraw(&self, of: &Incarnation) -> Result<(), Fault> {
        Ok(limits::withdraw(&self.pool, self.stage.stored(RowKey::prefix(of)).await?).await?)
    }

    async fn loads(
        &self,
        limit: &str,
        key: Option<&str>,
        most: usize,
    ) -> Result<Option<Vec<KeyLoad>>, Fault> {
        Ok(Some(limits::loads(&self.pool, &self.stage.stored(limit).await?, key, most).await?))
    }

    async fn level(&self, key: &LimitKey) -> Result<KeyLevel, Fault> {
        Ok(limits::level(&self.pool, self.stage.stored(key.stored()).await?).await?)
    }

    async fn rules(&self, limit: &str) -> Result<Vec<LimitRule>, Fault> {
        Ok(limits::rules(&self.pool, &self.stage.stored(limit).await?).await?)
    }

    async fn change(&self, limit: &str, key: Option<&str>, change: LimitChange) -> Result<(), Fault> {
        // A rule may be set before the first worker with the limit starts.
        schema::prepare_limits(&self.pool).await?;
        limits::change(&self.pool, &self.stage.stored(limit).await?, key, change).await?;
        self.database.limits.check_in(Duration::ZERO);
        Ok(())
    }
}
