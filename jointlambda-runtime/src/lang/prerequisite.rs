//! What a function needs from its machine, such as a Python module. If that is missing, the call is not to blame.

use std::future::pending;

pub use crate::backend::prerequisite::Prerequisite;
use crate::{error::Error, lang::current::CurrentCall};

/// While the returned guard lives, a timeout of the current call counts as a failure to start, and uses up no attempt.
pub fn waiting_for(what: &'static str) -> impl Send + use<> {
    CurrentCall::of_this_task().map(|call| call.making(what))
}

/// Stops the current call without an outcome, so that it is delivered again. Outside of a call, this returns the error.
pub async fn missing(error: Error) -> Error {
    let Some(call) = CurrentCall::of_this_task() else { return error };
    call.fail_to_start(format!("{error:?}"));
    pending().await
}
