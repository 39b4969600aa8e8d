//! The driver tokio-postgres, and its pool deadpool-postgres.

use deadpool_postgres::Object;
use jointlambda_runtime::{
    backend::{Param, Queried, Transaction, TransactionError},
    error::chain,
};
use tokio_postgres::{
    Client,
    types::{ToSql, Type},
};

use crate::{Begun, Done, Drivers, Pool};

impl Transaction<Drivers> for tokio_postgres::Transaction<'_> {
    fn run(&mut self, statement: String, params: Vec<Param>) -> Queried<'_> {
        Box::pin(run(self.client(), statement, params))
    }
}

impl Transaction<Drivers> for deadpool_postgres::Transaction<'_> {
    fn run(&mut self, statement: String, params: Vec<Param>) -> Queried<'_> {
        (**self).run(statement, params)
    }
}

impl Pool for deadpool_postgres::Pool {
    type Connection = Client;
    type Begun = Owned;

    fn begin(&self, script: String) -> Done<'_, Owned> {
        Box::pin(async move {
            let connection =
                self.get().await.map_err(|error| TransactionError { code: None, message: chain(&error) })?;
            let mut owned = Owned(Some(connection));
            owned.client().batch_execute(&script).await.map_err(failed)?;
            Ok(owned)
        })
    }

    fn connection(begun: &mut Owned) -> &mut Client {
        begun.client()
    }
}

/// A connection in a transaction. The driver's own type only borrows one.
pub struct Owned(Option<Object>);

impl Owned {
    fn client(&mut self) -> &mut Client {
        self.0.as_mut().expect("only the end takes it")
    }

    async fn end(mut self, statement: &str) -> Result<(), TransactionError> {
        self.client().batch_execute(statement).await.map_err(failed)?;
        self.0 = None;
        Ok(())
    }
}

impl Drop for Owned {
    /// Closes the connection, so that the pool never hands out an open transaction.
    fn drop(&mut self) {
        drop(self.0.take().map(Object::take));
    }
}

impl Transaction<Drivers> for Owned {
    fn run(&mut self, statement: String, params: Vec<Param>) -> Queried<'_> {
        Box::pin(run(self.client(), statement, params))
    }
}

impl Begun for Owned {
    fn commit(self: Box<Self>) -> Done<'static> {
        Box::pin(self.end("commit"))
    }

    fn roll_back(self: Box<Self>) -> Done<'static> {
        Box::pin(self.end("rollback"))
    }
}

async fn run(
    client: &Client,
    statement: String,
    params: Vec<Param>,
) -> Result<Option<Vec<u8>>, TransactionError> {
    let rows = client
        .query_typed(&statement, &params.iter().map(typed).collect::<Vec<_>>())
        .await
        .map_err(failed)?;
    rows.first().map(|row| row.try_get(0)).transpose().map_err(failed)
}

fn typed(param: &Param) -> (&(dyn ToSql + Sync), Type) {
    match param {
        Param::Text(value) => (value, Type::TEXT),
        Param::Number(value) => (value, Type::INT8),
        Param::Bytes(value) => (value, Type::BYTEA),
        Param::Texts(value) => (value, Type::TEXT_ARRAY),
        Param::Blobs(value) => (value, Type::BYTEA_ARRAY),
    }
}

fn failed(error: tokio_postgres::Error) -> TransactionError {
    let message = error.as_db_error().map_or_else(|| chain(&error), |error| error.message().to_owned());
    TransactionError { code: error.code().map(|code| code.code().to_owned()), message }
}
