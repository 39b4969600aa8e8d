//! Repairs a run: tries the edits, records them, and then redrives the run, moves it, or commits its open call.
//!
//! 1. The client reads where the run is, and then the records. It stops if a record with its id has taken effect.
//! 2. It tries the edits. For a redrive or a move, that is a part of the plan. A dry run ends here.
//! 3. It appends a record with a random mark to a log of the run's first incarnation (`edit/records.rs`).
//! 4. It redrives the run, moves it to its own definition, or commits the open call.
//!
//! The deciding write carries the mark. That write is the creation of the next run's row, whose note has the mark, or the commit,
//! whose stamp has the mark as its event. So whether a repair took effect is read from that row, and is never stored. The edits
//! are made again for the new run, because tickets name it. If they then reach other steps than the record says, no run is
//! created.
//!
//! | Race or crash | Result |
//! |---|---|
//! | Two repairs meet, or a repair and a redrive. | The creation of the new run decides, and not the link. |
//! | The client crashes after the record. | The record never takes effect, and a repetition appends another. |
//! | The client crashes during the move. | A sweep finishes the move without the edits, and the record says so. |
//! | The function returns, or the run is cancelled, during `--give`. | The call's home row decides. |
//! | The client crashes after that commit. | It has made the run's scan due, so a sweep dispatches what follows. |
//! | The client crashes between the repair of a child and the redrive of its parent. | The child is parked, and a repetition redrives the parent. |

mod back;

use futures_util::future::BoxFuture;
use serde::Serialize;
use thiserror::Error;

use super::actions::parent_of;
use crate::{
    carryover::{self, Edits, Plan, failed_branches},
    client::{
        Client, Core, MAX_REDRIVES, Operation, OtherDeployment, RedriveError, RepairRecord, RunError, Status,
    },
    codec::{
        self,
        splice::{self, listed},
    },
    edit::{
        self, EditKind, Edited, Editor, Repair,
        records::{self, DecidingRow, Entry},
        steps::{EditableStep, one_call},
    },
    error::{Fault, chain},
    id::RunId,
    protocol::{
        commit::{self, Committer},
        dead_letter, glue, start,
    },
    recovery::{
        redrive::load_values,
        walk::{Reach, Walker},
    },
    runtime::actor::Actor,
    store::{
        runs::Run,
        step::{Ran, Step},
    },
    wire::envelope::{Continuation, Ended, path},
};

/// Whether a repair or a fork changes anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairMode {
    /// It takes effect.
    Apply,
    /// The edits are made in memory, and nothing is written. The workflow's code runs up to its next call, and no function does.
    DryRun,
}

/// What a repair or a fork has done, or would do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct RunRepair {
    /// The key of the run. For a fork it is the new one.
    pub key: String,
    /// The record, with its values.
    #[serde(flatten)]
    pub record: RepairRecord,
    /// Whether the same request had taken effect before, so that this one has edited nothing.
    pub is_repeated: bool,
    /// The first ten steps that follow the edits. There are none if the run or the branch ends.
    pub next: Vec<String>,
    /// For a fork: the steps with effects that its source has reached from there on. The fork may repeat them, with new ids.
    /// For a repair that goes back: those that have followed the failed step.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub repeats: Vec<String>,
    /// What the operator may have overlooked.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// The reason why a repair or a fork has not taken effect.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RepairError {
    /// The edits do not fit the run. Nothing was written, and the text says what would fit.
    #[error("{0}")]
    Refused(String),
    /// The run is in a call, or is changing.
    #[error(
        "the run or one of its branches is in a call, or the run is migrating: repeat this when all branches wait or have ended; only the run's own version can give or fail an open call"
    )]
    Busy,
    /// Something else has continued the run first: its function, a redrive, a move or another repair.
    #[error("the run has continued without the edits: look at it again")]
    Overtaken,
    /// There is no such run.
    #[error("there is no run {0}")]
    NoSuchRun(RunId),
    /// The stores failed. It is not known whether the request has taken effect, and it is safe to repeat it.
    #[error(transparent)]
    Fault(#[from] Fault),
}

