//! How much memory a process has, and how much of it a piece of work may take.
//!
//! Every reference to a stored value has its length, so the bytes that work would load are known beforehand. What they need
//! once they are decoded is not known. The factors here are therefore cautious, and only decide *where* work runs: see
//! `protocol/extensions/offload/mod.rs`.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use bytes::Bytes;
use jointlambda_providers::{Provider, deployed::SWEEPER_MEMORY_MB};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::Runtime;
use crate::{
    backend::MemoryBound,
    definition::{Definition, FunctionDef, FunctionIndex, fusion_plan::Fusion},
    error::{Fault, StoreError},
};

pub(crate) const MB: u64 = 1 << 20;

/// Ordinary values need this many times their encoded size. That is three copies, and one more for all else in the process.
pub(crate) const ENOUGH: u64 = 4;
/// With this many times their size, it is not worth an invocation to look for more memory.
pub(crate) const AMPLE: u64 = 8;
/// The glue that a sweeper runs at one time reads at most this fraction of its memory. Many runs depend on the sweeper, and
/// a `serde_json::Value` takes 32 times its encoded size.
const SWEEPER_PER_GLUE: u64 = 64;
/// All that the jobs of a sweeper have loaded takes at most this fraction of its memory.
const SWEEPER_PER_LOAD: u64 = 16;
/// A job may load this many bytes even if other jobs have taken the whole budget.
const FREE_LOAD: u64 = 128 * 1024;

/// How a function ranks that runs on another process's server, and declares no `memory`. It has all memory of its worker.
const UNKNOWN_WORKER: u64 = 16 * 1024 * MB;
/// Into how many shares a budget is divided.
const SHARES: u32 = 1 << 16;

tokio::task_local! {
    static HOST: Host;
}

/// What the current task is a part of. A client's task has no host.
enum Host {
    /// An execution, which has the memory of this function.
    Execution(Executor),
    /// One of the many jobs that a sweeper does at once.
    Job(Mutex<Job>),
}

/// A function that executes events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Executor {
    Function(FunctionIndex),
    /// The sweeper, in an execution that does nothing else.
    Sweeper,
}

/// The budgets of one process.
pub(crate) struct Budgets {
    /// For the glue that jobs and clients run.
    glue: Budget,
    /// For all that jobs load.
    loads: Budget,
    /// For the glue in the executions of each function. On Function Compute, those share a process.
    functions: Vec<Budget>,
    /// The same for the sweeper, or for all functions of a worker.
    shared: Budget,
}

/// A semaphore of [`SHARES`].
#[derive(Clone)]
struct Budget(Arc<Semaphore>);

/// A part of a budget, which is returned when this is dropped.
pub(crate) type Reservation = OwnedSemaphorePermit;

struct Job {
    budget: Budget,
    budget_bytes: u64,
    /// The loaded bytes that are still in memory.
    live_bytes: Arc<AtomicU64>,
    /// Covers the peak of those until the job ends, because what was decoded from them may stay that long.
    reservation: Option<Reservation>,
    /// The most bytes that the job was refused.
    refused_bytes: Option<u64>,
}

/// Counts bytes as loaded by a job, until this is dropped.
pub(crate) struct Loan {
    /// `None` outside of a job.
    live_bytes: Option<Arc<AtomicU64>>,
    len: u64,
}

impl Executor {
    /// The function of a workflow that has this name. Any other name is the sweeper's.
    pub(crate) fn named(definition: &Definition, name: &str) -> Self {
        let index = definition.functions.iter().position(|function| function.name == name);
        index.map_or(Executor::Sweeper, |index| Executor::Function(index.into()))
    }

    /// The function whose execution the current task is.
    pub(crate) fn current() -> Option<Self> {
        HOST.try_with(|host| if let Host::Execution(executor) = host { Some(*executor) } else { None })
            .ok()?
    }

    /// Runs work that has the memory of this function.
    pub(crate) fn execute<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        HOST.scope(Host::Execution(self), work)
    }
}

impl Budgets {
    pub(super) fn of(definition: &Definition) -> Self {
        let functions = definition.functions.iter().map(|_| Budget::new()).collect();
        Budgets { glue: Budget::new(), loads: Budget::new(), functions, shared: Budget::new() }
    }
}

impl Runtime {
    /// The memory of a function's executions, in bytes.
    pub(crate) fn memory_of(&self, executor: Executor) -> u64 {
        let function = match executor {
            Executor::Function(index) => self.definition.functions.get(usize::from(index)).zip(Some(index)),
            Executor::Sweeper => None,
        };
        let Some((function, index)) = function else { return self.scaled(SWEEPER_MEMORY_MB) };

        let fused = self.processes.needs(index, 0).filter(|_| self.options.fusion == Fusion::On);
        let deployed_mb = fused.map_or(function.delivery_mb(), |fused| fused.memory_mb);
        self.memory_on_server(function).unwrap_or_else(|| self.scaled(deployed_mb))
    }

    /// The memory of this process, in bytes, if it executes that function.
    pub(crate) fn own_memory(&self, executor: Executor) -> u64 {
        match self.memory_bound() {
            MemoryBound::Process { bytes } => bytes,
            MemoryBound::Deployed { .. } | MemoryBound::Unknown => self.memory_of(executor),
        }
    }

    /// By how much a test has divided all memory, if this platform ends an execution that exceeds its memory.
    pub(crate) fn enforced_divisor(&self) -> Option<u64> {
        if let MemoryBound::Deployed { divisor } = self.memory_bound() { Some(divisor) } else { None }
    }

