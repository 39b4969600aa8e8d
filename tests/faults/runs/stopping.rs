//! Cancellations, redrives, reports and purges reach children.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    time::Duration,
};

use jointlambda::{
    Client, Options, RunId, Status,
    runs::{PurgeError, RedriveError, RunReport},
};
use jointlambda_local::virtual_time;
use jointlambda_testing::harness::Harness;
use jointlambda_testkit::fault::{Operation, Schedule};
use jointlambda_trials::{
    deployments::deploy,
    releases::settle,
    search::{Fault, Search, from_fn},
    trial::Trial,
};

use self::workflows::{Leaf, Root};

thread_local! {
    static IS_FIXED: Cell<bool> = const { Cell::new(false) };
    /// The ids of the calls that did their work.
    static DONE: RefCell<BTreeSet<String>> = const { RefCell::new(BTreeSet::new()) };
}

#[jointlambda::workflow_mod]
mod workflows {
    use jointlambda::{call, child, prelude::*, select};

    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[workflow(child)]
    pub(crate) async fn root(kinds: String) -> Result<usize> {
        Ok(try_fan_out(kinds.chars(), async |kind| child::<Leaf>(kind).await).at_most(2).await?.len())
    }

    /// A capital is done by a child.
    #[workflow(child)]
    pub(crate) async fn leaf(kind: char) -> Result<()> {
        match kind {
            'A'..='Z' => return child::<Leaf>(kind.to_ascii_lowercase()).await,
            's' => sleep("4h").await,
            'l' => {
                work('e').await?;
                sleep("4h").await;
            }
            'c' => return catch(child::<Root>("ps".to_owned())).await.map_or(Ok(()), |all| all.map(drop)),
            'r' => {
                return race!(async { join!(child::<Leaf>('s'), work('p')).0 }, async {
                    sleep("1h").await;
                    Ok(())
                });
            }
            'd' => select! {
                () = sleep("0s") => {}
                () = child::<Leaf>('x').detach("never") => {}
            },
            't' => select! {
                _ = child::<Leaf>('s') => {}
                () = sleep("1h") => return Err(Error::new("too slow")),
            },
            'o' => return Err(Error::new("its own")),
            _ => {}
        }
        work(kind).await
    }

    #[function]
    async fn work(kind: char) -> Result<()> {
        match kind {
            'p' if !super::IS_FIXED.get() => panic!("broken"),
            'e' if !super::IS_FIXED.get() => return Err(Error::new("refused")),
            _ => super::DONE.with_borrow_mut(|done| done.insert(call().id().to_owned())),
        };
        Ok(())
    }
}

/// Runs a scenario without a fault, and with each single one of the sample.
fn under_every_fault(kinds: &str, scenario: impl AsyncFn(&Harness<Root>, RunId)) {
    let attempt = |schedule: &Schedule| {
        IS_FIXED.set(false);
        DONE.take();
        virtual_time(0, async {
            let harness = deploy::<Root>(schedule);
            scenario(&harness, harness.start("k", &kinds.to_owned()).await.unwrap()).await;
            harness.drain_events().await;
            harness.check().unwrap();
            Trial::so_far(&harness.faults)
        })
    };
    // A crash or a pause at a read is one between two writes.
    let is_write = |_: &Trial, fault: Fault| !matches!(fault.operation, Operation::Get | Operation::Due);
    Search::new(from_fn(kinds, &attempt)).only(is_write).singles().run();
}

/// Repeats a request once, if its client crashes or its store fails.
async fn insist<T, E: std::fmt::Debug>(
    harness: &Harness<Root>,
    request: impl AsyncFn(&Client<Root>) -> Result<T, E>,
) {
    if !matches!(harness.faults.client(request(&harness.stopper)).await, Some(Ok(_))) {
        request(&harness.observer).await.unwrap();
    }
}

/// Redrives the run, and expects that each of its `leaves` has done its work under one id.
async fn redrive(harness: &Harness<Root>, run: &RunId, leaves: usize) {
    IS_FIXED.set(true);
    insist(harness, async |client| match client.redrive(run).await {
        Err(RedriveError::NotFailed(Status::Returned)) => Ok(()),
        redriven => redriven.map(drop),
    })
    .await;
    assert_eq!(harness.end_of(run).await.unwrap().unwrap(), Ok(leaves));
    assert_eq!(DONE.with_borrow(BTreeSet::len), leaves);
}

fn statuses(report: &RunReport) -> Vec<Status> {
    [report.status.clone()]
        .into_iter()
        .chain(report.children.iter().flat_map(|child| statuses(&child.run)))
        .collect()
}

#[test]
fn a_cancellation_stops_the_tree_and_a_redrive_continues_it() {
    under_every_fault("Sss", async |harness, run| {
        settle().await;
        insist(harness, async |client| client.cancel(&run).await).await;
        harness.drain_events().await;
        let all = statuses(&harness.observer.report(&run).await.unwrap());
        assert!(all.len() >= 3 && all.iter().all(|status| *status == Status::Cancelled), "{all:?}");
        redrive(harness, &run, 3).await;
    });
}

