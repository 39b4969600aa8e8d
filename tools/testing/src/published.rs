//! What a run has shown the people in front of it: its replies and its streams.

use std::{cell::RefCell, collections::BTreeMap, time::Duration};

use bytes::Bytes;
use jointlambda_runtime::{
    Client, FollowError, Status, Travel,
    stream::Stream,
    testing::{decode_value, heir_of, replies_of},
    topic::Topic,
    untyped::AnyWorkflow,
};
use serde_json::value::RawValue;

thread_local! {
    static LAST: RefCell<Published> = RefCell::default();
}

/// The replies of the last run that this test has made or checked, in the order of their messages. With
/// [`Conditions::series`](crate::Conditions::series), those of all its runs.
///
/// # Panics
/// If they have another type.
pub fn replies<T, R: Travel>(topic: &Topic<T, R>) -> Vec<R> {
    let decoded = |reply: &Bytes| decode_value(reply).unwrap_or_else(|fault| panic!("{fault}"));
    LAST.with_borrow(|last| {
        last.replies.get(topic.name()).into_iter().flat_map(BTreeMap::values).map(decoded).collect()
    })
}

/// What a follower of that run has in the end: the chunks of each call that has completed its text, in the order of their ends.
///
/// # Panics
/// If they have another type.
pub fn streamed<T: Travel>(stream: &Stream<T>) -> Vec<Vec<T>> {
    let decoded = |chunk: &String| serde_json::from_str(chunk).unwrap_or_else(|why| panic!("{why}"));
    let text = |chunks: &Vec<String>| chunks.iter().map(decoded).collect();
    LAST.with_borrow(|last| last.streams.get(stream.name()).into_iter().flatten().map(text).collect())
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Published {
    /// By topic, and then by run and position.
    replies: BTreeMap<String, BTreeMap<(usize, u32), Bytes>>,
    streams: BTreeMap<String, Vec<Vec<String>>>,
}

/// Collects what the runs of a test publish. A test may last for months, so a run may be gone before its end.
#[derive(Default)]
pub(crate) struct Collector {
    /// The keys of the runs in order, each with what it has published, once that was read.
    runs: RefCell<Vec<(String, Option<Published>)>>,
}

impl Collector {
    /// Adds a run, unless it is known.
    pub(crate) fn add_run(&self, key: &str) {
        let mut runs = self.runs.borrow_mut();
        if runs.iter().all(|(known, _)| known != key) {
            runs.push((key.to_owned(), None));
        }
    }

    pub(crate) fn last_key(&self) -> Option<String> {
        self.runs.borrow().last().map(|(key, _)| key.clone())
    }

    /// Adds the run that has inherited unread messages of the last one. Returns whether there is such a run.
    pub(crate) async fn add_heir(&self, client: &Client) -> Result<bool, String> {
        let Some(last) = self.last_key() else { return Ok(false) };
        let heir = heir_of(client, &last).await.map_err(|fault| fault.to_string())?;

        heir.iter().for_each(|heir| self.add_run(heir));
        Ok(self.last_key() != Some(last))
    }

    /// Reads each run soon after its end. Returns only with an error.
    pub(crate) async fn watch(&self, workflow: AnyWorkflow, client: &Client) -> FollowError {
        /// The rows of a run stay for at least an hour after its end.
        const EVERY: Duration = Duration::from_mins(50);

        if workflow.topics_with_replies().chain(workflow.streams()).next().is_none() {
            return std::future::pending().await;
        }
        loop {
            tokio::time::sleep(EVERY).await;

            for (at, key) in self.unread() {
                let status = client.status(&client.run_id(&key)).await;
                if status.is_ok_and(|status| !matches!(status, Status::Running | Status::Cancelling)) {
                    match Published::of(workflow, client, &key).await {
                        Ok(published) => self.runs.borrow_mut()[at].1 = Some(published),
                        Err(error) => return error,
                    }
                }
            }
        }
    }

    /// Reads the remaining runs, and returns what all have published.
    pub(crate) async fn finish(
        &self,
        workflow: AnyWorkflow,
        client: &Client,
    ) -> Result<Published, FollowError> {
        let mut all = Published::default();

        for (run, (key, published)) in self.runs.take().into_iter().enumerate() {
            let Published { replies, streams } = match published {
                Some(published) => published,
                None => Published::of(workflow, client, &key).await?,
            };
            for (topic, replies) in replies {
                replies
                    .into_iter()
                    .for_each(|((_, position), reply)| all.add_reply(&topic, (run, position), reply));
            }
            streams
                .into_iter()
                .for_each(|(stream, texts)| all.streams.entry(stream).or_default().extend(texts));
        }
        Ok(all)
    }

    fn unread(&self) -> Vec<(usize, String)> {
        let runs = self.runs.borrow();
        runs.iter()
            .enumerate()
            .filter(|(_, (_, read))| read.is_none())
            .map(|(at, (key, _))| (at, key.clone()))
            .collect()
    }
}

impl Published {
    /// Reads the rows of one run.
    async fn of(workflow: AnyWorkflow, client: &Client, key: &str) -> Result<Self, FollowError> {
        let mut published = Published::default();

        for topic in workflow.topics_with_replies() {
            for (position, reply) in replies_of(client, key, topic).await? {
                published.add_reply(topic, (0, position), reply);
            }
        }

        for stream in workflow.streams() {
            let mut follower = client.follow_named::<Box<RawValue>>(key, stream, 0).await?;
            let mut texts = BTreeMap::<_, Vec<_>>::new();
            while let Some(part) = follower.try_next().await? {
                let text = texts.entry(part.call).or_default();
                text.retain(|_| !part.replaces);
                text.extend(part.chunks.iter().map(|chunk| chunk.get().to_owned()));
                if part.done {
                    published.add_text(stream, text.clone());
                }
            }
        }
        Ok(published)
    }

    pub(crate) fn add_reply(&mut self, topic: &str, to: (usize, u32), reply: Bytes) {
        self.replies.entry(topic.to_owned()).or_default().entry(to).or_insert(reply);
    }

    pub(crate) fn add_text(&mut self, stream: &str, chunks: Vec<String>) {
        self.streams.entry(stream.to_owned()).or_default().push(chunks);
    }

    /// Makes it what [`replies`] and [`streamed`] return on this thread.
    pub(crate) fn remember(&self) {
        LAST.set(self.clone());
    }
}
