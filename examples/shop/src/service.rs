//! The routes of the shop. Each request may be repeated: the same key and input is the same run.

use std::{env, error::Error, time::Duration};

use axum::{
    Router,
    extract::{Path, State},
    http::StatusCode,
    routing::{post, put},
};
use jointlambda::{
    Client, StartError, Workflow, client,
    runs::SignalError,
    server::{Settings, Workers},
};
use tokio::{
    net::TcpListener,
    signal::unix::{SignalKind, signal},
};

use super::{Mailing, Order, Reminder, Shop};

const SETTINGS: &str = r#"clouds.HOME.database = "$DATABASE_URL""#;

type Reply = (StatusCode, String);

/// Serves requests at `$SHOP_LISTEN` until SIGTERM.
pub(crate) async fn serve() -> Result<(), Box<dyn Error>> {
    let mut terminated = signal(SignalKind::terminate())?;
    let workers =
        Workers::start::<Shop>(Settings::toml(SETTINGS).wait_for_database(Duration::from_secs(60))).await?;
    let orders = client::<Order>(SETTINGS)?;
    let routes = Router::new()
        .route("/orders/{id}", put(order).with_state(orders.clone()))
        .route("/payments/{ticket}/{cents}", post(pay).with_state(orders))
        .route("/mailings/{id}/{customers}", put(mailing).with_state(client(SETTINGS)?))
        .route("/reminders/{id}/{after_s}", put(reminder).with_state(client(SETTINGS)?));
    let listener = TcpListener::bind(env::var("SHOP_LISTEN").as_deref().unwrap_or("127.0.0.1:8080")).await?;
    let stopped = async move { _ = terminated.recv().await };
    tokio::select! {
        served = axum::serve(listener, routes).with_graceful_shutdown(stopped) => served?,
        // A function has blocked its thread for a minute. Only a restart frees it.
        _ = workers.ended() => std::process::exit(1),
    }
    workers.stop().await;
    Ok(())
}

async fn order(State(client): State<Client<Order>>, Path(id): Path<u64>) -> Reply {
    start(&client, id, id).await
}

async fn mailing(State(client): State<Client<Mailing>>, Path((id, customers)): Path<(u64, u64)>) -> Reply {
    start(&client, id, (id, customers)).await
}

async fn reminder(State(client): State<Client<Reminder>>, Path((id, after_s)): Path<(u64, u64)>) -> Reply {
    start(&client, id, (id, after_s)).await
}

async fn start<W: Workflow>(client: &Client<W>, id: u64, input: W::Input) -> Reply {
    match client.start(&id.to_string(), input).await {
        Ok(run) => (StatusCode::OK, run.to_string()),
        Err(StartError::Fault(_)) => (StatusCode::SERVICE_UNAVAILABLE, "try again".to_owned()),
        Err(refused) => (StatusCode::CONFLICT, refused.to_string()),
    }
}

async fn pay(State(client): State<Client<Order>>, Path((ticket, cents)): Path<(String, u64)>) -> Reply {
    match async { client.signal(&ticket.parse()?, cents).await }.await {
        Ok(()) => (StatusCode::OK, "paid".to_owned()),
        Err(SignalError::Fault(_)) => (StatusCode::SERVICE_UNAVAILABLE, "try again".to_owned()),
        Err(refused) => (StatusCode::CONFLICT, refused.to_string()),
    }
}
