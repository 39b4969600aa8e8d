//! The one list of everything that points at a run from outside of the run's own [parts](super::parts).
//!
//! Rows usually expire long after anything could follow such a reference. Early removal and `purge` delete a run sooner, and would
//! leave the reference dangling. So both match on this list without a wildcard, and a new reference does not compile until each has
//! an answer: [`Rows::need_of`] here says whether the run has to stay, and `recovery/erase.rs` what becomes of the reference.

use super::{parts::enum_with_list, rows::Rows, runs::Run, series::Member};
use crate::{error::Fault, id::RunId, runtime::Runtime, store::series::SeriesRows};

enum_with_list! {
    /// A kind of thing that points at a run.
    Reference:

    /// The row of a message id in a series. It names the run at which every sender of that id begins.
    MessageId,
    /// A client that asks again with the same id, and expects the same reply.
    Reply,
    /// The cells of a series, which name its current run and the run that holds it.
    Series,
    /// The cell by which a repeated repair finds the run of a series that has had that repair.
    Repair,
    /// The parent that has awaited the run. A report, a redrive or a repair of the parent reads its children.
    Parent,
    /// The cleanup of the run, which reads its compensations, and whose failure `status` of the run shows.
    Cleanup,
    /// The operator who has to act on a cleanup run that has failed. `doctor` finds that run only while it is stored.
    FailedCleanup,
    /// The link from the run that this one continues, after a redrive or a move.
    Link,
    /// The place in a stream that a follower has saved.
    Bookmark,
    /// An entry of the catalog, by which a list finds the run.
    Tag,
    /// A call of the run in the queue of a limit, or an event in the queue of a database.
    Limit,
}

/// For how long a run that has ended must stay beyond its retention, in rising order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Need {
    /// Nothing needs the run.
    None,
    /// Something needs the run now. Ask again later.
    ForNow,
    /// The run is needed until its rows expire.
    UntilExpiry,
}

impl Rows<'_> {
    /// Reads whether anything needs the last run of a key, which has ended. `own` is a runtime of the run's workflow, if this
    /// process has one.
    pub(crate) async fn need_of(self, run: &Run, own: Option<&Runtime>) -> Result<Need, Fault> {
        let for_now = |is_needed| if is_needed { Need::ForNow } else { Need::None };
        let mut need = Need::None;

        for reference in Reference::ALL {
            need = need.max(match reference {
                Reference::Series => need_of_series(run, own).await?,
                // An id and its reply count for the retention, which is over. Only a series with `hold` keeps them longer.
                Reference::MessageId | Reference::Reply => Need::None,
                // Nobody repeats a command after the retention.
                Reference::Repair => Need::None,
                Reference::Parent => for_now(self.has_parent(run).await?),
                Reference::Cleanup => for_now(self.has_unfinished_cleanup(run).await?),
                Reference::FailedCleanup => for_now(run.is_failed_cleanup()),
                // All runs of a key are removed together.
                Reference::Link => Need::None,
                // A follower passes over a run that is gone.
                Reference::Bookmark => Need::None,
                // These are removed with the run.
                Reference::Tag | Reference::Limit => Need::None,
            });
        }
        Ok(need)
    }

    async fn has_parent(self, run: &Run) -> Result<bool, Fault> {
        let Some(parent) = &run.record.relations.parent else { return Ok(false) };
        Ok(self.run_row(&parent.run).await?.is_some_and(|row| row.inc == Some(parent.started_at)))
    }

    async fn has_unfinished_cleanup(self, run: &Run) -> Result<bool, Fault> {
        let Some(cleanup) = run.due_cleanup() else { return Ok(false) };
        if run.awaits_cleanup() {
            return Ok(true);
        }

        let cleanup_run = self.latest(&RunId::derive(&cleanup.workflow, &run.cleanup_key())).await?;
        Ok(cleanup_run.is_some_and(|cleanup| !cleanup.has_ended() || cleanup.is_failed_cleanup()))
    }
}

/// A series with `hold` needs all its runs. One of them may have its state, and its message ids lead through the others.
///
/// A workflow may adopt `hold` while runs are open, so the run's own note is not enough. Only a process with the workflow knows.
async fn need_of_series(run: &Run, own: Option<&Runtime>) -> Result<Need, Fault> {
    let Some((key, _)) = Member::of(&run.record.key) else { return Ok(Need::None) };
    if run.note.may_hold {
        return Ok(Need::UntilExpiry);
    }
    let Some(runtime) = own else { return Ok(Need::ForNow) };

    // This process may be older than the one that has adopted `hold`.
    let holds = runtime.code.links.holds_series || SeriesRows { runtime, key }.holder().await?.is_some();
    Ok(if holds { Need::UntilExpiry } else { Need::None })
}
