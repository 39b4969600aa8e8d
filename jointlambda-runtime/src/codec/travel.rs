//! Which types can go from one function to another.

use serde::{Serialize, de::DeserializeOwned};

/// A type that can travel between functions: owned, serialisable both ways, and `Send`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot travel between functions",
    label = "this value travels",
    note = "what a function takes or returns, and every variable that lives across a call, must be owned and serialisable",
    note = "for a type of yours: add `#[derive(Serialize, Deserialize)]`; for a borrow: make it owned (`.to_owned()`, `.clone()`), or use it before the call only; for an error of any type: `jointlambda::Error`"
)]
pub trait Travel: Serialize + DeserializeOwned + Send + 'static {}

#[diagnostic::do_not_recommend]
impl<T: Serialize + DeserializeOwned + Send + 'static> Travel for T {}
