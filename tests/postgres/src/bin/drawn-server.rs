//! Workers of `drawn` that find lost calls soon. The arguments are the settings, the cloud, and where to serve metrics.

use std::time::Duration;

use jointlambda::server::{Settings, StartError, Workers};
use jointlambda_postgres_tests::workflows::drawn::Drawn;

#[tokio::main]
async fn main() -> Result<(), StartError> {
    let [settings, cloud, metrics] =
        [1, 2, 3].map(|at| std::env::args().nth(at).expect("there are three arguments"));
    let settings = Settings::toml(settings).cloud(cloud).metrics(metrics.parse().expect("it is an address"));
    let soon = Duration::from_secs(5);
    Workers::start::<Drawn>(settings.sweeps(soon / 5, soon).lease(soon)).await?.ended().await;
    Ok(())
}
