//! Runs that move in a call. Their old workers count as gone, but finish the calls that they have.

use std::{cell::Cell, time::Duration};

use jointlambda::{Options, Status};
use jointlambda_runtime::{Runtime, Which, sweep_all, untyped::AnyWorkflow};

use crate::upgrade::{
    faults::every_fault,
    released, version,
    world::{KEY, MINUTE, World, effect, effects},
};

thread_local! {
    static EXECUTIONS: Cell<usize> = const { Cell::new(0) };
}

/// Two versions of a workflow with this body. Its functions take 20 s, and return the name of their version.
macro_rules! versions {
    ($old:ident, $new:ident, { $($body:tt)* }) => {
        versions!($old "old" { $($body)* });
        versions!($new "new" { note("skipped").await; $($body)* });
    };
    ($name:ident $version:literal { $($body:tt)* }) => {
        version!($name {
            #[workflow(lock = "empty.lock")]
            pub(crate) async fn run() -> String { $($body)* }

            #[function]
            async fn slow(part: u8) -> String { super::work(part, $version).await }

            #[function(at_most_once)]
            async fn charge() -> String { super::work(0, $version).await }
        });
    };
}

versions!(middle, middle_later, {
    let by = slow(1).await;
    sleep("1m").await;
    by
});

versions!(last, last_later, { slow(1).await });

versions!(limited, limited_later, {
    fan_out(0..3_u8, async |part| slow(part).await).at_most(2).await.join(" ")
});

versions!(once, once_later, { charge().await });

async fn work(part: u8, version: &str) -> String {
    effect(part.to_string());
    EXECUTIONS.set(EXECUTIONS.get() + 1);
    tokio::time::sleep(Duration::from_secs(20)).await;
    version.to_owned()
}

async fn start(world: &World) {
    EXECUTIONS.set(0);
    world.start(0, ()).await;
}

/// Sweeps as a worker of a release does that sees no workers of another.
async fn take_over(world: &World, release: AnyWorkflow) {
    let backends = world.faults.wrap(world.clouds.backends_from(0));
    let served = [Runtime::of(release, backends.into(), Options::default()).ended_before(1)];
    world.faults.client(sweep_all(&served, MINUTE, None)).await;
}

/// Checks a move without faults, and then one with each fault. An old worker may commit before a mover that has paused.
fn moves_with_its_ids(releases: [AnyWorkflow; 2], moved: &str, calls: usize) {
    World::run(&releases, async |world| {
        start(world).await;
        take_over(world, releases[1]).await;
        assert_eq!(world.result().await, moved);
    });
    every_fault(
        &releases,
        start,
        async |world| take_over(world, releases[1]).await,
        async |world| {
            assert_eq!((&*world.result().await.replace("old", "new"), effects().len()), (moved, calls));
            world.after(MINUTE * 1_500).await;
            assert_eq!(world.clients[1].scan(Which::Open, 9, |_| true).await.unwrap().runs, []);
        },
    );
}

#[test]
fn a_call_moves() {
    moves_with_its_ids(released!(middle, middle_later), "new", 1);
}

#[test]
fn a_migrated_run_is_a_start_on_neither_version() {
    let releases = released!(middle, middle_later);
    World::run(&releases, async |world| {
        let workflows = ["another", releases[1].definition.name];
        let versions = async || {
            Vec::from_iter(world.clients[1].runs_by_version_of(&workflows).await.unwrap().into_values())
        };

        start(world).await;
        let [old] = &versions().await[..] else { panic!("only one version has a run") };
        assert!(old.workflow.as_deref() == Some(workflows[1]) && old.last_start.is_some(), "{old:?}");
        assert_eq!((old.open_run.as_deref(), old.failed_run.as_deref()), (Some(KEY), None));

        take_over(world, releases[1]).await;
        assert_eq!(world.result().await, "new");

        let both = versions().await;
        assert_eq!(both.len(), 2);
        for runs in both {
            assert_eq!((runs.last_start, runs.open_run, runs.failed_run), (None, None, None));
        }
    });
}

#[test]
fn the_last_call_of_a_run_moves() {
    moves_with_its_ids(released!(last, last_later), "new", 1);
}

#[test]
fn the_calls_of_a_limited_map_move() {
    moves_with_its_ids(released!(limited, limited_later), "new new new", 3);
}

#[test]
fn a_move_does_not_repeat_an_at_most_once_call() {
    let releases = released!(once, once_later);
    every_fault(
        &releases,
        start,
        async |world| take_over(world, releases[1]).await,
        async |world| {
            let result = world.result().await;
            assert!(result == "old" || result.contains("interrupted"), "{result}");
            assert_eq!(EXECUTIONS.get(), 1);
        },
    );
}

#[test]
fn a_cancellation_during_the_move_of_a_last_call_holds() {
    let releases = released!(last, last_later);
    let during = async |world: &World| {
        tokio::join!(biased; take_over(world, releases[1]), async {
            tokio::time::sleep(Duration::from_millis(1)).await;
            assert_eq!(world.clients[1].cancel(&world.run).await.unwrap(), Status::Cancelled);
        });
    };
    every_fault(&releases, start, during, async |world| {
        world.after(MINUTE * 200).await;
        assert_eq!(world.status().await, Status::Cancelled);
    });
}
