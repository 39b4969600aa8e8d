//! A web service on this machine that takes a request for approval, and passes a person's decision to the run.

use axum::{Router, extract::Path, http::StatusCode, routing::post};
use jointlambda::{Embedded, prelude::Ticket};
use samples::expense::Reimburse;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let clouds = Embedded::<Reimburse>::in_memory();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);

    let (own, client) = (url.clone(), clouds.client().clone());
    let show = async move |Path(cents): Path<u64>, ticket: String| {
        println!(
            "Pay {cents} cents? Answer with `true` or `false`:\n  curl -d {ticket} {own}/decisions/true"
        );
    };
    let decide = async move |Path(is_approved): Path<bool>, ticket: String| {
        let ticket: Ticket =
            ticket.parse().map_err(|_| (StatusCode::BAD_REQUEST, "that is no ticket".to_owned()))?;
        client.signal(&ticket, is_approved).await.map_err(|error| (StatusCode::CONFLICT, error.to_string()))
    };
    let routes =
        Router::new().route("/inbox/{cents}", post(show)).route("/decisions/{decision}", post(decide));
    tokio::spawn(axum::serve(listener, routes).into_future());

    println!("{:?}", clouds.run("lunch", (format!("{url}/inbox"), 700)).await??);
    Ok(())
}
