//! What a user function can ask about its current call.

use std::{
    collections::BTreeSet,
    fmt,
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures_util::future::{BoxFuture, pending};
use parking_lot::{Mutex, MutexGuard};
use tokio::{sync::Notify, time::Instant};

pub use crate::lang::{
    abandonable::{functions_left, noting_functions_left, run_functions_on},
    spawned::direct_call,
};
use crate::{
    backoff::Backoff,
    definition::FunctionDef,
    error::{Error, Fault, Result, chain},
    id::RunId,
    lang::{
        direct,
        external::{AllExternalWork, ExternalWork},
        home::{HomeError, HomeStores},
        nested::Level,
        spawned,
        stream::{Opening, Writer},
        tags::NewTags,
    },
    random,
    wire::{
        context::Context,
        trace_id::{SpanId, TraceId, TraceParent},
    },
};

tokio::task_local! {
    /// `None` in the code between the calls of a workflow, which a client may also run inside a function.
    static CURRENT: Option<CurrentCall>;
}

/// How often `unwanted` reads whether the call's outcome still matters.
const LOOKS: Backoff =
    Backoff { first: Duration::from_secs(1), longest: Duration::from_secs(30), jitter_percent: 0 };

/// The call that this function runs for. In a direct call, this returns a first attempt without a time limit, with a new id
/// each time.
///
/// # Panics
/// In a task or a thread that the function has spawned. Call this before you spawn, and move the result there.
///
/// ```
/// # use jointlambda_runtime::current::call;
/// async fn charge(cents: u64) -> String {
///     // A payment provider that is sent the same key again charges nothing again.
///     format!("POST /charges amount={cents} idempotency-key={}", call().id())
/// }
/// ```
#[track_caller]
pub fn call() -> CurrentCall {
    CurrentCall::asked_by("call").unwrap_or_else(call_or_new)
}

/// Like [`call`], but a spawned task gets a new call too. For code that is right either way.
#[doc(hidden)]
pub fn call_or_new() -> CurrentCall {
    CurrentCall::of_this_task().unwrap_or_else(|| {
        let id = format!("{:032x}", random::rng().u128(..));
        CurrentCall {
            about: About::of_none(id),
            attempt: 1,
            is_batch: false,
            end: None,
            startup: Arc::default(),
            level: Arc::default(),
        }
    })
}

/// The place of the current call in its run, to label log lines. `None` if this task runs for no call, or for
/// several calls in a batch.
pub fn place() -> Option<CallPlace> {
    let home_of = |call: &CurrentCall| Some((call.about.home.clone()?, call.attempt));
    let (home, attempt) = CURRENT.try_with(|call| call.as_ref().and_then(home_of)).ok()??;
    Some(CallPlace { attempt, ..home.place() })
}

/// Whether this code runs for no call and no workflow, although it may be the work of a function.
pub(super) fn has_lost_its_call() -> bool {
    CURRENT.try_with(|_| ()).is_err() && spawned::may_be_spawned()
}

/// Runs code that is no part of the call that this task may run for.
pub(super) fn outside_of_calls<T>(code: impl FnOnce() -> T) -> T {
    CURRENT.sync_scope(None, code)
}

/// The run whose code between calls this thread runs, to label log lines.
#[doc(hidden)]
pub fn run_of_glue() -> Option<RunId> {
    super::glue_context::GlueContext::with(|context| context.run.clone())
}

/// The place of a call in its run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct CallPlace {
    /// The id of the run.
    pub run: RunId,
    /// The function that runs.
    pub function: &'static str,
    /// The name of the call site.
    pub node: &'static str,
    /// The branch indexes and loop counters around the call, outermost first.
    pub path: Vec<u32>,
    /// The number of the attempt, from 1, as far as it is known.
    pub attempt: u32,
    /// The cloud where the function runs.
    pub cloud: &'static str,
    /// The trace id of the run.
    pub trace: TraceId,
    /// The span id of the call.
    pub span: SpanId,
}

