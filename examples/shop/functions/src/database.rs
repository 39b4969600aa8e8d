//! The table of orders.

use std::env;

use jointlambda::{Result, function, init, state, transaction};
use sqlx::PgPool;

const SCHEMA: &str = "select pg_advisory_xact_lock(1);
    create table if not exists orders (id int8 primary key, is_reported bool not null default false)";

/// Without `transaction`, a call that is repeated after a crash would find no orders.
#[function(transaction)]
pub async fn mark_as_reported() -> Result<u64> {
    transaction(state::<PgPool>().await?, async |tx| {
        let update = sqlx::query("update orders set is_reported = true where not is_reported");
        Ok(update.execute(tx).await?.rows_affected())
    })
    .await
}

#[init]
async fn connect() -> Result<PgPool> {
    let pool = PgPool::connect(&env::var("DATABASE_URL")?).await?;
    sqlx::raw_sql(SCHEMA).execute(&pool).await?;
    Ok(pool)
}
