//! Answers that an arm of `select!` borrows, and that can be awaited again if the arm loses.

use std::{fmt, marker::PhantomData};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::{Answer, Asked, Awaited, Begin, Wanted, plain};
use crate::{
    codec::travel::Travel,
    error::Fault,
    id::TicketId,
    lang::{lock::Form, mailbox},
    random,
    wire::envelope::Watch,
};

/// The ticket of an answer, and what has happened to the answer.
#[derive(Clone, Copy)]
pub(super) struct Handle {
    pub(super) ticket: TicketId,
    /// `None` until it is borrowed.
    used: Option<Used>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Used {
    Borrowed,
    Read,
}

impl Handle {
    pub(super) fn new(ticket: TicketId) -> Self {
        Handle { ticket, used: None }
    }

    /// The ticket, for a wait that takes the answer.
    pub(super) fn unread(self) -> TicketId {
        assert!(
            self.used != Some(Used::Read),
            "this signal was read by a `select!`, and cannot be awaited again"
        );
        self.ticket
    }

    /// How a wait that takes the answer finds it.
    pub(super) fn last_watch(self) -> Option<Watch> {
        self.used.map(|_| Watch::Owned)
    }
}

// An answer that was never borrowed is only its ticket id. The type asks for a number, so its shape is that of an id.
impl Serialize for Handle {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.used {
            None => self.ticket.serialize(serializer),
            Some(used) => (self.ticket, used).serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Handle {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;

        impl<'de> de::Visitor<'de> for Visitor {
            type Value = Handle;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("u64")
            }

            fn visit_u64<E>(self, id: u64) -> Result<Handle, E> {
                Ok(Handle::new(TicketId(id)))
            }

            fn visit_seq<A: de::SeqAccess<'de>>(self, pair: A) -> Result<Handle, A::Error> {
                let (ticket, used) = Deserialize::deserialize(de::value::SeqAccessDeserializer::new(pair))?;
                Ok(Handle { ticket, used: Some(used) })
            }
        }

        deserializer.deserialize_u64(Visitor)
    }
}

impl<'a, T: Travel> IntoFuture for &'a mut Answer<T> {
    type Output = T;
    type IntoFuture = BoxFuture<'a, T>;

    fn into_future(self) -> BoxFuture<'a, T> {
        Box::pin(async move {
            if self.id.used == Some(Used::Read) {
                return std::future::pending().await;
            }
            // The mailbox stays open if this is dropped before the answer is there.
            mailbox::find(self.id.ticket).expect("an unread answer has a mailbox").wait(1).await;
            self.id.used = Some(Used::Read);
            plain::<T>(self.id.ticket, 1).await.remove(0)
        })
    }
}

/// What an arm of `select!` can borrow.
#[diagnostic::on_unimplemented(
    message = "an arm of `select!` can borrow only the answer to a `callback`, and this is `{Self}`",
    label = "this would outlive the `select!`",
    note = "write the call, the `sleep_until(due)` or the answers in the arm, without `&mut`"
)]
pub trait Lend {
    /// The type of the answer.
    type Output;

    /// The answer itself.
    fn answer(&mut self) -> &mut Answer<Self::Output>;
}

impl<T> Lend for Answer<T> {
    type Output = T;

    fn answer(&mut self) -> &mut Self {
        self
    }
}

/// The wait of an arm for an answer that it borrows.
pub struct Lent<T>(Option<TicketId>, PhantomData<fn() -> T>);

/// Lends an answer to an arm of a `select!`.
pub fn lend<A: Lend>(answer: &mut A) -> Lent<A::Output> {
    let Handle { ticket, used } = &mut answer.answer().id;
    Lent((*used.get_or_insert(Used::Borrowed) == Used::Borrowed).then_some(*ticket), PhantomData)
}

/// Records that the arm with a borrowed answer has won.
pub fn read<A: Lend>(answer: &mut A) {
    answer.answer().id.used = Some(Used::Read);
}

impl<T: Travel> Awaited for Lent<T> {
    type Output = T;

    fn form() -> Form {
        Answer::<T>::form()
    }

    fn begin(self) -> Begin {
        // After the answer was read, the arm waits for a ticket that nobody has.
        let id = self.0.unwrap_or_else(|| TicketId(random::rng().u64(..)));
        let asked = Asked { id, wanted: 1, of: 1, watch: self.0.map(|_| Watch::Borrowed) };
        Begin { until: None, asked: Some(Wanted::Answers(asked)), precise: false }
    }

    fn end(answers: Vec<Bytes>) -> Result<T, Fault> {
        Answer::<T>::end(answers)
    }
}
