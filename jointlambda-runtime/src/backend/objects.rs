//! A cloud's object store.

use async_trait::async_trait;
use bytes::Bytes;

use crate::{
    error::StoreError,
    id::{Incarnation, ObjectKey, ObjectsOf},
};

/// An object store, for values that are too large for a row or an envelope.
///
/// # Contract
/// - `put` stores the object unless one is there under that key; keys name content, so either way
///   the object is there afterwards.
/// - `get` returns the whole object or `None`. An object that is longer than it was stored is an error, and is not
///   read to its end: no object fills a function's memory.
/// - `delete_run` removes every object of a run, or all but its result; removing nothing is no error.
#[async_trait]
pub trait Objects: Send + Sync {
    /// Stores an object if absent.
    async fn put(&self, key: &ObjectKey, bytes: Bytes) -> Result<(), StoreError>;

    /// Reads an object that was stored with `length` bytes.
    ///
    /// # Errors
    /// The errors of the store, and one for an object that has more bytes, such as [`StoreError::too_long`].
    async fn get(&self, key: &ObjectKey, length: usize) -> Result<Option<Bytes>, StoreError>;

    /// Removes objects of a run.
    async fn delete_run(&self, of: &Incarnation, which: ObjectsOf) -> Result<(), StoreError>;
}
