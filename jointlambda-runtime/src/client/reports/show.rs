//! Reads the variables that a workflow publishes with `show(…)`. They are in every commit, so this needs no worker.
//!
//! The macros keep the shown variables live in each commit outside of branches. The client follows those commits, and leaps over
//! iterations as a sweep does (`recovery/walk/resting.rs`).

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

use crate::{
    backend::StoreError,
    client::{Core, RunError},
    definition::{NodeIndex, VarIndex},
    error::Fault,
    id::RunId,
    lang::machine::shown,
    protocol::fan_in,
    recovery::walk::{Reached, Walker},
    runtime::Runtime,
    store::{payload::Values, runs::Run},
    time::Timestamp,
    wire::envelope::{Continuation, Fork, Frame, Value, Vars},
};

/// The state that a run publishes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Shown {
    /// The variables of `show(…)` by name, as they were when the workflow function last reached a call, a fan-out or a wait.
    ///
    /// A variable that is not declared yet is missing. During consecutive calls of `pure` functions that share a commit, you see
    /// the values from before the first call.
    ///
    /// If a branch of `join!` changes a variable, you see the value in that branch. Changes to a branch's own copy of a variable
    /// are not shown. A branch does not store a value that it will overwrite without reading it again. So while `work` runs in
    /// `list.push(1); work().await; list = Vec::new();`, you see `list` without the `1`. Only a change through a method or a
    /// field can be hidden in this way, and not an assignment such as `rows += 1`.
    ///
    /// The end of a run deletes its values from the object store, so a large variable is missing from then on. After a call, that
    /// affects the variables that do not fit into a row. After a fan-out or a wait, it may affect any variable over 128 bytes, if
    /// all variables together had more than 1 KB.
    pub variables: BTreeMap<String, serde_json::Value>,
    /// The fan-out that the workflow function waits for, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fan_out: Option<OpenFanOut>,
    /// When that fan-out began, in milliseconds since the epoch. Variables that no branch changes are as they were then.
    #[serde(skip)]
    pub as_of: Option<Timestamp>,
}

/// The progress of a fan-out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OpenFanOut {
    /// The name of its fan-in.
    pub node: String,
    /// How many branches have ended.
    pub arrived: u32,
    /// How many there are.
    pub of: u32,
}

impl Core {
    pub(in crate::client) fn show<'a>(&'a self, run: &'a RunId) -> BoxFuture<'a, Result<Shown, RunError>> {
        Box::pin(async move {
            let latest = self.find_run(run).await?;
            let viewer =
                self.runtime.viewer_of(&latest).await?.ok_or_else(|| self.other_deployment(&latest))?;
            Ok(self.shown(&viewer, &latest).await?)
        })
    }

    /// `runtime` reads the run.
    pub(in crate::client) async fn shown(&self, runtime: &Runtime, run: &Run) -> Result<Shown, Fault> {
        let published = self.published(runtime, run).await?;
        if published.is_empty() {
            return Ok(Shown::default());
        }

        let mut reader = Reader { runtime, run, published, shown: Shown::default() };
        match unless_deleted(Walker::newest(runtime, run).await)? {
            Some((Continuation::Call(call), _)) => reader.read(call.vars).await?,
            Some((Continuation::Fork(fork), at_ms)) => {
                reader.read(fork.vars.clone()).await?;
                if fork.fan_in.wait().is_none() {
                    reader.read_progress(&fork, at_ms).await?;
                    reader.read_branches(fork).await?;
                }
            }
            _ => {}
        }
        Ok(reader.shown)
    }

