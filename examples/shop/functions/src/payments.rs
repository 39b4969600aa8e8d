//! Money, through a payment provider that the program chooses. Workflows call [`pay_back`].

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use jointlambda::{Result, call, function, state};

const TIMEOUT: Duration = Duration::from_secs(20);

/// The client of a payment provider. A program gives one to [`provide`](jointlambda::provide), as an `Arc<dyn Payments>`.
#[async_trait]
pub trait Payments: Send + Sync {
    /// Pays money back, and returns the provider's receipt. Requests with one `key` count once.
    async fn pay_back(&self, key: &str, order: u64, cents: u64) -> Result<String>;
}

/// Pays an order back, and returns the receipt.
#[function(timeout = TIMEOUT, retry(attempts = 5))]
pub async fn pay_back(order: u64, cents: u64) -> Result<String> {
    let payments = state::<Arc<dyn Payments>>().await?;
    payments.pay_back(call().id(), order, cents).await
}
