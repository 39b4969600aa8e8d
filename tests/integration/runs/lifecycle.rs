//! Contexts, cleanups and interruptions, each beside the other features.

use std::{
    cell::{Cell, RefCell},
    time::Duration,
};

use jointlambda::{
    Embedded, RunError, StartError, Status,
    runs::{CleanupState, PurgeError, RedriveError},
    testing::{Conditions, calls},
};
use jointlambda_trials::{
    lifecycle::{End, Trip, bank, holds_in},
    on_table::with_sweeper,
};
use tokio::time::{Instant, sleep};

use self::workflows::{Everywhere, Hooked, Mistake, Parent, Plain, Slow};

const CALLER: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

thread_local! {
    static IS_FIXED: Cell<bool> = const { Cell::new(false) };
    /// What functions have seen or done, in order.
    static SEEN: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Records for how many seconds a function has run.
struct Timed(Instant);

impl Drop for Timed {
    fn drop(&mut self) {
        SEEN.with_borrow_mut(|seen| seen.push(self.0.elapsed().as_secs().to_string()));
    }
}

#[jointlambda::workflow_mod]
mod workflows {
    use std::time::Duration;

    use jointlambda::{Aborted, Limit, add_compensation, call, child, context, prelude::*, select};

    use super::{IS_FIXED, SEEN, Timed};

    const HOME: Cloud = Cloud::server("home");
    const ONE: Limit = Limit::named("one").at_once(1);

    /// Each way on which a call can get its term.
    #[workflow(context)]
    pub(crate) async fn everywhere() -> Result<Option<String>, String> {
        see("first".into()).await;
        sleep("1 day").await;
        fan_out(0..2, async |_| limited().await).await;
        retried().await?;
        child::<Below>("child".to_owned()).await;
        child::<Below>("detached".to_owned()).detach("detached").await;
        // With the context, this is just too large for an event.
        see("large".repeat(52_100)).await;
        Ok(context("tenant"))
    }

    #[workflow(child, context)]
    async fn below(what: String) {
        see(what).await;
    }

    #[workflow]
    pub(crate) async fn plain() {}

    /// Has a cleanup, and no compensations.
    #[workflow(child, context, cleanup = Alert)]
    pub(crate) async fn hooked() -> Result<(), String> {
        check().await
    }

    #[workflow(child, context)]
    async fn alert(aborted: Aborted) -> Result<(), String> {
        see(format!("{} {} {}", aborted.workflow, aborted.key, aborted.reason)).await;
        check().await
    }

    /// One child returns an `Err`, and one loses a race.
    #[workflow]
    pub(crate) async fn parent() -> Result<(), String> {
        select! { _ = child::<Booking>(3_600) => {}, () = sleep("1m") => {} }
        child::<Booking>(1).await
    }

    #[workflow(child, cleanup = Release)]
    async fn booking(seconds: u64) -> Result<(), String> {
        add_compensation::<Release>(seconds.to_string()).await;
        sleep(Duration::from_secs(seconds)).await;
        check().await
    }

    #[workflow(child)]
    pub(crate) async fn release(aborted: Aborted<String>) {
        see(format!("{:?} {:?}", aborted.reason, aborted.compensations)).await;
    }

    #[workflow(cleanup = Release)]
    pub(crate) async fn mistake(which: u8) {
        match which {
            0 => add_compensation::<Release>("x".repeat(5_000)).await,
            1 => adds().await,
            _ => _ = batched(1).await,
        }
    }

    #[workflow(deadline = "1m")]
    pub(crate) async fn slow(is_racing: bool) {
        if is_racing {
            select! { () = hang() => {}, () = sleep("5s") => {} }
        } else {
            hang().await;
        }
    }

    fn record(what: &str) {
        let what = format!("{what:.60}|{:?}|{}", context("tenant"), &call().traceparent()[..35]);
        SEEN.with_borrow_mut(|seen| seen.push(what));
    }

    #[function]
    async fn see(what: String) {
        record(&what);
    }

    #[function(limit = ONE)]
    async fn limited() {
        tokio::time::sleep(Duration::from_secs(1)).await;
        record("limited");
    }

    /// Its retry waits in a row, and then it needs a redrive.
    #[function(retry(attempts = 2, backoff = "1h", longest = "1h"))]
    async fn retried() -> Result<(), String> {
        record("retried");
        if IS_FIXED.get() { Ok(()) } else { Err("not yet".to_owned()) }
    }

    #[function]
    async fn check() -> Result<(), String> {
        if IS_FIXED.get() { Ok(()) } else { Err("not yet".to_owned()) }
    }

    #[function(retry(attempts = 1))]
    async fn adds() {
        super::add().await;
    }

    #[function(batch(size = 2, wait = "1s"))]
    async fn batched(all: Vec<u8>) -> Vec<Option<String>> {
        vec![context("tenant"); all.len()]
    }

    #[function(timeout = "10m", interrupt = "2s")]
    async fn hang() {
        let _timed = Timed(tokio::time::Instant::now());
        std::future::pending::<()>().await;
    }
}

async fn add() {
    jointlambda::add_compensation::<workflows::Release>(String::new()).await;
}

/// Lets embedded clouds sweep for a time.
async fn pass<W>(clouds: &Embedded<W>, time: Duration) {
    tokio::select! { () = sleep(time) => {}, never = clouds.sweep_every(Duration::from_secs(30)) => match never {} }
}

#[tokio::test(start_paused = true)]
async fn embedded_clouds_keep_the_contract() {
    holds_in(|embedded| embedded).await;
}

#[tokio::test(start_paused = true)]
async fn the_context_reaches_every_call_and_a_detached_run_has_its_own_trace() {
    let clouds = Embedded::<Everywhere>::in_memory();
    let client = clouds.client().with_context("tenant", "7".repeat(500)).with_context("traceparent", CALLER);
    let run = client.start("key", ()).await.unwrap();
    assert_eq!(clouds.follow(&run).await.unwrap(), Err("not yet".to_owned()));
    IS_FIXED.set(true);
    clouds.client().redrive(&run).await.unwrap();
    assert_eq!(clouds.follow(&run).await.unwrap(), Ok(Some("7".repeat(500))));
    pass(&clouds, Duration::from_secs(5)).await;

    let (tenant, mut names) = (format!("{:?}", Some("7".repeat(500))), Vec::new());
    for seen in SEEN.take() {
        let [name, its_tenant, trace] = seen.split('|').collect::<Vec<_>>().try_into().unwrap();
        assert!(its_tenant == tenant && CALLER.starts_with(trace) == (name != "detached"), "{seen}");
        names.push(format!("{name:.5}"));
    }
    names.sort();
    assert_eq!(names, ["child", "detac", "first", "large", "limit", "limit", "retri", "retri", "retri"]);
    let report = clouds.client().report(&run).await.unwrap();
    assert_eq!((report.trace_id.to_string(), report.context.len()), (CALLER[3..35].to_owned(), 1));
    // Another trace is the same request.
    client.with_context("traceparent", CALLER.replace("0a", "1a")).start("key", ()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_wrong_context_starts_nothing_and_a_wrong_traceparent_is_ignored() {
    let (clouds, plain) = (Embedded::<Hooked>::in_memory(), Embedded::<Plain>::in_memory());
    let client = clouds.client();
    let wrong = [
        ("tenant", &*"secret".repeat(90), "over the limit"),
        ("Tenant", "secret", "is no name"),
        ("", "", "is no name"),
    ];
    for (name, value, why) in wrong.into_iter().chain([("tenant", "secret\n", "control character")]) {
        let error = client.with_context(name, value).start("key", ()).await.unwrap_err();
        let is_refused = matches!(error, StartError::BadContext { .. }) && error.to_string().contains(why);
        assert!(is_refused && !error.to_string().contains("secret"), "{error}");
    }
    let error = plain.client().with_context("tenant", 1).start("key", ()).await.unwrap_err();
    assert!(error.to_string().contains("#[workflow(context)]"), "{error}");
    assert!(matches!(client.status(&client.run_id("key")).await, Err(RunError::NoSuchRun(_))));
    client.with_context("traceparent", "00-0-0-01").start("key", ()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn each_end_of_a_run_without_compensations_has_a_cleanup_at_once_and_both_can_be_redriven() {
    let clouds = Embedded::<Hooked>::in_memory();
    let client = clouds.client();
    let run = client.with_context("tenant", 7).start("key", ()).await.unwrap();
    let mut keys = Vec::new();
    for _ in 0..2 {
        sleep(Duration::from_secs(1)).await;
        let cleanup = client.report(&run).await.unwrap().cleanup.unwrap();
        assert_eq!((cleanup.status, cleanup.has_compensations), (Some(Status::Err), false));
        IS_FIXED.set(!keys.is_empty());
        keys.push(cleanup.key);
        client.redrive(&run).await.unwrap();
    }
    assert_eq!(clouds.follow(&run).await.unwrap(), Ok(()));
    assert!(SEEN.take().iter().map(|seen| seen.starts_with("hooked key not yet|Some(\"7\")")).eq([true; 2]));

    assert_eq!(client.cleanup_trouble().await.unwrap().failed.len(), 2);
    let alerts = client.cast().for_workflow("alert");
    for key in &keys {
        alerts.redrive(&alerts.run_id(key)).await.unwrap();
        pass(&clouds, Duration::from_secs(1)).await;
        let report = alerts.report(&alerts.run_id(key)).await.unwrap();
        assert_eq!((report.status, report.cleans_up.unwrap().key), (Status::Returned, "key".to_owned()));
    }
    assert!(client.cleanup_trouble().await.unwrap().failed.is_empty());
}

#[test]
fn children_clean_up_after_an_err_and_a_lost_race_as_in_the_direct_call() {
    assert!(Conditions::default().same_calls().run::<Parent>(()).unwrap().is_err());
    let mut released: Vec<_> =
        calls().iter().filter(|call| call.function == "see").map(|call| call.args::<(String,)>().0).collect();
    released.sort();
    assert_eq!(released, [r#"Cancelled ["3600"]"#, r#"Err("not yet") ["1"]"#]);
}

#[tokio::test(start_paused = true)]
async fn a_parent_is_not_redriven_through_a_child_with_compensations() {
    let clouds = Embedded::<Parent>::in_memory();
    clouds.run("key", ()).await.unwrap().unwrap_err();
    let refusal = clouds.client().redrive(&clouds.client().run_id("key")).await.unwrap_err();
    assert!(
        matches!(&refusal, RedriveError::Child { why, .. } if matches!(**why, RedriveError::HasCompensations)),
        "{refusal}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_cleanup_waits_for_the_timeout_and_goes_with_its_run() {
    let (_clouds, client, sweeper) = with_sweeper::<Trip>(|embedded| embedded);
    let [undone, skipped] = ["purged", "skipped late"].map(|key| client.run_id(key));
    for key in ["purged", "skipped late"] {
        client.with_context("tenant", key).start(key, End::Err).await.unwrap();
    }
    sleep(Duration::from_secs(1)).await;
    let report = client.report(&undone).await.unwrap();
    let cleanup = report.cleanup.unwrap();
    assert!(
        cleanup.state == CleanupState::Waiting && cleanup.starts_at >= report.ended_at.map(|at| at + 2_000)
    );
    assert_eq!(client.cancel_without_cleanup(&skipped).await.unwrap(), Status::Err);

    // Nothing sweeps for a day.
    sleep(Duration::from_hours(25)).await;
    assert!(matches!(client.purge(&undone).await, Err(PurgeError::CleanupIsOpen { .. })));
    assert_eq!(client.cleanup_trouble().await.unwrap().stuck, ["purged"]);
    sweeper.sweep(10).await.unwrap();
    sleep(Duration::from_hours(25)).await;
    assert_eq!(["purged", "skipped late"].map(|tenant| bank()[tenant].booked.len()), [0, 2]);
    client.purge(&undone).await.unwrap();
    let cleanups = client.cast().for_workflow("untrip");
    assert!(matches!(cleanups.status(&cleanups.run_id(&cleanup.key)).await, Err(RunError::NoSuchRun(_))));
}

#[test]
fn each_mistake_fails_the_run_and_says_why() {
    for (which, why) in
        (0..).zip(["over the limit of 4096", "cannot add a compensation", "pass it as an argument"])
    {
        let error = Conditions::default().run::<Mistake>(which).unwrap_err();
        assert!(error.to_string().contains(why), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_function_is_dropped_at_its_first_check_after_a_lost_race_a_cancellation_or_the_deadline() {
    let clouds = Embedded::<Slow>::in_memory();
    let client = clouds.client();
    clouds.run("race", true).await.unwrap();
    let cancelled = client.start("cancel", false).await.unwrap();
    pass(&clouds, Duration::from_secs(9)).await;
    client.cancel(&cancelled).await.unwrap();
    pass(&clouds, Duration::from_secs(5)).await;
    assert_eq!(SEEN.take(), ["6", "10"]);

    clouds.run("deadline", false).await.unwrap_err();
    pass(&clouds, Duration::from_secs(5)).await;
    assert!(matches!(&SEEN.take()[..], [seconds] if seconds == "60" || seconds == "62"));
}
