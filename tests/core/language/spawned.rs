//! Tasks and threads that a function spawns, and direct calls in a process that serves calls.

use std::sync::{
    Mutex,
    atomic::{AtomicU32, Ordering::SeqCst},
};

use jointlambda::{Embedded, add_compensation, call, context, direct_call, prelude::callback, tag};
use tokio::{runtime::Builder, task::spawn_blocking};

use self::shop::{Ask, Buy, Fax, Where};

/// The idempotency keys that the bank has seen.
static KEYS: Mutex<Vec<String>> = Mutex::new(Vec::new());
/// How often a function with a guarantee has begun in a spawned task.
static FAXES: AtomicU32 = AtomicU32::new(0);

const REMEDY: &str = "before you spawn";

#[jointlambda::workflow_mod]
mod shop {
    use jointlambda::{Aborted, Limit, Stream, call, context, prelude::*, tag};

    const HOME: Cloud = Cloud::server("home");
    const LINES: Limit = Limit::named("lines").at_once(1);

    #[stream]
    pub(super) const NOTES: Stream<u32> = Stream::named("notes");

    #[derive(Clone, Copy, Debug, Serialize, Deserialize)]
    pub(super) enum Where {
        Blocking,
        Task,
        Thread,
        NamedThread,
        OwnRuntime,
        FunctionInTask,
        FunctionInThread,
        MovedCall,
        DirectCall,
    }

    #[workflow]
    pub(super) async fn buy(place: Where) -> Result<(), String> {
        charge(place).await
    }

    /// Its first response is lost.
    #[function(retry(attempts = 2, backoff = "1ms"))]
    async fn charge(place: Where) -> Result<(), String> {
        let key = super::key_from(place).await?;
        super::KEYS.lock().unwrap().push(key);
        if call().attempt() == 1 { Err("no response".to_owned()) } else { Ok(()) }
    }

    #[workflow(context)]
    pub(super) async fn ask(question: String) -> Result<String, String> {
        asks(question).await
    }

    #[function]
    async fn asks(question: String) -> Result<String, String> {
        tokio::spawn(super::answer(question)).await.map_err(|panic| panic.to_string())
    }

    #[workflow(child)]
    pub(super) async fn undo(_: Aborted<u32>) {}

    #[workflow]
    pub(super) async fn fax(is_limited: bool) -> Result<(), String> {
        faxes(is_limited).await
    }

    #[function(retry(attempts = 2, backoff = "1ms"))]
    async fn faxes(is_limited: bool) -> Result<(), String> {
        tokio::spawn(super::send_fax(is_limited)).await.map_err(|panic| panic.to_string())?;
        Err("no response".to_owned())
    }

    #[workflow(context)]
    pub(super) async fn checkout() -> (Option<String>, Option<String>) {
        tag("kind", "checkout");
        let (one, other) = join!(key(), key_once());
        assert_ne!(one, other);
        assert_eq!(dial(2).await, 2);
        (context("tenant"), super::tenant())
    }

    #[function]
    pub(super) async fn key() -> String {
        call().id().to_owned()
    }

    #[function(at_most_once)]
    pub(super) async fn key_once() -> String {
        call().id().to_owned()
    }

    #[function(at_most_once)]
    pub(super) async fn dial_once() {}

    #[function(limit = LINES)]
    pub(super) async fn dial(number: u32) -> u32 {
        number
    }

    #[function]
    pub(super) async fn double(number: u32) -> u32 {
        2 * number
    }
}

fn key() -> String {
    call().id().to_owned()
}

fn tenant() -> Option<String> {
    call().context("tenant")
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    Builder::new_current_thread().enable_time().build().unwrap().block_on(future)
}

fn in_thread(thread: std::thread::Builder, code: fn() -> String) -> Result<String, String> {
    thread.spawn(code).unwrap().join().map_err(|panic| *panic.downcast::<String>().unwrap())
}

async fn key_from(place: Where) -> Result<String, String> {
    let thread = std::thread::Builder::new();
    let task = match place {
        Where::Thread => return in_thread(thread, key),
        Where::NamedThread => return in_thread(thread.name("bank-sdk".to_owned()), key),
        Where::OwnRuntime => return in_thread(thread, || block_on(async { key() })),
        Where::FunctionInThread => return in_thread(thread, || block_on(shop::key())),
        Where::Blocking => spawn_blocking(key),
        Where::Task => tokio::spawn(async { key() }),
        Where::FunctionInTask => tokio::spawn(shop::key()),
        Where::DirectCall => tokio::spawn(direct_call(async { key() })),
        Where::MovedCall => {
            let call = call();
            spawn_blocking(move || call.id().to_owned())
        }
    };
    task.await.map_err(|panic| panic.to_string())
}

