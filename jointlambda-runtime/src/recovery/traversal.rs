//! Visits a run from given positions on, many at once, and leaves out what cannot be read.

use std::pin::pin;

use futures_util::{StreamExt, stream};
use tokio::{
    sync::{Mutex, MutexGuard},
    time::Instant,
};

use crate::{
    backoff::{CONCURRENCY, is_past},
    error::Fault,
    protocol::cursor::{Position, Visit, Visitor},
};

/// If a traversal has more open positions than this, it waits until no other traversal of the process has as
/// many. Together they must fit into the memory of a sweeper.
const WIDE: usize = 4_096;

/// The limits of one part of a traversal.
#[derive(Clone, Copy)]
pub(crate) struct Budget<'a> {
    /// Pauses when the visitor has found this many things.
    pub(crate) found: usize,
    /// Ends when this many parts of the run were read.
    pub(crate) looked_at: usize,
    /// Ends at this time.
    pub(crate) until: Option<Instant>,
    /// The lock for the one traversal that may be wide.
    pub(crate) wide: &'a Mutex<()>,
}

/// A traversal through a run.
pub(crate) struct Traversal<'a, M> {
    positions: Vec<Position<M>>,
    looked_at: usize,
    /// The first fault of the run's own code, if there was one, or else the first fault of any kind. The
    /// traversal leaves out what cannot be read, and visits the rest.
    pub(crate) done: Result<(), Fault>,
    /// Held while the traversal has many open positions.
    wide: Option<MutexGuard<'a, ()>>,
}

impl<'a, M> Traversal<'a, M> {
    /// A traversal from a position on, or one that cannot begin.
    pub(crate) fn from(begin: Result<Position<M>, Fault>) -> Self {
        let (positions, done) = match begin {
            Ok(root) => (vec![root], Ok(())),
            Err(fault) => (Vec::new(), Err(fault)),
        };
        Traversal { positions, looked_at: 0, done, wide: None }
    }

    /// Whether the traversal visited everything.
    pub(crate) fn is_whole(&self) -> bool {
        self.positions.is_empty() && self.done.is_ok()
    }

    /// How many parts of the run were read.
    pub(crate) fn looked_at(&self) -> usize {
        self.looked_at
    }

    /// Continues the traversal, and returns what the visitor has found since. An empty list means that the
    /// traversal has ended.
    pub(crate) async fn go_on<V, T>(&mut self, visitor: &V, limits: &Budget<'a>) -> Vec<T>
    where
        V: Visitor<Mark = M, Found = Vec<T>, Fault = Fault>,
        M: Send + Sync,
        T: Send,
    {
        let mut found = Vec::new();
        while !self.positions.is_empty()
            && found.len() < limits.found
            && self.looked_at < limits.looked_at
            && !is_past(limits.until)
        {
            if self.positions.len() > WIDE && self.wide.is_none() {
                self.wide = Some(limits.wide.lock().await);
            }
            let wave = self.positions.split_off(self.positions.len().saturating_sub(CONCURRENCY));
            let visits = wave.into_iter().map(|Position { at, continuation, mark }| async move {
                let mut visit = Visit::new(mark, at.since);
                let visited = visitor.visit(at, continuation, &mut visit).await;
                (visit, visited)
            });
            let mut visits = pin!(stream::iter(visits).buffered(CONCURRENCY));
            while let Some((visit, visited)) = visits.next().await {
                self.positions.extend(visit.positions);
                found.extend(visit.found);
                self.looked_at += visit.looked_at;
                note(&mut self.done, visited);
            }
        }
        found
    }
}

/// Records the first fault. But a fault of the code replaces one that is not.
pub(crate) fn note(done: &mut Result<(), Fault>, visited: Result<(), Fault>) {
    let Err(fault) = visited else { return };
    match done {
        Err(before) if before.is_of_the_code() || !fault.is_of_the_code() => {}
        _ => *done = Err(fault),
    }
}
