//! Finds clouds that are down, so that their calls fail over soon, whatever their `timeout` and the timers of their runs.
//!
//! While runs are open, each sweep probes the clouds of the functions that can fail over. When a cloud has become [down](Outages),
//! the sweep makes the timers of open runs due. The usual scans then send the lost calls again: see `recovery/walk/lost.rs`.
//!
//! A probe is an event for the cloud's sweeper, which drops it. A server is asked whether it has workers. A cloud that fails
//! three tries is *suspected*, and if it still fails in the next sweep, it is *down*. Only these changes and the cloud's return
//! write the cell of outages. The return also makes those runs due that could not be read meanwhile.
//!
//! A scan then sends each call that was dispatched to that cloud before the first failed probe. A call with a `timeout` of over a
//! minute that has failed over by itself records that after 30 s (`extensions/failed_over.rs`), and is left alone.

use std::time::Duration;

use futures_util::{
    StreamExt as _,
    future::{BoxFuture, join_all},
    stream,
};
use tokio::time::Instant;

use crate::{
    backend::{Band, Invoked, Row, SWEEPER},
    backoff::{self, CONCURRENCY, is_past},
    definition::{CloudIndex, CloudSet},
    error::{Fault, chain},
    id::{RowKey, RunId},
    protocol::failover::Sender,
    runtime::{
        Runtime,
        actor::Actor,
        outages::{Outages, Probe},
    },
    store::{
        runs::Run,
        timers::{PAGE, Timers},
    },
    time::{DAY_MS, Timestamp},
    wire::envelope::{Task, Term},
};

const BANDS: [Band; 2] = [Band::Young, Band::Old];
/// How many requests a cloud has to fail in a row, and the pause between them.
const TRIES: u32 = 3;
const BETWEEN_TRIES: Duration = Duration::from_secs(1);
/// How many timers of each band an outage advances. The other runs send their lost calls at their next scan.
const MOST_ADVANCED: usize = 100_000;

/// Watches the clouds, until `until` at most. Returns whether any run may be due. If none is, the requests here replace those
/// of the scans, so an idle sweep costs no more.
///
/// # Errors
/// The run index cannot be read.
pub(super) fn watch(runtime: &Runtime, until: Option<Instant>) -> BoxFuture<'_, Result<bool, Fault>> {
    Box::pin(async move {
        let clouds = runtime.watched_clouds();
        // A host may sweep far more often than once a minute.
        let least_pause = Duration::from_millis(runtime.pause(0) / 4);
        let has_just_probed = runtime.outages.probed_at.lock().is_some_and(|at| at.elapsed() < least_pause);
        if clouds.is_empty() || has_just_probed {
            return Ok(true);
        }
        if !may_have_open_calls(runtime).await? {
            return Ok(false);
        }

        *runtime.outages.probed_at.lock() = Some(Instant::now());
        if let Err(fault) = update(runtime, &clouds, until).await {
            tracing::warn!(fault = chain(&fault), "failed to check whether a cloud is down");
        }
        Ok(true)
    })
}

