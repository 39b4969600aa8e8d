//! Which worker of a deployment sweeps. All would read the same due rows, so one at a time has the turn, in a row
//! `w/DEPLOYMENT.sweeps`. That only saves work: sweeps are idempotent, and those of earlier releases take no turns.

use std::{sync::Arc, time::Duration};

use super::stage::Stage;
use crate::{connect::pool::values, sql::ms};
use jointlambda_runtime::{backend::StoreError, id::DeploymentId, random};

/// With a shorter time, a slow commit would lose the turn.
const SHORTEST: Duration = Duration::from_secs(3);

/// A turn that lasts too long was taken by a clock that was ahead.
const TAKE: &str = "\
insert into jl.rows as r (key, looked_at, bytes, expires_at) values ($1::text, $2::int8, 0, (extract(epoch from now()) * 1000)::int8 + $3::int8)
on conflict (key) do update set looked_at = excluded.looked_at, expires_at = excluded.expires_at
where r.looked_at = excluded.looked_at or r.expires_at not between excluded.expires_at - $3::int8 and excluded.expires_at + 86400000
returning 1";
const LEAVE: &str = "delete from jl.rows where key = $1::text and looked_at = $2::int8";

pub(crate) struct Turn {
    stage: Arc<Stage>,
    deployment: DeploymentId,
    process: i64,
    /// How long it lasts unless it is taken again.
    pub(crate) lasts: Duration,
}

impl Turn {
    pub(crate) fn new(stage: Arc<Stage>, deployment: DeploymentId, lasts: Duration) -> Self {
        Turn { stage, deployment, process: random::unseeded().cast_signed(), lasts: lasts.max(SHORTEST) }
    }

    /// Takes or renews the turn. Returns `false` if another process has it.
    pub(crate) async fn take(&self) -> Result<bool, StoreError> {
        let taken =
            self.stage.pool.ask(TAKE, values![self.key().await?, self.process, ms(self.lasts)]).await?;
        Ok(!taken.is_empty())
    }

    pub(crate) async fn leave(&self) -> Result<(), StoreError> {
        Ok(self.stage.pool.ask(LEAVE, values![self.key().await?, self.process]).await.map(drop)?)
    }

    async fn key(&self) -> Result<String, StoreError> {
        self.stage.stored(format!("w/{}.sweeps", self.deployment)).await
    }
}
