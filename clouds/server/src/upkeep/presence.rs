//! Which deployments have workers. The workers of each keep a row `w/DEPLOYMENT/NUMBER` from expiring. So after a release,
//! lists and logs can name the open runs that nobody will continue.
//!
//! Two more rows of that form say which version of a workflow was released last. They outlast its workers, so that clients can tell
//! a restart of those workers from their replacement.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use tokio::time::sleep;

use super::stage::Stage;
use crate::{
    connect::pool::{Pool, values},
    sql::ms,
};
use jointlambda_runtime::{
    Runtime,
    backend::{Band, StoreError, Unserved},
    id::DeploymentId,
    random,
    runtime::ReleaseIds,
};

/// How often workers report. They count as gone after three reports are missing.
const REPORT_EVERY: Duration = Duration::from_secs(10);

const REPORT: &str = "\
insert into jl.rows (key, bytes, expires_at)
select unnest($1::text[]), 0, (extract(epoch from clock_timestamp()) * 1000)::int8 + $2::int8
on conflict (key) do update set expires_at = excluded.expires_at";

/// How long the last release stays known without any workers. `sql/clock.rs` would remove a report that lasts for days.
const RELEASE_KEPT: Duration = Duration::from_secs(36 * 3600);
/// How long the workers of the last release may be gone, before a version that still has workers takes its place.
const RESTART_TAKES: Duration = Duration::from_secs(2 * 60);

/// The row `$1` of the workflow decides, and names the row `$2` of one version. `$3` says that a worker has just started. The rows
/// of all versions end with the same id, and are among those that begin with `$4`.
const CLAIM_RELEASE: &str = "\
with claimed as (
    insert into jl.rows as r (key, body, bytes, expires_at)
    values ($1::text, convert_to($2::text, 'UTF8'), 0, (extract(epoch from clock_timestamp()) * 1000)::int8 + $5::int8)
    on conflict (key) do update set body = excluded.body, expires_at = excluded.expires_at
    where $3::bool or r.body = excluded.body or r.expires_at < excluded.expires_at - $6::int8
    returning expires_at),
replaced as (
    delete from jl.rows where key > $4::text || '/' and key < $4::text || '0'
        and right(key, 17) = right($2::text, 17) and key <> $2::text and exists (select from claimed))
insert into jl.rows (key, bytes, expires_at) select $2::text, 0, expires_at from claimed
on conflict (key) do update set expires_at = excluded.expires_at";

const LEAVE: &str = "delete from jl.rows where key = any($1::text[])";

/// Skips from each part of the run index to the next, without reading its rows. A part begins with its deployment.
/// With `min`, a plan that was made for an empty table would read the whole index.
const DEPLOYMENTS: &str = "\
with recursive parts(part) as (
    (select shard from jl.rows where check_at is not null order by shard limit 1)
    union all
    select (select shard from jl.rows where check_at is not null and shard > part order by shard limit 1)
    from parts where part is not null)
select part from parts where part is not null";

/// The same walk, for the parts of a stage whose deployments have no workers, each with its first timer.
const UNSERVED: &str = "\
with recursive parts(part, check_at) as (
    (select shard, check_at from jl.rows where check_at is not null order by shard, check_at limit 1)
    union all
    select next.* from parts, lateral (
        select shard, check_at from jl.rows where check_at is not null and shard > part order by shard, check_at limit 1) next)
select part, check_at from parts, lateral (select $1::text || 'w/' || substr(part, length($1::text) + 1, 16) as workers) named
where (select true from jl.rows where key > workers || '/' and key < workers || '0'
    and expires_at + 0 > (extract(epoch from now()) * 1000)::int8 order by key limit 1) is null";

const WORKERS: &str = "\
select from jl.rows where key > $1::text || '/' and key < $1::text || '0'
    and expires_at + 0 > (extract(epoch from now()) * 1000)::int8";

/// Slot 0 holds the end of a run.
const OPEN_RUNS: &str = "\
select count(*) from jl.rows
where shard in ($1::text || 'y', $1::text || 'o') and check_at is not null and not 0 = any(slot_ids)";

/// The rows of one process's workers: for their deployment, for its schedule if they run that, and for the deployments whose
/// runs they take over.
pub(crate) struct Presence {
    pool: Arc<Pool>,
    prefix: String,
    process: u64,
    ids: Vec<DeploymentId>,
    sweeper: Option<Runtime>,
}

/// When workers count as the last release.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Claim {
    /// In any case: they are a release or a rollback.
    AsNewWorker,
    /// If they are that already, or if its workers have not come back.
    IfOwnOrLapsed,
}

impl Presence {
    pub(crate) async fn announce(
        stage: &Stage,
        ids: Vec<DeploymentId>,
        sweeper: Option<Runtime>,
    ) -> Result<Self, StoreError> {
        let prefix = stage.prefix().await?.to_owned();
        let presence =
            Presence { pool: stage.pool.clone(), prefix, process: random::rng().u64(..), ids, sweeper };
        presence.report().await?;
        presence.claim_release(Claim::AsNewWorker).await?;
        Ok(presence)
    }

    /// Keeps the rows while `work` runs, and then removes them. Also returns whether the database has responded to that.
    pub(crate) async fn during<T>(self, work: impl Future<Output = T>) -> (T, bool) {
        let reporting = async {
            loop {
                sleep(REPORT_EVERY).await;
                // The queue logs a database that is down.
                _ = self.report().await;
                _ = self.claim_release(Claim::IfOwnOrLapsed).await;
                // Its clock may have been set.
                _ = self.pool.hear_time().await;
            }
        };
        let done = tokio::select! {
            done = work => done,
            never = reporting => never,
        };
        // Otherwise the rows expire.
        (done, self.pool.ask(LEAVE, values![self.keys()]).await.is_ok())
    }

