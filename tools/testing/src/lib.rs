//! Runs workflows in unit tests: distributed, with time skipped, and with every fault.
//!
//! A workflow function is ordinary Rust, so a test can call it directly: that is the *direct call*. This crate
//! runs the workflow as it is deployed, each function separately, on clouds in this process. They do what
//! real clouds do: they lose, delay and repeat events, and end a function in the middle.
//!
//! - [`run`] runs the workflow once. Waits take no time: when every task waits, the clock jumps to the next
//!   timer.
//! - [`every_fault`] runs it again for each thing that can go wrong at each operation, one at a time.
//! - [`every_cancel`] runs it again for each point at which it can be cancelled.
//! - [`every_release`] runs it again with the release of a new version at each write.
//! - [`Conditions`] cover more cases: late and duplicate events, a cloud that is down or [lost](Conditions::lost), the
//!   [settings](Conditions::settings) that you deploy, [throttling](Conditions::invocations_per_second), [memory](Conditions::memory),
//!   or one fault again.
//!
//! # Workflows that wait
//! A `sleep` of three days takes no time. If the workflow waits for an answer from outside, the test gives it
//! with [`Conditions::answer`], and says how long after the ticket was created it arrives. This works in the
//! direct call and in distributed ones. Without an answer, the wait ends after the time of its `within`. For
//! several answers, or answers that depend on the time, use [`Conditions::answer_by`]:
//!
//! ```
//! use std::time::Duration;
//! use jointlambda_testing::Conditions;
//!
//! // Answers every second ticket, after as many hours as its index; and no ticket made after a week.
//! let hour = Duration::from_secs(3600);
//! let votes = Conditions::default().answer_by(move |asked| {
//!     let is_answered = asked.index % 2 == 0 && asked.after < hour * (7 * 24);
//!     is_answered.then(|| (hour * asked.index as u32, true))
//! });
//! # let _ = votes;
//! ```
//!
//! # Functions that are `pure`
//! Each run without a fault also checks the `pure` functions. It calls them twice more with the same
//! arguments, and panics with the names of those that return different results. If a function draws random
//! numbers or reads a clock on purpose, name it in [`Conditions::differs`].
//!
//! # Mocks and effects
//! [`Conditions::mock`] replaces a function with a closure, and [`Conditions::init`] the value of an `#[init]`.
//! [`calls`](calls()) lists the calls that a run made, and [`Conditions::same_calls`] compares them with those of the
//! direct call. [`replies`] and [`streamed`] return what the run's senders and followers have got.
//!
//! # Children
//! A test also runs the children and detached runs of its workflow. Mocks, [`calls`](calls()) and faults apply to those runs too.
//!
//! # Functions with I/O
//! Time is skipped whenever every task waits, so by default tokio's sockets panic with "IO is disabled". Turn them on
//! with [`Conditions::real_io`]. Blocking code always works, also in `tokio::task::spawn_blocking`. A server in the
//! test needs its own thread, because the test's thread waits for the run. If you spawn it in a `#[tokio::test]`, use
//! `flavor = "multi_thread"`.
//!
//! Without real I/O each run has its own tokio runtime, but the value of an `#[init]` is created once per process. So
//! it must not depend on tasks that it has spawned. While a run waits for another test to create it, no time is
//! skipped. `SystemTime::now()` is the time of day, and never jumps.

#[doc(hidden)]
pub mod answers;
mod calls;
mod cancel;
mod events;
#[doc(hidden)]
pub mod harness;
mod home;
mod inboxes;
mod losses;
mod messages;
mod mocks;
mod published;
mod purity;
mod quotas;
mod rig;
mod search;
mod settings;
mod trial;

