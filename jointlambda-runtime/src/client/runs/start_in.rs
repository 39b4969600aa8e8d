//! Starts a run in the caller's transaction.
//!
//! The run row is inserted together with its events. If the run begins with more than plain calls, the event goes to the sweeper.

use std::{marker::PhantomData, sync::OnceLock};

use tokio::sync::Mutex;

use crate::client::{Client, StartError};
use crate::{
    backend::{Param, Queried, Sql, Transaction, TransactionError},
    id::RunId,
    lang::{machine::Workflow, untyped::AnyInput},
};

impl<W: Workflow> Client<W> {
    /// Like [`start`](Self::start), in a transaction on the database of the runs. The run exists exactly if the
    /// transaction commits, and begins then. Until then, another start of this key waits.
    ///
    /// This takes a transaction of sqlx, tokio-postgres or deadpool-postgres. Every isolation level works, and so does PgBouncer.
    /// After the commit, an idle worker begins the run within about 100 ms.
    ///
    /// Large inputs and tags are stored outside the transaction. After a rollback, they expire.
    ///
    /// If the transaction has `synchronous_commit = off` or `local`, this raises the setting to `on` for that transaction. The
    /// run may begin as soon as the commit is visible, so the commit must be durable. Other values, such as `remote_write`, stay
    /// as they are.
    ///
    /// # Errors
    /// Those of `start`, or the transaction is on another database, even a copy of the right one. Only
    /// [`StartError::Transaction`] aborts the transaction.
    pub async fn start_in<D>(
        &self,
        transaction: &mut impl Transaction<D>,
        key: &str,
        input: W::Input,
    ) -> Result<RunId, StartError> {
        let lent = Lent { transaction: Mutex::new(transaction), error: OnceLock::new(), driver: PhantomData };
        match self.core.signing().await?.start_within(Some(&lent), key, AnyInput::of(input)).await {
            Ok((run, _)) => Ok(run),
            Err(error) => Err(lent.error.get().cloned().map_or(error, StartError::Transaction)),
        }
    }
}

struct Lent<'t, T, D> {
    transaction: Mutex<&'t mut T>,
    /// Kept as it is, because the caller may need its code.
    error: OnceLock<TransactionError>,
    driver: PhantomData<fn() -> D>,
}

impl<T: Transaction<D>, D> Sql for Lent<'_, T, D> {
    fn run(&self, statement: String, params: Vec<Param>) -> Queried<'_> {
        Box::pin(async move {
            let done = self.transaction.lock().await.run(statement, params).await;
            done.inspect_err(|error| _ = self.error.set(error.clone()))
        })
    }
}
