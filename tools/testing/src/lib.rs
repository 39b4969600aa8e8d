//! Runs workflows in unit tests: distributed, with time skipped, and with every fault.
//!
//! A workflow function is ordinary Rust, so a test can call it directly: that is the *plain run*. This crate
//! runs the workflow as it is deployed, each function separately, on clouds in this process. They do what
//! real clouds do: they lose, delay and repeat events, and end a function in the middle.
//!
//! - [`run`] runs the workflow once. Waits take no time: when every task waits, the clock jumps to the next
//!   timer.
//! - [`every_fault`] runs it again for each thing that can go wrong at each operation, one at a time.
//! - [`Conditions`] cover more cases: late and duplicate events, a cloud that is down, or one fault again.
//!
//! # Workflows that wait
//! A `sleep` of three days takes no time. If the workflow waits for an answer from outside, the test gives it
//! with [`Conditions::answer`], and says how long after the ticket was created it arrives. This works in the
//! plain run and in distributed ones. Without an answer, the wait ends after the time of its `within`. For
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
//! # Functions that speak to something outside
//! Time is skipped whenever every task waits, so asynchronous I/O is not available: tokio's sockets panic
//! with "IO is disabled". Blocking code works, also in `tokio::task::spawn_blocking`; the run waits for it. A
//! server that answers such code needs its own thread, because the test's thread waits for the run. If you
//! spawn the server in a `#[tokio::test]`, use `flavor = "multi_thread"`.
//!
//! Each run has its own tokio runtime, but the value of an `#[init]` is created once per process. So it must
//! not depend on tasks that it has spawned. `SystemTime::now()` is the time of day, and never jumps.

#[doc(hidden)]
pub mod answers;
#[doc(hidden)]
pub mod harness;
mod purity;

use std::{
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    sync::{Arc, Mutex, PoisonError},
    thread,
    time::Duration,
};

use jointlambda_local::{Config, Profile, virtual_time};
use jointlambda_runtime::{
    Fusion, Travel,
    backend::Backend,
    client::RunError,
    machine::Workflow,
    runtime::Options,
    untyped::{AnyInput, AnyOutput, AnyWorkflow},
    wait::Span,
};
use jointlambda_testkit::fault::{Action, FunctionsState, Operation, Outages, Schedule};

use answers::Answers;
pub use answers::Asked;
use harness::{Harness, LATEST, Parts};
use purity::PureCalls;

/// If there are more faults than this, a random sample of this size is tried.
const MOST_FAULTS: usize = 10_000;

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

/// The conditions of a test: how its clouds behave, and the answers that the workflow gets.
///
/// By default, nothing takes time, each event is delivered once and in order, and no answer arrives.
#[derive(Clone, Debug, Default)]
pub struct Conditions {
    has_latencies: bool,
    duplicate_percent: u8,
    down: Vec<String>,
    schedule: Schedule,
    answers: Answers,
    /// The `pure` functions that may return different results.
    differing: Vec<String>,
    fusion: Fusion,
}

/// The result of a run, and what it did.
#[doc(hidden)]
#[derive(Debug)]
#[non_exhaustive]
pub struct Attempt<T> {
    /// How it ended.
    pub ended: Result<T, RunError>,
    /// Its requests to the clouds, in order.
    pub operations: Vec<Operation>,
    /// How many of the faults happened.
    pub happened: usize,
}

impl Conditions {
    /// Gives requests and events the latencies of two clouds in Tokyo, with random variation. So events may
    /// overtake each other.
    #[must_use]
    pub fn latencies(self) -> Self {
        Conditions { has_latencies: true, ..self }
    }

    /// Delivers this many of a hundred events twice.
    #[must_use]
    pub fn duplicates(self, percent: u8) -> Self {
        Conditions { duplicate_percent: percent, ..self }
    }

    /// Makes a cloud refuse all events. `cloud` is its name in the workflow.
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

