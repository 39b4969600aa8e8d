//! The context of a run, as its code reads it.

use super::{current::CurrentCall, glue_context::GlueContext};
use crate::wire::context::Context;

/// A value that the run was started with, by [`Client::with_context`](crate::Client::with_context). Call it in the workflow
/// function, or in a `#[function]`. A task that a function spawns has no context: give it [`call()`](crate::current::call).
///
/// The direct call has a context only in a test that sets one.
///
/// # Panics
/// In a function with `batch`, whose members come from several runs.
pub fn context(name: &str) -> Option<String> {
    if let Some(value) = GlueContext::with(|glue| glue.term.context.get(name)) {
        return value;
    }
    let Some(call) = CurrentCall::of_this_task() else { return of_direct_call().get(name) };
    assert!(
        !call.is_batch(),
        "a batch has members of several runs, and so no context: read it in the workflow function, and pass it as an argument"
    );
    call.context(name)
}

pub(crate) fn of_direct_call() -> Context {
    #[cfg(feature = "testing")]
    if let Some(rig) = super::rig::rig() {
        return rig.context();
    }
    Context::default()
}
