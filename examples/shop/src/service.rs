//! The routes of the shop. Each request may be repeated: the same key and input is the same run.

use std::{env, error::Error, time::Duration};

use axum::{
    Router,
    extract::{Path, State},
    http::StatusCode,
    routing::{post, put},
};
use jointlambda::{
    Client, RunId, StartError, client,
    runs::SignalError,
    server::{Settings, Workers},
};
use sqlx::PgPool;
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
    let pool = jointlambda::state::<PgPool>().await.map_err(|error| format!("{error:?}"))?;
    let mut routes = Router::new()
        .route("/orders/{id}", put(order).with_state((orders.clone(), pool)))
        .route("/payments/{ticket}/{cents}", post(pay).with_state(orders))
        .route("/mailings/{id}/{customers}", put(mailing).with_state(client(SETTINGS)?))
        .route("/reminders/{id}/{after_s}", put(reminder).with_state(client(SETTINGS)?));
    match jointlambda::http::api::<Shop>(SETTINGS) {
        Ok(api) => routes = routes.nest_service("/api", api),
        Err(why) => eprintln!("warning: /api is off: {why}"),
    }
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

/// No crash can leave an order without its run, or a run without its order.
async fn order(
    State((client, pool)): State<(Client<Order>, &PgPool)>,
    Path(id): Path<u32>,
) -> Result<Reply, Reply> {
    let mut tx = pool.begin().await.map_err(unavailable)?;
    sqlx::query("insert into orders values ($1) on conflict do nothing")
        .bind(i64::from(id))
        .execute(&mut *tx)
        .await
        .map_err(unavailable)?;
    let reply = started(client.start_in(&mut tx, &id.to_string(), id.into()).await);
    if reply.0.is_success() {
        tx.commit().await.map_err(unavailable)?;
    }
    Ok(reply)
}

async fn mailing(State(client): State<Client<Mailing>>, Path((id, customers)): Path<(u64, u64)>) -> Reply {
    started(client.start(&id.to_string(), (id, customers)).await)
}

async fn reminder(State(client): State<Client<Reminder>>, Path((id, after_s)): Path<(u64, u64)>) -> Reply {
    started(client.start(&id.to_string(), (id, after_s)).await)
}

fn started(run: Result<RunId, StartError>) -> Reply {
    match run {
        Ok(run) => (StatusCode::OK, run.to_string()),
        Err(
            error @ (StartError::Fault(_)
            | StartError::Transaction(_)
            | StartError::Retired { .. }
            | StartError::Unrecorded { .. }),
        ) => unavailable(error),
        Err(refused) => (StatusCode::CONFLICT, refused.to_string()),
    }
}

async fn pay(State(client): State<Client<Order>>, Path((ticket, cents)): Path<(String, u64)>) -> Reply {
    match async { client.signal(&ticket.parse()?, cents).await }.await {
        Ok(()) => (StatusCode::OK, "paid".to_owned()),
        Err(SignalError::Fault(fault)) => unavailable(fault),
        Err(refused) => (StatusCode::CONFLICT, refused.to_string()),
    }
}

fn unavailable(error: impl Error) -> Reply {
    eprintln!("error: {error}");
    (StatusCode::SERVICE_UNAVAILABLE, "try again".to_owned())
}
