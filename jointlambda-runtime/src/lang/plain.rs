//! The language as ordinary Rust: what `fan_out`, `join!` and the other constructs do when the workflow
//! function is called directly. Every distributed run must give the same result as this direct call.

use std::{
    panic::AssertUnwindSafe,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    task::{Context, Poll},
};

use futures_util::{
    FutureExt,
    stream::{FuturesUnordered, StreamExt},
};

use crate::{
    error::Failed,
    lang::wait::{Span, within},
};

mod together;

use together::together;

pin_project_lite::pin_project! {
    /// The future that [`fan_out`] and the other functions of the language return. By its type the compiler
    /// distinguishes them from other functions with the same names.
    #[must_use = "futures do nothing unless you `.await` them"]
    pub struct Construct<F> {
        #[pin]
        future: F,
        options: Option<Arc<FanOutOptions>>,
    }
}

impl<F: Future> Future for Construct<F> {
    type Output = F::Output;
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        self.project().future.poll(context)
    }
}

pin_project_lite::pin_project! {
    /// The future that [`fan_out`] and [`try_fan_out`] return.
    #[must_use = "futures do nothing unless you `.await` them"]
    pub struct FanOut<F> {
        #[pin]
        future: F,
        options: Arc<FanOutOptions>,
    }
}

/// What the methods of a [`FanOut`] tell its future.
struct FanOutOptions {
    at_once: AtomicUsize,
    fails_fast: AtomicBool,
}

impl FanOutOptions {
    fn new() -> Arc<Self> {
        Arc::new(FanOutOptions { at_once: AtomicUsize::new(usize::MAX), fails_fast: AtomicBool::new(false) })
    }
}

impl<T, E, F: Future<Output = Result<T, E>>> FanOut<F> {
    /// Returns as soon as a branch of a [`try_fan_out`] returns an `Err`. The other branches then stop like the losers
    /// of a race.
    pub fn fail_fast(self) -> Construct<F> {
        self.options.fails_fast.store(true, Relaxed);
        Construct { future: self.future, options: Some(self.options) }
    }
}

impl<F: Future> Construct<F> {
    /// Adds [`FanOut::at_most`] to a fan-out with [`fail_fast`](FanOut::fail_fast).
    ///
    /// # Panics
    /// If `at_once` is 0, or this is no [`try_fan_out`].
    pub fn at_most(self, at_once: usize) -> Self {
        self.into_fan_out("at_most").at_most(at_once)
    }

    /// Adds [`FanOut::fail_fast`] to a fan-out with [`at_most`](FanOut::at_most). After an `Err`, no further branch starts.
    ///
    /// # Panics
    /// If this is no [`try_fan_out`].
    pub fn fail_fast<T, E>(self) -> Self
    where
        F: Future<Output = Result<T, E>>,
    {
        self.into_fan_out("fail_fast").fail_fast()
    }

    fn into_fan_out(self, method: &str) -> FanOut<F> {
        let options = self.options.unwrap_or_else(|| panic!("`{method}` belongs on a `try_fan_out`"));
        FanOut { future: self.future, options }
    }
}

impl<F: Future> Future for FanOut<F> {
    type Output = F::Output;
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        self.project().future.poll(context)
    }
}

impl<F: Future> FanOut<F> {
    /// Limits how many branches are in flight at once, for example to protect a service. In a distributed run
    /// a branch counts from its start to its end. A call that is delivered twice counts once.
    ///
    /// With `fail_fast`, the branches start in the order of the list, and a running branch checks before each call whether
    /// another branch has returned an `Err`. Without `fail_fast`, the branches of a long list may start out of order, because the
    /// list is divided into groups with one queue each. When a branch ends, the next branch of its group starts. So a slow group
    /// falls behind, and fewer branches than the limit may be running.
    ///
    /// The losing function of a race may keep running after its branch has ended, which would exceed the limit. So inside such a
    /// branch, the compiler refuses `race!`, `first_ok`, `select!` and `fail_fast` if their branches call functions. A race
    /// between waits is allowed.
    ///
    /// `catch(f(x)).within("1m")` is allowed too. The time that the branch waits to start does not count. When the minute is
    /// over, `f` is stopped, so that the next branch can start. A function that blocks its thread, or a batch function, may keep
    /// running anyway, and so exceed the limit.
    ///
    /// # Panics
    /// If `at_once` is 0.
    pub fn at_most(self, at_once: usize) -> Construct<F> {
        check_at_most(at_once);
        self.options.at_once.store(at_once, Relaxed);
        Construct { future: self.future, options: Some(self.options) }
    }

