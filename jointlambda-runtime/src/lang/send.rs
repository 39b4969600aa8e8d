//! Messages that a workflow function sends to another run.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use jointlambda_lock::Kind;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::{
    codec,
    definition::Definition,
    error::Fault,
    lang::{
        answers::{self, shape_of},
        current::CurrentCall,
        lock::Form,
        machine::{Travel, Workflow},
        topic::Topic,
        wait::{Awaited, Begin, Wanted},
    },
    wire::value::ROW_INLINE_MAX,
};

/// Why another run has not accepted a message. The message is then not stored.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum NotSent {
    /// No run of the workflow has the key.
    #[error("there is no run with this key")]
    NoSuchRun,
    /// The run has ended, or is being cancelled.
    #[error("the run has ended")]
    Ended,
    /// The run does not read this type from this topic, in its version.
    #[error("the run does not read this topic, or reads another type from it")]
    NoSuchTopic,
    /// The run has closed the topic.
    #[error("the run has closed this topic")]
    Closed,
    /// The topic has as many messages as one loop can read.
    #[error("the topic is full")]
    Full,
    /// The message has more than 48 KB.
    #[error("the message has more than 48 KB")]
    TooLarge,
}

/// A message for another run: see [`Topic::send`].
#[must_use = "it does nothing unless you `.await` it"]
pub struct Sending {
    recipient: &'static Definition,
    key: String,
    topic: &'static str,
    shape: u32,
    value: Result<Bytes, Fault>,
}

/// A message as its wait stores it. A version that does not know the recipient can still send it.
#[derive(Serialize, Deserialize)]
pub(crate) struct Outgoing {
    pub(crate) workflow: String,
    pub(crate) key: String,
    /// The name of the topic, and the earlier ones under which an open run may store it.
    pub(crate) topics: Vec<String>,
    pub(crate) shape: u32,
    /// `None` if it is too large.
    pub(crate) value: Option<Bytes>,
}

impl<T: Travel, R> Topic<T, R> {
    /// Sends a message from a workflow function to the run of `W` with this key. It is stored once, also across crashes,
    /// redrives and releases. Both workflows must be in one application, and have one home.
    ///
    /// A message from another run gets no reply.
    ///
    /// The direct call reaches other runs only in the test kit. Elsewhere it returns [`NotSent::NoSuchRun`].
    ///
    /// # Panics
    /// In a `#[function]`, which sends with a [`Client`](crate::Client).
    pub fn send<W: Workflow>(&self, key: impl Into<String>, message: T) -> Sending {
        assert!(
            CurrentCall::asked_by("Topic::send").is_none(),
            "a `#[function]` sends a message with `Client::send`"
        );

        // The definition comes first, because it registers the check of the message.
        let recipient = W::definition();
        let value = answers::encode(&message);
        Sending { recipient, key: key.into(), topic: self.name(), shape: shape_of::<T>(), value }
    }
}

/// Refuses a message for a workflow whose runs are in another table.
pub(crate) fn check_home(sender: &Definition, recipient: &Definition) -> Result<(), Fault> {
    let [ours, theirs] = [sender, recipient].map(|of| of.clouds[usize::from(of.home)].name);
    if ours == theirs {
        return Ok(());
    }
    Err(Fault::Bound(format!(
        "`{}` sends a message to `{}`, and their homes are `{ours}` and `{theirs}`: name one cloud in both, with \
         `#[workflow(home = …)]`",
        sender.name, recipient.name
    )))
}

impl IntoFuture for Sending {
    type Output = Result<(), NotSent>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let value = self.value.unwrap_or_else(|fault| panic!("{fault}"));
            if value.len() > ROW_INLINE_MAX {
                return Err(NotSent::TooLarge);
            }
            #[cfg(feature = "testing")]
            if let Some(rig) = super::rig::rig() {
                let mocked = rig.mocked_send(self.topic, &self.key, &value);
                return mocked
                    .unwrap_or_else(|| rig.deliver(&(self.recipient.name, self.key), self.topic, value));
            }
            Err(NotSent::NoSuchRun)
        })
    }
}

impl Awaited for Sending {
    type Output = Result<(), NotSent>;

    fn form() -> Form {
        Form::of(Kind::Send, None)
    }

    fn begin(self) -> Begin {
        let Sending { recipient, key, topic, shape, value } = self;
        let file = recipient.lock.and_then(|lock| lock.file.as_ref().ok());
        let topics = file.map_or_else(|| vec![topic], |file| file.names_of_topic(topic));
        let message = value.map(|value| Outgoing {
            workflow: recipient.name.to_owned(),
            key,
            topics: topics.into_iter().map(str::to_owned).collect(),
            shape,
            value: Some(value).filter(|value| value.len() <= ROW_INLINE_MAX),
        });
        Begin { until: None, asked: Some(Wanted::Send(message, recipient)), precise: false }
    }

    fn end(answers: Vec<Bytes>) -> Result<Self::Output, Fault> {
        let missing = || Fault::Poison("a message was sent without a result".to_owned());
        codec::unpack(answers.first().ok_or_else(missing)?, "the result of sending a message")
    }
}
