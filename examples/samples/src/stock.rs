//! Ask another workflow: a sale needs an answer from the run that keeps the stock.
//!
//! A workflow function cannot wait for the reply of another run. But a `#[function]` can send a message and wait for the
//! reply, with `Client::ask`. The function occupies its worker while it waits, and the reply must come within the
//! function's `timeout`.

use jointlambda::{Client, call, prelude::*, state};

jointlambda::workflow! {
    const SERVER: Cloud = Cloud::server("home");

    #[topic]
    const TAKE: Topic<u64, bool> = Topic::with_replies("take");

    /// Keeps the stock of one product, whose name is the run key.
    #[workflow]
    pub async fn shelf(mut left: u64) {
        let mut requests = TAKE.open();
        while left > 0 {
            let count = requests.next().await;
            let is_there = count <= left;
            left -= if is_there { count } else { 0 };
            requests.reply(is_there).await;
        }
    }

    /// Sells tea, if the shelf has enough.
    #[workflow]
    pub async fn sale(count: u64) -> Result<bool> {
        reserve("tea", count).await
    }

    #[function(retry(attempts = 3))]
    async fn reserve(product: &str, count: u64) -> Result<bool> {
        // Your `main` passes this client to `provide`, as the test does.
        let shelves = state::<Client<Shelf>>().await?;

        // The function may run again after a crash. The call id stays the same, so the message counts only once.
        Ok(shelves.ask(product, &TAKE, call().id(), count).await?)
    }
}

#[cfg(test)]
mod tests {
    use jointlambda::{Embedded, provide};

    use super::*;

    #[tokio::test]
    async fn a_sale_asks_the_shelf() {
        let shelves = Embedded::<Shelf>::in_memory();
        shelves.client().start("tea", 5).await.unwrap();
        provide(shelves.client().clone());

        let sales = Embedded::<Sale>::in_memory();
        assert!(sales.run("first", 3).await.unwrap().unwrap());
        assert!(!sales.run("second", 3).await.unwrap().unwrap());
    }
}
