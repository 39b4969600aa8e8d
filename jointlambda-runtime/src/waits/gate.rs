//! What the body of a gate says about its wait, and when the wait is over. Nothing here reads or writes.

use jointlambda_providers::bounds::SLOTS;

use crate::{
    backend::Row,
    codec,
    definition::{CloudIndex, Definition},
    error::Fault,
    id::{Incarnation, RowKey},
    protocol::{cursor::At, extensions::race},
    runtime::{Runtime, actor::Actor},
    store::step::{JoinRows, Step},
    time::Timestamp,
    wire::{
        envelope::{Ended, Ending, Frame, Wait, path},
        wait::{WaitFor, Waiting},
    },
};

impl Waiting {
    /// The wait with this frame. `around` is the position of its fan-out.
    pub(crate) fn of(runtime: &Runtime, actor: &Actor, around: &At, frame: &Frame) -> Self {
        let At { frames, objects, since, arms } = around.clone();
        let (deployment, run, term) = (runtime.deployment, actor.run.clone(), actor.term.clone());
        let is_arm = |wait: &&Frame| runtime.races.is_whole_branch(wait.join);
        let mut arms: Vec<_> = arms.as_deref().unwrap_or_default().iter().filter(is_arm).cloned().collect();
        if arms.len() < 2 || !is_arm(&frame) {
            arms.clear();
        }
        let frame = Frame { index: 0, ..frame.clone() };
        Waiting { deployment, run, term, frames, frame, objects, since, arms }
    }

    /// Refuses a wait that cannot belong to this workflow. Rows are untrusted.
    pub(crate) fn check(&self, definition: &Definition) -> Result<(), Fault> {
        let checked = self.frame.check_wait(&self.frames, definition);
        checked.map_err(|why| Fault::Poison(format!("refused a row: {why}")))
    }

    /// The incarnation of its run.
    pub(crate) fn incarnation(&self) -> Incarnation {
        Incarnation::of(&self.run, self.term.started_at)
    }

    /// The row of the ticket, if the wait is for a shared signal.
    pub(crate) fn watched(&self) -> Option<RowKey> {
        let WaitFor::SharedSignal { ticket, .. } = self.wait_for() else { return None };
        Some(RowKey::ticket(&self.incarnation(), ticket))
    }

    /// Its fan-in.
    pub(crate) fn join(&self, actor: &Actor) -> Step {
        Step::new(actor, self.frames.clone(), self.frame.join, self.frame.turns.clone(), self.objects)
    }

    /// The cloud whose table holds its row, and the row's key.
    pub(crate) fn row(&self, definition: &Definition) -> (CloudIndex, RowKey) {
        let of = self.incarnation();
        let rows = JoinRows::of(definition, &of, &self.frames, &self.frame);
        (rows.cloud, rows.at(0, 0))
    }

    /// What the fan-in waits for besides its branches.
    pub(crate) fn wait(&self) -> Wait {
        self.frame.fan_in.wait().unwrap_or_default()
    }

    /// Whether it waits for a child that must be cancelled if its branch loses.
    pub(crate) fn has_racing_child(&self) -> bool {
        self.has_child() && self.frames.iter().any(|frame| frame.fan_in.is_race())
    }

    /// The branch indexes and loop counters around it.
    pub(crate) fn path(&self) -> Vec<u32> {
        path(&self.frames, &self.frame.turns)
    }

    /// The latest end of the wait: its own time, or the deadline of the run.
    pub(crate) fn ends_at(&self) -> Timestamp {
        self.wait().until.unwrap_or(self.term.deadline)
    }

    /// The first time at which it cannot win any more: its own, or that of another arm of its `select!`.
    pub(crate) fn too_late_at(&self) -> Option<Timestamp> {
        self.arms.iter().chain([&self.frame]).filter_map(|wait| wait.fan_in.wait()?.until).min()
    }

    /// What has arrived, by branch.
    pub(crate) fn arrived(&self, row: &Row) -> Result<Vec<Option<Ending>>, Fault> {
        if self.frame.of > SLOTS {
            return Err(Fault::Poison("refused a row: a wait has too many answers".to_owned()));
        }
        let slot = |slot| row.slots.get(&slot).map(|bytes| codec::unpack_row(bytes, "a slot")).transpose();
        (0..self.frame.of).map(slot).collect()
    }

    /// Whether no further arrival matters. This is never so for a wait for only a time.
    pub(crate) fn is_due(&self, arrived: &[Option<Ending>]) -> bool {
        self.wait_for() != WaitFor::Time && race::is_due(&self.frame.fan_in, arrived)
    }

    /// Whether the time was over before there were enough answers. Then a later answer changes nothing.
    pub(crate) fn has_timed_out(&self, arrived: &[Option<Ending>]) -> bool {
        let there = || arrived.iter().flatten().map(|arrived| &arrived.ended);
        let answers = there().filter(|ended| matches!(ended, Ended::Returned(_))).count();
        self.is_due(arrived)
            && there().any(|ended| matches!(ended, Ended::Err(_)))
            && self.frame.fan_in.first().is_some_and(|first| answers < first as usize)
    }

