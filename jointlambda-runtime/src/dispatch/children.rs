//! Waits for child runs: starts a child, reads its end, and cancels it.
//!
//! A child's key derives from the place of its wait, like the id of a call. So all executions start the same run. A
//! child is started only after its gate row has a body. A process that cancels the child of such a gate creates it
//! first, so a dispatcher that is slow finds it cancelled.

use bytes::Bytes;
use futures_util::future::BoxFuture;

use super::{
    sources::Poller,
    start::{self, NewRun, StartError},
};
use crate::{
    backend::{Arrival, ArrivalMode, Row, StoreError},
    codec,
    commit::{Decider, wait::Waiting},
    error::{Failed, Fault},
    flow::bounds::repetitions,
    id::{Birth, Digest, RowKey, RunId},
    lang::child::{LAUNCH, Launch, MAX_DEPTH, Outcome, too_deep},
    runtime::{Runtime, actor::Actor},
    send::sweepers::SweeperOf,
    store::{
        payload::Values,
        runs::Run,
        timers::{Timer, Timers},
    },
    wire::{
        envelope::{Arrived, Continuation, Ended, Failure, Frame, Source, Stamp, Stored, Task, Term, Value},
        record::{CANCEL, END, Parent, REDRIVEN},
    },
};

/// The slot of a gate row that says that the run was stopped before the row had a body. Then this run starts no child.
pub(crate) const SEALED: u32 = 2;

/// The key of the child that is started at a place.
pub(crate) fn key_of(actor: &Actor, birth: Birth, path: &[u32]) -> String {
    format!("child-{}", Digest::of(RowKey::child(&actor.origin(), birth, path).as_str().as_bytes()))
}

/// The key of the run that a fan-in starts, if it starts one. That of a detached run is known once it has started.
pub(crate) fn key_in_report(
    actor: &Actor,
    frame: &Frame,
    path: &[u32],
    arrived: &[Option<Arrived>],
) -> Option<String> {
    match (frame.fan_in.wait()?.source()?, arrived) {
        (Source::Child { birth, .. }, _) => Some(key_of(actor, birth, path)),
        (Source::Detached, [Some(Arrived { ended: Ended::Returned(value), .. })]) => {
            match codec::unpack(value.bytes()?, "a key") {
                Ok(Outcome::Started(key)) => Some(key),
                _ => None,
            }
        }
        _ => None,
    }
}

/// Whether a run has failed, so that children of it may run on.
pub(crate) fn has_left_children(runtime: &Runtime, run: &Row) -> bool {
    let end = run.slots.get(&END).and_then(|end| codec::unpack_row(end, "the end of a run").ok());
    !runtime.code.links.children.is_empty()
        && matches!(end, Some(Arrived { ended: Ended::Failed(_), .. }))
        && !run.slots.contains_key(&REDRIVEN)
}

/// Asks the sweeper of a child to begin it, or to stop it.
pub(crate) async fn hand_over(guest: &Runtime, child: &Run) {
    SweeperOf { deployment: child.record.deployment, ..SweeperOf::own(guest) }
        .send(&child.actor, Vec::new(), Task::Attend)
        .await;
}

/// A wait for a child, or for the start of a detached run.
#[derive(Clone, Copy)]
pub(crate) struct ChildWait<'r> {
    pub(crate) runtime: &'r Runtime,
    pub(crate) actor: &'r Actor,
    pub(crate) waiting: &'r Waiting,
}

impl<'r> ChildWait<'r> {
    /// Starts the child, unless it exists. Returns the outcome of the wait, if there is one.
    pub(super) async fn poll(self, poller: Poller) -> Result<Option<Arrived>, Fault> {
        let outcome = match self.waiting.has_child() {
            true => self.outcome(poller).await,
            false => self.detach().await.map(Some),
        };
        match outcome {
            Err(fault) if fault.is_of_the_code() => self.failed(fault.to_string()).map(Some),
            outcome => outcome,
        }
    }

    /// Reads the run of the child that this wait is for.
    pub(crate) async fn read(self) -> Result<Option<Run>, Fault> {
        let Some(Source::Child { redrives, .. }) = self.waiting.wait().source() else { return Ok(None) };
        let run = RunId::derive(self.runtime.code.links.child_at(self.waiting.frame.join)?.name, &self.key());
        self.runtime.home_rows().follow(&run, redrives.into()).await
    }

