//! Reads many rows from a store that limits how many one request may ask for, and may leave some out of its
//! answer.

use std::{
    collections::{HashMap, HashSet},
    future::Future,
    time::Duration,
};

use futures_util::future::try_join_all;

use jointlambda_providers::Provider;
use jointlambda_runtime::{backend::StoreError, backoff::Backoff, id::RowKey};

/// How many requests are under way at once.
const READS_AT_ONCE: usize = 16;
/// How often to ask for rows that a busy store left out.
pub const READ_ROUNDS: u32 = 8;

/// The waits before each of these requests.
const LEFT_OUT: Backoff =
    Backoff { first: Duration::from_millis(20), longest: Duration::from_secs(10), jitter_percent: 50 };

/// Reads the rows of `keys`, in their order. `read` makes one request, for distinct keys, and for no more
/// than the provider allows.
pub async fn read<'k, R, F>(
    provider: Provider,
    keys: &'k [RowKey],
    read: impl Fn(Vec<&'k RowKey>) -> F,
) -> Result<Vec<Option<R>>, StoreError>
where
    R: Clone,
    F: Future<Output = Result<Vec<(String, R)>, StoreError>>,
{
    // A request must not name the same key twice.
    let mut seen = HashSet::new();
    let distinct: Vec<&RowKey> = keys.iter().filter(|key| seen.insert(key.as_str())).collect();
    let mut found = HashMap::with_capacity(distinct.len());
    let rows_per_read = provider.limits().rows_per_read;
    for keys in distinct.chunks(rows_per_read * READS_AT_ONCE) {
        let requests = keys.chunks(rows_per_read).map(|keys| read(keys.to_vec()));
        found.extend(try_join_all(requests).await?.into_iter().flatten());
    }
    Ok(keys.iter().map(|key| found.get(key.as_str()).cloned()).collect())
}

/// Waits before the next request for rows that were left out.
pub async fn pause(round: u32) {
    LEFT_OUT.pause(round).await;
}
