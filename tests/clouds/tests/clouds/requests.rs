//! One request to each service of a backend, for the tests of refusals.

use jointlambda::RunId;
use jointlambda_runtime::{
    backend::{Backend, Invoked, NewRow, StoreError},
    id::{Digest, Incarnation, ObjectKey, RowKey},
};

pub(crate) const EXPIRES_AT: u64 = 4_000_000_000_000;

pub(crate) fn row_key() -> RowKey {
    RowKey::run(&RunId::derive("refusals", "key"))
}

pub(crate) fn row() -> NewRow {
    NewRow { body: "mine".into(), expires_at: EXPIRES_AT, ..NewRow::default() }
}

pub(crate) fn object() -> ObjectKey {
    ObjectKey::new(&Incarnation::of(&RunId::derive("refusals", "key"), 1), &Digest::of(b"content"))
}

pub(crate) async fn of_table(backend: &Backend) -> StoreError {
    backend.table.create(&row_key(), row()).await.expect_err("it is refused")
}

pub(crate) async fn of_objects(backend: &Backend) -> StoreError {
    backend.objects.put(&object(), "content".into()).await.expect_err("it is refused")
}

pub(crate) async fn of_function(backend: &Backend) -> Invoked {
    backend.functions.invoke("first", "x".into()).await
}
