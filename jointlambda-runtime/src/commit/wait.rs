//! The rows of waits. Here it is decided whether an answer came in time, and whether a call with `within` did. The join
//! row of a fan-in that waits for a time, or for answers, has a body with all that is needed to go on, and is in the run
//! index by itself: a sweep or a client that reads it can go on with the run.
//!
//! Only the arrival of a call takes the row out of the index, because the call's event is delivered until
//! what follows has started. Clients and sweeps are not repeated like that. So the row stays in the index
//! until they have started what follows.

use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

use crate::{
    backend::{self, Arrival, Row},
    codec,
    commit::{Decider, cursor::At, first_ok},
    definition::{CloudIndex, Definition, NodeIndex},
    error::{Fault, StoreError},
    id::{DeploymentId, Incarnation, RowKey, RunId},
    runtime::{Runtime, actor::Actor},
    send::{delayed, sweepers::SweeperOf},
    store::{
        instance::JoinRows,
        payload::Values,
        timers::{Timer, Timers},
    },
    time::Timestamp,
    wire::envelope::{Arrived, CloudSet, Ended, Frame, Source, Term, Value, Wait, Watch, path},
};
use jointlambda_providers::bounds::SLOTS;

/// Everything that is needed to continue from a wait: the body of its gate row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Waiting {
    /// The first field, so that every version can read which deployment the row belongs to.
    pub(crate) deployment: DeploymentId,
    pub(crate) run: RunId,
    pub(crate) term: Term,
    /// The fan-outs around the wait.
    pub(crate) frames: Vec<Frame>,
    /// The frame of the wait itself.
    pub(crate) frame: Frame,
    /// The clouds that hold objects of the run, as far as is known here.
    pub(crate) objects: CloudSet,
    /// When the wait was committed.
    pub(crate) since: Timestamp,
}

