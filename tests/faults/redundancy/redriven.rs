//! Failed runs with a `first_ok`, which are redriven.

use std::sync::atomic::Ordering::SeqCst;

use jointlambda::{EmbeddedError, RunError};
use jointlambda_local::virtual_time;
use jointlambda_trials::unfused;

/// A function that always fails while a switch is on.
mod switched {
    use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

    use jointlambda::prelude::*;

    pub(crate) static OFF: AtomicBool = AtomicBool::new(false);
    pub(crate) static ASKED: AtomicU64 = AtomicU64::new(0);

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("us-east-1");

        #[workflow]
        pub(crate) async fn switched(wanted: usize) -> Result<Vec<u64>> {
            let picked = first_ok(wanted, [1, 2, 3], async |x| {
                let y = ask(x).await?;
                maybe(y).await
            })
            .await?;
            last(picked).await
        }

        #[function(on = AWS)]
        async fn ask(x: u64) -> Result<u64> {
            ASKED.fetch_add(1, SeqCst);
            if x == 3 { Err(Error::new("three")) } else { Ok(x) }
        }

        #[function(on = AWS)]
        async fn maybe(x: u64) -> Result<u64> {
            assert!(x == 1 || OFF.load(SeqCst), "not now");
            Ok(10 * x)
        }

        #[function(on = AWS)]
        async fn last(picked: Vec<u64>) -> Result<Vec<u64>> {
            assert!(OFF.load(SeqCst), "not now");
            Ok(picked)
        }
    }
}

#[test]
fn a_failed_run_is_redriven_from_what_was_decided() {
    virtual_time(0, async {
        for (wanted, redriven) in [(1, Ok(vec![10])), (2, Err("three"))] {
            switched::OFF.store(false, SeqCst);
            switched::ASKED.store(0, SeqCst);
            let clouds = unfused::in_memory::<switched::Switched>();
            let result = clouds.run("key", wanted).await;
            let run = clouds.client().run_id("key");
            if wanted == 2 {
                // One branch is `Ok`, one is an `Err`, and one fails. The outcome is the `Err`, not the
                // failure.
                let error = result.unwrap().unwrap_err();
                assert_eq!(error.to_string(), redriven.unwrap_err());
                continue;
            }
            assert!(matches!(result, Err(EmbeddedError::Run(RunError::Failed(_)))), "{result:?}");
            clouds.clouds().idle().await;
            switched::OFF.store(true, SeqCst);
            let again = clouds.client().redrive(&run).await.unwrap();
            assert_eq!(clouds.client().result(&again).await.unwrap().unwrap(), redriven.unwrap());
            clouds.clouds().idle().await;
            // The picked branches do not run again.
            assert_eq!(switched::ASKED.load(SeqCst), 3);
        }
    });
}

/// The run needs two of three branches. One is `Ok`, and two fail until the switch is turned off.
mod undecided {
    use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

    use jointlambda::prelude::*;

    pub(crate) static OFF: AtomicBool = AtomicBool::new(false);
    pub(crate) static ASKED: AtomicU64 = AtomicU64::new(0);

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("us-east-1");

        #[workflow]
        pub(crate) async fn undecided(list: Vec<u64>) -> Result<Vec<u64>> {
            let picked = first_ok(2, list, async |x| ask(x).await).await?;
            last(picked).await
        }

        #[function(on = AWS)]
        async fn ask(x: u64) -> Result<u64> {
            ASKED.fetch_add(1, SeqCst);
            assert!(x == 1 || OFF.load(SeqCst), "not now");
            Ok(10 * x)
        }

        #[function(on = AWS)]
        async fn last(picked: Vec<u64>) -> Result<Vec<u64>> {
            Ok(picked)
        }
    }
}

#[test]
fn a_redriven_fan_in_keeps_the_branches_that_were_ok() {
    virtual_time(0, async {
        let clouds = unfused::in_memory::<undecided::Undecided>();
        let result = clouds.run("key", vec![1, 2, 3]).await;
        assert!(matches!(result, Err(EmbeddedError::Run(RunError::Failed(_)))), "{result:?}");
        clouds.clouds().idle().await;
        // Three deliveries for each of two branches, and one for the branch that was `Ok`.
        assert_eq!(undecided::ASKED.load(SeqCst), 7);
        undecided::OFF.store(true, SeqCst);
        let run = clouds.client().run_id("key");
        let again = clouds.client().redrive(&run).await.unwrap();
        let picked = clouds.client().result(&again).await.unwrap().unwrap();
        assert!(picked == [10, 20] || picked == [10, 30], "{picked:?}");
        clouds.clouds().idle().await;
        assert_eq!(undecided::ASKED.load(SeqCst), 9);
    });
}
