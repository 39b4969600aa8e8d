//! The release that has changed the workflow `order`, and has no lock file.

use jointlambda::prelude::*;
use shop::{Mailing, Reminder};

jointlambda::workflow! {
    use shop_functions::mail::send;

    const HOME: Cloud = Cloud::server("home");

    #[workflow(http)]
    async fn order(id: u64) -> Result<String> {
        let (ticket, payment) = callback::<u64>();
        send(format!("order-{id}"), ticket.to_string()).await?;
        Ok(format!("order {id} sent by express for {} cents", payment.await))
    }
}

jointlambda::app!(Shop = [Order, Mailing, Reminder]);
service!();
