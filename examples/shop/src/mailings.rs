//! Advertising.

jointlambda::workflow! {
    use std::time::Duration;

    use jointlambda::prelude::*;
    use shop_functions::{clouds::HOME, mail::send};

    /// Sends a letter to each customer, and returns their number.
    #[workflow(http)]
    pub async fn mailing(id: u64, customers: u64) -> Result<usize> {
        let sent = try_fan_out(0..customers, async |to| {
            send(format!("mailing-{id}-{to}"), "Sale!".to_owned()).await
        })
        .await?;
        Ok(sent.len())
    }

    /// Reminds a customer of a full cart.
    #[workflow]
    pub async fn reminder(id: u64, after_s: u64) -> Result<()> {
        sleep(Duration::from_secs(after_s)).await;
        send(format!("reminder-{id}"), "Your cart is waiting.".to_owned()).await
    }
}
