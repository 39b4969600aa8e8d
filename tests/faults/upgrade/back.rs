//! An operator goes back to a failed step that others have followed.

use std::cell::Cell;

use jointlambda::runs::{RedriveError, Repair, RepairMode, Upgraded, ValuesOf};
use jointlambda_runtime::untyped::AnyWorkflow;

use crate::upgrade::{
    faults::every_fault,
    released, version,
    world::{MINUTE, World, effects},
};

thread_local! {
    static IS_FIXED: Cell<bool> = const { Cell::new(false) };
    static LOSES_RESPONSE: Cell<bool> = const { Cell::new(false) };
}

/// A version that pays for three items, ships them as written, and saves how that has ended.
macro_rules! order {
    ($name:ident, [$($key:tt)*], |$item:ident| $ship:expr) => {
        version!($name {
            #[workflow($($key)*)]
            pub(crate) async fn run() -> Result<String, String> {
                let shipped = fan_out(0..3_u32, async |$item| {
                    note(&format!("pay {}", $item)).await;
                    if $item == 2 {
                        sleep("2m").await;
                    }
                    $ship
                })
                .await;
                let shipped: Result<Vec<u32>, String> = shipped.into_iter().collect();
                sleep("2m").await;
                note(&format!("save {shipped:?}")).await;
                Ok(format!("{:?}", shipped?))
            }

            #[workflow(child)]
            pub(crate) async fn shipment(item: u32, is_logged: bool) -> Result<u32, String> {
                let shipped = ship(item).await;
                if is_logged {
                    log().await;
                }
                shipped
            }

            #[function]
            async fn ship(item: u32) -> Result<u32, String> {
                if item == 1 && !super::IS_FIXED.get() { Err("no courier".to_owned()) } else { Ok(item) }
            }

            #[function]
            async fn log() {}
        });
    };
}

order!(by_child, [lock = "empty.lock"], |item| child::<Shipment>((item, false)).await);
order!(by_child_later, [lock = "empty.lock", version = "2"], |item| child::<Shipment>((item, false)).await);
order!(by_logging_child, [lock = "empty.lock"], |item| child::<Shipment>((item, true)).await);
order!(by_call, [lock = "empty.lock"], |item| {
    let shipped = ship(item).await;
    log().await;
    shipped
});

version!(without_lock {
    #[workflow]
    pub(crate) async fn run() -> Result<String, String> {
        let shipped = try_fan_out(0..3_u32, async |item| {
            note(&format!("pay {item}")).await;
            child::<super::by_child::Shipment>((item, false)).await
        })
        .await;
        note("save").await;
        Ok(format!("{:?}", shipped?))
    }
});

fn back_to(step: &str) -> Repair {
    Repair::because("the courier is back").back_to(step)
}

async fn fail(world: &World) {
    IS_FIXED.set(false);
    world.start(0, ()).await;
    assert_eq!(world.outcome().await, "no courier");
    IS_FIXED.set(true);
}

async fn assert_shipped_and_paid_once(world: &World) {
    assert_eq!(world.outcome().await, "[0, 1, 2]");
    assert_eq!(effects()[3..], [r#"save Err("no courier")"#, "save Ok([0, 1, 2])"]);
}

#[test]
fn a_refusal_names_the_step_and_the_repair_lists_what_runs_again() {
    World::run(&released!(by_call), async |world| {
        fail(world).await;
        assert!(matches!(world.clients[0].redrive(&world.run).await, Err(RedriveError::OwnErr)));
        for refused in [Repair::because("why").set("ship::item", 7), back_to("ship[0]"), back_to("note")] {
            let refusal = world.repair(0, &refused).await.unwrap_err();
            assert!(refusal.contains("--back-to") && refusal.contains("`ship[1]`"), "{refusal}");
        }

        let done = world.repair(0, &back_to("ship[1]").set("ship::item", 7)).await.unwrap();
        assert_eq!(done.repeats, ["log[1]", "note#2"]);
        assert_eq!(world.outcome().await, "[0, 7, 2]");
        assert_eq!(world.records(ValuesOf::Nothing).await[0].back_to, ["ship[1]"]);
    });
}

#[test]
fn it_takes_effect_once_under_each_fault() {
    let repair = back_to("shipment").back_to("ship");
    let interrupted = async |world: &World| {
        world.faults.client(world.frail[0].repair(&world.run, &repair, RepairMode::Apply)).await;
    };
    every_fault(&released!(by_logging_child), fail, interrupted, async |world| {
        world.clients[0].repair(&world.run, &repair, RepairMode::Apply).await.unwrap();
        assert_shipped_and_paid_once(world).await;
    });
}

#[test]
fn it_goes_back_past_a_release_at_any_minute() {
    for minutes in 0..5 {
        World::run(&released!(by_child, by_child_later), async |world| {
            IS_FIXED.set(false);
            world.start(0, ()).await;
            for _ in 0..minutes {
                world.after(MINUTE).await;
            }
            assert!(minutes == 4 || world.upgrade(1).await == Upgraded::Moved);
            assert_eq!(world.outcome().await, "no courier");

            IS_FIXED.set(true);
            world.repair(1, &back_to("shipment").upgrading()).await.unwrap();
            assert_shipped_and_paid_once(world).await;
        });
    }
}

#[test]
fn it_goes_back_again_if_the_call_still_fails() {
    World::run(&released!(by_call), async |world| {
        fail(world).await;
        IS_FIXED.set(false);
        world.repair(0, &back_to("ship")).await.unwrap();
        assert_eq!(world.outcome().await, "no courier");

        world.repair(0, &back_to("ship").give("ship", Ok::<_, String>(5))).await.unwrap();
        assert_eq!(world.outcome().await, "[0, 5, 2]");
    });
}

#[test]
fn it_needs_no_lock_file() {
    World::run(&[AnyWorkflow::of::<without_lock::Run>()], async |world| {
        fail(world).await;
        let done = world.repair(0, &back_to("shipment")).await.unwrap();
        assert_eq!(world.outcome().await, "[0, 1, 2]");
        assert_eq!(effects()[3..], ["save", "save"]);
        assert!(done.warnings.is_empty(), "{:?}", done.warnings);
    });
}

version!(saves_without_lock {
    #[workflow]
    pub(crate) async fn run() -> Result<String, String> {
        let shipped = ship().await;
        sleep("2m").await;
        save(shipped.is_ok()).await?;
        note(&format!("mail {}", shipped.is_ok())).await;
        shipped
    }

    #[function]
    async fn ship() -> Result<String, String> {
        crate::upgrade::world::effect("ship");
        if super::IS_FIXED.get() { Ok("shipped".to_owned()) } else { Err("no courier".to_owned()) }
    }

    /// Fails after its effect.
    #[function]
    async fn save(is_shipped: bool) -> Result<(), String> {
        crate::upgrade::world::effect(format!("save {is_shipped}"));
        if super::LOSES_RESPONSE.take() { Err("no response".to_owned()) } else { Ok(()) }
    }
});

#[test]
fn without_a_lock_file_later_calls_get_new_ids_and_a_redrive_keeps_those() {
    World::run(&[AnyWorkflow::of::<saves_without_lock::Run>()], async |world| {
        fail(world).await;
        LOSES_RESPONSE.set(true);
        world.repair(0, &back_to("ship")).await.unwrap();
        assert_eq!(world.outcome().await, "no response");

        world.clients[0].redrive(&world.run).await.unwrap();
        assert_eq!(world.outcome().await, "shipped");
        assert_eq!(effects(), ["ship", "save false", "mail false", "save true", "mail true"]);
    });
}
