//! The visitor that resumes or stops an open run. It goes from the root to the first undecided instances, and
//! finds each row by a name that is derived from what is committed. It scans nothing.
//!
//! A walk continues from a full fan-in once in each scan, with the rows that it has read. It does not read the outputs of the
//! branches if the call that follows is committed, or is not due. To save memory, a process walks through only one run at a time
//! that has over 4,096 parts.

mod backlog;
mod branches;
mod children;
mod fork;
mod loops;
mod lost;
mod resting;
mod skip_turns;
mod waits;
mod wide;

use std::{collections::BTreeSet, sync::atomic::AtomicBool};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{
    definition::{NodeDef, NodeIndex},
    error::Fault,
    id::RowKey,
    protocol::{
        commit,
        cursor::{At, FanOut, Follows, Position, Visit, Visitor},
        end,
        extensions::limits::Limits,
        fan_in::{self, ArrivalResult},
        outcome::{self, Committed, Successor},
    },
    recovery::{
        traversal::{Budget, Traversal},
        walk::{backlog::Backlog, loops::Loops},
    },
    runtime::{Runtime, actor::Actor, clocks::APART_MS, outages::Outages},
    store::{payload::Values, step::Step},
    time::Timestamp,
    waits::signal::Watchers,
    wire::{
        envelope::{Call, CloudSet, Ended, Ending, Frame, Stamp},
        record::RunRecord,
    },
};
pub(crate) use branches::Reached;
pub(crate) use resting::{OpenSteps, Reach, Resting};
pub(crate) use waits::Waits;

/// An open call, with its place and the time since when it has been open.
pub(crate) struct OpenCall {
    pub(crate) frames: Vec<Frame>,
    pub(crate) call: Call,
    pub(crate) objects: CloudSet,
    pub(crate) since: Timestamp,
    /// Whether the call was never sent, because the execution that should send it crashed.
    pub(crate) is_unsent: bool,
}

/// How many calls a walk collects before they are sent and it continues. This limits its memory.
const MAX_FOUND: usize = 10_000;
/// How many parts of a run one walk reads, about one row each. It leaves the rest to the next walk. Each walk
/// begins with other branches, so that all have their turn.
const MAX_LOOKED_AT: usize = 200_000;
/// How many parts of a run one walk stops. No later walk stops the rest: that ends at the run's deadline.
const MAX_STOPPED: usize = 1_000_000;

/// The purpose of a walk.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    /// Find the open calls, and fire the fan-ins that are full.
    Resume {
        /// Set to find only calls that are due to be sent again. `None` for all.
        look: Option<LookTimes>,
    },
    /// Find a call that was due to be sent again, for a message. This changes nothing.
    Find { now: Timestamp },
    /// Decide everything that is open as cancelled, so that nothing follows it. This also visits branches
    /// that no fan-in waits for, because nothing may be left running.
    Stop,
}

/// The time of a sweep's look at a run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LookTimes {
    pub(crate) now: Timestamp,
    /// The time of the previous look.
    pub(crate) before: Option<Timestamp>,
}

/// What a walk knows about a position.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Mark {
    /// Whether its branch has ended. Then the walk only looks for late calls in it.
    is_over: bool,
    /// Whether this walk committed it, so that no other copy dispatches it.
    is_unsent: bool,
}

/// The result of a visit: calls to send again, and the positions to visit next.
type Found = Visit<Mark, Vec<OpenCall>>;

/// A walk through one run.
pub(crate) struct Walker<'a> {
    runtime: &'a Runtime,
    actor: &'a Actor,
    purpose: Purpose,
    /// When the walk must end.
    until: Option<Instant>,
    loops: Loops,
    /// A call that is younger than this, in milliseconds, cannot be due to be sent again.
    least_ms: u64,
    backlog: Mutex<Backlog>,
    has_spared_calls: AtomicBool,
    /// The outages of clouds, if a sweep knows of any.
    pub(crate) outages: Outages,
    waits: Mutex<Waits>,
    /// The row of a ticket that was answered, if the walk looks for the wait that watches it.
    answered: Option<(RowKey, Watchers)>,
    stopped: wide::Stopped,
    /// The limited call sites whose key it has checked.
    revived: Mutex<BTreeSet<NodeIndex>>,
    /// Whether a walk that stops the run also cancels its children. Those of a run that has failed run on.
    pub(crate) cancels_children: bool,
    /// Whether a leap over iterations must land on a commit that has variables.
    needs_variables: bool,
}

