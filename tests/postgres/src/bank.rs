//! A workflow that runs any SQL in two transactions, on the database in `$BANK`.

use jointlambda::{prelude::*, state, transaction};
use sqlx::{AssertSqlSafe, PgPool};

/// A driver for PostgreSQL.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Driver {
    /// sqlx.
    Sqlx,
    /// tokio-postgres.
    Tokio,
}

/// A pool of each driver.
pub struct Pools(pub PgPool, pub deadpool_postgres::Pool);

impl Pools {
    /// They do not connect yet.
    pub fn of(url: &str) -> Result<Self> {
        let manager = deadpool_postgres::Manager::new(url.parse()?, deadpool_postgres::tokio_postgres::NoTls);
        Ok(Pools(PgPool::connect_lazy(url)?, deadpool_postgres::Pool::builder(manager).max_size(10).build()?))
    }
}

/// A comment at the end of a script says what the function does then.
async fn after(script: &str, done: Result<()>) -> Result<()> {
    match script.rsplit("-- ").next() {
        Some("refuse") => Err(Error::new("refused")),
        Some("refuse once") if jointlambda::call().attempt() == 1 => Err(Error::new("conflict")),
        Some("panic") => panic!("a bug"),
        Some("swallow") => Ok(()),
        Some("nest") => transaction(&state::<Pools>().await?.0, async |_| Ok(())).await,
        _ => done,
    }
}

fn is_final(error: &Error) -> bool {
    !["conflict", "could not serialize"].iter().any(|text| format!("{error:?}").contains(text))
}

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    /// Runs two scripts.
    #[workflow]
    pub async fn scripts(driver: Driver, first: String, second: String) -> Result<()> {
        if driver == Driver::Sqlx {
            with_sqlx(&first).await?;
            with_sqlx(&second).await
        } else {
            with_tokio(&first).await?;
            with_tokio(&second).await
        }
    }

    #[function(transaction, retry(attempts = 100, backoff = "1ms", longest = "50ms", jitter = 100, unless = is_final))]
    async fn with_sqlx(script: &str) -> Result<()> {
        transaction(&state::<Pools>().await?.0, async |tx| {
            let done = sqlx::raw_sql(AssertSqlSafe(script)).execute(&mut *tx).await;
            after(script, done.map(drop).map_err(Error::from)).await
        })
        .await
    }

    #[function(transaction, retry(attempts = 100, backoff = "1ms", longest = "50ms", jitter = 100, unless = is_final))]
    async fn with_tokio(script: &str) -> Result<()> {
        transaction(&state::<Pools>().await?.1, async |tx| after(script, tx.batch_execute(script).await.map_err(Error::from)).await).await
    }

    #[init]
    async fn pools() -> Result<Pools> {
        Pools::of(&std::env::var("BANK")?)
    }
}
