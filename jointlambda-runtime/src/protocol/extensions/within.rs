//! Calls with `within`: they end when their workflow no longer waits for them.

use std::time::Duration;

use crate::{runtime::Runtime, store::step::Step};

/// Runs a call only as long as its workflow waits for it, because after that time a waiting branch may start
/// in its place. `None` if the time is over. Then a sweep makes the timeout its outcome.
pub(crate) async fn in_time<T>(runtime: &Runtime, step: &Step, call: impl Future<Output = T>) -> Option<T> {
    let wait = step.frames.last().and_then(|frame| frame.fan_in.wait()).filter(|wait| wait.lasts_ms > 0);
    let Some(until) = wait.and_then(|wait| wait.until) else { return Some(call.await) };
    let left = until.saturating_sub(runtime.earliest().unwrap_or_else(|| runtime.now()));
    if left == 0 {
        return None;
    }
    tokio::time::timeout(Duration::from_millis(left), call).await.ok()
}