impl Visitor for Walker<'_> {
    type Mark = Mark;
    type Found = Vec<OpenCall>;
    type Fault = Fault;

    async fn call(&self, at: At, call: Call, found: &mut Found) -> Result<(), Fault> {
        if self.is_too_young(found) {
            return Ok(());
        }
        let (node, function) = self.runtime.callee(call.node)?;
        let At { frames, objects, since, .. } = at;
        // Nothing follows the last call of a branch, so a backlog of such calls needs no read for each.
        if node.tail && !frames.is_empty() && self.only_waits(call.node, since, found.mark).await? {
            self.note(|waits| waits.is_busy = true);
            return Ok(());
        }
        if node.tail && self.has_stopped(&frames) {
            return Ok(());
        }
        let instance = Step::new(self.actor, frames, call.node, call.turns.clone(), objects);
        match (outcome::read(self.runtime, &instance).await?, self.purpose) {
            (Some(settled), _) => {
                if let Some(stamp) = settled.stamp() {
                    self.note_commit(call.node, since, stamp);
                }
                let (instance, settled) = self.skip_decided_turns(instance, settled, found).await?;
                self.go_on(instance, settled, found).await
            }
            (None, Purpose::Resume { .. } | Purpose::Find { .. }) => {
                self.note(|waits| waits.is_busy = true);
                self.revive_limit(&instance).await?;
                let is_unsent = found.mark.is_unsent;
                if is_unsent || self.may_be_due(function, since) {
                    let frames = instance.frames;
                    found.found.push(OpenCall { frames, call, objects, since, is_unsent });
                }
                Ok(())
            }
            (None, Purpose::Stop) => self.cancel(instance, found).await,
        }
    }

    async fn fan_out(&self, at: At, fan_out: FanOut, found: &mut Found) -> Result<(), Fault> {
        if self.is_too_young(found) {
            return Ok(());
        }
        self.fork(at, fan_out, found).await
    }

    async fn end(&self, at: At, ended: Ended, found: &mut Found) -> Result<(), Fault> {
        if found.mark.is_over || self.is_too_young(found) {
            return Ok(());
        }
        let arrived = Ending::of(ended, at.objects, self.runtime.stamp(self.actor));
        self.arrive(at.frames, arrived, found).await
    }
}

impl<'a> Walker<'a> {
    pub(crate) fn new(
        runtime: &'a Runtime,
        actor: &'a Actor,
        purpose: Purpose,
        until: Option<Instant>,
    ) -> Self {
        let loops = Loops::of(runtime.definition);
        let least_ms = runtime.least_repeat_ms();
        Walker {
            runtime,
            actor,
            purpose,
            until,
            loops,
            least_ms,
            backlog: Mutex::new(Backlog::new(runtime.pause(0) / 6)),
            has_spared_calls: AtomicBool::default(),
            outages: Outages::default(),
            waits: Mutex::default(),
            answered: None,
            stopped: wide::Stopped::default(),
            revived: Mutex::default(),
            cancels_children: false,
            needs_variables: false,
        }
    }