async fn may_have_open_calls(runtime: &Runtime) -> Result<bool, Fault> {
    for band in BANDS {
        if !Timers::of(runtime).due(band, horizon(runtime), 1).await?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The latest timer of a run that has an open call. A run with a later one only waits.
fn horizon(runtime: &Runtime) -> Timestamp {
    runtime.home_rows().now().saturating_add(runtime.pause(DAY_MS))
}

/// Probes the clouds, stores what has changed, and advances the timers if that is this sweep's task.
async fn update(runtime: &Runtime, clouds: &[CloudIndex], until: Option<Instant>) -> Result<(), Fault> {
    let (cell, before) = runtime.read_outages().await?;
    let tries = |cloud| if before.is_down(cloud) { 1 } else { TRIES };
    let probes = Vec::from_iter(clouds.iter().map(|&cloud| probe(runtime, cloud, tries(cloud))));
    let probes = join_all(probes).await;

    // A scan that does not know of an outage must not count as one after it. All processes know of it by this time.
    let now = runtime.home_rows().now();
    let due_at = now.saturating_add(2 * runtime.outages_trusted_ms());
    let mut outages = before.clone();
    probes.into_iter().for_each(|probe| outages.add(probe, runtime.pause(0), due_at));

    // If this sweep does not finish the task, the next one takes it.
    let advances = outages.advance_from.is_some_and(|from| from <= now);
    if advances {
        outages.advance_from = Some(now.saturating_add(runtime.pause(0) / 2));
    }
    if outages == before || !cell.swap(&outages).await? || !advances {
        return Ok(());
    }

    for &cloud in clouds.iter().filter(|&&cloud| outages.is_down(cloud) && !before.is_down(cloud)) {
        tracing::warn!(cloud = %runtime.cloud(cloud)?.name, "a cloud is down: its open calls fail over");
    }
    let rest_ms = outages.last_due_at().unwrap_or(0).min(due_at).saturating_sub(runtime.home_rows().now());
    backoff::pause(Duration::from_millis(rest_ms)).await;

    if advance_timers(runtime, &outages, until).await? {
        let (cell, latest) = runtime.read_outages().await?;
        if latest == outages {
            outages.advance_from = None;
            cell.swap(&outages).await?;
        }
    }
    Ok(())
}

async fn probe(runtime: &Runtime, cloud: CloudIndex, tries: u32) -> Probe {
    let at = runtime.home_rows().now();
    let mut is_up = responds(runtime, cloud).await;

    for _ in 1..tries {
        if !is_up {
            backoff::pause(BETWEEN_TRIES).await;
            is_up = responds(runtime, cloud).await;
        }
    }
    Probe { cloud, at, is_up }
}

/// Whether the functions of a cloud can be reached. A cloud that throttles or refuses is up.
async fn responds(runtime: &Runtime, cloud: CloudIndex) -> bool {
    if runtime.refusal_if_behind(cloud).await.is_some() {
        return false;
    }

    // The database of a server accepts events even if its workers are gone.
    let functions = &runtime.clouds[usize::from(cloud)].functions;
    if functions.has_backlog() {
        return functions.is_served(runtime.deployment).await.unwrap_or(false);
    }

    // The sweeper of any release drops an event whose run is past its deadline.
    let nobody = Actor::client_or_sweep(RunId::derive(SWEEPER, "probe"), Term::new(0, 0));
    let envelope = Sender::new(runtime).envelope(&nobody, Vec::new(), CloudSet::NONE, Task::Attend);
    let invoked = functions.invoke(SWEEPER, runtime.options.keys.seal(SWEEPER, envelope.encode())).await;
    !matches!(invoked, Invoked::Unavailable(_) | Invoked::Unknown(_))
}

/// Makes the runs due that may have lost a call, and were not scanned for it yet. Returns whether there was time for all of them.
async fn advance_timers(runtime: &Runtime, outages: &Outages, until: Option<Instant>) -> Result<bool, Fault> {
    let rows = runtime.home_rows();

    for band in BANDS {
        let keys = Timers::of(runtime).due(band, horizon(runtime), MOST_ADVANCED).await?;

        for page in keys.chunks(PAGE) {
            if is_past(until) {
                return Ok(false);
            }

            let read = page.iter().zip(rows.get_each(page).await?);
            let writes =
                Vec::from_iter(read.map(|(key, row)| advance_timer(runtime, outages, key, row.ok())));
            let written: Vec<_> = stream::iter(writes).buffer_unordered(CONCURRENCY).collect().await;
            written.into_iter().collect::<Result<(), Fault>>()?;
        }
    }
    Ok(true)
}

/// A row that is damaged or gone is left to its scan.
async fn advance_timer(
    runtime: &Runtime,
    outages: &Outages,
    key: &RowKey,
    row: Option<Option<Row>>,
) -> Result<(), Fault> {
    let run = key.as_run().zip(row.flatten()).and_then(|(id, row)| Run::of(id, &row).ok());
    let Some(run) = run.filter(|run| run.is_open() && !run.is_parked()) else { return Ok(()) };

    let rows = runtime.home_rows();
    if outages.may_have_lost(run.record.term.started_at, |due_at| run.checked_at < Some(due_at)) {
        rows.check_by(&run, rows.now()).await?;
    }
    Ok(())
}