impl<W> Client<W> {
    /// Edits a run, and continues it. The edits take effect together or not at all, and once: a repetition returns the first
    /// record. Their types are checked before anything is written. Setting a value or giving a result needs a lock file.
    ///
    /// A run that has failed, has returned an `Err` or was cancelled is redriven, and so are the failed branches of an open one. A
    /// call keeps its id, also with new arguments, and a wait keeps its time.
    ///
    /// Nothing changes if the workflow's code panics on a given result. Once a call was given an `Ok`, no later redrive makes
    /// that call again. A call that waits for its retry keeps its count of attempts, and tickets stay valid.
    ///
    /// The record has who made the repair, when and why, and the first 1,024 bytes of each value before and after the edit.
    /// `status` lists a repair that was interrupted or came too late as "a repair without effect". A repair does not postpone the
    /// expiry of the run or its records, except in a held series.
    ///
    /// # Errors
    /// See [`RepairError`].
    pub async fn repair(
        &self,
        run: &RunId,
        repair: &Repair,
        mode: RepairMode,
    ) -> Result<RunRepair, RepairError> {
        self.core.signing_unless(mode == RepairMode::DryRun).await?.repair(run, repair, mode).await
    }
}

impl Core {
    fn repair<'a>(
        &'a self,
        run: &'a RunId,
        repair: &'a Repair,
        mode: RepairMode,
    ) -> BoxFuture<'a, Result<RunRepair, RepairError>> {
        Box::pin(async move {
            repair.check().map_err(RepairError::Refused)?;
            if repair.edits.is_empty() && repair.back_to.is_empty() && repair.repeats.is_empty() {
                return refuse("there is nothing to repair: set a value, give a result, or fail a call");
            }
            // The place of the run is read first. If the records came first, an attempt could take effect in between, and this one
            // would edit what follows it.
            let run = self.find_run(run).await?;
            let open_call = self.open_call(&run, repair).await;
            let entries = records::all(&self.runtime, &run.actor).await?;
            if let Some(entry) = self.applied(&entries, repair).await? {
                if mode == RepairMode::Apply {
                    self.finish(&run, repair, &entry).await?;
                }
                return Ok(RunRepair::repeated(&run.record.key, entry));
            }
            if let Some((key, entry)) = Box::pin(self.repaired_before_handover(&run, repair)).await? {
                return Ok(RunRepair::repeated(&key, entry));
            }
            if run.is_open() && !repair.back_to.is_empty() {
                return refuse("only a run that has ended can go back: wait for that, or cancel it");
            }
            if run.is_open() && repair.edits.is_empty() && !self.has_failed_branch(&run).await? {
                return refuse("the run is open, and has no failed branch whose call could be repeated");
            }
            let open_call = open_call?;
            if !repair.upgrades {
                self.check_own(&run)?;
            }
            let request = Request { run: &run, repair, mode, recorded: entries.len() };
            let attempt = self.attempt(&request, open_call).await;

            // The same request may have been faster in another process.
            if let Err(RepairError::Overtaken | RepairError::Busy | RepairError::Refused(_)) = attempt
                && let Some(entry) =
                    self.applied(&records::all(&self.runtime, &run.actor).await?, repair).await?
            {
                return Ok(RunRepair::repeated(&run.record.key, entry));
            }
            attempt
        })
    }

    async fn attempt(
        &self,
        request: &Request<'_>,
        open_call: Option<(Step, Continuation)>,
    ) -> Result<RunRepair, RepairError> {
        let (entry, edited) = match open_call {
            Some((instance, call)) => self.commit_edited(request, instance, call).await?,
            None => self.continue_edited(request).await?,
        };

        let is_applied = request.mode == RepairMode::Apply;
        match if is_applied { entry.is_applied(&self.runtime).await? } else { Some(true) } {
            Some(true) => {
                Ok(RunRepair::new(&request.run.record.key, RepairRecord::of(entry, is_applied), edited))
            }
            Some(false) => Err(RepairError::Overtaken),
            None => Err(RepairError::Busy),
        }
    }

    /// The attempt of a request that has taken effect.
    pub(in crate::client) async fn applied(
        &self,
        entries: &[Entry],
        repair: &Repair,
    ) -> Result<Option<Entry>, Fault> {
        let id = repair.id();
        for entry in entries.iter().filter(|entry| entry.id == id && entry.source.is_none()) {
            if entry.is_applied(&self.runtime).await? == Some(true) {
                return Ok(Some(entry.clone()));
            }
        }
        Ok(None)
    }

    /// Does what an attempt may have left undone after it took effect.
    async fn finish(&self, run: &Run, repair: &Repair, entry: &Entry) -> Result<(), RepairError> {
        if let (Some(_), DecidingRow::Run(child)) = (&entry.child, &entry.decided_in) {
            if self.rows().run(child).await?.is_some_and(|child| child.is_parked()) {
                match self
                    .redrive(
                        &run.actor.run,
                        carryover::Request {
                            upgrades: repair.upgrades,
                            back_to: &repair.back_to,
                            repeats: &repair.repeats,
                            ..carryover::Request::default()
                        },
                    )
                    .await
                {
                    Ok(_) | Err(RedriveError::NotFailed(_)) => {}
                    Err(error) => return Err(error.into()),
                }
            }
        } else if run.is_open()
            && self.runtime.owns(run)
            && run.note.repaired.as_ref().is_some_and(|own| own.mark == entry.mark)
        {
            self.send_again(run).await?;
        }
        Ok(())
    }

    /// The open call that a repair gives a result or fails, if it does.
    async fn open_call(
        &self,
        run: &Run,
        repair: &Repair,
    ) -> Result<Option<(Step, Continuation)>, RepairError> {
        let (runtime, fails) = (&self.runtime, repair.edits.iter().any(|edit| edit.kind == EditKind::Fail));
        let Some(first) =
            repair.outcomes().next().filter(|_| run.is_open() && repair.child.is_none() && runtime.owns(run))
        else {
            return match (fails, run.is_open() && repair.child.is_none()) {
                (false, _) => Ok(None),
                (true, true) => refuse(
                    "only the run's own version can fail its call: use that binary, or upgrade the run",
                ),
                (true, false) => refuse("only an open call can be failed, and the run has ended"),
            };
        };
        let mut resting = Walker::resting(runtime, run, Reach::All).await?.ok_or(RepairError::Busy)?;
        let work = resting.open.work.iter();
        let steps: Vec<_> =
            work.map(|step| EditableStep::at(step.node, path(&step.frames, &step.iterations))).collect();
        let is_named =
            |step: &EditableStep<'_>| repair.outcomes().any(|edit| step.is_named(runtime, &edit.name));
        // The call may be in a branch that has failed.
        if !fails && !steps.iter().any(is_named) && !failed_branches(runtime, run).await?.is_empty() {
            return Ok(None);
        }
        if repair.outcomes().count() > 1 {
            return refuse("each open call has a commit of its own, so one repair gives or fails only one");
        }
        let instance = resting
            .open
            .work
            .swap_remove(one_call(runtime, &steps, &first.name, None).map_err(RepairError::Refused)?);
        let branch: Vec<_> = instance.frames.iter().map(|frame| frame.index).collect();
        Ok(Some((instance, edit::part_of(&mut resting.left, &branch).clone())))
    }

    /// Commits an open call in place of its function.
    async fn commit_edited(
        &self,
        request: &Request<'_>,
        mut instance: Step,
        mut left: Continuation,
    ) -> Result<(Entry, Edited), RepairError> {
        let runtime = &self.runtime;
        let Request { run, repair, .. } = *request;
        self.rows().learn_time().await?;
        load_values(runtime, &run.actor, &mut left).await?;
        let node = runtime.node(instance.node)?;
        let around =
            glue::load(runtime, &run.actor.of, node.resume, &instance.frames, Vec::new()).await?.frames;
        let mut actor = Actor::client_or_sweep(run.actor.run.clone(), run.record.term.clone());
        let edited = Editor { runtime, repair, actor: &actor, around: &around, failure: None }
            .apply(&mut left)
            .map_err(RepairError::Refused)?;
        let entry =
            Entry::new(runtime, repair, &edited, DecidingRow::Call(instance.home(runtime.definition)?));
        if request.mode == RepairMode::DryRun {
            return Ok((entry, edited));
        }
        self.record(request, &entry).await?;
        // No event is delivered again if this client crashes after the commit.
        self.rows().check_by(run, self.rows().soon()).await?;
        let result = edited.given.first().map(|(_, result)| result.clone());
        actor.event = entry.mark;
        (instance.actor, instance.ran) =
            (actor, Ran { times: 1, is_err: result.as_deref().is_none_or(codec::is_err) });
        instance.excerpt = result.unwrap_or_default();
        let settled = match left {
            Continuation::Failed(failure) => {
                Some(commit::commit_end(runtime, &instance, Ended::Failed(failure)).await?)
            }
            next => Committer::new(runtime).commit_continuation(&mut instance, next).await?.into_outcome(),
        };
        if let Some(settled) = settled {
            dead_letter::dispatch_abandoned(runtime, instance, settled, 1).await?;
        }
        Ok((entry, edited))
    }

    /// Redrives or moves a run, with the edits in it or in its child.
    async fn continue_edited(&self, request: &Request<'_>) -> Result<(Entry, Edited), RepairError> {
        let Request { run, repair, .. } = *request;
        if !Operation::Repair.fits(run) {
            let key = run.record.key.escape_debug();
            return match (parent_of(run), Status::of(run)) {
                (Some(parent), _) => {
                    refuse(format!("the run is a child of {parent}: repair that one with `--child {key}`"))
                }
                (None, Status::Returned) => refuse("the run has returned: fork it from an earlier call"),
                (None, _) => Err(RepairError::Busy),
            };
        }
        if request.mode == RepairMode::DryRun && start::peek_retired(&self.runtime).await? {
            return Err(RedriveError::Retired.into());
        }

        let child = self.child_to_edit(request).await?;
        let of = child.as_ref().unwrap_or(run).actor.of;
        let redrive = |record| carryover::Request {
            upgrades: repair.upgrades,
            back_to: &repair.back_to,
            repeats: &repair.repeats,
            edits: Some(Edits { repair, of, record }),
            keeps_expiry: false,
        };
        let plan = match carryover::plan_redrive(&self.runtime, run, redrive(None)).await {
            // Whatever has continued the run has deleted its stored values.
            Err(_) if self.rows().run(&run.actor.of.redriven()).await?.is_some() => {
                return Err(RepairError::Overtaken);
            }
            Err(RedriveError::OwnErr) => return refuse(self.ways_back(run, back::OWN_ERR).await?),
            plan => plan?,
        };
        let Some(edited) = plan.as_ref().and_then(Plan::edited).cloned() else {
            return refuse("the run does not wait for that child any more");
        };
        let mut edited = edited.map_err(RepairError::Refused)?;
        let rewound = plan.map(|plan| plan.rewound()).unwrap_or_default();
        self.report_rewind(request, rewound, &mut edited).await?;

        let mut entry = Entry::new(&self.runtime, repair, &edited, DecidingRow::Run(of.redriven()));
        entry.child = child.as_ref().map(|child| child.record.key.clone());
        if request.mode == RepairMode::DryRun {
            return Ok((entry, edited));
        }

        if let Some(child) = &child {
            entry.append(&self.runtime, &child.actor, 0).await?;
        }
        self.record(request, &entry).await?;
        match self.carry_over(run, redrive(Some(&entry))).await {
            // The deciding row says what has become of the repair.
            Err(RedriveError::Busy) if child.is_none() => {}
            done => _ = done?,
        }
        Ok((entry, edited))
    }

    async fn record(&self, request: &Request<'_>, entry: &Entry) -> Result<(), Fault> {
        Box::pin(self.note_repair(request.run, request.repair)).await?;
        entry.append(&self.runtime, &request.run.actor, request.recorded).await
    }

    async fn child_to_edit(&self, request: &Request<'_>) -> Result<Option<Run>, RepairError> {
        let (Some(name), mut all) = (&request.repair.child, Vec::new()) else { return Ok(None) };
        self.failed_descendants(&request.run.actor.run, &mut all).await?;
        let is_named =
            |(guest, child): &(Core, Run)| child.record.key == *name || guest.runtime.definition.name == name;
        match &all.iter().filter(|child| is_named(child)).collect::<Vec<_>>()[..] {
            [(_, child)] => Ok(Some(child.clone())),
            _ => {
                let keys = listed(all.iter().map(|(_, child)| &child.record.key));
                refuse(format!(
                    "{} must name one child that has ended without a value; their keys are {keys}",
                    listed([name])
                ))
            }
        }
    }
}

