//! How generated code names the types whose values are [checked](crate::codec::lossless), and checks the arguments of a call.

use std::{any::Any, cell::OnceCell};

use bytes::Bytes;

use super::each::Each;
use crate::{
    codec::lossless::{Checker, Compared},
    error::{ARGS, Fault},
    lang::{
        cleanup::Aborted,
        machine::var::{Carried, Witness},
        topic::Topic,
    },
};

// rustc finds these methods before those of `AnyKind`.

impl<'a, T: Carried<'a, M>, M> Witness<'a, T, M> {
    /// The type in the variable that is compared.
    pub fn leaf(&self) -> Compared<T::Leaf> {
        Compared::in_variable::<T::Wire>()
    }
}

impl<'a, T: Carried<'a, M>, M> Witness<'a, Each<T>, M> {
    /// The same, for the list of a loop.
    pub fn leaf_of_list(&self) -> Compared<T::Leaf> {
        Compared::in_variable::<Each<T::Wire>>()
    }
}

/// The type of a topic's messages.
pub fn messages_of<T, R>(_: &Topic<T, R>) -> Compared<T> {
    Compared::ALONE
}

/// The type of a topic's replies.
pub fn replies_of<T, R>(_: &Topic<T, R>) -> Compared<R> {
    Compared::ALONE
}

impl<C> Compared<Aborted<C>> {
    /// The type of the compensations in the input of a cleanup workflow.
    pub fn compensations(&self) -> Compared<C> {
        Compared::ALONE
    }
}

/// The method for the input of any other workflow.
pub trait NoCompensations {
    /// A type that needs no check.
    fn compensations(&self) -> Compared<()> {
        Compared::ALONE
    }
}

impl<T> NoCompensations for Compared<T> {}

/// Checks the arguments of a call while they are evaluated, and keeps the first fault. Each method returns its argument.
#[derive(Default)]
pub struct ArgsCheck(OnceCell<Fault>);

impl ArgsCheck {
    /// Checks a `T`.
    pub fn owned<'v, T: Any>(&self, argument: &'v T) -> &'v T {
        self.check([argument]);
        argument
    }

    /// Checks a `&T`.
    pub fn borrowed<'v, 'b, T: Any>(&self, argument: &'v &'b T) -> &'v &'b T {
        self.check([*argument]);
        argument
    }

    /// Checks a `&[T]`.
    pub fn slice<'v, 'b, T: Any>(&self, argument: &'v &'b [T]) -> &'v &'b [T] {
        self.check(*argument);
        argument
    }

    /// Checks an `Option<&T>`.
    pub fn optional<'v, 'b, T: Any>(&self, argument: &'v Option<&'b T>) -> &'v Option<&'b T> {
        self.check(*argument);
        argument
    }

    /// Checks an `Option<&[T]>`.
    pub fn optional_slice<'v, 'b, T: Any>(&self, argument: &'v Option<&'b [T]>) -> &'v Option<&'b [T]> {
        self.check(argument.unwrap_or_default());
        argument
    }

    /// The encoded arguments, if all have passed.
    ///
    /// # Errors
    /// The first fault.
    pub fn passed(self, encoded: Result<Bytes, Fault>) -> Result<Bytes, Fault> {
        self.0.into_inner().map_or(encoded, Err)
    }

    fn check<'p, T: Any>(&self, parts: impl IntoIterator<Item = &'p T>) {
        if let Err(fault) = Checker::new(ARGS).each(parts) {
            _ = self.0.set(fault);
        }
    }
}
