//! Tests the contracts of the Backend-Shim on PostgreSQL with 32 callers at a time, and the promises that
//! only this store makes.

use std::{
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use jointlambda::RunId;
use jointlambda_runtime::id::{Digest, Incarnation, ObjectKey};
use jointlambda_runtime::{
    backend::{Delivery, Handler, NewRow},
    error::{Fault, GivenUp},
    id::RowKey,
};
use jointlambda_server::{Served, Workers};
use jointlambda_postgres_tests::{
    deployment::{connected, deployed, settings},
    postgres::{Disk, Postgres},
    workflows::sums::Sums,
};
use jointlambda_testkit::conformance::{self, Subject};

/// A receiver that can be replaced for each check.
#[derive(Default)]
struct Switch(RwLock<Option<Arc<dyn Handler>>>);

impl Switch {
    fn now(&self) -> Arc<dyn Handler> {
        let now = self.0.read().unwrap_or_else(PoisonError::into_inner);
        now.clone().expect("a receiver is attached before anything is sent")
    }
}

#[async_trait]
impl Handler for Switch {
    async fn handle(&self, function: &str, envelope: Bytes, delivery: Delivery) -> Result<(), Fault> {
        self.now().handle(function, envelope, delivery).await
    }

    async fn abandon(&self, function: &str, envelope: Bytes, given_up: GivenUp) -> Result<(), Fault> {
        self.now().abandon(function, envelope, given_up).await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postgresql_keeps_all_contracts() {
    let server = Arc::new(Postgres::start(Disk::IsQuick));
    keeps_all_contracts(server.clone(), &server.address()).await;
}

/// Tests a server that is reached at `address`.
pub(crate) async fn keeps_all_contracts(server: Arc<Postgres>, address: &str) {
    let own = connected::<Sums>(address);
    let switch = Arc::new(Switch::default());
    let served = |name: &str| Served { name: name.to_owned(), memory_mb: 1, time: Duration::from_secs(60) };
    let functions = ["echo", "fails", "sweeper"].map(served).to_vec();
    let names = deployed::<Sums>(address).1;
    let settings = settings(address);
    let workers = Workers::receive(&settings, own.clone(), names.clone(), functions, switch.clone());
    let workers = workers.await.expect("they start");
    // The time is known once the table has answered.
    own.backend.table.ask_time().await.expect("it answers");
    // An event as a process leaves it that died a second ago.
    let events = server.clone();
    let lose = move |function: &str, envelope: Bytes| {
        let (function, hex) = (names.of(function), hex::encode(envelope));
        events.ask(&format!(
            "insert into jl.events (function, envelope, leased, visible_at) \
             values ('{function}', decode('{hex}', 'hex'), true, now() - interval '1 s')"
        ));
    };
    let subject = Subject::new(own.backend.clone(), "postgresql").losing(lose).served_by(move |receiver| {
        *switch.0.write().unwrap_or_else(PoisonError::into_inner) = Some(receiver);
    });
    conformance::run(conformance::table(), &subject).await.assert_passed();
    conformance::run(conformance::objects(), &subject).await.assert_passed();
    conformance::run(conformance::functions(), &subject).await.assert_passed();
    conformance::run(conformance::delays(), &subject).await.assert_passed();
    conformance::run(conformance::lost(), &subject).await.assert_passed();
    workers.stop().await;
    assert_eq!(server.ask("select count(*) from jl.events"), "0", "events are left");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_has_expired_goes_and_nothing_else() {
    let server = Postgres::start(Disk::IsQuick);
    let workers = Workers::start::<Sums>(settings(&server.address())).await.expect("they start");
    let table = connected::<Sums>(&server.address()).backend.table;
    table.ask_time().await.expect("it answers");
    let key = |name: &str| RowKey::run(&RunId::derive("expiry", name));
    for (name, expires_at) in [("gone", table.now() - 1), ("kept", table.now() + 3_600_000), ("for ever", 0)]
    {
        let row = NewRow { body: "x".into(), expires_at, ..NewRow::default() };
        table.create(&key(name), row).await.expect("it is made");
    }
    server.ask("insert into jl.objects values ('old', 'x', now() - interval '1 year'), ('new', 'x', now())");
    // An object of a run with a far deadline outlasts the lifetime that these workers set.
    let far = ObjectKey::new(&Incarnation::of(&RunId::derive("expiry", "far"), 1), &Digest::of(b"x"));
    let objects = connected::<Sums>(&server.address()).backend.objects;
    objects.put_until(&far, "x".into(), table.now() + 200 * 86_400_000).await.expect("it is stored");
    server.ask("update jl.objects set put_at = put_at - interval '199 days' where key not in ('old', 'new')");
    while table.get(&key("gone")).await.expect("it answers").is_some()
        || server.ask("select count(*) from jl.objects") == "3"
    {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    for name in ["kept", "for ever"] {
        assert!(table.get(&key(name)).await.expect("it answers").is_some(), "{name}");
    }
    assert_eq!(server.ask("select key from jl.objects where key in ('old', 'new')"), "new");
    assert!(objects.get(&far, 1).await.expect("it answers").is_some());
    workers.stop().await;
}
