//! Records why a run cannot continue, so that `status` can say it: which cloud has failed, and how.
//!
//! An open call looks the same whether its function is running or could not be invoked. Only the process that got the error knows,
//! so that process leaves an entry in the run's [log of stalls](crate::store::stalls). This happens only after a fault, and the
//! fault is handled in the same way whether or not the entry is stored.
//!
//! The log is in the home table, or in the process's own table if the home table denies the write.

use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use tokio::time::{Instant, timeout, timeout_at};

use crate::{
    definition::CloudIndex,
    error::{Fault, StoreError, chain},
    id::{Incarnation, RowKey},
    protocol::failover::Outgoing,
    runtime::{Runtime, actor::Actor},
    store::stalls::StallEntry,
    wire::envelope::Term,
};

/// How long a process tries to store an entry.
const STORED_WITHIN: Duration = Duration::from_secs(3);
/// How long a table has to show that it is not the one that has failed.
const PROBED_WITHIN: Duration = Duration::from_secs(1);
/// How long a process leaves out further entries about the same function and run, such as those of a wide fan-out.
const QUIET_FOR: Duration = Duration::from_secs(10);
/// A longer cause is cut.
const MAX_BYTES: usize = 512;

/// Records that no cloud has accepted an event. `causes` has the last response of each cloud.
pub(super) fn record_invocation<'a>(
    runtime: &'a Runtime,
    outgoing: &'a Outgoing,
    causes: &'a [(CloudIndex, String)],
) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let Outgoing { function, envelope, .. } = outgoing;
        let of = Incarnation::of(&envelope.run, envelope.term.started_at);

        if is_news(runtime, &of, &envelope.term, function.name) {
            _ = timeout(STORED_WITHIN, store(runtime, &of, &envelope.term, function.name, causes)).await;
        }
    })
}

/// Records that an event of a function has failed, if that is because of a store or a check of values, or because the process could not
/// start.
pub(crate) fn record_delivery<'a>(
    runtime: &'a Runtime,
    actor: &'a Actor,
    function: &'a str,
    fault: &'a Fault,
) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let is_of_store = matches!(fault, Fault::Store(_)) && !fault.is_of_the_code() && !fault.is_damage();
        let is_stall = is_of_store || fault.is_of_a_value_check() || matches!(fault, Fault::Startup { .. });
        if !is_stall || !is_news(runtime, &actor.of, &actor.term, function) {
            return;
        }

        let record = async {
            let here = name_of(runtime, runtime.here);
            let cause = if is_of_store {
                let cloud = failed_store(runtime, actor, function).await;
                (
                    cloud,
                    format!(
                        "a request from {here} to a store of {} has failed: {}",
                        name_of(runtime, cloud),
                        chain(fault)
                    ),
                )
            } else {
                (runtime.here, format!("on {here}, {}", chain(fault)))
            };
            store(runtime, &actor.of, &actor.term, function, &[cause]).await;
        };

        let by = Instant::now() + STORED_WITHIN;
        _ = timeout_at(actor.ends.map_or(by, |ends| ends.min(by)), record).await;
    })
}

/// Whether an entry is worth its requests: the run may still be open, and this process has not just recorded the same.
fn is_news(runtime: &Runtime, of: &Incarnation, term: &Term, function: &str) -> bool {
    let subject = format!("{of}/{function}");
    let mut last = runtime.last_stall.lock();

    let is_known = last.as_ref().is_some_and(|(earlier, at)| *earlier == subject && at.elapsed() < QUIET_FOR);
    if is_known || runtime.now() > term.deadline {
        return false;
    }
    *last = Some((subject, Instant::now()));
    true
}

/// The cloud whose store has failed. An error does not name its cloud, so this asks each table. If all of them respond, the
/// likeliest store is the one that has the rows and objects of the function.
async fn failed_store(runtime: &Runtime, actor: &Actor, function: &str) -> CloudIndex {
    let definition = runtime.definition;
    let clouds = runtime.clouds_with_home_last(definition.stores());
    if let [only] = clouds[..] {
        return only;
    }

    let key = RowKey::stall(&actor.of, 0);
    let responds = async |cloud| {
        let Ok(rows) = runtime.rows(cloud) else { return false };
        matches!(timeout(PROBED_WITHIN, rows.probe(&key)).await, Ok(Ok(())))
    };
    let responses = join_all(clouds.iter().copied().map(responds)).await;

    let failed = clouds.into_iter().zip(responses).find_map(|(cloud, responds)| (!responds).then_some(cloud));
    let function = definition.functions.iter().find(|def| def.name == function);
    failed.or(function.map(|function| definition.store_of(function))).unwrap_or(definition.home)
}

async fn store(
    runtime: &Runtime,
    of: &Incarnation,
    term: &Term,
    function: &str,
    causes: &[(CloudIndex, String)],
) {
    let named = |(cloud, why): &(CloudIndex, String)| {
        (name_of(runtime, *cloud).to_owned(), why[..why.floor_char_boundary(MAX_BYTES)].to_owned())
    };
    let entry = StallEntry {
        at: runtime.now(),
        function: function.to_owned(),
        causes: causes.iter().map(named).collect(),
    };

    let at_home = runtime.home_rows().add_stall(of, term, &entry).await;

    // A cloud that lacks the key of the home cloud can tell only its own table. The entry has no value of the run.
    let is_elsewhere =
        runtime.canonical_cloud(runtime.here) != runtime.canonical_cloud(runtime.definition.home);
    if is_elsewhere
        && matches!(at_home, Err(Fault::Store(StoreError::Denied(_))))
        && let Ok(rows) = runtime.rows(runtime.here)
    {
        _ = rows.add_stall(of, term, &entry).await;
    }
}

fn name_of(runtime: &Runtime, cloud: CloudIndex) -> &'static str {
    runtime.definition.clouds[usize::from(cloud)].name
}
