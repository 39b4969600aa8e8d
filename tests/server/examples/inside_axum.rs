//! The program in docs/server.md. A test checks that the page shows the part after the workflow.

#[jointlambda::workflow_mod]
mod orders {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub(crate) async fn order(price: u64) -> u64 {
        charge(price).await
    }

    #[function]
    async fn charge(price: u64) -> u64 {
        price
    }
}

use axum::{
    Router,
    extract::{Path, State},
    http::StatusCode,
    routing::post,
};
use jointlambda::Client;
use orders::Order; // the workflow

async fn order(
    State(client): State<Client<Order>>,
    Path(key): Path<String>,
    price: String,
) -> Result<String, StatusCode> {
    let price = price.parse().map_err(|_| StatusCode::BAD_REQUEST)?;
    // The same key and input is the same run, so a browser may send this twice.
    let run = client.start(&key, price).await.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    Ok(run.to_string())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let settings = std::fs::read_to_string("jointlambda.toml")?;
    // Before anything that only one process can have, such as the port: a function that has killed this process
    // twice runs once more in a second process of this program, which ends here.
    let workers = jointlambda::server::start::<Order>(&settings).await?;
    let client = jointlambda::client::<Order>(&settings)?;
    let app = Router::new().route("/orders/{key}", post(order)).with_state(client);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:8080").await?;
    let stopped = async { drop(tokio::signal::ctrl_c().await) };
    tokio::select! {
        served = axum::serve(listener, app).with_graceful_shutdown(stopped) => served?,
        // A function has blocked its thread for a minute. Only a restart frees it.
        _ = workers.ended() => std::process::exit(1),
    }
    workers.stop().await; // waits for what runs; other workers take the rest
    Ok(())
}
