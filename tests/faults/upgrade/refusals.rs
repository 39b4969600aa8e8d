//! An edit that would change what a run means is refused, with what to write.

use jointlambda::runs::Upgraded;
use jointlambda_lock::Version;
use jointlambda_runtime::untyped::AnyWorkflow;

use crate::upgrade::{
    everyday::{Gift, ORDER, Order, PAID, first, step_after, through},
    released, version,
    world::{MINUTE, World, check, effects, lock_of},
};

version!(kept_longer {
    use super::Order;

    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: Order) -> String {
        let total = order.cents * 2;
        let (ticket, answer) = callback::<bool>();
        let tax = total / 5;
        ask(ticket).await;
        let paid = answer.within("1h").await;
        println!("{tax}");
        note("ship").await;
        format!("{order:?} {total} {paid:?}")
    }
});

version!(lost_field {
    #[derive(Debug, Serialize, Deserialize)]
    pub(crate) struct Order { cents: u64, extra: Option<super::Gift> }

    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: Order) -> String {
        let total = order.cents * 2;
        let (ticket, answer) = callback::<bool>();
        ask(ticket).await;
        let paid = answer.within("1h").await;
        note("ship").await;
        format!("{order:?} {total} {paid:?}")
    }
});

version!(ships_first {
    use super::Order;

    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: Order) -> String {
        let total = order.cents * 2;
        let (ticket, answer) = callback::<bool>();
        note("ship").await;
        ask(ticket).await;
        let paid = answer.within("1h").await;
        format!("{order:?} {total} {paid:?}")
    }
});

version!(other_signal {
    use super::Order;

    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: Order) -> String {
        let total = order.cents * 2;
        let (ticket, answer) = callback::<u8>();
        ask(ticket).await;
        let paid = answer.within("1h").await;
        note("ship").await;
        format!("{order:?} {total} {paid:?}")
    }
});

version!(in_a_loop {
    use super::Order;

    #[workflow(lock = "empty.lock")]
    #[expect(clippy::never_loop, reason = "only the place of the wait matters")]
    pub(crate) async fn run(order: Order) -> String {
        let total = order.cents * 2;
        let (ticket, answer) = callback::<bool>();
        ask(ticket).await;
        let paid = loop { break answer.within("1h").await };
        note("ship").await;
        format!("{order:?} {total} {paid:?}")
    }
});

version!(no_wait {
    use super::Order;

    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: Order) -> String {
        let total = order.cents * 2;
        let (ticket, answer) = callback::<bool>();
        ask(ticket).await;
        let paid = true;
        note("ship").await;
        format!("{order:?} {total} {paid:?}")
    }
});

version!(renamed_counter {
    use super::Order;

    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: Order) -> String {
        let mut sum = order.cents * 2;
        let (ticket, answer) = callback::<bool>();
        ask(ticket).await;
        let paid = answer.within("1h").await;
        note("ship").await;
        format!("{order:?} {sum} {paid:?}")
    }
});

version!(dollars {
    use super::Order;

    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: Order) -> String {
        let total = order.cents / 50;
        let (ticket, answer) = callback::<bool>();
        ask(ticket).await;
        let paid = answer.within("1h").await;
        note("ship").await;
        format!("{order:?} {total} {paid:?}")
    }

    #[upgrade(from = "cd054f88", var = total)]
    fn to_dollars(total: u64) -> u64 { total / 100 }
});

version!(dollars_later {
    use super::Order;

    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: Order) -> String {
        let total = order.cents / 50;
        let (ticket, answer) = callback::<bool>();
        ask(ticket).await;
        let paid = answer.within("1h").await;
        note("pack").await;
        note("ship").await;
        format!("{order:?} {total} {paid:?}")
    }
});

version!(cents_again {
    use super::Order;

    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: Order) -> String {
        let total = order.cents * 2;
        let (ticket, answer) = callback::<bool>();
        ask(ticket).await;
        let paid = answer.within("1h").await;
        note("ship").await;
        format!("{order:?} {total} {paid:?}")
    }

    #[upgrade(from = "0699c4f5", var = total)]
    fn to_cents(total: u64) -> u64 { total * 100 }
});

version!(wrong_type {
    use super::Order;

    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: Order) -> String {
        let total = order.cents / 50;
        let (ticket, answer) = callback::<bool>();
        ask(ticket).await;
        let paid = answer.within("1h").await;
        note("ship").await;
        format!("{order:?} {total} {paid:?}")
    }

    #[upgrade(from = "cd054f88", var = total)]
    fn to_dollars(total: u64) -> f64 { total as f64 }
});

