//! Carries out a committed continuation: invokes successors, and arrives at fan-ins.
//!
//! Everything here is idempotent: any number of executions may dispatch the same continuation.

use std::{collections::HashSet, mem, pin::pin};

use bytes::Bytes;
use futures_util::{
    StreamExt, TryStreamExt,
    future::{self, BoxFuture},
    stream,
};

pub(crate) use super::extensions::{chunks::send::end_together, waits::take_over};
use super::{
    commit,
    cursor::{At, FanOut, Follows, Position, Visit, Visitor},
    end,
    extensions::{fusion::follow, late},
    failover::{Outgoing, SendMode, Sender},
    fan_in::{self, ArrivalResult},
    outcome::{Committed, Successor},
};
use crate::{
    backoff::CONCURRENCY,
    codec,
    definition::FunctionDef,
    error::Fault,
    runtime::{Runtime, actor::Actor},
    store::{
        payload::Values,
        step::{DueFanIn, Step},
    },
    wire::{
        at_most, continuation,
        envelope::{
            Call, CloudSet, Continuation, Ended, Ending, Envelope, Failure, FanIn, Frame, MAX_DEPTH, Relay,
            Stamp, StoredIn, Task, Value,
        },
    },
};

/// A fan-out that starts more calls than this at once is started through relays.
const MAX_DIRECT: usize = 256;
/// How many relays one function starts.
const RELAYS: usize = 64;
/// Up to this many branches that are large fan-outs themselves are started by the same function.
const MAX_WIDE_BRANCHES: usize = 4;

/// A fault, and where it happened.
#[derive(Debug)]
pub(crate) struct FaultAt {
    pub(crate) fault: Fault,
    /// The fan-outs around the place of the fault.
    pub(crate) frames: Vec<Frame>,
}

impl FaultAt {
    pub(crate) fn in_frames(frames: &[Frame]) -> impl FnOnce(Fault) -> Self {
        move |fault| FaultAt { fault, frames: frames.to_vec() }
    }
}

impl From<FaultAt> for Fault {
    fn from(stuck: FaultAt) -> Self {
        stuck.fault
    }
}

/// Dispatches the committed outcome of a step, and every fan-in that this completes.
pub(crate) fn go_on(
    runtime: &Runtime,
    step: Step,
    committed: Committed,
) -> BoxFuture<'_, Result<(), FaultAt>> {
    Box::pin(async move { Dispatch::new(runtime, &step.actor).run(step.frames, committed).await })
}

/// Continues from a due fan-in, for a sweep or a client. Neither has an event that would be delivered again.
/// So if the code that follows is broken for good, this fails the innermost branch around it that may fail,
/// or the run.
pub(crate) fn fire(runtime: &Runtime, full: DueFanIn) -> BoxFuture<'_, Result<(), Fault>> {
    Box::pin(async move {
        let (join, node) = (full.join.clone(), runtime.node(full.join.node)?);
        let tasks = Tasks { full: vec![full], ..Tasks::default() };
        let done = Dispatch::new(runtime, &join.actor).finish(tasks).await;
        or_fail(runtime, &join, done, |fault| join.failure(node, fault.to_string(), 1)).await
    })
}

/// Continues with a step whose event is no longer delivered, or with what that event has committed since.
pub(crate) fn continue_abandoned(
    runtime: &Runtime,
    step: Step,
    committed: Committed,
    attempts: u32,
) -> BoxFuture<'_, Result<(), Fault>> {
    Box::pin(async move {
        let Some(committed) = commit::adopt(runtime, &step, committed).await?.into_outcome() else {
            return Ok(());
        };
        let Some((step, committed)) = follow(runtime, step, committed).await? else { return Ok(()) };
        go_on_or_fail(runtime, step, committed, attempts).await
    })
}

/// Like [`go_on`], without another delivery. If the code that follows is broken for good, this fails the innermost
/// branch around it that may fail, or the run. If a store or cloud is down, the run waits.
pub(crate) fn go_on_or_fail(
    runtime: &Runtime,
    step: Step,
    committed: Committed,
    attempts: u32,
) -> BoxFuture<'_, Result<(), Fault>> {
    Box::pin(async move {
        let node = runtime.node(step.node)?;
        let done = go_on(runtime, step.clone(), committed).await;
        or_fail(runtime, &step, done, |fault| step.failure(node, fault.to_string(), attempts)).await
    })
}

