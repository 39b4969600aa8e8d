//! What a workflow can wait for besides its functions: a time, and answers from outside. In the direct call
//! these are futures. In a distributed run, the code between calls uses them to say what the run waits for.

mod borrowed;

use std::{
    fmt,
    future::IntoFuture,
    marker::PhantomData,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use bytes::Bytes;
use futures_util::{FutureExt, future::BoxFuture};
use jointlambda_providers::{bounds::SLOTS, span};
use serde::{Deserialize, Serialize};

use crate::{
    codec::{self, travel::Travel},
    definition::Definition,
    error::Fault,
    id::{DeploymentId, RunId, TicketId},
    lang::send::Outgoing,
    lang::{
        answers::shape_of, current::CurrentCall, glue_context::GlueContext, lock::Form, mailbox,
        topic::Requested,
    },
    random,
    time::Timestamp,
    wire::{
        envelope::{Source, Watch},
        keys::Keys,
        ticket::{Claims, Ticket},
        write::Write,
    },
};

pub use crate::lang::answers::TimedOut;
use borrowed::Handle;
#[doc(hidden)]
pub use borrowed::{Lend, Lent, lend, read};
use jointlambda_lock::Kind;

/// A span of time: a [`Duration`], or a text such as `"90s"`, `"2h"` or `"3 days"`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a duration",
    label = "how long to wait",
    note = "write a text such as `\"90s\"`, `\"2h\"` or `\"3 days\"`, or a `Duration`"
)]
pub trait Span {
    /// The length of the span.
    ///
    /// # Panics
    /// If a text is not a span of time.
    fn span(self) -> Duration;
}

impl Span for Duration {
    fn span(self) -> Duration {
        self
    }
}

impl Span for String {
    fn span(self) -> Duration {
        self.as_str().span()
    }
}

impl Span for &String {
    fn span(self) -> Duration {
        self.as_str().span()
    }
}

impl Span for &str {
    fn span(self) -> Duration {
        match span::parse(self) {
            Ok(milliseconds) => Duration::from_millis(milliseconds),
            Err(why) => panic!("`{self}` is not a duration: {why}"),
        }
    }
}

/// When a wait ends.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Until {
    After(Duration),
    At(SystemTime),
}

impl Until {
    /// The end of the wait, by a clock that says `now`.
    pub(crate) fn at(self, now: Timestamp) -> Timestamp {
        match self {
            Until::After(time) => now.saturating_add(milliseconds(time)),
            Until::At(time) => time.duration_since(UNIX_EPOCH).map_or(0, milliseconds),
        }
    }
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// The current time. In the workflow function it is the time of the run's tables. If a test skips time, this
/// skips it, too.
#[expect(clippy::disallowed_methods, reason = "outside of a run there is no table to ask")]
pub fn now() -> SystemTime {
    if let Some(now) = GlueContext::with(|context| context.now) {
        return UNIX_EPOCH + Duration::from_millis(now);
    }
    #[cfg(feature = "testing")]
    if let Some(now) = crate::lang::rig::now() {
        return now;
    }
    let skipped = tokio::time::Instant::now().into_std();
    SystemTime::now() + skipped.saturating_duration_since(std::time::Instant::now())
}

/// A wait for a time: see [`sleep`].
#[must_use = "it does nothing unless you `.await` it"]
pub struct Sleep {
    until: Until,
    precise: bool,
}

impl Sleep {
    /// Ends the wait within about a second of its time. In a distributed run this costs one more event, which
    /// the platform delivers at that time, and on AWS a queue.
    pub fn precise(self) -> Self {
        Sleep { precise: true, ..self }
    }
}

/// Waits for seconds or for months, while nothing runs and nothing is billed.
///
/// In a distributed run, a sleep is a stored timer. On PostgreSQL the timer fires up to about a second late. On AWS and Alibaba
/// Cloud the sweeper fires it, up to a minute late.
///
/// A sleep of up to 2 seconds normally needs no timer: the process that ran the previous call sleeps, and then continues the run.
/// That process has the time limit of the function for which it was started. If the sleep would leave less than half a second of
/// that time, a timer is used. If no call came before such a sleep, the client sleeps inside `Client::start`.
///
/// ```
/// # use jointlambda_runtime::wait::sleep;
/// # tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap().block_on(async {
/// sleep("3 days").await;
/// # });
/// ```
pub fn sleep(time: impl Span) -> Sleep {
    Sleep { until: Until::After(time.span()), precise: false }
}

/// Waits until a time, as [`sleep`] does. Does not wait if the time has passed. [`now`] returns the current time.
///
/// In a workflow function or a subroutine, `time` may be anything that converts into a `SystemTime`.
pub fn sleep_until(time: SystemTime) -> Sleep {
    Sleep { until: Until::At(time), precise: false }
}

impl IntoFuture for Sleep {
    type Output = ();
    type IntoFuture = BoxFuture<'static, ()>;
    fn into_future(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let time = match self.until {
                Until::After(time) => time,
                Until::At(time) => time.duration_since(now()).unwrap_or_default(),
            };
            within(time, std::future::pending::<()>()).await;
        })
    }
}

