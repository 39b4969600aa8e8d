//! Figures for the owner.

jointlambda::workflow! {
    use jointlambda::{Result, Tick};
    use shop_functions::{clouds::HOME, database::mark_as_reported, mail::send};

    /// Reports each night how many orders are new.
    #[workflow(schedule(cron = "0 3 * * *", zone = "Asia/Tokyo"))]
    pub async fn report(tick: Tick) -> Result<u64> {
        let orders = mark_as_reported().await?;
        send(format!("report-{tick}"), format!("new orders: {orders}")).await?;
        Ok(orders)
    }
}