use std::{
    path::Path,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use jointlambda_runtime::{
    Fusion, Travel, client::RunError, machine::Workflow, untyped::AnyWorkflow, wait::Span,
};
use jointlambda_testkit::fault::Schedule;

use answers::Answers;
pub use answers::Asked;
pub use calls::{Call, calls};
pub use cancel::every_cancel;
pub use events::{event, event_key, events};
pub use home::{resident, upload};
pub use jointlambda_local::{Heap, Memory};
use mocks::Mocks;
pub use mocks::{Function, Mock, MockMut};
pub use published::{replies, streamed};
pub use quotas::peak_memory;
#[doc(hidden)]
pub use quotas::{Used, used};
#[doc(hidden)]
pub use trial::Attempt;
pub use trial::release::every_release;
use trial::{Trials, decoded, merge_schedules, release::ReleasePoint};

/// Runs `W` once, distributed. Returns its output, or why it failed.
///
/// # Panics
/// If the run does not end, or breaks a promise. Both are bugs of jointlambda.
pub fn run<W: Workflow>(input: W::Input) -> Result<W::Output, RunError>
where
    W::Input: Clone,
{
    Conditions::default().run::<W>(input)
}

/// Runs `W` once without a fault, and once for every single fault: for each operation of the run, everything
/// that can go wrong there. `check` gets the result of each run, and should panic if it is wrong. Returns how
/// many faults happened.
///
/// The process of a function crashes before and after each of its steps, or freezes while a second copy runs.
/// Services refuse, throttle and lose requests, and lose answers. Events are lost, late and duplicated.
///
/// A loop around a long wait repeats the same operations and calls. Their faults are tried in one such iteration.
/// A long test prints its progress. [`Conditions::all_cores`] and [`Conditions::sample`] make it shorter.
/// Without `sample`, a test tries at most 10,000 faults.
///
/// With the environment variable `JOINTLAMBDA_FAULTS=20`, no test tries more than 20 faults. The variable also limits
/// `every_cancel` and `every_release`. Its default is `all`.
///
/// When `check` runs, all user functions have ended, late copies too. So `check` can also inspect what they
/// did outside, such as how often a card was charged.
///
/// # Panics
/// If `check` panics. The fault is printed before that, in the form that [`Conditions::fault`] accepts. Also
/// in the cases of [`run`].
pub fn every_fault<W: Workflow>(input: W::Input, check: impl Fn(Result<W::Output, RunError>)) -> usize
where
    W::Input: Clone,
{
    Conditions::default().every_fault::<W>(input, check)
}

/// Moves a run of an earlier definition to `W`, and runs it to its end. `upgrade KEY --dry-run --save FILE` writes the file.
///
/// # Panics
/// If the file cannot be read, or the run cannot move.
pub fn upgrade<W: Workflow>(file: impl AsRef<Path>) -> Result<W::Output, RunError> {
    Conditions::default().upgrade::<W>(file)
}

/// The conditions of a test: how its clouds behave, and the answers that the workflow gets.
///
/// By default, nothing takes time, each event is delivered once and in order, and no answer arrives.
///
/// Each method adds one condition, and [`run`](Self::run) or [`every_fault`](Self::every_fault) then makes the runs. The
/// workflow's input must be `Clone`, and several parameters are passed as a tuple.
#[derive(Clone, Debug, Default)]
pub struct Conditions {
    has_latencies: bool,
    release: Option<ReleasePoint>,
    duplicate_percent: u8,
    down: Vec<String>,
    losses: Vec<losses::Loss>,
    quotas: quotas::NamedQuotas,
    settings: Option<Arc<settings::Settings>>,
    schedule: Schedule,
    answers: Answers,
    messages: messages::Messages,
    /// The key of the run, if the test chooses one.
    key: Option<String>,
    /// Whether that is the key of a series.
    is_series: bool,
    /// The functions whose results or arguments may differ from run to run.
    differing: Vec<String>,
    fusion: Fusion,
    mocks: Mocks,
    has_real_io: bool,
    deadline: Option<Duration>,
    /// When the run starts, if the test says so.
    start: Option<SystemTime>,
    /// Whether the calls of each run are compared with those of the direct call.
    compares_calls: bool,
    search: search::Search,
    cancel: Option<cancel::When>,
    context: Vec<(String, String)>,
}

impl Conditions {
    /// Gives requests and events the latencies of two clouds in Tokyo, with random variation. So events may
    /// overtake each other.
    #[must_use]
    pub fn latencies(self) -> Self {
        Conditions { has_latencies: true, ..self }
    }

    /// Delivers this percentage of the invocations twice.
    #[must_use]
    pub fn duplicates(self, percent: u8) -> Self {
        Conditions { duplicate_percent: percent, ..self }
    }

    /// Makes a cloud refuse all events. `cloud` is its name in the workflow. Its stores still work: [`lost`](Self::lost) takes
    /// those away, too.
    #[must_use]
    pub fn down(mut self, cloud: &str) -> Self {
        self.down.push(cloud.to_owned());
        self
    }

    /// Makes each call a separate invocation, as in a deployment with `fusion = false`. By default, the
    /// process of a function continues with the next call if both functions allow it.
    #[must_use]
    pub fn without_fusion(self) -> Self {
        Conditions { fusion: Fusion::Off, ..self }
    }

    /// Injects a fault in the form that [`every_fault`] prints: `12:CrashAfter`, or several, separated by
    /// spaces.
    ///
    /// # Panics
    /// If the text does not have this form.
    #[must_use]
    pub fn fault(self, fault: &str) -> Self {
        let fault: Schedule = fault.parse().unwrap_or_else(|why| panic!("no fault: {why}"));
        Conditions { schedule: merge_schedules(&self.schedule, &fault), ..self }
    }

    /// Lets functions use sockets and other asynchronous I/O, as reqwest does. Their own timers then take real time,
    /// and the clock of the workflow is paused while they run.
    ///
    /// Without this, a function that uses tokio's sockets panics with "IO is disabled".
    #[must_use]
    pub fn real_io(self) -> Self {
        Conditions { has_real_io: true, ..self }
    }

    /// Sets how long the run may take, in the place of the workflow's `deadline` or the default one.
    ///
    /// # Panics
    /// If the text is no duration.
    #[must_use]
    pub fn deadline(self, deadline: impl Span) -> Self {
        Conditions { deadline: Some(deadline.span()), ..self }
    }

    /// Gives the run, and the direct call, a value in its context.
    #[must_use]
    pub fn context(mut self, name: &str, value: impl std::fmt::Display) -> Self {
        self.context.push((name.to_owned(), value.to_string()));
        self
    }

    /// Sets what `now()` returns when the run, or the direct call, starts.
    #[must_use]
    pub fn starting_at(self, time: SystemTime) -> Self {
        Conditions { start: Some(time), ..self }
    }

    /// Compares the effects of each run with those of the direct call: the same calls must begin, with the same
    /// arguments, in any order. The test panics otherwise.
    ///
    /// The direct call runs first, and [`every_fault`](Self::every_fault) gives its output to `check`, too. Calls in
    /// the branches of a race may differ, because a loser may get further in one run than in another. A run is not
    /// compared if a fault has changed the winner of a race, caused a timeout, or interrupted an `at_most_once`
    /// function.
    #[must_use]
    pub fn same_calls(self) -> Self {
        let start = self.start.unwrap_or(UNIX_EPOCH + Duration::from_millis(harness::EPOCH_MS));
        Conditions { compares_calls: true, start: Some(start), ..self }
    }

    /// Allows a `pure` function to return different results, for example because it draws random numbers. With
    /// [`same_calls`](Self::same_calls), also allows any function to get different arguments, such as the time.
    /// `function` is its name.
    ///
    /// Without this, a test repeats each call of a `pure` function twice with the same arguments, and fails if the two results
    /// differ. A run with a fault skips that check.
    #[must_use]
    pub fn differs(mut self, function: &str) -> Self {
        self.differing.push(function.to_owned());
        self
    }

    /// Answers each ticket for a `T` that the workflow creates. The answer arrives `after` the ticket was
    /// created: a [`Duration`], or a text such as `"2h"`.
    ///
    /// In a distributed run, the code before a branch's first call runs at the fan-out, even if `at_most` makes the branch
    /// wait. So a ticket from there is created, and answered, earlier than in the direct call.
    ///
    /// # Panics
    /// If the answer cannot be serialised, or the text is not a duration.
    #[must_use]
    pub fn answer<T: Travel>(self, after: impl Span, answer: T) -> Self {
        Conditions { answers: self.answers.and(after, &answer), ..self }
    }

    /// Like [`answer`](Self::answer), but `give` decides for each ticket for a `T`: it returns the answer,
    /// and how long after the ticket's creation it arrives. `None` gives no answer. If several of these calls
    /// have an answer for a ticket, the first one counts.
    #[must_use]
    pub fn answer_by<T: Travel>(
        self,
        give: impl Fn(Asked) -> Option<(Duration, T)> + Send + Sync + 'static,
    ) -> Self {
        Conditions { answers: self.answers.and_by(give), ..self }
    }

    /// Makes only the direct call: runs the workflow function itself, as ordinary Rust.
    ///
    /// Time is still skipped, and your mocks and signals still apply. After an `Err` or a panic, the workflow's cleanup runs too.
    pub fn plain<W: Workflow>(&self, input: W::Input) -> W::Output {
        trial::direct::<W>(self, input)
    }

    /// Like [`run`](run()), under these conditions.
    ///
    /// # Panics
    /// In the same cases, and if a cloud that was named does not exist in the workflow.
    pub fn run<W: Workflow>(&self, input: W::Input) -> Result<W::Output, RunError>
    where
        W::Input: Clone,
    {
        decoded(Trials::of::<W>(self, input, drop).first().ended)
    }

    /// Like [`upgrade`], under these conditions. Times count from when the run was saved. Of the tickets that it had made by
    /// then, only those that it waited for are answered. Its open children start again.
    ///
    /// # Panics
    /// In the same cases.
    pub fn upgrade<W: Workflow>(&self, file: impl AsRef<Path>) -> Result<W::Output, RunError> {
        decoded(trial::upgraded(self, AnyWorkflow::of::<W>(), file.as_ref()))
    }

    /// Like [`every_fault`], under these conditions. Faults from [`fault`](Self::fault) also happen in each
    /// run.
    ///
    /// # Panics
    /// In the same cases, and if a cloud that was named does not exist in the workflow.
    pub fn every_fault<W: Workflow>(
        &self,
        input: W::Input,
        check: impl Fn(Result<W::Output, RunError>),
    ) -> usize
    where
        W::Input: Clone,
    {
        Trials::of::<W>(self, input, |output| check(Ok(output))).every_fault(&|ended| check(decoded(ended)))
    }

    /// Runs `W` once with a schedule of faults.
    ///
    /// # Errors
    /// The run did something that no run may do.
    #[doc(hidden)]
    pub fn attempt<W: Workflow>(
        &self,
        input: W::Input,
        schedule: &Schedule,
    ) -> Result<Attempt<W::Output>, String>
    where
        W::Input: Clone,
    {
        let Attempt { ended, operations, happened, calls, published, winners, idle, points, used } =
            Trials::of::<W>(self, input, drop).under(schedule)?;
        Ok(Attempt {
            ended: decoded(ended),
            operations,
            happened,
            calls,
            published,
            winners,
            idle,
            points,
            used,
        })
    }
}
