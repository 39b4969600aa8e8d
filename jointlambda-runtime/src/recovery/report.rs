//! The visitor that reports on a run: it reads every instance from the rows alone.
//!
//! A report costs one read for each step, and covers at most 10,000 steps. It needs no values, because a row whose continuation
//! is stored elsewhere keeps a summary of it (`wire/summary.rs`).
//!
//! A report cannot list the branches of a very large fan-out if they begin in many different ways. `purge` then leaves the
//! children of those branches, which have to be purged afterwards.

mod details;
pub(crate) mod stalls;
mod step;

use std::{
    collections::HashMap,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;

pub use self::{
    details::{FailedAttempt, Kept, OpenSignals, StepValues, ValuesOf},
    step::{InstanceReport, InstanceState, Stall, UnseenCloud, WaitsFor},
};
use crate::{
    definition::{CloudIndex, NodeDef, WaitKind},
    error::{Fault, StoreError},
    protocol::{
        cursor::{At, FanOut, Position, Visit, Visitor},
        extensions::{pure_fan_in, race},
        fan_in,
        outcome::{self, Committed, Successor, Summarised},
    },
    recovery::{
        traversal::{Budget, Traversal},
        walk::Walker,
    },
    runtime::{Runtime, actor::Actor},
    store::{
        payload::Values,
        runs::Run,
        step::{DueFanIn, Step},
    },
    time::Timestamp,
    waits::Gate,
    wire::{
        at_most::{self, Started},
        envelope::{Call, CloudSet, Continuation, Ended, Ending, EventId, Stamp, path},
        record::RunRecord,
        stamp::Inside,
        wait::{WaitFor, Waiting},
    },
};

/// The instances of a run, for a report.
pub(crate) struct FoundInstances {
    pub(crate) instances: Vec<InstanceReport>,
    /// Whether there may be more instances.
    pub(crate) is_cut: bool,
    pub(crate) unseen: Vec<UnseenCloud>,
}

/// Reports up to `most` instances of a run, in the order of the workflow. Only `details` reads stored values.
pub(crate) fn instances<'a>(
    runtime: &'a Runtime,
    run: &'a Run,
    most: usize,
    details: Option<&'a ValuesOf>,
) -> BoxFuture<'a, Result<FoundInstances, Fault>> {
    Box::pin(async move {
        let explained = details.map(|_| Default::default());
        let report = Report { explained, ..Report::new(runtime, &run.actor, most, details) };
        let root = report.root(&run.record).await?;
        let mut found = from(report, root, 0, run.state.ended().and_then(Ended::value).is_some()).await?;

        if details.is_some() && run.is_open() {
            stalls::explain(runtime, &run.actor.of, &mut found.instances).await;
        }
        Ok(found)
    })
}

/// Reports the instances of an open run from its newest commit outside of branches.
pub(crate) async fn newest_instances(runtime: &Runtime, run: &Run) -> Result<Vec<InstanceReport>, Fault> {
    let (newest, at_ms) = Walker::newest(runtime, run).await?;
    Ok(from(Report::new(runtime, &run.actor, MOST_READ, Some(&ValuesOf::Nothing)), newest, at_ms, false)
        .await?
        .instances)
}

