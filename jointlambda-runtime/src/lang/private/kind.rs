//! Checks that a type keeps its meaning when it travels. A variable that lives across a call is encoded, and
//! decoded in the next function and in every branch, so each has a copy. Also finds the type of a number.

use std::{
    collections::{BTreeMap, HashMap, HashSet, VecDeque},
    marker::PhantomData,
    ops::RangeInclusive,
    panic::RefUnwindSafe,
    path::Path,
    rc::Rc,
    sync::{Arc, Mutex, RwLock, atomic},
};

use serde::{Deserialize, Serialize};

use super::each::Each;
use crate::{
    codec::lossless::Compared,
    lang::machine::{
        Var,
        borrows::{Borrows, Texts},
        errors::{AnyError, Errors, Serde, Stored},
        var::{Borrowing, Witness},
    },
};

/// The result of a check of a variable's type `T`.
pub struct Kind<K, T>(pub(super) PhantomData<fn() -> (K, T)>);

/// The type passes the check.
pub struct Fine;
/// The type fails the check.
pub struct Wrong;

/// Whether only its owner can change a value of type `T`.
#[diagnostic::on_unimplemented(
    message = "`{T}` can be changed while it is shared, so it cannot live across a call",
    label = "each function and each branch would change a copy of its own",
    note = "return the value from the branch or function, and combine after it"
)]
pub trait NotShared<T> {}

#[diagnostic::do_not_recommend]
impl<T: RefUnwindSafe> NotShared<T> for Fine {}

/// Checks the result of [`AnyKind::sharing`].
pub fn is_not_shared<K: NotShared<T>, T>(_: Kind<K, T>) {}

/// Whether serialising a `T` keeps all of its state.
#[diagnostic::on_unimplemented(
    message = "`{T}` forgets across a call that it has ended",
    label = "this variable lives across a call, and a `RangeInclusive` does not serialise whether it has ended",
    note = "use a range that does not hold its end, `1..n + 1`, or write `for i in 1..=n`"
)]
pub trait Whole<T> {}

#[diagnostic::do_not_recommend]
impl<T> Whole<T> for Fine {}

/// Checks the result of [`AnyKind::memory`].
pub fn is_whole<K: Whole<T>, T>(_: Kind<K, T>) {}

/// Whether the elements of a type `T` have the same order after they have travelled.
#[diagnostic::on_unimplemented(
    message = "`{T}` has another order after a call, and is read before and after one",
    label = "each process orders a `HashMap` or `HashSet` differently, so the two iterations would not match",
    note = "use a `BTreeMap` or `BTreeSet`, or put the elements into a `Vec` before the call"
)]
pub trait Ordered<T> {}

#[diagnostic::do_not_recommend]
impl<T> Ordered<T> for Fine {}

/// Takes what [`AnyKind::order`] gives.
pub fn is_ordered<K: Ordered<T>, T>(_: Kind<K, T>) {}

/// Whether a type `T` owns what it holds.
#[diagnostic::on_unimplemented(
    message = "`{T}` holds a borrow in a form that cannot live across a call",
    label = "a borrow may live across a call by itself, or in an `Option`, a `Vec` or a pair",
    note = "make it owned: `.to_owned()`, `.to_string()`"
)]
pub trait Owned<T> {}

#[diagnostic::do_not_recommend]
impl<T> Owned<T> for Fine {}

/// Checks the result of [`AnyKind::ownership`].
pub fn is_owned<K: Owned<T>, T>(_: Kind<K, T>) {}

/// Types that can be changed while they are shared, except those that `std` marks itself: `Cell`s are not
/// [`RefUnwindSafe`].
pub trait Locked {}

impl<T> Locked for Mutex<T> {}
impl<T> Locked for RwLock<T> {}
impl<T: Locked> Locked for &T {}
#[diagnostic::do_not_recommend]
impl NotShared<&Unknown> for Wrong {}

/// Borrows that serde can deserialise, as long as the input lives.
pub trait Borrowed {}

impl Borrowed for &str {}
impl Borrowed for &[u8] {}
impl Borrowed for &Path {}
impl<T: Borrowed, U> Borrowed for (T, U) {}

/// A type without values. If rustc does not know the type of an element, it infers this one. So rustc reports
/// only its own error.
#[derive(Serialize, Deserialize)]
pub enum Unknown {}

impl Locked for Unknown {}
impl Borrowed for Unknown {}

