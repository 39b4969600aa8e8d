//! The visitor for redrives: it collects what is left to do in an ended run, without what was committed.
//!
//! If the run has returned an `Err`, the redrive repeats the calls whose `Err` has ended the run, or has ended a branch whose
//! fan-in then ended the run. The values of such a run therefore stay until they expire.

mod survey;

use std::{
    collections::{BTreeSet, HashMap},
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use futures_util::{StreamExt, TryStreamExt, future::BoxFuture, stream};
use parking_lot::Mutex;

pub(crate) use self::survey::{Doubt, Reached, survey};
use crate::{
    backoff::CONCURRENCY,
    definition::NodeIndex,
    error::Fault,
    protocol::{
        cursor::{At, FanOut, Position, Visit, Visitor},
        extensions::{at_most_once, pure_fan_in, race},
        fan_in,
        outcome::{self, Committed, Successor},
    },
    recovery::{
        branches::{branch_of, is_open},
        expiry::Evidence,
        traversal::{Budget, Traversal},
    },
    runtime::{Runtime, actor::Actor},
    store::{
        payload::Values,
        runs::Run,
        step::{DueFanIn, Step, call_id},
    },
    wire::{
        continuation::{BEGUN_AT, CALL_ID},
        envelope::{Call, CloudSet, Continuation, Ended, Ending, Frame, Stamp, Value, path},
    },
};

/// Branches, each as its indexes from the outermost fan-out.
pub(crate) type Branches = BTreeSet<Vec<u32>>;

/// The steps whose outcomes no longer count, by their nodes and paths. A fan-in has the branches that lead to such steps.
pub(crate) type Discarded = HashMap<(NodeIndex, Vec<u32>), BTreeSet<u32>>;

/// What is left to do in a run that has ended and been stopped.
pub(crate) struct Remainder {
    pub(crate) left: Continuation,
    /// The branches that have failed, or may have caused the run's `Err`, and had ended before it began.
    pub(crate) inherited: Branches,
    /// The branches that have failed in a race that is still open.
    pub(crate) failed: Branches,
    /// The branches with a call or a wait that has no outcome, and so may still commit.
    pub(crate) unsettled: Branches,
    /// Whether a step that is left may have had an outcome whose row has expired.
    pub(crate) may_lack_rows: bool,
}

/// Collects what is left, with its values in place, for the new run. If the run `gave_err`, this includes the calls
/// that returned the `Err`.
pub(crate) fn left_of<'a>(
    runtime: &'a Runtime,
    run: &'a Run,
    gave_err: bool,
) -> BoxFuture<'a, Result<Remainder, Fault>> {
    Box::pin(async move {
        let mut remainder = without_values(runtime, run, gave_err, &Branches::new()).await?;
        load_values(runtime, &run.actor, &mut remainder.left).await?;
        Ok(remainder)
    })
}

/// Collects what is left, and the calls that ended one of the branches `again` with an `Err`.
pub(crate) fn without_values<'a>(
    runtime: &'a Runtime,
    run: &'a Run,
    gave_err: bool,
    again: &'a Branches,
) -> BoxFuture<'a, Result<Remainder, Fault>> {
    Box::pin(TakeOver { again, ..TakeOver::new(runtime, run) }.collect(gave_err))
}

/// Collects what would be left if some steps had no outcome yet.
pub(crate) fn without_outcomes<'a>(
    runtime: &'a Runtime,
    run: &'a Run,
    discarded: Discarded,
) -> BoxFuture<'a, Result<Remainder, Fault>> {
    Box::pin(TakeOver { discarded, ..TakeOver::new(runtime, run) }.collect(false))
}

