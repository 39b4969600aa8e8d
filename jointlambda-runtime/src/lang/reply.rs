//! Replies to messages, as a workflow function gives them.

use std::{
    any::TypeId,
    future::{Ready, ready},
};

use bytes::Bytes;
use jointlambda_lock::Kind;

use crate::{
    codec,
    error::Fault,
    lang::{
        current::CurrentCall,
        lock::Form,
        machine::Travel,
        topic::{Messages, NoReplies},
        wait::{Awaited, Begin, Wanted},
    },
    wire::{value::ROW_INLINE_MAX, write::Write},
};

/// What is stored for a reply that does not fit into a row. No value has this encoding.
pub(crate) const TOO_LARGE: &[u8] = &[];

/// A reply that is about to be given: see [`Messages::reply`].
#[must_use = "it does nothing unless you `.await` it"]
pub struct Reply(Result<Write, Fault>);

impl<T, R: Travel> Messages<T, R> {
    /// Replies to the message that was read last. [`Client::ask`](crate::Client::ask) returns the reply once the state
    /// that led to it is committed. The first reply to a message counts. To refuse a message, reply with an `Err`.
    /// If the reply has over 48 KB, its sender gets an error instead, and the run goes on.
    ///
    /// # Panics
    /// In the direct call, if no message was read. A distributed run fails.
    pub fn reply(&mut self, reply: R) -> Reply {
        assert!(
            CurrentCall::asked_by("reply").is_none(),
            "a `#[function]` cannot reply: return the value, and reply in the workflow function"
        );
        Reply(
            codec::lossless::encode(&reply, "a reply")
                .and_then(|value| checked(&self.topic, self.position, value)),
        )
    }
}

fn checked(topic: &str, read: u32, value: Bytes) -> Result<Write, Fault> {
    let Some(position) = read.checked_sub(1) else {
        return Err(Fault::Bound(format!("the run replies on `{topic}` before it has read a message there")));
    };
    let value = if value.len() > ROW_INLINE_MAX { Bytes::from_static(TOO_LARGE) } else { value };
    Ok(Write::Reply { topic: topic.to_owned(), position, value })
}

/// Takes the place of [`Messages::reply`] in the glue. The value comes first, because it may contain a call.
#[doc(hidden)]
pub fn reply<T, R: Travel>(reply: R, messages: &mut Messages<T, R>) -> Reply {
    messages.reply(reply)
}

impl IntoFuture for Reply {
    type Output = ();
    type IntoFuture = Ready<()>;

    fn into_future(self) -> Ready<()> {
        self.0.unwrap_or_else(|fault| panic!("{fault}")).record_for_test();
        ready(())
    }
}

impl Write {
    /// Shows a test what the direct call would have written.
    fn record_for_test(self) {
        #[cfg(feature = "testing")]
        if let (Some(rig), Some(run), Write::Reply { topic, position, value }) =
            (super::rig::rig(), super::direct::address(), self)
            && value != TOO_LARGE
        {
            rig.replied(&run, &topic, position, value);
        }
    }
}

impl Awaited for Reply {
    type Output = ();

    fn form() -> Form {
        Form::of(Kind::Reply, None)
    }

    fn begin(self) -> Begin {
        Begin { until: None, asked: Some(Wanted::Write(self.0)), precise: false }
    }

    fn end(_: Vec<Bytes>) -> Result<(), Fault> {
        Ok(())
    }
}

/// The type of a topic's replies.
#[derive(Clone, Copy)]
pub(crate) struct ReplyType(fn(&[u8]) -> Option<String>);

impl ReplyType {
    /// `None` for [`NoReplies`].
    pub(crate) fn of<R: Travel>() -> Option<Self> {
        let json = |reply: &[u8]| {
            codec::json::Layout::Compact.json(&codec::decode::<R>(reply, "a reply").ok()?).ok()
        };
        (TypeId::of::<R>() != TypeId::of::<NoReplies>()).then_some(ReplyType(json))
    }

    /// A reply as JSON. Another version may have given it another type.
    pub(crate) fn json(self, reply: &[u8]) -> Option<String> {
        self.0(reply).or_else(|| codec::json::to_json(reply, usize::MAX).ok())
    }
}