/// A future answer from outside: see [`callback`].
///
/// An arm of [`select!`](crate::select) can borrow it, as `&mut answer`. If that arm loses, the answer can be awaited
/// again. It is read once: after that, such an arm is never ready, and `.await` panics.
#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
#[must_use = "`.await` the answer"]
pub struct Answer<T> {
    id: Handle,
    #[serde(skip)]
    of: PhantomData<fn() -> T>,
}

/// Future answers from outside: see [`callbacks`].
#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
#[must_use = "`.await` the answers"]
pub struct Answers<T> {
    id: TicketId,
    wanted: u32,
    of: u32,
    #[serde(skip)]
    kind: PhantomData<fn() -> T>,
}

impl<T> fmt::Debug for Answer<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Answer({})", self.id.ticket)
    }
}

impl<T> fmt::Debug for Answers<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Answers({}, {} of {})", self.id, self.wanted, self.of)
    }
}

/// Makes a ticket, and the answer to wait for. Someone with the ticket gives the answer: a person or another
/// service. They use [`Client::signal`](crate::Client::signal), or the workflow's command, `signal TICKET
/// --value JSON`. The ticket is text, and a function of the workflow sends it to them.
///
/// An answer may come before the workflow waits for it. The first one counts. If there may be no answer, wait
/// with [`within`](Answer::within). Otherwise the run waits until its deadline, and fails.
///
/// # Panics
/// In a `#[function]`, because only the workflow function waits for answers.
pub fn callback<T: Travel>() -> (Ticket, Answer<T>) {
    let (id, mut tickets) = make::<T>(1);
    (tickets.remove(0), Answer { id: Handle::new(id), of: PhantomData })
}

/// Makes `count` tickets, up to 128, and the answers to wait for: one for each ticket, or only the
/// [`first`](Answers::first) few.
///
/// # Panics
/// If `count` is 0 or over 128, and in a `#[function]`.
pub fn callbacks<T: Travel>(count: usize) -> (Vec<Ticket>, Answers<T>) {
    assert!(
        (1..=SLOTS as usize).contains(&count),
        "`callbacks` makes 1 to {SLOTS} tickets, not {count}: for more, use `fan_out` with a `callback` in each branch"
    );
    let of = count as u32;
    let (id, tickets) = make::<T>(of);
    (tickets, Answers { id, wanted: of, of, kind: PhantomData })
}

fn make<T: Travel>(count: u32) -> (TicketId, Vec<Ticket>) {
    let shape = shape_of::<T>();
    let (id, context) = match GlueContext::with(Clone::clone) {
        Some(context) => (TicketId(random::rng().u64(..)), Some(context)),
        None if CurrentCall::asked_by("callback").is_some() => {
            panic!("a `#[function]` cannot wait for a signal: call `callback` in the workflow function")
        }
        None => (mailbox::open(count), None),
    };
    let nowhere = || (DeploymentId(0), RunId::derive("", ""), 0, Keys::default());
    let (deployment, run, started_at, keys) = context.map_or_else(nowhere, |context| {
        (context.deployment, context.run, context.term.started_at, context.keys)
    });
    let claims = |slot| Claims { deployment, run: run.clone(), started_at, id, slot, of: count, shape };
    let tickets: Vec<_> = (0..count).map(|slot| Ticket::new(&claims(slot), &keys)).collect();
    #[cfg(feature = "testing")]
    (0..).zip(&tickets).for_each(|(slot, ticket)| crate::lang::hooks::made(ticket, claims(slot)));
    (id, tickets)
}

