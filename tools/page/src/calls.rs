//! The instances of a report, prepared for all parts of the page.

use std::{collections::HashSet, time::Duration};

use jointlambda_runtime::{
    EditKind, InstanceReport, InstanceState,
    backend::Timestamp,
    client::RunReport,
    definition::{Definition, NodeIndex},
};

/// The state of a call, a fan-in or a wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum State {
    Failed,
    Err,
    Running,
    Waiting,
    Late,
    Lost,
    Unfinished,
    Unseen,
    Cancelled,
    Done,
    /// A repair has given its result.
    Given,
    /// A redrive or a repair has made the same step again.
    Repeated,
}

impl State {
    pub(crate) const ALL: [State; 12] = [
        State::Failed,
        State::Err,
        State::Running,
        State::Waiting,
        State::Late,
        State::Lost,
        State::Unfinished,
        State::Unseen,
        State::Cancelled,
        State::Done,
        State::Given,
        State::Repeated,
    ];

    /// The state's class in the style sheet.
    pub(crate) fn class(self) -> &'static str {
        match self {
            State::Failed => "failed",
            State::Err => "err",
            State::Running => "running",
            State::Waiting => "waiting",
            State::Late | State::Lost | State::Unfinished | State::Repeated => "late",
            State::Unseen => "unseen",
            State::Cancelled => "cancelled",
            State::Done | State::Given => "done",
        }
    }

    /// The state in words.
    pub(crate) fn name(self) -> &'static str {
        match self {
            State::Failed => "failed",
            State::Err => "returned an Err",
            State::Running => "open",
            State::Waiting => "waits",
            State::Late => "open, not waited for",
            State::Lost => "lost the race",
            State::Unseen => "not seen",
            State::Unfinished => "unfinished",
            State::Cancelled => "cancelled",
            State::Done => "done",
            State::Given => "given by a repair",
            State::Repeated => "made again later",
        }
    }

    pub(crate) fn of(step: &InstanceReport) -> Self {
        match step.state {
            _ if step.has_lost() => State::Lost,
            InstanceState::Committed { is_err: true, .. } => State::Err,
            InstanceState::Committed { .. } => State::Done,
            InstanceState::Failed { .. } => State::Failed,
            InstanceState::Cancelled { .. } => State::Cancelled,
            InstanceState::Waiting { .. } => State::Waiting,
            InstanceState::Running if step.is_held_back() => State::Waiting,
            InstanceState::Late => State::Late,
            InstanceState::Unseen => State::Unseen,
            _ => State::Running,
        }
    }
}

/// An instance of a node.
pub(crate) struct Call<'r> {
    pub(crate) node: NodeIndex,
    pub(crate) report: &'r InstanceReport,
    pub(crate) state: State,
    /// The cloud that decided the instance, as an index of the definition's clouds. For an open instance, the
    /// cloud where it is placed.
    pub(crate) cloud: Option<usize>,
    /// The name of the cloud where the call is placed, if another cloud has run it.
    pub(crate) failed_over_from: Option<&'static str>,
    /// When the execution that decided it began, if it is a call. For one that is held back, this is `until`.
    pub(crate) began: Option<Timestamp>,
    /// When it was decided. For an open instance, when the report was made.
    pub(crate) until: Timestamp,
}

impl Call<'_> {
    /// Whether its function has run to an outcome, even one that no longer counts.
    pub(crate) fn has_returned(&self) -> bool {
        matches!(self.report.state, InstanceState::Committed { .. })
    }

    /// The time from its dispatch to its outcome, or until now.
    pub(crate) fn took(&self) -> Duration {
        Duration::from_millis(self.until.saturating_sub(self.report.since))
    }
}

/// All instances of a run.
pub(crate) struct Calls<'r> {
    pub(crate) all: Vec<Call<'r>>,
    /// When the run started.
    pub(crate) from: Timestamp,
    /// The end of the timeline: the last time at which something happened.
    pub(crate) to: Timestamp,
}