    /// Reserves memory for glue that reads `bytes`, in a job or a client. `None` if there is not enough now.
    pub(crate) fn try_reserve_for_glue(&self, bytes: u64) -> Option<Reservation> {
        let budget_bytes = self.own_memory(Executor::Sweeper) / SWEEPER_PER_GLUE;
        self.budgets.glue.try_take(shares(bytes, budget_bytes))
    }

    /// Waits until the other glue in this process leaves memory for glue that reads `bytes`. Very large glue runs alone.
    pub(crate) async fn reserve_for_glue(&self, executor: Executor, bytes: u64) -> Reservation {
        let budget = match (executor, self.memory_bound()) {
            (Executor::Sweeper, _) | (_, MemoryBound::Process { .. }) => None,
            (Executor::Function(index), _) => self.budgets.functions.get(usize::from(index)),
        };

        let shares = shares(bytes, self.own_memory(executor) / AMPLE).min(SHARES);
        let semaphore = budget.unwrap_or(&self.budgets.shared).0.clone();
        semaphore.acquire_many_owned(shares).await.expect("a budget is never closed")
    }

    /// Runs one of the jobs of a sweeper. A load that exceeds the sweeper's budget fails as if the store were down, which all of the
    /// protocol withstands. Then this also returns how many bytes the job has asked for.
    ///
    /// Work inside an execution or another job just belongs to that.
    pub(crate) async fn run_job<T>(&self, work: impl Future<Output = T>) -> (T, Option<u64>) {
        let work = Box::pin(work);
        if HOST.try_with(|_| ()).is_ok() {
            return (work.await, None);
        }

        let job = Job {
            budget: self.budgets.loads.clone(),
            budget_bytes: self.own_memory(Executor::Sweeper) / SWEEPER_PER_LOAD,
            live_bytes: Arc::default(),
            reservation: None,
            refused_bytes: None,
        };
        let refused_bytes =
            |host: &Host| if let Host::Job(job) = host { job.lock().refused_bytes } else { None };
        HOST.scope(Host::Job(job.into()), async { (work.await, HOST.with(refused_bytes)) }).await
    }

    fn memory_bound(&self) -> MemoryBound {
        self.here().functions.memory()
    }

    fn scaled(&self, memory_mb: u32) -> u64 {
        u64::from(memory_mb) * MB / self.enforced_divisor().unwrap_or(1)
    }

    /// No server holds a function to its `memory`, so a function there has what its worker has.
    fn memory_on_server(&self, function: &FunctionDef) -> Option<u64> {
        let cloud = self.cloud(function.on).ok().filter(|cloud| cloud.provider == Provider::SERVER)?;
        let declared = function.declares_memory.then(|| u64::from(function.delivery_mb()) * MB);

        match (cloud.functions.memory(), self.memory_bound()) {
            (MemoryBound::Deployed { .. }, _) => None,
            (_, MemoryBound::Process { bytes }) => Some(bytes.max(declared.unwrap_or(0))),
            _ => Some(declared.unwrap_or(UNKNOWN_WORKER)),
        }
    }
}

impl Loan {
    /// Asks whether the current task may load `len` bytes. Only a job is ever refused.
    pub(crate) fn take(len: u64) -> Result<Self, Fault> {
        let lend = |host: &Host| if let Host::Job(job) = host { Some(job.lock().lend(len)) } else { None };
        HOST.try_with(lend).ok().flatten().unwrap_or(Ok(Loan { live_bytes: None, len }))
    }

    /// Makes the loan last as long as the bytes that were loaded with it.
    pub(crate) fn attach(self, bytes: Bytes) -> Bytes {
        struct Lent {
            bytes: Bytes,
            _loan: Loan,
        }

        impl AsRef<[u8]> for Lent {
            fn as_ref(&self) -> &[u8] {
                &self.bytes
            }
        }

        if self.live_bytes.is_some() { Bytes::from_owner(Lent { bytes, _loan: self }) } else { bytes }
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        if let Some(live_bytes) = &self.live_bytes {
            live_bytes.fetch_sub(self.len, Relaxed);
        }
    }
}

impl Job {
    /// A job never waits for memory. It may hold some already, and the timers of other runs are behind it.
    fn lend(&mut self, len: u64) -> Result<Loan, Fault> {
        let bytes = self.live_bytes.load(Relaxed) + len;
        let held = self.reservation.as_ref().map_or(0, |held| held.num_permits() as u32);
        let missing = shares(bytes.saturating_sub(FREE_LOAD), self.budget_bytes).saturating_sub(held);

        if missing > 0 {
            let Some(mut more) = self.budget.try_take(missing) else {
                self.refused_bytes = self.refused_bytes.max(Some(bytes));
                let why =
                    format!("this process has no memory for {bytes} bytes, and leaves them to a function");
                return Err(StoreError::Unavailable(why).into());
            };

            if let Some(held) = self.reservation.take() {
                more.merge(held);
            }
            self.reservation = Some(more);
        }

        self.live_bytes.fetch_add(len, Relaxed);
        Ok(Loan { live_bytes: Some(self.live_bytes.clone()), len })
    }
}

impl Budget {
    fn new() -> Self {
        Budget(Arc::new(Semaphore::new(SHARES as usize)))
    }

    fn try_take(&self, shares: u32) -> Option<Reservation> {
        (shares <= SHARES).then(|| self.0.clone().try_acquire_many_owned(shares).ok())?
    }
}

/// How many shares of a budget some bytes take. It is more than there are if the bytes exceed the budget.
fn shares(bytes: u64, budget_bytes: u64) -> u32 {
    u32::try_from(bytes.saturating_mul(SHARES.into()).div_ceil(budget_bytes.max(1))).unwrap_or(u32::MAX)
}