macro_rules! locked {
    ($($atomic:ident)+) => { $(impl Locked for atomic::$atomic {})+ };
}
locked!(AtomicBool AtomicI8 AtomicI16 AtomicI32 AtomicI64 AtomicIsize);
locked!(AtomicU8 AtomicU16 AtomicU32 AtomicU64 AtomicUsize);

/// A container of such a type is also such a type.
macro_rules! holders {
    ($($trait:ident, $kept:ident: $($holder:ident)+;)+) => {$($(
        impl<T: $trait> $trait for $holder<T> {}
        #[diagnostic::do_not_recommend]
        impl $kept<$holder<Unknown>> for Wrong {}
    )+)+};
}
holders! {
    Locked, NotShared: Option Vec VecDeque Box Arc Rc;
    Borrowed, Owned: Option Vec VecDeque Box Arc Rc;
}

impl<K, T: Locked> Locked for BTreeMap<K, T> {}
#[diagnostic::do_not_recommend]
impl<K> NotShared<BTreeMap<K, Unknown>> for Wrong {}
impl<K, T: Locked, S> Locked for HashMap<K, T, S> {}
#[diagnostic::do_not_recommend]
impl<K, S> NotShared<HashMap<K, Unknown, S>> for Wrong {}

impl<T: Locked, const N: usize> Locked for [T; N] {}
impl<T: Locked, E> Locked for Result<T, E> {}
impl<T: Borrowed, const N: usize> Borrowed for [T; N] {}

/// The type of a variable that gets untyped numbers, and does not travel. It has the same methods as [`Var`],
/// which is for variables that do.
pub struct Number<T>(PhantomData<fn() -> T>);

/// A number whose type is not known yet.
pub fn number<T>() -> Number<T> {
    Number(PhantomData)
}

impl<T> Number<T> {
    /// States that a value has this type.
    pub fn is(&self, _: &T) {}

    /// A value of the type, for code that never runs.
    pub fn any(&self) -> T {
        unreachable!("it is there for its type")
    }
}

impl<T> Var<'_, T> {
    /// States that a value has the variable's type.
    pub fn is(&self, _: &T) {}

    /// A value of the variable's type, for code that never runs.
    pub fn any(&self) -> T {
        unreachable!("it is there for its type")
    }
}

// rustc finds these methods before those of `AnyKind`.

impl<T: Locked> Var<'_, T> {
    /// The type can be changed while it is shared.
    pub fn sharing(&self) -> Kind<Wrong, T> {
        Kind(PhantomData)
    }
}

impl<T: Borrowed> Witness<'_, T, Serde> {
    /// The type borrows.
    pub fn ownership(&self) -> Kind<Wrong, T> {
        Kind(PhantomData)
    }
}

impl<T: Borrowed> Witness<'_, Each<T>, Serde> {
    /// The elements borrow.
    pub fn ownership(&self) -> Kind<Wrong, T> {
        Kind(PhantomData)
    }
}

impl<T> Var<'_, RangeInclusive<T>> {
    /// The type forgets that it has ended.
    pub fn memory(&self) -> Kind<Wrong, RangeInclusive<T>> {
        Kind(PhantomData)
    }
}

impl<K, V, S> Var<'_, HashMap<K, V, S>> {
    /// Each process has an order of its own.
    pub fn order(&self) -> Kind<Wrong, HashMap<K, V, S>> {
        Kind(PhantomData)
    }
}

impl<T, S> Var<'_, HashSet<T, S>> {
    /// Each process has an order of its own.
    pub fn order(&self) -> Kind<Wrong, HashSet<T, S>> {
        Kind(PhantomData)
    }
}

impl<K, V, S> Var<'_, &HashMap<K, V, S>> {
    /// Each process has an order of its own.
    pub fn order(&self) -> Kind<Wrong, HashMap<K, V, S>> {
        Kind(PhantomData)
    }
}

impl<T, S> Var<'_, &HashSet<T, S>> {
    /// Each process has an order of its own.
    pub fn order(&self) -> Kind<Wrong, HashSet<T, S>> {
        Kind(PhantomData)
    }
}

impl<'a, T: Borrows<'a, A>, A> Witness<'a, T, Borrowing<A>> {
    /// Decides the marker where two would fit: to trait selection, `&str` seems to be an owned type, too.
    pub fn mark(&self) {}
}

impl<'a, T: Borrows<'a, A>, A> Witness<'a, Each<T>, Borrowing<A>> {
    /// Like [`mark`](Self::mark), for the list of a loop.
    pub fn mark_list(&self) {}
}