#[test]
fn a_redrive_repeats_the_children_that_failed_and_keeps_the_others() {
    for kinds in ["Ps", "xE"] {
        under_every_fault(kinds, async |harness, run| {
            assert!(!matches!(harness.end_of(&run).await.unwrap(), Ok(Ok(_))));
            redrive(harness, &run, 2).await;
        });
    }
}

#[tokio::test(start_paused = true)]
async fn a_child_may_end_while_its_parent_has_failed() {
    let harness = deploy::<Root>(&Schedule::default());
    let run = harness.start("k", &"psp".to_owned()).await.unwrap();
    for _ in 0..2 {
        harness.ends_of_all().await;
        assert_eq!(DONE.with_borrow(BTreeSet::len), 1);
        harness.observer.redrive(&run).await.unwrap();
    }
    harness.ends_of_all().await;
    redrive(&harness, &run, 3).await;
}

#[tokio::test(start_paused = true)]
async fn a_child_is_redriven_and_purged_only_through_its_parent() {
    let harness = deploy::<Root>(&Schedule::default());
    let (roots, leaves) =
        (&harness.observer, Client::<Leaf>::new(harness.clouds.backends_for_client(), Options::default()));
    let run = harness.start("k", &"Sx".to_owned()).await.unwrap();
    settle().await;
    let report = roots.report(&run).await.unwrap();
    assert_eq!(statuses(&report), [Status::Running, Status::Running, Status::Running, Status::Returned]);
    let child = leaves.run_id(&report.children[0].run.key);
    leaves.cancel(&child).await.unwrap();
    assert!(harness.end_of(&run).await.unwrap().unwrap_err().to_string().contains("was cancelled"));
    assert!(matches!(leaves.redrive(&child).await, Err(RedriveError::IsChild(parent)) if parent.key == "k"));
    redrive(&harness, &run, 2).await;

    tokio::time::sleep(Duration::from_hours(25)).await;
    assert!(matches!(leaves.purge(&child).await, Err(PurgeError::IsChild(_))));
    roots.purge(&run).await.unwrap();
    assert_eq!(harness.holdings().unwrap().rows, 0);
}

#[tokio::test(start_paused = true)]
async fn an_err_of_a_childs_own_code_is_not_redriven() {
    let harness = deploy::<Root>(&Schedule::default());
    let run = harness.start("k", &"xOt".to_owned()).await.unwrap();
    harness.ends_of_all().await;
    assert!(matches!(harness.observer.redrive(&run).await, Err(RedriveError::OwnErr)));
}

#[tokio::test(start_paused = true)]
async fn a_wide_tree_is_one_trace() {
    let harness = deploy::<Root>(&Schedule::default());
    let run = harness.start("k", &"X".repeat(300)).await.unwrap();
    settle().await;
    let tree = harness.observer.traced_tree(&run).await.unwrap();
    let spans: Vec<_> = tree
        .iter()
        .flat_map(|(definition, run)| jointlambda_trace::spans(definition, run, &Default::default()))
        .collect();
    let ids: BTreeSet<_> = spans.iter().map(|span| span.id).collect();
    assert_eq!(spans.iter().filter(|span| span.name == "work").count(), 300);
    assert!(
        spans[1..].iter().all(|span| span.trace == spans[0].trace && ids.contains(&span.parent.unwrap()))
    );
}

#[tokio::test(start_paused = true)]
async fn redriven_children_wait_for_their_turn() {
    let harness = deploy::<Root>(&Schedule::default());
    let run = harness.start("k", &"lllll".to_owned()).await.unwrap();
    settle().await;
    IS_FIXED.set(true);
    harness.observer.redrive(&run).await.unwrap();
    _ = tokio::time::timeout(Duration::from_hours(1), harness.ends_of_all()).await;
    assert_eq!(DONE.with_borrow(BTreeSet::len), 2);
    assert_eq!(harness.end_of(&run).await.unwrap().unwrap(), Ok(5));
}

#[tokio::test(start_paused = true)]
async fn children_that_nothing_waits_for_do_no_work() {
    // Under a cancelled failure, a caught one, a failed branch of a race, and an arm below one that is ready.
    for (kinds, calls) in [("ps", 0), ("c", 0), ("r", 0), ("d", 1)] {
        let harness = deploy::<Root>(&Schedule::default());
        let run = harness.start("k", &kinds.to_owned()).await.unwrap();
        if harness.end_of(&run).await.unwrap().is_err() {
            harness.observer.cancel(&run).await.unwrap();
        }
        harness.ends_of_all().await;
        assert_eq!(DONE.take().len(), calls, "{kinds}");
    }
}
