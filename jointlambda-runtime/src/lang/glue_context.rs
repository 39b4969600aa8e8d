//! What the workflow's code between calls can learn about its run.

use std::cell::RefCell;

use crate::{
    id::{DeploymentId, RunId},
    time::Timestamp,
    wire::{keys::Keys, stamp::Term},
};

thread_local! {
    static CURRENT: RefCell<Option<GlueContext>> = const { RefCell::new(None) };
}

/// The run to which the code between calls belongs.
#[derive(Clone, Debug)]
pub(crate) struct GlueContext {
    pub(crate) deployment: DeploymentId,
    pub(crate) run: RunId,
    pub(crate) term: Term,
    /// The secrets that sign tickets.
    pub(crate) keys: Keys,
    /// The time, by the clock of the tables.
    pub(crate) now: Timestamp,
    /// The time of the table whose clock is furthest behind. With it, one clock that is ahead fails no run.
    pub(crate) earliest: Timestamp,
    pub(crate) tags: super::tags::NewTags,
}

impl GlueContext {
    /// Runs code of this run, also if a client does that inside a function of another. The code must not panic.
    pub(crate) fn scope<T>(self, code: impl FnOnce() -> T) -> T {
        let before = CURRENT.replace(Some(self));
        let done = super::current::outside_of_calls(code);
        CURRENT.set(before);
        done
    }

    /// Reads the run whose code this thread runs. `None` if there is none.
    pub(crate) fn with<T>(look: impl FnOnce(&GlueContext) -> T) -> Option<T> {
        CURRENT.with_borrow(|context| context.as_ref().map(look))
    }
}
