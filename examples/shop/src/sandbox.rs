//! A payment provider for trying the shop.

use async_trait::async_trait;
use jointlambda::Result;
use shop_functions::payments::Payments;

/// Accepts every request, and moves no money.
#[derive(Debug)]
pub struct Sandbox;

#[async_trait]
impl Payments for Sandbox {
    async fn pay_back(&self, key: &str, order: u64, cents: u64) -> Result<String> {
        Ok(format!("{cents} cents paid back for order {order}, reference {key}"))
    }
}
