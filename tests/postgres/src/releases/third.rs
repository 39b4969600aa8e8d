//! The release that has a new variable.

release! {
    /// Asks for a payment, and ships the order.
    #[workflow(lock = "src/releases/third.lock")]
    async fn order(id: u64) -> Result<String> {
        let carrier = if id < 100 { "bike" } else { "post" }.to_owned();
        let (ticket, payment) = callback::<u64>();
        send(format!("order-{id}"), ticket.to_string()).await?;
        let Ok(cents) = payment.within("3 days").await else { return Ok("not paid".to_owned()) };
        Ok(ship(id, cents).await + " by " + &carrier)
    }

    #[upgrade(from = "d0a820da", var = carrier)]
    fn carrier_of_old_orders() -> String {
        "van".to_owned()
    }
}
