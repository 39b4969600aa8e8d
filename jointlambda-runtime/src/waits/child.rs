//! Waits for child runs: starts a child, reads its end, and cancels it.
//!
//! A child's key is committed with its wait, or derives from its place like the id of a call. So all executions start the same run. A
//! child is started only after its gate row has a body. A process that cancels the child of such a gate creates it
//! first, so a dispatcher that is slow finds it cancelled.
//!
//! In a database, the child's first calls go with its run row (`extensions/outbox.rs`). Otherwise the child's sweeper gets an
//! event, and dispatches the first continuation. On workers, a queued call of a child reads the mark of a cancellation before it
//! begins.
//!
//! A redrive first redrives the children that need it. Their new runs are *parked*: nothing sweeps or dispatches them until their
//! waits open, so `at_most` holds. A wait records how often its child had been redriven. So a slow canceller of the old parent
//! leaves alone the runs that a later redrive makes of the child.
//!
//! The log lines of a child name its own incarnation as their trace.

use bytes::Bytes;
use futures_util::future::BoxFuture;

use super::{Gate, Poller, unread};
use crate::{
    backend::{Arrival, ArrivalMode, Row, StoreError},
    codec,
    error::{Failed, Fault},
    id::RunId,
    lang::{
        child::{ChildOutcome, LAUNCH, Launch, MAX_DEPTH, key_is_taken, too_deep},
        max_calls::repetitions,
    },
    protocol::{
        extensions::{children, delivery::sweepers::SweeperOf, late, value_checks},
        start::Begin,
    },
    runtime::{Runtime, actor::Actor},
    store::{
        payload::Values,
        runs::{Cancel, Run, RunState},
        tags::Tags,
    },
    wire::{
        envelope::{Ended, Ending, Stored, Term, Value},
        note::Note,
        record::Parent,
        wait::Waiting,
    },
};

/// The slot of a gate row that says that the run was stopped before the row had a body. Then this run starts no child.
const SEALED: u32 = 2;

pub(crate) fn is_sealed(gate: &Row) -> bool {
    gate.slots.contains_key(&SEALED)
}

/// Whether a run has failed, so that children of it may run on.
pub(crate) fn has_left_children(runtime: &Runtime, run: &Run) -> bool {
    !runtime.code.links.children.is_empty()
        && matches!(&run.state, RunState::Ended(end) if matches!(end.ending.ended, Ended::Failed(_)))
}

impl<'r> Gate<'r> {
    /// Starts the child or the detached run, unless it exists. Returns the outcome of the wait, if there is one.
    pub(super) async fn poll_child(self, poller: Poller) -> Result<Option<Ending>, Fault> {
        let Waiting { frames, frame, .. } = self.waiting;
        let has_child = self.waiting.has_child();
        let outcome = if has_child { self.outcome(poller).await } else { self.detach().await };
        let outcome = match outcome {
            Err(fault) if fault.is_of_a_value_check() => {
                let wait = self.runtime.node(frame.join)?.name;
                Err(value_checks::judge(self.runtime, self.actor, wait, fault).await)
            }
            outcome => outcome,
        };
        let mut outcome = match outcome {
            Err(fault) if fault.is_of_the_code() => Some(self.failed(fault.to_string())?),
            outcome => outcome?,
        };
        if has_child && let Some(ending) = &mut outcome {
            let frames = [&frames[..], std::slice::from_ref(frame)].concat();
            Values::of(self.runtime).fit_slot(self.actor, &frames, ending).await?;
        }
        Ok(outcome)
    }

