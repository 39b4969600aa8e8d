//! Plans a run under a new key, from a call of another one.
//!
//! `source/call.rs` follows the commits up to the call, in the newest run of the key first. The row of a reply names the step
//! that gave it. So the fork gets the replies of the steps on that way, and gives the later ones itself. It gets all messages
//! with their ids, but not the entry that closes them. Its record and its run row are written last, and the digest of its input
//! covers the source, the step and the edits.

use futures_util::future::BoxFuture;
use thiserror::Error;

use super::{Edits, Plan, UnknownCalls, Way};
use crate::{
    carryover::{
        Obstacle, RedriveError,
        source::{
            EarlierCall, Past,
            timeline::{Timeline, flatten},
        },
    },
    codec::{shape, splice::listed},
    definition::StateIndex,
    edit::{Repair, steps::EditableStep},
    error::{Fault, StoreError},
    id::{Digest, RunId},
    lang::machine::{self, Input, Machine, SHAPES},
    protocol::start::check_deadline,
    runtime::Runtime,
    store::runs::Run,
    wire::{
        context::Context,
        envelope::{Call, Continuation, Term},
    },
};

/// What an operator asks of a fork.
#[derive(Clone, Copy)]
pub(crate) struct ForkRequest<'a> {
    /// The title of the call.
    pub(crate) from: &'a str,
    pub(crate) key: &'a str,
    pub(crate) repair: &'a Repair,
    /// What tells a repetition from another use of the key.
    pub(crate) input: Digest,
}

/// What the plan of a fork has beyond any other.
pub(in crate::carryover) struct Fork {
    pub(in crate::carryover) key: String,
    pub(in crate::carryover) input: Digest,
    /// The title of its first call.
    pub(super) step: String,
    pub(in crate::carryover) past: Past,
}

/// Why a run is not forked.
#[derive(Debug, Error)]
pub(crate) enum ForkRefusal {
    #[error(
        "a run with compensations is never forked, because a cleanup undoes what the fork would build on: start another run"
    )]
    HasCompensations,
    #[error("the run has reached no call {} outside of branches and `within`; those calls are {}", listed([.wanted]), listed(.titles))]
    NoSuchCall { wanted: String, titles: Vec<String> },
    #[error(
        "the run's large values were deleted when it returned, migrated or was redriven: start another run"
    )]
    Gone,
    #[error(
        "`{variable}` waits for a signal at `{step}`, and its ticket leads to the old run: fork from another call"
    )]
    LiveAnswer { variable: &'static str, step: String },
    #[error("this version does not have that call: fork from another one")]
    CallIsGone,
    #[error("{0}")]
    Context(String),
    #[error(transparent)]
    Other(RedriveError),
}

pub(in crate::carryover) fn of_fork<'a>(
    runtime: &'a Runtime,
    latest: &'a Run,
    request: ForkRequest<'a>,
) -> BoxFuture<'a, Result<Plan, ForkRefusal>> {
    Box::pin(async move {
        let ForkRequest { from, key, repair, input } = request;
        if latest.has_compensations() || runtime.code.links.has_compensations() {
            return Err(ForkRefusal::HasCompensations);
        }

        let EarlierCall { call, past } = EarlierCall::find(runtime, latest, from).await?;
        let step = EditableStep::at(call.node, call.turns.clone()).title(runtime);
        if let Some(variable) = live_answer(runtime, &call) {
            return Err(ForkRefusal::LiveAnswer { variable, step });
        }

        check_deadline(runtime).await.map_err(|refusal| ForkRefusal::Other(refusal.into()))?;

        let rows = runtime.home_rows();
        rows.learn_time().await?;
        let now = rows.start_time(&RunId::derive(runtime.definition.name, key));
        let values = Vec::from_iter(latest.record.term.context.values());
        let term = Term {
            context: Context::of(&values).map_err(ForkRefusal::Context)?,
            ..runtime.term_of_key(key, now)
        };

        let way = Way::Fork(Fork { key: key.to_owned(), input, step, past });
        let plan = Plan::new(runtime, latest, way, term, Continuation::Call(call))?;
        let plan = plan.with_edits(runtime, Some(Edits { repair, of: latest.actor.of, record: None }));
        let unknown = unknown_from(UnknownCalls { runtime, accepted: &repair.repeats }, latest, from).await?;
        plan.unless_repeating(unknown).map_err(ForkRefusal::Other)
    })
}

/// The titles of the `at_most_once` calls with unknown outcomes that a run has reached from a call on.
async fn unknown_from(calls: UnknownCalls<'_>, latest: &Run, from: &str) -> Result<Vec<String>, Fault> {
    if !calls.are_possible() {
        return Ok(Vec::new());
    }

    let runs = calls.runtime.home_rows().history(&latest.actor.run).await?;
    let timeline = Timeline::read(calls.runtime, &runs).await?;

    // The timeline lacks the steps before a repair.
    let is_first = |step| timeline.title(step).replace(' ', "") == from.replace(' ', "");
    let first = timeline.steps.iter().position(is_first).unwrap_or(0);
    calls.among(&timeline, flatten(&timeline.steps[first..])).await
}

/// The name of a call's variable that holds an `Answer`.
fn live_answer(runtime: &Runtime, call: &Call) -> Option<&'static str> {
    let code = runtime.code;
    let mut machine = Machine::new(runtime.definition, code, StateIndex(SHAPES), Input::Branches(Vec::new()));
    let Ok(machine::Step::Types(types)) = (code.glue)(&mut machine) else { return None };

    let mut indexes = call.vars.iter().map(|(index, _)| usize::from(*index));
    indexes
        .find(|index| !shape::with_answers(types.shapes[*index]).1.is_empty())
        .map(|index| code.vars[index])
}

impl From<Obstacle> for ForkRefusal {
    fn from(obstacle: Obstacle) -> Self {
        match obstacle {
            Obstacle::Fault(Fault::Store(StoreError::Corrupt(_))) => ForkRefusal::Gone,
            other => ForkRefusal::Other(other.into()),
        }
    }
}

impl From<Fault> for ForkRefusal {
    fn from(fault: Fault) -> Self {
        Obstacle::Fault(fault).into()
    }
}
