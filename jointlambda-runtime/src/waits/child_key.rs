//! Finds the child of a wait by its key. A key that the parent has chosen may name a run that is not its child.

use super::Gate;
use crate::{
    codec,
    error::{Fault, StoreError},
    id::{Incarnation, RunId},
    lang::child::{ChildOutcome, check_key_of_child},
    protocol::extensions::children::keys::key_of,
    store::{payload::Values, runs::Run},
    wire::{
        continuation::REQUEST,
        envelope::{AwaitedChild, Ended, Ending},
        wait::{WaitFor, Waiting},
    },
};

impl Gate<'_> {
    /// Reads the child that the wait is for, if it is for one.
    pub(crate) async fn child(self) -> Result<Option<Run>, Fault> {
        let Some(AwaitedChild { redrives, .. }) = self.waiting.wait_for().child() else { return Ok(None) };
        let workflow = self.runtime.code.links.child_at(self.waiting.frame.join)?.name;
        let Some(key) = self.child_key().await? else { return Ok(None) };
        let run = self.runtime.home_rows().follow(&RunId::derive(workflow, &key), redrives.into()).await?;
        Ok(match run {
            Some(run) if self.is_parent_of(&run).await? => Some(run),
            _ => None,
        })
    }

    /// The key of the run that the wait starts, if it starts one. That of a detached run, and one that was chosen, is
    /// known once the run has started.
    pub(crate) async fn key_in_report(self, arrived: &[Option<Ending>]) -> Result<Option<String>, Fault> {
        Ok(match (self.waiting.wait_for(), arrived) {
            (WaitFor::Child(AwaitedChild { has_chosen_key: true, .. }), _) => match self.child().await {
                Err(fault) if fault.is_of_the_code() => None,
                child => child?.map(|child| child.record.key),
            },
            (WaitFor::Child(_), _) => self.child_key().await?,
            (WaitFor::Detached, [Some(Ending { ended: Ended::Returned(value), .. })]) => {
                match value.bytes().map(|bytes| codec::unpack(bytes, "a key")) {
                    Some(Ok(ChildOutcome::Started(key))) => Some(key),
                    _ => None,
                }
            }
            _ => None,
        })
    }

    /// The key of the child. `None` if a chosen one was deleted with the values of its run.
    pub(super) async fn child_key(self) -> Result<Option<String>, Fault> {
        let awaited = self.awaited();
        if !awaited.has_chosen_key {
            return Ok(Some(key_of(self.actor, awaited.birth, &self.waiting.path())));
        }
        // A wait that was read from a summary has no variables, but its gate has.
        let key = match self.variable(REQUEST) {
            Some(key) => Some(key.clone()),
            None => self
                .read()
                .await?
                .body
                .map(|body| Waiting::decode(&body))
                .transpose()?
                .and_then(|waiting| Gate { waiting: &waiting, ..self }.variable(REQUEST).cloned()),
        };
        let Some(key) = key else { return Ok(None) };
        match Values::of(self.runtime).fetch(&self.actor.of, &key).await {
            Err(Fault::Store(StoreError::Corrupt(_))) => Ok(None),
            key => codec::unpack(&key?, "the key of a child run").map(Some),
        }
    }

    /// Whether this wait has started a run, here or in a run that this one continues.
    pub(super) async fn is_parent_of(self, run: &Run) -> Result<bool, Fault> {
        let (awaited, path) = (self.awaited(), self.waiting.path());
        if !awaited.has_chosen_key {
            return Ok(true);
        }
        let parent = run.record.relations.parent.as_ref();
        let Some(parent) = parent.filter(|parent| parent.birth == awaited.birth && parent.path == path)
        else {
            return Ok(false);
        };
        let starter = Incarnation::of(&parent.run, parent.started_at);
        if [self.actor.of, self.actor.origin()].contains(&starter) {
            return Ok(true);
        }
        Ok(self.runtime.home_rows().lineage(self.actor).await?.iter().any(|(of, _)| *of == starter))
    }

    /// Refuses a key that the workflow's code cannot give to a child or a detached run.
    pub(super) fn check_chosen_key(self, key: &str) -> Result<(), Fault> {
        check_key_of_child(self.guest()?.code, key).map_err(Fault::Bound)
    }

    pub(super) fn awaited(self) -> AwaitedChild {
        self.waiting.wait_for().child().unwrap_or_default()
    }
}
