//! A run with a failed child and a waiting one: its report across a move, and its redrive.

use std::cell::Cell;

use jointlambda::{
    Status,
    runs::{Filter, Repair, RepairMode, RunReport, UpgradeMode, Upgraded, ValuesOf, WaitsFor},
};
use jointlambda_runtime::untyped::AnyWorkflow;

use crate::upgrade::{
    faults::every_fault,
    refusals::edited,
    released, version,
    world::{MINUTE, World, effects, lock_of, settle},
};

thread_local! {
    static IS_FIXED: Cell<bool> = const { Cell::new(false) };
}

macro_rules! transfer {
    ($name:ident { $($first:tt)* }) => {
        version!($name {
            #[workflow(lock = "empty.lock")]
            pub(crate) async fn run() -> String {
                $($first)*
                debit().await;
                format!("{:?}", try_fan_out(1..3_u8, async |part| child::<Credit>(part).await).await)
            }

            #[workflow(child)]
            pub(crate) async fn credit(part: u8) -> Result<u8, String> {
                if part == 1 { check().await? } else { sleep("1h").await }
                note(&format!("credit {part}")).await;
                Ok(part)
            }

            #[function]
            async fn debit() { crate::upgrade::world::effect("debit"); }

            #[function]
            async fn check() -> Result<(), String> { super::IS_FIXED.get().then_some(()).ok_or_else(String::new) }
        });
    };
}

transfer!(first {});
transfer!(second { note("skipped").await; });

async fn start(world: &World) {
    IS_FIXED.set(false);
    world.start(0, ()).await;
    IS_FIXED.set(true);
}

async fn report(world: &World) -> RunReport {
    world.clients[1].inspect(&world.run, ValuesOf::Nothing).await.unwrap().with_history()
}

#[test]
fn a_moved_run_keeps_its_start_its_calls_and_its_failed_child() {
    World::run(&released!(first, second), async |world| {
        start(world).await;
        let started_at = report(world).await.started_at;
        world.after(MINUTE * 10).await;
        assert_eq!(world.upgrade(1).await, Upgraded::Moved);
        let listed = world.clients[1].find(&Filter::default(), 9).await.unwrap().runs;
        let report = report(world).await;
        assert_eq!((report.started_at, listed[0].started_at), (started_at, started_at));
        assert!(report.instances.iter().any(|step| step.waits_for == Some(WaitsFor::Child)));
        let debits = report.instances.iter().filter(|step| step.node == "debit");
        assert_eq!(debits.map(|step| step.state.is_done()).collect::<Vec<_>>(), [true]);
        let children: Vec<_> = report.children.iter().map(|child| child.run.status.clone()).collect();
        assert_eq!(children, [Status::Err, Status::Running]);
    });
}

#[test]
fn a_new_release_shows_the_calls_of_a_run_that_ended_before_it() {
    World::run(&released!(first, second), async |world| {
        IS_FIXED.set(true);
        world.start(0, ()).await;
        assert_eq!(world.result().await, "Ok([1, 2])");
        assert!(
            report(world).await.instances.iter().any(|step| step.node == "debit" && step.state.is_done())
        );
    });
}

#[test]
fn a_failed_child_is_redriven_while_its_sibling_waits() {
    World::run(&released!(first, second), async |world| {
        start(world).await;
        let next = world.clients[0].redrive(&world.run).await.unwrap();
        settle().await;
        assert_eq!(effects(), ["debit", "credit 1"]);
        assert_eq!(world.clients[0].redrive(&world.run).await.unwrap(), next);
        assert_eq!((&*world.result().await, effects().len()), ("Ok([1, 2])", 3));
    });
}

#[test]
fn the_redrive_of_an_open_run_can_be_repeated_after_any_fault() {
    for release in [0, 1] {
        every_fault(
            &released!(first, second),
            start,
            async |world| _ = world.faults.client(world.frail[release].redrive_upgraded(&world.run)).await,
            async |world| {
                world.after(MINUTE * 5).await;
                _ = world.clients[release].redrive_upgraded(&world.run).await;
                assert_eq!(world.result_by(MINUTE * 10).await, "Ok([1, 2])");
                assert_eq!(effects(), ["debit", "credit 1", "credit 2"]);
            },
        );
    }
}

macro_rules! pair {
    ($name:ident { $($first:tt)* }) => {
        version!($name {
            #[workflow(lock = "empty.lock")]
            pub(crate) async fn run() -> String {
                $($first)*
                format!("{:?}", race!(slow(), early(1)))
            }

            async fn slow() -> Result<u8, u8> {
                sleep("1h").await;
                late(2).await
            }

            #[function]
            async fn early(number: u8) -> Result<u8, u8> {
                super::once_fixed(number)
            }

            #[function(retry(attempts = 1))]
            async fn late(number: u8) -> Result<u8, u8> {
                tokio::time::sleep(std::time::Duration::from_secs(5)).await;
                super::once_fixed(number)
            }
        });
    };
}

