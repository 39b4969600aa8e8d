//! What `?` in glue leaves with. The corresponding trait of `std` is unstable, so this one replaces it, for
//! the two types that `?` is used on.

use std::convert::Infallible;

use super::Nothing;
use crate::{
    error::ErrorChain,
    lang::machine::errors::{AnyError, Errors, Serde},
};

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

/// What a child returns, as a function with the type `R` returns it. `M` is a marker that rustc infers.
#[diagnostic::on_unimplemented(
    message = "the child returns `{Self}`, and this function returns `{R}`",
    note = "to convert its error, write `Ok(child::<…>(input).await?)`"
)]
pub trait ReturnedAs<R, M> {
    /// Converts its error.
    fn convert(self) -> R;
}

#[diagnostic::do_not_recommend]
impl<R> ReturnedAs<R, Serde> for R {
    fn convert(self) -> R {
        self
    }
}

/// A run ends with the messages of an error of any type.
#[diagnostic::do_not_recommend]
impl<T, E: AnyError> ReturnedAs<Result<T, E>, Errors<()>> for Result<T, ErrorChain> {
    fn convert(self) -> Result<T, E> {
        self.map_err(E::from_chain)
    }
}

/// The result of a child that is the last expression of a function.
pub fn as_returned<R, M>(result: impl ReturnedAs<R, M>) -> R {
    result.convert()
}

/// No type has this trait. It gives rustc our words for a `?` that the macros could not see, and so have not rewritten.
#[diagnostic::on_unimplemented(
    label = "a workflow cannot follow a `?` inside a macro: let the macro give the `Result`, and write `name!(…)?`"
)]
pub trait InsideMacro {}

#[doc(hidden)]
impl<E: InsideMacro> From<E> for crate::error::Fault {
    fn from(_: E) -> Self {
        unreachable!("no type has that trait")
    }
}
