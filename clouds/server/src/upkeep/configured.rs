//! Refuses a process that lacks the settings of a workflow, and so would start runs in no stage and with the default deadline.
//! Workers whose settings say more than where the database is record that in a row `f/WORKFLOW`.

use std::sync::Arc;

use crate::{
    connect::pool::{Pool, values},
    sql,
};
use jointlambda_deploy::{FILE, Mistake};
use jointlambda_runtime::backend::StoreError;

const FIND: &str = "select 1 from jl.rows where key = $1::text";

pub(crate) async fn record(pool: &Arc<Pool>, workflow: &str) -> Result<(), StoreError> {
    sql::record(pool, key(workflow), "").await
}

/// The mistake of a process without settings, if workers of the workflow had some.
pub(crate) async fn refusal(pool: &Arc<Pool>, workflow: &str) -> Result<Option<Mistake>, StoreError> {
    let is_recorded = !pool.ask(FIND, values![key(workflow)]).await?.is_empty();

    Ok(is_recorded.then(|| {
        Mistake::new(
            format!(
                "the workers of `{workflow}` in this database have run with a settings file, and this process has none"
            ),
            format!("start it in the folder of their {FILE}, or give it that file with `--settings` or `Settings::toml`; otherwise its runs would lack the file's stage, deadline and retention"),
        )
    }))
}

fn key(workflow: &str) -> String {
    format!("f/{workflow}")
}
