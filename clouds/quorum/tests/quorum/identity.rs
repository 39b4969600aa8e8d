//! Stores that were never initialised, are the same, or have forgotten their rows.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU32, Ordering::Relaxed},
};

use jointlambda_local::virtual_time;
use jointlambda_quorum::{Init, InitError, Quorum};
use jointlambda_runtime::{
    backend::{StoreError, Table},
    id::RowKey,
};
use jointlambda_testkit::fault::Link;
use tokio::time::sleep;

use crate::{HOUR, Stores, key, run};

#[test]
fn nothing_is_written_before_init() {
    virtual_time(0, async {
        let stores = Stores::new();
        let (quorum, key) = (stores.without(None), RowKey::run(&run()));
        let refused = quorum.create(&key, stores.start("run")).await;
        assert!(
            matches!(&refused, Err(StoreError::Denied(why)) if why.contains("`quorum init`")),
            "{refused:?}"
        );
        assert_eq!(
            [quorum.init().await.unwrap(), quorum.init().await.unwrap()],
            [Init::Done, Init::AlreadyDone]
        );
        assert_eq!((quorum.get(&key).await, quorum.deployments().await), (Ok(None), Ok(Vec::new())));
    });
}

#[test]
fn init_can_be_repeated_after_a_failure_of_any_request() {
    let fails_at = |at| {
        virtual_time(0, async {
            let (stores, count) = (Stores::new(), Arc::new(AtomicU32::new(0)));
            let quorum = stores
                .process(move |_, _| if count.fetch_add(1, Relaxed) == at { Link::Down } else { Link::Up });
            let has_failed = quorum.init().await.is_err();
            stores.without(None).init().await.unwrap();
            assert!(stores.without(None).examine().await.iter().all(Result::is_ok));
            has_failed
        })
    };
    assert!((0..).take_while(|at| fails_at(*at)).count() > 6);
}

#[test]
fn init_refuses_one_store_twice_and_a_store_with_runs() {
    virtual_time(0, async {
        let stores = Stores::new();
        let twice = Quorum::new("twice", [0, 1, 0].map(|store| stores.plain[store].clone()), None);
        assert!(matches!(twice.init().await, Err(InitError::Same(..))));
        stores.plain[1].table.create(&RowKey::run(&run()), stores.start("plain")).await.unwrap();
        assert!(matches!(stores.without(None).init().await, Err(InitError::NotEmpty(name)) if &*name == "Q"));
    });
}

#[test]
fn a_store_that_comes_back_empty_counts_as_down() {
    for lost in 0..2 {
        virtual_time(0, async {
            let stores = Stores::initialised().await;
            let (is_wiped, empty) = (Arc::new(AtomicBool::new(false)), stores.plain[3].clone());
            let wiped = is_wiped.clone();
            let quorum = stores.process(move |store, _| {
                if store == lost && wiped.load(Relaxed) { Link::To(empty.clone()) } else { Link::Up }
            });
            quorum.arrive(&key(0), stores.arrival(0, 2, "first")).await.unwrap();
            is_wiped.store(true, Relaxed);
            sleep(HOUR / 60).await;
            assert_eq!(quorum.arrive(&key(0), stores.arrival(1, 2, "last")).await.unwrap().filled, 2);
            assert_eq!(quorum.examine().await.iter().position(Result::is_err), Some(lost));
            assert!(matches!(quorum.init().await, Err(InitError::Forgot(_))));
            assert!(quorum.purge(&run(), 1).await.is_err());
            let rest = Quorum::new(
                "test",
                [0, 1, 2].map(|store| stores.plain[if store == lost { 3 } else { store }].clone()),
                Some(lost),
            );
            assert_eq!(rest.purge(&run(), 1).await, Ok(()));
        });
    }
}
