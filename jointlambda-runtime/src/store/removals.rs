//! When a run with a long deadline is removed.
//!
//! A row gets its expiry when it is written, from the deadline. So in a database, a run that ends long before its deadline gets
//! a *ticket*, whose timer has a sweep remove it. That happens as if the deadline had been six days after the end,
//! unless one of its [references](super::references) still needs it. So this concerns runs that end with more than seven days left.
//!
//! A worker may freeze just before it starts a child or a detached run, and wake after that run has been removed. The worker would
//! then start the run again. So the removal of a child or a detached run leaves a small row, the *tombstone*. It stops any run
//! that has the same id, and a start time before the removal.

use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::{
    references::Need,
    rows::Rows,
    runs::Run,
    series::Member,
    timers::{Timer, Timers},
};
use crate::{
    backend::Arrival,
    codec,
    error::Fault,
    id::{DeploymentId, RowKey, RunId},
    runtime::actor::Actor,
    time::{DAY_MS, Timestamp},
    wire::envelope::Term,
};

/// A run that ends no earlier before its deadline expires soon enough by itself. This is the default deadline.
const EXPIRES_IN_TIME_MS: u64 = 7 * DAY_MS;
/// Leaves a day for sweeps, and for a child to follow its parent.
const AFTER_END_MS: u64 = 6 * DAY_MS;

/// The body of a ticket. It serves a run and all that continue it.
#[derive(Serialize, Deserialize)]
pub(crate) struct RemovalTicket {
    pub(crate) workflow: String,
    /// The id that the run's key names.
    pub(crate) first: RunId,
}

impl<'r> Rows<'r> {
    /// The timers of the tickets of all workflows.
    pub(crate) fn removals(self) -> Timers<'r> {
        Timers::of_deployment(self, DeploymentId::REMOVALS)
    }

    /// Whether a run that ends at this time gets a ticket. On DynamoDB, its removal might read the whole table.
    pub(crate) fn gets_ticket(self, term: &Term, ended_at: Timestamp) -> bool {
        term.last_deadline() > ended_at.saturating_add(EXPIRES_IN_TIME_MS) && self.removes_early()
    }

    /// The term by which a batch row expires. It has the members of several runs, and so is removed with none of them.
    pub(crate) fn term_of_batch(self, term: &Term) -> Term {
        if self.gets_ticket(term, self.now()) { Term::new(term.started_at, self.now()) } else { term.clone() }
    }

    /// Gives a run its ticket, if it needs one. This comes before its end, after which nothing would repeat it.
    pub(crate) async fn plan_removal(self, actor: &'r Actor) -> Result<(), Fault> {
        if self.gets_ticket(&actor.term, self.now()) { self.create_ticket(actor).await } else { Ok(()) }
    }

    /// The earliest removal of a run that ends now, whatever retention it was started with.
    pub(crate) fn earliest_removal(self) -> Timestamp {
        self.now().saturating_add(AFTER_END_MS)
    }

    /// When the last run of a key is removed, if it has a ticket and nothing needs it. `None` while it is open.
    pub(crate) fn removal_time(self, run: &Run) -> Option<Timestamp> {
        let ended_at = run.ended_at().filter(|_| run.has_ended())?;

        // This has the retention with which the run was started.
        let kept_ms = run.expires_at.saturating_sub(run.record.term.last_deadline());
        Some(ended_at.saturating_add(AFTER_END_MS).saturating_add(kept_ms))
    }

    /// Whether a sweep may remove a run within a day. Then nothing may continue it.
    pub(crate) async fn is_removed_soon(self, run: &Run) -> Result<bool, Fault> {
        let tomorrow = self.now().saturating_add(DAY_MS);
        if !run
            .ended_at()
            .is_some_and(|at| self.gets_ticket(&run.record.term, at) && at + AFTER_END_MS < tomorrow)
        {
            return Ok(false);
        }

        let ticket = self.get(&RowKey::removal(&run.actor.origin())).await?;
        Ok(ticket.is_some_and(|ticket| ticket.check_at.is_some_and(|at| at < tomorrow))
            && self.removal_time(run).is_some_and(|at| at < tomorrow)
            && self.need_of(run, Some(self.runtime)).await? == Need::None)
    }

    /// Leaves a small row in the place of a run that a workflow has started. Otherwise a frozen worker could start it again.
    /// `seen_at` is a time before the run was read, because its key may have a new run by now.
    pub(crate) async fn leave_tombstone(self, first: &Run, seen_at: Timestamp) -> Result<(), Fault> {
        let Run { record, note, actor, expires_at, .. } = first;
        let is_of_a_workflow = note.is_started_by_workflow
            || record.relations.parent.is_some()
            || note.aborted.is_some()
            || Member::of(&record.key).is_some();
        if !is_of_a_workflow {
            return Ok(());
        }

        // A key may be used again, so each day with a removal has a slot.
        let day = Arrival::at((seen_at / DAY_MS) as u32, Arrival::NEVER_FULL, *expires_at);
        self.arrive(&RowKey::tombstone(&actor.run), &day).await.map(drop)
    }

    /// Whether a run with this id was removed on a later day than that of a time.
    pub(crate) async fn was_removed_after(self, run: &RunId, time: Timestamp) -> Result<bool, Fault> {
        if !self.removes_early() || self.now() < time.saturating_add(AFTER_END_MS) {
            return Ok(false);
        }

        let days = self.get(&RowKey::tombstone(run)).await?.unwrap_or_default().slots;
        Ok(days.keys().any(|day| u64::from(*day) > time / DAY_MS + 1))
    }

    fn create_ticket(self, actor: &'r Actor) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let workflow = self.runtime.definition.name;
            let first = match actor.term.origin {
                None => actor.run.clone(),
                Some(_) => match self.run_of(actor).await {
                    Ok(Some(run)) if self.is_of(workflow, &run).await? => self.first_id(&run),
                    Err(fault) if !fault.is_of_the_code() => return Err(fault),
                    // Nothing leads from here to the runs before it, so all keep their expiry.
                    _ => return Ok(()),
                },
            };

            let key = RowKey::removal(&actor.origin());
            let ticket = codec::pack_row(&RemovalTicket { workflow: workflow.to_owned(), first });
            self.removals()
                .start(&key, Timer::Removal, self.earliest_removal(), &actor.term, ticket)
                .await
                .map(drop)
        })
    }
}
