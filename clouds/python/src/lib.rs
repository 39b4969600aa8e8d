//! Functions whose body is in Python. Use it through `jointlambda`, with the feature `python`.
//!
//! Python runs in processes of its own: an embedded interpreter could crash the worker, and no timeout could stop it.

#![cfg(unix)]

mod arguments;
mod cache;
mod process;

use std::{
    fmt,
    future::pending,
    pin::pin,
    sync::OnceLock,
    thread,
    time::{Duration, Instant},
};

use futures_util::future::{BoxFuture, select};
use parking_lot::{Mutex, MutexGuard};
use serde::de::{DeserializeOwned, IgnoredAny};
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    sync::{Semaphore, SemaphorePermit, mpsc, oneshot},
    task::spawn_blocking,
};

pub use self::arguments::Arguments;
use self::process::{Lost, Process, Reply};
use jointlambda_runtime::{
    Error, Result, current,
    prerequisite::{Prerequisite, missing, waiting_for},
};

/// How many chunks a generator may be ahead of its reader, besides those in the socket.
const CHUNKS_AHEAD: usize = 16;

/// A Python module, and the processes that keep it loaded. Declare it as a `static`, and name it in
/// `#[function(python = …)]`.
///
/// The interpreter is `JOINTLAMBDA_PYTHON`, or `python3`. Values are passed as JSON.
///
/// ```no_run
/// # use jointlambda_python::Python;
/// static MODEL: Python = Python::module("model"); // python/model.py
///
/// async fn classify(url: String) -> jointlambda_runtime::Result<String> {
///     MODEL.call("classify", (url,)).await
/// }
/// ```
///
/// # Where the module is found
/// The interpreter uses the first of these folders that exists, and then its usual search path:
///
/// 1. `python` beside the binary;
/// 2. `python` beside your `Cargo.toml`, if you start the binary with cargo;
/// 3. `python` in the working directory.
///
/// A worker imports the module when it starts, unless `--only` excludes all functions that use it. The commands `run` and
/// `doctor` import it too. If the interpreter is in a virtual environment, the programs of that environment come first in
/// Python's `PATH`. What Python prints goes to stderr unchanged, even with JSON logs.
///
/// # How values become JSON
/// Each value that Python returns or yields can have up to 64 MB. NaN, infinity and `bytes` cause an error.
///
/// | Python returns | JSON has |
/// |---|---|
/// | a dataclass, or a model of pydantic 2 | an object |
/// | a set, a NumPy array, or anything else with `tolist()` | a list |
/// | a date or a time, a `UUID`, a `Decimal` or a path | a string, in ISO 8601 for dates and times |
/// | an `Enum` | its value |
/// | a pandas `Series` with the default index 0, 1, 2, … | a list |
/// | any other `Series`, or the result of `value_counts()` | an object whose keys are the index labels |
/// | a pandas `DataFrame` whose index has integers and no name | a list of its rows |
/// | any other `DataFrame` | an object whose keys are the index labels, and whose values are the rows |
///
/// A filter leaves gaps in the index of a `Series`, so call `tolist()` if you want a list. A key of a `dict` can be a NumPy
/// number, or any value above that becomes a string or a number.
///
/// # Interrupted calls
/// Python is interrupted when the call times out, and when the function has the option `interrupt` and its result is no longer
/// needed. If two executions of one call are both inside a stream's `write`, and one of them returns `Ok`, Python is interrupted
/// in the other, even without that option.
///
/// A `def` gets a `KeyboardInterrupt`, and the task of an `async def` is cancelled. The module stays loaded. The function then has
/// one second to return, and so do the threads that it has started with `asyncio.to_thread`. After that second, the process is
/// killed.
///
/// The Rust process tells the cloud that the call has ended only when Python has stopped. Until then, the call counts against its
/// rate limit. To allow for this wait, the function is deployed with 2 s more than its `timeout`. Lambda allows at most 15
/// minutes, so with `timeout = "15m"` the 2 s are taken from the `timeout`.
///
/// When the worker ends or is killed, Python is killed together with its process group, and no `atexit` handler runs. Python
/// ignores SIGTERM, so that a worker that is shutting down can finish its calls.
///
/// # What a call leaves behind
/// All calls in one process share one event loop, which keeps running between calls. Closing the loop in your code has no effect.
/// When a call ends, its unfinished asyncio tasks and its timers from `call_later` are cancelled, and the threads that those
/// tasks have started with `asyncio.to_thread` are awaited. On Linux, an interrupted call's child processes are killed too. A
/// thread that you start yourself cannot be stopped, so join such a thread before you return.
///
/// To keep something running between calls, such as an HTTP client with a background task, store it in a global variable of your
/// module, or of another module in the same folder. These then keep running:
///
/// - a task, a timer or a `Popen` that is reachable from the variable;
/// - the tasks that such a task starts;
/// - a timer such as `loop.call_later(30, client.ping)`, which calls a method of a reachable object, and passes no arguments.
///
/// Each call begins with the values that the `contextvars` had after the import, and does not see what an earlier call has set.
///
/// # In tests
/// The simulated clock of a test stands still while Python runs, so the function's timeout never fires. To test the timeout, use
/// `Conditions::real_io` or `Embedded`.
pub struct Python {
    module: &'static str,
    processes: usize,
    inherited: &'static [&'static str],
    permits: OnceLock<Semaphore>,
    /// One for each process. A platform takes one before it delivers a call, which then finds a permit.
    turns: OnceLock<Semaphore>,
    idle: Mutex<Vec<Process>>,
}

