//! A shop with four workflows that share a function.

pub use workflows::{Mailing, Order, Reminder, Report};

jointlambda::app!(pub Shop = [Order, Mailing, Reminder, Report]);

/// The workflows and their functions.
#[jointlambda::workflow_mod]
pub mod workflows {
    use std::{env, fs, path::PathBuf, time::Duration};

    use jointlambda::{Tick, prelude::*, state, transaction};
    use sqlx::PgPool;

    const HOME: Cloud = Cloud::server("home");

    /// Asks for a payment, and ships the order if it comes in time.
    #[workflow(lock = "order.lock", http)]
    pub async fn order(id: u64) -> Result<String> {
        let (ticket, payment) = callback::<u64>();
        send(format!("order-{id}"), ticket.to_string()).await?;
        let Ok(cents) = payment.within("3 days").await else { return Ok("not paid".to_owned()) };
        Ok(ship(id, cents).await)
    }

    /// Sends a letter to each customer, and returns their number.
    #[workflow(http)]
    pub async fn mailing(id: u64, customers: u64) -> Result<usize> {
        let sent = try_fan_out(0..customers, async |to| {
            send(format!("mailing-{id}-{to}"), "Sale!".to_owned()).await
        })
        .await?;
        Ok(sent.len())
    }

    /// Reminds a customer of a full cart.
    #[workflow]
    pub async fn reminder(id: u64, after_s: u64) -> Result<()> {
        sleep(Duration::from_secs(after_s)).await;
        send(format!("reminder-{id}"), "Your cart is waiting.".to_owned()).await
    }

    /// Reports each night how many orders are new.
    #[workflow(schedule(cron = "0 3 * * *", zone = "Asia/Tokyo"))]
    pub async fn report(tick: Tick) -> Result<u64> {
        let orders = mark_as_reported().await?;
        send(format!("report-{tick}"), format!("new orders: {orders}")).await?;
        Ok(orders)
    }

    /// Without `transaction`, a call that is repeated after a crash would find no orders.
    #[function(transaction)]
    async fn mark_as_reported() -> Result<u64> {
        transaction(state::<PgPool>().await?, async |tx| {
            Ok(sqlx::query("update orders set is_reported = true where not is_reported")
                .execute(tx)
                .await?
                .rows_affected())
        })
        .await
    }

    #[init]
    async fn database() -> Result<PgPool> {
        const SCHEMA: &str = "select pg_advisory_xact_lock(1);
            create table if not exists orders (id int8 primary key, is_reported bool not null default false)";
        let pool = PgPool::connect(&env::var("DATABASE_URL")?).await?;
        sqlx::raw_sql(SCHEMA).execute(&pool).await?;
        Ok(pool)
    }

    /// Stands for a mail server: writes a file into `$SHOP_OUTBOX`. A repeated call writes the same file.
    #[function(retry(attempts = 3))]
    pub async fn send(name: String, text: String) -> Result<()> {
        let outbox = env::var_os("SHOP_OUTBOX").map_or_else(|| "outbox".into(), PathBuf::from);
        fs::create_dir_all(&outbox)?;
        Ok(fs::write(outbox.join(name), text)?)
    }

    #[function]
    async fn ship(id: u64, cents: u64) -> String {
        format!("order {id} shipped for {cents} cents")
    }
}