impl<T: Travel> Answer<T> {
    /// Waits for the answer for at most `time`.
    pub fn within(self, time: impl Span) -> Within<Self> {
        Within { answer: self, time: time.span() }
    }
}

impl<T: Travel> Answers<T> {
    /// Waits only for the first `wanted` answers. Returns them in the order of their tickets.
    ///
    /// # Panics
    /// If `wanted` is 0, or more than there are tickets.
    pub fn first(self, wanted: usize) -> Self {
        assert!(
            (1..=self.of as usize).contains(&wanted),
            "there are {} tickets, so `first` takes 1 to {}, not {wanted}",
            self.of,
            self.of
        );
        Answers { wanted: wanted as u32, ..self }
    }

    /// Waits for enough answers for at most `time`.
    pub fn within(self, time: impl Span) -> Within<Self> {
        Within { answer: self, time: time.span() }
    }
}

/// One or more answers that must come in time.
#[must_use = "it does nothing unless you `.await` it"]
pub struct Within<A> {
    answer: A,
    time: Duration,
}

impl<T: Travel> IntoFuture for Answer<T> {
    type Output = T;
    type IntoFuture = BoxFuture<'static, T>;
    fn into_future(self) -> BoxFuture<'static, T> {
        Box::pin(async move { plain::<T>(self.id.unread(), 1).await.remove(0) })
    }
}

impl<T: Travel> IntoFuture for Answers<T> {
    type Output = Vec<T>;
    type IntoFuture = BoxFuture<'static, Vec<T>>;
    fn into_future(self) -> BoxFuture<'static, Vec<T>> {
        Box::pin(plain::<T>(self.id, self.wanted))
    }
}

impl<A: IntoFuture<IntoFuture: Send, Output: Send> + Send + 'static> IntoFuture for Within<A> {
    type Output = Result<A::Output, TimedOut>;
    type IntoFuture = BoxFuture<'static, Result<A::Output, TimedOut>>;
    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { within(self.time, self.answer).await.ok_or(TimedOut) })
    }
}

/// Waits for a future for at most `time`, from now on. A test skips that time, even if its functions use real I/O.
pub(crate) fn within<F: IntoFuture>(time: Duration, future: F) -> impl Future<Output = Option<F::Output>> {
    super::current::on_the_clock(|| tokio::time::timeout(time, future).map(Result::ok))
}

/// Waits for answers that come to this process.
async fn plain<T: Travel>(id: TicketId, wanted: u32) -> Vec<T> {
    let (_closing, mailbox) =
        (mailbox::Closing(id), mailbox::find(id).expect("an answer is waited for once"));
    let answers = mailbox.wait(wanted).await;
    let read = |answer: &Bytes| codec::decode::<Result<T, TimedOut>>(answer, "an answer");
    let answers: Result<Vec<_>, _> = answers.iter().map(read).collect();
    answers.expect("it was encoded as this type").into_iter().flatten().collect()
}

/// A thing that the code between calls can wait for.
#[diagnostic::on_unimplemented(
    message = "a workflow cannot wait for `{Self}`",
    label = "not a function of the workflow, a `sleep`, or an answer to a `callback`",
    note = "await a method or an `async` block of the workflow where it is written, and not through a variable",
    note = "no process runs while a workflow waits, so nothing would poll any other future, such as a request: move it into a `#[function]`, and `.await` a call of that"
)]
pub trait Awaited {
    /// The output of the wait.
    type Output;
    /// Describes the wait for a lock file.
    #[doc(hidden)]
    fn form() -> Form {
        Form::of(Kind::Sleep, None)
    }

    /// Says what to wait for.
    fn begin(self) -> Begin;
    /// Combines the answers into the output.
    ///
    /// # Errors
    /// The answers cannot be read.
    fn end(answers: Vec<Bytes>) -> Result<Self::Output, Fault>;
}