    /// Allows a `pure` function to return different results, for example because it draws random numbers.
    /// `function` is its name.
    #[must_use]
    pub fn differs(mut self, function: &str) -> Self {
        self.differing.push(function.to_owned());
        self
    }

    /// Answers each ticket for a `T` that the workflow creates. The answer arrives `after` the ticket was
    /// created: a [`Duration`], or a text such as `"2h"`.
    ///
    /// # Panics
    /// If the answer cannot be serialised, or the text is no span of time.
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

    /// Runs the workflow function itself, as ordinary Rust. Time is skipped, and tickets are answered.
    pub fn plain<W: Workflow>(&self, input: W::Input) -> W::Output {
        on_new_thread(|| {
            virtual_time(0, async {
                let _answering = self.answers.plain();
                W::plain(input).await
            })
        })
    }

    /// Like [`run`](run()), under these conditions.
    ///
    /// # Panics
    /// In the same cases, and if a cloud that was named does not exist in the workflow.
    pub fn run<W: Workflow>(&self, input: W::Input) -> Result<W::Output, RunError>
    where
        W::Input: Clone,
    {
        let attempt = self.fault_free(&Subject::of::<W>(input)).unwrap_or_else(|why| panic!("{why}"));
        decoded(attempt.ended)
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
        self.try_every_fault(&Subject::of::<W>(input), &|ended| check(decoded(ended)))
    }

    fn try_every_fault(&self, subject: &Subject, check: &dyn Fn(Result<AnyOutput, RunError>)) -> usize {
        let given = &self.schedule.0;
        let attempt = |fault: &Schedule| {
            let schedule = merge_schedules(&self.schedule, fault);
            let attempt = self.try_schedule(subject, &schedule).unwrap_or_else(|why| panic!("{why}"));
            check(attempt.ended);
            (attempt.operations, attempt.happened)
        };
        let first = self.fault_free(subject).unwrap_or_else(|why| panic!("{why}"));
        check(first.ended);
        let (fault_free, already) = (first.operations, first.happened);
        let at = |(number, operation): (u64, &Operation)| {
            Action::at(*operation).into_iter().map(move |action| Schedule(vec![(number, action)]))
        };
        let mut faults: Vec<_> = (0..).zip(&fault_free).flat_map(at).collect();
        faults.retain(|fault| given.iter().all(|(number, _)| *number != fault.0[0].0));
        if faults.len() > MOST_FAULTS {
            eprintln!("{MOST_FAULTS} of the {} faults that can happen are tried", faults.len());
            faults = fastrand::Rng::with_seed(0).choose_multiple(faults, MOST_FAULTS);
        }
        let mut happened = 0;
        for fault in &faults {
            match catch_unwind(AssertUnwindSafe(|| attempt(fault))) {
                Ok((_, all)) => happened += all.saturating_sub(already),
                Err(panic) => {
                    let operation = fault_free[fault.0[0].0 as usize];
                    eprintln!(
                        "that was under the fault `{fault}`, of operation {operation:?}: the same `Conditions` \
                         with `.fault(\"{fault}\")` and `run` do it again"
                    );
                    resume_unwind(panic);
                }
            }
        }
        happened
    }

    /// Runs `W` once, and checks its `pure` functions.
    fn fault_free(&self, subject: &Subject) -> Result<Attempt<AnyOutput>, String> {
        on_new_thread(|| {
            let calls = PureCalls::noted();
            let attempt = virtual_time(0, self.attempt_here(subject, &self.schedule))?;
            let mut differing = virtual_time(0, calls.differing(subject.workflow));
            differing.retain(|name| self.differing.iter().all(|other| other != name));
            if differing.is_empty() {
                return Ok(attempt);
            }
            let names: Vec<_> = differing.into_iter().map(|name| format!("`{name}`")).collect();
            Err(format!(
                "these functions are `pure`, and gave two results for the same arguments: {}\n\
                 help: remove `pure`; or name them by `Conditions::differs`, if it does not matter which result counts",
                names.join(", ")
            ))
        })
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
        let Attempt { ended, operations, happened } =
            self.try_schedule(&Subject::of::<W>(input), schedule)?;
        Ok(Attempt { ended: decoded(ended), operations, happened })
    }

