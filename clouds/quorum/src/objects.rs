//! Objects are named by their content, so two copies are all that they need.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{
    StreamExt as _,
    future::{BoxFuture, join_all},
    stream::FuturesUnordered,
};
use jointlambda_runtime::{
    backend::{Objects, Timestamp},
    id::{Incarnation, ObjectKey, ObjectsOf},
};
use tokio::time::sleep;

use crate::{FIRST, Quorum, Result, store::Failure};

/// A slow request also goes to the next store after this time, and that of its bytes. It is not cut off.
const HEDGE_AFTER: Duration = Duration::from_secs(1);
const BYTES_PER_MS: u64 = 10_000;

/// The objects of a quorum, for a cloud whose own store is `near`.
pub(crate) struct Replicated {
    pub(crate) quorum: Arc<Quorum>,
    pub(crate) near: usize,
}

#[async_trait]
#[deny(clippy::missing_trait_methods)]
impl Objects for Replicated {
    async fn put(&self, key: &ObjectKey, bytes: Bytes) -> Result<()> {
        self.put_until(key, bytes, 0).await
    }

    async fn put_until(&self, key: &ObjectKey, bytes: Bytes, expires_at: Timestamp) -> Result<()> {
        let put = |store| self.at(store).put_until(key, bytes.clone(), expires_at);
        self.hedged((FIRST, 2), bytes.len(), put, |()| false).await
    }

    async fn lifetime(&self) -> Result<Option<Duration>> {
        // Any store may hold one of the two copies. A rule that cannot be read says nothing about the health of its store.
        let asked = (0..self.quorum.stores.len()).map(|store| self.at(store).lifetime());
        let lifetimes = join_all(asked).await.into_iter().collect::<Result<Vec<_>>>()?;
        Ok(lifetimes.into_iter().flatten().min())
    }

    async fn get(&self, key: &ObjectKey, length: usize) -> Result<Option<Bytes>> {
        self.hedged((self.near, 1), length, |store| self.at(store).get(key, length), Option::is_some).await
    }

    async fn list(&self, prefix: &str, most: usize) -> Result<Vec<String>> {
        // Each object is in two stores, so any two stores have all objects.
        let lists = self.quorum.ask_all(|store| self.at(store).list(prefix, most)).await?;
        let keys = BTreeSet::from_iter(lists.into_iter().flat_map(|(_, keys)| keys));
        Ok(keys.into_iter().take(most).collect())
    }

    async fn delete_run(&self, of: &Incarnation, which: ObjectsOf) -> Result<()> {
        // What a store holds that is down expires there.
        self.quorum.ask_all(|store| self.at(store).delete_run(of, which)).await.map(drop)
    }
}

impl Replicated {
    fn at(&self, store: usize) -> &dyn Objects {
        &*self.quorum.stores[store].backend.objects
    }

    /// Asks `at_once` stores, beginning with `first`, and the next after each failure or long wait. Returns the second
    /// response, or one that `is_enough` alone.
    async fn hedged<'r, T: Send>(
        &self,
        (first, at_once): (usize, usize),
        bytes: usize,
        request: impl Fn(usize) -> BoxFuture<'r, Result<T>>,
        is_enough: fn(&T) -> bool,
    ) -> Result<T> {
        let patience = HEDGE_AFTER + Duration::from_millis(bytes as u64 / BYTES_PER_MS);
        let mut left =
            self.quorum.in_order(first).map(|store| self.quorum.ask(store, request(store))).into_iter();
        let mut asked: FuturesUnordered<_> = left.by_ref().take(at_once).collect();
        let (mut has_one, mut failure) = (false, None);
        while !asked.is_empty() {
            let asks_next = tokio::select! {
                biased;
                Some(response) = asked.next() => match response {
                    Ok(response) if has_one || is_enough(&response) => return Ok(response),
                    Ok(_) => {
                        has_one = true;
                        asked.is_empty()
                    }
                    Err(failed) => {
                        failure = failure.filter(|earlier| matches!(earlier, Failure::Final(_))).or(Some(failed));
                        true
                    }
                },
                () = sleep(patience) => true,
            };
            asked.extend(left.by_ref().take(asks_next.into()));
        }
        Err(self.quorum.error(failure.expect("two of three stores have failed")))
    }
}
