//! A workflow on one database: its clients, and the workers of a test.

use std::{
    net::{SocketAddr, TcpListener},
    ops::Range,
    sync::{
        LazyLock,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    time::Duration,
};

use jointlambda::{Client, RunId, Workflow};
use jointlambda_deploy::{CloudSettings, Names, on_database};
use jointlambda_runtime::runtime::Options;
use jointlambda_server::{Connected, Durability, Settings, backend};
use tokio::time::{sleep, timeout};

/// How long a run may take on a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(300);
/// After how long something is asked again.
pub const AGAIN: Duration = Duration::from_millis(100);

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
    let (settings, names) = deployed::<W>(address);
    let backend = backend(&settings, names).expect("it is an address");
    Client::new(vec![backend; W::definition().clouds.len()], Options::default())
}

/// Starts a run, as soon as the first worker has made the tables.
pub async fn start<W: Workflow>(client: &Client<W>, key: &str, input: W::Input) -> RunId
where
    W::Input: Clone,
{
    loop {
        match client.start(key, input.clone()).await {
            Ok(run) => return run,
            Err(_) => sleep(AGAIN).await,
        }
    }
}

/// Starts a run, and returns its result.
pub async fn run<W: Workflow>(client: &Client<W>, key: &str, input: W::Input) -> W::Output
where
    W::Input: Clone,
{
    let result = timeout(TIMEOUT, async { client.result(&start(client, key, input).await).await });
    result.await.expect("it ends").expect("it returns")
}

/// An address on loopback where nobody listens. The system does not assign its port, so no connection takes that
/// before a server has started, or while it is down.
pub fn free_address() -> SocketAddr {
    const PORTS: Range<u32> = 30_000..32_768;
    static NEXT: LazyLock<AtomicU32> = LazyLock::new(|| fastrand::u32(PORTS).into());
    let mut ports = PORTS.map(|_| PORTS.start + NEXT.fetch_add(1, Relaxed) % PORTS.len() as u32);
    let free = ports.find_map(|port| TcpListener::bind(("127.0.0.1", port as u16)).ok()?.local_addr().ok());
    free.expect("loopback has free ports")
}

/// Workers of a test: what is lost is found soon, and the disk may forget.
pub fn settings(address: &str) -> Settings {
    of_tests(Settings::database(address))
}

/// The same for any settings.
pub fn of_tests(settings: Settings) -> Settings {
    settings
        .durability(Durability::Ignored)
        .sweeps(Duration::from_secs(1), Duration::from_secs(10))
        .memory_mb(1_000_000)
}
