//! Durable workflows in ordinary Rust, on AWS, Alibaba Cloud or PostgreSQL, without an orchestrator.
//!
//! A job with several parts should finish even if a process crashes in between. With this crate, you write the job as an
//! `async fn`, called a *workflow*, and each part as a *function*. Each function saves its result once, and then invokes the next
//! function itself. One execution of a workflow is called a *run*. The guide is in `docs/` of the repository.
//!
//! # A first workflow
//! This workflow counts letters on two clouds. [`Embedded`] emulates those clouds in the current process.
//!
//! ```
//! use jointlambda::prelude::*;
//!
//! jointlambda::workflow! {
//!     const AWS: Cloud = Cloud::aws("ap-northeast-1");
//!     const ALIYUN: Cloud = Cloud::aliyun("ap-northeast-1");
//!
//!     /// How many letters a text has, word by word.
//!     #[workflow]
//!     pub async fn letters(text: String) -> Result<u64> {
//!         let words = split(text).await?;                                    // a sequence
//!         let counts = fan_out(words, async |word| count(word).await).await; // a branch per word
//!         if counts.is_empty() { Ok(0) } else { Ok(sum(counts).await) }      // a choice
//!     }
//!
//!     #[function(on = AWS)]
//!     async fn split(text: String) -> Result<Vec<String>> {
//!         Ok(text.split_whitespace().map(str::to_owned).collect())
//!     }
//!
//!     #[function(on = ALIYUN, failover = [AWS])]
//!     async fn count(word: String) -> u64 {
//!         word.chars().count() as u64
//!     }
//!
//!     #[function(on = AWS, memory = 256)]
//!     async fn sum(counts: Vec<u64>) -> u64 {
//!         counts.into_iter().sum()
//!     }
//! }
//!
//! # #[tokio::main] async fn main() -> std::result::Result<(), Box<dyn std::error::Error>> {
//! let text = "no orchestrator anywhere".to_owned();
//! let clouds = jointlambda::Embedded::<Letters>::in_memory();
//! let distributed = clouds.run("an idempotency key", text.clone()).await?;
//! let plain = letters(text).await; // the same function, as ordinary Rust
//! assert_eq!(distributed, plain);
//! # Ok(()) }
//! ```
//!
//! # The names that you need first
//!
//! | to | use |
//! |---|---|
//! | declare a workflow | [`workflow!`] or [`#[workflow_mod]`](workflow_mod), with `use jointlambda::`[`prelude`]`::*` |
//! | declare a function, and say where it runs | [`#[function]`](macro@function), [`Cloud`] |
//! | make calls in parallel | [`fan_out`](prelude::fan_out) |
//! | wait for a time, or for a signal from outside | [`sleep`](prelude::sleep), [`callback`](prelude::callback) |
//! | make a side effect safe to repeat | [`call`], whose id is an idempotency key |
//! | test a workflow against crashes | `testing::every_fault` |
//! | run a workflow | [`main!`] for a CLI, [`Embedded`] in one process, [`Client`] from your service |
//!
//! # The other names, by topic
//!
//! | topic | names |
//! |---|---|
//! | errors | [`Error`], [`Result`], [`ErrorChain`], [`Failed`], [`RunError`], [`StartError`] |
//! | undoing the steps of a failed run | [`Cleanup`], [`Aborted`], [`add_compensation`] |
//! | messages and streamed output | [`Topic`], [`Messages`], [`select!`], [`Stream`], [`Emitter`] |
//! | child workflows | [`child()`], [`Child`], [`Successor`] |
//! | rate limits | [`Limit`] |
//! | pools, clients and context for functions | [`#[init]`](macro@init), [`state`], [`provide`], [`context()`] |
//! | runs that start from a schedule or an event | [`Tick`], [`Object`], [`events`] |
//! | finding and inspecting runs | [`RunId`], [`Status`], [`tag`], [`runs`] |
//! | several workflows in one binary | [`app!`], [`App`] |
//! | converting the values of open runs for a new version | [`#[upgrade]`](mod@upgrade) |
//! | serving workflows, each behind a Cargo feature | `serve!`, `server`, `http` |
//!
//! # Start and manage runs
//! A [`Client`] starts and finds runs by a key, from any process that reaches the clouds. The same key with
//! the same input is the same run, however often it is started. `Embedded::client` returns a client.
//!
//! ```
//! # use jointlambda::{Embedded, prelude::*, Status};
//! # jointlambda::workflow! {
//! #     const AWS: Cloud = Cloud::aws("us-east-1");
//! #     #[workflow]
//! #     pub async fn double_twice(x: u64) -> u64 { let y = double(x).await; double(y).await }
//! #     #[function]
//! #     async fn double(x: u64) -> u64 { 2 * x }
//! # }
//! # tokio::runtime::Builder::new_multi_thread().enable_all().build()?.block_on(async {
//! # let clouds = Embedded::<DoubleTwice>::in_memory();
//! let client = clouds.client();
//! let run = client.start("order 17", 5).await?;         // idempotent: returns as soon as it is durable
//! assert_eq!(client.result(&run).await?, 20);           // waits for the end
//! assert_eq!(client.status(&run).await?, Status::Returned);
//! assert_eq!(client.report(&run).await?.instances.len(), 2); // every call: when, on which cloud, …
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! - [`find`](Client::find) lists runs, and [`inspect`](Client::inspect) reads all that is known about one.
//! - [`signal`](Client::signal) sends a signal to a waiting run.
//! - [`send`](Client::send) sends a message to a run by its key, and [`show`](Client::show) reads its state.
//! - [`ask`](Client::ask) also waits for a reply, and a [`series`](Client::series) starts a run if none is open.
//! - [`follow`](Client::follow) reads what functions emit while they run.
//! - [`cancel`](Client::cancel) ends a run, and starts nothing more.
//! - [`redrive`](Client::redrive) continues a failed run, and keeps what was committed.
//! - [`resume`](Client::resume) continues a run that stopped half-way.
//! - [`purge`](Client::purge) deletes the data of a run that has ended.
//!
//! A run that has not ended by its [deadline](Options::deadline) fails.
//!
//! # Keep runs on disk
//! With [`Storage::Disk`], the runs of [`Embedded`] outlive the process.
//!
//! ```no_run
//! use jointlambda::{Config, Embedded, Options, Storage};
//! # use jointlambda::prelude::*;
//! # jointlambda::workflow! {
//! #     const AWS: Cloud = Cloud::aws("us-east-1");
//! #     #[workflow]
//! #     pub async fn greet(name: String) -> String { hello(name).await }
//! #     #[function]
//! #     async fn hello(name: String) -> String { format!("Hello, {name}!") }
//! # }
//! # #[tokio::main] async fn main() -> Result<()> {
//! let config = Config { storage: Storage::Disk("runs".into()), ..Embedded::<Greet>::config() };
//! let clouds = Embedded::<Greet>::new(config, Options::default())?;
//! # Ok(()) }
//! ```
//!
//! # Give a workflow a CLI
//! In `src/main.rs`, [`main!`] turns a workflow into a CLI. The CLI runs the workflow on embedded clouds,
//! lists runs, shows and draws their state, cancels and redrives them, and prints the workflow as a graph or
//! as JSON.