/// Visits all of a run.
async fn visit_all<V, T>(runtime: &Runtime, run: &Run, visitor: &V, mark: V::Mark) -> Result<Vec<T>, Fault>
where
    V: Visitor<Found = Vec<T>, Fault = Fault>,
    T: Send,
{
    let continuation = Values::of(runtime).first_of(&run.actor, &run.record).await?;
    let at = At::new(Vec::new(), CloudSet::NONE, run.actor.term.started_at);
    let mut traversal = Traversal::from(Ok(Position { at, continuation, mark }));

    let limits = Budget { found: usize::MAX, looked_at: usize::MAX, until: None, wide: &runtime.wide };
    let found = traversal.go_on(visitor, &limits).await;
    traversal.done.map(|()| found)
}

/// The visitor.
struct TakeOver<'a> {
    runtime: &'a Runtime,
    actor: &'a Actor,
    again: &'a Branches,
    discarded: Discarded,
    evidence: Evidence<'a>,
    may_lack_rows: AtomicBool,
    failed: Mutex<Branches>,
    unsettled: Mutex<Branches>,
}

/// What the visitor knows about a position.
#[derive(Clone)]
struct Mark {
    /// The branch around the position: the indexes of branches, outermost first.
    branch: Vec<u32>,
    /// The end of that branch.
    arrived: Option<Ending>,
    /// Whether the run ended with an `Err` that may come from this branch.
    gave_err: bool,
    /// Whether the position is in the continuation that the run began with.
    is_first: bool,
}

/// What is left of a branch, or of the run.
enum Left {
    All(Continuation),
    /// The end of a branch in [`Remainder::inherited`].
    Inherited(Continuation),
    /// A fan-out, with the values of branches that have returned. The other branches are collected
    /// separately.
    FanOut(Frame, Vec<Option<Continuation>>, Option<Won>),
}

/// A race that has ended its branch or its run. Unless a winner has something to repeat, running it again would only revive its losers.
struct Won {
    winners: Vec<u32>,
    end: Continuation,
}

type Found = Vec<(Vec<u32>, Left)>;

