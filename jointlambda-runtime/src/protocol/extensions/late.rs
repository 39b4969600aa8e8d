//! Keeps a late event or a frozen worker from repeating a call of a run that was purged or removed.
//!
//! Only the rows of a run say that a call was made. They stay for at least a day after its end, and the queue of a database keeps
//! an event for any time. So there, a run that is older than a day is read before each of its calls.

use futures_util::future::BoxFuture;
use jointlambda_providers::Storage;

use crate::{
    error::Fault,
    runtime::{Runtime, actor::Actor, clocks::EVENTS_LEFT_FOR},
    store::runs::RunState,
    time::Timestamp,
};

/// For how long after the end of a run the branches that have lost a race may still begin their calls, in milliseconds.
const LOSERS_BEGIN_FOR_MS: u64 = 10 * 60 * 1_000;

/// Fails if a call must not begin, unless its run was known to be open at a recent time. The fault goes unreported, because
/// the run is over.
pub(crate) async fn check_run(runtime: &Runtime, actor: &Actor, open_at: Timestamp) -> Result<(), Fault> {
    let is_database = |cloud: usize| runtime.clouds[cloud].provider.row().storage == Storage::Database;
    let has_database = is_database(runtime.here.into()) || is_database(runtime.definition.home.into());
    let is_recent = runtime.now().saturating_sub(open_at) < EVENTS_LEFT_FOR.as_millis() as u64;

    if has_database && !is_recent && is_over(runtime, actor).await? {
        return Err(Fault::Foreign("dropped a late call of a run that is over".to_owned()));
    }
    Ok(())
}

fn is_over<'a>(runtime: &'a Runtime, actor: &'a Actor) -> BoxFuture<'a, Result<bool, Fault>> {
    Box::pin(async move {
        let rows = runtime.home_rows();
        let started_at = actor.term.started_at;

        let state = rows.state_of(actor).await?;
        if let Some(end) = state.end() {
            return Ok(runtime.now() > started_at + end.ending.stamp.at_ms + LOSERS_BEGIN_FOR_MS);
        }

        // A frozen worker may have written rows after the removal, and even the row of a child.
        let is_gone =
            matches!(state, RunState::Gone) || rows.was_removed_after(&actor.run, started_at).await?;
        if is_gone && rows.removes_early() {
            rows.purge(&actor.run, started_at).await?;
        }
        Ok(is_gone)
    })
}
