//! A workflow on one database: its clients, and the workers of a test.

use std::time::Duration;

use jointlambda::{App, Client, RunId, Workflow};
use jointlambda_deploy::{CloudSettings, Names, on_database};
use jointlambda_runtime::{keys::Keys, runtime::Options};
use jointlambda_server::{Connected, Durability, Settings, Workers, backend};
use jointlambda_test_support::{eventually, in_time};

/// A time that no test lasts.
pub const NEVER: Duration = Duration::from_secs(24 * 3600);

/// The signing secret of the tests whose workflows make tickets.
pub const SECRET: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

/// The keys of [`SECRET`].
pub fn signing_keys() -> Keys {
    SECRET.parse().expect("it is a secret")
}

/// How a workflow is deployed on one database.
pub fn deployed<W: Workflow>(address: &str) -> (CloudSettings, Names) {
    let clouds = on_database(W::definition(), address).expect("it is an address");
    let names = Names::of_deployment(W::definition(), &clouds);
    (clouds[0].clone(), names)
}

/// A server as programs of a workflow use it.
pub fn connected<W: Workflow>(address: &str) -> Connected {
    let (settings, names) = deployed::<W>(address);
    Connected::with(&settings, names, 16).expect("it is an address")
}

/// A client of a workflow whose clouds are all one database.
pub fn client<W: Workflow>(address: &str) -> Client<W> {
    client_with(address, Keys::default())
}

/// The same, for workers with [`signing_settings`].
pub fn signing_client<W: Workflow>(address: &str) -> Client<W> {
    client_with(address, signing_keys())
}

fn client_with<W: Workflow>(address: &str, keys: Keys) -> Client<W> {
    let (settings, names) = deployed::<W>(address);
    let backend = backend(&settings, names).expect("it is an address");
    Client::new(vec![backend; W::definition().clouds.len()], Options::default().keys(keys))
}

/// Starts a run, as soon as the first worker has made the tables.
pub async fn start<W: Workflow>(client: &Client<W>, key: &str, input: W::Input) -> RunId
where
    W::Input: Clone,
{
    eventually("the run to start", async || client.start(key, input.clone()).await).await
}

/// Starts a run, and returns its result.
pub async fn run<W: Workflow>(client: &Client<W>, key: &str, input: W::Input) -> W::Output
where
    W::Input: Clone,
{
    in_time(client.result(&start(client, key, input).await)).await.expect("it returns")
}

/// Starts workers in this process.
pub async fn serve<A: App>(settings: Settings) -> Workers {
    Workers::start::<A>(settings).await.expect("they start")
}

/// Makes the tables and registers the functions, as workers do that have ended since.
pub async fn register<A: App>(address: &str) {
    serve::<A>(settings(address)).await.stop().await;
}

/// Workers that repair nothing: they do not sweep, and their leases do not expire.
pub fn without_repair(address: &str) -> Settings {
    settings(address).sweeps(NEVER, NEVER).lease(NEVER)
}

/// Workers of a test: what is lost is found soon, and the disk may forget.
pub fn settings(address: &str) -> Settings {
    of_tests(Settings::database(address))
}

/// The same with a secret, for a workflow that makes tickets.
pub fn signing_settings(address: &str) -> Settings {
    settings(address).keys(signing_keys())
}

/// The same for any settings.
pub fn of_tests(settings: Settings) -> Settings {
    settings
        .durability(Durability::Ignored)
        .sweeps(Duration::from_secs(1), Duration::from_secs(10))
        .memory_mb(1_000_000)
}