impl Visitor for TakeOver<'_> {
    type Mark = Mark;
    type Found = Found;
    type Fault = Fault;

    async fn call(&self, at: At, mut call: Call, visit: &mut Visit<Mark, Found>) -> Result<(), Fault> {
        let instance = Step::new(self.actor, at.frames, call.node, call.turns.clone(), at.objects);
        let settled = self.settled(&instance, &visit.mark).await?;
        self.doubt_if(self.evidence.is_missing_for_call(&instance, settled.as_ref(), at.since));
        if settled.is_none() {
            note(&self.unsettled, &visit.mark.branch);
        }

        // A call without a result names the row of its beginning, by which a plan tells whether the call may be made again.
        match at_most_once::row_unless_returned(self.runtime, &instance, &call, settled.as_ref())? {
            Some(row) => call.carry(BEGUN_AT, &row),
            None => call.vars.retain(|(index, _)| *index != BEGUN_AT),
        }

        // The call returned the `Err` that ended the branch or run, so it is called again.
        let gave_it = |settled: &Committed| is_an_end(settled) && settled.stamp().is_some_and(|by| by.is_err);
        let settled = settled.filter(|settled| !(visit.mark.gave_err && gave_it(settled)));
        let settled = settled.filter(|_| self.discarded_at(&instance).is_none());
        let path = path(&instance.frames, &call.turns);
        call.carry(CALL_ID, &call_id(self.runtime.definition, self.actor, call.node, &path));
        self.go_on(instance, settled, Left::All(Continuation::Call(call)), visit);
        Ok(())
    }

    async fn fan_out(&self, at: At, fan_out: FanOut, visit: &mut Visit<Mark, Found>) -> Result<(), Fault> {
        let instance = fan_out.fan_in(self.actor, &at);
        let discarded = self.discarded_at(&instance);
        let mut settled = self.settled(&instance, &visit.mark).await?.filter(|_| discarded.is_none());
        let frame = fan_out.frame.clone().carried_over(at.since);
        let is_decided = |settled: &Committed| !(visit.mark.gave_err && is_an_end(settled));
        if matches!(&settled, Some(Committed::Next(_))) && settled.as_ref().is_some_and(is_decided) {
            self.go_on(instance, settled, Left::FanOut(frame, Vec::new(), None), visit);
            return Ok(());
        }
        let mut arrived = fan_in::read_arrivals(self.runtime, &self.actor.of, &at.frames, &frame).await?;
        discarded.into_iter().flatten().for_each(|branch| arrived[*branch as usize] = None);
        // The call after a fan-in without a commit may have begun, although a cancellation has filled the fan-in's row.
        if settled.as_ref().is_none_or(Committed::is_cancelled) {
            settled = self.uncommitted(&instance, &frame, &at, &arrived).await?.or(settled);
        }
        if settled.is_none() && frame.fan_in.wait().is_some() {
            note(&self.unsettled, &visit.mark.branch);
        }
        self.doubt_if(match frame.fan_in.wait() {
            Some(_) => self.evidence.is_missing_for_wait((&at, &frame), settled.as_ref(), &arrived).await?,
            None => {
                let last = arrived.iter().flatten().map(|arrived| arrived.stamp.at_ms).max();
                let due_at = last.map_or(at.since, |at_ms| self.actor.term.started_at.saturating_add(at_ms));
                race::is_due(&frame.fan_in, &arrived) && self.evidence.is_missing(settled.as_ref(), due_at)
            }
        });
        // The `Err` came from some of the branches, so all of them are visited.
        let gave_err = !settled.as_ref().is_none_or(is_decided);
        let won =
            settled.as_ref().filter(|_| gave_err).and_then(|settled| Won::of(&frame, &arrived, settled));
        let settled = settled.filter(|_| !gave_err);
        let mut returned = Vec::with_capacity(arrived.len());
        for ((index, arrived), (at, continuation)) in (0..).zip(arrived).zip(fan_out.branches(&at)) {
            let branch = [&visit.mark.branch[..], &[index]].concat();
            let gave_err = gave_err || self.again.contains(&branch);
            if frame.fan_in.is_race() && matches!(arrived, Some(Ending { ended: Ended::Failed(_), .. })) {
                note(&self.failed, &branch);
            }
            let value = arrived.as_ref().and_then(|arrived| ends_with(arrived.ended.clone()));
            let value = value.filter(|_| !gave_err);
            if value.is_none() {
                let mark = Mark { branch, arrived, gave_err, is_first: visit.mark.is_first };
                visit.positions.push(Position { at, continuation, mark });
            }
            returned.push(value);
        }
        self.go_on(instance, settled, Left::FanOut(frame, returned, won), visit);
        Ok(())
    }

    async fn end(&self, at: At, ended: Ended, visit: &mut Visit<Mark, Found>) -> Result<(), Fault> {
        let end = match ended {
            Ended::Failed(failure) => Continuation::Failed(failure),
            ended => ends_with(ended).expect("a continuation that does not fail ends with a value"),
        };
        let Mark { branch, arrived, gave_err, is_first } = &visit.mark;
        self.doubt_if(!branch.is_empty() && arrived.is_none() && self.evidence.is_missing(None, at.since));

        let may_be_cause = *gave_err || matches!(end, Continuation::Failed(_));
        let is_inherited = may_be_cause && *is_first && !branch.is_empty();
        visit.found.push((branch.clone(), if is_inherited { Left::Inherited(end) } else { Left::All(end) }));
        Ok(())
    }

    async fn answer(&self, _: At, visit: &mut Visit<Mark, Found>) -> Result<(), Fault> {
        // The answer is not requested again, whatever the workflow did with it. The same is true of an answer
        // that did not come in time. Only a child whose `Err` ended the run is waited for again.
        let answered = visit
            .mark
            .arrived
            .clone()
            .filter(|arrived| !(visit.mark.gave_err && arrived.stamp.is_err))
            .and_then(|arrived| ends_with(arrived.ended));
        let left = answered.unwrap_or(Continuation::Answer);
        visit.found.push((visit.mark.branch.clone(), Left::All(left)));
        Ok(())
    }
}

