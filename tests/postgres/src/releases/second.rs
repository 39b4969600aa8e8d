//! The release that waits longer for the payment: an edit in place.

release! {
    /// Asks for a payment, and ships the order.
    #[workflow(lock = "src/releases/second.lock")]
    async fn order(id: u64) -> Result<String> {
        let (ticket, payment) = callback::<u64>();
        send(format!("order-{id}"), ticket.to_string()).await?;
        let Ok(cents) = payment.within("5 days").await else { return Ok("not paid".to_owned()) };
        Ok(ship(id, cents).await)
    }
}