    /// When the wait ended, by its last arrival, or when it will end, by its time.
    pub(crate) fn over_since(&self, arrived: &[Option<Ending>]) -> Option<Timestamp> {
        if !self.is_due(arrived) {
            return self.wait().until;
        }
        let last = arrived.iter().flatten().map(|arrived| arrived.stamp.at_ms).max();
        last.map(|at_ms| self.term.started_at.saturating_add(at_ms))
    }

    /// Whether answers may arrive in other rows: in a ticket's row that it watches, or in the rows of the runs before a
    /// redrive.
    pub(crate) fn may_have_early_answers(&self) -> bool {
        self.watched().is_some() || self.wait_for().ticket().is_some() && self.term.origin.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        definition::{NodeDef, NodeKind, StateIndex, WaitKind},
        id::TicketId,
        wire::envelope::{EventId, FanIn, Stamp},
    };
    use crate::{
        id::{DeploymentId, RunId},
        wire::envelope::{CloudSet, Term, Value},
    };

    fn waiting(frame: Frame, wait: Wait) -> Waiting {
        Waiting {
            deployment: DeploymentId(1),
            run: RunId::derive("w", "k"),
            term: Term::new(1_000, 9_000),
            frames: Vec::new(),
            frame: Frame { fan_in: FanIn::Wait { wait, first: frame.fan_in.first() }, ..frame },
            objects: CloudSet::NONE,
            since: 1_500,
            arms: Vec::new(),
        }
    }

    /// An arrival this many milliseconds after the start.
    fn arrived(at_ms: u64, ended: Ended) -> Option<Ending> {
        let (event, on) = (EventId::NONE, CloudIndex(0));
        let stamp = Stamp { event, at_ms, on, attempt: 1, took_ms: 0, ran: 0, is_err: false };
        Some(Ending::of(ended, CloudSet::NONE, stamp))
    }

    fn answer(at_ms: u64) -> Option<Ending> {
        arrived(at_ms, Ended::Returned(Value::Inline("answer".into())))
    }

    #[test]
    fn a_wait_for_a_time_is_over_by_that_alone() {
        let sleep = waiting(Frame::default(), Wait { until: Some(4_000), ..Wait::default() });
        assert!(!sleep.is_due(&[]));
        assert_eq!((sleep.ends_at(), sleep.over_since(&[])), (4_000, Some(4_000)));
    }

    #[test]
    fn a_wait_for_answers_is_over_with_the_last_that_it_needs() {
        let asked = Wait { ticket: Some(TicketId(7)), ..Wait::default() };
        let two_of_three = waiting(Frame { of: 3, fan_in: FanIn::FirstOk(2), ..Frame::default() }, asked);
        assert_eq!(two_of_three.ends_at(), 9_000, "with its run");
        assert_eq!(two_of_three.over_since(&[None, answer(800), None]), None);
        assert_eq!(two_of_three.over_since(&[answer(900), answer(800), None]), Some(1_900));
        let late = || arrived(3_000, Ended::Err(Value::Inline("late".into())));
        assert!(!two_of_three.is_due(&[answer(800), late(), None]));
        assert!(two_of_three.is_due(&[answer(800), late(), late()]));
        assert!(two_of_three.has_timed_out(&[late(), late(), answer(3_500)]));
        assert!(!two_of_three.has_timed_out(&[answer(800), late(), None]));
        assert!(!two_of_three.has_timed_out(&[answer(800), late(), answer(3_500)]), "it was faster");
    }

    #[test]
    fn a_wait_of_another_workflow_is_refused() {
        const NODES: &[NodeDef] = &[NodeDef {
            name: "sleep",
            kind: NodeKind::Join {
                home: CloudIndex(0),
                branches: None,
                first: None,
                wait: Some(WaitKind::Time),
            },
            resume: StateIndex(0),
            tail: false,
            pure: false,
            next: &[],
            line: &[],
            source_line: 0,
        }];
        let definition = Definition { nodes: NODES, ..Definition::EMPTY };
        let sleep = waiting(Frame::default(), Wait { until: Some(4_000), ..Wait::default() });
        assert!(sleep.check(&definition).is_ok());
        assert!(sleep.check(&Definition::EMPTY).is_err());
        let of_one = Frame { of: 1, ..sleep.frame.clone() };
        assert!(Waiting { frame: of_one, ..sleep.clone() }.check(&definition).is_err());
        // A frame's index is always within its fan-out.
        assert!(Waiting { frames: vec![sleep.frame.clone()], ..sleep }.check(&definition).is_err());
    }

    #[test]
    fn its_row_is_where_its_branches_arrive() {
        let of = Incarnation::of(&RunId::derive("w", "k"), 1_000);
        let call = waiting(Frame { of: 1, ..Frame::default() }, Wait::default());
        let key = |waiting: &Waiting| waiting.row(&Definition::EMPTY).1;
        assert_eq!(key(&call), RowKey::join(&of, call.frame.join, &[], 0, 0));
        let asked = waiting(call.frame.clone(), Wait { ticket: Some(TicketId(7)), ..Wait::default() });
        assert_eq!(key(&asked), RowKey::ticket(&of, TicketId(7)));
    }

    #[test]
    fn the_slot_that_takes_it_out_of_the_index_is_no_arrival() {
        let call = waiting(Frame { of: 1, ..Frame::default() }, Wait::default());
        let row = Row { slots: [(1, bytes::Bytes::new())].into(), ..Row::default() };
        assert_eq!(call.arrived(&row).unwrap(), [None]);
    }
}
