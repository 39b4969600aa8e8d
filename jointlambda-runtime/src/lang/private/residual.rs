//! What `?` in glue leaves with. The corresponding trait of `std` is unstable, so this one replaces it, for
//! the two types that `?` is used on.

use std::convert::Infallible;

use super::Nothing;

/// A return type that `?` can leave with `R`.
#[diagnostic::on_unimplemented(
    message = "`?` cannot leave a workflow or a branch that returns `{Self}`",
    label = "for this, it has to return `Result` or `Option`: end it with `Ok(…)`"
)]
pub trait FromResidual<R> {
    /// The value to leave with.
    fn from_residual(residual: R) -> Self;
}

#[diagnostic::do_not_recommend]
impl<T, E, F: From<E>> FromResidual<Result<Infallible, E>> for Result<T, F> {
    fn from_residual(residual: Result<Infallible, E>) -> Self {
        match residual {
            Err(error) => Err(error.into()),
        }
    }
}

#[diagnostic::do_not_recommend]
impl<T> FromResidual<Option<Infallible>> for Option<T> {
    fn from_residual(_: Option<Infallible>) -> Self {
        None
    }
}

#[diagnostic::do_not_recommend]
impl<T> FromResidual<Nothing> for T {
    fn from_residual(residual: Nothing) -> Self {
        match residual {}
    }
}