version!(asks_early {
    use super::Order;

    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: Order) -> String {
        let total = order.cents * 2;
        let (ticket, answer) = callback::<bool>();
        ask(ticket).await;
        sleep("1h").await;
        let paid = answer.within("1h").await;
        note("ship").await;
        format!("{order:?} {total} {paid:?}")
    }
});

version!(asks_early_for_more {
    use super::Order;

    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: Order) -> String {
        let total = order.cents * 2;
        let (ticket, answer) = callback::<u8>();
        ask(ticket).await;
        sleep("1h").await;
        let paid = answer.within("1h").await;
        note("ship").await;
        format!("{order:?} {total} {paid:?}")
    }
});

version!(branches {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run() -> String {
        let (left, right) = join!(async { sleep("1h").await; 1 }, async { sleep("2h").await; 2 });
        format!("{left} {right}")
    }
});

version!(swapped {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run() -> String {
        let (left, right) = join!(async { sleep("2h").await; 2 }, async { sleep("1h").await; 1 });
        format!("{left} {right}")
    }
});

version!(dollars_renamed {
    use super::Order;

    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: Order) -> String {
        let sum = order.cents / 50;
        let (ticket, answer) = callback::<bool>();
        ask(ticket).await;
        let paid = answer.within("1h").await;
        note("ship").await;
        format!("{order:?} {sum} {paid:?}")
    }

    #[upgrade(from = "cd054f88", var = total)]
    fn to_dollars(total: u64) -> u64 { total / 100 }
});

version!(arms {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: super::Order) -> String {
        if order.cents > 9 { sleep("1h").await; "large" } else { sleep("1h").await; "small" }.to_owned()
    }
});

version!(arms_inverted {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: super::Order) -> String {
        if order.cents <= 9 { sleep("1h").await; "small" } else { sleep("1h").await; "large" }.to_owned()
    }
});

version!(reminds {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: super::Order) -> String {
        sleep("1h").await;
        note(&order.cents.to_string()).await;
        sleep("2h").await;
        String::new()
    }
});

version!(reminds_later {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: super::Order) -> String {
        sleep("2h").await;
        note(&order.cents.to_string()).await;
        sleep("3h").await;
        String::new()
    }
});

version!(keeps_order {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: super::Order) -> String {
        sleep("1h").await;
        note(&order.cents.to_string()).await;
        sleep("2h").await;
        order.cents.to_string()
    }

    #[upgrade(from = "20c68470", var = order)]
    fn unknown() -> super::Order { super::Order { cents: 0, ..super::ORDER } }
});

version!(numbers {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: super::Order) -> String {
        for item in [1_u8, 2, 3] {
            note(&item.to_string()).await;
            sleep("1h").await;
        }
        String::new()
    }
});

version!(texts {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(order: super::Order) -> String {
        for item in ["a"] {
            note(item).await;
            sleep("1h").await;
        }
        String::new()
    }

    #[upgrade(from = "1ca4c7fe", var = "for item")]
    fn texts(old: Vec<u8>) -> Vec<String> { old.iter().map(|item| format!("#{item}")).collect() }
});

/// Edits the entry of the first definition, as a user would.
pub(super) fn edited([old, new]: [AnyWorkflow; 2], edit: impl FnOnce(&mut Version)) -> [AnyWorkflow; 2] {
    let mut file = lock_of(new);
    edit(&mut file.versions[0]);
    [old, new.with_lock(&file.to_string())]
}

/// The run must end on its old definition.
fn refusal(releases: &[AnyWorkflow]) -> String {
    let (Upgraded::Refused { why, help }, result) = through(releases) else {
        panic!("{} has moved", releases[1].type_name)
    };
    assert_eq!(result, PAID);
    format!("{why}; {help}")
}

#[test]
fn the_check_and_the_move_give_the_same_reason() {
    for (releases, expected) in [
        (released!(first, kept_longer), "#[upgrade(from = \"cd054f88\", var = tax)]"),
        (released!(first, ships_first), "`note` now comes before this site, so a migrated run would skip it"),
        (released!(ships_first, first), "would repeat it"),
        (released!(first, other_signal), "the signal has another type"),
        (released!(asks_early, asks_early_for_more), "the signal of `answer` has another type"),
        (released!(first, in_a_loop), "the loops or branches around it have changed"),
        (released!(first, no_wait), "the site is gone"),
        (released!(first, renamed_counter), "if it was `total`"),
        (released!(first, wrong_type), "`to_dollars` does not return the type of `total`"),
    ] {
        let refusal = refusal(&releases);
        let reviews = releases[1].described().unwrap().review(&lock_of(releases[1]));
        let mut errors = reviews.iter().filter_map(|review| review.error());
        assert!(
            refusal.contains(expected) && errors.any(|error| error.to_string().ends_with(&refusal)),
            "{refusal}"
        );
    }
}

