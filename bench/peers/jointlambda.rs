//! The loads on jointlambda: `peer plain|fused DATABASE`. The process has both the workers of a server and
//! its clients. With `fused`, a worker continues with the next call. With `plain`, each call is an event of
//! its own.

mod load;

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use jointlambda::{
    prelude::*,
    server::{Settings, Workers},
};

use load::Shape;

jointlambda::workflow! {
    const HERE: Cloud = Cloud::server("here");

    /// A chain of `size.0` steps, or `size.1` steps side by side.
    #[workflow]
    pub(crate) async fn peer(size: (u64, u64)) -> u64 {
        let (chain, map) = size;
        if map > 0 {
            let all = fan_out(0..map, async |x| add(x).await).await;
            return all.into_iter().sum::<u64>();
        }
        let mut x = 0;
        for _ in 0..chain {
            x = add(x).await;
        }
        x
    }

    #[function(on = HERE)]
    async fn add(x: u64) -> u64 {
        x + 1
    }
}

#[tokio::main]
async fn main() {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let [kind, database] = &arguments[..] else { panic!("usage: peer plain|fused DATABASE") };
    let settings = format!("fusion = {}\n[clouds.HERE]\ndatabase = {database:?}\n", kind == "fused");
    let workers = Workers::start::<Peer>(Settings::toml(&settings)).await.expect("the database is there");
    let client = Arc::new(jointlambda::client::<Peer>(&settings).expect("workers have read the same"));
    let number = Arc::new(AtomicU64::new(0));
    load::serve(move |shape, steps| {
        let (client, key) = (client.clone(), number.fetch_add(1, Ordering::Relaxed).to_string());
        let size = if shape == Shape::Chain { (steps, 0) } else { (0, steps) };
        async move { client.run(&key, size).await.expect("the run has a result") }
    })
    .await;
    workers.stop().await;
}
