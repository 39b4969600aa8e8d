//! Keeps the stages in one database apart. The ids of runs and deployments do not contain the stage, so the keys of a
//! stage's rows, objects and index entries begin with `STAGE:`. Those of a quorum, which is of one stage, begin with
//! `q-DIGEST:`.
//!
//! Earlier releases stored the runs of all stages without a prefix. A workflow that has run in a stage with such a
//! release keeps its keys. The first worker records that choice in a row `s/WORKFLOW-STAGE-`.

use std::sync::Arc;

use tokio::sync::OnceCell;

use super::identity;
use crate::{
    connect::pool::{Pool, values},
    process::basis,
    sql,
};
use jointlambda_deploy::{CloudSettings, Names};
use jointlambda_runtime::{backend::StoreError, id::Digest};

/// Workers record the prefix before they register functions. So functions without a record are an earlier release's.
const PREFIX: &str = "\
select coalesce(
    (select body from jl.rows where key = 's/' || $1::text),
    case when exists (select from jl.functions where starts_with(name, $1::text)) then '' else $2::bytea end)";

/// The part of a database that has the runs of one stage.
pub(crate) struct Stage {
    pub(crate) pool: Arc<Pool>,
    names: Names,
    prefix: OnceCell<String>,
    of_quorum: Option<String>,
}

impl Stage {
    pub(crate) fn new(pool: Arc<Pool>, names: Names, settings: &CloudSettings) -> Arc<Self> {
        let digest = settings.quorum.as_ref().map(|quorum| Digest::of(quorum.place().as_bytes()).to_string());
        Arc::new(Stage {
            pool,
            names,
            prefix: OnceCell::new(),
            of_quorum: digest.map(|digest| format!("q-{digest:.12}:")),
        })
    }

    /// What its keys begin with. Without a stage that is nothing.
    pub(crate) async fn prefix(&self) -> Result<&str, StoreError> {
        // Every access to a row or an object comes through here.
        basis::confirm(&self.pool).await?;
        identity::check(&self.pool).await?;
        match &self.of_quorum {
            Some(prefix) => Ok(prefix),
            None => self.plain_prefix().await,
        }
    }

    async fn plain_prefix(&self) -> Result<&str, StoreError> {
        let Some(stage) = self.names.stage() else { return Ok("") };
        Ok(self.prefix.get_or_try_init(|| self.read_prefix(&self.names, format!("{stage}:"))).await?)
    }

    /// The prefix of a workflow. `if_new` is that of one that has never run here.
    async fn read_prefix(&self, of: &Names, if_new: String) -> Result<String, StoreError> {
        let rows = self.pool.ask(PREFIX, values![of.family().to_owned(), if_new.into_bytes()]).await?;
        let prefix = rows.first().and_then(|row| String::from_utf8(row.get(0)).ok());
        prefix.ok_or_else(|| StoreError::Corrupt("the prefix of a stage is no text".to_owned()))
    }

    /// Gives a new descendant the prefix of this workflow, which writes its rows. Returns whether both have one prefix.
    pub(crate) async fn share_with(&self, descendant: &Names) -> Result<bool, StoreError> {
        let Some(stage) = self.names.stage().filter(|_| self.of_quorum.is_none()) else { return Ok(true) };
        let own = self.read_prefix(&self.names, format!("{stage}:")).await?;
        let is_shared = self.read_prefix(descendant, own.clone()).await? == own;
        if is_shared && own.is_empty() {
            sql::record(&self.pool, format!("s/{}", descendant.family()), &own).await?;
        }
        Ok(is_shared)
    }

    /// A key or a part of the run index, as it is stored.
    pub(crate) async fn stored(&self, name: impl std::fmt::Display) -> Result<String, StoreError> {
        Ok(format!("{}{name}", self.prefix().await?))
    }

    /// Records the prefix, so that it stays when functions are registered.
    pub(crate) async fn record(&self) -> Result<(), StoreError> {
        if self.names.stage().is_some() {
            sql::record(&self.pool, format!("s/{}", self.names.family()), self.plain_prefix().await?).await?;
        }
        Ok(())
    }
}
