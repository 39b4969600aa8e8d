//! What a platform must know about the needs of a function.

use futures_util::future::BoxFuture;
use tokio::sync::Semaphore;

use crate::error::Result;

/// Something that workers and commands check before they take a call of the function.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a `jointlambda::Python`",
    note = "enable the feature `python`, and write `static MODEL: Python = Python::module(\"model\");`"
)]
pub trait Prerequisite: Sync {
    /// Makes it ready for calls. The error says what is missing, and what to do.
    fn prepare(&'static self) -> BoxFuture<'static, Result<()>>;

    /// Has a permit for each call that it can take at once. A platform keeps other calls in its queue, where no timeout runs.
    fn turns(&'static self) -> &'static Semaphore;
}