    /// Cancels the child if its time is over, or its branch has lost a race. If its failure was caught, cancels what it
    /// has left running.
    pub(crate) fn release(self, arrived: &'r [Option<Arrived>]) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let is_unwanted = self.waiting.has_child()
                && match &arrived[0] {
                    Some(arrived) => matches!(arrived.ended, Ended::Err(_)) || arrived.stamp.is_err,
                    None if self.runtime.is_over(self.waiting.wait().until.unwrap_or(u64::MAX)).await => true,
                    None => Decider::of(self.runtime).wait_has_lost(self.waiting).await?,
                };
            if is_unwanted
                && let Some(child) = self.ensure().await?
                && self.cancel(&child).await?
            {
                hand_over(&self.guest()?, &child).await;
            }
            Ok(())
        })
    }

    /// Decides for good whether a run that is being stopped has started this child. Returns the child if so.
    pub(crate) async fn seal(self) -> Result<Option<Run>, Fault> {
        let (rows, (_, gate)) = (self.runtime.home_rows(), self.waiting.row(self.runtime.definition));
        let seal = Arrival {
            mode: ArrivalMode::IfOpen,
            ..rows.arrival(&self.actor.term, SEALED, Arrival::NEVER_FULL)
        };
        let has_opened = rows.arrive(&gate, &seal).await?.closed;
        if has_opened || self.stored_launch().is_none() { self.ensure().await } else { Ok(None) }
    }

    /// Marks a child as being cancelled, and makes its check due. Returns whether anything of it may still run.
    pub(crate) async fn cancel(self, child: &Run) -> Result<bool, Fault> {
        if child.row.slots.contains_key(&END) && !has_left_children(&self.guest()?, &child.row) {
            return Ok(false);
        }
        let (rows, key, started_at) =
            (self.runtime.home_rows(), RowKey::run(&child.actor.run), child.actor.term.started_at);
        let timers = Timers::of_deployment(rows, child.record.deployment);
        if child.is_open() && !rows.may_cancel(&child.actor, &child.record).await? {
            timers.check_by(child, rows.now()).await?;
            return Err(
                StoreError::Unavailable("a child run is moving to another definition".to_owned()).into()
            );
        }
        rows.mark_run(&child.actor, CANCEL, Bytes::new()).await?;
        timers
            .set(&key, Timer::RunCheck { started_at }, rows.now(), child.row.looked_at.unwrap_or(started_at))
            .await?;
        Ok(true)
    }

    pub(crate) fn guest(self) -> Result<Runtime, Fault> {
        self.runtime.guest(self.waiting.frame.join)
    }

    async fn outcome(self, poller: Poller) -> Result<Option<Arrived>, Fault> {
        let Some(child) = self.read().await? else {
            let (child, _) = self.create().await?;
            SweeperOf::own(&self.guest()?).send(&child, Vec::new(), Task::Attend).await;
            return Ok(None);
        };
        let Some(end) = child.row.slots.get(&END) else {
            // The child may be parked after a redrive, or an earlier execution has crashed right after creating it.
            let may_wait =
                child.redrives > 0 || poller == Poller::Dispatcher && self.stored_launch().is_some();
            if may_wait && child.row.looked_at.is_none() {
                let rows = self.runtime.home_rows();
                Timers::of_deployment(rows, child.record.deployment)
                    .check_by(&child, rows.now() + self.runtime.pause(0))
                    .await?;
                hand_over(&self.guest()?, &child).await;
            }
            return Ok(None);
        };
        let (key, ended) = (&child.record.key, codec::unpack_row::<Arrived>(end, "the end of a run")?.ended);
        Ok(Some(match &ended {
            Ended::Returned(result) | Ended::Err(result) => {
                // A large result is on the home cloud, which may have another index in the child.
                let result = match *result {
                    Value::Stored(stored) => {
                        Value::Stored(Stored { cloud: self.runtime.definition.home, ..stored })
                    }
                    _ => result.clone(),
                };
                let result = Values::of(self.runtime).fetch(&child.actor.of, &result).await?;
                self.returned(&Outcome::Returned(result), matches!(ended, Ended::Err(_)))
            }
            Ended::Failed(failure) => self.failed(failure.cause.clone())?,
            // The parent's own cancellation must not fail it, or be caught.
            Ended::Cancelled if !self.parent().await?.is_open() => return Ok(None),
            // A run that this one continues may have timed out, and cancelled it.
            Ended::Cancelled if self.runtime.is_over(self.waiting.wait().until.unwrap_or(u64::MAX)).await => {
                return Ok(None);
            }
            Ended::Cancelled => self.failed(format!("the run `{key}` was cancelled"))?,
        }))
    }

    /// Reads the child, and creates it if it is missing. `None` if it cannot exist.
    async fn ensure(self) -> Result<Option<Run>, Fault> {
        if let Some(child) = self.read().await? {
            return Ok(Some(child));
        }
        match self.create().await {
            Err(fault) if fault.is_of_the_code() => Ok(None),
            Err(fault) => Err(fault),
            Ok(_) => self.read().await,
        }
    }

    async fn create(self) -> Result<(Actor, Option<Row>), Fault> {
        let (own, definition) = (self.parent().await?.record, self.runtime.definition);
        let (node, started_at) = (self.waiting.frame.join, self.actor.term.started_at);
        let name = self.runtime.code.links.child_at(node)?.name;
        let above = own.links.parent.map(|above| (above.depth, above.calls, above.root));
        let (depth, calls, root) = above.unwrap_or((0, 1, (self.actor.of, started_at)));
        let (depth, calls) =
            (depth + 1, calls.saturating_mul(repetitions(&self.waiting.frames, &self.waiting.frame.turns)));
        if depth > MAX_DEPTH {
            return Err(Fault::Bound(too_deep(name)));
        }
        if calls > definition.max_calls {
            return Err(Fault::Bound(format!(
                "the child run `{name}` could be started {calls} times at one depth, over the bound of {}: \
                 make fewer branches, or raise `#[workflow(max_calls = …)]`",
                definition.max_calls
            )));
        }
        let (workflow, run, path) = (definition.name.to_owned(), self.actor.run.clone(), self.waiting.path());
        let parent = Parent {
            workflow,
            key: own.key,
            run,
            started_at,
            node,
            birth: self.birth(),
            path,
            depth,
            calls,
            root,
        };
        let input = match self.launch().await {
            // The end of the parent has deleted it. The row still keeps a slow dispatcher from starting the child.
            Err(Fault::Store(StoreError::Corrupt(_))) => Bytes::new(),
            launch => launch?.input,
        };
        self.create_run(&self.key(), &input, Some(&parent)).await
    }

    async fn detach(self) -> Result<Arrived, Fault> {
        let (Launch { key, input }, guest) = (self.launch().await?, self.guest()?);
        let (key, refused) = (key.unwrap_or_default(), |error: StartError| Fault::Bound(error.to_string()));
        start::check_key(&key).map_err(refused)?;
        match self.create_run(&key, &input, None).await? {
            (new, None) => _ = SweeperOf::own(&guest).send(&new, Vec::new(), Task::Attend).await,
            (old, Some(row)) => {
                let old = Run::of(old.run, row)?;
                if old.record.input != Digest::of(&codec::canonical(&input)) {
                    return Err(refused(StartError::OtherInput { key }));
                }
                // An earlier delivery may have crashed after creating it. Otherwise this would repeat its first calls.
                if self.actor.attempt > 1 && old.is_open() && old.row.looked_at.is_none() {
                    hand_over(&guest, &old).await;
                }
            }
        }
        Ok(self.returned(&Outcome::Started(key), false))
    }

    /// Creates the row of a run, and sends nothing. Returns an actor for the run, and its row if it existed.
    async fn create_run(
        self,
        key: &str,
        input: &Bytes,
        parent: Option<&Parent>,
    ) -> Result<(Actor, Option<Row>), Fault> {
        let (guest, site) = (self.guest()?, self.runtime.code.links.child_at(self.waiting.frame.join)?);
        let (run, rows) = (RunId::derive(site.name, key), guest.home_rows());
        let own = guest.term_from(rows.start_time(&run));
        // With its parent's deadline, a child's rows outlast every redrive of the parent.
        let term = if parent.is_some() { Term { deadline: self.actor.term.deadline, ..own } } else { own };
        let actor = Actor::client_or_sweep(run, term);
        let first = match (site.decode)(input) {
            Ok(input) => start::first_continuation(&guest, &actor, input)?,
            Err(fault) => Continuation::Failed(start::at_the_start(&fault)),
        };
        let new = NewRun {
            key,
            input: Digest::of(&codec::canonical(input)),
            encoded: Some(input),
            kept_until: rows.expires_at(&term),
            parent,
            links: 0,
            transaction: None,
        };
        Ok(match start::create_or_fail(&guest, &actor, new, first).await? {
            Some(row) => (Run::of(actor.run, row.clone())?.actor, Some(row)),
            None => (actor, None),
        })
    }

    fn key(self) -> String {
        key_of(self.actor, self.birth(), &self.waiting.path())
    }

    fn birth(self) -> Birth {
        match self.waiting.wait().source() {
            Some(Source::Child { birth, .. }) => birth,
            _ => Birth::default(),
        }
    }

    pub(super) fn stored_launch(self) -> Option<&'r Value> {
        self.waiting.frame.vars.iter().find(|(index, _)| *index == LAUNCH).map(|(_, launch)| launch)
    }

    async fn launch(self) -> Result<Launch, Fault> {
        let gone = || Fault::Bound(format!("the run `{}` no longer exists", self.key()));
        let bytes =
            Values::of(self.runtime).fetch(&self.actor.of, self.stored_launch().ok_or_else(gone)?).await?;
        codec::unpack(&bytes, "the input of a child run")
    }

    async fn parent(self) -> Result<Run, Fault> {
        let row = self.runtime.home_rows().run_of(self.actor).await?;
        Run::of(self.actor.run.clone(), row.ok_or_else(|| Fault::Poison("the run is gone".to_owned()))?)
    }

    /// `is_err` tells a redrive that the child may be the cause of the parent's `Err`.
    fn returned(self, outcome: &Outcome, is_err: bool) -> Arrived {
        let stamp = Stamp { is_err, ..self.runtime.stamp(self.actor) };
        Arrived::of(Ended::Returned(Value::Inline(codec::pack(outcome))), self.waiting.objects, stamp)
    }

    fn failed(self, why: String) -> Result<Arrived, Fault> {
        if matches!(self.waiting.wait().source(), Some(Source::Child { is_caught: true, .. })) {
            return Ok(self.returned(&Outcome::Failed(Failed::of_child(&why)), true));
        }
        let failure =
            Failure::new(self.runtime.node(self.waiting.frame.join)?.name, self.waiting.path(), why, 1);
        Ok(Arrived::of(Ended::Failed(failure), self.waiting.objects, self.runtime.stamp(self.actor)))
    }
}
