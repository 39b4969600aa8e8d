//! Contexts, cleanups and interruptions.

use jointlambda_trials::lifecycle::{Long, Trip, interrupts, undoes};

use crate::{prelude::*, shards::schemas};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_database_and_shards_keep_the_contract_without_a_sweep() {
    let servers = [(); 2].map(|()| Postgres::shared());
    for address in [servers[0].address(), schemas(&servers[1], "abc")] {
        let workers =
            (serve::<Trip>(without_repair(&address)).await, serve::<Long>(without_repair(&address)).await);
        undoes(&client(&address), async || {}).await;
        interrupts(&client(&address)).await;
        tokio::join!(workers.0.stop(), workers.1.stop());
    }
}
