//! An order whose `plan` says how it goes.

use jointlambda::{Topic, prelude::*};

/// The input of an order.
#[derive(Clone, Serialize, Deserialize)]
pub struct Cart {
    /// Who pays.
    pub customer: String,
    /// How the run goes.
    pub plan: String,
}

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("us-east-1");
    #[topic]
    const NOTES: Topic<String> = Topic::named("notes");

    /// Charges a customer, and ships the order.
    #[workflow]
    pub async fn order(cart: Cart) -> Result<String> {
        jointlambda::tag("customer", &cart.customer);
        let mut notes = NOTES.open();
        let cents = charge(&cart.customer, &cart.plan).await?;
        jointlambda::tag("paid", cents > 0);
        assert!(cart.plan != "bug", "a bug");
        let note = match cart.plan.as_str() {
            "ask" => {
                let (_, limit) = callback::<u32>();
                let (_, approval) = callback::<String>();
                let said = approval.within("1d").await?;
                format!("{said} up to {}", limit.await)
            }
            "listen" => notes.next().await,
            "sleep" => {
                sleep("1d").await;
                String::new()
            }
            _ => String::new(),
        };
        Ok(ship(note).await)
    }

    /// A plan that names an existing file makes the bank refuse.
    #[function(retry(attempts = 3, backoff = "1ms"))]
    async fn charge(customer: &str, plan: &str) -> Result<u64> {
        let attempt = jointlambda::call().attempt();
        assert!(plan != "panic", "no bank in attempt {attempt}");
        if plan.starts_with('/') && std::fs::exists(plan)? {
            return Err(Error::new(format!("the bank refused {customer} in attempt {attempt}")));
        }
        Ok(1999)
    }

    #[function]
    async fn ship(note: String) -> String {
        jointlambda::tag("carrier", "post");
        format!("shipped {note}")
    }
}