/// A call, as the function that runs for it sees it: see [`call`].
#[derive(Clone)]
pub struct CurrentCall {
    about: About,
    attempt: u32,
    is_batch: bool,
    end: Option<Instant>,
    startup: Arc<Startup>,
    level: Arc<Level>,
}

/// What all copies of a call have in common.
#[derive(Clone)]
pub(crate) struct About {
    /// The ids of the call, one for each member of a batch. Computed on first use.
    ids: Arc<OnceLock<Vec<String>>>,
    home: Option<Arc<dyn Home>>,
    /// That of its event, if it has one.
    external_work: Option<AllExternalWork>,
    /// Set for a call of a `home` function.
    home_stores: Option<Arc<dyn HomeStores>>,
}

impl About {
    /// A single call, whose `home` reads its rows.
    pub(crate) fn of(home: Arc<dyn Home>, home_stores: Option<Arc<dyn HomeStores>>) -> Self {
        About { ids: Arc::default(), home: Some(home), external_work: None, home_stores }
    }

    /// The members of a batch.
    pub(crate) fn of_batch(ids: Vec<String>) -> Self {
        About { ids: Arc::new(ids.into()), home: None, external_work: None, home_stores: None }
    }

    /// The same, for a call whose event waits for its external work. Only some functions are deployed with time for that.
    pub(crate) fn with(self, function: &FunctionDef, external_work: &AllExternalWork) -> Self {
        let has_time = function.spare_ms() > 0;
        About { external_work: has_time.then(|| external_work.clone()), ..self }
    }

    /// No call of a run.
    fn of_none(id: String) -> Self {
        About::of_batch(vec![id])
    }
}

/// What the rows of a call say about it, read on request.
pub(crate) trait Home: Send + Sync {
    /// The id of the call.
    fn id(&self) -> String;
    /// The place of the call in its run, for the first attempt.
    fn place(&self) -> CallPlace;
    /// The context of its run.
    fn context(&self) -> Context;

    /// The span below which those of its function belong.
    fn parent_span(&self) -> TraceParent;

    /// Where its function puts tags.
    fn tags(&self) -> NewTags;
    /// The key that the run was started with.
    fn run_key(&self) -> BoxFuture<'_, Result<String, Fault>>;
    /// Whether the outcome of the call is decided, or the run is over.
    fn is_decided(&self) -> BoxFuture<'_, Result<bool, Fault>>;

    /// What writes its chunks to a stream.
    fn writer(&self, opening: Opening) -> Box<dyn Writer>;
}

/// Makes a request to the store from within a function. In a test it takes virtual time, even if the function uses real I/O.
pub(super) async fn from_function<T>(request: BoxFuture<'_, T>) -> T {
    #[cfg(feature = "testing")]
    let request = super::real_io::without_io(request);
    request.await
}

/// Reads the clock of the workflow, or sets a timer on it. In a test with real I/O, functions have another one.
pub(super) fn on_the_clock<T>(act: impl FnOnce() -> T) -> T {
    #[cfg(feature = "testing")]
    let clock = super::real_io::clock();
    #[cfg(feature = "testing")]
    let _entered = clock.as_ref().map(tokio::runtime::Handle::enter);
    act()
}

/// What an attempt needs from its process, and whether it has got that.
#[derive(Default)]
struct Startup {
    failed: OnceLock<String>,
    failing: Notify,
    /// The names of what is being created.
    making: Mutex<Vec<&'static str>>,
    /// The streams that the attempt writes, or has written.
    streams: Mutex<BTreeSet<&'static str>>,
    /// The different errors that the attempt has got from `home`.
    home_errors: Mutex<Vec<HomeError>>,
}

