//! Moves the open runs of other definitions to this one.

use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, future::BoxFuture, stream};
use jointlambda_lock::Refusal;
use serde::Serialize;
use thiserror::Error;

use crate::{
    backoff,
    carryover::{self, Obstacle, OpenRun, Request},
    client::{Client, Core, RedriveError},
    error::Fault,
    id::RunId,
    protocol::end,
    store::runs::Run,
};

/// How many runs one call of [`Client::upgrade_all`] covers.
pub const MAX_UPGRADED: usize = 100_000;

/// How many runs move concurrently.
const AT_ONCE: usize = 128;

/// How often a sender tries to move a run that is in a call, and the pause between tries.
const TRIES: u32 = 20;
const PAUSE: Duration = Duration::from_millis(250);

/// Whether an upgrade changes anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpgradeMode {
    /// Runs move.
    Move,
    /// Runs are translated in memory, and nothing is written.
    DryRun,
}

/// What an upgrade has done with one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct RunUpgrade {
    /// Its key.
    pub key: String,
    /// The hash of the definition that it had, as `#[upgrade(from = …)]` takes it. `None` if that had no `lock`.
    pub from: Option<String>,
    /// The sites where it waited, as the lock file names them.
    pub sites: Vec<String>,
    /// What has become of it.
    #[serde(flatten)]
    pub outcome: Upgraded,
}

/// What has become of a run in an upgrade.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
#[non_exhaustive]
pub enum Upgraded {
    /// It continues on this definition. After a dry run: it could.
    Moved,
    /// It has ended, or is on this definition already.
    Needless,
    /// Its workers are in a call. It can move when it only waits, or when they are gone.
    Busy,
    /// It cannot be translated, and was not changed.
    Refused {
        /// The reason.
        why: String,
        /// What to write.
        help: String,
    },
}

/// The reason why an upgrade has stopped.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum UpgradeError {
    /// The workflow has no lock file.
    #[error(
        "the workflow has no lock file, so its runs cannot migrate: write `#[workflow(lock = \"NAME.lock\")]`"
    )]
    NoLock,
    /// The lock file is damaged or stale.
    #[error("{0}")]
    Lock(String),
    /// Nothing would continue the runs. AWS and Alibaba Cloud cannot tell.
    #[error("no worker runs this version: start one, and then migrate runs to it")]
    NoWorker,
    /// There is no such run.
    #[error("there is no run {0}")]
    NoSuchRun(RunId),
    /// The stores failed. It is safe to upgrade again.
    #[error(transparent)]
    Fault(#[from] Fault),
}

impl<W> Client<W> {
    /// Moves a run of another definition in the lock file to this one, unless workers of its version are in one of its
    /// calls. AWS and Alibaba Cloud cannot tell, so there an open call is made again, with the same id. Its key, tickets, messages
    /// and children stay valid, and its waits keep their times. Idempotent.
    ///
    /// The run keeps its start time, and a deadline that the workflow states. A default deadline grows by the waits that the new
    /// version adds, except in a child. Afterwards `status` prints a new ticket for each wait for a signal, and both tickets
    /// work. If the old code still finishes an open call, that result is discarded. A sweep finishes a migration that was
    /// interrupted, so that run may continue a few minutes late.
    ///
    /// A run migrates at most 100 times. A redrive or a repair of an open run counts towards this limit, except a repair that
    /// only gives or fails a running call. A release in place does not count, and the redrives of an ended run have a separate
    /// limit of 100.
    ///
    /// # Errors
    /// The lock file cannot be used, the run does not exist, or the stores fail.
    pub async fn upgrade(&self, run: &RunId, mode: UpgradeMode) -> Result<RunUpgrade, UpgradeError> {
        self.core.signing_unless(mode == UpgradeMode::DryRun).await?.upgrade(run, mode).await
    }

    /// Like [`upgrade`](Self::upgrade), for up to [`MAX_UPGRADED`] open runs of other definitions. `progress` gets how many are
    /// done, and how many there are.
    ///
    /// # Errors
    /// The lock file cannot be used, or the stores fail.
    pub async fn upgrade_all(
        &self,
        mode: UpgradeMode,
        progress: impl Fn(usize, usize) + Send + Sync,
    ) -> Result<Vec<RunUpgrade>, UpgradeError> {
        self.core.signing_unless(mode == UpgradeMode::DryRun).await?.upgrade_all(mode, &progress).await
    }

    /// Like [`redrive`](Self::redrive), and also continues a run of another definition in the lock file on this one. A call that
    /// is made again keeps its id.
    ///
    /// # Errors
    /// Also [`RedriveError::Refused`], if the run cannot be translated.
    pub async fn redrive_upgraded(&self, run: &RunId) -> Result<RunId, RedriveError> {
        self.core.signing().await?.redrive(run, Request { upgrades: true, ..Request::default() }).await
    }

    /// Encodes a waiting run of another definition, for `testing::upgrade`. `None` if it is no such run.
    #[doc(hidden)]
    pub async fn save(&self, run: &RunId) -> Result<Option<Bytes>, Fault> {
        self.core.located().await?.save(run).await
    }
}