/// If the code after a step is broken for good, fails the innermost branch that may fail, or the run if there is
/// none. If the code after that branch is broken too, this fails the next branch around it.
pub(crate) async fn or_fail(
    runtime: &Runtime,
    Step { actor, objects, .. }: &Step,
    done: Result<(), FaultAt>,
    failure_of: impl FnOnce(&Fault) -> Failure,
) -> Result<(), Fault> {
    let (ended, mut frames) = match done {
        Err(FaultAt { fault, frames }) if fault.is_of_the_code() => {
            (Ended::Failed(failure_of(&fault)), frames)
        }
        done => return Ok(done?),
    };
    for _ in 0..MAX_DEPTH {
        let failed = Committed::Ended(Ending::of(ended.clone(), *objects, runtime.stamp(actor)));
        match Box::pin(Dispatch::new(runtime, actor).run(frames, failed)).await {
            Err(stuck) if stuck.fault.is_of_the_code() => frames = stuck.frames,
            done => return Ok(done?),
        }
    }
    end::end_now(runtime, actor, ended, *objects).await
}

/// Starts a part of a wide fan-out.
pub(crate) fn relay<'a>(
    runtime: &'a Runtime,
    actor: &'a Actor,
    envelope: Envelope,
    relay: Relay,
) -> BoxFuture<'a, Result<(), Fault>> {
    Box::pin(async move {
        let Envelope { objects, frames, .. } = envelope;
        let bytes = Values::of(runtime).fetch(&actor.of, &relay.branches).await?;
        let branches: Vec<Continuation> = codec::unpack(&bytes, "a part of a fan-out")?;
        let room = (relay.frame.of - relay.frame.index) as usize;
        if branches.len() > room {
            return Err(Fault::Poison("refused an envelope: a part is larger than its fan-out".to_owned()));
        }
        for branch in &branches {
            let checked = branch.check(runtime.definition, frames.len() + 1, relay.frame.fan_in.counts_ok());
            checked.map_err(|why| Fault::Poison(format!("refused an envelope: {why}")))?;
        }
        let (dispatch, mut tasks) = (Dispatch::new(runtime, actor), Tasks::default());
        let (at, fan_out) = (At::new(frames, objects, relay.since), FanOut { frame: relay.frame, branches });
        tasks.positions = dispatch.start_branches(&at, fan_out, &mut tasks).await?;
        dispatch.send_all(mem::take(&mut tasks.outgoing)).await?;
        Ok(dispatch.finish(tasks).await?)
    })
}

/// The visitor that starts what a continuation says.
#[derive(Clone, Copy)]
pub(crate) struct Dispatch<'a> {
    pub(crate) runtime: &'a Runtime,
    pub(crate) sender: Sender<'a>,
    pub(crate) actor: &'a Actor,
}

/// The tasks that follow from a continuation.
#[derive(Default)]
pub(crate) struct Tasks {
    /// The parts of the continuation that are not yet processed.
    pub(crate) positions: Vec<Position>,
    pub(crate) outgoing: Vec<Outgoing>,
    /// Branches that end, with their ends.
    pub(crate) arrivals: Vec<(Vec<Frame>, Ending)>,
    /// Fan-ins that are due at once.
    pub(crate) full: Vec<DueFanIn>,
    /// Fan-ins that wait for a time or for answers, with their positions.
    pub(crate) waits: Vec<(At, FanOut)>,
    /// Waits that end so soon that this execution waits for them.
    pub(crate) short: Vec<(At, FanOut)>,
    /// Waits for children in arms of a `select!`, until it is known whether an arm above them is ready.
    pub(crate) of_arms: Vec<(At, FanOut)>,
}

impl Tasks {
    pub(crate) fn add(&mut self, ArrivalResult { due, next }: ArrivalResult) {
        self.full.extend(due);
        self.positions.extend(next.map(|(at, continuation)| Position { at, continuation, mark: () }));
    }