    async fn report(&self) -> Result<(), StoreError> {
        Ok(self.pool.ask(REPORT, values![self.keys(), 3 * ms(REPORT_EVERY)]).await.map(drop)?)
    }

    /// Records that the version of these workers is the last release of its workflow.
    async fn claim_release(&self, claim: Claim) -> Result<(), StoreError> {
        let Some(ReleaseIds { any, own }) = self.sweeper.as_ref().map(Runtime::release_ids) else {
            return Ok(());
        };

        let reports = format!("{}w", self.prefix);
        let values = values![
            format!("{reports}/{any}/release"),
            format!("{reports}/{own}/{any}"),
            claim == Claim::AsNewWorker,
            reports,
            ms(RELEASE_KEPT),
            ms(RESTART_TAKES),
        ];
        Ok(self.pool.ask(CLAIM_RELEASE, values).await.map(drop)?)
    }

    fn keys(&self) -> Vec<String> {
        let Presence { prefix, process, ids, sweeper, .. } = self;
        let ids = ids.iter().copied().chain(sweeper.iter().flat_map(Runtime::adoption_ids));
        ids.map(|id| format!("{prefix}w/{id}/{process:016x}")).collect()
    }
}

/// The deployments that have rows in the run index.
pub(crate) async fn deployments(stage: &Stage) -> Result<BTreeSet<DeploymentId>, StoreError> {
    deployments_of(stage, DEPLOYMENTS).await
}

/// The stage's deployments among the parts that a statement returns.
pub(crate) async fn deployments_of(
    stage: &Stage,
    parts: &'static str,
) -> Result<BTreeSet<DeploymentId>, StoreError> {
    let (prefix, rows) = (stage.prefix().await?, stage.pool.ask(parts, Vec::new()).await?);
    let parts = rows.iter().filter_map(|row| row.get::<_, &str>("part").strip_prefix(prefix));
    Ok(parts.filter(|part| !part.contains(':')).filter_map(DeploymentId::of_part).collect())
}

/// See [`Table::unserved`](jointlambda_runtime::backend::Table::unserved).
pub(crate) async fn unserved(stage: &Stage) -> Result<Unserved, StoreError> {
    let prefix = stage.prefix().await?;
    let mut unserved = Unserved::new();
    for row in stage.pool.ask(UNSERVED, values![prefix.to_owned()]).await? {
        let part = row.get::<_, &str>("part").strip_prefix(prefix);
        let part = part.filter(|part| !part.contains(':') && !part.ends_with(Band::Ended.letter()));
        if let Some(id) = part.and_then(DeploymentId::of_part) {
            let at = u64::try_from(row.get::<_, i64>("check_at")).unwrap_or(0);
            unserved.entry(id).and_modify(|first| *first = at.min(*first)).or_insert(at);
        }
    }
    Ok(unserved)
}

/// Whether the runs of a deployment will continue: it has workers, or those of another version can move all of them.
pub(crate) async fn is_looked_after(stage: &Stage, id: DeploymentId) -> Result<bool, StoreError> {
    Ok(has_workers(stage, id).await?
        || has_workers(stage, id.adopted()).await? && !has_workers(stage, id.stranded()).await?)
}

/// Whether workers of a deployment have reported lately.
pub(crate) async fn has_workers(stage: &Stage, deployment: DeploymentId) -> Result<bool, StoreError> {
    Ok(workers(stage, deployment).await? > 0)
}

pub(crate) async fn workers(stage: &Stage, deployment: DeploymentId) -> Result<u64, StoreError> {
    let key = stage.stored(format!("w/{deployment}")).await?;
    Ok(stage.pool.ask(WORKERS, values![key]).await?.len() as u64)
}

/// How many runs of a deployment have not ended.
pub(crate) async fn open_runs(stage: &Stage, deployment: DeploymentId) -> Result<i64, StoreError> {
    let part = stage.stored(deployment).await?;
    Ok(stage.pool.ask(OPEN_RUNS, values![part]).await?.first().map_or(0, |row| row.get(0)))
}

/// Logs each deployment with open runs that no worker will continue.
pub(crate) async fn warn_of_stranded_runs(stage: &Stage, sweeper: &Runtime) -> Result<(), StoreError> {
    let own = sweeper.adoption_ids();
    for id in unserved(stage).await?.into_keys().filter(|id| !own.contains(&id.adopted())) {
        if !is_looked_after(stage, id).await?
            && let runs @ 1.. = open_runs(stage, id).await?
        {
            tracing::warn!(deployment = %id, runs, "open runs have no worker: `doctor` names them");
        }
    }
    Ok(())
}

/// Logs how many runs a deployment leaves, if its last workers have stopped.
pub(crate) async fn warn_of_runs_left(
    stage: &Stage,
    workflow: &str,
    id: DeploymentId,
) -> Result<(), StoreError> {
    if !has_workers(stage, id).await?
        && let runs @ 1.. = open_runs(stage, id).await?
    {
        tracing::warn!(workflow, deployment = %id, runs, "the last worker of this version leaves open runs: they continue only when it is started again");
    }
    Ok(())
}
