//! `chunks(n)`: one invocation carries several branches of a fan-out. Also tests what maps cost, with and
//! without chunks.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    time::Duration,
};

use jointlambda::{Embedded, EmbeddedError, RunError, Status, Workflow};
use jointlambda_local::virtual_time;
use tokio::time::Instant;

thread_local! {
    /// How often each branch began. Virtual time runs on one thread.
    static BEGUN: RefCell<BTreeMap<u64, u32>> = RefCell::default();
    /// Whether the third branch fails.
    static BROKEN: Cell<bool> = const { Cell::new(false) };
}

mod work {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Each call takes `seconds`.
        #[workflow]
        pub(crate) async fn several(n: u64, seconds: u64) -> u64 {
            let all = fan_out(0..n, async |x| work(x, seconds).await).chunks(4).await;
            all.iter().sum()
        }

        #[function(on = AWS)]
        async fn work(x: u64, seconds: u64) -> u64 {
            super::BEGUN.with_borrow_mut(|begun| *begun.entry(x).or_default() += 1);
            assert!(x != 2 || !super::BROKEN.get(), "the third is broken");
            tokio::time::sleep(std::time::Duration::from_secs(seconds)).await;
            x
        }
    }
}

#[test]
fn the_calls_of_an_invocation_run_side_by_side() {
    BEGUN.take();
    virtual_time(0, async {
        let clouds = Embedded::<work::Several>::in_memory();
        let began = Instant::now();
        assert_eq!(clouds.run("key", (8, 30)).await.unwrap(), 28);
        assert!(began.elapsed() < Duration::from_secs(32), "{:?}", began.elapsed());
        clouds.clouds().idle().await;
        assert_eq!(clouds.clouds().meter().total().unwrap().deliveries, 2);
    });
    assert!(BEGUN.take().into_iter().eq((0..8).map(|branch| (branch, 1))));
}

#[test]
fn a_call_that_fails_is_made_again_alone_and_no_other() {
    BEGUN.take();
    BROKEN.set(true);
    virtual_time(0, async {
        let clouds = Embedded::<work::Several>::in_memory();
        let failed = clouds.run("key", (8, 1)).await;
        assert!(matches!(failed, Err(EmbeddedError::Run(RunError::Failed(_)))), "{failed:?}");
        clouds.clouds().idle().await;
        // The third branch runs in the chunk, and then as often as its platform delivers the event. A sweep
        // may send it too.
        let begun = BEGUN.take();
        let are_so = begun.iter().all(|(branch, times)| if *branch == 2 { *times >= 4 } else { *times == 1 });
        assert!(are_so && begun.len() == 8, "{begun:?}");

        BROKEN.set(false);
        assert_eq!(clouds.redrive("key").await.unwrap(), 28);
        assert_eq!(BEGUN.take(), BTreeMap::from([(2, 1)]), "what had returned is not called again");
    });
}

#[test]
fn a_report_tells_of_each_call_and_a_cancelled_run_ends() {
    BEGUN.take();
    virtual_time(0, async {
        let clouds = Embedded::<work::Several>::in_memory();
        let client = clouds.client();
        let ended = client.start("one", (6, 1)).await.unwrap();
        assert_eq!(client.result(&ended).await.unwrap(), 15);
        let report = client.report(&ended).await.unwrap();
        let calls = report.instances.iter().filter(|one| one.node == "work").map(|one| one.path.clone());
        assert!(calls.eq((0..6).map(|branch| vec![branch])), "{report:?}");
        assert!(report.instances.iter().all(|one| one.state.is_done()), "{report:?}");

        let run = client.start("two", (6, 50)).await.unwrap();
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_eq!(client.cancel(&run).await.unwrap(), Status::Cancelled);
        clouds.clouds().idle().await;
        assert_eq!(client.status(&run).await.unwrap(), Status::Cancelled);
    });
    assert!(BEGUN.take().values().all(|times| *times == 2));
}

mod plain {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("us-east-1");

        #[workflow]
        pub(crate) async fn map(n: u64) -> u64 {
            let list = head(n).await;
            let squares = fan_out(list, async |x| square(x).await).await;
            fold(squares).await
        }

        #[function(on = AWS)]
        async fn head(n: u64) -> Vec<u64> { (0..n).collect() }

        #[function(on = AWS)]
        async fn square(x: u64) -> u64 { x * x % 100 }

        #[function(on = AWS)]
        async fn fold(all: Vec<u64>) -> u64 { all.iter().sum() }
    }
}

mod chunked {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("us-east-1");

        /// The same map, in chunks of eight.
        #[workflow]
        pub(crate) async fn map(n: u64) -> u64 {
            let list = head(n).await;
            let squares = fan_out(list, async |x| square(x).await).chunks(8).await;
            fold(squares).await
        }

        #[function(on = AWS)]
        async fn head(n: u64) -> Vec<u64> { (0..n).collect() }

        #[function(on = AWS)]
        async fn square(x: u64) -> u64 { x * x % 100 }

        #[function(on = AWS)]
        async fn fold(all: Vec<u64>) -> u64 { all.iter().sum() }
    }
}

/// The cost of a million runs in requests to tables and functions, in USD.
fn per_million<W: Workflow<Input = u64, Output = u64>>(n: u64) -> f64 {
    virtual_time(0, async {
        let clouds = Embedded::<W>::in_memory();
        let run = clouds.client().start("key", n).await.unwrap();
        clouds.clouds().idle().await;
        let bill = clouds.clouds().meter().cost();
        assert_eq!(clouds.client().result(&run).await.unwrap(), W::plain(n).await);
        let requests = ["invocations", "table writes", "table reads"];
        let items = bill.items.iter().filter(|item| requests.contains(&item.what));
        items.map(|item| item.usd).sum::<f64>() * 1e6
    })
}

#[test]
fn wide_maps_cost_a_write_unit_a_branch_and_chunks_a_part_of_that() {
    for (what, costs, most) in [
        ("32 branches", per_million::<plain::Map>(32), 34.20),
        ("128 branches", per_million::<plain::Map>(128), 130.0),
        ("32 branches in chunks of 8", per_million::<chunked::Map>(32), 7.60),
        ("128 branches in chunks of 8", per_million::<chunked::Map>(128), 30.0),
    ] {
        println!("a map of {what}: ${costs:.2} for a million runs");
        assert!(costs <= most, "a map of {what} costs ${costs:.2}, over ${most:.2}");
    }
}
