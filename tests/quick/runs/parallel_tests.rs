//! Tests that share a process do not disturb each other.

use std::{sync::Barrier, thread, time::Duration};

use jointlambda::{init, state};
use jointlambda_testing::{Conditions, run};

struct Model;

static LOADING: Barrier = Barrier::new(2);

#[init]
async fn model() -> jointlambda::Result<Model> {
    LOADING.wait();
    thread::sleep(Duration::from_millis(300));
    Ok(Model)
}

struct Pool;

#[init]
async fn pool() -> jointlambda::Result<Pool> {
    tokio::time::sleep(Duration::from_secs(24 * 60 * 60)).await;
    Ok(Pool)
}

#[jointlambda::workflow_mod]
mod shared {
    use jointlambda::prelude::*;

    use super::{Model, Pool, state};

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn predicts() -> bool {
        catch(predict()).within("10m").await.unwrap_or(false)
    }

    #[function]
    async fn predict() -> bool {
        state::<Model>().await.is_ok()
    }

    #[workflow]
    pub(crate) async fn queries() -> (bool, bool) {
        join!(query(), query())
    }

    #[function]
    async fn query() -> bool {
        state::<Pool>().await.is_ok()
    }
}

#[test]
fn no_time_is_skipped_while_another_test_creates_a_state() {
    thread::scope(|tests| {
        tests.spawn(|| assert!(run::<shared::Predicts>(()).unwrap()));
        LOADING.wait();
        tests.spawn(|| assert!(run::<shared::Predicts>(()).unwrap()));
        assert!(Conditions::default().plain::<shared::Predicts>(()));
    });
}

#[test]
fn time_is_skipped_while_the_same_test_creates_a_state() {
    assert_eq!(Conditions::default().plain::<shared::Queries>(()), (true, true));
}
