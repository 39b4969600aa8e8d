//! Reads and writes rows for the protocol. Requests are retried while a store fails, and rows stay as long as
//! an event of their run may need them.

use bytes::Bytes;

use crate::{
    backend::{Arrival, Arrived, Created, Invocation, NewRow, Row, Sent, StoreError, Table},
    backoff,
    definition::CloudIndex,
    error::Fault,
    id::RowKey,
    runtime::Runtime,
    wire::envelope::Term,
};

/// Creates a row, and sends these events with it, if there are any, and the row is new.
pub(crate) async fn create(
    table: &dyn Table,
    key: &RowKey,
    row: &NewRow,
    with: &[Invocation],
) -> Result<(Created, Sent), StoreError> {
    backoff::store(|| async {
        match with {
            [] => Ok((table.create(key, row.clone()).await?, Sent::No)),
            events => table.create_and_invoke(key, row.clone(), events).await,
        }
    })
    .await
}

/// The tables of a workflow's clouds.
#[derive(Clone, Copy)]
pub(crate) struct Rows<'r> {
    runtime: &'r Runtime,
}

impl<'r> Rows<'r> {
    pub(crate) fn of(runtime: &'r Runtime) -> Self {
        Rows { runtime }
    }

    /// Reads a row of a cloud's table.
    pub(crate) async fn get(self, on: CloudIndex, key: &RowKey) -> Result<Option<Row>, Fault> {
        let table = &self.runtime.cloud(on)?.table;
        Ok(backoff::store(|| table.get(key)).await?)
    }

    /// Reads several rows, in the order of their keys.
    pub(crate) async fn get_many(self, on: CloudIndex, keys: &[RowKey]) -> Result<Vec<Option<Row>>, Fault> {
        let table = &self.runtime.cloud(on)?.table;
        Ok(backoff::store(|| table.get_many(keys)).await?)
    }

    /// Creates a row of a run, unless it exists. Returns the existing row.
    pub(crate) async fn create(
        self,
        on: CloudIndex,
        key: &RowKey,
        term: &Term,
        body: Bytes,
    ) -> Result<Option<Row>, Fault> {
        Ok(self.create_with(on, key, term, body, &[]).await?.0)
    }

    /// The same with events that are sent if the row is new.
    pub(crate) async fn create_with(
        self,
        on: CloudIndex,
        key: &RowKey,
        term: &Term,
        body: Bytes,
        with: &[Invocation],
    ) -> Result<(Option<Row>, Sent), Fault> {
        let table = &*self.runtime.cloud(on)?.table;
        let expires_at = self.runtime.expires_at(table, term);
        let row = NewRow { body, expires_at, ..NewRow::default() };
        Ok(match create(table, key, &row, with).await? {
            (Created::Exists(row), _) => (Some(row), Sent::No),
            (Created::New, sent) => (None, sent),
        })
    }

    /// An arrival without a value, at a row of a run with `of` slots.
    pub(crate) fn arrival(self, on: CloudIndex, term: &Term, slot: u32, of: u32) -> Result<Arrival, Fault> {
        let table = &self.runtime.cloud(on)?.table;
        Ok(Arrival::at(slot, of, self.runtime.expires_at(&**table, term)))
    }

    /// Fills a slot of a row.
    pub(crate) async fn arrive(
        self,
        on: CloudIndex,
        key: &RowKey,
        arrival: &Arrival,
    ) -> Result<Arrived, Fault> {
        let table = &self.runtime.cloud(on)?.table;
        Ok(backoff::store(|| table.arrive(key, arrival.clone())).await?)
    }
}
