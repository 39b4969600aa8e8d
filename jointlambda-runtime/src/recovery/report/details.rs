//! What a report adds for an operator: the values of steps, and what open steps wait for.

use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use serde::{Serialize, Serializer, ser::Error as _};
use serde_json::value::RawValue;

use super::{InstanceReport, InstanceState, Report, WaitsFor};
use crate::{
    backend::Handler as _,
    codec::{
        convert,
        json::{reason, to_json},
    },
    definition::FunctionDef,
    edit::steps,
    error::{Fault, StoreError},
    id::Incarnation,
    protocol::{
        extensions::{delivery::queued, limits::Limits, retry},
        outcome::Committed,
    },
    runtime::Runtime,
    store::{attempts::Why, payload::Values, rows::Rows, step::Step},
    time::Timestamp,
    wire::{
        envelope::{Call, Ended, Ending, Frame, Value, Vars},
        excerpt,
        ticket::{Claims, Ticket},
    },
};

/// Longer JSON is shown in part.
const MAX_JSON: usize = 16 * 1024;
/// A larger object is not fetched for that part.
const MAX_FETCHED: u64 = 32 << 20;
/// For how many steps of each kind, done or not, a report reads further rows.
const MAX_DETAILED: usize = 200;

/// Which values [`Client::inspect`](crate::Client::inspect) reads.
///
/// Not every value is kept in full:
///
/// | value | what is kept |
/// |---|---|
/// | the input, and the result of a call | the beginning, at most 4 KB |
/// | the result of a call that ends a run or a branch | only the value of that run or branch |
/// | arguments and variables | all of them, but large values only until the run returns, migrates or is redriven |
/// | values that pass between consecutive `pure` calls | nothing |
/// | errors of attempts | 1 KB of each of the first 32 errors |
///
/// The copy of an input or a result must not raise your bill. So it fills only the unused part of a billing unit, in a row that
/// is written anyway, and may be empty. The unit is 1 KB on DynamoDB and 4 KB on TableStore, and 8 KB is assumed on PostgreSQL.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ValuesOf {
    /// None.
    Nothing,
    /// The input and the result.
    Run,
    /// Those, and the values of up to 200 steps that are done and 200 that are not.
    Steps,
    /// Those of the run, and of the step with this node and path.
    Step(String, Vec<u32>),
}

/// A value of a run, as far as its rows have it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kept {
    /// Its JSON.
    Value(#[serde(serialize_with = "raw")] String),
    /// The beginning of its JSON.
    Partial(String),
    /// Why it is not there.
    Missing(&'static str),
}

/// The values of a step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct StepValues {
    /// The arguments of a call, as an array.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub arguments: Option<Kept>,
    /// The variables of a step that is not done, by name. With a lock file, its arguments come first, such as `ship::address`.
    #[serde(serialize_with = "as_map", skip_serializing_if = "Vec::is_empty")]
    pub variables: Vec<(String, Kept)>,
    /// What the function returned, or the first signal or message that a wait got.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<Kept>,
    /// What the branch or the run returned after its last call. Such a call stores no result of its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub passed_on: Option<Kept>,
    /// The attempts that failed, in order. An `Err` that was committed is the result instead.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub attempts: Vec<FailedAttempt>,
}

/// An attempt that failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct FailedAttempt {
    /// When, in milliseconds since the epoch.
    pub at: Option<Timestamp>,
    /// Its `Err`, or the text of a panic or a timeout.
    pub error: Kept,
}

/// The signals that a wait still takes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct OpenSignals {
    /// The Rust type of their values.
    #[serde(rename = "type")]
    pub type_name: &'static str,
    /// A ticket for each.
    pub tickets: Vec<Ticket>,
}

impl Kept {
    const DELETED: Kept =
        Kept::Missing("large values are deleted when a run returns, migrates or is redriven");
    pub(crate) const OF_FORK: Kept =
        Kept::Missing("a fork begins at a call, so only its source has an input");
    const IN_LINE: Kept = Kept::Missing("values between `pure` calls are not stored");

