//! A web service on this machine that takes a request for approval, and passes a person's decision to the run.

use axum::{Router, extract::Path, http::StatusCode, routing::post};
use jointlambda::{Embedded, prelude::Ticket};

use crate::expense::{Decision, Reimburse};

/// Serves until one expense is decided. `tell` shows the request to the person.
pub async fn serve(tell: impl Fn(String) + Clone + Send + Sync + 'static) -> anyhow::Result<Decision> {
    let clouds = Embedded::<Reimburse>::in_memory();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);

    let (own, client) = (url.clone(), clouds.client().clone());
    let show = async move |Path(cents): Path<u64>, ticket: String| {
        tell(format!(
            "Pay {cents} cents? Answer with `true` or `false`:\n  curl -d {ticket} {own}/decisions/true"
        ));
    };
    let decide = async move |Path(is_approved): Path<bool>, ticket: String| {
        let ticket: Ticket =
            ticket.parse().map_err(|_| (StatusCode::BAD_REQUEST, "that is no ticket".to_owned()))?;
        client.signal(&ticket, is_approved).await.map_err(|error| (StatusCode::CONFLICT, error.to_string()))
    };
    let routes =
        Router::new().route("/inbox/{cents}", post(show)).route("/decisions/{decision}", post(decide));
    tokio::spawn(axum::serve(listener, routes).into_future());

    Ok(clouds.run("lunch", (format!("{url}/inbox"), 700)).await??)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_expense_is_approved_over_http() {
        let (tell, mut told) = tokio::sync::mpsc::unbounded_channel();
        let approve = async {
            let text: String = told.recv().await.unwrap();
            let [.., ticket, url] = text.split_whitespace().collect::<Vec<_>>()[..] else { panic!("{text}") };
            let request = crate::expense::http().await.unwrap().post(url).body(ticket.to_owned());
            request.send().await.unwrap().error_for_status().unwrap();
        };
        let (decision, ()) = tokio::join!(serve(move |text| tell.send(text).unwrap()), approve);
        assert_eq!(decision.unwrap(), Decision::Paid);
    }
}
