//! Which arm of a `select!` was ready first. Its waits are noticed in any order, and after a time without workers
//! many are ready. So a wait looks at the other arms before it ends, and yields to one that was ready earlier.
//!
//! A timer, a signal, a message or the end of a child is ready at its stored time, but not before the `select!` began. Of
//! two with the same time, the upper arm is first. All waits find the same order, so the first one never yields.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;

use super::Gate;
use crate::{
    backend::Row,
    codec,
    error::Fault,
    id::RowKey,
    store::topics,
    time::Timestamp,
    wire::{
        envelope::{Ended, Ending, Frame},
        wait::{WaitFor, Waiting},
    },
};

/// What the source of a wait says.
pub(super) enum Outcome {
    Missing,
    Since(Timestamp),
    /// It has no time, like a message that the release a99bd8b has stored. Its arm races by its commit.
    Untimed,
}

impl<'r> Gate<'r> {
    /// The wait of the arm that was ready first, if this wait is over and that is another one.
    pub(crate) fn earlier_arm(self) -> BoxFuture<'r, Result<Option<Waiting>, Fault>> {
        Box::pin(async move {
            let Some(select) = self.waiting.frames.last() else { return Ok(None) };
            let now = self.runtime.earliest().unwrap_or_else(|| self.runtime.now());
            let over_at = |wait: &Waiting| wait.wait().until.filter(|until| *until <= now);
            let mut arms: Vec<_> =
                self.waiting.arms.iter().map(|arm| (arm.index, self.wait_of(arm))).collect();
            arms.retain(|(_, wait)| wait.wait_for() != WaitFor::Time || over_at(wait).is_some());
            if arms.iter().all(|(index, _)| *index == select.index) {
                return Ok(None);
            }
            let (began, mut ready) = (select.selects_since(self.waiting.since), BTreeMap::new());
            let outcomes = self.outcomes(&arms).await?;
            for ((index, wait), outcome) in arms.into_iter().zip(outcomes) {
                let at = match outcome {
                    Outcome::Missing => over_at(&wait),
                    Outcome::Since(at) => Some(over_at(&wait).map_or(at, |over_at| over_at.min(at))),
                    Outcome::Untimed => None,
                };
                ready.extend(at.map(|at| ((at.max(began), index), wait)));
            }
            let is_timed = ready.keys().any(|(_, index)| *index == select.index);
            let first = ready.pop_first().filter(|((_, index), _)| is_timed && *index != select.index);
            Ok(first.map(|(_, wait)| wait))
        })
    }

    /// The wait of an arm. It lacks its variables, which only its own gate has.
    fn wait_of(self, arm: &Frame) -> Waiting {
        let mut wait = Waiting { frame: Frame { index: 0, ..arm.clone() }, ..self.waiting.clone() };
        wait.frames.last_mut().into_iter().for_each(|select| select.index = arm.index);
        wait
    }

    /// Reads the sources of some waits. All signals and messages take one request.
    pub(super) async fn outcomes(self, arms: &[(u32, Waiting)]) -> Result<Vec<Outcome>, Fault> {
        let (rows, mut keys) = (self.runtime.home_rows(), Vec::new());
        let has_signals = arms.iter().any(|(_, wait)| wait.wait_for().ticket().is_some());
        let runs = if has_signals { rows.lineage(self.actor).await? } else { Vec::new() };
        for (_, waiting) in arms {
            match waiting.wait_for().ticket() {
                Some(ticket) => keys.extend(runs.iter().map(|(of, _)| RowKey::ticket(of, ticket))),
                None => keys.extend(Gate { waiting, ..self }.message_row().await?),
            }
        }
        let read = if keys.is_empty() { Vec::new() } else { rows.get_many(&keys).await? };
        let (mut read, mut outcomes) = (read.into_iter(), Vec::new());
        for (_, waiting) in arms {
            outcomes.push(match waiting.wait_for() {
                WaitFor::Signals(_) | WaitFor::SharedSignal { .. } => {
                    signals(&waiting.frame, runs.iter().map(|(_, started_at)| *started_at).zip(&mut read))?
                }
                WaitFor::Message(awaited) => match topics::stored_at(read.next().flatten())? {
                    _ if awaited.closes => Outcome::Since(0),
                    Some(_) if (Gate { waiting, ..self }).is_passed_on(awaited).await? => Outcome::Missing,
                    Some(at) => at.map_or(Outcome::Untimed, Outcome::Since),
                    None => Outcome::Missing,
                },
                WaitFor::Child(_) => {
                    let child =
                        Gate { waiting, ..self }.child().await?.filter(|child| !child.state.is_move());
                    child.and_then(|child| child.ended_at()).map_or(Outcome::Missing, Outcome::Since)
                }
                WaitFor::Time => Outcome::Missing,
                WaitFor::Call | WaitFor::Detached | WaitFor::Send(_) => Outcome::Untimed,
            });
        }
        Ok(outcomes)
    }
}

/// When a wait had enough signals, by the row of their ticket in each run, with that run's start.
fn signals(wait: &Frame, rows: impl Iterator<Item = (Timestamp, Option<Row>)>) -> Result<Outcome, Fault> {
    let mut sent = BTreeMap::new();
    for (started_at, row) in rows {
        for (slot, bytes) in row.unwrap_or_default().slots.range(..wait.of) {
            if let Ending { ended: Ended::Returned(_), stamp, .. } = codec::unpack_row(bytes, "a slot")? {
                // A later run has only a copy.
                sent.entry(*slot).or_insert(started_at.saturating_add(stamp.at_ms));
            }
        }
    }
    let mut times: Vec<_> = sent.into_values().chain([0]).collect();
    times.sort_unstable();
    let needed = wait.fan_in.first().unwrap_or(wait.of);
    Ok(times.get(needed as usize).map_or(Outcome::Missing, |at| Outcome::Since(*at)))
}