    /// The variables that the version of a run shows.
    async fn published(&self, runtime: &Runtime, run: &Run) -> Result<Vec<shown::Shown>, Fault> {
        let own = shown::of(self.runtime.definition, self.runtime.code);
        if self.runtime.owns(run) {
            return Ok(own);
        }

        if let Some((_, manifest)) = self.runtime.manifest_of(run.record.deployment).await? {
            return Ok(manifest
                .shown
                .iter()
                .map(|one| shown::Shown::untyped(one.index, &one.loans))
                .collect());
        }

        // A lock file does not say what a version shows. So this takes the variables with the names that this version shows.
        let names = Vec::from_iter(own.iter().map(|one| self.runtime.code.vars[usize::from(one.index)]));
        let namesakes = (0..).zip(runtime.code.vars).filter(|(_, name)| names.contains(name));
        Ok(namesakes.map(|(index, _)| shown::Shown::untyped(VarIndex(index), &[])).collect())
    }
}

struct Reader<'a> {
    /// The definition of the run.
    runtime: &'a Runtime,
    run: &'a Run,
    published: Vec<shown::Shown>,
    shown: Shown,
}

impl Reader<'_> {
    /// Reads the shown ones among the variables of a step. A variable comes after one that it shadows.
    async fn read(&mut self, vars: Vars) -> Result<(), Fault> {
        for (index, value) in vars {
            if let Some(variable) = self.published.iter().find(|variable| variable.index == index)
                && let Some(bytes) = self.fetch(&value).await?
            {
                self.shown.variables.insert(self.name(index), (variable.to_json)(&bytes)?);
            }
        }
        Ok(())
    }

    async fn read_progress(&mut self, fork: &Fork, at_ms: u64) -> Result<(), Fault> {
        if !self.run.is_open() {
            return Ok(());
        }

        let frame = Frame::of_first(fork);
        let slots = fan_in::read_arrivals(self.runtime, &self.run.actor.of, &[], &frame).await?;
        let node = self.runtime.node(fork.join)?.name.to_owned();
        self.shown.fan_out =
            Some(OpenFanOut { node, arrived: slots.iter().flatten().count() as u32, of: frame.of });
        self.shown.as_of = Some(self.run.actor.term.started_at.saturating_add(at_ms));
        Ok(())
    }

    /// Follows the branches that shown variables are lent to.
    async fn read_branches(&mut self, fork: Fork) -> Result<(), Fault> {
        let loans = self.published.iter().flat_map(|variable| &variable.loans);
        let wanted: Vec<_> = loans.map(|loan| (loan.join, loan.branch)).collect();
        if wanted.is_empty() {
            return Ok(());
        }

        let is_wanted = |join, branch| wanted.contains(&(join, branch));
        let reached = unless_deleted(Walker::in_branches(self.runtime, self.run, fork, &is_wanted).await)?;
        for reached in reached.into_iter().flatten() {
            match reached {
                Reached::Step(vars) => self.read(vars).await?,
                Reached::End { join, branch, returned } => {
                    self.read_returned(join, branch, &returned).await?
                }
            }
        }
        Ok(())
    }

    /// Reads the variables that a branch has returned beside its value.
    async fn read_returned(&mut self, join: NodeIndex, branch: u32, returned: &Value) -> Result<(), Fault> {
        let Some(bytes) = self.fetch(returned).await? else { return Ok(()) };
        for variable in &self.published {
            let loan = variable.loans.iter().find(|loan| loan.join == join && loan.branch == branch);
            if let Some((to_json, pointer)) = loan.and_then(|loan| loan.returned)
                && let Some(value) = to_json(&bytes)?.pointer_mut(pointer)
            {
                self.shown.variables.insert(self.name(variable.index), value.take());
            }
        }
        Ok(())
    }

    fn name(&self, variable: VarIndex) -> String {
        self.runtime.code.vars.get(usize::from(variable)).copied().unwrap_or_default().to_owned()
    }

    async fn fetch(&self, value: &Value) -> Result<Option<Bytes>, Fault> {
        unless_deleted(Values::of(self.runtime).fetch(&self.run.actor.of, value).await)
    }
}

/// The end of a run deletes its large values.
fn unless_deleted<T>(read: Result<T, Fault>) -> Result<Option<T>, Fault> {
    match read {
        Err(Fault::Store(StoreError::Corrupt(_))) => Ok(None),
        read => read.map(Some),
    }
}
