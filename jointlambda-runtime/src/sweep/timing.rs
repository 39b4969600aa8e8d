//! Decides when a run is scanned next. [`next_scan`] makes every such decision of the keeper, and takes no request.
//!
//! A run row has two times: that of its next scan, and that of its last *recorded* scan. A scan sends a lost call again only if
//! the call has become due since the last recorded scan. So recording a scan that has not sent a due call delays that call
//! until its next repetition. That is harmless while repetitions are minutes apart, but not after a gap, when they may be a day apart.
//!
//! The pauses between scans grow with the run's age, up to an hour, and a run that only waits is scanned daily. After two hours
//! without a scan, the next one is recorded only once it has ended. A sweeper that crashes after it has recorded its scan, and
//! before it has sent anything, delays the run's calls until their next repetition.

use super::keeper::{Access, Keeper};
use crate::{
    recovery::recoverer::Resumed,
    store::runs::Run,
    time::{DAY_MS, Timestamp},
};

/// How soon a scan that follows a gap is repeated at the latest.
const RETRY_AFTER_GAP_MS: u64 = 10 * 60_000;
/// A timer that is overdue by so many of the shortest pauses was seen by no sweep.
const GAP_PAUSES: u64 = 5;

/// How far a scan has come.
#[derive(Clone, Copy)]
pub(super) enum Progress<'a> {
    /// The scan can do nothing, because only the run's own workflow can record the hold of its series.
    OfOtherWorkflow,
    /// The duties of an open run are next. The time that is set now counts if they fail.
    Begun,
    /// The scan has walked through the run until the time `at`.
    Walked { found: &'a Resumed, at: Timestamp },
    /// The sweep's time was over before it had stopped all steps of a cancelled run.
    PartlyStopped,
    /// The run has ended, and its cleanup is to start.
    StartingCleanup,
    /// The run has ended, and is to leave the run index.
    Retiring,
    /// The run's objects could not be deleted.
    NotRetired,
}

/// What to write into the run's timer.
#[derive(Clone, Copy)]
pub(super) enum NextScan {
    Unchanged,
    /// Set the time, and do not record this scan, so that the run's calls stay due.
    At(Timestamp),
    /// Like `At`, unless a cancellation has set an earlier time meanwhile.
    AtUnlessCancelled(Timestamp),
    /// Set the time, and record this scan.
    Recorded(Timestamp),
    /// Like `Recorded`, for a run that only waits. If something has come for the run during the scan, the time is `if_changed`.
    Idle {
        at: Timestamp,
        if_changed: Timestamp,
    },
    /// The run has ended, and stays in the run index only until it is retired.
    Retire(Timestamp),
    /// The run has ended, and this sweep has the turn to export it until then.
    Export(Timestamp),
}

/// When to scan a run next.
pub(super) fn next_scan(keeper: Keeper<'_>, progress: Progress<'_>) -> NextScan {
    let Keeper { runtime, run, access, now, exports, .. } = keeper;
    let term = &run.record.term;
    let after = |pause_ms: u64| now.saturating_add(pause_ms);
    let by_deadline = |at: Timestamp| runtime.check_at(term, now, at);

    // The pauses grow with the run's age.
    let by_age = runtime.next_check(term, now);

    // A gap is more time than passes between any two scans of a busy run: the run was idle, or had no workers. The next time of
    // an old call may be a day away then, so the call must stay due until a scan has sent it.
    let is_gap_since = |time: Timestamp| now.saturating_sub(time) > 2 * runtime.pause(DAY_MS);
    let follows_gap = access == Access::Code && is_gap_since(run.checked_at.unwrap_or(term.started_at));
    let after_gap = by_age.min(after(RETRY_AFTER_GAP_MS));

    // A keeper that can do nothing leaves the run to others. After a time without sweeps, they have not had their turn yet.
    let had_no_sweeps = keeper.overdue_ms() > Some(GAP_PAUSES * runtime.pause(0));
    let pass_on = |later: Timestamp| NextScan::At(if had_no_sweeps { now } else { later });

    match progress {
        Progress::OfOtherWorkflow => pass_on(after(runtime.pause(DAY_MS))),

        // Only a keeper with the run's code can send calls, so only its scan is recorded.
        Progress::Begun => match access {
            Access::Code if follows_gap => NextScan::At(after_gap),
            Access::Code => NextScan::Recorded(by_age),
            Access::Tables => NextScan::At(by_age),
            Access::Row => pass_on(by_age),
        },

        // The first scan after a time without workers does not count while a call is open. The scan that `Begun` has set sends
        // the call once more if it is still lost.
        Progress::Walked { found, .. }
            if follows_gap
                && run.check_at.is_some_and(is_gap_since)
                && (found.done.is_err() || found.waits.is_busy) =>
        {
            NextScan::Unchanged
        }

        // The walk has missed a part of the run, and has sent nothing. A walk that has sent something is recorded all the same,
        // or the next one would send the same calls again.
        Progress::Walked { found, .. } if !found.is_whole && found.sent == 0 => {
            NextScan::AtUnlessCancelled(if follows_gap && found.done.is_err() { after_gap } else { by_age })
        }

        Progress::Walked { found, at: walked_at } => {
            let soon = after(runtime.soon_ms(found.parts as u64));

            // The wait of an idle run has its own timer, which comes first.
            let is_idle = found.is_whole && found.sent == 0 && !found.waits.is_busy;
            if let Some(until) = found.waits.until.filter(|_| is_idle) {
                let at = until.saturating_add(runtime.pause(0)).min(after(DAY_MS)).max(soon);
                return NextScan::Idle { at: by_deadline(at), if_changed: by_deadline(soon) };
            }

            // If the run has lately continued from a wait, the pauses grow from there.
            let since_wait =
                found.waits.woken.map(|woken| after(runtime.pause(now.saturating_sub(woken))).max(soon));
            match since_wait {
                Some(at) if at < by_age => NextScan::Recorded(by_deadline(at)),
                // This scan is not recorded yet. A later time could delay a scan that a client has just asked for.
                _ if follows_gap => {
                    NextScan::Recorded(by_deadline(walked_at.saturating_add(runtime.pause(0))))
                }
                _ => NextScan::Unchanged,
            }
        }

        Progress::PartlyStopped => NextScan::At(now),
        Progress::StartingCleanup => {
            NextScan::Recorded(after(runtime.pause(now.saturating_sub(run.ended_at().unwrap_or(now)))))
        }

        Progress::Retiring if exports => NextScan::Export(after(runtime.pause(0))),
        Progress::Retiring => NextScan::Retire(by_age),
        // The objects have to be deleted even while the collector of exports is down.
        Progress::NotRetired => {
            NextScan::Recorded(by_deadline(if exports { after(runtime.pause(0)) } else { by_age }))
        }
    }
}

/// Whether the last scan has found a run idle for a day, and nobody has asked for an earlier one since.
pub(super) fn is_left_idle(run: &Run) -> bool {
    run.checked_at.is_some_and(|at| run.check_at == Some(at.saturating_add(DAY_MS)))
}
