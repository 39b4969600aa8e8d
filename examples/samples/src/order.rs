//! An order with a timer: if it takes longer than a day, the customer gets one apology, and the work continues.

pub use workflow::*;

#[jointlambda::workflow_mod]
mod workflow {
    use anyhow::{Context, Result};
    use jointlambda::{prelude::*, select};
    use tracing::info;

    const HOME: Cloud = Cloud::server("home");

    /// Waits for the warehouse to pack an order, and ships it.
    #[workflow(deadline = "3 weeks")]
    pub async fn deliver(order: u64) -> Result<String> {
        let (ticket, mut packed) = callback::<String>();
        pack(order, ticket).await;
        let parcel = select! {
            parcel = &mut packed => parcel,
            () = sleep("1 day") => {
                apologise(order).await;
                packed.within("2 weeks").await.context("the warehouse did not answer")?
            }
        };
        Ok(ship(&parcel).await)
    }

    #[function]
    async fn pack(order: u64, ticket: Ticket) {
        // A service would give the ticket to the warehouse.
        eprintln!("When order {order} is packed: signal {ticket} --value '\"parcel 1\"'");
    }

    #[function]
    async fn apologise(order: u64) {
        info!(order, "told the customer that it takes longer");
    }

    #[function]
    async fn ship(parcel: &str) -> String {
        format!("shipped {parcel}")
    }
}

#[cfg(test)]
mod tests {
    use jointlambda::testing::{Conditions, calls};

    use super::*;

    #[test]
    fn only_a_slow_order_gets_an_apology() {
        for (packed_after, made) in
            [("2h", &["pack", "ship"][..]), ("3 days", &["pack", "apologise", "ship"])]
        {
            let conditions = Conditions::default().answer(packed_after, "parcel 1".to_owned()).same_calls();
            conditions.every_fault::<Deliver>(17, |ended| {
                assert_eq!(ended.unwrap().unwrap(), "shipped parcel 1");
                assert_eq!(calls().iter().map(|call| call.function).collect::<Vec<_>>(), made);
            });
        }
    }

    #[test]
    fn an_order_that_is_never_packed_ends_with_an_error() {
        let error = Conditions::default().same_calls().run::<Deliver>(17).unwrap().unwrap_err();
        assert_eq!(error.to_string(), "the warehouse did not answer");
    }
}