impl Won {
    fn of(frame: &Frame, arrived: &[Option<Ending>], settled: &Committed) -> Option<Self> {
        let end = match settled {
            _ if !frame.fan_in.is_race() || frame.fan_in.fails_fast() => return None,
            Committed::Next(next) => next.continuation.clone(),
            Committed::Ended(ending) => ends_with(ending.ended.clone())?,
            Committed::Gone => return None,
        };

        // A race in which all branches have failed has no winner.
        let counted = race::that_count(&frame.fan_in, arrived);
        let is_winner = |one: &Ending| matches!(one.ended, Ended::Returned(_)) && counted.contains(one);
        let winners = (0..).zip(arrived).filter(|(_, one)| one.as_ref().is_some_and(is_winner));
        let winners = Vec::from_iter(winners.map(|(index, _)| index));
        (!winners.is_empty()).then_some(Won { winners, end })
    }
}

impl<'a> TakeOver<'a> {
    fn new(runtime: &'a Runtime, run: &'a Run) -> Self {
        TakeOver {
            runtime,

            actor: &run.actor,
            again: const { &Branches::new() },
            discarded: Discarded::new(),
            evidence: Evidence { runtime, run },
            may_lack_rows: false.into(),
            failed: Mutex::default(),
            unsettled: Mutex::default(),
        }
    }

    async fn collect(self, gave_err: bool) -> Result<Remainder, Fault> {
        let mark = Mark { branch: Vec::new(), arrived: None, gave_err, is_first: true };
        let found = visit_all(self.runtime, self.evidence.run, &self, mark).await?;

        let inherited = found.iter().filter(|(_, left)| matches!(left, Left::Inherited(_)));
        let mut inherited: Branches = inherited.map(|(branch, _)| branch.clone()).collect();
        let mut left = whole(&[], &mut found.into_iter().collect())?;
        // A race that stays decided has no branches.
        inherited.retain(|branch| branch_of(&mut left, branch).is_some());

        let [failed, unsettled] = [self.failed, self.unsettled].map(|all| all.into_inner());
        Ok(Remainder { left, inherited, failed, unsettled, may_lack_rows: self.may_lack_rows.into_inner() })
    }

    fn discarded_at(&self, step: &Step) -> Option<&BTreeSet<u32>> {
        self.discarded.get(&(step.node, path(&step.frames, &step.iterations)))
    }

    /// The outcome of a fan-in that needs no commit, once all its branches have arrived.
    async fn uncommitted(
        &self,
        fan_in: &Step,
        frame: &Frame,
        at: &At,
        arrived: &[Option<Ending>],
    ) -> Result<Option<Committed>, Fault> {
        let Some(arrived) = arrived.iter().cloned().collect() else { return Ok(None) };
        let at_ms = at.since.saturating_sub(self.actor.term.started_at);
        let now = || Stamp { at_ms, ..self.runtime.stamp(self.actor) };

        match pure_fan_in::derive_outcome(
            self.runtime,
            &DueFanIn::new(fan_in.clone(), frame.clone(), arrived, now),
        )
        .await
        {
            // Its glue has failed the run, and runs again.
            Err(fault) if fault.is_of_the_code() && !fault.is_damage() => Ok(None),
            settled => settled,
        }
    }

    fn doubt_if(&self, lacks_evidence: bool) {
        self.may_lack_rows.fetch_or(lacks_evidence, Relaxed);
    }

    async fn settled(&self, instance: &Step, mark: &Mark) -> Result<Option<Committed>, Fault> {
        // The slot of the join row is the home of the branch's last node, and has already been read.
        match &mark.arrived {
            Some(arrived) if self.runtime.node(instance.node)?.tail => {
                Ok(Some(Committed::Ended(arrived.clone())))
            }
            _ => outcome::read(self.runtime, instance).await,
        }
    }

