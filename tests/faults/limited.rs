//! `at_most(n)`: fan-outs with at most `n` running branches, under any fault.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    time::Duration,
};

use jointlambda::{EmbeddedError, RunError, Status, Workflow, runs::InstanceState};
use jointlambda_local::virtual_time;
use jointlambda_testkit::fault::Schedule;
use jointlambda_trials::{
    search::{Search, from_fn},
    trial::{attempt, sound},
    unfused,
};
use tokio::time::Instant;

/// The running branches.
#[derive(Debug, Default)]
struct Watch {
    now: BTreeSet<u64>,
    ended: BTreeSet<u64>,
    /// The most branches that were running at a time.
    most: usize,
    /// How often a branch began, copies included.
    begun: usize,
}

thread_local! {
    /// Virtual time runs on one thread.
    static WATCH: RefCell<Watch> = RefCell::default();
    /// Whether a branch fails.
    static BROKEN: Cell<bool> = const { Cell::new(false) };
}

/// Records that a branch has begun. A late copy of a branch that has ended does not count.
fn begins(branch: u64) {
    WATCH.with_borrow_mut(|watch| {
        watch.begun += 1;
        if !watch.ended.contains(&branch) {
            watch.now.insert(branch);
        }
        watch.most = watch.most.max(watch.now.len());
    });
}

/// Records that the last function of a branch returns.
fn ends(branch: u64) {
    WATCH.with_borrow_mut(|watch| {
        watch.now.remove(&branch);
        watch.ended.insert(branch);
    });
}

mod numbered {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        /// The branches end on AWS, whose table numbers the arrivals.
        #[workflow]
        pub(crate) async fn numbered(n: u64) -> u64 {
            let all = fan_out(0..n, async |x| { let y = enter(x).await; leave(y).await }).at_most(2).await;
            all.iter().sum()
        }

        #[function(on = ALI)]
        async fn enter(x: u64) -> u64 {
            super::begins(x);
            x
        }

        #[function(on = AWS)]
        async fn leave(x: u64) -> u64 {
            tokio::time::sleep(std::time::Duration::from_secs(1 + x % 2)).await;
            super::ends(x);
            x
        }
    }
}

mod counted {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        /// The branches end on Alibaba Cloud, whose table only counts the arrivals.
        #[workflow]
        pub(crate) async fn counted(n: u64) -> u64 {
            let all = fan_out(0..n, async |x| { let y = enter(x).await; leave(y).await }).at_most(2).await;
            all.iter().sum()
        }

        #[function(on = AWS)]
        async fn enter(x: u64) -> u64 {
            super::begins(x);
            x
        }

        #[function(on = ALI)]
        async fn leave(x: u64) -> u64 {
            tokio::time::sleep(std::time::Duration::from_secs(1 + x % 2)).await;
            super::ends(x);
            x
        }
    }
}

/// Runs `W` with the input 5 and a limit of 2, under every single fault.
fn keeps_its_limit<W: Workflow<Input = u64, Output = u64>>() {
    let attempt = |schedule: &Schedule| {
        WATCH.take();
        let trial = attempt::<W>(&sound, &[5], &|_, output| *output == 10, schedule);
        let trial = trial.unwrap_or_else(|why| panic!("{schedule}: {why}"));
        assert!(trial.failures.is_empty(), "{schedule}: {:?}", trial.failures);
        let watch = WATCH.take();
        assert!(watch.most <= 2, "{schedule}: {} branches were under way at once", watch.most);
        trial
    };
    Search::new(from_fn(W::definition().name, &attempt)).singles().unsampled().run();
}

#[test]
fn no_more_are_under_way_whatever_is_lost() {
    keeps_its_limit::<numbered::Numbered>();
    keeps_its_limit::<counted::Counted>();
}

mod many {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Each branch takes `seconds`.
        #[workflow]
        pub(crate) async fn many(input: (u64, usize, u64)) -> u64 {
            let (n, at_once, seconds) = input;
            let all = fan_out(0..n, async |x| work(x, seconds).await).at_most(at_once).await;
            all.iter().sum()
        }

        #[function(on = AWS)]
        async fn work(x: u64, seconds: u64) -> u64 {
            super::begins(x);
            tokio::time::sleep(std::time::Duration::from_secs(seconds)).await;
            assert!(x != 3 || !super::BROKEN.get(), "the third is broken");
            super::ends(x);
            x
        }
    }
}

#[test]
fn a_thousand_branches_go_twenty_at_a_time_and_cost_no_further_writes() {
    let run = |at_once: usize| {
        WATCH.take();
        virtual_time(0, async {
            let clouds = unfused::in_memory::<many::Many>();
            let began = Instant::now();
            assert_eq!(clouds.run("key", (1000, at_once, 1)).await.unwrap(), 499_500);
            let seconds = began.elapsed().as_secs();
            clouds.clouds().idle().await;
            let usage = clouds.clouds().meter().total().unwrap();
            (seconds, usage.table_creates + usage.table_arrives)
        })
    };
    let (_, writes_without) = run(1000);
    let (seconds, writes) = run(20);
    let watch = WATCH.take();
    assert_eq!((watch.most, watch.begun), (20, 1000));
    assert!((50..=52).contains(&seconds), "{seconds} s");
    // The arguments of the later branches are stored in a few parts.
    assert!(writes <= writes_without + 64, "{writes} writes, and {writes_without} without a limit");
}

