//! Children that have to find out for themselves that their parent has no use for them.

use std::time::Duration;

use jointlambda::{
    Status,
    runs::{UpgradeMode, Upgraded},
};
use jointlambda_runtime::untyped::AnyWorkflow;

use crate::upgrade::{
    faults::every_fault,
    version,
    world::{MINUTE, World, effects, releases, settle},
};

macro_rules! family {
    ($name:ident { $($first:tt)* }) => {
        version!($name {
            #[workflow(deadline = "2h")]
            pub(crate) async fn run() -> String {
                $($first)*
                child::<Middle>(()).await
            }

            #[workflow(child)]
            pub(crate) async fn middle() -> String {
                $($first)*
                if catch(child::<Meter>(()).key("meter")).await.is_err() {
                    note("caught").await;
                }
                String::new()
            }

            #[workflow(child, lock = "empty.lock")]
            pub(crate) async fn meter() {
                $($first)*
                for _ in 0..1_000 {
                    sleep("10m").await;
                    note("measured").await;
                }
            }
        });
    };
}

family!(first {});
family!(second { note("skipped").await; });

/// Both versions of the root, and the second one of its grandchild.
fn versions() -> [AnyWorkflow; 3] {
    let [_, meter] = releases([AnyWorkflow::of::<first::Meter>(), AnyWorkflow::of::<second::Meter>()]);
    [AnyWorkflow::of::<first::Run>(), AnyWorkflow::of::<second::Run>(), meter]
}

/// Cancels the root after the first checks, so that the child in the middle has none until its deadline.
async fn cancel_only_the_root(world: &World) {
    world.start(0, ()).await;
    // After a redrive, that child must not be taken for a parked one.
    world.clients[0].cancel(&world.run).await.unwrap();
    settle().await;
    world.clients[0].redrive(&world.run).await.unwrap();
    settle().await;
    world.after(MINUTE * 2).await;
    let stranger = world.clients[1].clone().events_lost_before(1);
    assert_eq!(stranger.cancel(&world.run).await.unwrap(), Status::Cancelled);
}

#[test]
fn a_grandchild_stops_and_no_run_between_them_catches_that() {
    World::run(&versions(), async |world| {
        cancel_only_the_root(world).await;
        for _ in 0..20 {
            world.after(MINUTE).await;
        }
        let meter = &world.clients[2];
        assert_eq!(meter.status(&meter.run_id("meter")).await.unwrap(), Status::Cancelled);
        assert!(!effects().contains(&"caught".to_owned()));
    });
}

#[test]
fn an_upgrade_cancels_such_a_run_instead_of_moving_it() {
    World::run(&versions(), async |world| {
        cancel_only_the_root(world).await;
        let (meter, run) = (&world.clients[2], world.clients[2].run_id("meter"));
        assert_eq!(meter.upgrade(&run, UpgradeMode::Move).await.unwrap().outcome, Upgraded::Busy);
        settle().await;
        world.after(MINUTE).await;
        assert_eq!((meter.status(&run).await.unwrap(), effects()), (Status::Cancelled, Vec::new()));
    });
}

#[test]
fn a_run_is_no_orphan_while_a_redrive_has_not_reached_its_root() {
    every_fault(
        &versions(),
        async |world| {
            world.start(0, ()).await;
            world.clients[0].cancel(&world.run).await.unwrap();
            settle().await;
        },
        async |world| _ = world.faults.client(world.frail[0].redrive(&world.run)).await,
        async |world| {
            let (meter, run) = (&world.clients[2], world.clients[2].run_id("meter"));
            meter.upgrade(&run, UpgradeMode::Move).await.unwrap();
            world.clients[0].redrive(&world.run).await.unwrap();
            world.after(MINUTE * 2).await;
            assert_eq!(meter.status(&run).await.unwrap(), Status::Running);
        },
    );
}

macro_rules! impatient {
    ($name:ident { $($wait:tt)* } child { $($of_child:tt)* }) => {
        version!($name {
            #[topic]
            const APPROVALS: Topic<()> = Topic::named("approvals");

            #[workflow(deadline = "30d")]
            pub(crate) async fn run() -> String {
                let is_in_time = $($wait)*;
                format!("in time: {is_in_time}")
            }

            #[workflow(child)]
            pub(crate) async fn booking() {
                $($of_child)*
                note("booked").await;
            }
        });
    };
}

impatient!(with_within { catch(child::<Booking>(())).within("3 days").await.is_ok() } child { sleep("5 days").await; });
impatient!(with_select {
    select! { () = child::<Booking>(()) => true, () = sleep("3 days") => false }
} child {
    sleep("5 days").await;
});
impatient!(with_topic { catch(child::<Booking>(())).within("3 days").await.is_ok() } child {
    let mut approvals = APPROVALS.open();
    _ = approvals.next().within("5 days").await;
});
impatient!(with_signal { catch(child::<Booking>(())).within("3 days").await.is_ok() } child {
    let (_ticket, approval) = callback::<()>();
    _ = approval.within("5 days").await;
});

macro_rules! just_late {
    ($name:ident, $($key:tt)*) => {
        version!($name {
            #[workflow(deadline = "30d")]
            pub(crate) async fn run() -> String {
                let is_in_time = catch(child::<Nap>(())).within("1m").await.is_ok();
                format!("in time: {is_in_time}")
            }

            #[workflow(child, $($key)*)]
            pub(crate) async fn nap() {
                doze().await;
            }

            #[function(timeout = "2m")]
            async fn doze() {
                tokio::time::sleep(std::time::Duration::from_secs(65)).await;
            }

            #[workflow(child)]
            pub(crate) async fn undo(_: jointlambda::Aborted<()>) {}
        });
    };
}

just_late!(without_cleanup,);
just_late!(with_cleanup, cleanup = Undo);

/// Lets time pass without workers. Then the child's sweep comes before that of its parent.
fn after_a_gap(workflows: [AnyWorkflow; 2], gap: Duration) -> (String, Vec<String>) {
    World::run(&workflows, async |world| {
        world.start(0, ()).await;

        world.oldest.set(1);
        world.after(gap).await;

        world.oldest.set(0);
        (world.result().await, effects())
    })
}

#[test]
fn a_child_does_not_continue_after_its_parent_has_run_out_of_time() {
    for workflows in [
        [AnyWorkflow::of::<with_within::Run>(), AnyWorkflow::of::<with_within::Booking>()],
        [AnyWorkflow::of::<with_select::Run>(), AnyWorkflow::of::<with_select::Booking>()],
        [AnyWorkflow::of::<with_topic::Run>(), AnyWorkflow::of::<with_topic::Booking>()],
        [AnyWorkflow::of::<with_signal::Run>(), AnyWorkflow::of::<with_signal::Booking>()],
    ] {
        assert_eq!(
            after_a_gap(workflows, Duration::from_hours(6 * 24)),
            ("in time: false".to_owned(), vec![])
        );
    }
}

#[test]
fn a_parent_does_not_take_a_result_that_came_too_late() {
    let workflows = [AnyWorkflow::of::<without_cleanup::Run>(), AnyWorkflow::of::<without_cleanup::Nap>()];
    assert_eq!(after_a_gap(workflows, Duration::from_secs(70)).0, "in time: false");
}

#[test]
fn a_parent_takes_a_late_result_that_no_cleanup_would_undo() {
    let workflows = [AnyWorkflow::of::<with_cleanup::Run>(), AnyWorkflow::of::<with_cleanup::Nap>()];
    assert_eq!(after_a_gap(workflows, Duration::from_secs(70)).0, "in time: true");
}
