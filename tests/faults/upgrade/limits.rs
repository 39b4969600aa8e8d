//! Runs whose calls wait for a limit, while the workflow changes.

use jointlambda::runs::{LimitChange, Upgraded};

use super::{
    released, version,
    world::{World, effects},
};

/// A version whose functions say its name.
macro_rules! limited {
    ($name:ident { $($more:tt)* }) => {
        version!($name {
            const ONE: jointlambda::Limit = jointlambda::Limit::named("one").at_once(1);

            #[workflow(lock = "empty.lock")]
            pub(crate) async fn run() -> String {
                fan_out(0..3_u32, async |number| send(number).await).await;
                $($more)*
                stringify!($name).to_owned()
            }

            #[function(limit = ONE)]
            async fn send(number: u32) {
                super::super::world::effect(format!("{} {number}", stringify!($name)));
            }
        });
    };
}

limited!(first {});
limited!(second { note("added").await; });

#[test]
fn a_run_moves_while_its_calls_wait_and_each_runs_once() {
    World::run(&released!(first, second), async |world| {
        world.clients[1].change_limit("one", None, LimitChange::Pause).await.unwrap();
        world.start(0, ()).await;
        assert_eq!(world.upgrade(1).await, Upgraded::Moved);
        world.clients[0].change_limit("one", None, LimitChange::Resume).await.unwrap();
        assert_eq!(world.result().await, "second");
        let mut effects = effects();
        effects.sort();
        assert_eq!(effects, ["added", "second 0", "second 1", "second 2"]);
    });
}
