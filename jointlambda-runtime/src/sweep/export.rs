//! Exports runs that have ended. Until then they are in a part of the run index of their own, so that a collector that is
//! down or slow holds up no run that is open.

use futures_util::{StreamExt, future::BoxFuture, stream};
use tokio::{sync::Semaphore, time::Instant};

use super::{AT_ONCE, DAY_MS, Limits, PAGE, Sweeper, Swept};
use crate::{
    backend::{Band, Row},
    backoff::is_past,
    codec,
    error::{Fault, chain},
    id::RowKey,
    recovery::traced::{Exporter, Unread},
    runtime::actor::Actor,
    store::timers::Timer,
    time::Timestamp,
    wire::{
        envelope::Arrived,
        record::{END, RunRecord},
    },
};

/// So many runs are exported at once.
static EXPORTS: Semaphore = Semaphore::const_new(1);

/// A run that has ended, and that this sweep may export: other sweeps leave it alone until its next look.
pub(super) struct Turn {
    pub(super) key: RowKey,
    /// When that is.
    pub(super) next: Timestamp,
}

impl<'r> Sweeper<'r> {
    /// Exports the runs that this sweep has found to have ended, and then those that wait since an earlier one.
    pub(super) fn export_ended(
        self,
        found: Vec<Turn>,
        limits: Limits,
    ) -> BoxFuture<'r, Result<Swept, Fault>> {
        Box::pin(async move {
            let found = found.into_iter().map(|turn| (turn.key, Some(turn.next))).collect();
            let mut swept = self.export_all(found, limits.until).await;
            let mut scan = self.timers.scan(Band::Ended);
            while self.ready(limits.until).is_ok() && scan.seen() < limits.runs {
                let due = scan.next_page(PAGE.min(limits.runs - scan.seen())).await?;
                if due.is_empty() {
                    break;
                }
                let due = due.into_iter().map(|key| (key, None)).collect();
                swept.add(self.export_all(due, limits.until).await);
            }
            Ok(swept)
        })
    }

    async fn export_all(self, runs: Vec<(RowKey, Option<Timestamp>)>, until: Option<Instant>) -> Swept {
        let mut swept = Swept::default();
        let exports = stream::iter(runs).map(|(key, turn)| async move {
            let exported = self.export_run(&key, turn, until).await;
            exported.inspect_err(|why| tracing::debug!(%key, why, "not exported"))
        });
        let mut exports = std::pin::pin!(exports.buffer_unordered(AT_ONCE));
        while let Some(exported) = exports.next().await {
            match exported {
                Ok(is_exported) => swept.exported += usize::from(is_exported),
                Err(_) => swept.unexported += 1,
            }
        }
        swept
    }

    /// Exports a run if it is this sweep's turn. Then the run leaves the run index. Says whether it was exported: after a
    /// day it leaves without that.
    async fn export_run(
        self,
        key: &RowKey,
        turn: Option<Timestamp>,
        until: Option<Instant>,
    ) -> Result<bool, String> {
        self.ready(until)?;
        let told = |fault: Fault| chain(&fault);
        let Some((actor, row)) = self.take_turn(key, turn).await.map_err(told)? else { return Ok(false) };
        let given_up_at = ended_at(&actor, &row).map_err(told)?.saturating_add(DAY_MS);
        let is_late = self.rows.now() >= given_up_at;
        let exporter = self.exporter.filter(|_| !is_late);
        if let Some(exporter) = exporter {
            self.export_to(exporter, &actor, &row, until).await?;
        }
        self.cleaner.leave_index(&actor, &row).await.map_err(told)?;
        Ok(exporter.is_some())
    }

    /// The row of a run that has ended, if it is this sweep's turn to export it. `turn` is the next look that this sweep
    /// has given it, if it has.
    async fn take_turn(self, key: &RowKey, turn: Option<Timestamp>) -> Result<Option<(Actor, Row)>, Fault> {
        let row = self.rows.get(key).await?.unwrap_or_default();
        let (Some(run), Some(started_at), Some(at)) = (key.as_run(), row.inc, row.check_at) else {
            return Ok(None);
        };
        let now = self.rows.now();
        let is_ours = turn.map_or(at <= now && row.slots.contains_key(&END), |next| at == next);
        if !is_ours {
            return Ok(None);
        }
        if turn.is_none() {
            let pause = self.runtime.pause(now.saturating_sub(started_at));
            self.timers.set(key, Timer::Export { started_at }, now.saturating_add(pause), now).await?;
        }
        let record: RunRecord = codec::unpack_row(row.body.as_deref().unwrap_or_default(), "a run row")?;
        let actor = Actor::client_or_sweep(run, record.term);
        if turn.is_none() {
            // The sweep that found it may have died before what was stored for the run was gone.
            self.cleaner.clear_ended(&actor, &row).await?;
        }
        Ok(Some((actor, row)))
    }

    async fn export_to(
        self,
        exporter: &dyn Exporter,
        actor: &Actor,
        row: &Row,
        until: Option<Instant>,
    ) -> Result<(), String> {
        let _alone = EXPORTS.acquire().await;
        // Those before it may have taken all the time.
        self.ready(until)?;
        exporter.read_and_export(Unread { runtime: self.runtime, run: &actor.run, row }).await
    }

    /// Whether there is time to export runs, and the collector takes any.
    fn ready(self, until: Option<Instant>) -> Result<(), String> {
        if is_past(until) {
            return Err("the sweep has no time left".to_owned());
        }
        let is_ready = self.exporter.is_none_or(Exporter::is_ready);
        if is_ready { Ok(()) } else { Err("the collector is down".to_owned()) }
    }
}

/// When a run ended, as its row says.
fn ended_at(actor: &Actor, row: &Row) -> Result<Timestamp, Fault> {
    let end = row.slots.get(&END).map(|end| codec::unpack_row::<Arrived>(end, "the end of a run"));
    let ended_ms = end.transpose()?.map_or(0, |end| end.stamp.at_ms);
    Ok(actor.term.started_at.saturating_add(ended_ms))
}