#[test]
fn a_value_that_would_lose_a_field_stays() {
    assert!(refusal(&released!(first, lost_field)).starts_with("`order` would lose the field `gift`; write"));
}

#[test]
fn branches_that_change_places_neither_go_in_place_nor_move() {
    assert!(check(released!(branches, swapped)[1]).contains("branches"));
}

#[test]
fn the_user_decides_in_the_file() {
    let stays = edited(released!(first, no_wait), |old| {
        old.moves = old.sites.iter().map(|site| (site.id.clone(), "stays".to_owned())).collect()
    });
    assert!(check(stays[1]).is_empty() && refusal(&stays).contains("`stays`"));
    let renamed = edited(released!(first, renamed_counter), |old| {
        old.renamed = [("total".to_owned(), "sum".to_owned())].into()
    });
    let accepted = edited(released!(ships_first, first), |old| {
        old.accepts = ["note".to_owned()].into();
        old.moves.insert("note".to_owned(), "stays".to_owned());
    });
    for releases in [renamed, accepted] {
        assert_eq!(
            (check(releases[1]), through(&releases)),
            (String::new(), (Upgraded::Moved, PAID.to_owned()))
        );
    }
    assert_eq!(effects(), ["ship", "ship"]);
}

#[test]
fn a_new_meaning_needs_a_function_in_both_directions() {
    assert_eq!(through(&released!(first, dollars)), (Upgraded::Moved, PAID.replace("600", "6")));
    for [.., without] in [released!(first, dollars, dollars_later), released!(first, dollars, first)] {
        assert!(check(without).contains("has changed the meaning of `total`"), "{}", check(without));
    }
    assert_eq!(through(&released!(first, dollars, cents_again)), (Upgraded::Moved, PAID.to_owned()));
}

#[test]
fn neither_a_new_name_nor_a_rollback_gets_around_a_translation() {
    let [old, _, new] = released!(first, dollars, dollars_renamed);
    let renamed = edited([old, new], |old| old.renamed = [("total".to_owned(), "sum".to_owned())].into());
    assert!(refusal(&renamed).contains("`sum` was `total`"));
    let [_, abandoned, _, new] = released!(first, step_after, first, dollars);
    assert!(refusal(&[abandoned, new]).contains("the meaning of `total`"));
}

#[test]
fn equal_waits_are_told_apart_by_their_conditions_and_others_by_their_places() {
    assert!(check(released!(arms, arms_inverted)[1]).contains("the site is gone"));
    let [old, new] = released!(reminds, reminds_later);
    assert_eq!(old.definition.hash, new.definition.hash);
}

#[test]
fn a_function_for_a_missing_variable_leaves_a_stored_one_alone() {
    for (minutes, cents) in [(0, "300"), (60, "0")] {
        World::run(&released!(reminds, keeps_order), async |world| {
            world.start(0, ORDER).await;
            world.after(MINUTE * minutes).await;
            assert_eq!((world.upgrade(1).await, &*world.result().await), (Upgraded::Moved, cents));
        });
    }
}

#[test]
fn a_function_translates_the_rest_of_a_loop() {
    World::run(&released!(numbers, texts), async |world| {
        world.start(0, ORDER).await;
        world.upgrade(1).await;
        world.result().await;
        assert_eq!(effects(), ["1", "#2", "#3"]);
    });
}

version!(with_child {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run() -> Result<String, String> {
        child::<Audit>(()).await?;
        Ok(book(2 + 3, "yen").await)
    }

    #[workflow(child)]
    pub(crate) async fn audit() -> Result<(), String> {
        Err("a bug".to_owned())
    }

    #[function]
    async fn book(cents: u64, unit: &str) -> String { format!("{cents} {unit}") }
});

version!(without_child {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run() -> Result<String, String> {
        Ok(book(2 + 3, "yen").await)
    }

    #[upgrade(from = "ac834d8a", step = audit)]
    fn booking() -> (u64, String) { (5, "yen".to_owned()) }

    #[function]
    async fn book(cents: u64, unit: &str) -> String { format!("{cents} {unit}") }
});

#[test]
fn a_redrive_passes_a_child_that_a_release_has_removed() {
    let releases = edited(released!(with_child, without_child), |old| {
        old.moves.values_mut().for_each(|to| "book".clone_into(to))
    });
    assert_eq!(check(releases[1]), "");

    World::run(&releases, async |world| {
        world.start(0, ()).await;
        assert_eq!(world.outcome().await, "a bug");
        world.clients[1].redrive_upgraded(&world.run).await.unwrap();
        assert_eq!(world.outcome().await, "5 yen");
    });
}
