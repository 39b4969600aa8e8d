//! Transactions of the user's driver for PostgreSQL: for `start_in`, and for `#[function(transaction)]`.

#[cfg(feature = "sqlx")]
mod with_sqlx;
#[cfg(feature = "tokio-postgres")]
mod with_tokio_postgres;

use futures_util::future::BoxFuture;
use jointlambda_runtime::{
    Fault,
    backend::{Param, Queried, Sql, StoreError, Transaction, TransactionError},
    current::call,
    transaction::{Handover, Open},
};
use tokio::sync::Mutex;

/// How long after its function's timeout a transaction may be idle.
const COMMIT_MS: u128 = 10_000;
/// Has a row unless the transaction that we began has ended.
const IS_OURS: &str = "select ''::bytea where current_setting('jointlambda.transaction', true) = 'open'";

/// Runs `work` in a transaction, which commits if it returns `Ok`. Write it as the last expression of a
/// `#[function(transaction)]`: the SQL then takes effect exactly if the outcome of the call is committed.
///
/// `pool` is a `sqlx::PgPool` or a `deadpool_postgres::Pool` for the database of the runs.
///
/// To choose an isolation level, make `set transaction isolation level …` the first statement of `work`.
///
/// The call runs again if the pool has no connection. If the connection is lost, the SQL rolls back and the call runs again,
/// unless PostgreSQL has already committed. If the worker freezes, the SQL rolls back after the function's timeout plus 10 s.
///
/// Never execute the statement `commit` in `work`, because that commits the SQL without the call's outcome. If `work` then
/// returns, the call fails and is not retried. If `work` then panics, or the worker crashes, the call may run again and apply the
/// SQL twice.
///
/// # Streams
/// In a function with `transaction`, a stream's `write` and `resume` run their closure from the start, and return the value that
/// it produces this time. No work can be skipped, because the SQL of an earlier execution has rolled back. Use such a stream only
/// to report progress. A client may receive the complete output of one execution, and then see the output of another execution
/// replace it. Even the last output may come from an execution whose SQL has not committed.
///
/// # Errors
/// The error of `work`, or a deferred constraint fails. In a run, a lost connection, a conflict and a deadlock are no
/// `Err`: the call is made again.
///
/// # Panics
/// In a run, if the function lacks `transaction`, or calls this twice. Also in a task that a function has spawned.
pub async fn transaction<P: Pool, T, E: From<TransactionError>>(
    pool: &P,
    work: impl AsyncFnOnce(&mut P::Connection) -> Result<T, E>,
) -> Result<T, E> {
    let handover = Handover::take();
    let mut begun = match pool.begin(begin()).await {
        Ok(begun) => begun,
        Err(error) => return Err(lost(handover, error).into()),
    };
    match work(P::connection(&mut begun)).await {
        Ok(value) => Ok(keep(Box::new(begun), handover).await.map(|()| value)?),
        Err(error) => {
            roll_back(Box::new(begun), handover).await;
            Err(error)
        }
    }
}

/// A pool of connections for [`transaction`].
#[diagnostic::on_unimplemented(
    note = "pass a `&sqlx::PgPool` with the feature `sqlx` of jointlambda, or a `&deadpool_postgres::Pool` with its feature `tokio-postgres`"
)]
pub trait Pool: Sync {
    /// What the statements run on.
    type Connection;
    #[doc(hidden)]
    type Begun: Begun;
    #[doc(hidden)]
    fn begin(&self, script: String) -> Done<'_, Self::Begun>;
    #[doc(hidden)]
    fn connection(begun: &mut Self::Begun) -> &mut Self::Connection;
}

/// A transaction that owns its connection. Dropping it rolls it back.
#[doc(hidden)]
pub trait Begun: Transaction<Drivers> + 'static {
    fn commit(self: Box<Self>) -> Done<'static>;
    fn roll_back(self: Box<Self>) -> Done<'static>;
}

/// Marks the implementations of this crate.
#[doc(hidden)]
pub enum Drivers {}

type Done<'a, T = ()> = BoxFuture<'a, Result<T, TransactionError>>;

/// Only `set` follows the `begin`, so that the user can still choose an isolation level. The timeout frees the locks of a
/// worker that is frozen.
fn begin() -> String {
    let idle_ms = i32::try_from(call().remaining().as_millis() + COMMIT_MS).map(|ms| ms.to_string());
    let idle_ms = idle_ms.as_deref().unwrap_or("default");
    format!(
        "begin; set local jointlambda.transaction = 'open'; set local idle_in_transaction_session_timeout = {idle_ms}"
    )
}

/// Leaves a transaction to the runtime, or commits it in a direct call.
fn keep(mut begun: Box<dyn Begun>, handover: Option<Handover>) -> Done<'static> {
    Box::pin(async move {
        let checked = async {
            // At the commit, a broken constraint would look like an outage, and the call would be repeated.
            begun.run("set constraints all immediate".to_owned(), Vec::new()).await?;
            begun.run(IS_OURS.to_owned(), Vec::new()).await
        };
        match (checked.await, handover) {
            (Ok(Some(_)), None) => begun.commit().await,
            (Ok(Some(_)), Some(handover)) => {
                handover.leave(Ok(Box::new(Left(Mutex::new(Some(begun))))));
                Ok(())
            }
            (refused, handover) => {
                roll_back(begun, handover).await;
                Err(refused.err().unwrap_or_else(ended))
            }
        }
    })
}

async fn roll_back(mut begun: Box<dyn Begun>, handover: Option<Handover>) {
    let is_ours = begun.run(IS_OURS.to_owned(), Vec::new()).await;
    match (begun.roll_back().await, handover) {
        // A retry would repeat what the function has committed.
        (_, Some(handover)) if is_ours == Ok(None) => handover.leave(Err(Fault::Bound(ended().message))),
        (Err(error), handover) => _ = lost(handover, error),
        // A statement has failed. Only the function's `Err` tells whether that was a conflict.
        (Ok(()), Some(handover)) if is_ours.is_err() => handover.leave(Err(StoreError::Throttled.into())),
        (Ok(()), _) => {}
    }
}

/// Has the call made again.
fn lost(handover: Option<Handover>, error: TransactionError) -> TransactionError {
    if let Some(handover) = handover {
        handover.leave(Err(StoreError::Unavailable(error.to_string()).into()));
    }
    error
}

fn ended() -> TransactionError {
    TransactionError {
        code: None,
        message:
            "the function has ended its transaction itself: return `Ok` to commit, or `Err` to roll back"
                .to_owned(),
    }
}

/// A transaction that the runtime holds.
struct Left(Mutex<Option<Box<dyn Begun>>>);

impl Sql for Left {
    fn run(&self, statement: String, params: Vec<Param>) -> Queried<'_> {
        Box::pin(async move { self.0.lock().await.as_mut().ok_or_else(ended)?.run(statement, params).await })
    }
}

impl Open for Left {
    fn commit(&self) -> Done<'_> {
        Box::pin(async move { self.0.lock().await.take().ok_or_else(ended)?.commit().await })
    }
}