    /// The excerpt in the body of a row.
    pub(crate) fn in_row(body: Option<Bytes>) -> Self {
        Kept::of(&excerpt::of(&body.unwrap_or_default()))
    }

    pub(crate) async fn fetch(runtime: &Runtime, of: &Incarnation, value: &Value) -> Result<Self, Fault> {
        Ok(Kept::read(runtime, of, value).await?.map_or_else(|missing| missing, |bytes| Kept::of(&bytes)))
    }

    /// The bytes of a value, or why they are missing.
    async fn read(runtime: &Runtime, of: &Incarnation, value: &Value) -> Result<Result<Bytes, Self>, Fault> {
        match value.len() {
            // The placeholder of a summary.
            0 => Ok(Err(Kept::DELETED)),
            MAX_FETCHED.. => Ok(Err(Kept::Missing("it is too large to show"))),
            _ => match Values::of(runtime).fetch(of, value).await {
                Err(Fault::Store(StoreError::Corrupt(_))) => Ok(Err(Kept::DELETED)),
                fetched => fetched.map(Ok),
            },
        }
    }

    fn of(encoded: &[u8]) -> Self {
        match encoded {
            [] => Kept::Missing("its row had no room for it, or an earlier release wrote that row"),
            _ => to_json(encoded, MAX_JSON).map_or_else(Kept::Partial, Kept::Value),
        }
    }
}

