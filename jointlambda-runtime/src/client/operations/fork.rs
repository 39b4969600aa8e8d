//! Starts a new run from a call of another one, which stays as it is.

use std::collections::HashSet;

use futures_util::future::BoxFuture;

use super::repair::refuse;
use crate::client::{
    Client, Core, MAX_REPORTED, RedriveError, RepairError, RepairMode, RepairRecord, RunRepair,
};
use crate::{
    carryover::{self, Carrier, Edits, ForkRefusal, ForkRequest},
    codec::{self, splice::listed},
    edit::{
        EditKind, Repair,
        records::{self, DecidingRow, Entry},
    },
    id::{Digest, RunId, check_key},
    protocol::start::{self, StartError},
    recovery::report::{InstanceReport, WaitsFor},
    store::runs::Run,
};

impl<W> Client<W> {
    /// Starts the run `key` from a call that the run `source` has reached outside of branches, such as `quote` or `poll[3]`. It
    /// begins with the variables of that moment and the repair's edits, and has the source's tags, context and messages, with
    /// their ids and the replies before that call. Idempotent.
    ///
    /// **Its calls have new ids, so it repeats effects.** A dry run lists them in [`RunRepair::repeats`].
    ///
    /// If the source has made the call more than once, because of a redrive or a repair, the fork begins with the values of the
    /// most recent call. The fork skips the messages that the source had read by then. A sender that repeats a message gets the
    /// source's reply if the source had replied before that call, and otherwise the fork's own reply.
    ///
    /// The fork may fail at a step that starts a run under a fixed key, and the result warns if the source has reached such a
    /// step:
    ///
    /// - A child whose key the workflow chose fails, because the source's child has that key. Set the variable from which the key
    ///   is made.
    /// - A detached run with the same input starts no second run. With another input the fork fails, so change that key in the
    ///   same way.
    /// - `detach(Successor)` always fails, because a fork is not part of the series.
    ///
    /// # Errors
    /// See [`RepairError`].
    pub async fn fork(
        &self,
        source: &RunId,
        from: &str,
        key: &str,
        repair: &Repair,
        mode: RepairMode,
    ) -> Result<RunRepair, RepairError> {
        self.core
            .signing_unless(mode == RepairMode::DryRun)
            .await?
            .fork(source, from, key, repair, mode)
            .await
    }
}

