//! Objects in PostgreSQL: rows of a separate table. An object's name follows from its content, so the first
//! object with a name stays.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

use crate::{
    connect::pool::{Blob, values},
    process::basis::{self, Fact},
    sql::{LAST, signed},
    upkeep::stage::Stage,
};
use jointlambda_runtime::{
    backend::{self, StoreError, Timestamp},
    id::{Incarnation, ObjectKey, ObjectsOf},
};

/// The largest object, in bytes. PostgreSQL accepts 1 GB in a field, but needs several times as much memory
/// for it.
const LARGEST: usize = 256 * 1024 * 1024;

/// Objects expire a fixed time after `put_at` (`sql/expiry.rs`). So one that is needed for longer gets a later `put_at`.
const PUT: &str = "\
insert into jl.objects (key, bytes, put_at)
select $1::text, $2::bytea, greatest(clock_timestamp(), to_timestamp(($3::int8 - coalesce(max(objects_ms), 0)) / 1000.0))
from jl.functions
on conflict do nothing";
/// Does not read an object that is longer than expected.
const GET: &str = "\
select case when octet_length(bytes) <= $2::int8 then bytes end as bytes
from jl.objects where key = $1::text";
const DELETE: &str = "delete from jl.objects where key >= $1::text and key < $2::text";

/// The objects of a stage.
pub(crate) struct Objects(pub(crate) Arc<Stage>);

#[async_trait]
impl backend::Objects for Objects {
    async fn put(&self, key: &ObjectKey, bytes: Bytes) -> Result<(), StoreError> {
        self.put_until(key, bytes, 0).await
    }

    async fn put_until(
        &self,
        key: &ObjectKey,
        bytes: Bytes,
        expires_at: Timestamp,
    ) -> Result<(), StoreError> {
        let length = bytes.len();
        if length > LARGEST {
            return Err(StoreError::TooLarge { what: "object".into(), bytes: length, limit: LARGEST });
        }
        let key = self.0.stored(key.as_str()).await?;
        self.0.pool.ask_with(PUT, values![key.clone(), Blob(bytes), signed(expires_at)], length).await?;
        basis::saw(&self.0.pool, || Fact::Object { key });
        Ok(())
    }

    async fn get(&self, key: &ObjectKey, length: usize) -> Result<Option<Bytes>, StoreError> {
        let key = self.0.stored(key.as_str()).await?;
        let rows = self.0.pool.ask_with(GET, values![key, signed(length as u64)], length).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        match row.get::<_, Option<&[u8]>>("bytes") {
            Some(bytes) => Ok(Some(Bytes::copy_from_slice(bytes))),
            None => Err(StoreError::too_long(length)),
        }
    }

    async fn delete_run(&self, of: &Incarnation, which: ObjectsOf) -> Result<(), StoreError> {
        let from = self.0.stored(ObjectKey::prefix(of, which)).await?;
        let to = format!("{from}{LAST}");
        Ok(self.0.pool.ask(DELETE, values![from, to]).await.map(drop)?)
    }
}
