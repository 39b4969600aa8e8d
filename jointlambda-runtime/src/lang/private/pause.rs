//! `after` and `unless` of `retry(…)`: an error names the pause before the next attempt, or rules that attempt out.

use std::time::Duration;

use crate::lang::machine::{Outcome, Started, held};

/// What a function with `after` or `unless` returns.
#[diagnostic::on_unimplemented(
    message = "`after` and `unless` are given the error of the function, which returns `{Self}`",
    label = "this is no `Result`",
    note = "return a `Result`, or remove that key"
)]
pub trait Fallible: 'static {
    /// The type of its `Err`.
    type Error;

    /// Its `Err`.
    fn error(&self) -> Option<&Self::Error>;
}

impl<T: 'static, E: 'static> Fallible for Result<T, E> {
    type Error = E;

    fn error(&self) -> Option<&E> {
        self.as_ref().err()
    }
}

/// Adds the pause to the outcome of a function that returns `R`.
pub fn with_pause<R: Fallible<Error = E>, E: 'static>(
    started: Started<Outcome>,
    after: fn(&E) -> Option<Duration>,
) -> Started<Outcome> {
    let function = started?;
    Ok(Box::pin(async move {
        let outcome = function.await;
        Outcome { pause: held::<R>(&*outcome.value).error().and_then(after), ..outcome }
    }))
}

/// Marks the outcome of a function that returns `R` as final, if `unless` says so of its error.
pub fn with_unless<R: Fallible<Error = E>, E: 'static>(
    started: Started<Outcome>,
    unless: fn(&E) -> bool,
) -> Started<Outcome> {
    let function = started?;
    Ok(Box::pin(async move {
        let outcome = function.await;
        Outcome { is_final: held::<R>(&*outcome.value).error().is_some_and(unless), ..outcome }
    }))
}
