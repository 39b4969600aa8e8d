//! Serves the agent's page, with the HTTP API of its workflow on embedded clouds.

use std::{
    net::Ipv4Addr,
    path::PathBuf,
    time::{Duration, SystemTime},
};

use axum::{Router, response::Html, routing::get};
use chat::Chat;
use clap::Parser;
use jointlambda::{
    Config, Embedded, Keys, Options, Result, Storage,
    http::{Api, Scope, Verb},
};
use tokio::net::TcpListener;

/// The series of the one user. A real service would name it after the user who has logged in.
const GUEST: &str = "guest";

/// An agent that books a table.
#[derive(Parser)]
struct Flags {
    /// The port on 127.0.0.1; 0 takes any that is free
    #[arg(long, default_value_t = 8124)]
    port: u16,
    /// Keep conversations in this directory, so that they outlast this process
    #[arg(long, value_name = "DIR")]
    store: Option<PathBuf>,
}

#[tokio::main]
async fn main() -> Result<()> {
    let Flags { port, store } = Flags::parse();
    let config =
        Config { storage: store.map_or(Storage::Memory, Storage::Disk), ..Embedded::<Chat>::config() };
    let clouds = Embedded::<Chat>::new(config, Options::default())?;
    let client = clouds.client();
    // Embedded clouds keep their events in memory. Without this, a sweep would make the lost call again a minute later.
    if let Some(key) = client.series(GUEST).current().await? {
        client.resume(&client.run_id(&key)).await?;
    }

    let mut secret = [0; 32];
    getrandom::fill(&mut secret)?;
    let api = Api::of(client, Keys::secret_from(&secret).parse()?)?;
    let signer = api.clone();
    let page = async move || {
        let expires = SystemTime::now() + Duration::from_secs(24 * 3600);
        let scope = Scope::new(&["chat"], &[Verb::Start, Verb::Send, Verb::Result], expires).only_key(GUEST);
        Html(
            include_str!("../page.html").replace("%SERIES%", GUEST).replace("%TOKEN%", &signer.token(&scope)),
        )
    };
    let app = Router::new().route("/", get(page)).nest_service("/api", api.streaming());

    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
    println!("http://{}/", listener.local_addr()?);
    Ok(axum::serve(listener, app).await?)
}