    /// Takes out the failures in a race if a value arrives too. After a move they stand for its losers, and must not decide it.
    pub(crate) fn take_failures_beside_values(&mut self) -> Vec<(Vec<Frame>, Ending)> {
        let is_failure = |(frames, end): &(Vec<Frame>, Ending)| {
            matches!(end.ended, Ended::Failed(_))
                && frames.last().is_some_and(|frame| frame.fan_in != FanIn::Select)
        };

        match self.arrivals.iter().all(is_failure) {
            true => Vec::new(),
            false => self.arrivals.extract_if(.., |arrival| is_failure(arrival)).collect(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        let Tasks { positions, outgoing, arrivals, full, waits, short, of_arms } = self;
        positions.is_empty()
            && outgoing.is_empty()
            && arrivals.is_empty()
            && full.is_empty()
            && waits.is_empty()
            && short.is_empty()
            && of_arms.is_empty()
    }
}

impl Visitor for Dispatch<'_> {
    type Mark = ();
    type Found = Tasks;
    type Fault = FaultAt;

    async fn call(&self, at: At, call: Call, visit: &mut Visit<(), Tasks>) -> Result<(), FaultAt> {
        let At { frames, objects, since, .. } = at;
        let (_, function) = self.runtime.callee(call.node).map_err(FaultAt::in_frames(&frames))?;
        let mode = function.batch.map_or(SendMode::Alone, |_| SendMode::Gather { since, again: false });
        let envelope = self.sender.envelope(self.actor, frames, objects, Task::Call(call));
        visit.found.outgoing.push(Outgoing { function, envelope, mode });
        Ok(())
    }

    async fn fan_out(
        &self,
        at: At,
        mut fan_out: FanOut,
        visit: &mut Visit<(), Tasks>,
    ) -> Result<(), FaultAt> {
        if fan_out.frame.fan_in.wait().is_some() {
            visit.found.waits.push((at, fan_out));
            return Ok(());
        }
        if fan_out.branches.is_empty() {
            let join = fan_out.fan_in(self.actor, &at);
            let at_ms = at.since.saturating_sub(self.actor.term.started_at);
            let now = || Stamp { at_ms, ..self.runtime.stamp(self.actor) };
            visit.found.full.push(DueFanIn::new(join, fan_out.frame, Vec::new(), now));
            return Ok(());
        }
        if let Some(limit) = fan_out.frame.fan_in.limit() {
            // The other branches start one by one, each when another one has arrived. Only branches that end
            // at once do not wait.
            let first = at_most::first(&fan_out.branches, limit.at_once);
            let branches = fan_out.branches.split_off(first);
            let mut frame = Frame { index: first as u32, ..fan_out.frame.clone() };
            frame.fan_in.unlimit();
            let later = positions(FanOut { frame, branches }, &at);
            visit.positions.extend(later.filter(|position| !position.continuation.takes_a_turn()));
        }
        let here = self.start_branches(&at, fan_out, &mut visit.found).await;
        visit.positions.extend(here.map_err(FaultAt::in_frames(&at.frames))?);
        Ok(())
    }

    async fn end(&self, at: At, ended: Ended, visit: &mut Visit<(), Tasks>) -> Result<(), FaultAt> {
        let arrived = Ending::of(ended, at.objects, self.runtime.stamp(self.actor));
        visit.found.arrivals.push((at.frames, arrived));
        Ok(())
    }
}

impl<'a> Dispatch<'a> {
    pub(crate) fn new(runtime: &'a Runtime, actor: &'a Actor) -> Self {
        Dispatch { runtime, sender: Sender::new(runtime), actor }
    }

