//! Values that their `Deserialize` does not restore.

use jointlambda::{Embedded, Options};
use jointlambda_local::virtual_time;

use super::{fails, is_refused, run};

/// Types that the macro does not see.
mod unseen {
    use std::collections::{HashMap, HashSet};

    use serde::{Deserialize, Serialize};

    #[derive(Clone, Debug, Serialize, Deserialize)]
    pub(crate) struct Cart {
        pub(crate) cents: u64,
        #[serde(skip)]
        pub(crate) discount: u64,
    }

    #[derive(Clone, PartialEq, Serialize, Deserialize)]
    #[serde(untagged)]
    pub(crate) enum Event {
        Paid { id: u64 },
        Refunded { id: u64 },
    }

    #[derive(Serialize, Deserialize)]
    pub(crate) struct BareCart {
        pub(crate) cents: u64,
        #[serde(skip)]
        pub(crate) discount: u64,
    }

    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    pub(crate) enum BareEvent {
        Paid { id: u64 },
        Refunded { id: u64 },
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    pub(crate) struct Reading {
        pub(crate) mean: f64,
        pub(crate) by_sensor: HashMap<String, HashSet<u64>>,
        #[serde(skip)]
        pub(crate) offset: u64,
    }

    #[derive(Debug, Serialize, Deserialize)]
    pub(crate) struct CachingCart {
        pub(crate) cents: u64,
        #[serde(skip, default = "jointlambda::cache")]
        pub(crate) label: Option<String>,
        #[serde(skip)]
        pub(crate) discount: u64,
    }

    pub(crate) fn cents_of(cart: &Cart) -> u64 {
        cart.cents
    }

    pub(crate) fn length_of(text: &str) -> u64 {
        text.len() as u64
    }
}

#[jointlambda::workflow_mod]
mod flows {
    use jointlambda::{Aborted, add_compensation, child, prelude::*};

    use super::unseen::{self, BareCart, BareEvent, CachingCart, Cart, Event, Reading};

    const HOME: Cloud = Cloud::server("home");

    #[topic]
    pub(super) const CARTS: Topic<Event, Cart> = Topic::with_replies("carts");

    fn cart(discount: u64) -> Cart {
        Cart { cents: 1000, discount }
    }

    #[workflow]
    pub(super) async fn variable(discount: u64) -> u64 {
        let cart = cart(discount);
        step(1).await;
        cart.cents - cart.discount
    }

    #[workflow]
    pub(super) async fn late(harmless: u64) -> u64 {
        let mut total = 0;
        for turn in 0..=harmless {
            let cart = cart(if turn == harmless { 300 } else { 0 });
            step(turn).await;
            total += cart.cents - cart.discount;
        }
        total
    }

    #[workflow]
    pub(super) async fn borrowed(discount: u64) -> u64 {
        let carts = [cart(0), cart(discount)];
        let last = &carts[1..];
        step(1).await;
        last[0].cents - last[0].discount
    }

    #[workflow]
    pub(super) async fn listed(discount: u64) -> u64 {
        let mut total = 0;
        for cart in [cart(0), cart(discount)] {
            total += step(cart.cents - cart.discount).await;
        }
        total
    }

    #[workflow]
    pub(super) async fn beside_an_error(discount: u64) -> u64 {
        let loaded = load(discount).await;
        step(1).await;
        loaded.map_or(0, |cart| cart.cents - cart.discount)
    }

    #[workflow]
    pub(super) async fn branches(discount: u64) -> u64 {
        let (loaded, _) = join!(load(discount), step(1));
        loaded.map_or(0, |cart| cart.cents - cart.discount)
    }

    #[workflow]
    pub(super) async fn returned(discount: u64) -> Cart {
        cart(step(discount).await)
    }

    #[workflow]
    pub(super) async fn argument(is_refund: bool) -> bool {
        step(1).await;
        refunds(if is_refund { Event::Refunded { id: 7 } } else { Event::Paid { id: 7 } }).await
    }

    #[workflow]
    pub(super) async fn slice(discount: u64) -> u64 {
        total(&[cart(0), cart(discount)]).await
    }

    #[workflow]
    pub(super) async fn parent(discount: u64) -> u64 {
        child::<Pay>(cart(discount)).await
    }

    #[workflow(child)]
    pub(super) async fn pay(cart: Cart) -> u64 {
        step(cart.cents - cart.discount).await
    }

