//! A move of a fan-out that fails fast, while a branch is between its turn and its slot.

use jointlambda::runs::UpgradeMode;

use crate::upgrade::{
    faults::every_fault,
    released, version,
    world::{World, effects, settle, ticket},
};

/// The first two branches wait for a signal, and the next two are still open when the run moves.
macro_rules! wide {
    ($name:ident, $version:tt) => {
        version!($name {
            #[workflow(lock = "empty.lock", version = $version)]
            pub(crate) async fn run() -> String {
                let ended = try_fan_out(0..55_u32, async |at| {
                    if at < 2 {
                        let (ticket, answer) = callback::<()>();
                        ask(ticket).await;
                        answer.await;
                    }
                    note(&at.to_string()).await;
                    if at == 2 || at == 3 {
                        sleep("1h").await;
                    }
                    Ok::<_, String>(())
                })
                .fail_fast()
                .at_most(2)
                .await;
                format!("{:?}", ended.map(|ended| ended.len()))
            }
        });
    };
}

wide!(before, "1");
wide!(later, "2");

async fn answer(world: &World, number: usize) {
    world.clients[0].signal(&ticket(number), ()).await.unwrap();
    settle().await;
}

#[test]
fn no_call_is_repeated_in_a_branch_that_a_later_turn_has_started() {
    every_fault(
        &released!(before, later),
        async |world| world.start(0, ()).await,
        async |world| answer(world, 0).await,
        async |world| {
            answer(world, 1).await;
            world.clients[1].upgrade(&world.run, UpgradeMode::Move).await.unwrap();

            assert_eq!(world.result().await, "Ok(55)");
            assert_eq!(effects().len(), 55, "{:?}", effects());
        },
    );
}