impl Python {
    /// The module that `import name` finds. Nothing is started yet.
    pub const fn module(name: &'static str) -> Self {
        Python {
            module: name,
            processes: 1,
            inherited: &["*"],
            permits: OnceLock::new(),
            turns: OnceLock::new(),
            idle: Mutex::new(Vec::new()),
        }
    }

    /// Allows so many concurrent calls, instead of one. Each takes a process, which imports the module for itself.
    ///
    /// A function that has already started may have to wait for a process, for example if it runs two `call`s concurrently.
    /// Unlike the time in the queue, this wait counts towards the function's `timeout`. If the function times out during the
    /// wait, or after a wait that has used more than 1/11 of its remaining time, the call is delivered again without using up an
    /// attempt.
    ///
    /// If all processes are busy when the `wait` of a batch ends, the batch stays in the queue, but accepts no more calls. So a
    /// short `wait` can fill the queue with small batches. To get fuller batches, set `wait` to about the time that Python needs
    /// for one batch.
    ///
    /// # Panics
    /// Unless `count` is from 1 to 256.
    #[must_use]
    pub const fn processes(mut self, count: usize) -> Self {
        assert!(count >= 1 && count <= 256, "a Python module has 1 to 256 processes");
        self.processes = count;
        self
    }

    /// Passes only these environment variables to Python. A name that ends with `*` stands for all names with that prefix.
    ///
    /// Python always gets the variables that it needs to start: `PATH`, `HOME`, `TMPDIR`, `TZ`, `LANG`, `LC_*`, `PYTHON*`,
    /// `LD_LIBRARY_PATH` and `VIRTUAL_ENV`.
    #[must_use]
    pub const fn only_variables(mut self, names: &'static [&'static str]) -> Self {
        self.inherited = names;
        self
    }

    /// Calls a `def` or an `async def` of the module, with a tuple of arguments.
    ///
    /// Write the arguments as `()`, `(one,)` or `(one, other)`. If Python needs an idempotency key, pass
    /// `jointlambda::call().id()` as an argument.
    ///
    /// Dropping the future interrupts the function. If the function has not returned a second later, its process is killed.
    ///
    /// If the module cannot be imported, the call of a run gets no outcome, and is delivered again. The call is also delivered
    /// again, without using up an attempt, if the import takes longer than the timeout. The import continues in the meantime.
    ///
    /// # Errors
    /// The function raised an exception: the message is `ValueError: …`, and the cause is the traceback. Or an argument or
    /// the result cannot be converted. Outside of a run, also if the module cannot be imported.
    ///
    /// # Panics
    /// If the process crashes. The next call starts a new one.
    pub async fn call<R: DeserializeOwned>(
        &'static self,
        function: &str,
        arguments: impl Arguments,
    ) -> Result<R> {
        let refuse = |_: IgnoredAny| {
            Err(Error::new(format!("`{}.{function}` is a generator: call it with `stream`", self.module)))
        };
        self.invoke(function, arguments, refuse).await
    }

    /// Calls a generator, and passes each value that it yields to `emit`. The result is what it returns, which is `()` for an
    /// asynchronous generator.
    ///
    /// # Errors
    /// Those of [`call`](Self::call), or a value is not a `T`.
    ///
    /// # Panics
    /// If the process crashes.
    pub async fn stream<T: DeserializeOwned, R: DeserializeOwned>(
        &'static self,
        function: &str,
        arguments: impl Arguments,
        mut emit: impl FnMut(T),
    ) -> Result<R> {
        let accept = |chunk| {
            emit(chunk);
            Ok(())
        };
        self.invoke(function, arguments, accept).await
    }

    async fn invoke<T: DeserializeOwned, R: DeserializeOwned>(
        &'static self,
        function: &str,
        arguments: impl Arguments,
        mut on_chunk: impl FnMut(T) -> Result<()>,
    ) -> Result<R> {
        let name = format!("`{}.{function}`", self.module);
        let request = arguments::request(function, arguments)
            .map_err(|why| Error::new(format!("failed to pass the arguments of {name}: {why}")))?;
        let call = current::call_or_new();
        let (began, waiting) = (Instant::now(), waiting_for("Python process"));
        let lease = self.lease().await;
        let has_queued = began.elapsed() > call.remaining() / 10;
        let mut lease = match lease.loaded().await {
            Ok(lease) => lease,
            Err(error) => return Err(missing(error).await),
        };
        // If other calls have used up its time, a timeout is not the fault of this one.
        let _waiting = has_queued.then_some(waiting);

        let (replies, mut received) = mpsc::channel(CHUNKS_AHEAD);
        let work = call.begin_external_work();
        spawn_blocking(move || {
            let last = lease.with(|process| process.call(&request, &replies, work.as_ref()));
            drop(work);
            // The next call of the same task should find this process idle.
            drop(lease);
            replies.blocking_send(last).ok();
        });
        let unexpected = |verb, why| Error::new(format!("{name} has {verb} an unexpected value: {why}"));
        loop {
            match received.recv().await {
                Some(Ok(Reply::Chunk(json))) => {
                    on_chunk(serde_json::from_slice(&json).map_err(|why| unexpected("yielded", why))?)?;
                }
                Some(Ok(Reply::Returned(json))) => {
                    return serde_json::from_slice(&json).map_err(|why| unexpected("returned", why));
                }
                Some(Ok(Reply::Raised(error))) => return Err(error),
                Some(Err(lost @ Lost::TooLarge)) => return Err(Error::new(format!("{name} failed: {lost}"))),
                Some(Err(lost)) => panic!("{name} failed: {lost}"),
                // The runtime is shutting down.
                None => return pending().await,
            }
        }
    }

    /// Waits until fewer calls run than there may be processes.
    async fn lease(&'static self) -> Lease {
        let permits = self.permits.get_or_init(|| Semaphore::new(self.processes));
        let _permit = in_real_time(permits.acquire()).await.expect("the semaphore is never closed");
        let mut idle = self.idle();
        idle.retain_mut(Process::is_alive);
        idle.sort_by_key(Process::is_loaded);
        Lease { python: self, process: idle.pop(), _permit }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Process>> {
        self.idle.lock()
    }
}