impl Report<'_> {
    /// Adds the details of a call. `steps` is the call, or the calls of its line.
    pub(super) async fn detail_call(
        &self,
        steps: &mut [InstanceReport],
        instance: &Step,
        call: &Call,
        settled: Option<&Committed>,
    ) -> Result<(), Fault> {
        let (Some(_), Some(last)) = (self.details, steps.len().checked_sub(1)) else { return Ok(()) };
        let (runtime, of) = (self.runtime, &self.actor.of);
        let (_, function) = runtime.callee(call.node)?;
        let rows = runtime.rows_of(function)?;
        for (at, step) in steps.iter_mut().enumerate() {
            let wants_values = self.wants_values(step);
            let is_limited = runtime.limit_at(call.node).is_some();
            if step.state == InstanceState::Running
                && (function.is_tried_again() || is_limited)
                && (wants_values || self.has_room(step))
            {
                if function.is_tried_again() {
                    step.retry_at =
                        retry::attempt_at(runtime, instance).await?.max(rows.pause_until(instance).await?);
                }
                if is_limited {
                    step.limit = Limits::of(runtime).awaited_by(instance).await?;
                }
            }
            if step.state == InstanceState::Running && step.limit.is_none() {
                let until = function.batch.as_ref().map(|batch| step.since + batch.wait_ms);
                step.gathers_until = until.filter(|until| *until > rows.now());
                step.waits_for_python =
                    step.gathers_until.is_none() && self.waits_for_python(function).await?;
            }
            if at == last {
                step.last_error = self.last_error(rows, instance, &step.state, settled).await?;
            }
            if !wants_values {
                continue;
            }
            let mut values = StepValues { arguments: Some(Kept::IN_LINE), ..StepValues::default() };
            if at == 0 {
                values.arguments = Some(Kept::fetch(runtime, of, &call.args).await?);
                values.attempts = rows.attempts(instance).await?.into_iter().map(FailedAttempt::of).collect();
                if !step.state.is_done() {
                    values.variables = self.arguments(call).await?;
                    values.variables.extend(self.variables(&instance.frames, &call.vars).await?);
                }
            }
            match settled {
                _ if at < last => values.result = Some(Kept::IN_LINE),
                _ if !matches!(step.state, InstanceState::Committed { .. }) => {}
                Some(Committed::Ended(Ending {
                    ended: Ended::Returned(value) | Ended::Err(value), ..
                })) => {
                    values.passed_on = Some(Kept::fetch(runtime, of, value).await?);
                }
                _ => {
                    values.result =
                        Some(Kept::in_row(rows.get(&instance.row()).await?.and_then(|row| row.body)))
                }
            }
            step.values = Some(Box::new(values));
        }
        Ok(())
    }

    /// Why an open call has last failed, or why a call has returned an `Err`.
    async fn last_error(
        &self,
        rows: Rows<'_>,
        call: &Step,
        state: &InstanceState,
        settled: Option<&Committed>,
    ) -> Result<Option<String>, Fault> {
        let is_err = matches!(state, InstanceState::Committed { is_err: true, .. });
        let Some(explained) = self.explained.as_ref().filter(|_| is_err || *state == InstanceState::Running)
        else {
            return Ok(None);
        };

        // The last call of a branch stores no result, but the branch usually passes its `Err` on.
        if is_err
            && let Some(Committed::Ended(ending)) = settled
            && let Some(passed_on) =
                ending.ended.value().and_then(Value::bytes).and_then(|bytes| reason(bytes))
        {
            return Ok(Some(passed_on));
        }

        if explained[usize::from(is_err)].fetch_add(1, Relaxed) >= MAX_DETAILED {
            return Ok(None);
        }
        if is_err
            && let Some(body) = rows.get(&call.row()).await?.and_then(|row| row.body)
            && let Some(result) = reason(&excerpt::of(&body))
        {
            return Ok(Some(result));
        }

        Ok(rows.attempts(call).await?.into_iter().flatten().next_back().and_then(|(_, why)| match why {
            Why::Fault(text) => Some(text),
            Why::Err(encoded) => reason(&encoded),
        }))
    }

    /// Adds the details of a wait.
    pub(super) async fn detail_wait(
        &self,
        step: &mut InstanceReport,
        (around, frame): (&[Frame], &Frame),
        arrived: &[Option<Ending>],
    ) -> Result<(), Fault> {
        let (runtime, actor) = (self.runtime, self.actor);
        let (Some(_), Some(wait)) = (self.details, frame.fan_in.wait()) else { return Ok(()) };
        if let (InstanceState::Waiting { .. }, Some(id)) = (&step.state, wait.ticket)
            && let Some(answer) = runtime.answer_at(frame.join)
        {
            let (deployment, started_at, shape) = (runtime.deployment, actor.term.started_at, answer.id());
            let claims = |slot| Claims {
                deployment,
                run: actor.run.clone(),
                started_at,
                id,
                slot,
                of: frame.of,
                shape,
            };
            let open = (0..).zip(arrived).filter(|(_, arrived)| arrived.is_none());
            let tickets = open.map(|(slot, _)| Ticket::new(&claims(slot), &runtime.options.keys)).collect();
            step.signals = Some(OpenSignals { type_name: answer.name, tickets });
        }
        let first = arrived.iter().flatten().next().filter(|_| step.child.is_none());
        let result =
            if let Some(Ending { ended: Ended::Returned(value), .. }) = first { Some(value) } else { None };
        // A call with a time limit shows the variables itself.
        let is_open = !step.state.is_done() && step.waits_for != Some(WaitsFor::Call);
        // An operator needs them to repair the run, or to reset its series.
        let has_variables = is_open || arrived.iter().flatten().any(|outcome| outcome.stamp.is_err);
        if !(result.is_some() || has_variables) || !self.wants_values(step) {
            return Ok(());
        }
        let mut values = StepValues::default();
        if let Some(value) = result {
            values.result = Some(Kept::fetch(runtime, &actor.of, value).await?);
        }
        if has_variables {
            values.variables = self.variables(around, &frame.vars).await?;
        }
        step.values = (values != StepValues::default()).then(|| Box::new(values));
        Ok(())
    }

    /// Whether all events that the run has for a function wait for its turn at Python. Only a database can tell.
    async fn waits_for_python(&self, function: &'static FunctionDef) -> Result<bool, Fault> {
        let runtime = self.runtime;
        let run = &self.actor.run;

        // The queue of a function is in the database of its own cloud, wherever its rows are.
        let catalog = runtime.rows(function.on)?.catalog();
        let Some(catalog) = catalog.filter(|_| runtime.prerequisite_of(function.name).is_some()) else {
            return Ok(false);
        };

        let mut known = self.waiting_for_python.lock().await;
        if !known.contains_key(function.name) {
            let waits = queued::is_queued(runtime, function, run).await
                && !catalog.has_begun(function.name, run).await?;
            known.insert(function.name, waits);
        }
        Ok(known[function.name])
    }

    /// The arguments of a call, if their names are known.
    async fn arguments(&self, call: &Call) -> Result<Vec<(String, Kept)>, Fault> {
        let names = steps::arguments(self.runtime, call.node);
        if names.is_empty() {
            return Ok(Vec::new());
        }
        let all = Kept::read(self.runtime, &self.actor.of, &call.args)
            .await?
            .ok()
            .and_then(|all| convert::items(&all));
        Ok(names.into_iter().zip(all.into_iter().flatten().map(|one| Kept::of(&one))).collect())
    }

    /// The variables that a step with `own` ones can see.
    async fn variables(&self, around: &[Frame], own: &Vars) -> Result<Vec<(String, Kept)>, Fault> {
        let (scopes, mut all) =
            (around.iter().map(|frame| &frame.vars).chain([own]).collect::<Vec<_>>(), Vec::new());
        for variable in steps::variables(self.runtime, &scopes) {
            all.push((variable.label, Kept::fetch(self.runtime, &self.actor.of, variable.value).await?));
        }
        Ok(all)
    }

    /// Whether continuations are read with their values, and not as summaries.
    pub(super) fn reads_values(&self) -> bool {
        matches!(self.details, Some(ValuesOf::Steps | ValuesOf::Step(..)))
    }

    fn wants_values(&self, step: &InstanceReport) -> bool {
        match self.details {
            Some(ValuesOf::Steps) => self.has_room(step),
            Some(ValuesOf::Step(node, path)) => {
                [&*step.node, step.name()].contains(&&**node) && *path == step.path
            }
            _ => false,
        }
    }

    fn has_room(&self, step: &InstanceReport) -> bool {
        self.detailed[usize::from(step.state.is_done())].fetch_add(1, Relaxed) < MAX_DETAILED
    }
}