    /// Makes every arrival. Collects the fan-ins that are now full, and the branches that start in the place
    /// of others. Returns the first fault.
    pub(crate) async fn arrive_all(
        self,
        arrivals: Vec<(Vec<Frame>, Ending)>,
    ) -> (Tasks, Result<(), FaultAt>) {
        let (mut tasks, mut done) = (Tasks::default(), Ok(()));
        let mut answers =
            pin!(stream::iter(arrivals).map(|end| self.arrive(end)).buffer_unordered(CONCURRENCY));
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(result) => tasks.add(result),
                Err(stuck) => done = done.and(Err(stuck)),
            }
        }
        (tasks, done)
    }

    pub(crate) async fn arrive(
        self,
        (frames, arrived): (Vec<Frame>, Ending),
    ) -> Result<ArrivalResult, FaultAt> {
        // If a branch cannot arrive, it cannot fail either.
        let around = &frames[..frames.len().saturating_sub(1)];
        fan_in::arrive(self.runtime, self.actor, &frames, arrived).await.map_err(FaultAt::in_frames(around))
    }

    /// Sends every message, even if one of them fails: a message that is sent need not be sent again.
    pub(crate) async fn send_all(self, mut outgoing: Vec<Outgoing>) -> Result<(), FaultAt> {
        // If the run's table cannot be read, branches on other clouds continue.
        if !outgoing.is_empty()
            && late::has_missed_cancellation(self.runtime, self.actor).await.unwrap_or(false)
        {
            return Ok(());
        }
        let send = |one: Outgoing| async move {
            self.sender.send(&one).await.map_err(FaultAt::in_frames(&one.envelope.frames))
        };
        // The common case needs no stream.
        if outgoing.len() <= 1 {
            return match outgoing.pop() {
                Some(one) => send(one).await,
                None => Ok(()),
            };
        }
        stream::iter(outgoing)
            .map(send)
            .buffer_unordered(CONCURRENCY)
            .fold(Ok(()), async |all, one| all.and(one))
            .await
    }

    /// Continues from a committed outcome in these frames, until nothing is left to do.
    pub(crate) async fn run(self, frames: Vec<Frame>, committed: Committed) -> Result<(), FaultAt> {
        let mut tasks = Tasks::default();
        self.follow(frames, committed, &mut tasks).await?;
        // Most outcomes lead to one call or one arrival, which need none of the large futures of `finish`.
        if let Some(call) = tasks.positions.pop_if(|next| matches!(next.continuation, Continuation::Call(_)))
        {
            return self.send_all(self.split(call, tasks).await?.outgoing).await;
        }
        if let Some(end) = tasks.arrivals.pop() {
            tasks.add(self.arrive(end).await?);
        }
        if tasks.is_empty() { Ok(()) } else { self.finish(tasks).await }
    }

    /// Sends messages, makes arrivals and fires fan-ins, until nothing is left to do.
    pub(crate) fn finish(self, mut tasks: Tasks) -> BoxFuture<'a, Result<(), FaultAt>> {
        Box::pin(async move {
            // A fault in one part does not stop the others. The first fault is returned at the end.
            let mut done = Ok(());
            // If an event comes again, each branch that it ended before finds the fan-in due. It continues from there once, or a
            // chain of such fan-outs would double the work at each of them.
            let (mut continued, mut rounds) = (HashSet::new(), 0);
            while !tasks.is_empty() {
                // The row of a wait must exist before a call is sent that fills it.
                while !tasks.positions.is_empty() || !tasks.waits.is_empty() {
                    for position in mem::take(&mut tasks.positions) {
                        tasks = self.split(position, tasks).await?;
                    }
                    done = done.and(self.open_waits(&mut tasks).await);
                }
                let mut held = tasks.hold_back();
                held.arrivals.append(&mut tasks.take_failures_beside_values());
                let (outgoing, arrivals) = (mem::take(&mut tasks.outgoing), mem::take(&mut tasks.arrivals));
                let (sent, (led_to, arrived)) =
                    future::join(self.send_all(outgoing), self.arrive_all(arrivals)).await;
                done = done.and(sent).and(arrived);
                tasks.positions.extend(led_to.positions);
                tasks.full.extend(led_to.full);
                if tasks.full.is_empty()
                    && tasks.positions.is_empty()
                    && held.is_empty()
                    && tasks.of_arms.is_empty()
                {
                    // Everything else has been started.
                    self.wait_in_place(&mut tasks).await;
                }
                let fire = |full: DueFanIn| async move {
                    let around = full.join.frames.clone();
                    fan_in::commit_due(self.runtime, full)
                        .await
                        .map_err(|fault| FaultAt { fault, frames: around })
                };
                let mut full = mem::take(&mut tasks.full);
                tasks.release(held);
                full.retain(|full| continued.insert(full.join.row()));
                if full.is_empty() {
                    continue;
                }
                rounds += 1;
                let mut fired = pin!(stream::iter(full).map(fire).buffer_unordered(CONCURRENCY));
                while let Some(fired) = fired.next().await {
                    let followed = match fired {
                        Ok(Some((join, committed))) if self.hands_on(rounds, &join, &committed).await => {
                            Ok(())
                        }
                        Ok(Some((join, committed))) => self.follow(join.frames, committed, &mut tasks).await,
                        Ok(None) => Ok(()),
                        Err(stuck) => Err(stuck),
                    };
                    done = done.and(followed);
                }
            }
            done
        })
    }

    /// Collects the tasks that follow from an outcome. A failure that ends the run ends it at once.
    pub(crate) async fn follow(
        self,
        frames: Vec<Frame>,
        committed: Committed,
        tasks: &mut Tasks,
    ) -> Result<(), FaultAt> {
        match Follows::after(frames, committed) {
            Follows::Next(frames, Successor { continuation, objects, stamp }) => {
                let since = self.actor.term.started_at.saturating_add(stamp.at_ms);
                tasks.positions.push(Position {
                    at: At::new(frames, objects, since),
                    continuation,
                    mark: (),
                });
            }
            Follows::Arrival(frames, arrived) => tasks.arrivals.push((frames, arrived)),
            Follows::Failure(Ending { ended, objects, .. }) => {
                let ended = Box::pin(end::end_now(self.runtime, self.actor, ended, objects)).await;
                return ended.map_err(FaultAt::in_frames(&[]));
            }
            // The client or sweep that cancels the run also ends it, after it has stopped everything else.
            Follows::Nothing => {}
        }
        Ok(())
    }

    /// Splits a continuation into messages, arrivals and fan-ins that are full at once.
    pub(crate) async fn split(self, position: Position, tasks: Tasks) -> Result<Tasks, FaultAt> {
        let Position { at: At { frames, since, .. }, continuation, .. } = &position;
        let is_counted = frames.last().is_some_and(|frame| frame.fan_in.counts_ok());
        let checked = continuation.check(self.runtime.definition, frames.len(), is_counted);
        let refused = checked.map_err(|why| Fault::Poison(format!("refused a row: {why}")));
        refused.map_err(FaultAt::in_frames(frames))?;
        let mut visit = Visit { found: tasks, ..Visit::new((), *since) };
        visit.positions.push(position);
        while let Some(Position { at, continuation, .. }) = visit.positions.pop() {
            self.visit(at, continuation, &mut visit).await?;
        }
        Ok(visit.found)
    }

    /// Starts the branches from `frame.index` on. A few branches are started one by one, and many through
    /// relays, so that the total time grows with the logarithm of their number. Returns the branches that
    /// continue here.
    pub(crate) async fn start_branches(
        self,
        around: &At,
        fan_out: FanOut,
        tasks: &mut Tasks,
    ) -> Result<Vec<Position>, Fault> {
        let FanOut { frame, branches } = &fan_out;
        // The size of a fan-out includes the calls of fan-outs directly inside it. If only a few branches are
        // large, they continue here, and their own branches are relayed.
        let sizes: Vec<usize> = continuation::sizes(branches, frame.index, frame.fan_in.chunk()).collect();
        let is_few = sizes.iter().filter(|&&size| size > MAX_DIRECT).count() <= MAX_WIDE_BRANCHES;
        let goes_on_here = |size: usize| is_few && size > MAX_DIRECT;
        let all = sizes.iter().filter(|&&size| !goes_on_here(size)).sum::<usize>();
        let first_call = branches.iter().find_map(Continuation::first_call);
        let relayed_by = match first_call {
            Some(call) => Some(self.runtime.callee(call.node)?.1),
            None => self.relay_of_waits(branches),
        };
        let is_wide = all > MAX_DIRECT && branches.len() > 1 && frame.fan_in.first().is_none();
        let (Some(function), true) = (relayed_by, is_wide) else {
            return Ok(self.in_chunks(fan_out, around, tasks));
        };
        let most = all.div_ceil(RELAYS).max(MAX_DIRECT / 4);
        let (mut here, mut parts) = (Vec::new(), Vec::with_capacity(RELAYS));
        let FanOut { frame, branches } = fan_out;
        let mut index = frame.index;
        let mut rest = branches.into_iter();
        let mut sizes = sizes.into_iter().peekable();
        while let Some(mut size) = sizes.next() {
            let (is_here, mut count) = (goes_on_here(size), 1);
            if !is_here {
                while let Some(more) = sizes.next_if(|&more| !goes_on_here(more) && size + more <= most) {
                    (size, count) = (size + more, count + 1);
                }
            }
            let part = FanOut {
                frame: Frame { index, ..frame.clone() },
                branches: rest.by_ref().take(count).collect(),
            };
            index += count as u32;
            if is_here {
                here.extend(positions(part, around));
            } else {
                parts.push((part.frame, codec::pack(&part.branches)));
            }
        }
        let relays = stream::iter(parts)
            .map(|(frame, part)| self.relay_of(frame, part, function, around))
            .buffered(CONCURRENCY)
            .try_collect::<Vec<_>>();
        let relays = relays.await?;
        tasks.outgoing.extend(relays);
        Ok(here)
    }

    /// The message to a relay. Its branches are stored if they do not fit into the message.
    pub(crate) async fn relay_of(
        self,
        frame: Frame,
        part: Bytes,
        function: &'static FunctionDef,
        around: &At,
    ) -> Result<Outgoing, Fault> {
        let At { frames, mut objects, since, .. } = around.clone();
        let mut branches = Value::Inline(part.clone());
        // The other half is for the frames.
        if branches.wire_len() > self.runtime.envelope_limit(function) / 2 {
            branches =
                Values::of(self.runtime).store(self.actor, part, function.on, StoredIn::Object).await?;
            objects |= CloudSet::of(function.on);
        }
        let task = Task::Relay(Relay { frame, branches, since });
        let envelope = self.sender.envelope(self.actor, frames, objects, task);
        Ok(Outgoing { function, envelope, mode: SendMode::Alone })
    }
}

/// The positions of the branches of a fan-out.
pub(crate) fn positions(fan_out: FanOut, around: &At) -> impl Iterator<Item = Position> {
    fan_out.branches(around).map(|(at, continuation)| Position { at, continuation, mark: () })
}
