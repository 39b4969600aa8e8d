//! Hooks for a test kit: around user functions, before calls without an event, and at the creation of
//! tickets.

use std::{cell::RefCell, marker::PhantomData, rc::Rc, sync::OnceLock};

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::{
    codec::travel::Travel,
    definition::index::FunctionIndex,
    lang::{answers::shape_of, mailbox},
    wire::ticket::{Claims, Ticket},
};

/// A hook around each user function of the process.
pub trait Hook: Send + Sync {
    /// Runs before the function starts.
    fn begins(&self) -> BoxFuture<'static, ()>;
    /// Runs after the function has returned or panicked.
    fn ended(&self) -> BoxFuture<'static, ()>;
    /// Runs when a process continues with a call that has no event. `envelope` is what an event would have
    /// brought.
    fn goes_on(&self, envelope: Bytes);
}

static HOOK: OnceLock<&'static dyn Hook> = OnceLock::new();

/// Installs a hook for all user functions of this process. Only the first one counts.
pub fn install(hook: &'static dyn Hook) {
    let _ = HOOK.set(hook);
}

pub(crate) async fn begins() {
    if let Some(hook) = HOOK.get() {
        hook.begins().await;
    }
}

pub(crate) async fn ended() {
    if let Some(hook) = HOOK.get() {
        hook.ended().await;
    }
}

pub(crate) fn goes_on(envelope: impl FnOnce() -> Bytes) {
    if let Some(hook) = HOOK.get() {
        hook.goes_on(envelope());
    }
}

/// A ticket that a workflow function has made.
#[derive(Clone, Debug)]
pub struct CreatedTicket {
    /// The ticket.
    pub ticket: Ticket,
    claims: Claims,
}

impl CreatedTicket {
    /// The index of the ticket among those that were made together, from 0.
    pub fn index(&self) -> u32 {
        self.claims.slot
    }

    /// Whether the ticket is for answers of this type.
    pub fn is_for<T: Travel>(&self) -> bool {
        self.claims.shape == shape_of::<T>()
    }

    /// Answers the ticket in the direct call that made it, unless that run is over.
    pub fn answer_plain(&self, answer: Bytes) {
        if let Some(mailbox) = mailbox::find(self.claims.id) {
            mailbox.put(self.claims.slot, answer);
        }
    }
}

type Tell = Rc<dyn Fn(CreatedTicket)>;
type TellCall = Rc<dyn Fn(&'static str, FunctionIndex, &Bytes)>;

thread_local! {
    static TELL: RefCell<Option<Tell>> = const { RefCell::new(None) };
    static TELL_CALL: RefCell<Option<TellCall>> = const { RefCell::new(None) };
}

/// Calls `tell` for each ticket that workflow functions and the code between their calls make on this thread,
/// until the returned value is dropped.
pub fn on_ticket(tell: impl Fn(CreatedTicket) + 'static) -> Subscription {
    TELL.set(Some(Rc::new(tell)));
    Subscription(|| TELL.set(None), PhantomData)
}

/// Calls `tell` for each call of a `pure` function on this thread, with its workflow and arguments, until the
/// returned value is dropped.
pub fn on_pure_call(tell: impl Fn(&'static str, FunctionIndex, &Bytes) + 'static) -> Subscription {
    TELL_CALL.set(Some(Rc::new(tell)));
    Subscription(|| TELL_CALL.set(None), PhantomData)
}

/// Keeps a listener for tickets or calls installed until it is dropped.
#[must_use = "it ends when this is dropped"]
pub struct Subscription(fn(), PhantomData<Rc<()>>);

impl Subscription {
    /// A subscription that `end` ends.
    pub(crate) fn until(end: fn()) -> Self {
        Subscription(end, PhantomData)
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        (self.0)();
    }
}

pub(crate) fn called(workflow: &'static str, function: FunctionIndex, args: &Bytes) {
    if let Some(tell) = TELL_CALL.with_borrow(Clone::clone) {
        tell(workflow, function, args);
    }
}

pub(crate) fn made(ticket: &Ticket, claims: Claims) {
    super::rig::ticket(ticket);
    if let Some(tell) = TELL.with_borrow(Clone::clone) {
        tell(CreatedTicket { ticket: ticket.clone(), claims });
    }
}