impl StepValues {
    /// Each value with a label for people, in the order in which they came about.
    pub fn labelled(&self) -> impl Iterator<Item = (String, &Kept)> {
        let attempts = (1..)
            .zip(&self.attempts)
            .map(|(number, attempt)| (format!("attempt {number}"), Some(&attempt.error)));
        let [arguments, result, passed_on] =
            [("arguments", &self.arguments), ("result", &self.result), ("passed on", &self.passed_on)]
                .map(|(label, kept)| (label.to_owned(), kept.as_ref()));
        let has_names = self.variables.iter().any(|(name, _)| name.contains("::"));
        (!has_names)
            .then_some(arguments)
            .into_iter()
            .chain(self.variables.iter().map(|(name, kept)| (name.clone(), Some(kept))))
            .chain(attempts)
            .chain([result, passed_on])
            .filter_map(|(label, kept)| Some((label, kept?)))
    }
}

impl FailedAttempt {
    fn of(kept: Option<(Timestamp, Why)>) -> Self {
        let (at, why) = kept.unzip();
        let error = match why {
            Some(Why::Fault(text)) => Kept::Value(serde_json::Value::from(text).to_string()),
            Some(Why::Err(encoded)) => Kept::of(&encoded),
            None => Kept::of(&[]),
        };
        FailedAttempt { at, error }
    }
}

fn as_map<S: Serializer>(all: &[(String, Kept)], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(all.iter().map(|(name, kept)| (name, kept)))
}

fn raw<S: Serializer>(json: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serde_json::from_str::<&RawValue>(json).map_err(S::Error::custom)?.serialize(serializer)
}
