//! A workflow with every kind of request over HTTP.

use jointlambda::{Topic, prelude::*};

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");
    #[topic]
    const ITEMS: Topic<(String, u32)> = Topic::named("items");

    /// Adds up the prices of some items.
    #[workflow(http, show(total))]
    pub async fn basket(customer: &str, count: u8) -> Result<u64> {
        let mut items = ITEMS.open();
        let mut total = 0;
        for _ in 0..count {
            let (_, cents) = items.next().await;
            total += u64::from(cents);
        }
        charge(customer, total).await
    }

    #[function]
    async fn charge(customer: &str, cents: u64) -> Result<u64> {
        assert!(customer != "panic", "no bank");
        if customer == "poor" { Err(Error::new("refused")) } else { Ok(cents) }
    }
}
