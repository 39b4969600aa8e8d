//! Gives the clouds of a test quotas, and tells the test what its run has used.

use std::{cell::RefCell, collections::BTreeMap, time::Duration};

use jointlambda_local::{Memory, Quotas, Usage};
use jointlambda_runtime::{Fusion, definition::Definition};

use crate::{Conditions, harness::Parts, losses::position_of, mocks::name_in};

thread_local! {
    static LAST: RefCell<Option<Used>> = const { RefCell::new(None) };
}

impl Conditions {
    /// Lets a cloud run at most this many executions at once. Further events wait in its queue. `cloud` is its name in the workflow.
    ///
    /// With any quota, the platform also ends an execution at the timeout that is deployed for its function.
    ///
    /// # Panics
    /// If the quota is 0.
    #[must_use]
    pub fn executions_at_once(self, cloud: &str, executions: usize) -> Self {
        self.with_quota(cloud, |quotas| quotas.executions_at_once(executions))
    }

    /// Lets a cloud accept this many invocations a second. It throttles the others. A burst of one second's requests passes.
    ///
    /// # Panics
    /// If the quota is 0.
    #[must_use]
    pub fn invocations_per_second(self, cloud: &str, invocations: u32) -> Self {
        self.with_quota(cloud, |quotas| quotas.invocations_per_second(invocations))
    }

    /// Lets the table of a cloud accept this many writes a second. It throttles the others. A burst of one second's requests
    /// passes.
    ///
    /// # Panics
    /// If the quota is 0.
    #[must_use]
    pub fn writes_per_second(self, cloud: &str, writes: u32) -> Self {
        self.with_quota(cloud, |quotas| quotas.writes_per_second(writes))
    }

    /// Ends each execution that needs more memory than is deployed for its function, as a platform does. Sweeps count, too.
    /// [`Memory::estimated`] is the usual choice, and [`peak_memory`] returns the figures.
    ///
    /// With this, the platform also ends an execution at the timeout that is deployed for its function.
    #[must_use]
    pub fn memory(mut self, memory: Memory) -> Self {
        self.quotas.memory = Some(memory);
        self
    }

    fn with_quota(mut self, cloud: &str, change: impl FnOnce(Quotas) -> Quotas) -> Self {
        let quotas = self.quotas.clouds.entry(cloud.to_owned()).or_default();
        *quotas = change(*quotas);
        self
    }
}

/// The most memory that an execution of `function` needed in this test's last run, in bytes. The function of sweeps is
/// `"sweeper"`. Calls that continue in the process of another function count for that function.
///
/// # Panics
/// If that run had no [`Conditions::memory`], or its workflow has no such function.
#[track_caller]
pub fn peak_memory(function: &str) -> usize {
    let peaks = used().peak_memory;
    assert!(
        !peaks.is_empty(),
        "memory was not counted: add `.memory(Memory::estimated())` to the `Conditions`"
    );

    let own = peaks.iter().filter(|(name, _)| name_in(name) == function).map(|(_, peak)| *peak);
    let names = Vec::from_iter(peaks.keys().map(|name| name_in(name))).join(", ");

    let Some(peak) = own.max() else {
        panic!("there is no function `{function}`; the functions are {names}")
    };
    peak
}

/// What this test's last run has used.
///
/// # Panics
/// If there was no run.
#[doc(hidden)]
#[track_caller]
pub fn used() -> Used {
    LAST.with_borrow(Clone::clone).expect("this test has made no run yet: call `run` first")
}

/// What a run has used.
#[derive(Clone, Debug)]
pub struct Used {
    /// The virtual time from its start to its end.
    pub time: Duration,
    /// The counters of the clouds, after all late events.
    pub usage: Usage,
    /// How many executions and sweeps have exceeded their memory.
    pub out_of_memory: u64,
    pub(crate) peak_memory: BTreeMap<String, usize>,
}

impl Used {
    pub(crate) fn remember(&self) {
        LAST.set(Some(self.clone()));
    }
}

/// The quotas of a test.
#[derive(Clone, Debug, Default)]
pub(crate) struct NamedQuotas {
    clouds: BTreeMap<String, Quotas>,
    pub(crate) memory: Option<Memory>,
}

impl NamedQuotas {
    pub(crate) fn is_empty(&self) -> bool {
        self.clouds.is_empty() && self.memory.is_none()
    }

    /// The quotas of the cloud with this index, if the test has any.
    ///
    /// # Panics
    /// If the workflow lacks a cloud that the test has named.
    pub(crate) fn of(&self, cloud: usize, definition: &Definition) -> Option<Quotas> {
        let mut own = Quotas::default();
        for (name, quotas) in &self.clouds {
            if position_of(name, definition) == cloud {
                own = *quotas;
            }
        }

        (!self.is_empty()).then(|| self.memory.into_iter().fold(own, Quotas::memory))
    }
}

/// A deployment with default settings, in which every cloud has these quotas.
impl Parts for Quotas {
    fn quotas(&self, _cloud: usize) -> Option<Quotas> {
        Some(*self)
    }

    fn fusion(&self) -> Fusion {
        Fusion::On
    }
}
