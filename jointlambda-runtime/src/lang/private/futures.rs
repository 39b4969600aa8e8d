//! What the functions of the crate `futures` become in a workflow.

use std::{
    marker::PhantomData,
    pin::Pin,
    task::{Context, Poll, ready},
};

use futures_util::{
    FutureExt as _, StreamExt as _, TryFutureExt,
    future::{IntoFuture, Join, Ready, TryFuture, join, ready},
    stream::FuturesUnordered,
};

/// `try_join_all` in the direct call. Above 30 futures, the original holds an `Err` back until all futures before it have
/// ended. This one returns the first `Err` in time at any width, as the distributed run does.
pub fn try_join_all<I: IntoIterator<Item: TryFuture>>(futures: I) -> UntilErr<I::Item> {
    let numbered = futures.into_iter().enumerate();
    let open =
        numbered.map(|(index, future)| join(ready(index), TryFutureExt::into_future(future))).collect();
    UntilErr { open, values: Vec::new() }
}

/// The future of [`try_join_all`].
pub struct UntilErr<F: TryFuture> {
    open: FuturesUnordered<Join<Ready<usize>, IntoFuture<F>>>,
    values: Vec<(usize, F::Ok)>,
}

// The values are never pinned.
impl<F: TryFuture> Unpin for UntilErr<F> {}

impl<F: TryFuture> Future for UntilErr<F> {
    type Output = Result<Vec<F::Ok>, F::Error>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        while let Some((index, outcome)) = ready!(self.open.next().poll_unpin(context)) {
            self.values.push((index, outcome?));
        }

        self.values.sort_by_key(|(index, _)| *index);
        Poll::Ready(Ok(self.values.drain(..).map(|(_, value)| value).collect()))
    }
}

/// Collects the results of a fan-out into a `C`, as the methods of a stream do.
pub struct Collection<C>(PhantomData<C>);

impl<C: Default> Collection<C> {
    /// Like `StreamExt::collect`.
    pub fn collect<T>(values: Vec<T>) -> C
    where
        C: Extend<T>,
    {
        let mut collection = C::default();
        collection.extend(values);
        collection
    }

    /// Like `TryStreamExt::try_collect`.
    pub fn try_collect<T, E>(values: Result<Vec<T>, E>) -> Result<C, E>
    where
        C: Extend<T>,
    {
        values.map(Self::collect)
    }
}