    fn try_schedule(&self, subject: &Subject, schedule: &Schedule) -> Result<Attempt<AnyOutput>, String> {
        on_new_thread(|| virtual_time(0, self.attempt_here(subject, schedule)))
    }

    async fn attempt_here(
        &self,
        subject: &Subject,
        schedule: &Schedule,
    ) -> Result<Attempt<AnyOutput>, String> {
        let harness = Harness::of_any(subject.workflow, self, schedule, Options::default())?;
        let starting = Arc::default();
        let _answering = self.answers.by(&harness.client, &harness.faults, &starting);
        let guard = starting.write().await;
        let run = harness.start_any("test", &*subject.input).await?;
        drop(guard);
        let ended = harness.any_ends_of(&[run]).await?.remove(0);
        harness.drain_events().await;
        harness.check().map_err(|why| format!("the run broke a promise of jointlambda's: {why}"))?;
        Ok(Attempt { ended, operations: harness.faults.log(), happened: harness.faults.happened() })
    }
}

/// A workflow and its input without their types, so that the trials are compiled once, and not for each test.
struct Subject {
    workflow: AnyWorkflow,
    input: Box<dyn Fn() -> AnyInput + Sync>,
}

impl Subject {
    fn of<W: Workflow>(input: W::Input) -> Self
    where
        W::Input: Clone,
    {
        // An input need not be `Sync`.
        let input = Mutex::new(input);
        let input = move || AnyInput::of(input.lock().unwrap_or_else(PoisonError::into_inner).clone());
        Subject { workflow: AnyWorkflow::of::<W>(), input: Box::new(input) }
    }
}

fn decoded<T: Travel>(ended: Result<AnyOutput, RunError>) -> Result<T, RunError> {
    Ok(ended?.decode()?)
}

impl Parts for Conditions {
    fn config(&self, mut config: Config) -> Config {
        if self.has_latencies {
            config.profile = Profile::TOKYO;
        }
        config.clouds.iter_mut().for_each(|cloud| cloud.duplicate_percent = self.duplicate_percent);
        config
    }

    /// The services of the clouds. Some of them may be down.
    fn services(&self, embedded: Vec<Backend>) -> Vec<Backend> {
        let outages = Arc::<Outages>::default();
        for down in &self.down {
            let cloud = embedded.iter().position(|cloud| *cloud.name == **down);
            let cloud = cloud.unwrap_or_else(|| {
                let names: Vec<_> = embedded.iter().map(|cloud| &*cloud.name).collect();
                panic!("there is no cloud `{down}`, only {}", names.join(", "))
            });
            outages.set_functions(cloud, FunctionsState::Down);
        }
        outages.around(embedded)
    }

    fn sweeps_when_idle(&self) -> bool {
        false
    }

    fn fusion(&self) -> Fusion {
        self.fusion
    }

    fn longest(&self) -> Duration {
        Options::default().deadline + LATEST
    }
}

/// Runs a closure on a new thread. The test may already have a tokio runtime, and a thread can have only one.
fn on_new_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let name = thread::current().name().unwrap_or("workflow").to_owned();
    thread::scope(|scope| {
        let thread = thread::Builder::new().name(name).spawn_scoped(scope, work);
        thread.expect("the system has a thread").join().unwrap_or_else(|panic| resume_unwind(panic))
    })
}

/// Merges the faults of two schedules, in order.
fn merge_schedules(one: &Schedule, other: &Schedule) -> Schedule {
    let mut faults = [&one.0[..], &other.0[..]].concat();
    faults.sort_by_key(|(number, _)| *number);
    Schedule(faults)
}
