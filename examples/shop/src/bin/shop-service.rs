//! The web service, with the workers of all workflows in its process.

#[path = "../service.rs"]
mod service;

use std::sync::Arc;

use shop::{Mailing, Order, Reminder, Sandbox, Shop};
use shop_functions::payments::Payments;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    jointlambda::provide::<Arc<dyn Payments>>(Arc::new(Sandbox));
    service::serve().await
}
