//! Checks that names such as `fan_out` refer to jointlambda's functions where a workflow uses them. Generated
//! code uses each name as the user did, in a function that is never called.

use std::{
    future::Ready,
    time::{Duration, SystemTime},
};

use futures_util::{
    future::{JoinAll, TryFuture, TryJoinAll},
    stream::Iter,
};

use crate::lang::{
    plain::{Caught, Construct, FanOut},
    wait::Sleep,
};

/// The types that the functions of the language return.
#[diagnostic::on_unimplemented(
    message = "this is not jointlambda's function, but another one of that name",
    label = "inside a workflow, this name always means jointlambda's function",
    note = "`fan_out`, `try_fan_out`, `first_ok`, `catch` and `sleep` mean jointlambda's, and `join_all` and `stream::iter` those of `futures`: give the other one another name, or import ours"
)]
pub trait Word {}

impl<F> Word for Construct<F> {}
impl<F> Word for FanOut<F> {}
impl<F> Word for Caught<F> {}
impl Word for Sleep {}
impl<F: Future> Word for JoinAll<F> {}
impl<F: TryFuture> Word for TryJoinAll<F> {}
impl<I> Word for Iter<I> {}

type Branch<T> = fn(()) -> Ready<T>;
type FallibleBranch = Branch<Result<(), ()>>;

/// Accepts `fan_out`.
pub fn fan_out<R: Word>(_: fn(Vec<()>, Branch<()>) -> R) {}

/// Accepts `try_fan_out`.
pub fn try_fan_out<R: Word>(_: fn(Vec<()>, FallibleBranch) -> R) {}

/// Accepts `first_ok`.
pub fn first_ok<R: Word>(_: fn(usize, Vec<()>, FallibleBranch) -> R) {}

/// Accepts `sleep`.
pub fn sleep<R: Word>(_: fn(Duration) -> R) {}

/// Accepts `sleep_until`.
pub fn sleep_until<R: Word>(_: fn(SystemTime) -> R) {}

/// Accepts `catch`.
pub fn catch<R: Word>(_: fn(Ready<()>) -> R) {}

/// Accepts `join_all`.
pub fn join_all<R: Word>(_: fn(Vec<Ready<()>>) -> R) {}

/// Accepts `try_join_all`.
pub fn try_join_all<R: Word>(_: fn(Vec<Fallible>) -> R) {}

/// Accepts `stream::iter`.
pub fn iter<R: Word>(_: fn(Vec<()>) -> R) {}

type Fallible = Ready<Result<(), ()>>;