    /// Continues after what is committed. If nothing is committed, `left` is what is left of the branch.
    fn go_on(&self, instance: Step, settled: Option<Committed>, left: Left, visit: &mut Visit<Mark, Found>) {
        let left = match settled {
            Some(Committed::Next(Successor { continuation, stamp, .. })) => {
                let since = self.actor.term.started_at.saturating_add(stamp.at_ms);
                let at = At::new(instance.frames, CloudSet::NONE, since);
                let mark = Mark { is_first: false, ..visit.mark.clone() };
                visit.positions.push(Position { at, continuation, mark });
                return;
            }
            Some(Committed::Ended(arrived)) => ends_with(arrived.ended).map_or(left, Left::All),
            Some(Committed::Gone) | None => left,
        };
        visit.found.push((visit.mark.branch.clone(), left));
    }
}

/// Replaces values that were stored for a run by their bytes.
pub(crate) async fn load_values(
    runtime: &Runtime,
    actor: &Actor,
    left: &mut Continuation,
) -> Result<(), Fault> {
    let stored = left.values_mut().into_iter().filter(|value| !matches!(value, Value::Inline(_)));
    let (values, of) = (Values::of(runtime), &actor.of);
    // The futures are created first. If their closure were held across an await, this could not be
    // spawned.
    let brought = stored.map(|value| async move {
        *value = Value::Inline(values.fetch(of, value).await?);
        Ok::<_, Fault>(())
    });
    let brought: Vec<_> = brought.collect();
    stream::iter(brought).buffer_unordered(CONCURRENCY).try_collect().await
}

fn note(all: &Mutex<Branches>, branch: &[u32]) {
    all.lock().insert(branch.to_vec());
}

/// Combines what is left of a branch.
fn whole(branch: &[u32], found: &mut HashMap<Vec<u32>, Left>) -> Result<Continuation, Fault> {
    match found.remove(branch) {
        Some(Left::All(continuation) | Left::Inherited(continuation)) => Ok(continuation),
        Some(Left::FanOut(frame, returned, won)) => {
            let inner = |index: u32| [branch, &[index]].concat();
            // The calls of an inherited winner are in an earlier run.
            let is_inherited = |&index: &u32| {
                found.iter().any(|(part, left)| match left {
                    Left::Inherited(end) => part.starts_with(&inner(index)) && end.may_be_err(),
                    _ => false,
                })
            };
            let won = won.filter(|won| !won.winners.iter().any(is_inherited));

            let branches = (0..).zip(returned).map(|(index, value)| match value {
                Some(value) => Ok(value),
                None => whole(&inner(index), found),
            });
            let branches: Vec<_> = branches.collect::<Result<_, _>>()?;

            let is_final = |won: &Won| !won.winners.iter().any(|&index| is_open(&branches[index as usize]));
            Ok(won.filter(is_final).map_or_else(|| FanOut { frame, branches }.into(), |won| won.end))
        }
        None => Err(Fault::Poison("a branch of a failed run was not found".to_owned())),
    }
}

/// Whether this outcome ends the branch, or the run.
fn is_an_end(settled: &Committed) -> bool {
    match settled {
        Committed::Next(next) => matches!(next.continuation, Continuation::Return(_) | Continuation::Err(_)),
        Committed::Ended(arrived) => arrived.ended.value().is_some(),
        Committed::Gone => false,
    }
}

/// The continuation that ends like this. `None` if there is no value.
fn ends_with(ended: Ended) -> Option<Continuation> {
    match ended {
        Ended::Returned(value) => Some(Continuation::Return(value)),
        Ended::Err(value) => Some(Continuation::Err(value)),
        Ended::Failed(_) | Ended::Cancelled => None,
    }
}