    /// Puts `size` branches into one invocation. This is cheaper for short calls. In the direct call it changes nothing.
    ///
    /// Each branch must begin with a call, and that function cannot have `batch`, `at_most_once`, `limit` or `transaction`. These
    /// first calls run concurrently in one process, and share its memory and processors. If a branch has a second call, the
    /// branch does not wait for the rest of its chunk: the second call starts as soon as the first has ended.
    ///
    /// If the process crashes, the platform invokes the chunk again, and the calls without a commit run again. If the chunk keeps
    /// crashing, each unfinished call gets its own invocation.
    ///
    /// A chunk is made smaller if it would exceed the backend's maximum, or if its arguments do not fit into the payload of one
    /// invocation. This method has no effect if the function's `retry(backoff = …)` is at least as long as its `timeout`.
    ///
    /// # Panics
    /// If `size` is 0.
    pub fn chunks(self, size: usize) -> Construct<F> {
        check_chunks(size);
        Construct { future: self.future, options: Some(self.options) }
    }
}

/// # Panics
/// If `at_once` is 0, so that no branch could start.
pub(crate) fn check_at_most(at_once: usize) {
    assert!(at_once > 0, "`at_most(0)` starts no branch, and nor does a buffer of 0: allow at least one");
}

/// # Panics
/// If `size` is 0, so that no invocation would bring a branch.
pub(crate) fn check_chunks(size: usize) {
    assert!(size > 0, "`chunks(0)` has no branch in an invocation: let there be at least one");
}

/// Runs `branch` once for each item, all at the same time, and returns the results in the order of the items.
/// An empty list gives an empty `Vec`.
///
/// In a distributed run each branch is a separate chain of functions.
///
/// ```
/// # use jointlambda_runtime::plain::fan_out;
/// # async fn double(x: u32) -> u32 { 2 * x }
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// assert_eq!(fan_out(1..=3, async |x| double(x).await).await, [2, 4, 6]);
/// # });
/// ```
pub fn fan_out<I, F, U>(items: I, branch: F) -> FanOut<impl Future<Output = Vec<U>>>
where
    I: IntoIterator,
    F: AsyncFn(I::Item) -> U,
{
    let options = FanOutOptions::new();
    FanOut { options: options.clone(), future: each(items, branch, options, |_| false) }
}

async fn each<I, F, U>(items: I, branch: F, options: Arc<FanOutOptions>, is_err: fn(&U) -> bool) -> Vec<U>
where
    I: IntoIterator,
    F: AsyncFn(I::Item) -> U,
{
    let items: Vec<_> = items.into_iter().collect();
    let fails_fast = options.fails_fast.load(Relaxed);
    together(items, options.at_once.load(Relaxed), fails_fast.then_some(is_err), branch).await
}

pin_project_lite::pin_project! {
    /// The future that [`catch`] returns.
    #[must_use = "futures do nothing unless you `.await` them"]
    pub struct Caught<F> {
        #[pin]
        future: F,
    }
}

impl<F: Future> Future for Caught<F> {
    type Output = F::Output;
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        self.project().future.poll(context)
    }
}

impl<T, F: Future<Output = Result<T, Failed>>> Caught<F> {
    /// Also returns a failure if the call has no outcome within `time`, for any reason: for example a long
    /// outage of its cloud, or many retries. A later outcome is dropped.
    pub fn within(self, time: impl Span) -> Construct<impl Future<Output = Result<T, Failed>>> {
        let time = time.span();
        let in_time = within(time, self.future);
        let future = async move { in_time.await.unwrap_or_else(|| Err(Failed::of_time(time))) };
        Construct { future, options: None }
    }
}

/// Turns the failure of a call, a child, a subroutine or an `async` block into a value. If a function panics, or its platform gives up on it for
/// another reason (it timed out or ended its process), the workflow continues with [`Failed`], for example to
/// undo earlier steps.
///
/// An `Err` that the function returns is a normal outcome: then `catch(f(x)).await` is a `Result<Result<…>,
/// Failed>`. In a distributed run the platform retries a function that fails, after minutes. `retry(…)` does
/// so sooner. In the direct call this catches a panic, and nothing else can fail.
///
/// ```
/// # use jointlambda_runtime::plain::catch;
/// # async fn pay(amount: u32) -> u32 { assert!(amount < 100, "too much"); amount }
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// assert_eq!(catch(pay(5)).await.unwrap(), 5);
/// assert_eq!(catch(pay(500)).await.unwrap_err().to_string(), "too much");
/// # });
/// ```
///
/// # Errors
/// [`Failed`], if the call has no outcome.
pub fn catch<C: Future>(call: C) -> Caught<impl Future<Output = Result<C::Output, Failed>>> {
    let caught = AssertUnwindSafe(call).catch_unwind();
    Caught { future: async move { caught.await.map_err(|panic| Failed::of_panic(&*panic)) } }
}

