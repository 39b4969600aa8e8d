//! The only way to tables and object stores. It names the rows, retries requests, and sets expiry times.

pub(crate) mod instance;
#[doc(hidden)]
pub mod layout;
pub(crate) mod payload;
pub(crate) mod rows;
