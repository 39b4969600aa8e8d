//! Messages, as a workflow function reads them.

use std::{fmt, future::pending, marker::PhantomData, time::Duration};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use jointlambda_lock::Kind;
use serde::{Deserialize, Serialize};

use crate::{
    error::Fault,
    lang::{
        answers::{AnswerType, TimedOut},
        current::CurrentCall,
        lock::Form,
        machine::Travel,
        reply::ReplyType,
        wait::{Answer, Awaited, Begin, Span, Until, Wanted, Within, within},
    },
};

/// A named sequence of messages of type `T`. Each run has its own.
///
/// Declare it in the workflow's module, as `#[topic] pub const CART: Topic<Change> = Topic::named("cart");`. The workflow
/// function [opens](Self::open) it, and [`Client::send`](crate::Client::send) appends to it. A topic
/// [with replies](Self::with_replies) also has their type, `R`.
///
/// A subroutine can take the reader as `&mut Messages<T>`. The branches of a `join!` can each read a topic of their own. To share
/// a topic between modules, write `#[topic] const ORDERS: Topic<u64> = other::ORDERS;`.
pub struct Topic<T, R = NoReplies> {
    name: &'static str,
    of: PhantomData<fn() -> (T, R)>,
}

/// Takes the place of the reply's type in a topic that has no replies.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum NoReplies {}

impl<T> Topic<T> {
    /// The topic with this name.
    ///
    /// # Panics
    /// If the name is empty, or has over 64 bytes.
    pub const fn named(name: &'static str) -> Self {
        Topic::with_replies(name)
    }
}

impl<T, R> Topic<T, R> {
    /// The topic with this name, for messages that get a [reply](Messages::reply) of type `R`:
    /// `#[topic] pub const ADD: Topic<Item, Total> = Topic::with_replies("add");`.
    ///
    /// # Panics
    /// If the name is empty, or has over 64 bytes.
    pub const fn with_replies(name: &'static str) -> Self {
        assert!(!name.is_empty() && name.len() <= 64, "the name of a topic has 1 to 64 bytes");
        Topic { name, of: PhantomData }
    }

    /// Its name.
    pub const fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the messages of this run, from the first one. Call it once, in the workflow function.
    pub fn open(&self) -> Messages<T, R> {
        Messages { topic: self.name.to_owned(), position: 0, waits: 0, is_closed: false, of: PhantomData }
    }
}

impl<T, R> fmt::Debug for Topic<T, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Topic({:?})", self.name)
    }
}

/// The unread messages of a [`Topic`]. Each is read once, in the order in which they were accepted.
#[derive(Debug, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Messages<T, R = NoReplies> {
    pub(super) topic: String,
    pub(super) position: u32,
    /// How often a distributed run has waited for them.
    waits: u32,
    /// Only for the direct call. In a distributed run the topic's log says so.
    #[serde(skip)]
    is_closed: bool,
    #[serde(skip)]
    of: PhantomData<fn() -> (T, R)>,
}

/// The encoded cursor of a topic that a moved run has never opened.
pub(crate) fn new_cursor(topic: &str) -> Bytes {
    let cursor = Messages { topic: topic.to_owned(), ..Topic::<()>::named("new").open() };
    crate::codec::encode(&cursor, "a cursor").expect("it holds a text and numbers")
}

/// An encoded cursor with the current name of its topic.
pub(crate) fn renamed_cursor(cursor: &[u8], topic: &str) -> Option<Bytes> {
    let old: Messages<()> = crate::codec::decode(cursor, "a cursor").ok()?;
    crate::codec::encode(&Messages { topic: topic.to_owned(), ..old }, "a cursor").ok()
}

/// If a value is a cursor: its topic, and how many messages it has passed.
pub(crate) fn read_cursor(value: &[u8]) -> Option<(String, u32)> {
    let cursor: Messages<()> = crate::codec::decode(value, "a cursor").ok()?;
    Some((cursor.topic, cursor.position))
}

/// The next message: see [`Messages::next`].
#[must_use = "it does nothing unless you `.await` it"]
pub struct Next<'m, T, R = NoReplies>(&'m mut Messages<T, R>);

impl<T: Travel, R: 'static> Messages<T, R> {
    /// Waits for the next message. An arm of [`select!`](crate::select) that loses consumes none. Without a message or
    /// a [time limit](Next::within), the run waits until its deadline, and fails.
    #[expect(clippy::should_implement_trait, reason = "streams have this method, too")]
    pub fn next(&mut self) -> Next<'_, T, R> {
        Next(self)
    }

    /// Returns the next message if it is there. Otherwise closes the topic, so that senders get an error. Call it in a
    /// loop before the run ends, and no accepted message stays unread.
    pub async fn next_or_close(&mut self) -> Option<T> {
        let message = self.coming().filter(|(delay, _)| delay.is_zero());
        self.is_closed = message.is_none();
        #[cfg(feature = "testing")]
        if let Some((rig, run)) = super::rig::rig().zip(super::direct::address()).filter(|_| self.is_closed) {
            rig.close(&run, &self.topic);
        }
        message.map(|(_, message)| self.read(message))
    }

    /// The next message of the direct call, and the time until it arrives. Only a test sends any.
    fn coming(&self) -> Option<(Duration, Bytes)> {
        assert!(
            CurrentCall::asked_by("Messages").is_none(),
            "a `#[function]` cannot read messages: read them in the workflow function"
        );
        self.sent().filter(|_| !self.is_closed)
    }

    fn sent(&self) -> Option<(Duration, Bytes)> {
        #[cfg(feature = "testing")]
        if let Some(run) = super::direct::address() {
            return super::rig::rig()?.message(&run, &self.topic, self.position as usize);
        }
        None
    }

    fn read(&mut self, message: Bytes) -> T {
        self.position += 1;
        Answer::<T>::end(vec![message]).expect("it was encoded as this type")
    }
}

