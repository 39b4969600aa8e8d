//! What points at a run keeps the run from its early removal, and goes with its purge.

use std::{
    cell::Cell,
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::Bytes;
use jointlambda::{
    Client, Options, RunError, StartError, Status, Workflow,
    runs::{Repair, RepairMode, SendError},
};
use jointlambda_local::{
    LocalClouds,
    embedded::{add_children, config_of},
};
use jointlambda_runtime::{
    Runtime,
    backend::{Arrival, Arrived, Backend, Created, Invocation, NewRow, Sent},
    id::{ObjectKey, RowKey},
    sweep_all,
    untyped::AnyWorkflow,
};
use jointlambda_testkit::layer::{self, Layer, Result};
use tokio::{sync::Notify, time::sleep};

const HOUR: Duration = Duration::from_hours(1);

/// The same account in two releases, which differ only in `series`.
macro_rules! account {
    ($module:ident, $series:tt) => {
        #[jointlambda::workflow_mod]
        mod $module {
            use jointlambda::{Successor, child, prelude::*, select};

            const HOME: Cloud = Cloud::server("home");

            #[topic]
            pub(crate) const EARN: Topic<u64, u64> = Topic::with_replies("earn");
            #[topic]
            pub(crate) const REFUND: Topic<u64, u64> = Topic::with_replies("refund");

            /// Takes one message. After 13 points it fails, after 0 it ends, and otherwise it hands over.
            #[workflow(child, series = $series, deadline = "400 days")]
            pub(crate) async fn account(mut points: u64) -> Result<(), u64> {
                let (mut earned, mut refunded) = (EARN.open(), REFUND.open());
                select! {
                    more = earned.next() => {
                        points += more;
                        earned.reply(points).await;
                        match more {
                            13 => return Err(points),
                            0 => return Ok(()),
                            _ => {}
                        }
                    }
                    less = refunded.next() => {
                        points -= less;
                        refunded.reply(points).await;
                    }
                }
                child::<Account>(points).detach(Successor).await;
                Ok(())
            }
        }
    };
}

account!(holding, "hold");
account!(restarting, "restart");

#[jointlambda::workflow_mod]
mod sagas {
    use jointlambda::{Aborted, prelude::*};

    const HOME: Cloud = Cloud::server("home");

    #[workflow(cleanup = Undo, deadline = "400 days")]
    pub(crate) async fn saga() -> Result<(), ()> {
        Err(())
    }

    #[workflow(child)]
    pub(crate) async fn undo(_aborted: Aborted) -> Result<(), ()> {
        Err(())
    }

    #[workflow(cleanup = LongUndo, deadline = "400 days")]
    pub(crate) async fn long_saga() -> Result<(), ()> {
        Err(())
    }

    #[workflow(child, deadline = "400 days")]
    pub(crate) async fn long_undo(_aborted: Aborted) -> Result<(), ()> {
        Err(())
    }
}

/// Puts a text into every kind of key and value.
#[jointlambda::workflow_mod]
mod marking {
    use jointlambda::{Aborted, Limit, Stream, Successor, add_compensation, child, prelude::*};

    const HOME: Cloud = Cloud::server("home");
    const PER_CUSTOMER: Limit = Limit::named("customers").at_once(1);

    #[topic]
    pub(crate) const NOTES: Topic<String, String> = Topic::with_replies("notes");
    #[stream]
    const WORDS: Stream<String> = Stream::named("words");

    /// The first run hands over, and the second one returns an `Err`, so that it holds the series and has a cleanup.
    #[workflow(child, context, series = "hold", cleanup = Forget, deadline = "365 days", lock = "empty.lock")]
    pub(crate) async fn customer(text: String, is_first: bool) -> Result<(), String> {
        let mut notes = NOTES.open();
        jointlambda::tag("customer", &text);
        add_compensation::<Forget>(text.clone()).await;
        let note = notes.next().await;
        notes.reply(note.clone()).await;

        let echoes =
            fan_out([1, 2_000, 60_000], async |times| echo(note.repeat(times), text.clone()).await).await;
        let (ticket, signal) = callback::<String>();
        ask(ticket, text.clone()).await;
        let answered = signal.await;
        _ = refuse(answered).await;

        child::<Errand>(echoes.concat()).key(format!("{text}-{is_first}")).await;
        if !is_first {
            return Err(text);
        }
        child::<Customer>((text, false)).detach(Successor).await;
        Ok(())
    }

    #[workflow(child, context)]
    pub(crate) async fn errand(text: String) -> String {
        echo(text, String::new()).await
    }

    #[workflow(child, context)]
    pub(crate) async fn forget(aborted: Aborted<String>) -> String {
        echo(aborted.compensations.concat(), aborted.key).await
    }

    #[function(limit = PER_CUSTOMER.of(&customer))]
    async fn echo(text: String, customer: String) -> String {
        let written = WORDS.write(async |out| {
            out.emit(customer);
            Ok::<_, ()>(())
        });
        _ = written.await;
        text
    }

    #[function]
    async fn ask(ticket: Ticket, text: String) {
        super::TICKETS.lock().unwrap().push((ticket, text));
    }

    #[function(retry(attempts = 2, backoff = "5m"))]
    async fn refuse(text: String) -> Result<(), String> {
        Err(text)
    }
}

#[jointlambda::workflow_mod]
mod texts {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub(crate) async fn batched(text: String) -> usize {
        length(text).await
    }

    /// The value of its first call is an object.
    #[workflow]
    pub(crate) async fn suspended(text: String) -> usize {
        length(inflate(text).await).await
    }

    #[function(batch(size = 4, wait = "1s"))]
    async fn length(texts: Vec<String>) -> Vec<usize> {
        texts.iter().map(String::len).collect()
    }

    #[function]
    async fn inflate(text: String) -> String {
        super::RESUMED.notified().await;
        text.repeat(100_000)
    }
}

const MARKER: &str = "Zebediah";

/// Ends the call of `inflate`.
static RESUMED: Notify = Notify::const_new();

thread_local! {
    /// How far the wall clock is ahead of the monotonic one, which stops on a suspended machine.
    static SUSPENDED_MS: Cell<u64> = const { Cell::new(0) };
}

static TICKETS: Mutex<Vec<(jointlambda::prelude::Ticket, String)>> = Mutex::new(Vec::new());

/// A database with the workers of one release. It remembers the keys of all that is written.
struct Database {
    clouds: LocalClouds,
    written: Written,
    sweepers: Vec<Runtime>,
}

impl Database {
    fn new<W: Workflow>() -> (Self, Client<W>) {
        let mut config = config_of(W::definition());
        add_children(AnyWorkflow::of::<W>(), &mut config);
        config.clouds[0].object_lifetime = 1_000 * 24 * HOUR;

        let mut database = Database {
            clouds: LocalClouds::new(config).unwrap(),
            written: Written::default(),
            sweepers: Vec::new(),
        };
        let client = database.release();
        (database, client)
    }

    /// Replaces the workers, and returns a client of the same release.
    fn release<W: Workflow>(&mut self) -> Client<W> {
        let backends = vec![self.written.clone().over(self.clouds.backends().remove(0))];
        let options = with_lock_file(AnyWorkflow::of::<W>());
        let runtime = Runtime::new::<W>(backends.clone(), options.clone());

        self.sweepers = runtime.family();
        self.clouds.serve(0, runtime.with_children());
        Client::new(backends, options)
    }

    async fn pass_days(&self, days: u32) {
        for _ in 0..6 * days {
            sweep_all(&self.sweepers, HOUR, None).await.unwrap();
            sleep(4 * HOUR).await;
            self.clouds.sweep_expired().await.unwrap();
        }
    }

    /// The keys of the rows and objects that have a text in their key or their content.
    async fn search(&self, text: &str) -> Vec<String> {
        let store = self.clouds.backends().remove(0);
        let has_text = |bytes: &[u8]| bytes.windows(text.len()).any(|window| window == text.as_bytes());
        let (rows, objects) = self.written.0.lock().unwrap().clone();

        let mut found = Vec::new();
        for key in rows {
            let Some(row) = store.table.get(&key).await.unwrap() else { continue };
            let mut contents = row.body.iter().chain(row.slots.values());
            if has_text(key.as_str().as_bytes()) || contents.any(|content| has_text(content)) {
                found.push(key.to_string());
            }
        }
        for key in objects {
            if store.objects.get(&key, usize::MAX).await.unwrap().is_some_and(|content| has_text(&content)) {
                found.push(key.as_str().to_owned());
            }
        }
        found
    }
}

/// The options of a workflow as `lock` would leave it, if it has a lock file.
fn with_lock_file(workflow: AnyWorkflow) -> Options {
    let Some(described) = workflow.described() else { return Options::default() };
    let mut file = Default::default();
    described.record(&mut file, false).unwrap();

    let locked = workflow.with_lock(&file.to_string()).definition;
    Options::default().placed(locked).child(locked, None)
}

#[derive(Clone, Default)]
struct Written(Arc<Mutex<(BTreeSet<RowKey>, BTreeSet<ObjectKey>)>>);

impl Layer for Written {
    fn now(&self, beneath: &Backend) -> u64 {
        beneath.table.now() + SUSPENDED_MS.get()
    }

    fn known_time(&self, beneath: &Backend) -> Option<u64> {
        Some(self.now(beneath))
    }

    async fn create(
        &self,
        beneath: &Backend,
        key: &RowKey,
        row: NewRow,
        events: &[Invocation],
    ) -> Result<(Created, Sent)> {
        self.0.lock().unwrap().0.insert(key.clone());
        layer::create(beneath, key, row, events).await
    }

    async fn arrive(&self, beneath: &Backend, key: &RowKey, arrival: Arrival) -> Result<Arrived> {
        self.0.lock().unwrap().0.insert(key.clone());
        beneath.table.arrive(key, arrival).await
    }

    async fn put(&self, beneath: &Backend, key: &ObjectKey, bytes: Bytes, until: Option<u64>) -> Result<()> {
        self.0.lock().unwrap().1.insert(key.clone());
        match until {
            Some(until) => beneath.objects.put_until(key, bytes, until).await,
            None => beneath.objects.put(key, bytes).await,
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_held_series_recognises_an_id_on_each_topic_long_after_the_retention() {
    let (database, client) = Database::new::<holding::Account>();
    let ada = client.series("ada").or_start(0);
    assert_eq!(ada.ask(&holding::EARN, "order", 100).await.unwrap(), 100);

    database.pass_days(25).await;
    assert_eq!(ada.ask(&holding::REFUND, "order", 30).await.unwrap(), 70);

    database.pass_days(25).await;
    assert_eq!(ada.ask(&holding::EARN, "order", 100).await.unwrap(), 100);
    assert_eq!(ada.ask(&holding::REFUND, "order", 30).await.unwrap(), 70);
    assert_eq!(ada.ask(&holding::EARN, "other", 1).await.unwrap(), 71);
}

#[tokio::test(start_paused = true)]
async fn an_id_counts_for_the_retention_although_the_run_before_its_own_is_removed() {
    let (database, client) = Database::new::<restarting::Account>();
    let ada = client.series("ada").or_start(0);
    ada.ask(&restarting::EARN, "ends", 0).await.unwrap();
    let first = client.run_id(&ada.current().await.unwrap().unwrap());

    database.pass_days(15).await;
    assert_eq!(ada.ask(&restarting::EARN, "order", 100).await.unwrap(), 100);

    database.pass_days(5).await;
    assert!(matches!(client.status(&first).await, Err(RunError::NoSuchRun(_))));
    assert_eq!(ada.ask(&restarting::EARN, "order", 100).await.unwrap(), 100);
    assert_eq!(ada.ask(&restarting::REFUND, "order", 30).await.unwrap(), 70);
}

#[tokio::test(start_paused = true)]
async fn an_id_on_a_second_topic_counts_after_that_on_the_first_has_expired() {
    let (database, client) = Database::new::<restarting::Account>();
    let ada = client.series("ada").or_start(0);
    assert_eq!(ada.ask(&restarting::EARN, "order", 100).await.unwrap(), 100);

    database.pass_days(9).await;
    assert_eq!(ada.ask(&restarting::REFUND, "order", 30).await.unwrap(), 70);

    database.pass_days(2).await;
    assert_eq!(ada.ask(&restarting::REFUND, "order", 30).await.unwrap(), 70);
}

#[tokio::test(start_paused = true)]
async fn a_run_that_began_before_its_workflow_adopted_hold_keeps_its_state() {
    for fails_before_release in [false, true] {
        let (mut database, before) = Database::new::<restarting::Account>();
        before.series("ada").or_start(0).ask(&restarting::EARN, "1", 500).await.unwrap();
        sleep(HOUR).await;
        if fails_before_release {
            before.series("ada").ask(&restarting::EARN, "2", 13).await.unwrap();
            sleep(HOUR).await;
        }

        let client = database.release::<holding::Account>();
        let ada = client.series("ada").or_start(0);
        assert_eq!(ada.ask(&holding::EARN, "2", 13).await.unwrap(), 513);

        database.pass_days(25).await;
        assert_eq!(client.held_series().await.unwrap(), ["ada"]);
        assert!(matches!(ada.send(&holding::EARN, "3", 1).await, Err(SendError::Held { .. })));
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_undo_is_reported_until_an_operator_has_acted() {
    async fn check<W: Workflow<Input = ()>>(cleanup: &str) {
        let (database, client) = Database::new::<W>();
        let run = client.start("trip", ()).await.unwrap();

        database.pass_days(40).await;
        let failed = client.cleanup_trouble().await.unwrap().failed;
        assert_eq!(failed.len(), 1, "{cleanup}");
        assert_eq!(client.report(&run).await.unwrap().cleanup.unwrap().status, Some(Status::Err));

        let cleanups = client.cast().for_workflow(cleanup);
        cleanups.cancel(&cleanups.run_id(&failed[0])).await.unwrap();
        database.pass_days(2).await;
        assert_eq!(client.cleanup_trouble().await.unwrap().failed, [""; 0]);
        assert!(matches!(client.status(&run).await, Err(RunError::NoSuchRun(_))));
    }

    check::<sagas::Saga>("undo").await;
    check::<sagas::LongSaga>("long_undo").await;
}

#[tokio::test(start_paused = true)]
async fn only_a_series_starts_the_keys_of_its_runs() {
    let (_database, client) = Database::new::<holding::Account>();
    let bob = client.series("bob").or_start(0);
    bob.ask(&holding::EARN, "ends", 0).await.unwrap();

    let next = bob.current().await.unwrap().unwrap().replace(".0", ".1");
    assert!(matches!(client.start(&next, 1_000).await, Err(StartError::KeyOfSeries { .. })));
    assert_eq!(bob.ask(&holding::EARN, "1", 5).await.unwrap(), 5);

    // A workflow without topics has no series.
    let (_database, client) = Database::new::<sagas::Saga>();
    client.start(&next, ()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_purge_leaves_no_text_of_a_series_anywhere() {
    let (database, client) = Database::new::<marking::Customer>();
    let client = client.with_context("tenant", MARKER).tagged("by", MARKER);
    let series = client.series(MARKER).or_start((MARKER.to_owned(), true));

    for id in 0..2 {
        series.send(&marking::NOTES, &format!("{MARKER}{id}"), MARKER.to_owned()).await.unwrap();
        database.pass_days(1).await;

        let repair = Repair::because(format!("{MARKER} {id}")).set("text", MARKER);
        let run = client.run_id(&series.current().await.unwrap().unwrap());
        client.repair(&run, &repair, RepairMode::Apply).await.unwrap();

        let (ticket, text) = TICKETS.lock().unwrap().pop().unwrap();
        client.signal(&ticket, text).await.unwrap();
        database.pass_days(3).await;
    }
    assert_eq!(client.held_series().await.unwrap(), [MARKER]);
    assert!(database.search(MARKER).await.len() > 20);

    assert_eq!(series.purge().await.unwrap(), 2);
    assert_eq!(database.search(MARKER).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_purge_leaves_no_member_of_a_batch() {
    let (database, client) = Database::new::<texts::Batched>();
    let purged = client.start("purged", MARKER.to_owned()).await.unwrap();
    let kept = client.start("kept", "other".to_owned()).await.unwrap();
    database.pass_days(2).await;

    client.purge(&purged).await.unwrap();
    assert_eq!(database.search(MARKER).await, [""; 0]);
    assert_eq!(client.result(&kept).await.unwrap(), 5);
}

#[tokio::test(start_paused = true)]
async fn a_purge_leaves_no_tag_of_a_repeated_start() {
    let (database, client) = Database::new::<texts::Batched>();
    let client = client.tagged("customer", MARKER);
    for _ in 0..3 {
        client.start("one", "text".to_owned()).await.unwrap();
        database.pass_days(1).await;
    }

    client.purge(&client.run_id("one")).await.unwrap();
    assert_eq!(database.search(MARKER).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_purge_leaves_nothing_of_a_worker_that_was_suspended() {
    let (database, client) = Database::new::<texts::Suspended>();
    let run = client.start("one", MARKER.to_owned()).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    client.cancel(&run).await.unwrap();

    SUSPENDED_MS.set(48 * HOUR.as_millis() as u64);
    client.purge(&run).await.unwrap();
    RESUMED.notify_one();
    sleep(HOUR).await;
    assert_eq!(database.search(MARKER).await, [""; 0]);
    assert!(!database.written.0.lock().unwrap().1.is_empty(), "the worker has stored no object");
}

#[tokio::test(start_paused = true)]
async fn a_purged_series_takes_each_of_its_old_ids_once_more() {
    let (database, client) = Database::new::<holding::Account>();
    let ada = client.series("ada").or_start(0);

    for _ in 0..3 {
        for _ in 0..2 {
            assert_eq!(ada.ask(&holding::EARN, "order-1", 100).await.unwrap(), 100);
            database.pass_days(1).await;
            assert_eq!(ada.ask(&holding::EARN, "order-2", 20).await.unwrap(), 120);
            database.pass_days(1).await;
        }
        assert_eq!(ada.ask(&holding::EARN, "ends", 0).await.unwrap(), 120);
        database.pass_days(2).await;
        assert_eq!(ada.purge().await.unwrap(), 3);
    }
}

#[tokio::test(start_paused = true)]
async fn an_id_of_a_run_that_was_purged_alone_is_refused() {
    let (database, client) = Database::new::<holding::Account>();
    let ada = client.series("ada").or_start(0);
    let first = ada.send(&holding::EARN, "order-1", 100).await.unwrap();
    database.pass_days(2).await;

    client.purge(&client.run_id(&first)).await.unwrap();
    assert!(matches!(ada.send(&holding::EARN, "order-1", 100).await, Err(SendError::Purged)));
}
