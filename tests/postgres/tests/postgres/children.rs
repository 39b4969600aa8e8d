//! Children and messages through releases, and in a database with a new name.

use jointlambda::{Client, Status, Workflow, runs::RunReport};

use crate::{
    hand_off::{counting, sum},
    prelude::*,
};

macro_rules! version {
    ($name:ident, $tax:literal, $tip:literal) => {
        #[jointlambda::workflow_mod]
        mod $name {
            use jointlambda::{Topic, child, prelude::*};

            const HOME: Cloud = Cloud::server("home");

            #[topic]
            pub(crate) const PRICES: Topic<u64> = Topic::named("prices");

            #[workflow(show(total))]
            pub(crate) async fn tab() -> u64 {
                let mut prices = PRICES.open();
                let mut total = 0;
                while let price @ 1.. = prices.next().await {
                    total += child::<Bill>(price).await;
                }
                total + $tip
            }

            /// A large bill waits for a discount.
            #[workflow(child)]
            pub(crate) async fn bill(price: u64) -> u64 {
                let mut discounts = PRICES.open();
                let discount = if price > 100 { discounts.next().await } else { 0 };
                add(price - discount, $tax).await
            }

            #[function]
            async fn add(x: u64, y: u64) -> u64 {
                x + y
            }
        }
    };
}

version!(first, 1, 0);
version!(new_child, 2, 0);
version!(new_parent, 1, 1_000);

#[jointlambda::workflow_mod]
pub(crate) mod wide {
    use jointlambda::{child, prelude::*};

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub(crate) async fn bills(count: u64) -> u64 {
        fan_out(0..count, async |_| child::<super::first::Bill>(1).await).await.iter().sum()
    }
}

#[jointlambda::workflow_mod]
mod impatient {
    use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

    use jointlambda::{child, prelude::*};

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub(crate) async fn order() -> bool {
        let is_shipped = catch(child::<Shipment>(())).within("1s").await.is_ok();
        report(is_shipped).await
    }

    #[workflow(child)]
    pub(crate) async fn shipment() {
        ship().await;
    }

    #[function]
    async fn report(is_shipped: bool) -> bool {
        is_shipped
    }

    #[function]
    async fn ship() {
        HAS_SHIPPED.store(true, SeqCst);
    }

    pub(crate) static HAS_SHIPPED: AtomicBool = AtomicBool::new(false);
}

fn client<W: Workflow>(address: &str) -> Client<W> {
    jointlambda::client(&format!("clouds.HOME.database = {address:?}")).expect("they are settings")
}

async fn send<W>(client: &Client<W>, key: &str, price: u64) {
    client.send(key, &first::PRICES, &price.to_string(), price).await.expect("it is accepted");
}

async fn until<W>(client: &Client<W>, key: &str, is_reached: impl Fn(&RunReport) -> bool) -> RunReport {
    let report = async || client.report(&client.run_id(key)).await.expect("it exists");
    eventually("a state of the run", async || Some(report().await).filter(&is_reached)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn parents_and_children_change_independently() {
    assert_eq!(first::Tab::definition().hash, new_child::Tab::definition().hash);
    let server = Postgres::shared();
    let address = server.address();
    let (old, new) = (client::<first::Tab>(&address), client::<new_child::Tab>(&address));
    let workers = serve::<first::Tab>(settings(&address)).await;
    for key in ["paid", "cancelled"] {
        old.start(key, ()).await.expect("it starts");
    }
    send(&old, "paid", 500).await;
    send(&old, "cancelled", 500).await;
    let child = until(&old, "paid", |tab| !tab.children.is_empty()).await.children.remove(0).run.key;
    until(&old, "cancelled", |tab| !tab.children.is_empty()).await;
    workers.stop().await;

    // No binary has both the open parents and their open children.
    let parents = serve::<new_child::Tab>(settings(&address)).await;
    let children = serve::<new_parent::Tab>(settings(&address)).await;
    send(&client::<new_child::Bill>(&address), &child, 100).await;
    until(&new, "paid", |tab| tab.shown["total"] == 401).await;
    for price in [10, 0] {
        send(&client::<new_parent::Tab>(&address), "paid", price).await;
    }
    assert_eq!(new.result(&new.run_id("paid")).await.expect("it returns"), 413);
    new.cancel(&new.run_id("cancelled")).await.expect("it exists");
    until(&new, "cancelled", |tab| tab.children[0].run.status == Status::Cancelled).await;
    tokio::join!(parents.stop(), children.stop());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_child_may_change_after_its_database_was_renamed() {
    let server = Postgres::shared();
    register::<first::Tab>(&server.address()).await;
    let run = client::<first::Tab>(&server.address()).start("k", ()).await.expect("it starts");
    let restored = server.restored();
    let address = restored.address();
    let workers = serve::<new_child::Tab>(settings(&address)).await;
    let tabs = client::<new_child::Tab>(&address);
    for price in [10, 0] {
        send(&tabs, "k", price).await;
    }
    assert_eq!(tabs.result(&run).await.expect("it returns"), 12);
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_child_joins_a_parent_whose_stage_has_no_prefix() {
    let server = Postgres::shared();
    server.ask(jointlambda_server::SCHEMA);
    server.ask("insert into jl.rows (key, body, bytes, expires_at) values ('s/tab-prod-', '', 0, 0)");
    let file = format!("[clouds.HOME]\ndatabase = {:?}\nstage = \"prod\"", server.address());
    let workers = serve::<first::Tab>(of_tests(Settings::toml(&file))).await;
    let tabs = jointlambda::client::<first::Tab>(&file).expect("they are settings");
    let run = tabs.start("k", ()).await.expect("it starts");
    for price in [10, 0] {
        send(&tabs, "k", price).await;
    }
    assert_eq!(tabs.result(&run).await.expect("it returns"), 11);
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_parent_without_functions_starts_many_children_without_a_sweep() {
    let server = Postgres::shared();
    let workers = serve::<wide::Bills>(without_repair(&server.address())).await;
    assert_eq!(run(&client::<wide::Bills>(&server.address()), "k", 300).await, 600);
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_events_of_a_child_need_no_statement_of_their_own() {
    let server = counting();
    let workers = serve::<wide::Bills>(without_repair(&server.address())).await;
    let bills = client::<wide::Bills>(&server.address());

    // Workers that stall take no hand-offs. So this must be reached once.
    let mut keys = 0..;
    eventually("a child without a separate event", async || {
        server.ask("select pg_stat_statements_reset()");
        assert_eq!(run(&bills, &keys.next().expect("there are enough").to_string(), 1).await, 2);
        sum(&server, "calls", "^with asked") == 0
    })
    .await;
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_queued_call_of_a_child_that_has_timed_out_does_not_begin() {
    let server = Postgres::shared();
    let address = server.address();
    register::<impatient::Order>(&address).await;

    let workers = serve::<impatient::Order>(settings(&address).only(["report"])).await;
    assert!(!run(&client::<impatient::Order>(&address), "k", ()).await);
    workers.stop().await;

    let workers = serve::<impatient::Order>(settings(&address)).await;
    is_drained(&server).await;
    workers.stop().await;
    assert!(!impatient::HAS_SHIPPED.load(std::sync::atomic::Ordering::SeqCst));
}