fn from(
    report: Report<'_>,
    continuation: Continuation,
    at_ms: u64,
    returned: bool,
) -> BoxFuture<'_, Result<FoundInstances, Fault>> {
    Box::pin(async move {
        let Report { runtime, actor, most, .. } = report;
        let at = At::new(Vec::new(), CloudSet::NONE, actor.term.started_at.saturating_add(at_ms));
        let mark = Mark { order: vec![0], arrived: None, returned, is_late: false, led: None };
        let mut traversal = Traversal::from(Ok(Position { at, continuation, mark }));
        let limits = Budget { found: 2 * most, looked_at: MOST_READ, until: None, wide: &runtime.wide };
        let mut found = traversal.go_on(&report, &limits).await;
        let is_cut = !traversal.is_whole() || found.len() > most || report.is_cut.into_inner();
        traversal.done?;
        found.sort_unstable_by(|one, other| one.order.cmp(&other.order));
        let mut found = with_processes_of_branches(found);

        // Instances that are simply done make room for the others.
        let others = found.iter().filter(|instance| !instance.state.is_done()).count();
        let mut room = most.saturating_sub(others);
        found.retain(|instance| {
            let is_told = !instance.state.is_done() || room > 0;
            room -= usize::from(is_told && instance.state.is_done());
            is_told
        });
        found.truncate(most);

        let unseen = report.unseen.into_inner();
        Ok(FoundInstances { instances: found, is_cut, unseen })
    })
}

/// Finds the calls after a fan-in that the process of a branch has run. The visitor cannot, because it reads both at once.
fn with_processes_of_branches(found: Found) -> Vec<InstanceReport> {
    let mut leaders: HashMap<EventId, (usize, String)> = HashMap::new();

    let instances = found.into_iter().map(|Placed { mut instance, ran_in, .. }| {
        if let Some(RanIn { event, depth }) = ran_in {
            match leaders.get(&event) {
                Some((inside, leader)) if depth < *inside => instance.with = Some(leader.clone()),
                None if depth > 0 => _ = leaders.insert(event, (depth, instance.node.clone())),
                _ => {}
            }
        }
        instance
    });
    instances.collect()
}

/// How many parts of a run a report reads at most.
const MOST_READ: usize = 200_000;

/// The visitor.
struct Report<'a> {
    runtime: &'a Runtime,
    actor: &'a Actor,
    /// Whether instances were left out.
    is_cut: AtomicBool,
    /// How many instances were found that are simply done. Up to `most` of them are kept.
    done: AtomicUsize,
    most: usize,
    /// The clouds whose tables did not answer.
    unseen: Mutex<Vec<UnseenCloud>>,
    details: Option<&'a ValuesOf>,
    /// How many steps have got details: those that are not done, and those that are.
    detailed: [AtomicUsize; 2],
    /// Set if calls get their last errors: for how many open calls, and for how many others, rows were read for that.
    explained: Option<[AtomicUsize; 2]>,
    /// The functions in Python that were asked about.
    waiting_for_python: tokio::sync::Mutex<HashMap<&'static str, bool>>,
}

/// What the visitor knows about a position.
#[derive(Clone)]
struct Mark {
    /// The position in the workflow: the number of a step, the branch that begins there, the number of a step
    /// in that branch, and so on.
    order: Vec<u32>,
    /// The end of the branch around the position.
    arrived: Option<Ending>,
    /// Whether the branch, or the run, has returned.
    returned: bool,
    /// Whether nothing waits for the branch any more.
    is_late: bool,
    /// The event that decided the previous call, and the call for which that event was sent.
    led: Option<(EventId, &'static str)>,
}

type Found = Vec<Placed>;

/// An instance, with its position in the workflow.
struct Placed {
    order: Vec<u32>,
    instance: InstanceReport,
    /// Set for the first call of a committed step.
    ran_in: Option<RanIn>,
}

/// The event that has run a call, and how many fan-outs are around the call.
#[derive(Clone, Copy)]
struct RanIn {
    event: EventId,
    depth: usize,
}

impl Visitor for Report<'_> {
    type Mark = Mark;
    type Found = Found;
    type Fault = Fault;