impl Prerequisite for Python {
    fn prepare(&'static self) -> BoxFuture<'static, Result<()>> {
        Box::pin(async { self.lease().await.loaded().await.map(drop) })
    }

    fn turns(&'static self) -> &'static Semaphore {
        self.turns.get_or_init(|| Semaphore::new(self.processes))
    }
}

impl fmt::Debug for Python {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Python").field("module", &self.module).finish_non_exhaustive()
    }
}

/// Keeps a paused clock from skipping while the future waits, perhaps for a test on another thread.
async fn in_real_time<F: Future>(future: F) -> F::Output {
    // Only the clock of a runtime with one thread can be paused, and it skips no time while a blocking task runs.
    let hold_clock = async {
        while Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
            spawn_blocking(|| thread::sleep(Duration::from_millis(10))).await.ok();
        }
        pending().await
    };
    select(pin!(future), pin!(hold_clock)).await.factor_first().0
}

/// The right to use one process. Dropping this makes the process idle.
struct Lease {
    python: &'static Python,
    process: Option<Process>,
    _permit: SemaphorePermit<'static>,
}

impl Lease {
    /// Starts a process if there is none, and waits for its import. If this is dropped, the import continues.
    async fn loaded(mut self) -> Result<Self> {
        if self.process.as_ref().is_some_and(Process::is_loaded) {
            return Ok(self);
        }
        let (done, loaded) = oneshot::channel();
        spawn_blocking(move || {
            let process = self
                .process
                .take()
                .map_or_else(|| Process::start(self.python.module, self.python.inherited), Ok);
            let process =
                process.and_then(|process| process.import(self.python.module, &|| !done.is_closed()));
            let lease = process.map(|process| {
                self.process = Some(process);
                self
            });
            done.send(lease).ok();
        });
        loaded.await?
    }

    /// Uses the process, and removes it if it is lost.
    fn with<T>(&mut self, work: impl FnOnce(&mut Process) -> Result<T, Lost>) -> Result<T, Lost> {
        let mut process = self.process.take().expect("the module is loaded");
        let done = work(&mut process)?;
        self.process = Some(process);
        Ok(done)
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.python.idle().extend(self.process.take());
    }
}
