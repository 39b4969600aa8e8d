//! A program that was written against 930fd55. That release ran `store` to write `store.zip`.

use std::{
    collections::HashMap,
    net::IpAddr,
    path::Path,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use jointlambda::{
    InstanceReport, InstanceState, Options, RedriveError, RunList, RunReport, RunSummary, Which,
    backend::local::{Config, Storage, virtual_time},
    client::Status,
    embedded::{Embedded, EmbeddedError},
    plain::{fan_out, first_ok, try_fan_out},
    prelude::{Cloud, Deserialize, Error, Result, Serialize},
};

static IS_MENDED: AtomicBool = AtomicBool::new(false);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Order {
    way: String,
    bytes: Vec<u8>,
    prices: HashMap<String, Option<f64>>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Receipt {
    order: Order,
    text: String,
    numbers: Vec<u32>,
    host: IpAddr,
    seal: Seal,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Seal;

pub(crate) fn order(way: &str) -> Order {
    let prices = (0..5).map(|n| (n.to_string(), (n > 0).then_some(f64::from(n) / 2.0))).collect();
    Order { way: way.to_owned(), bytes: vec![0, 127, 255], prices }
}

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    #[workflow]
    pub(crate) async fn shop(order: Order) -> Result<Receipt> {
        let mut numbers = fan_out(vec![1, 2], async |n| double(n).await).await;
        numbers.extend(try_fan_out::<_, _, u32, Error>(vec![3, 4], async |n| check(n).await).await?);
        numbers.extend(first_ok(1, vec![5], async |n| check(n).await).await?);
        let (a, b) = jointlambda::join!(double(6), double(7));
        let (c, d) = jointlambda::try_join!(check(8), check(9))?;
        let e = jointlambda::race!(check(10), check(10))?;
        numbers.extend([a, b, c, d, e]);
        pack(order, numbers).await
    }

    #[function(on = ALI)]
    async fn double(n: u32) -> u32 { 2 * n }

    #[function(on = AWS)]
    async fn check(n: u32) -> Result<u32> { Ok(n) }

    #[function(on = ALI)]
    async fn pack(order: Order, numbers: Vec<u32>) -> Result<Receipt> {
        let length = match order.way.as_str() {
            "err" => return Err(Error::new("sold out").context("failed to pack")),
            "failed" => panic!("the box broke"),
            "redriven" if !IS_MENDED.load(Ordering::Relaxed) => panic!("the tape ran out"),
            "open" | "cancelled" => std::future::pending().await,
            "medium" => 20_000,
            "large" => 500_000,
            _ => 3,
        };
        Ok(Receipt { order, text: "x".repeat(length), numbers, host: [127, 0, 0, 1].into(), seal: Seal })
    }
}

/// The clouds, on a clock that starts on the same day each time.
pub(crate) fn config(directory: &Path) -> Config {
    let storage = Storage::Disk(directory.to_owned());
    Config { storage, epoch_ms: Some(1_800_000_000_000), ..Embedded::<Shop>::config() }
}

/// Makes a run for each way, with the way as its key.
pub(crate) fn store(directory: &Path) {
    let config = config(directory);
    virtual_time(1, async {
        let clouds = Embedded::<Shop>::new(config, Options::default()).unwrap();
        let client = clouds.client();
        for way in ["ok", "err", "medium", "large", "failed", "redriven"] {
            let ended: Result<_, EmbeddedError> = clouds.run(way, order(way)).await;
            assert_eq!(ended.is_err(), matches!(way, "failed" | "redriven"));
        }
        IS_MENDED.store(true, Ordering::Relaxed);
        clouds.redrive("redriven").await.unwrap().unwrap();
        assert!(matches!(client.redrive(&client.run_id("ok")).await, Err(RedriveError::NotFailed(_))));

        let cancelled = client.start("cancelled", order("cancelled")).await.unwrap();
        let open = client.start("open", order("open")).await.unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(client.cancel(&cancelled).await.unwrap(), Status::Cancelled);
        let list: RunList = client.list(Which::Open, 10).await.unwrap();
        assert_eq!(list.runs.iter().map(|run: &RunSummary| &*run.key).collect::<Vec<_>>(), ["open"]);
        let report: RunReport = client.report(&open).await.unwrap();
        let is_committed = |one: &InstanceReport| matches!(one.state, InstanceState::Committed { .. });
        assert!(report.instances.iter().any(is_committed) && !report.instances.iter().all(is_committed));
    });
}
