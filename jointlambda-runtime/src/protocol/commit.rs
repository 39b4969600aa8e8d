//! Where the outcome of a step is committed: its home row is created once, or the slot where
//! its branch ends is filled once. Beside this module, `protocol/fan_in.rs` and `extensions/race/mod.rs` decide
//! outcomes, and `protocol/end.rs` decides the end of a run.

use std::mem;

use bytes::Bytes;
use futures_util::{
    TryFutureExt,
    future::{BoxFuture, Either, ready},
};

use crate::{
    backend::{Invocation, Row, Sent},
    codec,
    definition::NodeDef,
    error::Fault,
    id::Incarnation,
    lang::{
        machine::{Input, Machine},
        transaction::Open,
    },
    protocol::{
        end,
        execute::{Executor, Loaded, glue},
        extensions::{batch::placement::place_in_batches, late, max_calls::check_calls, outbox},
    },
    runtime::{Runtime, process::Process},
    store::{
        payload::Values,
        step::{Home, JoinRows, Ran, Step},
    },
    wire::{
        envelope::{CloudSet, Continuation, Ended, Ending, Envelope, Stamp, StoredIn, Task, Value},
        row::StepRow,
        stamp::Inside,
        summary::Summary,
    },
};

/// The committed outcome of a step.
#[derive(Clone, Debug)]
pub(crate) enum Committed {
    /// The continuation that follows.
    Next(Successor),
    /// The end of the branch or run. It may have to arrive again.
    Ended(Ending),
    /// Nothing follows: the run's row no longer exists or belongs to another incarnation, or the branch has lost a
    /// race.
    Gone,
}

/// What an execution does after it has tried to commit a step.
pub(crate) enum Commit {
    /// It continues from this outcome, which is the one that counts.
    Continue(Committed, CreatedBy),
    /// The next calls were sent with the row: see `extensions/outbox.rs`.
    HandedOff,
    /// The execution of another event was first, or the run is over. That event is delivered until it has continued. If
    /// every loser continued too, each duplicate of a long function would start all successors once more.
    Superseded,
    /// It has committed nothing: its time is over, or the call is retried later.
    Skipped,
}

impl Commit {
    /// The outcome from which the execution continues, if it does.
    pub(crate) fn into_outcome(self) -> Option<Committed> {
        if let Commit::Continue(committed, _) = self { Some(committed) } else { None }
    }
}

/// Whether the execution that continues from an outcome knows that it created the row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CreatedBy {
    /// The execution itself: its own request got the answer *new*. No other execution gets that answer.
    ThisExecution,
    /// Another execution of the same event, or the execution itself by a request whose answer was lost.
    AnotherExecution,
}

/// A committed continuation.
#[derive(Clone, Debug)]
pub(crate) struct Successor {
    pub(crate) continuation: Continuation,
    pub(crate) objects: CloudSet,
    pub(crate) stamp: Stamp,
}

impl Committed {
    /// The stamp of the execution that decided the outcome.
    pub(crate) fn stamp(&self) -> Option<&Stamp> {
        match self {
            Committed::Next(next) => Some(&next.stamp),
            Committed::Ended(arrived) => Some(&arrived.stamp),
            Committed::Gone => None,
        }
    }
}

/// The committed outcome of a step, without its values.
pub(crate) struct Summarised {
    pub(crate) committed: Committed,
    /// Whether the outcome lists all branches.
    pub(crate) is_whole: bool,
    /// The calls that ran as one step, if there were several.
    pub(crate) line: Vec<Inside>,
    /// How many bytes the outcome passes on.
    pub(crate) bytes: u64,
}

impl Summarised {
    pub(crate) fn of(arrived: Ending) -> Self {
        let (line, bytes) = (arrived.line.clone(), arrived.bytes());
        Summarised { committed: Committed::Ended(arrived), is_whole: true, line, bytes }
    }
}

/// Decides outcomes, and reads decided ones.
#[derive(Clone, Copy)]
pub(crate) struct Decider<'r> {
    pub(crate) runtime: &'r Runtime,
    pub(crate) values: Values<'r>,
    pub(crate) executor: Executor<'r>,
    /// Set if the execution may continue with the next call in the same process.
    pub(crate) process: Option<Process>,
    /// Set if the outcome is committed with the SQL of its function.
    pub(crate) transaction: Option<&'r dyn Open>,
}