    async fn call(&self, at: At, call: Call, visit: &mut Visit<Mark, Found>) -> Result<(), Fault> {
        let node = self.runtime.node(call.node)?;
        let instance = Step::new(self.actor, at.frames, call.node, call.turns.clone(), at.objects);
        let Some(found) = self.settled(&instance, node, &visit.mark).await? else {
            let reported = self.instance_report(node, &instance, at.since, InstanceState::Unseen);
            self.found(visit, visit.mark.order.clone(), reported, None);
            return Ok(());
        };
        let bytes = found.as_ref().map_or(0, |found| found.bytes);
        let (settled, line) = found.map(|found| (found.committed, found.line)).unzip();
        // The time limit of the call was over, and its fan-in ended in its place.
        let ended_without_it = |settled: &Committed| match settled {
            Committed::Ended(Ending { ended: Ended::Returned(_), stamp, .. }) => stamp.ran == 0,
            _ => false,
        };
        let is_timed_out = instance.frames.last().is_some_and(|frame| frame.fan_in.wait().is_some())
            && settled.as_ref().is_some_and(ended_without_it);
        let ran = settled.as_ref().and_then(Committed::stamp).filter(|stamp| stamp.ran > 0);
        let led = visit.mark.led.filter(|(event, _)| ran.is_some_and(|ran| ran.event == *event));
        visit.mark.led = ran.map(|ran| (ran.event, led.map_or(node.name, |(_, name)| name)));
        let with = led.map(|(_, name)| name.to_owned());
        let ran_in = ran.map(|ran| RanIn { event: ran.event, depth: instance.frames.len() });
        // After a fan-in without a row, the next call is made unless the workflow's code returned early.
        // After an early return, the call has no row, or the outcome in its place does not come from a
        // function.
        let is_made = match &settled {
            Some(Committed::Ended(Ending { ended: Ended::Returned(_) | Ended::Err(_), stamp, .. })) => {
                stamp.ran > 0
            }
            Some(_) => true,
            None => !visit.mark.returned,
        };
        if let (Some(line), Some(stamp)) = (&line, settled.as_ref().and_then(Committed::stamp))
            && !line.is_empty()
        {
            let mut reported = self.line_reports(node, &instance, at.since, stamp, line);
            if let Some(last) = reported.last_mut() {
                last.bytes = bytes;
            }
            self.detail_call(&mut reported, &instance, &call, settled.as_ref()).await?;
            for (at, one) in (0..).zip(reported) {
                let with = with.clone().filter(|_| at == 0);
                let order = [&visit.mark.order[..], &[at]].concat();
                self.found(visit, order, InstanceReport { with, ..one }, ran_in.filter(|_| at == 0));
            }
        } else if is_made || is_timed_out {
            let state = match &settled {
                _ if is_timed_out => InstanceState::Late,
                None if visit.mark.is_late => InstanceState::Late,
                settled => self.state(node, settled.as_ref()),
            };
            let mut reported = self.instance_report(node, &instance, at.since, state);
            self.detail_call(std::slice::from_mut(&mut reported), &instance, &call, settled.as_ref()).await?;
            self.found(visit, visit.mark.order.clone(), InstanceReport { with, bytes, ..reported }, ran_in);
        }
        self.go_on(instance, settled, visit);
        Ok(())
    }

