//! Lets a child ask its parent whether it is still wanted. The parent's workers may be gone, and another version may lack
//! its definition. All rows that this reads are in the home table, and need no definition.
//!
//! Each scan and each move of a child asks whether an ancestor is cancelled, or the child's branch has lost. After a wait of over
//! two minutes, the child also asks whether its parent has run out of time for it, because the timers of both may be overdue. An
//! end after `within` counts as a timeout, unless a child with a cleanup has returned.

use futures_util::{TryStreamExt as _, future::BoxFuture};

use crate::{
    backend::Row,
    error::Fault,
    id::RowKey,
    protocol::{
        extensions::{fail_fast, race},
        fan_in::arrivals_in,
    },
    runtime::{Runtime, clocks::APART_MS},
    store::{
        runs::{Cancel, MAX_REDRIVES, Run, RunState},
        step::JoinRows,
    },
    wire::{
        envelope::{Ended, Ending},
        record::Parent,
        wait::Waiting,
    },
};

/// Marks a child as cancelled if its parent has no use for it, and before it each such ancestor. Returns whether it has.
pub(crate) fn cancel<'a>(runtime: &'a Runtime, run: &'a Run) -> BoxFuture<'a, Result<bool, Fault>> {
    Box::pin(async move {
        let Some(parent) = run.record.relations.parent.as_ref().filter(|_| may_have_work(runtime, run))
        else {
            return Ok(false);
        };
        // The parent's row may be on a shard that is down.
        let is_unwanted = is_unwanted(runtime, parent).await.unwrap_or(false);
        Ok(is_unwanted && runtime.home_rows().cancel_run(run).await? == Cancel::Marked)
    })
}

/// Whether a run, or a child that it has left by failing, may still be working.
fn may_have_work(runtime: &Runtime, run: &Run) -> bool {
    // A redrive parks the children first, while their parent is still cancelled.
    let is_parked = run.is_parked() && runtime.now() < run.record.term.deadline;
    let has_failed =
        matches!(&run.state, RunState::Ended(end) if matches!(end.ending.ended, Ended::Failed(_)));
    run.is_open() && !is_parked || has_failed
}

/// Whether a child's parent was cancelled, is an orphan itself, has run out of time for it, or its branch there has lost a race.
async fn is_unwanted(runtime: &Runtime, parent: &Parent) -> Result<bool, Fault> {
    let rows = runtime.home_rows();
    let chain: Vec<_> = rows.chain(&parent.run, MAX_REDRIVES).try_collect().await?;
    let Some(latest) = chain.last() else { return Ok(false) };
    let is_cancelled = match &latest.state {
        RunState::Ended(end) => end.is_cancelled || end.ending.ended == Ended::Cancelled,
        state => matches!(state, RunState::Cancelling { .. }),
    };
    // A parent that only waits is checked once a day.
    if is_cancelled || cancel(runtime, latest).await? {
        return Ok(true);
    }
    // A move leaves the losers behind. A redrive may run a race again.
    for run in chain.iter().rev().take_while(|run| run.redrives == latest.redrives) {
        let gate =
            rows.get(&RowKey::child(&run.actor.of, parent.birth, &parent.path)).await?.unwrap_or_default();
        let Some(body) = &gate.body else { continue };

        let waiting = Waiting::decode(body)?;
        if latest.is_open() && is_too_late(runtime, &waiting, &gate).await? {
            return Ok(true);
        }
        return has_lost(runtime, run, &waiting).await;
    }
    Ok(false)
}

/// Whether the time of `within` is over, or that of another arm of a `select!`.
async fn is_too_late(runtime: &Runtime, waiting: &Waiting, gate: &Row) -> Result<bool, Fault> {
    let is_timeout = |ending: &Ending| matches!(ending.ended, Ended::Err(_));
    let has_childs_end = !waiting.arrived(gate)?.iter().flatten().all(is_timeout);

    Ok(match waiting.too_late_at() {
        // The cancellation must be later by every clock, or it would win the `select!`.
        Some(at) if !has_childs_end => runtime.is_over(at.saturating_add(APART_MS)).await,
        _ => false,
    })
}

async fn has_lost(runtime: &Runtime, parent: &Run, Waiting { frames, .. }: &Waiting) -> Result<bool, Fault> {
    for (depth, race) in frames.iter().enumerate().filter(|(_, frame)| frame.fan_in.is_race()) {
        let join = JoinRows::of(runtime.definition, &parent.actor.of, &frames[..depth], race);
        if race.fan_in.fails_fast() {
            match fail_fast::has_lost(runtime.home_rows(), &join, race).await? {
                true => return Ok(true),
                false => continue,
            }
        }

        let mut arrived = arrivals_in(race, &[runtime.home_rows().get(&join.at(0, 0)).await?])?;
        // A fence decides no race.
        arrived.iter_mut().for_each(|slot| _ = slot.take_if(|slot| slot.ended == Ended::Cancelled));
        if race::is_due(&race.fan_in, &arrived) && matches!(arrived.get(race.index as usize), Some(None)) {
            return Ok(true);
        }
    }
    Ok(false)
}