impl<T: Travel, R: 'static> Next<'_, T, R> {
    /// Waits for the message for at most `time`. A later message is kept for the next wait.
    pub fn within(self, time: impl Span) -> impl Future<Output = Result<T, TimedOut>> {
        let time = time.span();
        async move { within(time, self).await.ok_or(TimedOut) }
    }
}

impl<'m, T: Travel, R: 'static> IntoFuture for Next<'m, T, R> {
    type Output = T;
    type IntoFuture = BoxFuture<'m, T>;

    fn into_future(self) -> BoxFuture<'m, T> {
        Box::pin(async move {
            loop {
                match self.0.coming() {
                    Some((delay, message)) if delay.is_zero() => return self.0.read(message),
                    // Another run may send one that comes earlier.
                    Some((delay, _)) => _ = within(delay, delivered()).await,
                    None => delivered().await,
                }
            }
        })
    }
}

/// Waits until one run of a direct call has sent another a message.
async fn delivered() {
    #[cfg(feature = "testing")]
    if let Some(delivered) = { super::rig::rig().map(|rig| rig.delivered()) } {
        return delivered.notified().await;
    }
    pending().await
}

/// Takes the place of [`Next`] in the glue. It borrows nothing, so the cursor can be stored while the run waits.
#[doc(hidden)]
pub struct Request<T>(Requested, PhantomData<fn() -> T>);

/// A [`Request`] that may end without a message.
#[doc(hidden)]
pub struct Attempt<T>(Request<T>, Option<Until>);

/// See [`Source::Message`](crate::wire::envelope::Source::Message).
pub(crate) struct Requested {
    pub(crate) topic: String,
    pub(crate) position: u32,
    pub(crate) number: u32,
    pub(crate) closes: bool,
}

/// Asks for the next message.
#[doc(hidden)]
pub fn request<T, R>(messages: &mut Messages<T, R>) -> Request<T> {
    let (topic, position, number) = (messages.topic.clone(), messages.position, messages.waits);
    messages.waits += 1;
    Request(Requested { topic, position, number, closes: false }, PhantomData)
}

/// Moves the cursor past the message of a request, if one has come.
#[doc(hidden)]
pub fn advance<T, R>(messages: &mut Messages<T, R>, has_come: bool) {
    messages.position += u32::from(has_come);
}

impl<T> Request<T> {
    /// Sets the time limit.
    pub fn within(self, time: impl Span) -> Attempt<T> {
        Attempt(self, Some(Until::After(time.span())))
    }

    /// Closes the topic if no message is there.
    pub fn or_close(mut self) -> Attempt<T> {
        self.0.closes = true;
        Attempt(self, None)
    }
}

impl<T: Travel> Awaited for Request<T> {
    type Output = T;

    fn form() -> Form {
        Form::of(Kind::Message, None)
    }

    fn begin(self) -> Begin {
        Begin { until: None, asked: Some(Wanted::Message(self.0)), precise: false }
    }

    fn end(answers: Vec<Bytes>) -> Result<T, Fault> {
        Answer::<T>::end(answers)
    }
}

impl<T: Travel> Awaited for Attempt<T> {
    type Output = Result<T, TimedOut>;

    fn form() -> Form {
        Request::<T>::form().fallible()
    }

    fn begin(self) -> Begin {
        Begin { until: self.1, ..self.0.begin() }
    }

    fn end(answers: Vec<Bytes>) -> Result<Self::Output, Fault> {
        Within::<Answer<T>>::end(answers)
    }
}

/// A [`Topic`] without its type.
#[doc(hidden)]
pub struct AnyTopic {
    pub(crate) name: &'static str,
    pub(crate) message: fn() -> AnswerType,
    /// `None` if it has no replies.
    pub(crate) reply: fn() -> Option<ReplyType>,
}

/// Erases the type of a topic.
#[doc(hidden)]
pub const fn any_topic<T: Travel, R: Travel>(topic: &Topic<T, R>) -> AnyTopic {
    AnyTopic { name: topic.name, message: AnswerType::of::<T>, reply: ReplyType::of::<R> }
}

/// Whether no two topics have one name. They would read each other's messages.
#[doc(hidden)]
pub const fn distinct<const N: usize>(names: [&str; N]) -> bool {
    let mut pair = 0;
    while pair < N * N && (pair / N == pair % N || !names[pair / N].eq_ignore_ascii_case(names[pair % N])) {
        pair += 1;
    }
    pair == N * N
}