async fn answer(question: String) -> String {
    match &*question {
        "attempt" => call().attempt().to_string(),
        "context" => format!("{:?}", context("tenant")),
        "tag" => format!("{:?}", tag("customer", "ada")),
        "stream" => format!("{:?}", shop::NOTES.write(async |_| Ok::<_, ()>(1)).await),
        "transaction" => jointlambda_runtime::transaction::Handover::take().is_some().to_string(),
        "callback" => callback::<u32>().0.to_string(),
        "compensation" => format!("{:?}", add_compensation::<shop::Undo>(1).await),
        other => unreachable!("{other}"),
    }
}

async fn send_fax(is_limited: bool) {
    match is_limited {
        true => _ = shop::dial(1).await,
        false => shop::dial_once().await,
    }
    FAXES.fetch_add(1, SeqCst);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_never_gets_another_key_in_a_task_or_thread() {
    use Where::*;

    let mut wrong = Vec::new();
    for place in [Blocking, Task, Thread, NamedThread, OwnRuntime, FunctionInTask, FunctionInThread] {
        let ended = Embedded::<Buy>::in_memory().run("key", place).await.unwrap();
        let keys = std::mem::take(&mut *KEYS.lock().unwrap());
        if !keys.is_empty() || !ended.as_ref().is_err_and(|why| why.contains(REMEDY)) {
            wrong.push(format!("{place:?}: {ended:?} with {keys:?}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");

    assert_eq!(Embedded::<Buy>::in_memory().run("key", MovedCall).await.unwrap(), Ok(()));
    let keys = KEYS.lock().unwrap();
    assert_eq!(*keys, [&*keys[0]; 2]);
}

#[tokio::test]
async fn a_function_cannot_declare_its_task_a_direct_call() {
    let clouds = Embedded::<Buy>::in_memory();
    let failure = clouds.run("key", Where::DirectCall).await.unwrap_err();
    assert!(format!("{failure:?}").contains("`direct_call` is used in a run"), "{failure:?}");
}

#[tokio::test]
async fn a_spawned_task_gets_no_invented_answer_about_its_call() {
    let mut wrong = Vec::new();
    for question in ["attempt", "context", "tag", "stream", "transaction", "callback", "compensation"] {
        let ended = Embedded::<Ask>::in_memory().run("key", question.to_owned()).await.unwrap();
        if !ended.as_ref().is_err_and(|why| why.contains("runs for no call")) {
            wrong.push(format!("{question}: {ended:?}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test]
async fn a_function_with_a_guarantee_does_not_begin_in_a_spawned_task() {
    let once = Embedded::<Fax>::in_memory().run("key", false).await.unwrap().unwrap_err();
    let limited = Embedded::<Fax>::in_memory().run("key", true).await.unwrap().unwrap_err();

    assert_eq!(FAXES.load(SeqCst), 0);
    assert!(once.contains("`dial_once` would lose its `at_most_once`"), "{once}");
    assert!(limited.contains("`dial` would lose its `limit`"), "{limited}");
}

/// Makes this process, and this runtime, one that serves calls.
async fn serve() {
    let clouds = Embedded::<shop::Checkout>::in_memory();
    clouds.run("key", ()).await.unwrap();
}

#[tokio::test]
async fn the_code_between_calls_reads_the_context_through_its_call() {
    let clouds = Embedded::<shop::Checkout>::in_memory();
    let client = clouds.client().with_context("tenant", "acme");
    let run = client.start("key", ()).await.unwrap();

    let acme = Some("acme".to_owned());
    assert_eq!(client.result(&run).await.unwrap(), (acme.clone(), acme));
}

#[test]
fn a_test_calls_functions_directly_after_another_has_served_calls() {
    block_on(serve());

    assert_eq!(key().len(), 32);
    block_on(async {
        assert_eq!(shop::key_once().await.len(), 32);
        assert_eq!(tokio::spawn(shop::key_once()).await.unwrap().len(), 32);
        assert_eq!(shop::checkout().await, (None, None));
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_service_makes_direct_calls_beside_its_workers() {
    serve().await;

    assert_eq!(shop::key_once().await.len(), 32);
    assert_eq!(tokio::spawn(shop::checkout()).await.unwrap(), (None, None));
    assert_eq!(tokio::spawn(shop::double(2)).await.unwrap(), 4);
    assert_eq!(tokio::spawn(direct_call(shop::key_once())).await.unwrap().len(), 32);
    assert_eq!(std::thread::spawn(|| block_on(shop::checkout())).join().unwrap(), (None, None));
}
