//! Open runs migrate into `state = "home"` and out of it, although their rows and objects are then looked for elsewhere.

use std::time::Duration;

use jointlambda::runs::Upgraded;
use jointlambda_providers::deployed::{Placement, StateAt};
use jointlambda_runtime::untyped::AnyWorkflow;

use crate::upgrade::{
    faults::{every_fault, move_beside},
    released, version,
    world::{MINUTE, World, effects},
};

version!(spread {
    const OTHER: Cloud = Cloud::server("other");

    #[workflow(lock = "empty.lock", home = HOME)]
    pub(crate) async fn run() -> String {
        let large = load().await;
        let parts = fan_out(1..=3_u64, async |part| {
            let length = work(part, large.clone()).await;
            sleep("10m").await;
            length
        })
        .await;
        format!("{parts:?} {}", finish(large).await)
    }

    #[function(on = OTHER)]
    async fn load() -> String {
        let mut random = fastrand::Rng::with_seed(1);
        (0..300_000).map(|_| random.alphanumeric()).collect()
    }

    #[function(on = OTHER, timeout = "10m")]
    async fn work(part: u64, text: String) -> usize {
        tokio::time::sleep(std::time::Duration::from_secs(100 * part)).await;
        text.len() + part as usize
    }

    #[function(on = OTHER)]
    async fn finish(text: String) -> usize {
        crate::upgrade::world::effect("finish");
        text.len()
    }
});

const RESULT: &str = "[300001, 300002, 300003] 300000";

/// The same source without the setting and with it, in both orders.
fn in_and_out() -> [[AnyWorkflow; 2]; 2] {
    let [placed] = released!(spread);
    let mut at_home = placed;
    at_home.definition =
        placed.definition.placed(&Placement { state: StateAt::Home, ..Placement::default() }).unwrap();
    [[placed, at_home], [at_home, placed]]
}

#[test]
fn a_run_migrates_in_both_directions_at_any_time_and_leaves_no_object() {
    for releases in in_and_out() {
        for after_s in [50, 150, 350, 750, 850] {
            World::run(&releases, async |world| {
                world.start(0, ()).await;
                for _ in 0..after_s / 50 {
                    world.after(Duration::from_secs(50)).await;
                }

                assert_eq!(world.upgrade(1).await, Upgraded::Moved, "after {after_s} s");
                assert_eq!((&*world.result().await, effects().len()), (RESULT, 1));
                assert_eq!(world.clouds.holdings().unwrap().objects, 0, "after {after_s} s");
            });
        }
    }
}

#[test]
fn such_a_migration_survives_every_fault() {
    for releases in in_and_out() {
        let before = async |world: &World| {
            world.start(0, ()).await;
            world.after(MINUTE * 4).await;
        };
        let during = async |world: &World| move_beside(world, async {}).await;
        every_fault(&releases, before, during, async |world| assert_eq!(world.result().await, RESULT));
    }
}

#[test]
fn a_run_that_does_not_migrate_finishes_on_its_own_version() {
    for releases in in_and_out() {
        World::run(&releases, async |world| {
            world.start(0, ()).await;
            assert_eq!(world.result().await, RESULT);
        });
    }
}
