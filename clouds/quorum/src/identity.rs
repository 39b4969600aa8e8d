//! The row by which a store shows that it has been in its quorum from the start. A store that has forgotten rows could
//! decide them again, so one without this row counts as down.
//!
//! The identity is the row's body, or one of its times in the run index. Releases up to a21105e read only the time of its check,
//! which TableStore expires by its age. Moving the entry renews that time, makes their identity last, and cannot create one.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::future::{join_all, try_join_all};
use jointlambda_providers::bounds::FOR_EVER;
use jointlambda_runtime::{
    backend::{Arrival, Band, Check, Created, IndexPart, Look, NewRow, Row, StoreError},
    id::{DeploymentId, Digest, Incarnation, ObjectKey, ObjectsOf, RowKey, RunId},
    random,
};
use thiserror::Error;

use crate::{
    ALL, Quorum, Result,
    store::{Store, lost},
};

/// Identity rows are in the run index under this id, which is that of no deployment.
pub const INDEXED_UNDER: DeploymentId = DeploymentId(0);
const PART: IndexPart = IndexPart { deployment: INDEXED_UNDER, band: Band::Ended };
/// TableStore keeps a cell for a day at least.
const RENEW_AFTER_MS: u64 = 6 * 3_600_000;
/// How long the rows and objects of an examination are kept.
const EXAMINED_FOR_MS: u64 = 600_000;

pub(crate) const NO_INIT: &str = "the quorum is not initialised: run the workflow's `quorum init` once";

/// What [`Quorum::init`] did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Init {
    /// It wrote identity rows.
    Done,
    /// All stores had theirs.
    AlreadyDone,
}

/// Why a quorum cannot be initialised.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum InitError {
    /// A store failed. It is safe to try again.
    #[error("initialising needs all three stores, and `{0}` failed: {1}")]
    Store(Arc<str>, StoreError),
    /// A store lacks its identity, and others have theirs.
    #[error(
        "the store `{0}` has lost its rows, and cannot join its quorum again: raise `generation` in `[quorum]`"
    )]
    Forgot(Arc<str>),
    /// A store has runs, and no identity.
    #[error("the store `{0}` already holds runs: raise `generation` in `[quorum]`")]
    NotEmpty(Arc<str>),
    /// Two stores show each other's rows.
    #[error("the stores `{0}` and `{1}` are the same: give each a server or region of its own")]
    Same(Arc<str>, Arc<str>),
}

/// What [`Quorum::examine`] found of a store that works.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Examined {
    /// How many milliseconds its clock is ahead of this machine's.
    pub ahead_ms: i64,
    /// For how long it has kept an expired row of an earlier examination.
    pub unremoved_for: Duration,
}

impl Quorum {
    /// Writes the identity rows. It can be repeated after a failure.
    ///
    /// # Errors
    /// A store is down or not new, or two are the same.
    pub async fn init(&self) -> Result<Init, InitError> {
        let name = |at: usize| self.stores[at].backend.name.clone();
        let failed = |at: usize| move |error| InitError::Store(name(at), error);
        if let Some(at) = self.stores.iter().position(|store| store.is_lost) {
            return Err(failed(at)(lost()));
        }
        let read = |at, of: usize| async move {
            self.table(at).get(&self.stores[of].identity).await.map_err(failed(at))
        };
        let rows = try_join_all(ALL.map(|at| read(at, at))).await?;
        match rows.iter().flatten().filter(|row| is_identity(row)).count() {
            3 => return Ok(Init::AlreadyDone),
            // All stores get a mark before any gets its identity. So a store without either has lost it.
            0 => {
                for at in ALL {
                    if !self.table(at).runs(None, 1).await.map_err(failed(at))?.keys.is_empty() {
                        return Err(InitError::NotEmpty(name(at)));
                    }
                    let mark = Arrival::at(0, Arrival::NEVER_FULL, FOR_EVER);
                    self.table(at).arrive(&self.stores[at].identity, mark).await.map_err(failed(at))?;
                    for earlier in 0..at {
                        if read(at, earlier).await?.is_some() {
                            return Err(InitError::Same(name(earlier), name(at)));
                        }
                    }
                }
            }
            _ => {
                rows.iter().position(Option::is_none).map_or(Ok(()), |at| Err(InitError::Forgot(name(at))))?
            }
        }
        for at in ALL {
            let check = Some(Check { part: PART, at: self.table(at).now() });
            let row = NewRow { body: self.place.to_string().into(), check, expires_at: FOR_EVER, run: None };
            self.table(at).create(&self.stores[at].identity, row).await.map_err(failed(at))?;
        }
        Ok(Init::Done)
    }