/// Something that is being created for a function. Dropping this ends it.
struct Making(Arc<Startup>, &'static str);

impl Drop for Making {
    fn drop(&mut self) {
        let mut making = self.0.making.lock();
        if let Some(one) = making.iter().position(|made| *made == self.1) {
            making.swap_remove(one);
        }
    }
}

impl CurrentCall {
    /// An attempt that ends by `end`.
    pub(crate) fn new(about: About, attempt: u32, end: Instant) -> Self {
        spawned::note_serving();
        CurrentCall {
            about,
            attempt,
            is_batch: false,
            end: Some(end),
            startup: Arc::default(),
            level: Arc::default(),
        }
    }

    /// The same for a function with `batch`. It learns nothing of a member's run, even if that is its only member.
    pub(crate) fn of_batch(self) -> Self {
        CurrentCall { is_batch: true, ..self }
    }

    pub(crate) fn is_batch(&self) -> bool {
        self.is_batch
    }

    /// Which function of the attempt this was given to.
    pub(crate) fn level(&self) -> &Arc<Level> {
        &self.level
    }

    /// The same attempt, for a function that runs inside another.
    pub(crate) fn at(self, level: Arc<Level>) -> Self {
        CurrentCall { level, ..self }
    }

    /// Runs code for this call.
    pub(crate) fn during(self, code: &mut dyn FnMut()) {
        CURRENT.sync_scope(Some(self), code);
    }

    /// Runs a user function for this call.
    pub(crate) fn scope<F: Future>(self, function: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(Some(self), function)
    }

    /// The call that the current task runs for, if there is one.
    pub(crate) fn of_this_task() -> Option<Self> {
        CURRENT.try_with(Clone::clone).ok()?
    }

    /// The call that the current task runs for, for an `item` of the API that behaves differently in a direct call.
    ///
    /// # Panics
    /// If this may be a task or a thread that a function has spawned.
    #[track_caller]
    pub(crate) fn asked_by(item: &str) -> Option<Self> {
        assert!(
            !has_lost_its_call(),
            "`{item}` is used in a task or thread that runs for no call: use it before you spawn, in the `#[function]` or the \
             workflow itself, and move its result here. If no function has spawned this code, wrap it in `jointlambda::direct_call(…)`"
        );
        Self::of_this_task()
    }

    pub(crate) fn tags(&self) -> Option<NewTags> {
        Some(self.about.home.as_ref()?.tags())
    }

    /// `None` in a batch function.
    pub(crate) fn writer(&self, opening: Opening) -> Option<Box<dyn Writer>> {
        Some(self.about.home.as_ref()?.writer(opening))
    }

    pub(crate) fn streams(&self) -> MutexGuard<'_, BTreeSet<&'static str>> {
        self.startup.streams.lock()
    }

    /// `None` unless the workflow has called a `home` function.
    pub(super) fn home_stores(&self) -> Option<Arc<dyn HomeStores>> {
        self.about.home_stores.clone()
    }

    pub(super) fn note_home_error(&self, error: &HomeError) {
        let mut errors = self.startup.home_errors.lock();
        if !errors.contains(error) {
            errors.push(error.clone());
        }
    }

    pub(crate) fn home_errors(&self) -> Vec<HomeError> {
        self.startup.home_errors.lock().clone()
    }

    /// The id of the call: 32 hexadecimal digits. It is the same for all copies, deliveries, attempts and
    /// failovers of the call, and when its run is redriven. Every other call has another id. Use it as the
    /// idempotency key of a service. A service that remembers refusals refuses the same key again in a
    /// redriven run. So a function that returns an `Err` for such a refusal needs another key, or a new run.
    ///
    /// In a batch function this is the id of the first member: see [`ids`](Self::ids).
    pub fn id(&self) -> &str {
        &self.ids()[0]
    }

    /// The ids of all members of a batch, in their order. Outside of a batch, only [`id`](Self::id).
    pub fn ids(&self) -> &[String] {
        self.level.ask_for_id();
        self.recorded_ids()
    }

    /// The ids, for code that sends them to no service.
    #[doc(hidden)]
    pub fn recorded_ids(&self) -> &[String] {
        let About { ids, home, .. } = &self.about;
        ids.get_or_init(|| home.iter().map(|home| home.id()).collect())
    }

    /// The number of this attempt, from 1. After a redrive, the count starts at 1 again.
    ///
    /// An attempt that was not recorded, because its process crashed or the database did not respond in time, leaves its number
    /// to the next attempt.
    pub fn attempt(&self) -> u32 {
        self.attempt
    }

    /// How much time this attempt has left.
    pub fn remaining(&self) -> Duration {
        self.end.map_or(Duration::MAX, |end| end.saturating_duration_since(on_the_clock(Instant::now)))
    }

    /// A value of the run's [context](crate::context()). A batch has none.
    pub fn context(&self, name: &str) -> Option<String> {
        self.run_context().get(name)
    }

    /// The header `traceparent` of W3C Trace Context, for the requests that the function makes.
    ///
    /// It names the span of this call. If the run has a caller's `traceparent`, and no sweeper exports its spans, it names
    /// the caller's span, so that no parent is missing. In a batch it names a trace that is not sampled.
    pub fn traceparent(&self) -> String {
        let id = &self.recorded_ids()[0];
        self.parent_span().map_or_else(|| format!("00-{id}-{}-00", &id[..16]), |parent| parent.to_string())
    }

    /// The header `tracestate` that the run was started with.
    pub fn tracestate(&self) -> Option<String> {
        self.run_context().trace_state()
    }

    /// What [`traceparent`](Self::traceparent) names, if the call is in a trace.
    #[doc(hidden)]
    pub fn parent_span(&self) -> Option<TraceParent> {
        let home = self.about.home.as_ref().filter(|_| !self.is_batch);
        home.map(|home| home.parent_span()).or_else(|| self.run_context().caller())
    }

    fn run_context(&self) -> Context {
        match &self.about.home {
            _ if self.is_batch => Context::default(),
            Some(home) => home.context(),
            None => super::context::outside_of_functions(),
        }
    }

    /// The idempotency key that the run was started with. This reads the row of the run.
    ///
    /// # Errors
    /// The store failed, or the call belongs to no single run: it is in a batch, or in a direct call outside of the test
    /// kit.
    pub async fn run_key(&self) -> Result<String> {
        let Some(home) = &self.about.home else {
            return direct::key().ok_or_else(|| Error::new("this call is of no single run"));
        };
        from_function(home.run_key()).await.map_err(|fault| Error::new(chain(&fault)))
    }

    /// Waits until the outcome of this call no longer matters, because its run was cancelled, its branch has lost a
    /// race, or another copy was faster. It reads the row of the call after 1 s, and then with growing pauses of up
    /// to 30 s. A long function can wait for this beside its work, and stop early.
    pub async fn unwanted(&self) {
        if self.about.home.is_none() {
            return pending().await;
        }
        for looks in 1.. {
            LOOKS.pause(looks).await;
            if self.is_decided().await {
                return;
            }
        }
    }

    /// Whether the outcome of this call is known not to matter. An error of the store says nothing about the call.
    pub(super) async fn is_decided(&self) -> bool {
        let Some(home) = &self.about.home else { return false };
        matches!(from_function(home.is_decided()).await, Ok(true))
    }

    /// Makes the event of this call wait until the returned value is dropped.
    #[doc(hidden)]
    pub fn begin_external_work(&self) -> Option<ExternalWork> {
        self.about.external_work.as_ref().map(AllExternalWork::begin)
    }

    /// Notes that the function waits for something that the process creates once.
    pub(crate) fn making(&self, what: &'static str) -> impl Send + use<> {
        self.startup.making.lock().push(what);
        Making(self.startup.clone(), what)
    }

    /// The name of what the function waits for.
    pub(crate) fn waits_for(&self) -> Option<&'static str> {
        self.startup.making.lock().first().copied()
    }

    /// Records that the function cannot run, because the process could not create what it needs.
    pub(crate) fn fail_to_start(&self, why: String) {
        let _ = self.startup.failed.set(why);
        self.startup.failing.notify_waiters();
    }

    /// Waits until the function cannot run in this process, and returns the reason.
    pub(crate) async fn failed_to_start(&self) -> String {
        loop {
            let mut failing = std::pin::pin!(self.startup.failing.notified());
            failing.as_mut().enable();
            if let Some(why) = self.startup.failed.get() {
                return why.clone();
            }
            failing.await;
        }
    }
}

impl fmt::Debug for CurrentCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CurrentCall")
            .field("id", &self.recorded_ids()[0])
            .field("attempt", &self.attempt)
            .finish_non_exhaustive()
    }
}
