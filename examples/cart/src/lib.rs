//! A shop whose cart is a run: it takes messages, shows its state, and starts child runs for the invoice and the delivery.

pub use workflows::{CHANGES, Cart, Change, Delivery, Invoice};

jointlambda::app!(pub Shop = [Cart, Invoice, Delivery]);

/// The workflows and their functions.
#[jointlambda::workflow_mod]
pub mod workflows {
    use std::collections::BTreeMap;

    use jointlambda::{Topic, child, prelude::*};

    const HOME: Cloud = Cloud::server("home");

    /// What a customer does with a cart.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    pub enum Change {
        /// Adds one of an article.
        Add(String),
        /// Removes all of an article.
        Remove(String),
        /// Buys the content.
        CheckOut,
    }

    /// The changes of a cart.
    #[topic]
    pub const CHANGES: Topic<Change> = Topic::named("changes");

    /// How many of each article.
    pub type Items = BTreeMap<String, u64>;

    /// Collects articles until the customer checks out, or leaves the cart alone for a day.
    #[workflow(show(stage, items, unknown))]
    pub async fn cart(customer: String) -> Result<String> {
        let (mut stage, mut items, mut unknown) = ("shopping", Items::new(), Vec::new());
        let mut changes = CHANGES.open();
        loop {
            match changes.next().within("1 day").await {
                Ok(Change::Add(article)) => match price(&article).await {
                    Ok(_) => *items.entry(article).or_default() += 1,
                    Err(_) => unknown.push(article),
                },
                Ok(Change::Remove(article)) => _ = items.remove(&article),
                Ok(Change::CheckOut) if items.is_empty() => {}
                Ok(Change::CheckOut) => break,
                Err(TimedOut) => return Ok("abandoned".to_owned()),
            }
        }
        // From here on, a customer who changes the cart gets an error.
        while changes.next_or_close().await.is_some() {}
        stage = "checked out";
        let (cents, parcel) =
            join!(child::<Invoice>(items.clone()), child::<Delivery>((customer, items.clone())));
        Ok(format!("{parcel}, {} cents", cents?))
    }

    /// Adds up the prices, in cents.
    #[workflow(child)]
    pub async fn invoice(items: Items) -> Result<u64> {
        let lines =
            try_fan_out(items, async |(article, count)| price(&article).await.map(|cents| count * cents))
                .await?;
        Ok(lines.iter().sum())
    }

    /// Packs a parcel, and ships it when the van leaves.
    #[workflow(child)]
    pub async fn delivery(customer: String, items: Items) -> String {
        let articles = pack(items).await;
        sleep("1s").await;
        ship(customer, articles).await
    }

    #[function]
    async fn price(article: &str) -> Result<u64> {
        match article {
            "tea" => Ok(450),
            "pot" => Ok(2_900),
            "cup" => Ok(800),
            _ => Err(Error::new(format!("there is no article `{article}`"))),
        }
    }

    #[function]
    async fn pack(items: Items) -> u64 {
        items.values().sum()
    }

    #[function]
    async fn ship(customer: String, articles: u64) -> String {
        format!("{articles} articles shipped to {customer}")
    }
}
