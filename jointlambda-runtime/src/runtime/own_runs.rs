//! The runs of a process that must leave all other runs alone, such as a command on an operator's machine.
//!
//! The workers of such a command take only the events whose envelopes name its run or a descendant, and sweep only those runs.
//! They accept no hand-off, return the event of a batch, and report no presence.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use super::{Options, Parts, Runtime, actor::Actor};
use crate::{
    id::{RowKey, RunId},
    wire::envelope::{Envelope, Task, run_mark},
};

/// A run and its descendants, as far as this process knows them. The process's client and its workers share this set, and add each run
/// that they create.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct OwnRuns(Arc<Mutex<Known>>);

#[derive(Debug, Default)]
struct Known {
    marks: HashMap<RunId, Bytes>,
    /// What the keys of their other rows begin with.
    prefixes: HashSet<String>,
}

impl OwnRuns {
    /// The [marks](run_mark) by which a queue finds the events of these runs.
    pub fn marks(&self) -> Vec<Bytes> {
        self.known().marks.values().cloned().collect()
    }

    /// Whether an event with one of those marks is also for other runs. A batch has the mark of only one of its members.
    pub fn is_shared(envelope: &[u8]) -> bool {
        Envelope::peek(envelope).is_some_and(|envelope| matches!(envelope.task, Task::Batch(_)))
    }

    pub(crate) fn add(&self, actor: &Actor) {
        let mut known = self.known();
        known.marks.insert(actor.run.clone(), run_mark(&actor.run));
        known.prefixes.insert(RowKey::prefix(&actor.of));
    }

    /// Whether a row belongs to one of these runs.
    pub(crate) fn has_row(&self, key: &RowKey) -> bool {
        let known = self.known();
        match key.as_run() {
            Some(run) => known.marks.contains_key(&run),
            None => {
                key.as_str().split_inclusive('/').next().is_some_and(|first| known.prefixes.contains(first))
            }
        }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock()
    }
}

impl Runtime {
    /// The same runtime for a process that runs only these runs.
    #[doc(hidden)]
    #[must_use]
    pub fn limited_to(&self, runs: OwnRuns) -> Self {
        let options = Options { own_runs: Some(runs), ..self.options.clone() };
        Runtime(Arc::new(Parts {
            options,
            guests: Arc::default(),
            versions: Arc::default(),
            ..Parts::clone(self)
        }))
    }
}