    async fn fan_out(&self, at: At, fan_out: FanOut, visit: &mut Visit<Mark, Found>) -> Result<(), Fault> {
        let node = self.runtime.node(fan_out.frame.join)?;
        let instance = fan_out.fan_in(self.actor, &at);
        let settled = self.settled(&instance, node, &visit.mark).await?;
        let frame = fan_out.frame.clone();
        let arrived = fan_in::read_arrivals(self.runtime, &self.actor.of, &at.frames, &frame);
        let arrived = self.seen(self.runtime.definition.home_of(node), arrived).await?;
        let is_unseen = settled.is_none() || arrived.is_none();
        let mut settled = settled.flatten().map(|found| found.committed);
        let arrived = arrived.unwrap_or_else(|| vec![None; frame.of as usize]);
        let there = arrived.iter().flatten().count() as u32;
        // Nothing arrives at a wait for a time.
        let is_only_time = frame.wait_for() == Some(WaitFor::Time);
        let is_write = self.runtime.definition.wait_of(frame.join) == Some(WaitKind::Write);
        let waits = is_only_time || !race::is_due(&frame.fan_in, &arrived);
        let until = frame.fan_in.wait().and_then(|wait| wait.until);
        if settled.is_none() && there == frame.of {
            let at_ms = at.since.saturating_sub(self.actor.term.started_at);
            let now = || Stamp { at_ms, ..self.runtime.stamp(self.actor) };
            let arrived = arrived.iter().flatten().cloned().collect();
            settled = pure_fan_in::derive_summary(
                self.runtime,
                &DueFanIn::new(instance.clone(), frame.clone(), arrived, now),
            )?;
        }
        let state = match &settled {
            None if is_unseen => InstanceState::Unseen,
            None if visit.mark.is_late => InstanceState::Late,
            None if waits && !is_write => InstanceState::Waiting { arrived: there, of: frame.of, until },
            settled => self.state(node, settled.as_ref()),
        };
        let after_branches = [&visit.mark.order[..], &[u32::MAX]].concat();
        let bytes = arrived.iter().flatten().map(Ending::bytes).sum();
        let mut reported = self.instance_report(node, &instance, at.since, state);
        if frame.wait_for().is_some_and(WaitFor::has_source) {
            let waiting = &Waiting::of(self.runtime, self.actor, &at, &frame);
            let gate = Gate { runtime: self.runtime, actor: self.actor, waiting };
            reported.child = Box::pin(gate.key_in_report(&arrived)).await?;
        }
        reported.waits_for = frame.wait_for().filter(|_| !is_write).map(WaitsFor::of);
        reported.is_write = is_write;
        reported.is_fan_in = frame.wait_for().is_none();
        reported.chooses_key = frame.wait_for().is_some_and(|wait| {
            wait == WaitFor::Detached || wait.child().is_some_and(|child| child.has_chosen_key)
        });
        reported.workflow = self.runtime.code.links.child_at(frame.join).ok().map(|site| site.name);
        reported.child_has_failed =
            reported.child.is_some() && arrived.iter().flatten().any(|end| end.stamp.is_err);
        self.detail_wait(&mut reported, (&at.frames, &frame), &arrived).await?;
        self.found(
            visit,
            after_branches,
            InstanceReport { bytes, chunk: frame.fan_in.chunk(), ..reported },
            None,
        );
        visit.mark.led = None;
        // The position that was added last is visited next: the branches come first, in their order.
        self.go_on(instance, settled, visit);
        let Mark { order, is_late, .. } = &visit.mark;
        let started = at_most::started(
            &fan_out.branches,
            frame.fan_in.limit(),
            frame.fan_in.numbered_together(),
            &arrived,
        );
        let branches = (0..).zip(fan_out.branches(&at)).zip(arrived).zip(started).filter_map(
            |(((index, (mut at, continuation)), arrived), started)| {
                match started {
                    Started::After(stamp) => at.since = self.at(&stamp),
                    // A branch that waits for its turn has nothing to report.
                    Started::NotYet if arrived.is_none() => return None,
                    Started::AtOnce | Started::NotYet => {}
                }
                let ended = arrived.as_ref().map(|arrived| &arrived.ended);
                let mark = Mark {
                    order: [&order[..], &[index, 0]].concat(),
                    returned: matches!(ended, Some(Ended::Returned(_) | Ended::Err(_))),
                    is_late: *is_late || !waits && arrived.is_none(),
                    arrived,
                    led: None,
                };
                Some(Position { at, continuation, mark })
            },
        );
        let branches: Vec<_> = branches.collect();
        visit.positions.extend(branches.into_iter().rev());
        Ok(())
    }

    async fn end(&self, _: At, _: Ended, _: &mut Visit<Mark, Found>) -> Result<(), Fault> {
        Ok(())
    }
}

