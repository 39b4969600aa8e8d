//! Measures the memory of sweeps over a wide map whose successor is lost once, and then runs for ten minutes.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use jointlambda::{Client, Embedded, Options};
use jointlambda_local::{LocalClouds, virtual_time};
use jointlambda_runtime::{
    Runtime,
    backend::{Backend, Row, StoreError},
    id::RowKey,
};
use jointlambda_testkit::{fault::Outages, layer::Layer};
use peak_alloc::PeakAlloc;

use self::wide::Wide;

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

const BRANCHES: u64 = 100_000;
const MINUTE: Duration = Duration::from_secs(60);

#[jointlambda::workflow_mod]
mod wide {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[workflow]
    pub(crate) async fn wide(n: u64) -> u64 {
        let all = fan_out(0..n, async |x| square(x).await).await;
        fold(all).await
    }

    #[function]
    async fn square(x: u64) -> u64 {
        x * x
    }

    #[function(timeout = "15m")]
    async fn fold(all: Vec<u64>) -> u64 {
        tokio::time::sleep(10 * super::MINUTE).await;
        all.len() as u64
    }
}

fn main() {
    let peak_mb = virtual_time(0, async {
        let mut config = Embedded::<Wide>::config();
        config.clouds[0].concurrency = usize::MAX;
        let (clouds, outages) =
            (LocalClouds::new(config).expect("the clouds open"), Arc::new(Outages::default()));
        let worker = Runtime::new::<Wide>(outages.around(clouds.backends_from(0)), Options::default());
        clouds.serve(0, Arc::new(worker));
        let copying: Vec<_> =
            clouds.backends_from(0).into_iter().map(|one| Copying.over_table(one)).collect();
        let sweeper = Runtime::new::<Wide>(copying, Options::default());
        let client = Client::<Wide>::new(clouds.backends_for_client(), Options::default());

        outages.lose_next("fold", 1);
        let run = client.start("key", BRANCHES).await.expect("the run starts");
        let mut peak_mb = 0_f32;
        while client.result_within(&run, MINUTE).await.expect("the run does not fail").is_none() {
            MEMORY.reset_peak_usage();
            let before_mb = MEMORY.current_usage_as_mb();
            sweeper.sweep_for(5 * MINUTE).await.expect("the table can be read");
            peak_mb = peak_mb.max(MEMORY.peak_usage_as_mb() - before_mb);
        }
        peak_mb
    });
    println!("the largest sweep over a map of {BRANCHES} held {peak_mb:.0} MB");
}

/// Copies each row that is read, as a network would. Otherwise the row would share its memory with the table.
struct Copying;

impl Layer for Copying {
    async fn read(&self, beneath: &Backend, keys: &[RowKey]) -> Result<Vec<Option<Row>>, StoreError> {
        let copy = |bytes: Bytes| Bytes::copy_from_slice(&bytes);
        let copied = |row: Row| Row {
            body: row.body.map(copy),
            slots: row.slots.into_iter().map(|(slot, bytes)| (slot, copy(bytes))).collect(),
            ..row
        };
        Ok(beneath.table.get_many(keys).await?.into_iter().map(|row| row.map(copied)).collect())
    }
}