#[test]
fn a_sweep_starts_no_branch_before_its_turn_and_none_again() {
    // The fan-in has two rows. Sweeps come every half minute, for over an hour.
    WATCH.take();
    virtual_time(0, async {
        let clouds = unfused::in_memory::<many::Many>();
        assert_eq!(clouds.run("key", (150, 2, 50)).await.unwrap(), 11_175);
    });
    let watch = WATCH.take();
    assert_eq!((watch.most, watch.begun), (2, 150));
}

#[test]
fn a_cancelled_run_starts_no_further_branch() {
    WATCH.take();
    virtual_time(0, async {
        let clouds = unfused::in_memory::<many::Many>();
        let client = clouds.client();
        let run = client.start("key", (150, 2, 50)).await.unwrap();
        tokio::time::sleep(Duration::from_secs(120)).await;
        assert_eq!(client.cancel(&run).await.unwrap(), Status::Cancelled);
        tokio::time::sleep(Duration::from_secs(3600)).await;
        clouds.clouds().idle().await;
    });
    // Each branch takes 50 s, so three pairs of them began before the cancellation.
    assert_eq!(WATCH.take().begun, 6);
}

#[test]
fn a_failed_run_starts_no_further_branch_and_keeps_its_limit_when_it_is_redriven() {
    let n = 1000;
    WATCH.take();
    BROKEN.set(true);
    virtual_time(0, async {
        let clouds = unfused::in_memory::<many::Many>();
        let failed = clouds.run("key", (n, 2, 1)).await;
        assert!(matches!(failed, Err(EmbeddedError::Run(RunError::Failed(_)))), "{failed:?}");
        let before = WATCH.with_borrow(|watch| watch.begun);
        clouds.clouds().idle().await;
        let first = WATCH.take();
        assert!(first.most <= 2 && first.begun <= before + 1, "{} after {before}", first.begun);
        assert!(first.ended.len() < n as usize / 2, "{} had ended", first.ended.len());

        BROKEN.set(false);
        assert_eq!(clouds.redrive("key").await.unwrap(), 499_500);
        let second = WATCH.take();
        assert!(second.most == 2 && first.ended.is_disjoint(&second.ended), "{second:?}");
        assert_eq!(second.begun, n as usize - first.ended.len(), "what had returned is not called again");
    });
}

#[test]
fn a_report_tells_of_the_branches_that_were_started() {
    virtual_time(0, async {
        let clouds = unfused::in_memory::<many::Many>();
        let client = clouds.client();
        let run = client.start("key", (5, 2, 50)).await.unwrap();
        for (after_s, since_s, done) in [(10, 0, 0_u32), (50, 50, 2), (50, 100, 4)] {
            tokio::time::sleep(Duration::from_secs(after_s)).await;
            let report = client.report(&run).await.unwrap();
            let running = report.instances.iter().filter(|one| one.state == InstanceState::Running);
            let running: Vec<_> =
                running.map(|one| (one.path[0], (one.since - report.started_at) / 1000)).collect();
            let expected: Vec<_> = (done..(done + 2).min(5)).map(|branch| (branch, since_s)).collect();
            assert_eq!(running, expected);
            let waits = InstanceState::Waiting { arrived: done, of: 5, until: None };
            assert!(report.instances.iter().any(|one| one.state == waits), "{report:?}");
            assert_eq!(report.instances.len(), done as usize + expected.len() + 1);
        }
        assert_eq!(client.result(&run).await.unwrap(), 10);
    });
}

mod quiet {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Few branches call a function. The others end at once, or after a fan-out without branches.
        #[workflow(max_branches = 10000)]
        pub(crate) async fn quiet(input: (u64, bool)) -> u64 {
            let (n, inner) = input;
            let all = fan_out(0..n, async |x| {
                if x % 1000 == 1 {
                    same(x).await
                } else if inner {
                    let none = fan_out(0..0_u64, async |y| same(y).await).await;
                    x + none.len() as u64
                } else {
                    x
                }
            })
            .at_most(1)
            .await;
            all.iter().sum()
        }

        #[function(on = AWS)]
        async fn same(x: u64) -> u64 { x }
    }
}

#[test]
fn thousands_of_branches_may_end_without_a_call() {
    virtual_time(0, async {
        for (n, inner) in [(10_000, false), (3_000, true)] {
            let ended = unfused::in_memory::<quiet::Quiet>().run("key", (n, inner)).await;
            assert_eq!(ended.unwrap(), n * (n - 1) / 2);
        }
    });
}

mod gathered {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn gathered(n: u64) -> u64 {
            let all = fan_out(0..n, async |x| together(x).await).at_most(4).await;
            all.iter().sum()
        }

        #[function(on = AWS, batch(size = 4, wait = "2s"))]
        async fn together(items: Vec<u64>) -> Vec<u64> {
            super::begins(items.len() as u64);
            tokio::time::sleep(std::time::Duration::from_secs(3)).await;
            items
        }
    }
}

#[test]
fn branches_that_start_together_gather_in_batches() {
    WATCH.take();
    virtual_time(0, async {
        let ended = unfused::in_memory::<gathered::Gathered>().run("key", 16).await;
        assert_eq!(ended.unwrap(), 120);
    });
    let watch = WATCH.take();
    assert_eq!((watch.begun, watch.now), (4, BTreeSet::from([4])), "four batches of four");
}