impl<'r> Calls<'r> {
    pub(crate) fn of(definition: &Definition, report: &'r RunReport, now: Timestamp) -> Self {
        let cloud = |name: &str| definition.clouds.iter().position(|cloud| cloud.name == name);
        let call = |one: &'r InstanceReport| {
            let (index, node) =
                definition.nodes.iter().enumerate().find(|(_, node)| node.name == one.node)?;
            let placed = definition.function_of(node).map(|function| usize::from(function.on));
            let (decided_on, until, took_ms) = match &one.state {
                InstanceState::Committed { at, on, took_ms, .. } => (cloud(on), *at, Some(*took_ms)),
                InstanceState::Failed { at, on, .. } => (cloud(on), *at, None),
                InstanceState::Cancelled { at } => (None, *at, None),
                // Nothing records when it has lost.
                _ if one.has_lost() => (None, one.since, None),
                _ => (None, report.ended_at.unwrap_or(now), None),
            };
            let until = until.max(one.since);
            let took_ms = if one.is_held_back() { Some(0) } else { took_ms.filter(|_| placed.is_some()) };

            // A call of an earlier version may have had another place.
            let failovers =
                definition.function_of(node).into_iter().flat_map(|function| function.placements().skip(1));
            let has_failed_over =
                one.definition.is_none() && failovers.map(usize::from).any(|cloud| Some(cloud) == decided_on);
            Some(Call {
                node: index.into(),
                report: one,
                state: match State::of(one) {
                    State::Running | State::Waiting if report.ended_at.is_some() => State::Unfinished,
                    state => state,
                },
                cloud: decided_on.or(placed),
                failed_over_from: placed
                    .filter(|_| has_failed_over)
                    .map(|placed| definition.clouds[placed].name),
                began: took_ms.map(|took_ms| until.saturating_sub(took_ms).max(one.since)),
                until,
            })
        };
        let mut all: Vec<_> =
            report.instances.iter().filter(|one| !one.is_removed).filter_map(call).collect();
        mark_mended(&mut all, report);

        let first = all.iter().map(|call| call.report.since).min().unwrap_or(report.started_at);
        let last = all.iter().map(|call| call.until).max().unwrap_or(report.started_at);
        let from = first.min(report.started_at);
        Calls { all, from, to: last.max(report.ended_at.unwrap_or(last)) }
    }

    pub(crate) fn at(&self, node: NodeIndex) -> impl Iterator<Item = &Call<'r>> {
        self.all.iter().filter(move |call| call.node == node)
    }

    /// The name of a node for people.
    pub(crate) fn name(&self, definition: &Definition, node: usize) -> &str {
        self.at(node.into()).next().map_or(definition.nodes[node].name, |call| call.report.name())
    }

    /// Summarises the instances of a node.
    pub(crate) fn summary(&self, node: NodeIndex) -> Summary {
        let mut summary = Summary::default();
        let mut took: Vec<Duration> = Vec::new();
        for call in self.at(node).filter(|call| call.state != State::Repeated) {
            summary.all += 1;
            summary.counts[call.state as usize] += 1;
            match call.state {
                State::Done | State::Err => took.push(call.took()),
                _ => {}
            }
        }
        took.sort_unstable();
        summary.median = took.get(took.len() / 2).copied();
        summary.slowest = took.last().copied();
        summary
    }
}

/// Marks the steps whose trouble a redrive or a repair has mended, so that they do not count as trouble of the run.
fn mark_mended(all: &mut [Call<'_>], report: &RunReport) {
    let applied = report.repairs.iter().filter(|repair| repair.is_applied && repair.child.is_none());
    let given = applied.flat_map(|repair| &repair.edits).filter(|edit| edit.kind == EditKind::Give);
    let given = HashSet::<&str>::from_iter(given.map(|edit| &*edit.name));

    let mut later = HashSet::new();
    for call in all.iter_mut().rev() {
        let is_last = later.insert((call.node, &call.report.path));
        if !is_last && call.state != State::Done {
            call.state = State::Repeated;
        } else if is_last && call.state != State::Done && given.contains(&*call.report.title()) {
            call.state = State::Given;
        }
    }
}

/// A summary of one node's instances.
#[derive(Default)]
pub(crate) struct Summary {
    pub(crate) all: u64,
    counts: [u64; State::ALL.len()],
    /// The median time from dispatch to outcome.
    pub(crate) median: Option<Duration>,
    pub(crate) slowest: Option<Duration>,
}

impl Summary {
    pub(crate) fn count(&self, state: State) -> u64 {
        self.counts[state as usize]
    }

    /// The most serious state of all instances. `None` without instances.
    pub(crate) fn worst(&self) -> Option<State> {
        State::ALL.into_iter().find(|state| self.count(*state) > 0)
    }

    pub(crate) fn done(&self) -> u64 {
        self.count(State::Done) + self.count(State::Given) + self.count(State::Err)
    }
}
