//! What the functions of the crate `futures` become in a workflow.

use std::{
    collections::BTreeMap,
    marker::PhantomData,
    pin::Pin,
    task::{Context, Poll, ready},
};

use futures_util::{
    FutureExt as _, StreamExt as _, TryFutureExt, TryStreamExt as _,
    future::{IntoFuture, Join, Ready, TryFuture, join, ready},
    stream::{self, FuturesUnordered, Stream},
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

/// The adapters that give `buffer_unordered` the order of the list in the direct call, which it has in a distributed run.
pub trait InListOrder: Stream + Sized {
    /// Makes each future return its number too.
    fn with_numbers(self) -> impl Stream<Item = Join<Ready<usize>, Self::Item>>
    where
        Self::Item: Future,
    {
        self.enumerate().map(|(number, future)| join(ready(number), future))
    }

    /// Gives the results by their numbers, when all have come.
    fn sorted_by_number<T>(self) -> impl Stream<Item = T>
    where
        Self: Stream<Item = (usize, T)>,
    {
        self.collect::<BTreeMap<_, _>>().map(|all| stream::iter(all.into_values())).flatten_stream()
    }

    /// The same, but the first `Err` comes at once, and alone.
    fn sorted_until_err<T, E>(self) -> impl Stream<Item = Result<T, E>>
    where
        Self: Stream<Item = (usize, Result<T, E>)>,
    {
        let all = self.map(|(number, result)| Ok((number, result?))).try_collect::<BTreeMap<_, _>>();
        all.map_ok(|all| stream::iter(all.into_values().map(Ok))).try_flatten_stream()
    }
}

impl<S: Stream> InListOrder for S {}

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