impl Core {
    fn upgrade<'a>(
        &'a self,
        run: &'a RunId,
        mode: UpgradeMode,
    ) -> BoxFuture<'a, Result<RunUpgrade, UpgradeError>> {
        Box::pin(async move {
            self.check_ready(mode).await?;
            let latest =
                self.rows().latest(run).await?.ok_or_else(|| UpgradeError::NoSuchRun(run.clone()))?;
            self.upgrade_one(latest, mode).await
        })
    }

    fn upgrade_all<'a>(
        &'a self,
        mode: UpgradeMode,
        progress: &'a (dyn Fn(usize, usize) + Send + Sync),
    ) -> BoxFuture<'a, Result<Vec<RunUpgrade>, UpgradeError>> {
        Box::pin(async move {
            self.check_ready(mode).await?;
            let keys = self.open_of_other_versions(MAX_UPGRADED).await?;
            let (count, mut all) = (keys.len(), Vec::new());
            let each = stream::iter(keys).map(|key| async move {
                let Some(run) = key.as_run() else { return Ok(None) };
                let Some(run) = self.rows().run(&run).await? else { return Ok(None) };
                let Some(run) = Some(self.rows().resolve(run).await?).filter(|run| run.state.end().is_none())
                else {
                    return Ok(None);
                };
                self.upgrade_one(run, mode).await.map(Some)
            });
            let mut each = each.buffer_unordered(AT_ONCE);
            for done in 1..=count {
                all.extend(each.try_next().await?.flatten());
                progress(done, count);
            }
            Ok(all)
        })
    }

    fn upgrade_one(&self, run: Run, mode: UpgradeMode) -> BoxFuture<'_, Result<RunUpgrade, UpgradeError>> {
        Box::pin(async move {
            let from = Core::definition_of(&run);
            let mut told = RunUpgrade {
                key: run.record.key.clone(),
                from,
                sites: Vec::new(),
                outcome: Upgraded::Needless,
            };
            if self.runtime.owns(&run) || run.state.end().is_some() {
                return Ok(told);
            }
            let moved = async {
                let open = OpenRun::read_for_operator(&self.runtime, &run).await?;
                told.sites = open.sites();
                if mode == UpgradeMode::Move {
                    carryover::move_run(&self.runtime, open).await
                } else {
                    carryover::plan_move(&open).await.map(drop)
                }
            };
            told.outcome = match moved.await {
                Ok(()) => Upgraded::Moved,
                Err(Obstacle::Busy) => Upgraded::Busy,
                Err(Obstacle::Refused(Refusal { why, help })) => Upgraded::Refused { why, help },
                Err(Obstacle::Lock(error)) => return Err(UpgradeError::Lock(error.to_string())),
                // Its end has deleted its values. Another process may have moved it, to any definition.
                Err(Obstacle::Fault(_)) if end::has_ended(&self.runtime, &run.actor).await? => Upgraded::Busy,
                Err(Obstacle::Fault(fault)) if fault.is_of_the_code() => {
                    Upgraded::Refused { why: fault.to_string(), help: "cancel the run".to_owned() }
                }
                Err(Obstacle::Fault(fault)) => return Err(fault.into()),
            };
            Ok(told)
        })
    }

    fn save<'a>(&'a self, run: &'a RunId) -> BoxFuture<'a, Result<Option<Bytes>, Fault>> {
        Box::pin(async move {
            let Some(run) = self.rows().latest(run).await?.filter(|run| !self.runtime.owns(run)) else {
                return Ok(None);
            };
            match OpenRun::read_for_operator(&self.runtime, &run).await {
                Ok(open) => open.save().await.map(Some),
                Err(Obstacle::Fault(fault)) => Err(fault),
                Err(_) => Ok(None),
            }
        })
    }

    /// Moves a run that cannot read a message of this definition. Returns whether it has moved.
    pub(in crate::client) async fn moves_for_message(&self, run: &RunId) -> Result<bool, Fault> {
        for _ in 0..if self.runtime.options.upgrades_manually { 0 } else { TRIES } {
            let Some(latest) = self.rows().latest(run).await?.filter(|run| !self.runtime.owns(run)) else {
                break;
            };
            if matches!(self.check_ready(UpgradeMode::Move).await, Err(error) if !matches!(error, UpgradeError::Fault(_)))
            {
                break;
            }
            match async {
                carryover::move_run(&self.runtime, OpenRun::read(&self.runtime, &latest).await?).await
            }
            .await
            {
                Err(Obstacle::Busy) if latest.is_open() => backoff::pause(PAUSE).await,
                Err(Obstacle::Fault(fault)) if !fault.is_of_the_code() => return Err(fault),
                // Another process may have been faster.
                _ => break,
            }
        }
        Ok(self.rows().latest(run).await?.is_some_and(|run| self.runtime.owns(&run)))
    }

    async fn check_ready(&self, mode: UpgradeMode) -> Result<(), UpgradeError> {
        self.runtime
            .described()
            .ok_or(UpgradeError::NoLock)?
            .file()
            .map_err(|error| UpgradeError::Lock(error.to_string()))?;
        if mode == UpgradeMode::Move && self.runtime.is_unserved(self.runtime.deployment).await? {
            return Err(UpgradeError::NoWorker);
        }
        Ok(())
    }
}