    /// Cancels the child if its time is over, or its branch has lost a race. If its failure was caught, cancels what it
    /// has left running.
    pub(crate) fn release(self, arrived: &'r [Option<Ending>]) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let is_unwanted = self.waiting.has_child()
                && match &arrived[0] {
                    Some(arrived) => matches!(arrived.ended, Ended::Err(_)) || arrived.stamp.is_err,
                    None => self.is_time_over().await || self.has_lost().await?,
                };
            if is_unwanted
                && let Some(child) = self.ensure().await?
                && self.cancel_child(&child).await?
            {
                SweeperOf::run(&self.guest()?, &child).attend(&child.actor).await;
            }
            Ok(())
        })
    }

    /// Decides for good whether a run that is being stopped has started this child. Returns the child if so.
    pub(crate) async fn seal(self) -> Result<Option<Run>, Fault> {
        let (rows, gate) = (self.runtime.home_rows(), self.key());
        let seal = Arrival {
            mode: ArrivalMode::IfOpen,
            ..rows.arrival(&self.actor.term, SEALED, Arrival::NEVER_FULL)
        };
        let has_opened = rows.arrive(&gate, &seal).await?.closed;
        if has_opened || self.stored_launch().is_none() { self.ensure().await } else { Ok(None) }
    }

    /// Marks a child as being cancelled. Returns whether anything of it may still run.
    pub(crate) async fn cancel_child(self, child: &Run) -> Result<bool, Fault> {
        if child.state.end().is_some() && !has_left_children(&self.guest()?, child) {
            return Ok(false);
        }
        let rows = self.runtime.home_rows();
        match rows.cancel_run(child).await? {
            Cancel::Marked => Ok(true),
            Cancel::Gone => Ok(false),
            Cancel::Moving => {
                rows.check_by(child, rows.now()).await?;
                Err(StoreError::Unavailable("a child run is migrating to another version".to_owned()).into())
            }
        }
    }

    pub(crate) fn guest(self) -> Result<Runtime, Fault> {
        self.runtime.guest(self.waiting.frame.join)
    }

    async fn outcome(self, poller: Poller) -> Result<Option<Ending>, Fault> {
        let Some(child) = self.child().await? else {
            // Another process has just created the child, and may crash before it sends an event.
            if let Some(child) = self.create(Begin::Now).await? {
                SweeperOf::own(&self.guest()?).attend(&child.actor).await;
            }
            return Ok(None);
        };
        let Some(ended) = child.state.ended() else {
            // The child may be parked after a redrive, or an earlier execution has crashed right after creating it.
            let may_wait =
                child.redrives > 0 || poller == Poller::Dispatcher && self.stored_launch().is_some();
            if may_wait && child.checked_at.is_none() {
                let rows = self.runtime.home_rows();
                rows.check_by(&child, rows.soon()).await?;
                SweeperOf::run(&self.guest()?, &child).attend(&child.actor).await;
            }
            return Ok(None);
        };
        // The sweep of its parent may come later than its own. But a timeout promises a cleanup, and a child that has returned gets none.
        let escapes_cleanup = matches!(ended, Ended::Returned(_)) && child.note.cleanup.is_some();
        if !escapes_cleanup && child.ended_at().is_some_and(|at| self.is_late(at)) {
            return Ok(None);
        }

        let key = &child.record.key;
        Ok(Some(match ended {
            Ended::Returned(result) | Ended::Err(result) => {
                // A large result is on the home cloud, which may have another index in the child.
                let result = match *result {
                    Value::Stored(stored) => {
                        Value::Stored(Stored { cloud: self.runtime.definition.home, ..stored })
                    }
                    _ => result.clone(),
                };
                let result = Values::of(self.runtime).fetch(&child.actor.of, &result).await?;
                self.returned(&ChildOutcome::Returned(result), matches!(ended, Ended::Err(_)))
            }
            Ended::Failed(failure) => self.failed(failure.cause.clone())?,
            // The chain was read while the child moved.
            Ended::Cancelled if child.state.is_move() => return Ok(None),
            // The parent's own cancellation must not fail it, or be caught.
            Ended::Cancelled if !self.parent().await?.is_open() => return Ok(None),
            // A run that this one continues may have timed out, and cancelled it.
            Ended::Cancelled if self.is_time_over().await => {
                return Ok(None);
            }
            Ended::Cancelled => self.failed(format!("the run `{key}` was cancelled"))?,
        }))
    }

    /// Reads the child, and creates it if it is missing. `None` if it cannot exist, or a release has removed its workflow.
    /// Such a child finds out for itself that it is not wanted.
    async fn ensure(self) -> Result<Option<Run>, Fault> {
        if self.runtime.code.links.child_at(self.waiting.frame.join).is_err() {
            return Ok(None);
        }
        if let Some(child) = self.child().await? {
            return Ok(Some(child));
        }
        match self.create(Begin::Later).await {
            Err(fault) if fault.is_of_the_code() => Ok(None),
            Err(fault) => Err(fault),
            Ok(_) => self.child().await,
        }
    }

    async fn create(self, begin: Begin) -> Result<Option<Run>, Fault> {
        let (own, definition) = (self.parent().await?.record, self.runtime.definition);
        let (node, started_at) = (self.waiting.frame.join, self.actor.term.started_at);
        let name = self.runtime.code.links.child_at(node)?.name;
        let above = own.relations.parent.map(|above| (above.depth, above.calls, above.root));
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
        self.runtime.warn_of_longer_deadline(&self.guest()?);
        let (workflow, run, path) = (definition.name.to_owned(), self.actor.run.clone(), self.waiting.path());
        let parent = Parent {
            workflow,
            key: own.key,
            run,
            started_at,
            node,
            birth: self.awaited().birth,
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
        let key = self.child_key().await?.ok_or_else(|| gone(None))?;
        self.check_chosen_key(&key)?;
        match self.create_run(&key, &input, Some(&parent), Tags::new(), begin).await? {
            Some(other) if !self.is_parent_of(&other).await? => Err(Fault::Bound(key_is_taken(name, &key))),
            created => Ok(created),
        }
    }

    /// Creates the row of a run. Returns the run if it existed.
    pub(super) async fn create_run(
        self,
        key: &str,
        input: &Bytes,
        parent: Option<&Parent>,
        inherited: Tags,
        begin: Begin,
    ) -> Result<Option<Run>, Fault> {
        let (guest, site) = (self.guest()?, self.runtime.code.links.child_at(self.waiting.frame.join)?);
        let (run, rows) = (RunId::derive(site.name, key), guest.home_rows());
        let (own, now) = (&self.actor.term, rows.start_time(&run));
        if parent.is_none() {
            // If the process is frozen after this, the new run is as late as this one.
            late::refuse_if_over(self.runtime, self.actor, own.started_at).await?;
        }
        if parent.is_none() || self.awaited().has_chosen_key {
            guest.fence_old_tables(&run, now).await?;
            if let Some((_, old)) = guest.find_in_old_tables(&run).await? {
                return Ok(Some(old));
            }
        }

        let links = &self.runtime.code.links;
        let term = match parent {
            Some(Parent { root, .. }) => {
                let context = own.context.and_undone_by(links.has_compensations().then_some(&self.actor.run));
                let context = if links.has_context { context.of_child(&root.0) } else { context };
                Term { context, ..guest.term_of_child(now, own) }
            }
            None if links.has_context => {
                Term { context: own.context.of_detached(&self.actor.of), ..guest.term_of_key(key, now) }
            }
            None => guest.term_of_key(key, now),
        };
        let actor = Actor::client_or_sweep(run, term);
        rows.inherit_tags(&actor, inherited).await?;
        unread::inherit(&guest, &actor, key).await?;
        children::create_as_guest(
            (&guest, site),
            &actor,
            (key, input),
            parent,
            Note::default(),
            self.waiting.since,
            begin,
        )
        .await
    }

    pub(crate) fn stored_launch(self) -> Option<&'r Value> {
        self.variable(LAUNCH)
    }

    pub(super) async fn launch(self) -> Result<Launch, Fault> {
        let Some(launch) = self.stored_launch() else { return Err(gone(self.child_key().await?)) };
        let bytes = Values::of(self.runtime).fetch(&self.actor.of, launch).await?;
        codec::unpack(&bytes, "the input of a child run")
    }

    pub(super) async fn parent(self) -> Result<Run, Fault> {
        self.runtime
            .home_rows()
            .run_of(self.actor)
            .await?
            .ok_or_else(|| Fault::Poison("the run is gone".to_owned()))
    }

    /// `is_err` tells a redrive that the child may be the cause of the parent's `Err`.
    pub(super) fn returned(self, outcome: &ChildOutcome, is_err: bool) -> Ending {
        let mut ending = self.ending(Ended::Returned(Value::Inline(codec::pack(outcome))));
        ending.stamp.is_err = is_err;
        ending
    }

    fn failed(self, why: String) -> Result<Ending, Fault> {
        if self.awaited().is_caught {
            return Ok(self.returned(&ChildOutcome::Failed(Failed::of_child(&why)), true));
        }
        self.failure(why)
    }
}

fn gone(key: Option<String>) -> Fault {
    Fault::Bound(format!("the run `{}` no longer exists", key.unwrap_or_default().escape_debug()))
}
