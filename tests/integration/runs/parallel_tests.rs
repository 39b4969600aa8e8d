//! Tests that share a process do not disturb each other.

use std::{
    sync::{
        Barrier,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    thread,
    time::Duration,
};

use jointlambda::{init, state};
use jointlambda_test_support::eventually_blocking;
use jointlambda_testing::{Conditions, run};

struct Model;

static LOADING: Barrier = Barrier::new(2);
/// How many calls have asked for the model.
static ASKED: AtomicUsize = AtomicUsize::new(0);

#[init]
async fn model() -> jointlambda::Result<Model> {
    LOADING.wait();
    eventually_blocking("all tests to ask for the model", || ASKED.load(SeqCst) >= 3);
    // Nothing shows that a test does not skip its time. This gives the others the chance to, and no length fails them.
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

    use super::{ASKED, Model, Pool, SeqCst, state};

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn predicts() -> bool {
        catch(predict()).within("10m").await.unwrap_or(false)
    }

    #[function]
    async fn predict() -> bool {
        ASKED.fetch_add(1, SeqCst);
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