/// [`fan_out`] for branches that may fail. All branches run to their end. Then it returns the values, or the
/// first error in the order of the items. [`fail_fast`](FanOut::fail_fast) stops them at the first error.
///
/// # Errors
/// The error of the first item, in list order, whose branch failed.
pub fn try_fan_out<I, F, U, E>(items: I, branch: F) -> FanOut<impl Future<Output = Result<Vec<U>, E>>>
where
    I: IntoIterator,
    F: AsyncFn(I::Item) -> Result<U, E>,
{
    let options = FanOutOptions::new();
    let each = each(items, branch, options.clone(), Result::is_err);
    FanOut { options, future: async move { each.await.into_iter().collect() } }
}

/// Redundancy: runs `branch` once for each item, all at the same time, and waits for the first `k` branches
/// that are `Ok`. Returns their values in the order of the items. `first_ok(0, …)` returns an empty `Vec` at
/// once.
///
/// In a distributed run each branch is a separate chain of functions, and there can be up to 128 branches. Once the outcome is
/// decided, the other branches begin no call and no wait. A function that has begun may finish, and its result is dropped. If a
/// branch fails because its platform gave up on it, the run does not fail: the branch counts as one that is not `Ok`.
///
/// The branches start in order. If a branch wins without any call or wait, for example with a cached value, the later branches do
/// not start. Otherwise the first calls of all branches are sent at the same time. Such a call may wait in a queue, and then
/// still runs after the race has ended. In a direct call the timing differs, so other branches may win.
///
/// # Errors
/// If so many branches are not `Ok` that `k` cannot be reached, the `Err` of the first item, in list order,
/// whose branch had ended with one by then. (If all of those failed without an `Err`, the surrounding branch
/// or run fails, too.)
///
/// # Panics
/// If `k` is larger than the number of items.
///
/// ```
/// # use jointlambda_runtime::plain::first_ok;
/// # async fn ask(mirror: &str) -> Result<u32, String> {
/// #     if mirror == "down" { Err("it is down".to_owned()) } else { Ok(7) }
/// # }
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let mirrors = ["here", "down", "there"];
/// assert_eq!(first_ok(1, mirrors, async |mirror| ask(mirror).await).await, Ok(vec![7]));
/// assert_eq!(first_ok(3, mirrors, async |mirror| ask(mirror).await).await, Err("it is down".to_owned()));
/// # });
/// ```
pub fn first_ok<I, F, U, E>(
    k: usize,
    items: I,
    branch: F,
) -> Construct<impl Future<Output = Result<Vec<U>, E>>>
where
    I: IntoIterator,
    F: AsyncFn(I::Item) -> Result<U, E>,
{
    Construct { future: first(k, items, branch), options: None }
}

async fn first<I, F, U, E>(k: usize, items: I, branch: F) -> Result<Vec<U>, E>
where
    I: IntoIterator,
    F: AsyncFn(I::Item) -> Result<U, E>,
{
    if k == 0 {
        return Ok(Vec::new());
    }
    let items: Vec<_> = items.into_iter().collect();
    check_first(k, items.len());
    let may_err = items.len() - k;
    let branch = &branch;
    let run = |(index, item)| async move { (index, branch(item).await) };
    let mut branches: FuturesUnordered<_> = items.into_iter().enumerate().map(run).collect();
    let (mut values, mut errors) = (Vec::new(), Vec::new());
    while values.len() < k
        && errors.len() <= may_err
        && let Some((index, outcome)) = branches.next().await
    {
        match outcome {
            Ok(value) => values.push((index, value)),
            Err(error) => errors.push((index, error)),
        }
    }
    if errors.len() > may_err {
        let first = errors.into_iter().min_by_key(|(index, _)| *index);
        return Err(first.expect("it is more than none").1);
    }
    values.sort_by_key(|(index, _)| *index);
    Ok(values.into_iter().map(|(_, value)| value).collect())
}

/// # Panics
/// If `k` is larger than the number of branches.
pub(crate) fn check_first(k: usize, branches: usize) {
    assert!(
        k <= branches,
        "`first_ok` waits for the first {k} of {branches} branches: wait for no more than there are"
    );
}

/// Runs up to twelve different branches at the same time, each a call, a wait or an `async` block, and waits for
/// all. Returns their values as a tuple.
///
/// You can put the futures into variables, as in `let a = f(); let b = g(); join!(a, b)`. A future cannot be serialised, so the
/// statement directly after the `let`s must await them, and must keep their order: `join!(b, a)` is refused.
///
/// Reading a message changes the variable of its reader. So only one branch may read from each topic.
#[macro_export]
macro_rules! join {
    ($($branch:expr),+ $(,)?) => { $crate::private::join!($(::core::future::IntoFuture::into_future($branch)),+) };
}

