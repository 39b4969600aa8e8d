//! The web service, with the workers of all workflows in its process.

#[path = "../service.rs"]
mod service;

use shop::{Mailing, Order, Reminder, Shop};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    service::serve().await
}
