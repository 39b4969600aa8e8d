//! Tests what a function can learn about its current call, and values that a process creates once.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use jointlambda::{EmbeddedError, RunError, Status, call, prelude::*};
use jointlambda_local::virtual_time;
use jointlambda_trials::{
    plain::Plain,
    search::{Search, Share},
    unfused,
};

thread_local! {
    /// The charges at a payment provider, by their idempotency key.
    static CHARGES: RefCell<BTreeMap<String, u64>> = const { RefCell::new(BTreeMap::new()) };
    /// Whether functions panic after the charge.
    static BROKEN: Cell<bool> = const { Cell::new(false) };
    /// What functions have learnt about their calls.
    static LEARNT: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Charges a card. If the provider knows the key, it returns the earlier charge.
fn charge(key: &str, cents: u64) -> u64 {
    CHARGES.with_borrow_mut(|charges| *charges.entry(key.to_owned()).or_insert(cents))
}

mod shop {
    use super::{BROKEN, charge};
    use jointlambda::{call, prelude::*};

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        /// Sells several things, each with its own payment.
        #[workflow]
        pub(crate) async fn shop(prices: Vec<u64>) -> u64 {
            let paid = fan_out(prices, async |price| pay(price).await).await;
            pay(paid.into_iter().sum()).await
        }

        #[function(on = ALI, failover = [AWS], retry(attempts = 2, backoff = "1s"))]
        async fn pay(price: u64) -> u64 {
            let paid = charge(call().id(), price);
            assert!(!BROKEN.get(), "after it has paid");
            paid
        }
    }
}

#[test]
fn a_payment_is_made_once_under_every_single_fault() {
    CHARGES.take();
    Search::new(Plain::of::<shop::Shop>(vec![5, 7])).some_singles(Share::ByLength).run();
    let charges = CHARGES.take();
    // The direct call and all runs under faults. The latter all have the same key.
    assert_eq!(charges.len(), 2 * 3, "{charges:?}");
    assert_eq!(charges.values().sum::<u64>(), 2 * (5 + 7 + 12));
}

#[test]
fn a_payment_is_made_once_when_the_run_is_redriven() {
    CHARGES.take();
    virtual_time(0, async {
        BROKEN.set(true);
        let clouds = unfused::in_memory::<shop::Shop>();
        let failed = clouds.run("key", vec![5, 7]).await;
        assert!(matches!(failed, Err(EmbeddedError::Run(RunError::Failed(_)))), "{failed:?}");
        clouds.clouds().idle().await;
        assert_eq!(CHARGES.with_borrow(BTreeMap::len), 2);
        BROKEN.set(false);
        assert_eq!(clouds.redrive("key").await.unwrap(), 12);
        assert_eq!(clouds.client().status(&clouds.client().run_id("key")).await.unwrap(), Status::Returned);
    });
    let charges: Vec<_> = CHARGES.take().into_values().collect();
    assert_eq!((charges.len(), charges.iter().sum::<u64>()), (3, 24), "{charges:?}");
}

mod curious {
    use super::{LEARNT, learn};
    use jointlambda::{call, prelude::*};

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn curious(x: u64) -> Result<u64> {
            let y = asks(x).await?;
            let (one, other) = join!(gathers(y), gathers(y + 1));
            waits(one + other).await
        }

        #[function(timeout = "30s", retry(attempts = 2, backoff = "1s", per_attempt = "10s"))]
        async fn asks(x: u64) -> Result<u64> {
            let call = call();
            learn(format!("{} for {} s, {}", call.attempt(), call.remaining().as_secs(), call.run_key().await?));
            if call.attempt() == 1 { Err(Error::new("again")) } else { Ok(x) }
        }

        #[function(batch(size = 2, wait = "1s"))]
        async fn gathers(all: Vec<u64>) -> Vec<u64> {
            learn(format!("{} members, {} ids", all.len(), call().ids().len()));
            all
        }

        #[function(timeout = "600s")]
        async fn waits(x: u64) -> Result<u64> {
            call().unwanted().await;
            learn("nobody waits".to_owned());
            let _ = LEARNT.with_borrow(Vec::len);
            Ok(x)
        }
    }
}

fn learn(what: String) {
    LEARNT.with_borrow_mut(|learnt| learnt.push(what));
}

#[test]
fn a_function_learns_of_its_call() {
    LEARNT.take();
    virtual_time(0, async {
        let clouds = unfused::in_memory::<curious::Curious>();
        let run = clouds.client().start("my key", 1).await.unwrap();
        tokio::time::sleep(Duration::from_secs(20)).await;
        assert_eq!(clouds.client().cancel(&run).await.unwrap(), Status::Cancelled);
        clouds.clouds().idle().await;
    });
    let expected = ["1 for 10 s, my key", "2 for 10 s, my key", "2 members, 2 ids", "nobody waits"];
    let near: Vec<_> = LEARNT.take().iter().map(|learnt| learnt.replace("for 9 s", "for 10 s")).collect();
    assert_eq!(near, expected);
}

#[test]
fn a_plain_run_has_calls_of_its_own() {
    let ids: BTreeSet<_> = (0..3).map(|_| call().id().to_owned()).collect();
    assert_eq!((ids.len(), call().attempt(), call().remaining()), (3, 1, Duration::MAX));
    assert!(virtual_time(0, async { call().run_key().await }).is_err());
}

/// A connection that fails at first.
struct Connection(usize);

thread_local! {
    static TRIED: Cell<usize> = const { Cell::new(0) };
}

#[init]
async fn connection() -> Result<Connection> {
    TRIED.set(TRIED.get() + 1);
    match TRIED.get() {
        1 => Err(Error::new("it is refused")),
        2 => panic!("there is no address"),
        // Longer than a platform tries.
        3..=8 => std::future::pending().await,
        tried => Ok(Connection(tried)),
    }
}

mod connected {
    use super::Connection;
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn connected(x: u64) -> Result<Vec<usize>> {
            try_fan_out(0..x, async |_| asked().await).await
        }

        #[function]
        async fn asked() -> Result<usize> {
            let Connection(tried) = jointlambda::state::<Connection>().await?;
            Ok(*tried)
        }
    }
}

#[test]
fn a_value_is_made_once_and_its_failure_is_no_outcome() {
    let ended = virtual_time(0, async { unfused::in_memory::<connected::Connected>().run("key", 5).await });
    assert_eq!(ended.unwrap(), Ok(vec![9; 5]));
    assert_eq!(TRIED.get(), 9);
}