/// [`join!`] for branches that may fail. All branches run to their end. Then it returns `Ok` with the tuple
/// of their values, or the `Err` of the first branch, in order, that failed.
///
/// `try_join!(fail_fast; …)` returns as soon as a branch returns an `Err`, as the macros of `futures` and tokio do. The
/// other branches then stop like the losers of a race.
#[macro_export]
macro_rules! try_join {
    (fail_fast; $($branch:expr),+ $(,)?) => {
        $crate::private::try_join!($($crate::private::fail_fast_ok($branch)),+)
    };
    ($($branch:expr),+ $(,)?) => { $crate::private::AllOk::all_ok($crate::join!($($branch),+)) };
}

/// Redundancy: runs one to twelve different branches at the same time, and returns the first `Ok`. Each
/// branch is a call or an `async` block, and all return a `Result` of one type. If all are `Err`, it returns
/// the `Err` of the first branch, in order. This is `first_ok(1, …)` for different branches, with the same
/// rules for branches that are too late or fail.
///
/// ```
/// # use jointlambda_runtime::race;
/// # async fn ask(mirror: &str) -> Result<u32, String> {
/// #     if mirror == "down" { Err("it is down".to_owned()) } else { Ok(7) }
/// # }
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let answer = race!(ask("down"), async { Ok(ask("here").await? + 1) });
/// assert_eq!(answer, Ok(8));
/// # });
/// ```
#[macro_export]
macro_rules! race {
    ($($branch:expr),+ $(,)?) => {{
        let prize = $crate::private::Prize::unclaimed();
        $crate::private::Race::race(($($crate::private::contender(prize, $branch),)+)).await
    }};
}

/// Waits for the first of up to twelve calls, sleeps and answers, and runs its handler. This is `tokio::select!` with
/// `biased;`: of arms that are ready at once, the first wins. A workflow may also use `tokio::select!` itself.
///
/// The other arms begin no further call. An answer that an arm borrows can be awaited again if it loses.
///
/// In a direct call, `tokio::select!` picks a random arm among those that are ready, unless you write `biased;`. In a run, the
/// topmost arm always wins.
///
/// ```
/// # use jointlambda_runtime::{select, wait::{callback, sleep}};
/// # tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap().block_on(async {
/// let (_ticket, mut stop) = callback::<()>();
/// let mut months = 0;
/// while months < 12 {
///     select! {
///         _ = &mut stop => break,
///         _ = sleep("30 days") => months += 1,
///     }
/// }
/// # assert_eq!(months, 12);
/// # });
/// ```
#[macro_export]
macro_rules! select {
    (biased; $($arms:tt)*) => { $crate::private::select! { biased; $($arms)* } };
    ($($arms:tt)*) => { $crate::private::select! { biased; $($arms)* } };
}

/// The future of a branch of `try_join!(fail_fast; …)`.
#[doc(hidden)]
pub fn fail_fast_ok<T, E, F: IntoFuture<Output = Result<T, E>>>(branch: F) -> F::IntoFuture {
    branch.into_future()
}

/// A tuple of `Result`s with one error type.
#[diagnostic::on_unimplemented(
    message = "the branches of `try_join!` give `Result`s with one error type, and these give `{Self}`",
    label = "`try_join!` returns the first `Err` of any branch, so each branch must give a `Result` with the same error type",
    note = "where no branch can fail, use `join!`; one that cannot fail beside others ends with `Ok(…)`"
)]
pub trait AllOk {
    /// The tuple of the values.
    type Values;
    /// The error type.
    type Error;
    /// Returns the values, or the first error.
    fn all_ok(self) -> Result<Self::Values, Self::Error>;
}

macro_rules! all_ok {
    ($($value:ident $result:ident),+) => {
        impl<Error, $($value),+> AllOk for ($(Result<$value, Error>,)+) {
            type Values = ($($value,)+);
            type Error = Error;
            fn all_ok(self) -> Result<Self::Values, Error> {
                let ($($result,)+) = self;
                Ok(($($result?,)+))
            }
        }
    };
}

all_ok!(A a);
all_ok!(A a, B b);
all_ok!(A a, B b, C c);
all_ok!(A a, B b, C c, D d);
all_ok!(A a, B b, C c, D d, E e);
all_ok!(A a, B b, C c, D d, E e, F f);
all_ok!(A a, B b, C c, D d, E e, F f, G g);
all_ok!(A a, B b, C c, D d, E e, F f, G g, H h);
all_ok!(A a, B b, C c, D d, E e, F f, G g, H h, I i);
all_ok!(A a, B b, C c, D d, E e, F f, G g, H h, I i, J j);
all_ok!(A a, B b, C c, D d, E e, F f, G g, H h, I i, J j, K k);
all_ok!(A a, B b, C c, D d, E e, F f, G g, H h, I i, J j, K k, L l);