impl<'r> Decider<'r> {
    pub(crate) fn of(runtime: &'r Runtime) -> Self {
        let values = Values::of(runtime);
        let executor = Executor::of(runtime);
        Decider { runtime, values, executor, process: None, transaction: None }
    }

    /// Reads the outcome of a step, if it is committed. Strongly consistent.
    pub(crate) fn settled(self, step: &'r Step) -> BoxFuture<'r, Result<Option<Committed>, Fault>> {
        Box::pin(async move {
            let decided = self.decided(step).await?;
            self.settled_by(&step.actor.of, decided).await
        })
    }

    /// Reads the outcomes of several steps of one node. If they end branches that arrive in one row, this
    /// reads only that row.
    pub(crate) fn all_settled(
        self,
        steps: &'r [Step],
    ) -> BoxFuture<'r, Result<Vec<Option<Committed>>, Fault>> {
        Box::pin(async move {
            let homes = steps.iter().map(|step| step.home(self.runtime.definition));
            let homes = homes.collect::<Result<Vec<_>, _>>()?;
            let Some(cloud) = homes.first().map(|home| home.cloud) else { return Ok(Vec::new()) };
            let mut keys: Vec<_> = homes.iter().map(|home| home.key.clone()).collect();
            keys.dedup();
            let rows = match &keys[..] {
                [key] => vec![self.runtime.rows(cloud)?.get(key).await?],
                keys => self.runtime.rows(cloud)?.get_many(keys).await?,
            };
            let mut committed = Vec::with_capacity(homes.len());
            for ((step, home), row) in steps.iter().zip(&homes).zip(rows.iter().cycle()) {
                let decided = decided_by(row.clone().unwrap_or_default(), home)?;
                committed.push(self.settled_by(&step.actor.of, decided).await?);
            }
            Ok(committed)
        })
    }

