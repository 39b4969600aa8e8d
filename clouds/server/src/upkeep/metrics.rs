//! Metrics for Prometheus. Counters say what this process did. Gauges are read from the database.

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock},
    time::Duration,
};

use futures_util::future::join_all;
use parking_lot::Mutex;
use prometheus_client::{
    encoding::text::encode,
    metrics::{
        counter::{ConstCounter, Counter},
        family::Family,
        gauge::Gauge,
        histogram::{Histogram, exponential_buckets},
    },
    registry::{Registry, Unit},
};
use tokio::time::timeout;

use super::{gauges, presence, stage::Stage};
use crate::{
    connect::{error::StatementError, pool::values},
    process::database::Database,
    sql::limits,
};
use jointlambda_deploy::quorum;
use jointlambda_runtime::{
    Runtime,
    backend::{Measured, StoreError},
    id::{DeploymentId, Digest},
};

pub(crate) const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Prometheus waits 10 s by default.
const READ_WITHIN: Duration = Duration::from_secs(8);

/// How long a [large count](gauges) serves: of runs, and of what waits in a queue.
const RUNS_FRESH_FOR: Duration = Duration::from_secs(60);
const QUEUES_FRESH_FOR: Duration = Duration::from_secs(10);

pub(crate) const QUEUES: &str = "\
select name, count(e.id) as depth, coalesce(extract(epoch from now() - min(case when e.attempt + e.lost = 0 then e.due_at else e.visible_at end)), 0)::int8 as age_s
from unnest($1::text[]) f(name) left join jl.events e on e.function = f.name
    and (e.visible_at <= now() or e.due_at <= now() and not e.leased and e.attempt + e.lost = 0) group by name order by name collate \"C\"";

