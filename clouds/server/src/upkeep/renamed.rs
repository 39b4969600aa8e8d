//! Continues the runs of a database that was restored under another name.
//!
//! The id of a deployment contains the name of its database, and rows and events contain that id. So workers record
//! the name under which a definition first ran, in a row `n/ID`, and programs use that name for the id.

use std::sync::Arc;

use futures_util::future::{BoxFuture, select_ok};

use super::{configured, moved};
use crate::{
    connect::{
        address,
        pool::{Pool, values},
    },
    process::database::Database,
    sql,
};
use jointlambda_deploy::{CloudSettings, Names, SWEEPER};
use jointlambda_runtime::{backend::StoreError, definition::Definition, id::DeploymentId};

const FIND: &str = "\
select exists (select from jl.functions where name = $1::text) as is_registered,
    (select body from jl.rows where key = $2::text) as name";

/// [`Platform::locate`](jointlambda_deploy::Platform::locate) for servers.
pub(crate) fn locate(
    definition: &'static Definition,
    clouds: Vec<CloudSettings>,
    has_old_tables: bool,
    has_settings: bool,
) -> BoxFuture<'static, Result<Option<Vec<CloudSettings>>, StoreError>> {
    Box::pin(async move {
        let address = address::of(&clouds[usize::from(definition.home)]);
        let shards = Database::all(address.map_err(|mistake| StoreError::Denied(mistake.to_string()))?, None);
        let names = &Names::of_deployment(definition, &clouds);
        let clouds = &clouds;

        // Any shard can answer.
        let each = shards.iter().map(|one| {
            Box::pin(async move {
                if !has_old_tables && clouds[usize::from(definition.home)].quorum.is_none() {
                    moved::check(&one.pool, names).await?;
                }
                if !has_settings
                    && let Some(mistake) = configured::refusal(&one.pool, definition.name).await?
                {
                    return Err(StoreError::Denied(mistake.to_string()));
                }
                find(&one.pool, definition, clouds).await
            })
        });
        Ok(select_ok(each).await?.0)
    })
}

/// The clouds with the name that the database had for this definition. `None` if no worker of it has run here.
pub(crate) async fn find(
    pool: &Arc<Pool>,
    definition: &Definition,
    clouds: &[CloudSettings],
) -> Result<Option<Vec<CloudSettings>>, StoreError> {
    // Functions on other clouds have the id in their names, so only the settings can say it.
    if !is_alone(clouds) {
        return Ok(Some(clouds.to_vec()));
    }
    let sweeper = Names::of_deployment(definition, clouds).of(SWEEPER);
    let rows = pool.ask(FIND, values![sweeper, key(definition)]).await?;
    let Some(row) = rows.first() else { return Ok(None) };
    // Earlier releases recorded no name. Their runs continue if the settings have the old one.
    if row.get("is_registered") {
        return Ok(Some(clouds.to_vec()));
    }
    Ok(row.get::<_, Option<&[u8]>>("name").map(|name| {
        let mut clouds = clouds.to_vec();
        clouds.iter_mut().for_each(|cloud| cloud.table = String::from_utf8_lossy(name).into_owned());
        clouds
    }))
}

/// Records the name of the database, unless the definition has run under another one.
pub(crate) async fn record(
    pool: &Arc<Pool>,
    definition: &Definition,
    clouds: &[CloudSettings],
) -> Result<(), StoreError> {
    if is_alone(clouds) { sql::record(pool, key(definition), &clouds[0].table).await } else { Ok(()) }
}

/// Whether all clouds are one database.
fn is_alone(clouds: &[CloudSettings]) -> bool {
    clouds.windows(2).all(|pair| pair[0] == pair[1])
}

fn key(definition: &Definition) -> String {
    format!("n/{}", DeploymentId::of(definition.name, definition.hash, []))
}