    /// Finds the first of these steps that is committed, with its outcome. None of them has a tail node.
    pub(crate) fn first_settled(
        self,
        steps: Vec<Step>,
    ) -> BoxFuture<'r, Result<Option<(Step, Committed)>, Fault>> {
        Box::pin(async move {
            let mut homes = Vec::with_capacity(steps.len());
            for step in &steps {
                homes.push(step.home(self.runtime.definition)?);
            }
            let mut rows: Vec<Option<Row>> = vec![None; homes.len()];
            for cloud in 0..self.runtime.clouds.len() {
                let here: Vec<_> =
                    (0..homes.len()).filter(|&at| usize::from(homes[at].cloud) == cloud).collect();
                let keys: Vec<_> = here.iter().map(|&at| homes[at].key.clone()).collect();
                if !keys.is_empty() {
                    let read = self.runtime.rows(cloud.into())?.get_many(&keys).await?;
                    here.into_iter().zip(read).for_each(|(at, row)| rows[at] = row);
                }
            }
            for ((step, home), row) in steps.into_iter().zip(homes).zip(rows) {
                match decided_by(row.unwrap_or_default(), &home)? {
                    Some(Decided::Body(committed)) => {
                        let committed = self.settled_as(&step.actor.of, committed).await?;
                        return Ok(Some((step, committed)));
                    }
                    Some(Decided::Arrived(_) | Decided::Gone) | None => {}
                }
            }
            Ok(None)
        })
    }

    /// Like [`committed`](Self::settled), but without the values, which may no longer exist.
    pub(crate) fn summarised(
        self,
        step: &'r Step,
        tries_values: bool,
    ) -> BoxFuture<'r, Result<Option<Summarised>, Fault>> {
        Box::pin(async move {
            Ok(match self.decided(step).await? {
                None => None,
                Some(Decided::Gone) => Some(Summarised {
                    committed: Committed::Gone,
                    is_whole: true,
                    line: Vec::new(),
                    bytes: 0,
                }),
                Some(Decided::Arrived(arrived) | Decided::Body(StepRow::Ended(arrived))) => {
                    Some(Summarised::of(arrived))
                }
                Some(Decided::Body(StepRow::Next { continuation, objects, stamp, line })) => {
                    let bytes = continuation.bytes();
                    let committed = Committed::Next(Successor { continuation, objects, stamp });
                    Some(Summarised { committed, is_whole: true, line, bytes })
                }
                Some(Decided::Body(StepRow::Stored { value, summary, objects, stamp, line })) => {
                    let (continuation, is_whole) = summary.unfold(self.runtime.definition)?;
                    let mut committed = Committed::Next(Successor { continuation, objects, stamp });
                    if tries_values {
                        committed = self
                            .settled_as_stored(&step.actor.of, value.clone(), objects, stamp)
                            .await
                            .unwrap_or(committed);
                    }
                    Some(Summarised { committed, is_whole, line, bytes: value.len() })
                }
            })
        })
    }

    /// The stamp of the outcome in a home row. This needs no definition.
    pub(crate) async fn stamp_in(self, home: &Home) -> Result<Option<Stamp>, Fault> {
        let row = self.runtime.rows(home.cloud)?.get(&home.key).await?.unwrap_or_default();
        Ok(match decided_by(row, home)? {
            None | Some(Decided::Gone) => None,
            Some(Decided::Arrived(end) | Decided::Body(StepRow::Ended(end))) => Some(end.stamp),
            Some(Decided::Body(StepRow::Next { stamp, .. } | StepRow::Stored { stamp, .. })) => Some(stamp),
        })
    }

    /// Reads the home row of a step.
    async fn decided(self, step: &Step) -> Result<Option<Decided>, Fault> {
        let home = step.home(self.runtime.definition)?;
        let row = self.runtime.rows(home.cloud)?.get(&home.key).await?.unwrap_or_default();
        decided_by(row, &home)
    }

    /// Runs the glue on the result of the user function, and commits what follows. It commits nothing if rows of the run
    /// may have expired.
    pub(crate) async fn decide(
        self,
        step: &mut Step,
        input: Input,
        ran: Ran,
        loaded: Loaded,
    ) -> Result<Commit, Fault> {
        if self.runtime.may_have_expired(&step.actor.term).await {
            return Ok(Commit::Skipped);
        }
        step.ran = ran;
        if let (Input::One(outcome), node @ NodeDef { tail: false, .. }) =
            (&input, self.runtime.node(step.node)?)
        {
            step.excerpt = self.runtime.excerpt(node, &**outcome);
        }
        let continuation = self.compute_continuation(step, input, loaded)?;
        self.settle(step, continuation).await
    }

    /// Like [`decide`](Self::decide), for a continuation that the glue has already computed. `step`
    /// records what the user functions did.
    pub(crate) async fn decide_on(
        self,
        step: &mut Step,
        continuation: Continuation,
    ) -> Result<Commit, Fault> {
        if self.runtime.may_have_expired(&step.actor.term).await {
            return Ok(Commit::Skipped);
        }
        self.settle(step, continuation).await
    }

    /// Runs the glue on the result of a step's call, and returns the continuation.
    pub(crate) fn compute_continuation(
        self,
        step: &mut Step,
        input: Input,
        Loaded { frames, vars, bases }: Loaded,
    ) -> Result<Continuation, Fault> {
        step.bases.append(bases);
        let runtime = self.runtime;
        let node = runtime.node(step.node)?;
        let machine = Machine::new(runtime.definition, runtime.code, node.resume, input).with_context(
            &frames,
            step.iterations.clone(),
            vars,
        );
        let continuation = glue(runtime, &step.actor, (node.name, &step.frames), machine)?;
        check_calls(runtime.definition, &step.frames, &continuation)?;
        Ok(continuation)
    }

    fn settle(
        self,
        step: &'r mut Step,
        mut continuation: Continuation,
    ) -> BoxFuture<'r, Result<Commit, Fault>> {
        Box::pin(async move {
            place_in_batches(self.runtime, &step.actor, &step.frames, &mut continuation);
            let Step { actor, frames, objects, bases, .. } = step;
            self.values.fit(actor, (frames, mem::take(bases)), &mut continuation, objects).await?;
            self.commit(step, continuation).await
        })
    }

    /// Commits the outcome of a step, unless it has one.
    pub(crate) fn commit(
        self,
        step: &'r Step,
        continuation: Continuation,
    ) -> BoxFuture<'r, Result<Commit, Fault>> {
        Box::pin(async move {
            if late::has_missed_cancellation(self.runtime, &step.actor).await? {
                return Ok(Commit::Superseded);
            }
            self.runtime.home_rows().store_tags(&step.actor).await?;
            let mut objects = step.objects;
            let home = step.home(self.runtime.definition)?;
            let (stamp, line) = (self.stamp_of(step), step.line.clone());
            if home.slot.is_some() {
                // The arrival is the commit: `dispatch` makes it, and the first one counts.
                let ended = match continuation {
                    Continuation::Return(value) => Ended::Returned(value),
                    Continuation::Err(value) => Ended::Err(value),
                    _ => {
                        let node = self.runtime.node(step.node)?;
                        let why = format!("`{}` is a tail node, but something follows it", node.name);
                        return Err(Fault::Poison(why));
                    }
                };
                return Ok(Commit::Continue(
                    Committed::Ended(Ending { ended, objects, stamp, line }),
                    CreatedBy::ThisExecution,
                ));
            }
            let committed = StepRow::Next { continuation, objects, stamp, line };
            let mut body = codec::pack_row(&committed);
            let StepRow::Next { continuation, line, .. } = committed else {
                unreachable!("it was made above")
            };
            if !self.values.fits_row(&body, home.cloud) {
                let stored = self.values.store(&step.actor, body, home.cloud, StoredIn::Object);
                let value = stored.await?;
                objects |= CloudSet::of(home.cloud);
                let summary = Summary::of(&continuation);
                body = codec::pack_row(&StepRow::Stored { value, summary, objects, stamp, line });
            }
            let body = self.runtime.with_excerpt(home.cloud, body, &step.excerpt, 0);
            let around = (&step.actor, &*step.frames, objects);
            let with = outbox::events_with_row(self.runtime, home.cloud, self.process, around, &continuation);
            match self.create_with(step, &home, body, &with).await? {
                (None, Sent::Yes) => Ok(Commit::HandedOff),
                (None, Sent::No) => Ok(Commit::Continue(
                    Committed::Next(Successor { continuation, objects, stamp }),
                    CreatedBy::ThisExecution,
                )),
                // The run is cancelled, and has refused the transaction.
                (Some(Row { body: None, .. }), _) => Ok(Commit::Superseded),
                (Some(row), _) => Box::pin(self.outcome_of_another_copy(step, objects, row)).await,
            }
        })
    }

    /// Returns what another execution committed, if this execution is to continue from it.
    async fn outcome_of_another_copy(
        self,
        step: &Step,
        objects: CloudSet,
        row: Row,
    ) -> Result<Commit, Fault> {
        let committed = self.read(&step.actor.of, row).await?;
        let step = Step { objects, ..step.clone() };
        self.found(&step, committed).await
    }

    /// What an execution does with an outcome that it finds committed.
    pub(crate) async fn found(self, step: &Step, committed: Committed) -> Result<Commit, Fault> {
        Ok(match self.should_continue(step, &committed).await? {
            true => Commit::Continue(committed, CreatedBy::AnotherExecution),
            false => Commit::Superseded,
        })
    }

    /// Creates a home row. Returns the existing row, if there is one.
    pub(crate) async fn create(self, step: &Step, home: &Home, body: Bytes) -> Result<Option<Row>, Fault> {
        Ok(self.create_with(step, home, body, &[]).await?.0)
    }

    async fn create_with(
        self,
        step: &Step,
        home: &Home,
        body: Bytes,
        with: &[Invocation],
    ) -> Result<(Option<Row>, Sent), Fault> {
        let actor = &step.actor;
        let rows = self.runtime.rows(home.cloud)?;
        match self.transaction {
            Some(open) => rows.commit_in(open, &home.key, actor, body).await.map(|row| (row, Sent::No)),
            None => rows.commit(&home.key, &actor.term, body, with).await,
        }
    }

    /// Whether an execution continues from an outcome that it finds decided.
    pub(crate) fn should_continue(
        self,
        step: &'r Step,
        committed: &'r Committed,
    ) -> BoxFuture<'r, Result<bool, Fault>> {
        Box::pin(async move {
            let Some(stamp) = committed.stamp() else { return Ok(false) };
            let is_ours = stamp.event == step.actor.event;
            // Once the run has ended, nothing is left to continue with. This execution may also have stored values
            // after the end.
            let has_failed = matches!(committed, Committed::Ended(Ending { ended: Ended::Failed(_), .. }));
            // An earlier delivery may have stored something after the run was cancelled, and crashed.
            let was_cancelled = matches!(committed, Committed::Ended(Ending { ended: Ended::Cancelled, .. }));
            let needs_run_check = is_ours || has_failed || was_cancelled || !step.objects.is_empty();
            let is_over =
                needs_run_check && end::tidy_if_over(self.runtime, &step.actor, step.objects).await?;
            Ok(match committed {
                // Any execution that finds a failure fails the run, or the branch that may fail.
                _ if has_failed => !is_over,
                _ if was_cancelled => false,
                _ => step.actor.continues_any_outcome || is_ours && !is_over,
            })
        })
    }

    /// Reads the outcome in a committed row.
    pub(crate) async fn read(self, of: &Incarnation, row: Row) -> Result<Committed, Fault> {
        self.settled_as(of, codec::unpack_row(&row.body.unwrap_or_default(), "a row")?).await
    }

    /// Not an `async fn`: each call reads its row while its function runs, and its future would reserve
    /// memory for all of this.
    fn settled_by(
        self,
        of: &Incarnation,
        decided: Option<Decided>,
    ) -> impl Future<Output = Result<Option<Committed>, Fault>> + Send {
        let committed = match decided {
            None => None,
            Some(Decided::Gone) => Some(Committed::Gone),
            Some(Decided::Arrived(arrived)) => Some(Committed::Ended(arrived)),
            Some(Decided::Body(committed)) => {
                return Either::Right(self.settled_as(of, committed).map_ok(Some));
            }
        };
        Either::Left(ready(Ok(committed)))
    }

    fn settled_as(
        self,
        of: &Incarnation,
        committed: StepRow,
    ) -> impl Future<Output = Result<Committed, Fault>> + Send {
        let committed = match committed {
            StepRow::Next { continuation, objects, stamp, .. } => {
                Committed::Next(Successor { continuation, objects, stamp })
            }
            StepRow::Ended(arrived) => Committed::Ended(arrived),
            StepRow::Stored { value, objects, stamp, .. } => {
                return Either::Right(Box::pin(self.settled_as_stored(of, value, objects, stamp)));
            }
        };
        Either::Left(ready(Ok(committed)))
    }

    async fn settled_as_stored(
        self,
        of: &Incarnation,
        value: Value,
        objects: CloudSet,
        stamp: Stamp,
    ) -> Result<Committed, Fault> {
        match codec::unpack_row(&self.values.fetch(of, &value).await?, "a row")? {
            StepRow::Next { continuation, .. } => {
                Ok(Committed::Next(Successor { continuation, objects, stamp }))
            }
            _ => Err(Fault::Poison("a stored row holds no continuation".to_owned())),
        }
    }

    /// Whether the work that a damaged envelope asks for is done: its run is over, or its step is
    /// decided. The content of the envelope is unchecked, so its home is unknown. This asks every table.
    pub(crate) fn has_continued(self, envelope: &'r Envelope) -> BoxFuture<'r, Result<bool, Fault>> {
        Box::pin(async move {
            let actor = crate::runtime::actor::Actor::copy(envelope, 1);
            if end::tidy_if_over(self.runtime, &actor, CloudSet::NONE).await? {
                return Ok(true);
            }
            let mut homes = Vec::new();
            if let Task::Call(call) = &envelope.task {
                homes.push((Step::of_call(&actor, envelope, call).row(), None));
            }
            if let Some((frame, around)) = envelope.frames.split_last() {
                let (leaf, slot) =
                    JoinRows::of(self.runtime.definition, &actor.of, around, frame).of_branch(frame.index);
                homes.push((leaf, Some(slot)));
            }
            for cloud in 0..self.runtime.clouds.len() {
                for (key, slot) in &homes {
                    let row = self.runtime.rows(cloud.into())?.get(key).await?;
                    if row.is_some_and(|row| match slot {
                        Some(slot) => row.slots.contains_key(slot),
                        None => row.body.is_some(),
                    }) {
                        return Ok(true);
                    }
                }
            }
            Ok(false)
        })
    }

    /// The stamp of an outcome that is committed for a step now.
    pub(crate) fn stamp_of(self, step: &Step) -> Stamp {
        let Ran { times, is_err } = step.ran;
        Stamp { ran: times, is_err, ..self.runtime.stamp(&step.actor) }
    }
}

/// The content of a home row.
enum Decided {
    /// The row belongs to another incarnation of the run, or does not exist.
    Gone,
    Arrived(Ending),
    Body(StepRow),
}

fn decided_by(row: Row, home: &Home) -> Result<Option<Decided>, Fault> {
    if home.inc.is_some() && row.inc != home.inc {
        return Ok(Some(Decided::Gone));
    }
    Ok(match home.slot {
        Some(slot) => {
            let arrived = row.slots.get(&slot).map(|bytes| codec::unpack_row(bytes, "a slot")).transpose()?;
            arrived.map(Decided::Arrived)
        }
        None => {
            let committed = row.body.map(|body| codec::unpack_row(&body, "a row")).transpose()?;
            committed.map(Decided::Body)
        }
    })
}