impl Core {
    fn fork<'a>(
        &'a self,
        source: &'a RunId,
        from: &'a str,
        key: &'a str,
        repair: &'a Repair,
        mode: RepairMode,
    ) -> BoxFuture<'a, Result<RunRepair, RepairError>> {
        Box::pin(async move {
            repair.check().map_err(RepairError::Refused)?;
            check_key(key).map_err(|bad| RepairError::Refused(bad.to_string()))?;
            if self.runtime.code.links.reserves_key(key) {
                return refuse("the key of the fork belongs to a run of a series: use another key");
            }
            if !repair.back_to.is_empty() {
                return refuse("a fork begins at its own call, and goes back to no other");
            }
            if repair.child.is_some() || repair.edits.iter().any(|edit| edit.kind == EditKind::Fail) {
                return refuse(
                    "a fork can set values and give results, and has no open call and no child yet",
                );
            }

            let runtime = &self.runtime;
            let latest = self.find_run(source).await?;
            let id = self.run_id(key);
            let input = Digest::of(&codec::pack(&(latest.actor.origin(), from, repair.id())));
            if let Some(existing) = self.rows().unexpired_run(&id).await? {
                return self.forked_before(&existing, input, mode).await;
            }

            start::check_version(runtime).await.map_err(|error| match error {
                StartError::Fault(fault) => RepairError::Fault(fault),
                refusal => RepairError::Refused(refusal.to_string()),
            })?;

            let plan =
                carryover::plan_fork(runtime, &latest, ForkRequest { from, key, repair, input }).await?;
            if mode == RepairMode::Apply {
                runtime.fence_old_tables(&id, plan.term.started_at).await?;
            }
            if let Some((_, old)) = runtime.find_in_old_tables(&id).await? {
                return key_is_taken(&old);
            }

            let (step, edited) = plan.forked_at().zip(plan.edited()).expect("it is the plan of a fork");
            let mut edited = edited.clone().map_err(RepairError::Refused)?;
            let entry = Entry {
                source: Some((latest.record.key.clone(), step.to_owned())),
                ..Entry::new(runtime, repair, &edited, DecidingRow::Run(id))
            };

            let is_given = |title: &String| {
                entry.edits.iter().any(|edit| edit.kind == EditKind::Give && edit.name == *title)
            };
            let (mut repeats, warnings) = self.effects_from(source, step).await?;
            repeats.retain(|title| !is_given(title));
            edited.warnings.extend(warnings);

            let committer =
                Carrier::with_edits(runtime, Edits { repair, of: latest.actor.of, record: Some(&entry) });
            if mode == RepairMode::Apply
                && let Some(existing) = committer.commit(plan).await.map_err(RedriveError::from)?
            {
                return self.forked_before(&existing, input, mode).await;
            }
            Ok(RunRepair {
                repeats,
                ..RunRepair::new(key, RepairRecord::of(entry, mode == RepairMode::Apply), edited)
            })
        })
    }

    /// The answer to a fork whose key has a run.
    async fn forked_before(
        &self,
        run: &Run,
        input: Digest,
        mode: RepairMode,
    ) -> Result<RunRepair, RepairError> {
        let mark =
            run.note.repaired.as_ref().filter(|_| run.record.input == input).map(|repaired| repaired.mark);
        let Some(entry) =
            records::all(&self.runtime, &run.actor).await?.into_iter().find(|entry| Some(entry.mark) == mark)
        else {
            return key_is_taken(run);
        };
        if mode == RepairMode::Apply && run.is_open() && self.runtime.owns(run) {
            self.send_again(run).await?;
        }
        Ok(RunRepair::repeated(&run.record.key, entry))
    }

    /// The titles of the steps with effects that a run has reached from one on, and warnings about them.
    async fn effects_from(
        &self,
        run: &RunId,
        title: &str,
    ) -> Result<(Vec<String>, Option<String>), RepairError> {
        let (report, definition) =
            (self.report_alone(run, MAX_REPORTED, None).await?, self.runtime.definition);
        let has_effects =
            |step: &&InstanceReport| match definition.nodes.iter().find(|node| node.name == step.node) {
                Some(node) if definition.function_of(node).is_some() => !node.pure,
                _ => matches!(step.waits_for, Some(WaitsFor::Child | WaitsFor::Recipient)),
            };
        let is_part = report.truncated || !report.unknown_versions.is_empty();
        let (more, steps) = (is_part.then(|| "and more".to_owned()), report.with_history().instances);
        let first = steps.iter().position(|step| step.title() == title).unwrap_or(0);
        let mut titles = HashSet::new();
        let each = steps[first..].iter().filter(has_effects).map(InstanceReport::title);
        let warning = steps[first..].iter().find(|step| step.chooses_key).map(|step| {
            format!("`{}` starts a run under a key that the workflow chooses: the fork may fail there, unless an edit changes that key", step.title())
        });
        Ok((each.filter(|title| titles.insert(title.clone())).chain(more).collect(), warning))
    }
}

impl From<ForkRefusal> for RepairError {
    fn from(refusal: ForkRefusal) -> Self {
        match refusal {
            ForkRefusal::Other(error) => error.into(),
            refusal => RepairError::Refused(refusal.to_string()),
        }
    }
}

fn key_is_taken(by: &Run) -> Result<RunRepair, RepairError> {
    refuse(format!("the key {} names another run: use a new key", listed([&by.record.key])))
}
