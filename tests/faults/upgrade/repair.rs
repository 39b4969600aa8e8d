//! Repairs and forks of runs.

mod faults;
mod fork;

use jointlambda::{
    Status,
    runs::{Kept, RedriveError, Repair, RepairError, RepairMode, ValuesOf},
};
use jointlambda_runtime::untyped::AnyInput;

use crate::upgrade::{
    released, version,
    world::{KEY, MINUTE, World, effects, ticket},
};

/// A version whose function `ship` fails for a short zip code, and hangs without one.
macro_rules! shop {
    ($name:ident { $($items:tt)* }) => {
        version!($name {
            #[derive(Clone, Serialize, Deserialize)]
            pub(crate) struct Address {
                city: String,
                zip: String,
            }

            fn address(zip: &str) -> Address {
                Address { city: "Berlin".to_owned(), zip: zip.to_owned() }
            }

            #[function(on = HOME, timeout = "10m")]
            async fn ship(address: Address) -> Result<u32, String> {
                if address.zip.is_empty() {
                    std::future::pending::<()>().await;
                }
                if address.zip == "panic" {
                    std::panic::resume_unwind(Box::new("unknown zip code"));
                }
                let zip = address.zip.parse().ok().filter(|zip| *zip > 9_999).ok_or("unknown zip code")?;
                $crate::upgrade::world::effect(format!("ship to {zip}"));
                Ok(zip)
            }

            $($items)*
        });
    };
}
use shop;

shop!(order {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(zip: String) -> Result<String, String> {
        let (total, address) = (1_999_u32, address(&zip));
        note("charge").await;
        let label = ship(address.clone()).await?;
        note("mail").await;
        Ok(format!("{label} {total} {}", address.zip))
    }
});

shop!(order_later {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(zip: String) -> Result<String, String> {
        note("skipped").await;
        let (total, address) = (1_999_u64, address(&zip));
        note("charge").await;
        let label = ship(address.clone()).await?;
        note("mail").await;
        Ok(format!("{label} {total} {}", address.zip))
    }
});

shop!(parcels {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(zips: Vec<String>) -> Result<String, String> {
        let fee = "x".repeat(300_000);
        let labels = try_fan_out(zips, async |zip| ship(address(&zip)).await).at_most(2).await?;
        Ok(format!("{labels:?} {}", fee.len()))
    }
});

shop!(approval {
    #[topic]
    const TIPS: Topic<u32> = Topic::named("tips");

    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run() -> Result<String, String> {
        let (mut tips, total) = (TIPS.open(), 5_u32);
        let (ticket, mut answer) = callback::<u32>();
        ask(ticket).await;
        let got = select! { got = &mut answer => got, () = sleep("3h") => 0 };
        note("approved").await;
        Ok(format!("{got} {total} {:?}", tips.next_or_close().await))
    }
});

shop!(caught {
    #[workflow]
    pub(crate) async fn run() -> Result<String, String> {
        let attempt = 1_u8;
        let first = catch(ship(address(""))).await.map_err(|failed| failed.to_string());
        Ok(format!("{attempt} {first:?} {:?}", ship(address("")).await))
    }
});

shop!(family {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(waits: bool) -> Result<String, String> {
        let (label, ()) = try_join!(child::<Courier>("1".to_owned()), async {
            if waits { sleep("1h").await; }
            Ok(())
        })?;
        Ok(label.to_string())
    }

    #[workflow(child, lock = "empty.lock")]
    pub(crate) async fn courier(zip: String) -> Result<u32, String> {
        ship(address(&zip)).await
    }
});

shop!(polls {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run() -> Result<String, String> {
        let prices = std::collections::HashMap::<String, u32>::new();
        sleep("1h").await;
        for _ in 0..2 {
            ship(address("")).await?;
        }
        Ok(prices.len().to_string())
    }
});

shop!(renamed {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(zip: String) -> Result<String, String> {
        let home = address(&zip);
        let label = ship(home.clone()).await?;
        Ok(format!("{label} {}", home.zip))
    }
});

