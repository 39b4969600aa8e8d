//! Transactions of the user, in which a table can create rows.

use futures_util::future::BoxFuture;
use thiserror::Error;

/// A transaction of a driver for PostgreSQL. The features `sqlx` and `tokio-postgres` implement it.
// `Driver` lets another crate implement this for the types of a third.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is no transaction of PostgreSQL",
    note = "pass `&mut tx`, and turn on the feature `sqlx` or `tokio-postgres` of jointlambda"
)]
pub trait Transaction<Driver>: Send {
    /// Runs a statement. Returns the first column of its first row, which is a `bytea`.
    #[doc(hidden)]
    fn run(&mut self, statement: String, params: Vec<Param>) -> Queried<'_>;
}

/// A [`Transaction`] without its type.
pub trait Sql: Sync {
    /// See [`Transaction::run`].
    fn run(&self, statement: String, params: Vec<Param>) -> Queried<'_>;
}

/// The response to a statement.
pub type Queried<'a> = BoxFuture<'a, Result<Option<Vec<u8>>, TransactionError>>;

/// A parameter of a statement.
#[derive(Clone)]
pub enum Param {
    /// A `text`.
    Text(Option<String>),
    /// An `int8`.
    Number(Option<i64>),
    /// A `bytea`.
    Bytes(Vec<u8>),
    /// A `text[]`.
    Texts(Vec<String>),
    /// A `bytea[]`.
    Blobs(Vec<Vec<u8>>),
}

/// A statement of jointlambda has failed in your transaction, which is now aborted.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("the transaction has failed: {message}")]
pub struct TransactionError {
    /// PostgreSQL's SQLSTATE, if it has responded. After `40001` and `40P01`, repeat the transaction.
    pub code: Option<String>,
    /// The message of PostgreSQL, or of the driver.
    pub message: String,
}

impl From<TransactionError> for crate::error::StoreError {
    fn from(error: TransactionError) -> Self {
        match error.code.as_deref().unwrap_or_default() {
            // A conflict with another transaction, or a deadlock.
            "40001" | "40P01" => Self::Throttled,
            // A permission or a schema is missing, or the transaction is read-only.
            code if ["42", "3F", "25006"].iter().any(|class| code.starts_with(class)) => {
                Self::Denied(error.to_string())
            }
            _ => Self::Unknown(error.to_string()),
        }
    }
}