// With a list of names instead of a glob, rustdoc would drop the comments on the re-exports in that module.
#[doc(inline)]
pub use self::macros::*;

#[cfg(feature = "local")]
pub use jointlambda_local::{
    CloudConfig, Config, FunctionConfig, OpenError, Profile, Storage,
    embedded::{Embedded, EmbeddedError},
};
pub use jointlambda_runtime::{
    App, Cause, Client, Cloud, Error, ErrorChain, Failed, Fault, Fusion, Home, HomeError, Limit, NotSent,
    Object, Options, Resident, Result, RunError, StartError, Status, Tick, Travel, Workflow,
    backend::{StoreError, Transaction, TransactionError},
    cache,
    child::{Child, Successor, child},
    cleanup::{AbortReason, Aborted, Cleanup, add_compensation},
    context,
    current::{CurrentCall, call, direct_call},
    envelope::Failure,
    id::RunId,
    keys::{Keys, NoSecret},
    select,
    state::{provide, state},
    stream::{Emitter, Stream},
    tags::tag,
    topic::{Messages, Topic},
};
/// Runs workflows in unit tests. This module needs the Cargo feature `testing`.
///
/// ```
/// # use jointlambda::prelude::*;
/// # jointlambda::workflow! {
/// #     const AWS: Cloud = Cloud::aws("us-east-1");
/// #     #[workflow]
/// #     pub async fn greet(name: String) -> String { hello(name).await }
/// #     #[function]
/// #     async fn hello(name: String) -> String { format!("Hello, {name}!") }
/// # }
/// # fn main() {
/// // The workflow runs once without faults, and then again for each possible fault.
/// jointlambda::testing::every_fault::<Greet>("Ada".to_owned(), |ended| {
///     assert_eq!(ended.unwrap(), "Hello, Ada!");
/// });
/// # }
/// ```
///
/// A test can send the signal for which the workflow waits, or let the wait time out. Waits take no real time:
///
/// ```
/// use jointlambda::{prelude::*, testing::Conditions};
///
/// jointlambda::workflow! {
///     const AWS: Cloud = Cloud::aws("ap-northeast-1");
///
///     #[workflow]
///     pub async fn order(price: u32) -> String {
///         let (ticket, approval) = callback::<bool>();
///         ask(price, ticket).await;
///         match approval.within("3 days").await {
///             Ok(true) => ship(price).await,
///             Ok(false) | Err(TimedOut) => "declined".to_owned(),
///         }
///     }
///
///     #[function]
///     async fn ask(price: u32, ticket: Ticket) { println!("{price} dollars? {ticket}"); }
///
///     #[function]
///     async fn ship(price: u32) -> String { format!("shipped for {price} dollars") }
/// }
///
/// # fn main() {
/// let (approved, ignored) = (Conditions::default().answer("2h", true), Conditions::default());
/// assert_eq!(approved.plain::<Order>(5), "shipped for 5 dollars"); // the workflow function itself
/// assert_eq!(ignored.plain::<Order>(5), "declined");
/// approved.every_fault::<Order>(5, |ended| assert_eq!(ended.unwrap(), "shipped for 5 dollars"));
/// ignored.every_fault::<Order>(5, |ended| assert_eq!(ended.unwrap(), "declined"));
/// # }
/// ```
///
#[cfg(feature = "testing")]
#[doc(inline)]
pub use jointlambda_testing as testing;