fn fix() -> Repair {
    Repair::because("ticket 812").by("ada").set("ship::address.zip", "10115")
}

#[test]
fn an_ended_run_continues_with_a_new_argument_and_a_new_variable_once() {
    for zip in ["1011", "panic"] {
        World::run(&released!(order), async |world| {
            world.start(0, zip.to_owned()).await;
            assert!(world.outcome().await.contains("unknown zip code"));
            let address = format!(r#"address={{"city":"Berlin","zip":"{zip}"}}"#);
            assert_eq!(world.variables().await, [&format!("ship::{address}"), "total=1999", &address]);

            let done = world.repair(0, &fix().set("total", 1_500)).await.unwrap();
            assert_eq!(
                (done.is_repeated, done.record.is_applied, &done.next[..]),
                (false, true, &["ship".to_owned()][..])
            );
            assert!(done.warnings[0].starts_with("`address` keeps its value"), "{done:?}");
            assert_eq!(world.outcome().await, format!("10115 1500 {zip}"));
            assert_eq!(effects(), ["charge", "ship to 10115", "mail"]);

            assert!(world.repair(0, &fix().set("total", 1_500).by("bob")).await.unwrap().is_repeated);
            assert_eq!(world.records(ValuesOf::Run).await, std::slice::from_ref(&done.record));
            assert_eq!(world.records(ValuesOf::Nothing).await, [done.record.clone().without_values()]);
            assert_eq!(done.record.edits[1].before, Some(Kept::Value("1999".to_owned())));
            assert!(world.repair(0, &fix()).await.unwrap_err().contains("fork it"));
        });
    }
}

#[test]
fn a_variable_is_not_set_without_its_copy_in_a_pending_call() {
    World::run(&released!(order), async |world| {
        world.start(0, "1011".to_owned()).await;
        assert!(world.outcome().await.contains("unknown zip code"));

        let why = world.repair(0, &Repair::because("typo").set("address.zip", "10115")).await.unwrap_err();
        assert!(why.contains("set `ship::address` too"), "{why}");

        let done = world.repair(0, &fix().set("address.zip", "10115")).await.unwrap();
        assert!(done.warnings.is_empty(), "{done:?}");
        assert_eq!(world.outcome().await, "10115 1999 10115");
    });
}

#[test]
fn a_copy_with_another_name_is_refused_unless_its_call_gets_a_result() {
    World::run(&released!(renamed), async |world| {
        world.start(0, "1011".to_owned()).await;
        assert!(world.outcome().await.contains("unknown zip code"));

        let repair = Repair::because("typo").set("home.zip", "10115");
        let why = world.repair(0, &repair).await.unwrap_err();
        assert!(why.contains("`ship::address` may be a copy of `home`"), "{why}");

        world.repair(0, &repair.give("ship", Ok::<_, ()>(7))).await.unwrap();
        assert_eq!(world.outcome().await, "7 10115");
    });
}

#[test]
fn a_refusal_changes_nothing_and_says_what_would_fit() {
    World::run(&released!(order), async |world| {
        world.start(0, "1011".to_owned()).await;
        let new = || Repair::because("typo");
        for (repair, text) in [
            (new(), "nothing to repair"),
            (Repair::because(" ").set("total", 1), "needs a reason"),
            (new().set_json("total", "{"), "is not JSON"),
            (new().set("totl", 1), "the names are `ship::address`, `total`, `address`"),
            (fix().set("total", -1), "expected u32"),
            (new().set("address.zipp", "1"), "the fields are `city`, `zip`"),
            (new().set("address", 1), "expected struct Address"),
            (new().set("total", 1).at("mail"), "its steps are `ship`"),
            (new().give("note", ()), "the calls are `ship`"),
            (new().give("ship", 5), "the result for `ship` does not fit"),
            (new().give_json("ship", r#"{"Okay": 5}"#), "`Ok` or `Err`"),
            (new().fail("ship"), "only an open call"),
            (fix().fail("ship"), "keeps no edit"),
            (fix().child("courier"), "must name one child"),
            ((0..17).fold(new(), |repair, total| repair.set("total", total)), "16 edits"),
        ] {
            let why = world.repair(0, &repair).await.unwrap_err();
            assert!(why.contains(text), "{repair:?}: {why}");
        }
        assert_eq!(world.records(ValuesOf::Run).await, []);
    });
}

#[test]
fn a_given_result_stands_for_its_function_in_an_ended_run_and_in_an_open_call() {
    for zip in ["1011", ""] {
        World::run(&released!(order), async |world| {
            world.start(0, zip.to_owned()).await;
            let repair = Repair::because("sent by hand").give("ship", Ok::<_, ()>(7)).set("total", 1);
            assert_eq!(world.repair(0, &repair).await.unwrap().next, ["note#2"]);
            assert_eq!((world.outcome().await, effects().len()), (format!("7 1 {zip}"), 2));
            assert!(world.repair(0, &repair).await.unwrap().is_repeated);
        });
    }
}

#[test]
fn a_stuck_call_is_failed_and_then_gets_another_argument() {
    World::run(&released!(order), async |world| {
        world.start(0, String::new()).await;
        assert_eq!(world.repair(0, &fix()).await, Err(RepairError::Busy.to_string()));
        world.repair(0, &Repair::because("hangs").fail("ship")).await.unwrap();
        assert!(world.outcome().await.contains("an operator has failed it: hangs"));
        world.repair(0, &fix()).await.unwrap();
        assert_eq!(world.outcome().await, "10115 1999 ");
        assert!(
            world.records(ValuesOf::Nothing).await.iter().map(|record| record.is_applied).eq([true, true])
        );
    });
}

#[test]
fn without_a_lock_file_variables_are_shown_and_catch_sees_a_failed_call() {
    World::run(&[jointlambda_runtime::untyped::AnyWorkflow::of::<caught::Run>()], async |world| {
        world.start(0, ()).await;
        assert_eq!(world.variables().await, ["attempt=1"]);
        let why = world.repair(0, &Repair::because("hangs").give("ship", Ok::<_, ()>(7))).await.unwrap_err();
        assert!(why.contains("lock = "), "{why}");
        world.repair(0, &Repair::because("hangs").fail("ship")).await.unwrap();
        assert!(
            world.variables().await.iter().any(|variable| variable.contains("an operator has failed it"))
        );
        assert!(world.repair(0, &Repair::because("hangs").fail("ship")).await.unwrap().is_repeated);
        assert_eq!(world.status().await, Status::Running, "a repetition fails no second call");
    });
}

#[test]
fn a_waiting_run_keeps_its_ticket_and_its_time() {
    for signals in [true, false] {
        World::run(&released!(approval), async |world| {
            world.start(0, ()).await;
            world.after(120 * MINUTE).await;
            assert!(world.variables().await.contains(&"total=5".to_owned()));
            let why = world.repair(0, &Repair::because("typo").set("tips", 1)).await.unwrap_err();
            assert!(why.contains("belongs to a wait"), "{why}");
            world.repair(0, &Repair::because("typo").set("total", 6)).await.unwrap();
            if signals {
                world.clients[0].signal(&ticket(0), 7_u32).await.unwrap();
            }
            world.after(60 * MINUTE).await;
            assert_eq!(world.status().await, Status::Returned);
            assert_eq!(world.outcome().await, if signals { "7 6 None" } else { "0 6 None" });
        });
    }
}

fn zips<const N: usize>(all: [&str; N]) -> Vec<String> {
    all.map(str::to_owned).into()
}

#[test]
fn a_name_means_the_branch_that_has_failed_or_needs_its_step() {
    World::run(&released!(parcels), async |world| {
        world.start(0, zips(["20095", "panic", "", "80331"])).await;
        world.after(10 * MINUTE).await;
        assert!(world.outcome().await.starts_with("ship[1] failed"));
        world.repair(0, &fix().set("fee", "small")).await.unwrap();
        // Two calls are open, and the last one waits for its turn.
        let give = |call| Repair::because("by hand").give(call, Ok::<_, ()>(2));
        assert!(world.repair(0, &give("ship[0]")).await.unwrap_err().contains("the calls are `ship[2]`"));
        assert!(world.repair(0, &give("ship").set("fee", "")).await.unwrap_err().contains("other branches"));
        world.repair(0, &give("ship")).await.unwrap();
        assert_eq!(world.outcome().await, "[20095, 10115, 2, 80331] 5");
    });
}

#[test]
fn a_given_result_starts_the_next_branch_and_no_later_redrive_makes_its_call() {
    World::run(&released!(parcels), async |world| {
        world.start(0, zips(["", "", "1", "2"])).await;
        let give = |call| Repair::because("by hand").give(call, Ok::<_, ()>(2));
        assert!(world.repair(0, &give("ship")).await.unwrap_err().contains("`ship[0]`, `ship[1]`"));
        world.repair(0, &give("ship[0]")).await.unwrap();
        world.repair(0, &give("ship[1]")).await.unwrap();
        assert_eq!(world.status().await, Status::Err);
        assert!(world.repair(0, &fix()).await.unwrap_err().contains("`ship[2]`, `ship[3]` with `--at`"));
        world.repair(0, &give("ship[2]")).await.unwrap();
        assert_eq!(world.status().await, Status::Err);
        world.repair(0, &fix()).await.unwrap();
        assert_eq!(world.outcome().await, "[2, 2, 2, 10115] 300000");
    });
}

#[test]
fn a_run_of_another_definition_is_translated_first() {
    World::run(&released!(order, order_later), async |world| {
        world.start(0, "1011".to_owned()).await;
        let repair = fix().set("total", u64::MAX);
        assert!(world.repair(1, &repair).await.unwrap_err().contains("`--upgrade`"));
        world.repair(1, &repair.upgrading()).await.unwrap();
        assert_eq!(world.outcome().await, format!("10115 {} 1011", u64::MAX));
    });
}

#[test]
fn a_child_is_repaired_through_its_parent_whether_that_has_ended_or_waits() {
    for waits in [false, true] {
        World::run(&released!(family), async |world| {
            world.clients[0].start_any(KEY, AnyInput::of(waits)).await.unwrap();
            world.after(MINUTE).await;
            assert_eq!(world.status().await, if waits { Status::Running } else { Status::Err });
            assert!(world.repair(0, &fix()).await.unwrap_err().contains("the run has no `ship::address`"));
            let done = world.repair(0, &fix().child("courier")).await.unwrap();
            assert_eq!(world.outcome().await, "10115");
            let report = world.clients[0].inspect(&world.run, ValuesOf::Nothing).await.unwrap();
            assert_eq!(done.record.child.as_ref(), Some(&report.children[0].run.key));
            assert!(report.repairs[0].is_applied && report.children[0].run.repairs[0].is_applied);
            assert!(matches!(world.clients[0].redrive(&world.run).await, Err(RedriveError::NotFailed(_))));
        });
    }
}

#[test]
fn a_hash_map_can_be_set_although_its_order_differs_each_time() {
    World::run(&released!(polls), async |world| {
        world.start(0, ()).await;
        let prices =
            std::collections::BTreeMap::from_iter((0..9).map(|cents| (format!("item {cents}"), cents)));
        let client = &world.clients[0];
        client
            .repair(&world.run, &Repair::because("typo").set("prices", prices), RepairMode::Apply)
            .await
            .unwrap();
        let refused = client
            .repair(&world.run, &Repair::because("typo").set("prices.a.b", 1), RepairMode::DryRun)
            .await
            .unwrap_err();
        assert!(
            refused.to_string().contains("`item 8`")
                && !refused.without_values().to_string().contains("item")
        );
    });
}

version!(capped {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(cap: Option<f64>) -> String {
        sleep("1h").await;
        format!("{cap:?}")
    }
});

#[test]
fn an_infinity_is_not_set_as_none() {
    World::run(&released!(capped), async |world| {
        world.start(0, Some(1.5)).await;
        let refusal = world.repair(0, &Repair::because("why").set("cap", Some(f64::INFINITY))).await;
        assert!(refusal.unwrap_err().contains("an infinity"));
    });
}