    #[workflow]
    pub(super) async fn parent_of_lossy(calls_first: bool) -> u64 {
        child::<LossyChild>(calls_first).await
    }

    #[workflow(child)]
    pub(super) async fn lossy_child(calls_first: bool) -> u64 {
        if calls_first {
            step(1).await;
        }
        let cart = cart(300);
        step(2).await;
        cart.cents - cart.discount
    }

    #[workflow(cleanup = Undo)]
    pub(super) async fn compensated(discount: u64) -> u64 {
        add_compensation::<Undo>(cart(discount)).await;
        step(1).await
    }

    #[workflow(child)]
    pub(super) async fn undo(aborted: Aborted<Cart>) -> u64 {
        total(&aborted.compensations).await
    }

    #[workflow]
    pub(super) async fn replying() -> u64 {
        let mut carts = CARTS.open();
        carts.next().await;
        carts.reply(cart(300)).await;
        step(1).await
    }

    #[workflow]
    pub(super) async fn measured(offset: u64) -> u64 {
        let by_sensor = (0..20).map(|sensor| (format!("{{\"{sensor},"), (0..20).collect())).collect();
        let reading = Reading { mean: f64::NAN, by_sensor, offset };
        step(1).await;
        reading.by_sensor.len() as u64 + reading.offset
    }

    #[workflow]
    pub(super) async fn with_bare_cart(discount: u64) -> u64 {
        let carts = Vec::from([BareCart { cents: 1000, discount }]);
        step(1).await;
        carts[0].cents - carts[0].discount
    }

    #[workflow]
    pub(super) async fn with_bare_event(is_refund: bool) -> bool {
        let event = Some(if is_refund { BareEvent::Refunded { id: 7 } } else { BareEvent::Paid { id: 7 } });
        step(1).await;
        matches!(event, Some(BareEvent::Refunded { .. }))
    }

    /// The skipped field lies in the padding of its struct, and that is inside a tagged enum.
    #[derive(Serialize, Deserialize)]
    struct Flagged {
        cents: u64,
        count: u8,
        #[serde(skip)]
        is_free: bool,
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Line {
        Item(Flagged),
    }

