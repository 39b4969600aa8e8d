//! The contracts of one table and one object store, and what they cost.

use std::{mem, time::Duration};

use bytes::Bytes;
use futures_util::future::try_join_all;
use jointlambda_local::virtual_time;
use jointlambda_runtime::{
    backend::{Created, IndexPart, Table},
    id::{Digest, Incarnation, ObjectKey, RowKey, RunId},
};
use jointlambda_testkit::{
    conformance::run_on_quorum,
    fault::{Link, Operation},
};
use tokio::time::{Instant, sleep};

use crate::{Stores, key, run};

#[test]
fn keeps_the_contracts_with_any_store_down_or_silent() {
    let outages = (0..3).flat_map(|store| [(store, Link::Down), (store, Link::Silent)]);
    for (down, link) in outages.chain([(0, Link::Up)]) {
        virtual_time(0, async {
            let (stores, is_down) = (Stores::initialised().await, !matches!(link, Link::Up));
            println!("store {down}: {link:?}");
            let quorum = stores.process(move |store, _| if store == down { link.clone() } else { Link::Up });
            run_on_quorum(quorum.behind(&stores.plain).remove(0), "test", is_down, 1).await.assert_passed();
            assert_eq!(quorum.purge(&run(), 1).await.is_err(), is_down);
        });
    }
}

#[test]
fn a_request_goes_once_to_each_of_two_stores() {
    virtual_time(0, async {
        let stores = Stores::initialised().await;
        let quorum = stores.without(None);
        quorum.warm().await;
        let requests = || mem::take(&mut *stores.requests.lock().unwrap());
        requests();
        quorum.get(&key(0)).await.unwrap();
        quorum.create(&key(0), stores.row("outcome")).await.unwrap();
        quorum.arrive(&key(1), stores.arrival(0, 2, "branch")).await.unwrap();
        quorum.get_many(&[key(0), key(1), key(2)]).await.unwrap();
        let each = [Operation::Get, Operation::Create, Operation::Arrive, Operation::Get];
        assert_eq!(requests(), each.map(|operation| [(0, operation), (1, operation)]).concat());
    });
}

#[test]
fn a_process_waits_once_for_a_silent_store_and_uses_it_again_when_it_is_back() {
    virtual_time(0, async {
        let (stores, began) = (Stores::initialised().await, Instant::now());
        let quorum = stores.process(move |store, _| {
            if store == 0 && began.elapsed().as_secs() < 30 { Link::Silent } else { Link::Up }
        });
        for row in 0..60 {
            let asked = Instant::now();
            quorum.create(&key(row), stores.row("outcome")).await.unwrap();
            assert_eq!(asked.elapsed().as_secs(), u64::from(row == 0), "row {row}");
            sleep(Duration::from_secs(1)).await;
        }
        assert!(stores.plain[0].table.get(&key(59)).await.unwrap().is_some());
    });
}

#[test]
fn stores_that_are_all_slow_still_serve() {
    virtual_time(0, async {
        let stores = Stores::initialised().await;
        let quorum = stores.process(|_, _| Link::Slow(Duration::from_secs(3)));
        for row in 0..10 {
            quorum.create(&key(row), stores.row("outcome")).await.unwrap();
        }
    });
}

#[test]
fn nothing_is_decided_while_two_stores_are_down() {
    for up in 0..3 {
        virtual_time(0, async {
            let stores = Stores::initialised().await;
            let alone = stores.process(move |store, _| if store == up { Link::Up } else { Link::Down });
            let error = alone.create(&key(0), stores.row("one")).await.unwrap_err();
            assert!(error.is_transient() && error.to_string().matches("is down").count() == 2, "{error}");
            assert!(
                alone.get(&key(0)).await.is_err() && alone.due(IndexPart::default(), 0, 1).await.is_err()
            );
            assert_eq!(stores.without(up).create(&key(0), stores.row("other")).await, Ok(Created::New));
            assert_eq!(stores.without(None).get(&key(0)).await.unwrap().unwrap().body.unwrap(), "other");
        });
    }
}

#[test]
fn two_sides_of_a_partition_do_not_take_a_row_from_each_other_for_long() {
    virtual_time(0, async {
        let stores = Stores::initialised().await;
        let (sides, key) = ([stores.without(0), stores.without(1)], key(0));
        let all = (0..50).map(|slot| sides[slot as usize % 2].arrive(&key, stores.arrival(slot, 50, "")));
        assert!(try_join_all(all).await.unwrap().iter().any(|arrived| arrived.filled == 50));
        let writes = stores.requests.lock().unwrap().iter().filter(|(_, one)| *one != Operation::Get).count();
        assert!(writes < 600, "{writes}");
    });
}

#[test]
fn stale_entries_of_a_store_that_returns_hide_no_run() {
    virtual_time(0, async {
        let stores = Stores::initialised().await;
        let keys: Vec<_> =
            (0..20).map(|number| RowKey::run(&RunId::derive("quorum", &number.to_string()))).collect();
        for key in &keys[1..] {
            stores.without(None).create(key, stores.start("ended")).await.unwrap();
            stores.without(0).arrive(key, stores.arrival(0, 1, "end")).await.unwrap();
        }
        stores.without(None).create(&keys[0], stores.start("open")).await.unwrap();
        assert_eq!(stores.without(None).due(IndexPart::default(), u64::MAX, 2).await.unwrap(), keys[..1]);
        assert_eq!(stores.plain[0].table.due(IndexPart::default(), u64::MAX, 20).await.unwrap(), keys[..1]);
    });
}

#[test]
fn a_slow_object_also_goes_to_the_spare_and_is_not_cut_off() {
    for slow in [0..1, 0..3] {
        virtual_time(0, async {
            let (stores, bytes, began) = (Stores::initialised().await, Bytes::from("large"), Instant::now());
            let (key, all_are_slow) =
                (ObjectKey::new(&Incarnation::of(&run(), 1), &Digest::of(&bytes)), slow.len() > 1);
            let quorum = stores.process(move |store, operation| {
                if slow.contains(&store) && operation == Operation::Put {
                    Link::Slow(Duration::from_secs(40))
                } else {
                    Link::Up
                }
            });
            quorum.behind(&stores.plain)[0].objects.put(&key, bytes.clone()).await.unwrap();
            assert_eq!(began.elapsed().as_secs(), if all_are_slow { 40 } else { 1 });
            for down in 0..3 {
                assert_eq!(
                    stores.without(down).behind(&stores.plain)[0].objects.get(&key, 5).await,
                    Ok(Some(bytes.clone()))
                );
            }
        });
    }
}

/// The runtime leaves a read unfinished when its function is faster.
#[test]
fn a_request_that_is_no_longer_polled_blocks_no_other() {
    virtual_time(0, async {
        let stores = Stores::initialised().await;
        let (quorum, key) = (stores.without(None), key(0));
        let mut read = quorum.get(&key);
        assert!(futures_util::poll!(&mut read).is_pending());
        assert_eq!(
            tokio::time::timeout(crate::HOUR, quorum.create(&key, stores.row("outcome"))).await,
            Ok(Ok(Created::New))
        );
    });
}