impl Waiting {
    /// The wait with this frame. `around` is the position of its fan-out.
    pub(crate) fn of(runtime: &Runtime, actor: &Actor, around: &At, frame: &Frame) -> Self {
        let At { frames, objects, since } = around.clone();
        let (deployment, run, term) = (runtime.deployment, actor.run.clone(), actor.term);
        Waiting { deployment, run, term, frames, frame: Frame { index: 0, ..frame.clone() }, objects, since }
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

    /// The row of the ticket, if the wait has another row and [watches](Wait::watch) that one.
    pub(crate) fn watched(&self) -> Option<RowKey> {
        let Wait { ticket, watch, .. } = self.wait();
        watch.and(ticket).map(|ticket| RowKey::ticket(&self.incarnation(), ticket))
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

    /// Whether it waits for the end of a child run.
    pub(crate) fn has_child(&self) -> bool {
        matches!(self.wait().source(), Some(Source::Child { .. }))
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

    /// What has arrived, by branch.
    pub(crate) fn arrived(&self, row: &Row) -> Result<Vec<Option<Arrived>>, Fault> {
        if self.frame.of > SLOTS {
            return Err(Fault::Poison("refused a row: a wait has too many answers".to_owned()));
        }
        let slot = |slot| row.slots.get(&slot).map(|bytes| codec::unpack_row(bytes, "a slot")).transpose();
        (0..self.frame.of).map(slot).collect()
    }

    /// Whether no further arrival matters. This is never so for a wait for only a time.
    pub(crate) fn is_due(&self, arrived: &[Option<Arrived>]) -> bool {
        let is_only_time = self.frame.fan_in.first().is_none() && arrived.is_empty();
        !is_only_time && first_ok::is_due(&self.frame.fan_in, arrived)
    }

    /// Whether the time was over before there were enough answers. Then a later answer changes nothing.
    pub(crate) fn has_timed_out(&self, arrived: &[Option<Arrived>]) -> bool {
        let there = || arrived.iter().flatten().map(|arrived| &arrived.ended);
        let answers = there().filter(|ended| matches!(ended, Ended::Returned(_))).count();
        self.is_due(arrived)
            && there().any(|ended| matches!(ended, Ended::Err(_)))
            && self.frame.fan_in.first().is_some_and(|first| answers < first as usize)
    }

    /// When the wait ended, by its last arrival, or when it will end, by its time.
    pub(crate) fn over_since(&self, arrived: &[Option<Arrived>]) -> Option<Timestamp> {
        if !self.is_due(arrived) {
            return self.wait().until;
        }
        let last = arrived.iter().flatten().map(|arrived| arrived.stamp.at_ms).max();
        last.map(|at_ms| self.term.started_at.saturating_add(at_ms))
    }

    /// Whether answers may arrive in other rows: in a ticket's row that it watches, or in the rows of the runs before a
    /// redrive.
    pub(crate) fn may_have_early_answers(&self) -> bool {
        self.wait().ticket.is_some() && (self.term.origin.is_some() || self.wait().watch.is_some())
    }
}

/// The slot of a ticket's row that says that waits watch it. It holds their [`Watchers`].
pub(crate) const WATCHED: u32 = 2 * SLOTS;

/// The branches that hold a watched answer, each with its fan-in and loop counters. No other branch of these fan-outs
/// can wait for the answer.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Watchers(Vec<(NodeIndex, Vec<u32>, u32)>);

impl Watchers {
    /// The innermost branch is the arm that borrows the answer.
    fn around(frames: &[Frame]) -> Self {
        let holding = &frames[..frames.len().saturating_sub(1)];
        Watchers(holding.iter().map(|frame| (frame.join, frame.turns.clone(), frame.index)).collect())
    }

    /// Whether a wait in these frames may be one of them.
    pub(crate) fn may_be_in(&self, frames: &[Frame]) -> bool {
        let mut both = self.0.iter().zip(frames);
        !both.any(|((join, turns, index), frame)| {
            (join, turns) == (&frame.join, &frame.turns) && *index != frame.index
        })
    }
}

/// Reads and writes the rows of waits.
#[derive(Clone, Copy)]
pub(crate) struct Gates<'r> {
    runtime: &'r Runtime,
}

impl<'r> Gates<'r> {
    pub(crate) fn of(runtime: &'r Runtime) -> Self {
        Gates { runtime }
    }

    /// Reads the row of a wait. Returns an empty row if there is none.
    pub(crate) async fn read(self, waiting: &Waiting) -> Result<Row, Fault> {
        let (home, key) = waiting.row(self.runtime.definition);
        Ok(self.runtime.rows(home)?.get(&key).await?.unwrap_or_default())
    }

    /// Creates the row of a wait, unless it exists. Returns it with the answers that came earlier. A client
    /// that answers later finds the row, and continues the run.
    pub(crate) fn open(self, actor: &'r Actor, waiting: &'r Waiting) -> BoxFuture<'r, Result<Row, Fault>> {
        Box::pin(async move {
            let (_, key) = waiting.row(self.runtime.definition);
            let at = delayed::first_look(self.runtime, &waiting.wait(), waiting.ends_at());
            let timers = Timers::of(self.runtime);
            let existing =
                timers.start(&key, Timer::Wait, at, &waiting.term, codec::pack_row(waiting)).await?;
            // Also if the row existed: the copy that created it may have crashed right after that.
            delayed::send(self.runtime, actor, &key, &waiting.wait()).await;
            if waiting.frames.iter().any(|frame| frame.fan_in.is_race())
                && Decider::of(self.runtime).enlist(waiting).await?
            {
                return self
                    .dismiss(actor, &key, waiting.frame.of, waiting.has_child())
                    .await
                    .map(|()| Row::default());
            }
            if let Some(ticket) = waiting.watched() {
                // Before the answer is read: a client that answers later sees the mark, and looks for this wait.
                let (rows, value) =
                    (self.runtime.home_rows(), codec::pack_row(&Watchers::around(&waiting.frames)));
                let mark = Arrival { value, ..rows.arrival(&waiting.term, WATCHED, Arrival::NEVER_FULL) };
                rows.arrive(&ticket, &mark).await?;
            }
            if waiting.may_have_early_answers() {
                self.bring_answers(actor, waiting).await?;
                return self.read(waiting).await;
            }
            match existing {
                Some(row) => Ok(row),
                None if waiting.wait().ticket.is_some() || waiting.wait().source().is_some() => {
                    self.read(waiting).await
                }
                // The call that will fill its slot has not been sent yet.
                None => Ok(Row::default()),
            }
        })
    }

    /// Copies the answers that came to the earlier runs which this run continues, or to the row that the wait watches.
    pub(crate) fn bring_answers(
        self,
        actor: &'r Actor,
        waiting: &'r Waiting,
    ) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let home = self.runtime.definition.home;
            let (mut before, mut chain) = (waiting.term.origin, Vec::new());
            // Each run except the first has a row with its start time. The last of them is this run.
            while let Some(of) = before {
                chain.push(of);
                let next = of.redriven();
                if next == waiting.run {
                    break;
                }
                let row = self.runtime.rows(home)?.get(&RowKey::run(&next)).await?;
                before = row.and_then(|row| row.inc).map(|inc| Incarnation::of(&next, inc));
            }
            chain.extend(waiting.watched().map(|_| waiting.incarnation()));
            // If two runs have different answers, the older one's came too late, and its client was told so.
            for of in chain.iter().rev() {
                self.bring_answers_of(of, actor, waiting).await?;
            }
            Ok(())
        })
    }

    async fn bring_answers_of(self, of: &Incarnation, actor: &Actor, waiting: &Waiting) -> Result<(), Fault> {
        let Some(ticket) = waiting.wait().ticket else { return Ok(()) };
        let (home, _) = waiting.row(self.runtime.definition);
        let row = self.runtime.rows(home)?.get(&RowKey::ticket(of, ticket)).await?.unwrap_or_default();
        for (&slot, bytes) in row.slots.range(..waiting.frame.of) {
            // A timeout or the end of that run does not count here.
            let Ended::Returned(answer) = codec::unpack_row::<Arrived>(bytes, "a slot")?.ended else {
                continue;
            };
            let answer = match Values::of(self.runtime).fetch(of, &answer).await {
                // The answer was stored for that run, and deleted with it. It has to be given again.
                Err(Fault::Store(StoreError::Corrupt(_))) => continue,
                answer => Value::Inline(answer?),
            };
            let stamp = self.runtime.stamp(actor);
            let arrived = Arrived::of(Ended::Returned(answer), waiting.objects, stamp);
            self.fill(waiting, slot, &arrived).await?;
        }
        Ok(())
    }

    /// Fills a slot of a wait. The wait keeps its timer.
    pub(crate) async fn fill(
        self,
        waiting: &Waiting,
        slot: u32,
        arrived: &Arrived,
    ) -> Result<backend::Arrived, Fault> {
        let (home, key) = waiting.row(self.runtime.definition);
        let arrival = self.runtime.rows(home)?.arrival(&waiting.term, slot, Arrival::NEVER_FULL);
        let ok = matches!(arrived.ended, Ended::Returned(_));
        let arrival = Arrival { ok, value: codec::pack_row(arrived), ..arrival };
        self.runtime.rows(home)?.arrive(&key, &arrival).await
    }

    /// Tells later clients that the last wait for a watched answer has timed out, unless the answer is there.
    pub(crate) async fn stop_watching(self, waiting: &Waiting, timed_out: &Arrived) -> Result<(), Fault> {
        let Some(ticket) = waiting.watched().filter(|_| waiting.wait().watch == Some(Watch::Owned)) else {
            return Ok(());
        };
        let (rows, value) = (self.runtime.home_rows(), codec::pack_row(timed_out));
        rows.arrive(&ticket, &Arrival { value, ..rows.arrival(&waiting.term, 0, Arrival::NEVER_FULL) })
            .await
            .map(drop)
    }

    /// Ends the wait of a branch that has lost a race. If it has a child, the sweeper does so, and cancels that first.
    pub(crate) async fn dismiss(
        self,
        actor: &Actor,
        gate: &RowKey,
        spare_slot: u32,
        has_child: bool,
    ) -> Result<(), Fault> {
        match has_child {
            true => SweeperOf::own(self.runtime).wake(actor, gate).await,
            false => Timers::of(self.runtime).cancel(gate, &actor.term, spare_slot).await,
        }
    }

    /// Cancels the timer of a wait that has ended.
    pub(crate) async fn close(self, waiting: &Waiting) -> Result<(), Fault> {
        let (_, key) = waiting.row(self.runtime.definition);
        Timers::of(self.runtime).cancel(&key, &waiting.term, waiting.frame.of).await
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

    fn waiting(frame: Frame, wait: Wait) -> Waiting {
        Waiting {
            deployment: DeploymentId(1),
            run: RunId::derive("w", "k"),
            term: Term { started_at: 1_000, deadline: 9_000, origin: None },
            frames: Vec::new(),
            frame: Frame { fan_in: FanIn::Wait { wait, first: frame.fan_in.first() }, ..frame },
            objects: CloudSet::NONE,
            since: 1_500,
        }
    }

    /// An arrival this many milliseconds after the start.
    fn arrived(at_ms: u64, ended: Ended) -> Option<Arrived> {
        let (event, on) = (EventId::NONE, CloudIndex(0));
        let stamp = Stamp { event, at_ms, on, attempt: 1, took_ms: 0, ran: 0, is_err: false };
        Some(Arrived::of(ended, CloudSet::NONE, stamp))
    }

    fn answer(at_ms: u64) -> Option<Arrived> {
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
