//! A subscription that charges every 30 days, and can be cancelled at any time.

pub use workflow::*;

#[jointlambda::workflow_mod]
mod workflow {
    use std::time::Duration;

    use anyhow::Result;
    use jointlambda::prelude::*;
    use tracing::info;

    const HOME: Cloud = Cloud::server("home");
    const PERIOD: Duration = Duration::from_hours(30 * 24);

    /// Charges a customer for up to a year. Returns the total, in cents.
    #[workflow(deadline = "400d")]
    pub async fn subscribe(customer: String) -> Result<u64> {
        let (ticket, mut cancelled) = callback::<()>();
        welcome(&customer, ticket).await;
        let (mut due, mut total) = (now(), 0);
        for month in 1..=12 {
            due += PERIOD;
            tokio::select! {
                _ = &mut cancelled => break,
                _ = sleep_until(due) => total += charge(&customer, month).await?,
            }
        }
        say_goodbye(&customer).await;
        Ok(total)
    }

    #[function]
    async fn welcome(customer: &str, ticket: Ticket) {
        // A service would send this in a mail: anyone with the ticket can cancel.
        eprintln!("Welcome, {customer}. To cancel: signal {ticket} --value null");
    }

    #[function(retry(attempts = 5, backoff = "1h"))]
    async fn charge(customer: &str, month: u32) -> Result<u64> {
        info!(customer, month, key = jointlambda::call().id(), "charged");
        Ok(900)
    }

    #[function]
    async fn say_goodbye(customer: &str) {
        info!(customer, "ended");
    }
}

#[cfg(test)]
mod tests {
    use jointlambda::testing::{Conditions, calls};

    use super::*;

    #[test]
    fn nothing_is_charged_after_the_cancellation() {
        Conditions::default().answer("70 days", ()).same_calls().every_fault::<Subscribe>(
            "ada".into(),
            |ended| {
                assert_eq!(ended.unwrap().unwrap(), 1800);
                assert_eq!(
                    calls()[1..],
                    [r#"charge("ada", 1)"#, r#"charge("ada", 2)"#, r#"say_goodbye("ada")"#]
                );
            },
        );
    }

    #[test]
    fn it_ends_after_a_year() {
        assert_eq!(
            Conditions::default().same_calls().run::<Subscribe>("ada".into()).unwrap().unwrap(),
            10_800
        );
    }
}
