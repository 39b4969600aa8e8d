//! Batch functions: how they start on many calls, and how the workflow function calls one directly.

use std::{
    any::Any,
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use serde::{Serialize, de::DeserializeOwned};

use crate::{
    codec::lossless,
    error::{ARGS, Fault},
    lang::machine::{Outcome, Started},
};

/// Decodes the arguments of several calls, each a tuple of one value, and starts the function on all of them.
pub fn start_batch<T, U, F>(
    calls: &[Bytes],
    function: impl FnOnce(Vec<T>) -> F,
    is_err: fn(&U) -> bool,
) -> Started<Vec<Outcome>>
where
    T: Serialize + DeserializeOwned,
    U: Any + Send,
    F: Future<Output = Vec<U>> + Send + 'static,
{
    let items = calls.iter().map(|args| {
        let (item,): (T,) = lossless::decode(args, ARGS)?;
        Ok::<T, Fault>(item)
    });
    let future = function(items.collect::<Result<_, _>>()?);
    Ok(Box::pin(async move {
        let outcomes = future.await.into_iter();
        let outcome = |value| {
            let is_err = is_err(&value);
            Outcome::of(Box::new(value), is_err)
        };
        outcomes.map(outcome).collect()
    }))
}

/// A batch function, for a workflow function that is called directly. The value is passed to
/// [`call_with`](OneOfBatch::call_with), and not here. By then its type is known, so that errors of rustc are about the
/// value.
pub fn one_of_batch<T, U, R>(name: &'static str, function: fn(Vec<T>) -> R) -> OneOfBatch<T, R>
where
    R: Future<Output = Vec<U>>,
{
    OneOfBatch { name, function }
}

/// See [`one_of_batch`].
pub struct OneOfBatch<T, R> {
    name: &'static str,
    function: fn(Vec<T>) -> R,
}

impl<T, R> OneOfBatch<T, R> {
    /// Calls the function with a batch of one.
    ///
    /// # Panics
    /// If it does not return exactly one value.
    pub fn call_with(self, item: T) -> OneCall<R> {
        OneCall { name: self.name, outcomes: Box::pin((self.function)(vec![item])) }
    }
}

/// The future of [`OneOfBatch::call_with`].
#[must_use = "futures do nothing unless you `.await` or poll them"]
pub struct OneCall<R> {
    name: &'static str,
    outcomes: Pin<Box<R>>,
}

impl<U, R: Future<Output = Vec<U>>> Future for OneCall<R> {
    type Output = U;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<U> {
        let mut outcomes = ready!(self.outcomes.as_mut().poll(context));
        assert!(outcomes.len() == 1, "{}", wrong_count(self.name, 1, outcomes.len()));
        Poll::Ready(outcomes.remove(0))
    }
}

/// The message for a batch function that returns the wrong number of outcomes.
pub(crate) fn wrong_count(function: &str, members: usize, outcomes: usize) -> String {
    format!(
        "`{function}` was given a batch of {members}, and gave {outcomes} values: it must give one for each, in order"
    )
}