impl<'a, T: Borrows<'a, Texts>> Witness<'a, T, Borrowing<Texts>> {
    /// Like [`mark`](Self::mark), for a borrow of what only seems to be owned.
    pub fn mark_texts(&self) {}
}

impl<'a, T: Borrows<'a, Texts>> Witness<'a, Each<T>, Borrowing<Texts>> {
    /// The same, for the list of a loop.
    pub fn mark_list_of_texts(&self) {}
}

// A type that cannot travel has no marker, so it gets here too, and has no second error.
impl<T, A> Witness<'_, T, Errors<A>> {
    /// Only the messages of an error are stored, so what else it holds does not matter.
    pub fn sharing(&self) -> Kind<Fine, ()> {
        Kind(PhantomData)
    }

    /// The type holds an error that loses its type when it is stored.
    pub fn errors(&self) -> Kind<Wrong, ()> {
        Kind(PhantomData)
    }
}

/// Whether a workflow's errors keep their types.
#[diagnostic::on_unimplemented(
    message = "a downcast cannot find an error's type after a call: an `anyhow::Error` or a boxed error keeps only its messages",
    label = "this depends on the type of an error",
    note = "return your own `enum` with `#[derive(Serialize, Deserialize)]` from the function, and `match` on that"
)]
pub trait ErrorsKeepTheirTypes {}

#[diagnostic::do_not_recommend]
impl ErrorsKeepTheirTypes for Fine {}

/// Checks the result of [`AnyKind::errors`].
pub fn may_downcast<K: ErrorsKeepTheirTypes>(_: Kind<K, ()>) {}

impl<T: Stored<Errors<A>>, A> Witness<'_, T, Errors<A>> {
    /// Like [`errors`](Self::errors), but not for a type that cannot travel.
    pub fn stored_errors(&self) -> Kind<Wrong, ()> {
        Kind(PhantomData)
    }
}

impl<T: AnyError> Witness<'_, T, Errors<()>> {
    /// The type itself is an error that loses its type.
    pub fn stored_error(&self) -> Kind<Wrong, ()> {
        Kind(PhantomData)
    }
}

/// Whether the macro sees all code that gets an error which has lost its type.
#[diagnostic::on_unimplemented(
    message = "this code may ask for the type of an error that was stored: an `anyhow::Error` or a boxed error keeps only its messages",
    label = "this is declared outside of the workflow's module, or downcasts",
    note = "return your own `enum` with `#[derive(Serialize, Deserialize)]` from the function, and `match` on that",
    note = "if the messages are enough, pass `error.to_string()` or `ErrorChain::new(error)`"
)]
pub trait ErrorsStayInSight {}

#[diagnostic::do_not_recommend]
impl ErrorsStayInSight for Fine {}

/// Checks the result of [`AnyKind::stored_errors`].
pub fn may_pass_on<K: ErrorsStayInSight>(_: Kind<K, ()>) {}

/// What all other types get.
pub trait AnyKind<T> {
    /// The marker is known.
    fn mark(&self) {}

    /// The marker is known.
    fn mark_list(&self) {}

    /// The marker is known.
    fn mark_texts(&self) {}

    /// The marker is known.
    fn mark_list_of_texts(&self) {}

    /// Whether the type holds an error that loses its type.
    fn errors(&self) -> Kind<Fine, ()> {
        Kind(PhantomData)
    }

    /// Whether the type can travel, and holds such an error.
    fn stored_errors(&self) -> Kind<Fine, ()> {
        Kind(PhantomData)
    }

    /// Whether the type itself is such an error.
    fn stored_error(&self) -> Kind<Fine, ()> {
        Kind(PhantomData)
    }

    /// A type that cannot travel has nothing to compare.
    fn leaf(&self) -> Compared<()> {
        Compared::ALONE
    }

    /// The same, for the list of a loop.
    fn leaf_of_list(&self) -> Compared<()> {
        Compared::ALONE
    }

    /// Whether the type can be changed while it is shared.
    fn sharing(&self) -> Kind<Fine, T> {
        Kind(PhantomData)
    }
    /// Whether the type owns what it holds.
    fn ownership(&self) -> Kind<Fine, T> {
        Kind(PhantomData)
    }
    /// Whether its elements keep their order.
    fn order(&self) -> Kind<Fine, T> {
        Kind(PhantomData)
    }
    /// Whether it forgets something.
    fn memory(&self) -> Kind<Fine, T> {
        Kind(PhantomData)
    }
}

impl<T> AnyKind<T> for Var<'_, T> {}
