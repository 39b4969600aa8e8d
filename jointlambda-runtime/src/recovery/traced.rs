//! What a trace says about a run, from the run's rows. A redriven run has several incarnations, and each has
//! its own trace.

use async_trait::async_trait;
use futures_util::future::BoxFuture;

use crate::{
    error::{Fault, chain},
    id::{Incarnation, RunId},
    recovery::report::{self, FoundInstances, InstanceReport},
    runtime::Runtime,
    store::runs::Run,
    time::Timestamp,
    wire::{
        envelope::{Ended, Failure},
        trace_id::{Part, SpanId, TraceParent},
    },
};

/// The maximum number of instances for one incarnation.
pub(crate) const MOST: usize = 100_000;
/// The maximum number of instances that a sweep exports. Each takes about 3 KB of memory.
const EXPORTED: usize = 20_000;

/// An incarnation of a run: its start or redrive, its instances and its end.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Traced {
    /// The run id in the key of its row. The first incarnation has the run's own id, and each redrive another
    /// one.
    pub run: RunId,
    /// The incarnation.
    pub of: Incarnation,
    /// Set for a redrive: the incarnation that was started first.
    pub origin: Option<Incarnation>,
    /// The idempotency key.
    pub key: String,
    /// When it was started or redriven, in milliseconds since the epoch.
    pub started_at: Timestamp,
    /// When and how it ended, if it has.
    pub ended: Option<(Timestamp, End)>,
    /// The instances, in the order of the workflow, branch by branch.
    pub instances: Vec<InstanceReport>,
    /// Whether the list is complete. There may be too many instances, or a cloud may not answer.
    pub is_whole: bool,
    /// Whether every cloud has answered.
    pub is_seen: bool,
    /// Set for a child run, whose spans belong to the trace of its first ancestor.
    pub parent: Option<TracedParent>,
    /// The span that has started the run or its first ancestor, from outside. Its spans then belong to that trace.
    pub caller: Option<TraceParent>,
    /// Set for a run with a context that has its own trace, although another run has started it: the start of that one.
    pub starter: Option<TraceParent>,
}

/// The place of a child run in a trace.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct TracedParent {
    /// The incarnation whose trace it is, and when that was started.
    pub root: (Incarnation, Timestamp),
    /// The span of the wait for the child.
    pub span: SpanId,
}

/// Receives ended runs, for a place outside of the deployment where people look at them.
#[async_trait]
pub trait Exporter: Send + Sync {
    /// Whether the exporter can take a run now. If not, no rows are read for it.
    fn is_ready(&self) -> bool {
        true
    }

    /// Takes a run. It may get the same run again.
    ///
    /// # Errors
    /// The reason why it did not take the run. A later sweep tries again.
    async fn export(&self, run: &Traced) -> Result<(), String>;

    /// Reads a run from its rows, and exports it. This is a method of the trait, so that a program without an
    /// exporter does not contain the code that reads runs.
    #[doc(hidden)]
    async fn read_and_export(&self, unread: Unread<'_>) -> Result<(), String> {
        let Unread { runtime, run } = unread;
        let traced = traced(runtime, run, EXPORTED).await.map_err(|fault| chain(&fault))?;
        if !traced.is_seen {
            return Err("a cloud does not respond".to_owned());
        }
        self.export(&traced).await
    }
}

/// A run that has ended. The sweep has read only its run row so far.
#[derive(Debug)]
pub struct Unread<'r> {
    pub(crate) runtime: &'r Runtime,
    pub(crate) run: &'r Run,
}

/// How a run ended, without the value.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum End {
    /// With a value.
    Returned,
    /// With an `Err`.
    Err,
    /// The platform gave up on one of its calls, or the run passed its deadline.
    Failed(Failure),
    /// It was cancelled.
    Cancelled,
    /// It continues on another definition.
    Moved,
}

impl From<Ended> for End {
    fn from(ended: Ended) -> Self {
        match ended {
            Ended::Returned(_) => End::Returned,
            Ended::Err(_) => End::Err,
            Ended::Failed(failure) => End::Failed(failure),
            Ended::Cancelled => End::Cancelled,
        }
    }
}

/// Reads an incarnation, and at most `most` of its instances.
pub(crate) fn traced<'a>(
    runtime: &'a Runtime,
    run: &'a Run,
    most: usize,
) -> BoxFuture<'a, Result<Traced, Fault>> {
    Box::pin(async move {
        let (Run { actor, record, state, .. }, started_at) = (run, run.record.term.started_at);
        let end =
            state.ended().map(|ended| if state.is_move() { End::Moved } else { End::from(ended.clone()) });
        let ended = run.ended_at().zip(end);
        let FoundInstances { instances, is_cut, unseen } =
            report::instances(runtime, run, most, None).await?;
        Ok(Traced {
            run: actor.run.clone(),
            of: actor.of,
            origin: record.term.origin,
            key: record.key.clone(),
            started_at,
            ended,
            instances,
            is_whole: !is_cut && unseen.is_empty(),
            is_seen: unseen.is_empty(),
            caller: record.term.context.caller(),
            starter: record.term.context.link().filter(|_| record.relations.parent.is_none()),
            parent: record.relations.parent.as_ref().map(|parent| TracedParent {
                root: parent.root,
                span: SpanId::of(
                    &Incarnation::of(&parent.run, parent.started_at),
                    Part::FanIn,
                    parent.node,
                    &parent.path,
                ),
            }),
        })
    })
}
