//! The context of a run, as its code reads it.

use super::{current::CurrentCall, glue_context::GlueContext};
use crate::wire::context::Context;

/// A value that the run was started with, by [`Client::with_context`](crate::Client::with_context). Call it in the workflow
/// function, or in a `#[function]`.
///
/// The direct call has a context only in a test that sets one.
///
/// # Panics
/// In a function with `batch`, whose members come from several runs. For a batch, read the value in the workflow function, and
/// make it a part of the item that you pass.
///
/// This also panics in a task or a thread that a function has spawned. Give that task the value of
/// [`call()`](crate::current::call).
#[track_caller]
pub fn context(name: &str) -> Option<String> {
    let Some(call) = CurrentCall::asked_by("context") else { return outside_of_functions().get(name) };
    assert!(
        !call.is_batch(),
        "a batch has members of several runs, and so no context: read it in the workflow function, and pass it as an argument"
    );
    call.context(name)
}

/// The context of the code between calls, or of a direct call.
pub(crate) fn outside_of_functions() -> Context {
    GlueContext::with(|glue| glue.term.context.clone()).unwrap_or_else(of_direct_call)
}

pub(crate) fn of_direct_call() -> Context {
    #[cfg(feature = "testing")]
    if let Some(rig) = super::rig::rig() {
        return rig.context();
    }
    Context::default()
}
