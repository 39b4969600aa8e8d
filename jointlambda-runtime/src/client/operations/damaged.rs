//! Runs whose own row cannot be read. Only their id and their start are known, which is enough to end them and to remove them.

use crate::{
    client::{Core, MAX_REDRIVES, Status},
    error::Fault,
    id::RunId,
    protocol::end,
    runtime::actor::Actor,
    store::runs::{Run, RunState},
    wire::envelope::{CloudSet, Ended, Term},
};

/// A damaged run.
pub(in crate::client) struct Damaged {
    /// The runs that it continues, and then itself.
    pub(in crate::client) chain: Vec<Actor>,
    /// What its slots say, if they can be read.
    pub(in crate::client) status: Option<Status>,
}

impl Core {
    /// The run with this id, or one that continues it, if it is damaged.
    pub(in crate::client) async fn damaged(&self, first: &RunId) -> Result<Option<Damaged>, Fault> {
        let (mut chain, mut next) = (Vec::new(), Some(first.clone()));
        while let Some(id) = next.take().filter(|_| chain.len() <= 2 * MAX_REDRIVES)
            && let Some(row) = self.rows().run_row(&id).await?
        {
            match (Run::of(id.clone(), &row), row.inc) {
                (Ok(run), _) => {
                    next = run.state.link().map(|link| link.run.clone());
                    chain.push(run.actor);
                }
                (Err(fault), Some(started_at)) if fault.is_damage() => {
                    chain.push(Actor::client_or_sweep(id, Term::new(started_at, started_at)));
                    return Ok(Some(Damaged {
                        chain,
                        status: RunState::of(&row).ok().as_ref().map(Status::of_state),
                    }));
                }
                (Err(fault), _) => return Err(fault),
            }
        }
        Ok(None)
    }

    /// Ends a damaged run. Its open calls cannot be found, so they may still run.
    pub(in crate::client) async fn cancel_damaged(
        &self,
        Damaged { chain, status }: Damaged,
    ) -> Result<Status, Fault> {
        if let Some(ended) = status.filter(|status| !matches!(status, Status::Running | Status::Cancelling)) {
            return Ok(ended);
        }
        let actor = chain.last().expect("it ends with the damaged run");
        match end::end_now(&self.runtime, actor, Ended::Cancelled, CloudSet::NONE).await {
            Err(fault) if !fault.is_damage() => Err(fault),
            _ => Ok(Status::Cancelled),
        }
    }
}
