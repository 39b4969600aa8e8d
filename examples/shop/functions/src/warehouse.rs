//! Parcels.

/// Hands an order to the carrier.
#[jointlambda::function]
pub async fn ship(id: u64, cents: u64) -> String {
    format!("order {id} shipped for {cents} cents")
}
