//! The application of `year.py`. Its releases put code in the place of the comments that begin with "edit".

#[jointlambda::workflow_mod]
pub mod accounts {
    use jointlambda::{Aborted, Limit, Successor, Topic, add_compensation, child, prelude::*, state, transaction};
    use sqlx::PgPool;

    const HOME: Cloud = Cloud::server("home");
    const CLEARING: Limit = Limit::named("clearing").at_once(8);

    #[topic]
    const PAY: Topic<Payment, i64> = Topic::with_replies("pay");

    #[derive(Clone, Serialize, Deserialize)]
    pub struct Payment {
        id: i64,
        account: i64,
        cents: i64,
        // edit: payment
    }

    #[derive(Serialize, Deserialize)]
    pub struct State {
        balance: i64,
        // edit: state
    }

    #[derive(Serialize, Deserialize)]
    pub struct Posted {
        id: i64,
    }

    #[workflow(child, http, series = "hold", lock = "account.lock", deadline = "120 days")]
    pub async fn account(mut state: State) -> Result<()> {
        let mut payments = PAY.open();
        for turn in 0..1_000 {
            let next = if turn < 4 { payments.next().within("25 days").await.ok() } else { payments.next_or_close().await };
            let Some(payment) = next else {
                if turn < 4 { continue } else { break }
            };

            let id = payment.id;
            match catch(child::<Transfer>(payment)).await {
                Ok(Ok(cents)) => state.balance += cents,
                Ok(Err(_declined)) => {}
                Err(failed) => bounce(id, failed.to_string()).await?,
            }
            // edit: account
            notify(id).await?;
            payments.reply(state.balance).await;
        }
        child::<Account>(state).detach(Successor).await;
        Ok(())
    }

    #[workflow(child, lock = "transfer.lock", cleanup = Revert)]
    pub async fn transfer(payment: Payment) -> Result<i64> {
        add_compensation::<Revert>(Posted { id: payment.id }).await;
        post(&payment).await?;
        if payment.cents % 5 == 1 {
            sleep("2 days").await;
        }
        // edit: transfer
        clear(payment.cents).await
    }

    #[workflow(child, lock = "revert.lock", deadline = "120 days")]
    pub async fn revert(aborted: Aborted<Posted>) -> Result<()> {
        unpost(aborted.compensations.iter().map(|posted| posted.id).collect()).await
    }

    #[function(transaction)]
    async fn post(payment: &Payment) -> Result<()> {
        transaction(state::<PgPool>().await?, async |tx| {
            let insert = sqlx::query("insert into ledger values ($1, $2, $3)");
            insert.bind(payment.id).bind(payment.account).bind(payment.cents).execute(&mut *tx).await?;
            Ok(())
        })
        .await
    }

    #[function]
    async fn unpost(ids: Vec<i64>) -> Result<()> {
        sqlx::query("delete from ledger where id = any($1)").bind(ids).execute(state::<PgPool>().await?).await?;
        Ok(())
    }

    #[function(limit = CLEARING)]
    async fn clear(cents: i64) -> Result<i64> {
        if cents % 7 == 1 { Err(Error::new("declined")) } else { Ok(cents) }
    }

    /// Tells the customer that a transfer has failed.
    #[function]
    async fn bounce(id: i64, why: String) -> Result<()> {
        sqlx::query("insert into bounced values ($1, $2)").bind(id).bind(why).execute(state::<PgPool>().await?).await?;
        Ok(())
    }

    /// It fails once for each payment in the table `outages`.
    #[function]
    async fn notify(id: i64) -> Result<()> {
        let outages = sqlx::query("delete from outages where id = $1").bind(id).execute(state::<PgPool>().await?).await?;
        if outages.rows_affected() > 0 { Err(Error::new("the mail server is down")) } else { Ok(()) }
    }

    // edit: items

    #[init]
    async fn pool() -> Result<PgPool> {
        Ok(PgPool::connect(&std::env::var("DATABASE_URL")?).await?)
    }
}