type Labels<const N: usize> = [(&'static str, &'static str); N];
type Gauges = Family<Vec<(&'static str, String)>, Gauge>;

struct Counted {
    started: Family<Labels<1>, Counter>,
    ended: Family<Labels<2>, Counter>,
    held: Family<Labels<1>, Counter>,
    dropped_ticks: Family<Labels<2>, Counter>,
    dropped_events: Family<Labels<2>, Counter>,
    attempts: Family<Labels<3>, Counter>,
    permits: Family<Labels<3>, Counter>,
    durations: Family<Labels<2>, Histogram>,
}

static COUNTED: LazyLock<Counted> = LazyLock::new(|| Counted {
    started: Family::default(),
    ended: Family::default(),
    held: Family::default(),
    dropped_ticks: Family::default(),
    dropped_events: Family::default(),
    attempts: Family::default(),
    permits: Family::default(),
    // From 1 ms to 70 minutes.
    durations: Family::new_with_constructor(|| Histogram::new(exponential_buckets(0.001, 4.0, 12))),
});

/// The workflows that this process has started in transactions. It may have no workers for them.
static UNCOMMITTED: Mutex<BTreeMap<DeploymentId, &str>> = Mutex::new(BTreeMap::new());

/// Creates each counter of a workflow at 0. Prometheus sees no increase in a counter that appears with its first event.
pub(crate) fn begin(runtime: &Runtime) {
    let definition = runtime.definition();
    let workflow = ("workflow", definition.name);
    drop(COUNTED.started.get_or_create(&[workflow]));
    drop(COUNTED.held.get_or_create(&[workflow]));
    let by_reason = [
        (&COUNTED.ended, "status", &["returned", "err", "failed", "cancelled", "moved"][..]),
        (&COUNTED.dropped_ticks, "reason", &["overlap", "missed", "shard_down"]),
        (&COUNTED.dropped_events, "reason", &["unsigned", "refused", "dead_lettered"]),
    ];
    for (family, label, values) in by_reason {
        values.iter().for_each(|value| drop(family.get_or_create(&[workflow, (label, value)])));
    }
    for limit in runtime.own_limits() {
        for status in ["admitted", "queued"] {
            drop(COUNTED.permits.get_or_create(&[workflow, ("limit", limit), ("status", status)]));
        }
    }
    for function in definition.functions.iter().map(|function| ("function", function.name)) {
        drop(COUNTED.durations.get_or_create(&[workflow, function]));
        for status in ["returned", "err", "failed", "repeated"] {
            drop(COUNTED.attempts.get_or_create(&[workflow, function, ("status", status)]));
        }
    }
}

pub(crate) fn record(workflow: &'static str, measured: Measured) {
    let workflow = ("workflow", workflow);
    match measured {
        Measured::RunStarted => _ = COUNTED.started.get_or_create(&[workflow]).inc(),
        Measured::RunUncommitted(deployment) => _ = UNCOMMITTED.lock().insert(deployment, workflow.1),
        Measured::RunEnded { status } => {
            _ = COUNTED.ended.get_or_create(&[workflow, ("status", status)]).inc()
        }
        Measured::SeriesHeld => _ = COUNTED.held.get_or_create(&[workflow]).inc(),
        Measured::TicksDropped { reason, count } => {
            _ = COUNTED.dropped_ticks.get_or_create(&[workflow, ("reason", reason)]).inc_by(count)
        }
        Measured::EventDropped { reason } => {
            _ = COUNTED.dropped_events.get_or_create(&[workflow, ("reason", reason)]).inc()
        }
        Measured::PermitAsked { limit, status } => {
            _ = COUNTED.permits.get_or_create(&[workflow, ("limit", limit), ("status", status)]).inc()
        }
        Measured::Attempt { function, status, took } => {
            COUNTED.attempts.get_or_create(&[workflow, ("function", function), ("status", status)]).inc();
            COUNTED.durations.get_or_create(&[workflow, ("function", function)]).observe(took.as_secs_f64());
        }
    }
}

/// A deployment whose queue is measured.
pub(crate) struct Subject {
    pub(crate) database: Arc<Database>,
    pub(crate) stage: Arc<Stage>,
    pub(crate) workflow: &'static str,
    pub(crate) deployment: DeploymentId,
    /// Set if it sweeps.
    pub(crate) runtime: Option<Runtime>,
    /// The names of its limits that this database keeps.
    pub(crate) limits: Vec<&'static str>,
    /// The names of its functions in the workflow, by their names in the database.
    pub(crate) functions: BTreeMap<String, String>,
}

/// All metrics, as text. If a database does not answer, its gauges are left out.
pub(crate) async fn scrape(subjects: &[&Subject]) -> String {
    let mut registry = Registry::with_prefix("jointlambda");
    registry.register(
        "runs_started",
        "Runs that this process started, redrove or migrated. A run from start_in counts once its \
         transaction has committed",
        COUNTED.started.clone(),
    );
    registry.register(
        "runs_ended",
        "Runs that this process ended. The status is returned, err, failed, cancelled, or moved if the run \
         migrated to another version",
        COUNTED.ended.clone(),
    );
    registry.register(
        "series_held",
        "Rises by one when a series is held, and by one for each message that a held series refuses",
        COUNTED.held.clone(),
    );
    registry.register(
        "ticks_dropped",
        "Ticks of a schedule that got no run. The reason is overlap if an earlier run was still open, \
         missed if the tick was noticed too late, or shard_down if the database for the run was down",
        COUNTED.dropped_ticks.clone(),
    );
    registry.register(
        "events_dropped",
        "Invocations or events that this process dropped. The reason is unsigned if they lacked a valid \
         signature, refused if they were unreadable, or dead_lettered if their delivery was given up",
        COUNTED.dropped_events.clone(),
    );
    registry.register(
        "call_attempts",
        "Attempts of functions in this process. The status is returned, err, failed after a panic or a \
         timeout, or repeated if the function's SQL transaction had to start again",
        COUNTED.attempts.clone(),
    );
    registry.register_with_unit(
        "call_duration",
        "How long an attempt ran",
        Unit::Seconds,
        COUNTED.durations.clone(),
    );
    registry.register(
        "limit_requests",
        "Requests for permits in this process. The status is admitted or queued",
        COUNTED.permits.clone(),
    );
    register_quorum(&mut registry);
    let (read, mut by_database) = (Read::default(), BTreeMap::<_, Vec<_>>::new());
    for &subject in subjects {
        by_database.entry(Arc::as_ptr(&subject.database).addr()).or_default().push(subject);
    }
    let each: Vec<_> =
        by_database.values().map(|there| timeout(READ_WITHIN, read.add(&there[0].database, there))).collect();
    for added in join_all(each).await {
        if let Err(error) = added.unwrap_or_else(|_| Err(StatementError::Silent.into())) {
            tracing::warn!(why = %error, "failed to read metrics from the database");
        }
    }
    registry.register("queue_depth", "Events that are due, and that no worker has taken", read.depth);
    registry.register_with_unit(
        "queue_age",
        "How long the oldest of them has waited",
        Unit::Seconds,
        read.age,
    );
    registry.register("limit_running", "Executions that hold a permit. Missing with a quorum", read.running);
    registry.register("limit_waiting", "Calls that wait for a permit. Missing with a quorum", read.waiting);
    registry.register_with_unit(
        "limit_wait",
        "How long the oldest call has waited for a permit. Missing with a quorum",
        Unit::Seconds,
        read.wait,
    );
    registry.register(
        "open_runs",
        "Open runs in the database. The label deployment is the id of their version. The label served is \
         true if workers of that version are running, or if other workers can migrate all these runs. The \
         label workflow is empty for a version that this worker does not run",
        read.open_runs,
    );
    registry.register("held_series", "Series that refuse messages until an operator acts", read.held_series);
    registry.register(
        "connections",
        "Connections of this process to PostgreSQL. The state is busy or idle",
        read.connections,
    );
    let mut text = String::new();
    encode(&mut text, &registry).expect("a String takes all writes");
    text
}

fn register_quorum(registry: &mut Registry) {
    let counts = quorum::metrics::counts();
    if counts.failures.is_empty() {
        return;
    }
    let failures = Family::<[(&str, String); 1], Counter>::default();
    for (store, count) in counts.failures {
        failures.get_or_create(&[("store", store.to_string())]).inc_by(count);
    }
    registry.register("quorum_failures", "Requests and probes of this process that a store failed", failures);
    registry.register(
        "quorum_moves",
        "Rows that this process moved to another pair of stores, or created there, because a store had failed",
        ConstCounter::new(counts.moves),
    );
}

#[derive(Default)]
struct Read {
    depth: Gauges,
    age: Gauges,
    running: Gauges,
    waiting: Gauges,
    wait: Gauges,
    open_runs: Gauges,
    held_series: Gauges,
    connections: Gauges,
}

impl Read {
    async fn add(&self, database: &Database, subjects: &[&Subject]) -> Result<(), StoreError> {
        for (busy, idle) in [database.pool.connections(), database.quick.connections()] {
            for (state, count) in [("busy", busy), ("idle", idle)] {
                self.connections.get_or_create(&vec![("state", state.to_owned())]).inc_by(count as i64);
            }
        }
        let functions = subjects.iter().flat_map(|subject| {
            subject.functions.iter().map(|(stored, name)| (stored.clone(), (subject.workflow, name)))
        });
        let functions: BTreeMap<_, _> = functions.collect();
        let queues = queues(database, functions.keys().cloned().collect()).await?;
        for (&(workflow, function), &[depth, age_s]) in functions.values().zip(queues.as_chunks().0) {
            let labels = vec![("workflow", workflow.to_owned()), ("function", function.clone())];
            // Two versions of a workflow have the same labels.
            self.depth.get_or_create(&labels).inc_by(depth);
            let age = self.age.get_or_create(&labels);
            age.set(age.get().max(age_s));
        }

        for deployment in database.uncommitted.committed(&database.pool).await? {
            let workflow = UNCOMMITTED.lock().get(&deployment).copied();
            workflow.into_iter().for_each(|workflow| record(workflow, Measured::RunStarted));
        }
        let mut stages = BTreeMap::new();
        for Subject { stage, .. } in subjects {
            stages.insert(stage.prefix().await?, stage);
        }
        for stage in stages.into_values() {
            self.add_open_runs(stage, subjects).await?;
        }
        self.add_limits(database, subjects).await?;
        self.add_held_series(subjects).await
    }

    async fn add_held_series(&self, subjects: &[&Subject]) -> Result<(), StoreError> {
        for Subject { workflow, runtime, stage, .. } in subjects {
            let Some(runtime) = runtime.clone() else { continue };
            let count = async move {
                let held = runtime.count_held_series().await;
                Ok(vec![held.map_err(|error| StoreError::Unknown(error.to_string()))? as i64])
            };

            let name = stage.stored(format!("held/{}", Digest::of(workflow.as_bytes()))).await?;
            let held = gauges::read(&stage.pool, &name, RUNS_FRESH_FOR, count).await?;
            self.held_series.get_or_create(&vec![("workflow", (*workflow).to_owned())]).set(held[0]);
        }
        Ok(())
    }

    async fn add_limits(&self, database: &Database, subjects: &[&Subject]) -> Result<(), StoreError> {
        let mut all = BTreeMap::new();
        for subject in subjects {
            for limit in &subject.limits {
                all.insert(subject.stage.stored(limit).await?, limit);
            }
        }
        for (stored, limit) in all {
            let name = format!("limit/{}", Digest::of(stored.as_bytes()));
            let pool = database.pool.clone();
            let count = async move { Ok(limits::total(&pool, &stored).await?.to_vec()) };
            let [running, waiting, wait_s] =
                gauges::read(&database.pool, &name, QUEUES_FRESH_FOR, count).await?[..]
            else {
                continue;
            };

            let labels = vec![("limit", (*limit).to_owned())];
            self.running.get_or_create(&labels).inc_by(running);
            self.waiting.get_or_create(&labels).inc_by(waiting);
            let wait = self.wait.get_or_create(&labels);
            wait.set(wait.get().max(wait_s));
        }
        Ok(())
    }

    async fn add_open_runs(&self, stage: &Arc<Stage>, subjects: &[&Subject]) -> Result<(), StoreError> {
        let has_runs = |id: &DeploymentId| ![quorum::INDEXED_UNDER, DeploymentId::REMOVALS].contains(id);
        for id in presence::deployments(stage).await?.into_iter().filter(has_runs) {
            let workflow = subjects
                .iter()
                .find(|subject| subject.deployment == id)
                .map_or("", |subject| subject.workflow);
            let labels = vec![
                ("workflow", workflow.to_owned()),
                ("deployment", id.to_string()),
                ("served", presence::is_looked_after(stage, id).await?.to_string()),
            ];

            let name = stage.stored(format!("open/{id}")).await?;
            let counted = stage.clone();
            let count = async move { Ok(vec![presence::open_runs(&counted, id).await?]) };
            let runs = gauges::read(&stage.pool, &name, RUNS_FRESH_FOR, count).await?;
            self.open_runs.get_or_create(&labels).inc_by(runs[0]);
        }
        Ok(())
    }
}

/// The depth and the age of the queue of each function, whose names are sorted.
async fn queues(database: &Database, functions: Vec<String>) -> Result<Vec<i64>, StoreError> {
    let name = format!("queues/{}", Digest::of(functions.join(" ").as_bytes()));
    let pool = database.pool.clone();
    let count = async move {
        let rows = pool.ask(QUEUES, values![functions]).await?;
        Ok(rows.iter().flat_map(|row| [row.get::<_, i64>("depth"), row.get("age_s")]).collect())
    };
    gauges::read(&database.pool, &name, QUEUES_FRESH_FOR, count).await
}
