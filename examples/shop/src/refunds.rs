//! Orders that come back.

jointlambda::workflow! {
    use jointlambda::Result;
    use shop_functions::{clouds::HOME, mail, payments};

    /// Pays an order back, and sends the customer the receipt.
    #[workflow(http)]
    pub async fn refund(order: u64, cents: u64) -> Result<String> {
        let receipt = payments::pay_back(order, cents).await?;
        mail::send(format!("refund-{order}"), receipt.clone()).await?;
        Ok(receipt)
    }
}