#[cfg(feature = "deployed")]
pub use self::deployed::{SettingsError, client};
#[cfg(all(feature = "python", unix))]
pub use jointlambda_python::{Arguments, Python};
#[cfg(any(feature = "sqlx", feature = "tokio-postgres"))]
pub use jointlambda_sql::{Pool, transaction};
mod app_macro;
#[cfg(feature = "deployed")]
mod deployed;
pub mod hook;
#[cfg(feature = "deployed")]
pub mod http;
mod macros;
#[cfg(feature = "cli")]
mod main_macro;
mod schema;
#[cfg(feature = "server")]
pub mod server;

// This stand-in reports which feature is missing. The real macro is in `deployed`.
/// Reports which feature is missing.
#[cfg(not(feature = "deployed"))]
#[doc(hidden)]
#[macro_export]
macro_rules! serve {
    ($($token:tt)*) => {
        ::core::compile_error!(
            "`serve!` needs the feature of its provider\nhelp: build with `--features aws`, `aliyun` or `server`, which turn on the feature of `jointlambda` of that name"
        );
        fn main() {}
    };
}

/// Inputs for a workflow with the option `events` that needs more than the payload of an event.
pub mod events {
    pub use jointlambda_runtime::events::{Enveloped, Upload};
}

/// What [`Client`] reports about runs, and its errors.
pub mod runs {
    pub use jointlambda_runtime::{
        Activity, Asking, BadBookmark, Bookmark, ChildReport, CleanupReport, CleanupState, Condition,
        DeadlineError, EditKind, EditRecord, ErrorGroup, FailedAttempt, Filter, FollowError, Follower,
        ForkSource, InstanceReport, InstanceState, Kept, LimitError, LimitNumbers, LimitReport, MAX_UPGRADED,
        NoTicket, OpenFanOut, OpenSignals, OtherDeployment, Overlap, Overview, ParentRun, Part, Period,
        PurgeError, Rate, RedriveError, Repair, RepairError, RepairMode, RepairRecord, ResetError, RunList,
        RunRepair, RunReport, RunSummary, RunUpgrade, ScheduleChange, ScheduleError, ScheduleReport,
        SendError, Series, Shown, SignalError, Stall, StepValues, UnseenCloud, UpgradeError, UpgradeMode,
        Upgraded, ValuesOf, VersionLoad, WaitsFor,
        backend::{KeyLoad, LimitChange, LimitRule, LimitWait, Queue, Timestamp},
        envelope::LimitKey,
        id::DeploymentId,
        trace_id::TraceId,
    };
}

/// The types in the signatures of the [`prelude`]'s functions. A workflow rarely has to name them.
pub mod language {
    pub use jointlambda_runtime::{
        Reply, Sending,
        child::{ChildRun, Detach, DetachedKey},
        cleanup::AddCompensation,
        home::Uploaded,
        plain::{Caught, Construct, FanOut},
        topic::{Next, NoReplies},
        wait::{Sleep, Span, Within},
    };
}

/// The rules that the compiler checks for a workflow. Its errors name these items. They are not for use in programs,
/// and may change in any release.
#[cfg_attr(doc, doc(hidden))] // Otherwise rustc would name them by their private paths.
pub mod rules {
    pub use jointlambda_runtime::private::{
        AllOk, Amount, AnyTime, Argument, Carried, Claim, ErrorsKeepTheirTypes, ErrorsStayInSight, Fallible,
        Fine, FromResidual, Indexed, InitError, Lend, Machine, Main, NotShared, NotSharedByBranches, Ordered,
        Owned, PointInTime, Receives, Returned, ReturnedAs, SameMethod, Scalars, Stays, Stored, Travels,
        Whole, Wrong, as_returned, contender, count_elements, encoded, fail_fast_ok, is_no_cell, is_no_lock,
        is_not_shared, is_ordered, is_owned, is_program, is_whole, lend, list, make, may_downcast,
        may_pass_on, outcomes, read, receive, returns, right_first, same_method, sends, start, start_batch,
        stays, travels, type_made, var, with_concealed_errors, with_pause, with_unless, word,
    };
}

#[doc(hidden)]
pub mod private;

/// Everything that a workflow's file needs, including the functions and macros of the language: `use
/// jointlambda::prelude::*;`.
pub mod prelude {
    #[doc(no_inline)]
    pub use jointlambda_macros::{function, init};
    pub use jointlambda_runtime::{
        Answer, Answers, Cloud, Error, Failed, Home, Resident, Result, Ticket, TimedOut, join,
        plain::{catch, fan_out, first_ok, try_fan_out},
        race,
        topic::Topic,
        try_join,
        wait::{callback, callbacks, now, sleep, sleep_until},
    };
    pub use serde::{Deserialize, Serialize};
}
