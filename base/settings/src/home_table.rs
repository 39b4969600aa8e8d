//! The table with the run rows of a deployment.

use std::{fmt, iter, sync::Arc};

use serde::{Deserialize, Serialize};

use jointlambda_providers::Provider;

use crate::{
    CloudSettings, Endpoints, FILE, Mistake, database,
    quorum::{Quorum, position_of_lost},
    resolve,
};

/// The name of the cloud that a moved table is read with; the workflow has no such cloud.
const NAME: &str = "moved_from";

/// An entry names a home table, which is the table in which a deployment records its run keys.
///
/// After you move to another table, an entry for the old table lets jointlambda still find the earlier runs. `deploy` prints the
/// entry, and `build` adds it. See `docs/run/move.md`.
///
/// If both tables are PostgreSQL databases, these rules also apply:
///
/// - The new databases may have the same name as the old database.
/// - A message reaches an old run at once. A message to a series reaches its open run, whichever database has that run. The series
///   receives each message id only once.
/// - The new workers start no scheduled run until the old schedule is paused, or until no old worker is running.
/// - If an operator has paused a rate limit or changed its numbers, the first new workers copy that change from the old database.
/// - Each new call of a limited function must also pass the limit in the old database, where old calls have priority. If you make
///   the old database read-only, it runs no more calls, and new calls need to pass only the limit in the new databases.
///
/// An entry needs `provider`, `region` and `table`. In the entry of a quorum, `generation` and `lost` describe the whole quorum,
/// `with` describes the second store and the spare, and the other options describe the first store:
///
/// ```toml
/// [[moved_from]]
/// generation = 1
/// lost = "A"
/// name = "A"
/// provider = "server"
/// region = "a"        # as in Cloud::server("a")
/// table = "orders"    # the name of the database
/// endpoint = "$A_URL"
/// with = [
///     { name = "B", provider = "server", region = "b", table = "orders", endpoint = "$B_URL" },
///     { name = "SPARE", provider = "server", region = "spare", table = "quorum", endpoint = "$SPARE_URL" },
/// ]
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HomeTable {
    /// The provider of the table: `"aws"`, `"aliyun"`, or `"server"` for PostgreSQL.
    pub provider: Provider,
    /// The region of the table. For `Cloud::server("home")`, this is `"home"`.
    pub region: String,
    /// The `account` of the table's cloud, if its settings had one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// The name of the table. On PostgreSQL, this is the name of the database.
    pub table: String,
    /// The URL of the table's service, if it is not the provider's usual URL.
    ///
    /// A database needs this option. Write its URL, or a variable such as `"$OLD_DATABASE_URL"`. A variable that holds the
    /// current database is refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// Only for a quorum: the name that this store had in `stores`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Only for a quorum: its `generation`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<u32>,
    /// Only for a quorum: the `name` of a store that is permanently lost, and gets no more requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost: Option<String>,
    /// Only for a quorum: its second store and its spare, in this order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub with: Vec<HomeTable>,
}

impl HomeTable {
    /// The table of a cloud.
    pub fn of(cloud: &CloudSettings) -> Self {
        if let Some(Quorum { stores, generation, lost }) = cloud.quorum.as_deref() {
            let [first, with @ ..] = stores
                .each_ref()
                .map(|store| HomeTable { name: Some(store.name.clone()), ..HomeTable::of(store) });
            let lost = lost.map(|at| stores[at].name.clone());
            return HomeTable { generation: Some(*generation), lost, with: with.into(), ..first };
        }
        HomeTable {
            provider: cloud.provider,
            region: cloud.region.clone(),
            account: cloud.account.clone(),
            table: cloud.table.clone(),
            endpoint: cloud.endpoints.tables.clone(),
            name: None,
            generation: None,
            lost: None,
            with: Vec::new(),
        }
    }

    /// Settings to read this table, and nothing else of its cloud or its quorum.
    pub fn settings(&self) -> CloudSettings {
        CloudSettings {
            account: self.account.clone(),
            table: self.table.clone(),
            endpoints: Endpoints { tables: self.endpoint.clone(), ..Endpoints::default() },
            ..CloudSettings::new(self.name.as_deref().unwrap_or(NAME), self.provider, &self.region)
        }
    }

    /// Like [`settings`](Self::settings), with its quorum in a stage.
    pub fn settings_in(&self, stage: Option<&str>) -> CloudSettings {
        CloudSettings { quorum: self.quorum(stage).map(Arc::new), ..self.settings() }
    }

    fn quorum(&self, stage: Option<&str>) -> Option<Quorum> {
        let [second, spare] = &self.with[..] else { return None };
        let stores = [self, second, spare]
            .map(|store| CloudSettings { stage: stage.map(str::to_owned), ..store.settings() });
        Some(Quorum {
            generation: self.generation?,
            lost: position_of_lost(&stores, self.lost.as_deref()).ok()?,
            stores,
        })
    }

    /// Checks an entry of `moved_from`.
    pub(crate) fn check(&self) -> Result<(), Mistake> {
        let of = |key: &str| format!("`{key}` of `[[moved_from]]` in {FILE}");
        let is_quorum = self.generation.is_some() || self.lost.is_some() || !self.with.is_empty();
        for table in iter::once(self).chain(&self.with) {
            resolve::check_region(table.provider, &table.region, || of("region"))?;
            resolve::check_table(table.provider, &table.table, || of("table"))?;
            resolve::check_service(table.provider, table.endpoint.as_deref(), || of("endpoint"))?;
            if is_quorum && (table.name.is_none() || self.quorum(None).is_none()) {
                return Err(Mistake::new(
                    format!("a quorum in `[[moved_from]]` in {FILE} is incomplete"),
                    "it needs `generation`, two more stores in `with`, and a `name` for each; `lost` is one of these names",
                ));
            }
        }
        Ok(())
    }

    /// How many shards it has, if it is a database and no variable hides that.
    fn shards(&self) -> Option<usize> {
        let address = self.endpoint.as_deref().filter(|address| database::variable_in(address).is_none());
        address.map(|address| database::urls(address).len())
    }

    /// Whether two settings name the same table. A missing account matches any account. A database may change its host,
    /// but not its number of shards.
    pub fn is_same(&self, other: &Self) -> bool {
        let account = |table: &HomeTable| table.account.clone();
        let accounts = account(self).zip(account(other));
        (self.provider, &self.region, &self.table) == (other.provider, &other.region, &other.table)
            && accounts.is_none_or(|(one, other)| one == other)
            && self.shards().zip(other.shards()).is_none_or(|(one, other)| one == other)
            && self.generation == other.generation
            && self.with.iter().zip(&other.with).all(|(one, other)| one.is_same(other))
    }
}

impl fmt::Display for HomeTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` ({}, {}", self.table, self.provider, self.region)?;
        if let Some(generation) = self.generation {
            write!(f, ", quorum {generation}")?;
        }
        match &self.account {
            Some(account) => write!(f, ", account {account})"),
            None => f.write_str(")"),
        }
    }
}