    /// Begins at the root of the run.
    pub(crate) async fn begin(&self, record: &RunRecord) -> Traversal<'a, Mark> {
        Traversal::from(self.root(record).await)
    }

    async fn root(&self, record: &RunRecord) -> Result<Position<Mark>, Fault> {
        let continuation = Values::of(self.runtime).first_of(self.actor, record).await?;
        let at = At::new(Vec::new(), record.objects, self.actor.term.started_at);
        Ok(Position { at, continuation, mark: Mark::default() })
    }

    /// Follows what is committed, and returns calls to send again. If there are very many, it returns some of
    /// them, and continues at the next call. An empty list means that the walk has ended.
    pub(crate) async fn next_open_calls(&self, traversal: &mut Traversal<'a, Mark>) -> Vec<OpenCall> {
        let (found, looked_at) = match self.purpose {
            Purpose::Resume { .. } => (MAX_FOUND, MAX_LOOKED_AT),
            Purpose::Find { .. } => (1, MAX_LOOKED_AT),
            Purpose::Stop => (MAX_FOUND, MAX_STOPPED),
        };
        let budget = Budget { found, looked_at, until: self.until, wide: &self.runtime.wide };

        loop {
            let open = traversal.go_on(self, &budget).await;
            if open.is_empty() {
                return open;
            }

            let lost = self.keep_lost(open, &mut traversal.done).await;
            if !lost.is_empty() {
                return lost;
            }
        }
    }

    /// Whether a position is so young that nothing committed there or after it can be due to be sent again.
    fn is_too_young(&self, found: &Found) -> bool {
        let is_young = match self.purpose {
            // An answer may have come for a wait that is still young.
            Purpose::Resume { .. } if self.runtime.races.wait_for_signals => false,
            Purpose::Resume { look: Some(look) } => {
                !found.mark.is_unsent && self.is_recent(found.since, look)
            }
            Purpose::Resume { look: None } | Purpose::Find { .. } | Purpose::Stop => false,
        };
        if is_young {
            // The walk does not know what is open there.
            self.note(|waits| waits.is_busy = true);
        }
        is_young
    }

    /// Whether nothing that was committed at `since`, or later, can be due at a look.
    fn is_recent(&self, since: Timestamp, look: LookTimes) -> bool {
        look.now.saturating_sub(since) < self.least_ms && !self.follows_outage(since)
    }

    /// Checks the key of one open call of each limited call site. A call is sent again far more rarely than its run is checked.
    async fn revive_limit(&self, instance: &Step) -> Result<(), Fault> {
        let is_first = || self.revived.lock().insert(instance.node);
        if matches!(self.purpose, Purpose::Resume { .. })
            && self.runtime.limit_at(instance.node).is_some()
            && is_first()
        {
            Box::pin(Limits::of(self.runtime).revive(instance)).await?;
        }
        Ok(())
    }

    async fn arrive(&self, frames: Vec<Frame>, arrived: Ending, found: &mut Found) -> Result<(), Fault> {
        let full = match self.purpose {
            Purpose::Find { .. } => return Ok(()),
            Purpose::Stop if self.has_stopped(&frames) => return Ok(()),
            // Nothing starts in the place of a stopped branch.
            Purpose::Stop => fan_in::arrive_alone(self.runtime, self.actor, &frames, arrived).await?,
            Purpose::Resume { .. } => {
                let ArrivalResult { due, next } =
                    fan_in::arrive(self.runtime, self.actor, &frames, arrived).await?;
                let mark = Mark { is_over: false, is_unsent: true };
                found.positions.extend(next.map(|(at, continuation)| Position { at, continuation, mark }));
                due
            }
        };
        match full {
            Some(full) => self.fire(full, found).await,
            None => Ok(()),
        }
    }

    /// Decides an instance as cancelled. If it is already decided, continues from there.
    async fn cancel(&self, instance: Step, found: &mut Found) -> Result<(), Fault> {
        let is_tail = self.runtime.node(instance.node)?.tail;
        if is_tail && instance.frames.is_empty() {
            // This is the end of the run, which comes after everything else has been stopped.
            return Ok(());
        }
        let settled = if is_tail {
            // The arrival is the commit.
            let stamp = self.runtime.stamp(self.actor);
            Committed::Ended(Ending::of(Ended::Cancelled, instance.objects, stamp))
        } else {
            commit::commit_end(self.runtime, &instance, Ended::Cancelled).await?
        };
        self.go_on(instance, settled, found).await
    }

    async fn go_on(&self, instance: Step, settled: Committed, found: &mut Found) -> Result<(), Fault> {
        // If this makes a fan-in due, every walk that sees this decides it.
        if let Committed::Ended(arrived @ Ending { ended: Ended::Cancelled, .. }) = settled {
            return match self.purpose {
                Purpose::Stop if self.is_tail(&instance) => {
                    self.arrive(instance.frames, arrived, found).await
                }
                Purpose::Resume { .. } => {
                    self.note(|waits| (waits.is_busy, waits.is_fenced) = (true, true));
                    Ok(())
                }
                _ => Ok(()),
            };
        }
        let is_over = found.mark.is_over;
        match Follows::after(instance.frames, settled) {
            Follows::Next(frames, Successor { continuation, objects, stamp }) => {
                let since = self.committed_at(&stamp, found.since);
                let is_unsent = found.mark.is_unsent || stamp.event == self.actor.event;
                let (at, mark) = (At::new(frames, objects, since), Mark { is_over, is_unsent });
                found.positions.push(Position { at, continuation, mark });
                Ok(())
            }
            Follows::Arrival(..) | Follows::Failure(_) if is_over => Ok(()),
            Follows::Arrival(frames, arrived) => self.arrive(frames, arrived, found).await,
            Follows::Failure(Ending { ended, objects, .. }) => match self.purpose {
                Purpose::Resume { .. } => end::end_now(self.runtime, self.actor, ended, objects).await,
                Purpose::Stop | Purpose::Find { .. } => Ok(()),
            },
            Follows::Nothing => Ok(()),
        }
    }

    /// When something was committed that follows what was committed at `before`. The time may come from
    /// another table than the home's. A time in the future would keep the call from being sent again.
    fn committed_at(&self, stamp: &Stamp, before: Timestamp) -> Timestamp {
        let at = self.actor.term.started_at.saturating_add(stamp.at_ms);
        match self.purpose {
            Purpose::Resume { look: Some(_) } | Purpose::Find { .. } if self.is_in_future(at) => before,
            _ => at,
        }
    }

    /// Whether a time is further in the future than the tables' clocks may differ.
    fn is_in_future(&self, at: Timestamp) -> bool {
        at > self.runtime.home_rows().now().saturating_add(APART_MS)
    }

    /// Whether the outcome of an instance ends its branch.
    fn is_tail(&self, instance: &Step) -> bool {
        let node: Option<&NodeDef> = self.runtime.definition.node(instance.node);
        !instance.frames.is_empty() && node.is_some_and(|node| node.tail)
    }
}
