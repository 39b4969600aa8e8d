//! The command that operates the runs of the shop.

use std::sync::Arc;

use shop_functions::payments::Payments;

jointlambda::main!(shop::Shop);

/// This binary has no `main` of its own, from which it could provide the client.
#[jointlambda::init]
async fn payments() -> jointlambda::Result<Arc<dyn Payments>> {
    Ok(Arc::new(shop::Sandbox))
}
