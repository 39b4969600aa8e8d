//! What a run has shown the people in front of it: its replies and its streams.

use std::{cell::RefCell, collections::BTreeMap};

use bytes::Bytes;
use jointlambda_runtime::{
    Client, FollowError, Travel,
    stream::Stream,
    testing::{decode_value, replies_of},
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

impl Published {
    /// Reads the rows of some runs.
    pub(crate) async fn of(
        workflow: AnyWorkflow,
        client: &Client,
        keys: &[String],
    ) -> Result<Self, FollowError> {
        let mut published = Published::default();
        for (run, key) in keys.iter().enumerate() {
            for topic in workflow.topics_with_replies() {
                for (position, reply) in replies_of(client, key, topic).await? {
                    published.add_reply(topic, (run, position), reply);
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
