//! Limits on shards. A key chooses the shard of its rows and of its invitations, whatever the runs of its calls are. Every shard
//! has the rules for all keys of a limit.

use std::{cmp::Reverse, time::Duration};

use async_trait::async_trait;
use futures_util::future::{join_all, try_join_all};

use super::{Sharded, table::Table};
use jointlambda_runtime::{
    Fault,
    backend::{Admission, Entry, Holder, KeyLevel, KeyLoad, LimitChange, LimitRule, Limiter, Standing},
    envelope::LimitKey,
    id::{Digest, Incarnation, RowKey},
};

impl Sharded<Table> {
    fn of_key(&self, key: &LimitKey) -> &Table {
        self.of(&Digest::of(key.stored().as_bytes()).to_string())
    }

    /// The shard of one key, or all shards.
    fn of_limit(&self, limit: &str, key: Option<&str>) -> &[Table] {
        key.map_or(&self.all, |key| std::slice::from_ref(self.of_key(&LimitKey::new(limit, key))))
    }
}

#[async_trait]
impl Limiter for Sharded<Table> {
    async fn enter(&self, entry: &Entry) -> Result<Admission, Fault> {
        self.of_key(&entry.holder.key).enter(entry).await
    }

    async fn lends(&self) -> Result<bool, Fault> {
        Ok(try_join_all(self.all.iter().map(Limiter::lends)).await?.into_iter().all(|lends| lends))
    }

    async fn lend(&self, entry: &Entry) -> Result<Admission, Fault> {
        self.of_key(&entry.holder.key).lend(entry).await
    }

    async fn renew(&self, holder: &Holder) -> Result<bool, Fault> {
        self.of_key(&holder.key).renew(holder).await
    }

    async fn leave(&self, holder: &Holder, pause: Duration) -> Result<(), Fault> {
        self.of_key(&holder.key).leave(holder, pause).await
    }

    /// A shard that is down must not stop the checks of other shards' runs. At worst, their calls are sent again.
    async fn find(&self, call: &RowKey) -> Result<Standing, Fault> {
        let each = join_all(self.all.iter().map(|one| Limiter::find(one, call))).await;
        Ok(each
            .into_iter()
            .flatten()
            .find(|standing| *standing != Standing::Unknown)
            .unwrap_or(Standing::Unknown))
    }

    async fn withdraw(&self, of: &Incarnation) -> Result<(), Fault> {
        join_all(self.all.iter().map(|one| one.withdraw(of))).await.into_iter().collect()
    }

    async fn loads(
        &self,
        limit: &str,
        key: Option<&str>,
        most: usize,
    ) -> Result<Option<Vec<KeyLoad>>, Fault> {
        let each =
            try_join_all(self.of_limit(limit, key).iter().map(|one| one.loads(limit, key, most))).await?;
        let mut all: Vec<_> = each.into_iter().flatten().flatten().collect();
        all.sort_by_key(|load| Reverse((load.waiting, load.running)));
        all.truncate(most);
        Ok(Some(all))
    }

    /// After a change that has failed in part, this shows each of the rules that shards have for all keys.
    async fn level(&self, key: &LimitKey) -> Result<KeyLevel, Fault> {
        self.of_key(key).level(key).await
    }

    async fn rules(&self, limit: &str) -> Result<Vec<LimitRule>, Fault> {
        let mut all = try_join_all(self.all.iter().map(|one| one.rules(limit))).await?.concat();
        all.sort_by(|one, other| one.key.cmp(&other.key));
        all.dedup();
        Ok(all)
    }

    async fn change(&self, limit: &str, key: Option<&str>, change: LimitChange) -> Result<(), Fault> {
        join_all(self.of_limit(limit, key).iter().map(|one| one.change(limit, key, change)))
            .await
            .into_iter()
            .collect()
    }
}