/// What the run waits for.
pub struct Begin {
    pub(crate) until: Option<Until>,
    pub(crate) asked: Option<Wanted>,
    pub(crate) precise: bool,
}

/// What a run waits for besides a time.
pub(crate) enum Wanted {
    Answers(Asked),
    /// With the encoded [`Launch`](super::child::Launch), and the key that was chosen for a child.
    Child(Source, Result<Bytes, Fault>, Option<String>),
    /// With the definition of the recipient.
    Send(Result<Outgoing, Fault>, &'static Definition),
    Message(Requested),
    Write(Result<Write, Fault>),
}

/// The answers to wait for.
pub(crate) struct Asked {
    pub(crate) id: TicketId,
    pub(crate) wanted: u32,
    pub(crate) of: u32,
    pub(crate) watch: Option<Watch>,
}

impl Awaited for Sleep {
    type Output = ();
    fn begin(self) -> Begin {
        Begin { until: Some(self.until), asked: None, precise: self.precise }
    }
    fn end(_: Vec<Bytes>) -> Result<(), Fault> {
        Ok(())
    }
}

impl<T: Travel> Awaited for Answer<T> {
    type Output = T;
    fn form() -> Form {
        Form::of(Kind::Signal, Some(shape_of::<T>()))
    }

    fn begin(self) -> Begin {
        let asked = Asked { id: self.id.unread(), wanted: 1, of: 1, watch: self.id.last_watch() };
        Begin { until: None, asked: Some(Wanted::Answers(asked)), precise: false }
    }
    fn end(answers: Vec<Bytes>) -> Result<T, Fault> {
        Answers::<T>::end(answers)?.pop().ok_or_else(no_answer)
    }
}

impl<T: Travel> Awaited for Answers<T> {
    type Output = Vec<T>;
    fn form() -> Form {
        Form::of(Kind::Signals, Some(shape_of::<T>()))
    }

    fn begin(self) -> Begin {
        let asked = Asked { id: self.id, wanted: self.wanted, of: self.of, watch: None };
        Begin { until: None, asked: Some(Wanted::Answers(asked)), precise: false }
    }
    fn end(answers: Vec<Bytes>) -> Result<Vec<T>, Fault> {
        Within::<Self>::end(answers)?.map_err(|TimedOut| no_answer())
    }
}

impl<T: Travel> Awaited for Within<Answer<T>> {
    type Output = Result<T, TimedOut>;
    fn form() -> Form {
        Answer::<T>::form().fallible()
    }

    fn begin(self) -> Begin {
        Begin { until: Some(Until::After(self.time)), ..self.answer.begin() }
    }
    fn end(answers: Vec<Bytes>) -> Result<Self::Output, Fault> {
        match Within::<Answers<T>>::end(answers)? {
            Ok(mut answers) => answers.pop().map(Ok).ok_or_else(no_answer),
            Err(TimedOut) => Ok(Err(TimedOut)),
        }
    }
}

impl<T: Travel> Awaited for Within<Answers<T>> {
    type Output = Result<Vec<T>, TimedOut>;
    fn form() -> Form {
        Answers::<T>::form().fallible()
    }

    fn begin(self) -> Begin {
        Begin { until: Some(Until::After(self.time)), ..self.answer.begin() }
    }
    fn end(answers: Vec<Bytes>) -> Result<Self::Output, Fault> {
        answers
            .iter()
            .map(|answer| codec::lossless::decode::<Result<T, TimedOut>>(answer, "an answer"))
            .collect()
    }
}

fn no_answer() -> Fault {
    Fault::Poison("a wait for answers has ended without one".to_owned())
}

/// Reads the output of a wait, in the state that follows it.
pub struct Waited<W>(PhantomData<fn() -> W>);

impl<W: Awaited> Waited<W> {
    /// Describes the wait for a lock file.
    pub fn form(&self) -> Form {
        W::form()
    }

    /// Combines the answers into the output.
    ///
    /// # Errors
    /// The answers cannot be read.
    pub fn end(&self, answers: Vec<Bytes>) -> Result<W::Output, Fault> {
        W::end(answers)
    }
}

/// The output of a wait. Its type is inferred from where the wait begins.
pub fn waited<W>() -> Waited<W> {
    Waited(PhantomData)
}