    #[workflow]
    pub(super) async fn seen(is_free: bool) -> bool {
        let line = Line::Item(Flagged { cents: 1000, count: 1, is_free });
        step(1).await;
        let Line::Item(item) = line;
        item.is_free
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Basket {
        prices: Vec<u64>,
        #[serde(skip, default = "jointlambda::cache")]
        total: Option<u64>,
    }

    #[workflow]
    pub(super) async fn cached() -> u64 {
        let basket = Basket { prices: vec![300, 400], total: Some(700) };
        step(1).await;
        basket.total.unwrap_or_else(|| basket.prices.iter().sum())
    }

    #[workflow]
    pub(super) async fn cached_and_skipped() -> (u64, Option<String>) {
        let cart = CachingCart { cents: 1000, label: None, discount: 300 };
        step(1).await;
        (cart.cents - cart.discount, cart.label)
    }

    fn describe(error: &anyhow::Error) -> u64 {
        unseen::length_of(&error.to_string())
    }

    #[workflow]
    pub(super) async fn only_messages() -> u64 {
        let loaded = load(0).await;
        let parsed = "x".parse::<u64>().map_err(anyhow::Error::new);
        step(1).await;

        let length = parsed.unwrap_or_else(|error| describe(&error));
        match &loaded {
            Ok(cart) => unseen::cents_of(cart) + length,
            Err(error) => describe(error),
        }
    }

    #[function]
    async fn step(number: u64) -> u64 {
        number
    }

    #[function]
    async fn load(discount: u64) -> anyhow::Result<Cart> {
        Ok(cart(discount))
    }

    #[function]
    async fn refunds(event: Event) -> bool {
        matches!(event, Event::Refunded { .. })
    }

    #[function]
    async fn total(carts: &[Cart]) -> u64 {
        carts.iter().map(|cart| cart.cents - cart.discount).sum()
    }
}

#[test]
fn a_skipped_field_with_a_value_fails_the_run() {
    assert_eq!(run::<flows::Variable>(0), Ok(1000));
    fails::<flows::Variable>(300, "failed to keep cart: a `Cart` is restored as another value");
}

#[test]
fn a_loss_is_found_after_many_harmless_values() {
    fails::<flows::Late>(300, "failed to keep cart");
}

#[test]
fn a_loss_is_found_in_each_form_of_a_variable() {
    assert_eq!(run::<flows::Borrowed>(0), Ok(1000));
    fails::<flows::Borrowed>(300, "`Cart`");
    assert_eq!(run::<flows::Listed>(0), Ok(2000));
    fails::<flows::Listed>(300, "`Cart`");
    assert_eq!(run::<flows::BesideAnError>(0), Ok(1000));
    fails::<flows::BesideAnError>(300, "`Cart`");
}

#[test]
fn a_loss_is_found_in_results() {
    assert_eq!(run::<flows::Branches>(0), Ok(1000));
    fails::<flows::Branches>(300, "`Cart`");
    fails::<flows::Returned>(300, "`Cart`");
}

#[test]
fn a_loss_is_found_in_arguments() {
    assert_eq!(run::<flows::Argument>(false), Ok(false));
    fails::<flows::Argument>(true, "the arguments of `refunds`");
    assert_eq!(run::<flows::Slice>(0), Ok(2000));
    fails::<flows::Slice>(300, "the arguments of `total`");
}

#[test]
fn a_loss_is_found_in_inputs_and_compensations() {
    is_refused::<flows::Pay>(unseen::Cart { cents: 1000, discount: 300 }, "failed to keep the input");
    assert_eq!(run::<flows::Parent>(0), Ok(1000));
    fails::<flows::Parent>(300, "the input of a child run");
    assert_eq!(run::<flows::Compensated>(0), Ok(1));
    fails::<flows::Compensated>(300, "a compensation");
}

#[test]
fn a_loss_in_a_child_fails_its_parent() {
    fails::<flows::ParentOfLossy>(false, "failed to keep cart");
    fails::<flows::ParentOfLossy>(true, "failed to keep cart");
}

#[test]
fn a_loss_is_found_in_messages_and_replies() {
    virtual_time(0, async {
        let config = Embedded::<flows::Replying>::config();
        let clouds = Embedded::<flows::Replying>::new(config, Options::default()).unwrap();
        let client = clouds.client();
        let run = client.start("key", ()).await.unwrap();

        let refused = client.send("key", &flows::CARTS, "1", unseen::Event::Refunded { id: 7 }).await;
        let refused = anyhow::Error::new(refused.expect_err("it would arrive as `Paid`"));
        assert!(format!("{refused:#}").contains("`Event`"), "{refused:#}");

        client.send("key", &flows::CARTS, "2", unseen::Event::Paid { id: 7 }).await.unwrap();
        let failure = anyhow::Error::new(clouds.follow(&run).await.unwrap_err());
        assert!(format!("{failure:#}").contains("failed to keep a reply"), "{failure:#}");
    });
}

#[test]
fn a_nan_and_the_order_of_a_map_are_no_loss_and_hide_none() {
    assert_eq!(run::<flows::Measured>(0), Ok(20));
    fails::<flows::Measured>(1, "`Reading`");
}

#[test]
fn a_doubtful_type_that_cannot_be_compared_is_refused_at_the_start() {
    is_refused::<flows::WithBareCart>(300, "`BareCart` has a field that serde skips");
    is_refused::<flows::WithBareEvent>(true, "`BareEvent` is an untagged enum");
    is_refused::<flows::Seen>(true, "`Flagged` has a field that serde skips");
}

#[test]
fn a_declared_cache_is_reset_and_excuses_no_other_field() {
    assert_eq!(run::<flows::Cached>(()), Ok(700));
    is_refused::<flows::CachedAndSkipped>((), "`CachingCart` has a field that serde skips");
}

#[test]
fn other_modules_may_get_the_value_beside_a_stored_error_and_its_text() {
    assert_eq!(run::<flows::OnlyMessages>(()), Ok(1000 + "invalid digit found in string".len() as u64));
}

#[jointlambda::function]
async fn is_refund(event: &unseen::Event) -> bool {
    matches!(event, unseen::Event::Refunded { .. })
}

#[jointlambda::workflow_mod]
mod importer {
    use jointlambda::prelude::*;

    use super::{is_refund, unseen::Event};

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub(super) async fn refund() -> bool {
        is_refund(&Event::Paid { id: 7 }).await || is_refund(&Event::Refunded { id: 7 }).await
    }
}

#[test]
fn the_argument_of_an_imported_function_is_compared_too() {
    fails::<importer::Refund>((), "the arguments of `is_refund`");
}