pair!(first_pair {});
pair!(second_pair { note("skipped").await; });

fn once_fixed(number: u8) -> Result<u8, u8> {
    assert!(IS_FIXED.get(), "it is broken");
    Ok(number)
}

/// One branch fails before a move, and the other after it. Returns the result of the redrive.
fn redriven_pair(releases: [AnyWorkflow; 2]) -> String {
    World::run(&releases, async |world| {
        IS_FIXED.set(false);
        world.start(0, ()).await;
        world.after(MINUTE * 10).await;
        assert_eq!(world.upgrade(1).await, Upgraded::Moved);
        assert!(world.result().await.contains("it is broken"));

        IS_FIXED.set(true);
        world.clients[1].redrive(&world.run).await.unwrap();
        world.result().await
    })
}

#[test]
fn a_redrive_repeats_a_call_that_had_failed_its_branch_before_a_move() {
    assert_eq!(redriven_pair(released!(first_pair, second_pair)), "Ok(1)");
}

#[test]
fn a_failed_call_that_cannot_move_leaves_the_race_to_the_others() {
    let releases = edited(released!(first_pair, second_pair), |old| {
        old.moves.insert("early".to_owned(), "stays".to_owned());
    });
    assert_eq!(redriven_pair(releases), "Ok(2)");
}

#[test]
fn a_redrive_is_refused_if_all_that_failed_is_in_a_forgotten_version() {
    let [first, second] = released!(first_pair, second_pair);
    let mut file = lock_of(second);
    file.forget(&file.versions[0].hash.to_string()).unwrap();

    let fail_one_branch = async |world: &World| {
        IS_FIXED.set(false);
        world.start(0, ()).await;
        world.after(MINUTE * 10).await;
    };
    // After a crash, the move may find the race lost, and the run still open.
    let fail_other_and_move = async |world: &World| {
        world.after(MINUTE * 51).await;
        tokio::time::sleep(MINUTE / 6).await;
        _ = world.clients[1].upgrade(&world.run, UpgradeMode::Move).await;
    };

    let releases = [first, second, second.with_lock(&file.to_string())];
    every_fault(&releases, fail_one_branch, fail_other_and_move, async |world| {
        assert!(world.result().await.contains("it is broken"));
        IS_FIXED.set(true);

        if world.clients[2].redrive_upgraded(&world.run).await.is_err() {
            world.clients[1].redrive_upgraded(&world.run).await.unwrap();
        }
        assert!(world.result().await.starts_with("Ok("));
    });
}

/// One branch of a race fails at once, and the other returns an `Err` after an hour. Then the run saves that.
macro_rules! saved_race {
    ($name:ident, [$($key:tt)*]) => {
        version!($name {
            #[workflow(lock = "empty.lock", $($key)*)]
            pub(crate) async fn run() -> Result<String, String> {
                prepare().await;
                let won = race!(slow(), early());
                note("save").await;
                Ok(won?.to_string())
            }

            async fn slow() -> Result<u8, String> {
                sleep("1h").await;
                late().await
            }

            #[function]
            async fn prepare() {}

            #[function]
            async fn early() -> Result<u8, String> {
                Ok(super::once_fixed(1).unwrap())
            }

            #[function]
            async fn late() -> Result<u8, String> {
                Err("never".to_owned())
            }
        });
    };
}

saved_race!(saved, []);
saved_race!(saved_later, [version = "2"]);

/// Lets the first branch fail, moves the run to the last release, and lets it end. Returns that release.
async fn fail_around_a_move(world: &World) -> usize {
    let last = world.clients.len() - 1;
    IS_FIXED.set(false);
    world.start(0, ()).await;
    world.after(MINUTE * 10).await;
    assert!(last == 0 || world.upgrade(last).await == Upgraded::Moved);

    assert_eq!(world.outcome().await, "never");
    IS_FIXED.set(true);
    last
}

#[test]
fn going_back_repeats_a_failed_sibling_also_if_it_failed_before_a_move() {
    for releases in [&released!(saved)[..], &released!(saved, saved_later)] {
        World::run(releases, async |world| {
            let release = fail_around_a_move(world).await;
            world.repair(release, &Repair::because("it is fixed").back_to("late")).await.unwrap();
            assert_eq!(world.outcome().await, "1");
        });
    }
}

#[test]
fn a_fork_repeats_a_branch_that_failed_before_a_move() {
    World::run(&released!(saved, saved_later), async |world| {
        let client = &world.clients[fail_around_a_move(world).await];
        client
            .fork(&world.run, "prepare", "copy", &Repair::because("again"), RepairMode::Apply)
            .await
            .unwrap();
        world.after(MINUTE).await;
        assert_eq!(client.status(&client.run_id("copy")).await.unwrap(), Status::Returned);
    });
}