    /// Tries each store by itself: its identity, and a write and a read of a row and of an object.
    pub async fn examine(&self) -> Vec<Result<Examined>> {
        join_all(self.stores.each_ref().map(|store| examine(store))).await
    }

    /// Like [`examine`](Self::examine), for the store at one position.
    ///
    /// # Errors
    /// The store is lost, fails, or has no identity.
    pub async fn examine_store(&self, position: usize) -> Result<Examined> {
        examine(&self.stores[position]).await
    }
}

/// The key of the identity row of the store at a position.
pub(crate) fn key(place: &str, position: usize) -> RowKey {
    RowKey::from_stored(format!("q/{}/{position}", Digest::of(place.as_bytes())))
}

pub(crate) fn missing() -> StoreError {
    StoreError::Denied("it has no identity row".to_owned())
}

pub(crate) async fn verify(store: &Store) -> Result<()> {
    let table = &store.backend.table;
    let row = table.get(&store.identity).await?.filter(is_identity).ok_or_else(missing)?;

    let now = table.now();
    if row.check_at.is_some_and(|renewed_at| now.abs_diff(renewed_at) > RENEW_AFTER_MS) {
        // A client may lack the permission. Sweepers come here every minute.
        _ = table
            .postpone(
                &store.identity,
                Look { next: Check { part: PART, at: now }, looked_at: now, inc: None },
            )
            .await;
    }
    Ok(())
}

/// Whether a row has more than the mark of an unfinished `init`.
fn is_identity(row: &Row) -> bool {
    row.body.is_some() || row.check_at.is_some() || row.looked_at.is_some()
}

async fn examine(store: &Store) -> Result<Examined> {
    if store.is_lost {
        return Err(lost());
    }
    verify(store).await?;
    let (table, objects, nonce) =
        (&store.backend.table, &store.backend.objects, random::rng().u64(..).to_string());
    table.ask_time().await?;
    let (of, now) = (Incarnation::of(&RunId::derive("", &nonce), 0), table.now());
    let (digest, bytes, expires_at) =
        (Digest::of(nonce.as_bytes()), Bytes::from(nonce), now + EXAMINED_FOR_MS);
    let (key, object) = (RowKey::value(&of, &digest), ObjectKey::new(&of, &digest));
    let row = NewRow { body: bytes.clone(), expires_at, ..NewRow::default() };
    table.create(&key, row.clone()).await?;
    objects.put_until(&object, bytes.clone(), expires_at).await?;
    let read = [table.get(&key).await?.and_then(|row| row.body), objects.get(&object, bytes.len()).await?];
    if read.iter().any(|read| read.as_ref() != Some(&bytes)) {
        return Err(StoreError::Corrupt("it does not return what was just written".to_owned()));
    }
    objects.delete_run(&of, ObjectsOf::Run).await?;
    let unremoved_ms = match table.create(&RowKey::from_stored("q/expiry"), row).await? {
        Created::Exists(earlier) => now.saturating_sub(earlier.expires_at),
        Created::New => 0,
    };
    Ok(Examined { ahead_ms: table.ahead_ms(), unremoved_for: Duration::from_millis(unremoved_ms) })
}
