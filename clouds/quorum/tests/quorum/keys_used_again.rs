//! The copies of a run that has expired or was purged never come back.

use jointlambda_local::virtual_time;
use jointlambda_runtime::{
    backend::{Created, IndexPart, Table},
    id::RowKey,
};
use tokio::time::sleep;

use crate::{HOUR, Stores, run};

const OUTAGES: [Option<usize>; 4] = [None, Some(0), Some(1), Some(2)];

fn three_outages() -> impl Iterator<Item = [Option<usize>; 3]> {
    (0..64).map(|number| [1, 4, 16].map(|digit| OUTAGES[number / digit % 4]))
}

async fn body(stores: &Stores, down: Option<usize>) -> Option<bytes::Bytes> {
    stores.without(down).get(&RowKey::run(&run())).await.unwrap()?.body
}

#[test]
fn a_second_run_outlives_all_copies_of_the_first() {
    for ([first, moved, second], is_purged) in three_outages().flat_map(|all| [(all, false), (all, true)]) {
        virtual_time(0, async {
            let (stores, key) = (Stores::initialised().await, RowKey::run(&run()));
            let started_at = stores.now();
            stores.without(first).create(&key, stores.start("secret")).await.unwrap();
            assert_eq!(body(&stores, moved).await.unwrap(), "secret");
            sleep(HOUR * if is_purged { 12 } else { 24 }).await;
            if is_purged {
                stores.without(None).purge(&run(), started_at).await.unwrap();
                let copies: Vec<_> = (1..9)
                    .map(|epoch| RowKey::from_stored(format!("{key}/q{epoch}")))
                    .chain([key.clone()])
                    .collect();
                for store in &stores.plain {
                    assert!(!format!("{:?}", store.table.get_many(&copies).await).contains("secret"));
                }
            }
            assert_eq!(stores.without(second).create(&key, stores.start("second")).await, Ok(Created::New));
            assert_eq!(body(&stores, first).await.unwrap(), "second");
            sleep(23 * HOUR).await;
            assert_eq!(stores.without(None).due(IndexPart::default(), u64::MAX, 9).await, Ok(vec![key]));
            for down in OUTAGES {
                assert_eq!(
                    body(&stores, down).await.unwrap(),
                    "second",
                    "{first:?} {moved:?} {second:?} {is_purged}"
                );
            }
        });
    }
}

#[test]
fn a_rejected_start_does_not_begin_when_the_run_has_expired() {
    for [first, again, later] in three_outages() {
        virtual_time(0, async {
            let (stores, key) = (Stores::initialised().await, RowKey::run(&run()));
            stores.without(first).create(&key, stores.start("run")).await.unwrap();
            sleep(12 * HOUR).await;
            assert_ne!(
                stores.without(again).create(&key, stores.start("again")).await.unwrap(),
                Created::New
            );
            sleep(13 * HOUR).await;
            assert_eq!(stores.without(later).due(IndexPart::default(), u64::MAX, 9).await, Ok(Vec::new()));
            assert_eq!(body(&stores, later).await, None, "{first:?} {again:?} {later:?}");
        });
    }
}
