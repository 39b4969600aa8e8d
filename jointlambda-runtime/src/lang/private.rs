//! Everything that generated code may name. Not for users: it changes without notice.

mod batch;
mod each;
mod given;
mod kind;
mod place;
mod program;
mod race;
mod residual;
pub mod word;

use std::{any::Any, future::Future, marker::PhantomData};

use bytes::Bytes;
pub use futures_util::{future::LocalBoxFuture, join};
pub use inventory;

use crate::{codec, lang::machine::held};
pub use crate::{
    codec::shape::Shapes,
    definition::{
        BatchDef, CloudDef, CloudIndex, Definition, FunctionDef, FunctionIndex, LineDef, NodeDef, NodeIndex,
        NodeKind, Outline, RetryDef, StateIndex, WaitKind,
    },
    error::{Failed, Fault},
    lang::{
        answers::AnswerType,
        hash::Hashed,
        machine::{Code, Machine, Outcome, SHAPES, Start, Step, Travel, Types, Var, Workflow},
        plain::AllOk,
        state::{Init, make, type_made},
        wait::waited,
    },
};
pub(crate) use batch::wrong_count;
pub use batch::{OneOfBatch, one_of_batch, start_batch};
pub use each::{Each, EachInClosedRange, each, each_in_closed_range, each_in_range, list, next};
pub use given::{AnyArgs, AnyBoth, AnyFuture, AnyGiven, Args, Both, Encoded, Given, NoFuture, Nothing};
pub use kind::{AnyKind, Kind, Number, is_not_shared, is_ordered, is_owned, is_whole, number};
pub use place::{
    AnyPlace, NotSharedByBranches, Place, Scalar, Scalars, Stays, as_it_was, is_no_cell, is_no_lock,
    right_first, stays,
};
pub use program::{Main, is_program};
pub use race::{Contender, Prize, Race, contender};
pub use residual::FromResidual;

/// Requires that a type can travel, and returns its shape.
pub fn travels<T: Travel>() -> fn(&mut Shapes) {
    Shapes::of::<T>
}

/// Names a type that can travel, by way of a trait. For other types, rustc then reports no further errors.
pub trait Travels {
    /// The type itself.
    type Itself;
}

#[diagnostic::do_not_recommend]
impl<T: Travel> Travels for T {
    type Itself = T;
}

/// A variable of the workflow function. This is a function, so that rustc prints our message for a type that
/// cannot travel.
pub fn var<T: Travel>(index: u16) -> Var<T> {
    Var::new(index)
}

/// The return value of a workflow. [`Workflow`] already requires that it can travel.
pub fn output<W: Workflow>() -> Var<W::Output> {
    Var::new(u16::MAX)
}

/// Starts a function.
pub fn start<A, R, F>(
    args: A,
    function: impl FnOnce(A) -> F,
    is_err: fn(&R) -> bool,
) -> Result<futures_util::future::BoxFuture<'static, Outcome>, Fault>
where
    R: Any + Send,
    F: Future<Output = R> + Send + 'static,
{
    let future = function(args);
    Ok(Box::pin(async move {
        let value = future.await;
        Outcome { is_err: is_err(&value), is_final: false, times: 1, value: Box::new(value) }
    }))
}

/// Like [`start`], for a function with retries, `unless` its error says that a retry is useless.
pub fn start_unless<A, T, E, F>(
    args: A,
    function: impl FnOnce(A) -> F,
    unless: fn(&E) -> bool,
) -> Result<futures_util::future::BoxFuture<'static, Outcome>, Fault>
where
    T: Send + 'static,
    E: Send + 'static,
    F: Future<Output = Result<T, E>> + Send + 'static,
{
    let future = function(args);
    Ok(Box::pin(async move {
        let value = future.await;
        let is_final = value.as_ref().is_err_and(unless);
        Outcome { is_err: value.is_err(), is_final, times: 1, value: Box::new(value) }
    }))
}

/// Encodes what a function returned.
pub fn encoded<T: Travel>(outcome: &(dyn Any + Send)) -> Result<Bytes, Fault> {
    codec::encode(held::<T>(outcome), "an outcome")
}

/// Distinguishes a `Result` from other types: rustc finds the inherent method before that of [`NeverErr`].
pub struct Probe<T>(PhantomData<fn() -> T>);

impl<T> Probe<T> {
    /// A probe of the type.
    pub const fn new() -> Self {
        Probe(PhantomData)
    }

    /// A probe of the type of a value.
    pub const fn of(_: &T) -> Self {
        Probe(PhantomData)
    }
}

impl<T> Default for Probe<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T, E> Probe<Result<T, E>> {
    /// Whether a value is an `Err`.
    pub const fn is_err(&self) -> fn(&Result<T, E>) -> bool {
        Result::is_err
    }
}

impl<T: Travel> Probe<T> {
    /// How to read answers of this type.
    pub fn answer_type(&self) -> AnswerType {
        AnswerType::of::<T>()
    }
}

/// The methods for all other types.
pub trait NeverErr<T> {
    /// Always false.
    fn is_err(&self) -> fn(&T) -> bool {
        |_| false
    }
    /// An answer cannot have a type that does not travel. rustc reports that where the answer is requested.
    fn answer_type(&self) -> AnswerType {
        AnswerType::of::<()>()
    }
}

impl<T> NeverErr<T> for Probe<T> {}
