//! An approval over HTTP: posts a request to a web service, and waits up to three days for a person's decision.

pub use workflow::*;

#[jointlambda::workflow_mod]
mod workflow {
    use anyhow::{Context, Result};
    use jointlambda::prelude::*;
    use tracing::info;

    const HOME: Cloud = Cloud::server("home");

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    pub enum Decision {
        Paid,
        Declined,
        Expired,
    }

    /// Pays an expense if somebody approves it. `inbox` is the URL that takes the request.
    #[workflow]
    pub async fn reimburse(inbox: String, cents: u64) -> Result<Decision> {
        let (ticket, approval) = callback::<bool>();
        ask(&inbox, cents, ticket).await.context("failed to ask for approval")?;
        Ok(match approval.within("3 days").await {
            Ok(true) => {
                pay(cents).await;
                Decision::Paid
            }
            Ok(false) => Decision::Declined,
            Err(TimedOut) => Decision::Expired,
        })
    }

    #[init]
    pub async fn http() -> Result<reqwest::Client> {
        Ok(reqwest::Client::builder().no_proxy().build()?)
    }

    #[function(retry(attempts = 3))]
    async fn ask(inbox: &str, cents: u64, ticket: Ticket) -> Result<()> {
        let http = jointlambda::state::<reqwest::Client>().await?;
        let request =
            http.post(format!("{inbox}/{cents}")).header("idempotency-key", jointlambda::call().id());
        request.body(ticket.to_string()).send().await?.error_for_status()?;
        Ok(())
    }

    #[function]
    async fn pay(cents: u64) {
        info!(cents, key = jointlambda::call().id(), "paid");
    }
}

#[cfg(test)]
mod tests {
    use std::{
        collections::HashSet,
        sync::{Arc, Mutex},
    };

    use axum::{Router, http::HeaderMap, routing::post};
    use jointlambda::testing::{Conditions, calls};

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn one_request_is_posted_and_only_an_approved_expense_is_paid() {
        let keys = Arc::new(Mutex::new(HashSet::new()));
        let seen = keys.clone();
        let take = async move |headers: HeaderMap| {
            seen.lock().unwrap().insert(headers["idempotency-key"].clone());
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let inbox = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, Router::new().route("/700", post(take))).into_future());

        let ignored = Conditions::default().real_io().same_calls();
        let approved = ignored.clone().answer("2h", true);
        for (conditions, decision, payments) in
            [(approved, Decision::Paid, 1), (ignored, Decision::Expired, 0)]
        {
            conditions.every_fault::<Reimburse>((inbox.clone(), 700), |ended| {
                assert_eq!(ended.unwrap().unwrap(), decision);
                assert_eq!(keys.lock().unwrap().drain().count(), 1);
                assert_eq!(calls().iter().filter(|call| call.function == "pay").count(), payments);
            });
        }
    }
}
