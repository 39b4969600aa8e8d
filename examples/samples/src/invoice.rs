//! One run for each entity, and a webhook that is delivered twice.
//!
//! Several payments for one invoice may arrive at the same time, and each must count exactly once. So each invoice has its
//! own run, with the invoice's id as the run key, and each payment is a message to that run. The run reads one message at
//! a time, so it needs no lock.

use jointlambda::{Client, prelude::*};

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    /// The payments for an invoice, in cents.
    #[topic]
    pub const PAYMENTS: Topic<u64> = Topic::named("payments");

    /// Adds up payments until the invoice is paid. `show(paid)` lets clients read the sum while the run is open.
    ///
    /// A further payment that was accepted just before the end stays unread. To read such payments too, call
    /// `next_or_close` until it returns `None`, before the workflow returns.
    #[workflow(show(paid), deadline = "90d")]
    pub async fn invoice(cents: u64) -> u64 {
        let mut payments = PAYMENTS.open();
        let mut paid = 0;
        while paid < cents {
            paid += payments.next().await;
        }
        paid
    }
}

/// Handles the payment provider's webhook. The start and the send are both idempotent, so a repeated event changes
/// nothing. The event's id is the message id, by which jointlambda recognises a repeated message.
///
/// # Errors
/// Choose the webhook's HTTP status by the error:
///
/// | Error | Meaning | Response to the sender |
/// |---|---|---|
/// | `StartError::Fault`, `SendError::Fault` | The storage that holds the run is down. | 503, so that the sender tries again |
/// | `StartError::OtherInput`, `SendError::OtherMessage` | The run key or the message id was used for another value. | 409 |
/// | `SendError::Ended`, `Closed`, `Full` | The run takes no more messages. | 409, or start another run |
/// | `SendError::NoSuchRun` | Nobody has started the run. | 404 |
pub async fn on_payment(client: &Client<Invoice>, event_id: &str, cents: u64) -> anyhow::Result<()> {
    client.start("invoice 17", 500).await?;
    Ok(client.send("invoice 17", &PAYMENTS, event_id, cents).await?)
}

#[cfg(test)]
mod tests {
    use jointlambda::Embedded;

    use super::*;

    #[tokio::test]
    async fn a_payment_counts_once() {
        let clouds = Embedded::<Invoice>::in_memory();
        for (event_id, cents) in [("a", 300), ("a", 300), ("b", 250)] {
            on_payment(clouds.client(), event_id, cents).await.unwrap();
        }
        assert_eq!(clouds.run("invoice 17", 500).await.unwrap(), 550);
    }
}
