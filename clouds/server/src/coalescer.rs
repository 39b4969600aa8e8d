//! Combines requests: those that come while a request of the same kind runs are sent together as the next
//! one.

use std::{
    collections::HashMap,
    hash::Hash,
    mem,
    sync::{Arc, Mutex},
};

use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

use crate::lock;

/// Sends one request with several items. Returns an answer for each item, in order.
type Ask<K, I, A> = dyn Fn(K, Vec<I>) -> BoxFuture<'static, Vec<A>> + Send + Sync;
/// The waiting items of each key. A key has an entry while a request for it runs.
type Waiting<K, I, A> = HashMap<K, Vec<(I, oneshot::Sender<A>)>>;

/// Combines requests. While a request for a key runs, later items for that key gather, and form the next
/// request.
pub(crate) struct Coalescer<K, I, A> {
    waiting: Arc<Mutex<Waiting<K, I, A>>>,
    ask: Arc<Ask<K, I, A>>,
    most: usize,
}

impl<K, I, A> Coalescer<K, I, A>
where
    K: Clone + Eq + Hash + Send + 'static,
    I: Send + 'static,
    A: Send + 'static,
{
    /// Combines up to `most` items in a request.
    pub(crate) fn new(
        most: usize,
        ask: impl Fn(K, Vec<I>) -> BoxFuture<'static, Vec<A>> + Send + Sync + 'static,
    ) -> Self {
        Coalescer { waiting: Arc::default(), ask: Arc::new(ask), most }
    }

    /// Requests one item. `None` if the request was aborted.
    pub(crate) async fn ask(&self, key: K, item: I) -> Option<A> {
        let (answer, answered) = oneshot::channel();
        let is_first = {
            let mut waiting = lock(&self.waiting);
            let is_first = !waiting.contains_key(&key);
            waiting.entry(key.clone()).or_default().push((item, answer));
            is_first
        };
        if is_first {
            tokio::spawn(ask_all(self.waiting.clone(), self.ask.clone(), key, self.most));
        }
        answered.await.ok()
    }
}

async fn ask_all<K: Clone + Eq + Hash, I, A>(
    all: Arc<Mutex<Waiting<K, I, A>>>,
    ask: Arc<Ask<K, I, A>>,
    key: K,
    most: usize,
) {
    // Removes the entry even if a request panics, so that later items start a new one.
    let _entry = Entry { all: all.clone(), key: key.clone() };
    loop {
        let asked = {
            let mut waiting = lock(&all);
            let Some(queue) = waiting.get_mut(&key).filter(|queue| !queue.is_empty()) else {
                waiting.remove(&key);
                return;
            };
            let rest = queue.split_off(most.min(queue.len()));
            mem::replace(queue, rest)
        };
        let (items, answers): (Vec<_>, Vec<_>) = asked.into_iter().unzip();
        for (answer, to) in ask(key.clone(), items).await.into_iter().zip(answers) {
            // The caller may have gone.
            let _ = to.send(answer);
        }
    }
}

struct Entry<K: Eq + Hash, I, A> {
    all: Arc<Mutex<Waiting<K, I, A>>>,
    key: K,
}

impl<K: Eq + Hash, I, A> Drop for Entry<K, I, A> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            lock(&self.all).remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;

    use super::*;

    #[tokio::test]
    async fn what_comes_meanwhile_goes_as_one() {
        let sizes: Arc<Mutex<Vec<usize>>> = Arc::default();
        let noted = sizes.clone();
        let coalescer = Coalescer::new(4, move |key: u8, items: Vec<u8>| {
            let noted = noted.clone();
            Box::pin(async move {
                lock(&noted).push(items.len());
                tokio::task::yield_now().await;
                items.into_iter().map(|item| item + key).collect()
            }) as BoxFuture<'static, Vec<u8>>
        });
        let answers = join_all((0..10).map(|item| coalescer.ask(100, item))).await;
        assert_eq!(answers, (100..110).map(Some).collect::<Vec<_>>());
        assert_eq!(*lock(&sizes), [4, 4, 2]);
        assert_eq!(coalescer.ask(1, 1).await, Some(2));
        assert!(lock(&coalescer.waiting).is_empty());
    }
}
