//! Orders, from their payment to their parcel.

jointlambda::workflow! {
    use jointlambda::prelude::*;
    use shop_functions::{clouds::HOME, mail::send, warehouse::ship};

    /// Asks for a payment, and ships the order if it comes in time.
    #[workflow(lock = "order.lock", http)]
    pub async fn order(id: u64) -> Result<String> {
        let (ticket, payment) = callback::<u64>();
        send(format!("order-{id}"), ticket.to_string()).await?;
        let Ok(cents) = payment.within("3 days").await else { return Ok("not paid".to_owned()) };
        Ok(ship(id, cents).await)
    }
}