impl<'a> Report<'a> {
    fn new(runtime: &'a Runtime, actor: &'a Actor, most: usize, details: Option<&'a ValuesOf>) -> Self {
        let (is_cut, done, unseen, detailed, waiting_for_python) = Default::default();
        Report {
            runtime,
            actor,
            is_cut,
            done,
            most,
            unseen,
            details,
            detailed,
            explained: None,
            waiting_for_python,
        }
    }

    async fn root(&self, record: &RunRecord) -> Result<Continuation, Fault> {
        let whole = Values::of(self.runtime).first_of(self.actor, record);
        let Some(summary) = &record.summary else { return whole.await };
        if self.reads_values()
            && let Ok(whole) = whole.await
        {
            return Ok(whole);
        }
        let (continuation, is_whole) = summary.unfold(self.runtime.definition)?;
        self.is_cut.fetch_or(!is_whole, Relaxed);
        Ok(continuation)
    }

    /// Reads from the table of a cloud. `None` if the table does not answer. Then it is not asked again,
    /// because each request would wait as long. Without the home table of the run, there is no report.
    async fn seen<T>(
        &self,
        cloud: CloudIndex,
        read: impl Future<Output = Result<T, Fault>>,
    ) -> Result<Option<T>, Fault> {
        let name = self.name_of(cloud);
        let unseen = || self.unseen.lock();
        if unseen().iter().any(|unseen| unseen.cloud == name) {
            return Ok(None);
        }
        match read.await {
            Err(Fault::Store(error))
                if cloud != self.runtime.definition.home
                    && (error.is_transient() || matches!(error, StoreError::Denied(_))) =>
            {
                let mut unseen = unseen();
                if unseen.iter().all(|unseen| unseen.cloud != name) {
                    unseen.push(UnseenCloud { cloud: name, why: error.to_string() });
                }
                Ok(None)
            }
            read => read.map(Some),
        }
    }

    /// The outcome of an instance, with its calls if there were several. `None` if its table does not answer.
    async fn settled(
        &self,
        instance: &Step,
        node: &NodeDef,
        mark: &Mark,
    ) -> Result<Option<Option<Summarised>>, Fault> {
        let summarised = match mark.arrived.as_ref().filter(|_| node.tail) {
            // The slot of the join row is the home of the branch's last node, and has already been read.
            Some(arrived) => Some(Summarised::of(arrived.clone())),
            None => {
                let cloud = instance.home(self.runtime.definition)?.cloud;
                match self
                    .seen(cloud, outcome::read_summary(self.runtime, instance, self.reads_values()))
                    .await?
                {
                    Some(summarised) => summarised,
                    None => return Ok(None),
                }
            }
        };
        if let Some(summarised) = &summarised {
            self.is_cut.fetch_or(!summarised.is_whole, Relaxed);
        }
        Ok(Some(summarised))
    }

    /// Adds an instance, unless there are already enough done ones.
    fn found(
        &self,
        visit: &mut Visit<Mark, Found>,
        order: Vec<u32>,
        instance: InstanceReport,
        ran_in: Option<RanIn>,
    ) {
        if instance.state.is_done() && self.done.fetch_add(1, Relaxed) >= self.most {
            self.is_cut.store(true, Relaxed);
        } else {
            visit.found.push(Placed { order, instance, ran_in });
        }
    }

    /// Continues with the next step of the same branch.
    fn go_on(&self, instance: Step, settled: Option<Committed>, visit: &mut Visit<Mark, Found>) {
        let Some(Committed::Next(Successor { continuation, stamp, .. })) = settled else { return };
        let at = At::new(instance.frames, CloudSet::NONE, self.at(&stamp));
        let mut mark = visit.mark.clone();
        if let Some(step) = mark.order.last_mut() {
            *step += 1;
        }
        visit.positions.push(Position { at, continuation, mark });
    }

