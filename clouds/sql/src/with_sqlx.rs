//! The driver sqlx.

use futures_util::TryFutureExt as _;
use jointlambda_runtime::backend::{Param, Queried, Transaction, TransactionError};
use sqlx::{AssertSqlSafe, PgConnection, PgPool, PgTransaction};

use crate::{Begun, Done, Drivers, Pool};

impl Transaction<Drivers> for PgTransaction<'_> {
    fn run(&mut self, statement: String, params: Vec<Param>) -> Queried<'_> {
        let query =
            params.into_iter().fold(
                sqlx::query_scalar(AssertSqlSafe(statement)),
                |query, param| match param {
                    Param::Text(value) => query.bind(value),
                    Param::Number(value) => query.bind(value),
                    Param::Bytes(value) => query.bind(value),
                    Param::Texts(value) => query.bind(value),
                    Param::Blobs(value) => query.bind(value),
                },
            );
        // A prepared statement would not pass every pooler, and would keep the plan for an empty table.
        Box::pin(query.persistent(false).fetch_optional(&mut **self).map_err(failed))
    }
}

impl Pool for PgPool {
    type Connection = PgConnection;
    type Begun = PgTransaction<'static>;

    fn begin(&self, script: String) -> Done<'_, Self::Begun> {
        Box::pin(self.begin_with(AssertSqlSafe(script)).map_err(failed))
    }

    fn connection(begun: &mut Self::Begun) -> &mut PgConnection {
        begun
    }
}

impl Begun for PgTransaction<'static> {
    fn commit(self: Box<Self>) -> Done<'static> {
        Box::pin(PgTransaction::commit(*self).map_err(failed))
    }

    fn roll_back(self: Box<Self>) -> Done<'static> {
        Box::pin(self.rollback().map_err(failed))
    }
}

fn failed(error: sqlx::Error) -> TransactionError {
    match error.as_database_error() {
        Some(error) => {
            TransactionError { code: error.code().map(Into::into), message: error.message().to_owned() }
        }
        None => TransactionError { code: None, message: error.to_string() },
    }
}