/// A repair of a run as it was read.
#[derive(Clone, Copy)]
struct Request<'a> {
    run: &'a Run,
    repair: &'a Repair,
    mode: RepairMode,
    /// How many records the run had.
    recorded: usize,
}

impl RepairError {
    /// The same error without the keys of the run's maps.
    #[doc(hidden)]
    pub fn without_values(self) -> Self {
        match self {
            RepairError::Refused(why) => RepairError::Refused(splice::without_keys(&why).to_owned()),
            other => other,
        }
    }
}

impl RunRepair {
    pub(in crate::client) fn new(
        key: &str,
        record: RepairRecord,
        Edited { next, repeats, warnings, .. }: Edited,
    ) -> Self {
        RunRepair { key: key.to_owned(), record, is_repeated: false, next, repeats, warnings }
    }

    pub(in crate::client) fn repeated(key: &str, entry: Entry) -> Self {
        RunRepair {
            is_repeated: true,
            ..RunRepair::new(key, RepairRecord::of(entry, true), Edited::default())
        }
    }
}

pub(in crate::client) fn refuse<T>(why: impl Into<String>) -> Result<T, RepairError> {
    Err(RepairError::Refused(why.into()))
}

impl From<RedriveError> for RepairError {
    fn from(error: RedriveError) -> Self {
        match error {
            RedriveError::Busy => RepairError::Busy,
            RedriveError::Child { why, .. } if matches!(*why, RedriveError::Busy) => RepairError::Busy,
            RedriveError::Child { why, .. } if matches!(*why, RedriveError::OtherDeployment(_)) => {
                RepairError::Refused(
                    "a child of the run is of another version: repair the run with `--upgrade`".to_owned(),
                )
            }
            RedriveError::TooOften => RepairError::Refused(format!(
                "the run was migrated, redriven or repaired {MAX_REDRIVES} times: fork it"
            )),
            RedriveError::Fault(fault) => RepairError::Fault(fault),
            RedriveError::NoSuchRun(run) => RepairError::NoSuchRun(run),
            other => RepairError::Refused(chain(&other)),
        }
    }
}

impl From<RunError> for RepairError {
    fn from(error: RunError) -> Self {
        match error {
            RunError::Fault(fault) => RepairError::Fault(fault),
            RunError::NoSuchRun(run) => RepairError::NoSuchRun(run),
            other => RepairError::Refused(chain(&other)),
        }
    }
}

impl From<OtherDeployment> for RepairError {
    fn from(other: OtherDeployment) -> Self {
        RepairError::Refused(format!(
            "{other}, or repair it with `--upgrade` if the lock file has its version"
        ))
    }
}