    fn instance_report(
        &self,
        node: &NodeDef,
        instance: &Step,
        since: Timestamp,
        state: InstanceState,
    ) -> InstanceReport {
        let path = path(&instance.frames, &instance.iterations);
        let place = match &state {
            InstanceState::Committed { on, .. } | InstanceState::Failed { on, .. } => {
                self.runtime.place_of(on)
            }
            _ => None,
        };
        let node = node.name.to_owned();
        InstanceReport {
            node,
            path,
            since,
            state,
            part_of: None,
            with: None,
            bytes: 0,
            chunk: None,
            child: None,
            workflow: None,
            child_has_failed: false,
            waits_for: None,
            is_write: false,
            definition: None,
            is_removed: false,
            is_fan_in: false,
            chooses_key: false,
            link: 0,
            label: self.runtime.label_of(instance.node).map(str::to_owned),
            place: place.map(str::to_owned),
            retry_at: None,
            last_error: None,
            limit: None,
            limit_wait: None,
            gathers_until: None,
            waits_for_python: false,
            stalls: Vec::new(),
            signals: None,
            values: None,
        }
    }

    /// Reports each call of a line that began at `first`. The line was dispatched at `since`, and the copy
    /// with this stamp ran it.
    fn line_reports(
        &self,
        first: &NodeDef,
        instance: &Step,
        mut since: Timestamp,
        stamp: &Stamp,
        line: &[Inside],
    ) -> Vec<InstanceReport> {
        let began = self.at(stamp).saturating_sub(stamp.took_ms);
        let mut before_ms = 0;
        let tell = |(position, inside): (usize, &Inside)| {
            let node = self.runtime.definition.node(inside.node)?;
            let (at, on) = (began.saturating_add(inside.by_ms), self.name_of(stamp.on));
            let Inside { ran, is_err, .. } = *inside;
            let took_ms = inside.by_ms.saturating_sub(std::mem::replace(&mut before_ms, inside.by_ms));
            let state = InstanceState::Committed { at, on, took_ms, attempt: stamp.attempt, ran, is_err };
            let path = path(&instance.frames, &inside.turns);
            let part_of = (position > 0).then(|| first.name.to_owned());
            let since = std::mem::replace(&mut since, at);
            Some(InstanceReport { path, part_of, ..self.instance_report(node, instance, since, state) })
        };
        line.iter().enumerate().filter_map(tell).collect()
    }

    fn name_of(&self, cloud: CloudIndex) -> String {
        let cloud = self.runtime.definition.clouds.get(usize::from(cloud));
        cloud.map_or("an unknown cloud", |cloud| cloud.name).to_owned()
    }

    fn at(&self, stamp: &Stamp) -> Timestamp {
        self.actor.term.started_at.saturating_add(stamp.at_ms)
    }

    fn state(&self, node: &NodeDef, settled: Option<&Committed>) -> InstanceState {
        let on = |stamp: &Stamp| self.name_of(stamp.on);
        let committed = |stamp: &Stamp| InstanceState::Committed {
            at: self.at(stamp),
            on: on(stamp),
            took_ms: stamp.took_ms,
            attempt: stamp.attempt,
            ran: stamp.ran,
            is_err: stamp.is_err,
        };
        match settled {
            None | Some(Committed::Gone) => InstanceState::Running,
            Some(Committed::Next(Successor { stamp, .. })) => committed(stamp),
            Some(Committed::Ended(Ending { ended, stamp, .. })) => match ended {
                Ended::Returned(_) | Ended::Err(_) => committed(stamp),
                // The run ended at this slot because another instance had failed.
                Ended::Failed(failure) if failure.at != node.name => InstanceState::Running,
                Ended::Failed(failure) => {
                    InstanceState::Failed { at: self.at(stamp), on: on(stamp), failure: failure.clone() }
                }
                Ended::Cancelled => InstanceState::Cancelled { at: self.at(stamp) },
            },
        }
    }
}
