//! Places that Rust reads before a later operand is evaluated. The glue has a call in between, and reads what the place
//! holds then. Only rustc knows the type of a place, and with it whether that makes a difference.

use std::{marker::PhantomData, panic::RefUnwindSafe};

use super::kind::{Fine, Kind, Locked, Wrong};

/// A place that a later operand may change.
pub struct Place<'a, T>(pub &'a T);

impl<T: Copy> Place<'_, T> {
    /// What the place holds.
    pub fn copied(&self) -> Option<T> {
        Some(*self.0)
    }

    /// Rust may have copied it.
    pub fn kind(&self) -> Kind<Wrong, T> {
        Kind(PhantomData)
    }
}

impl<T: Locked> Place<'_, T> {
    /// It is changed while it is shared.
    pub fn sharing(&self) -> Kind<Wrong, T> {
        Kind(PhantomData)
    }
}

/// What all other types get: Rust borrows such a place, and nothing changes it then.
pub trait AnyPlace<T> {
    /// Nothing, as the place holds the same later.
    fn copied(&self) -> Option<T> {
        None
    }

    /// It stays as it is.
    fn kind(&self) -> Kind<Fine, T> {
        Kind(PhantomData)
    }

    /// Who owns it changes it, unless it is a cell.
    fn sharing(&self) -> Kind<Fine, T> {
        Kind(PhantomData)
    }
}

impl<T> AnyPlace<T> for Place<'_, T> {}

/// The copy, if there is one, or the place itself.
pub fn as_it_was<'a, T>(copy: &'a Option<T>, place: &'a T) -> &'a T {
    copy.as_ref().unwrap_or(place)
}

/// Whether nothing changes a place of type `T` before a method is called on it.
#[diagnostic::on_unimplemented(
    message = "this `{T}` may be changed by an argument of the method that is called on it",
    label = "a method that takes `self` gets a copy from before the change, and one that takes `&self` sees the change; jointlambda cannot tell which this is",
    note = "evaluate the argument before, in a `let`"
)]
pub trait Stays<T> {}

#[diagnostic::do_not_recommend]
impl<T> Stays<T> for Fine {}

/// Takes what [`AnyPlace::kind`] gives.
pub fn stays<K: Stays<T>, T>(_: Kind<K, T>) {}

/// Whether branches may share a type `T`.
#[diagnostic::on_unimplemented(
    message = "`{T}` can be changed while it is shared, so no branch can use it",
    label = "the branches would change it in another order than in plain Rust",
    note = "take the value out of it before, and combine what the branches return"
)]
pub trait NotSharedByBranches<T> {}

#[diagnostic::do_not_recommend]
impl<T: RefUnwindSafe> NotSharedByBranches<T> for Fine {}

/// Takes a value of a type that may not be known yet. Locks pass.
pub fn is_no_cell<T>(_: &T)
where
    Fine: NotSharedByBranches<T>,
{
}

/// Takes what [`AnyPlace::sharing`] gives.
pub fn is_no_lock<K: NotSharedByBranches<T>, T>(_: Kind<K, T>) {}

/// Numbers and the like: Rust evaluates the right side of their `+=` first.
pub trait Scalar {}

macro_rules! scalars {
    ($($scalar:ident)+) => { $(impl Scalar for $scalar {})+ };
}
scalars!(u8 u16 u32 u64 u128 usize i8 i16 i32 i64 i128 isize f32 f64 bool);

/// Whether both sides of an assignment, which are these types, are such.
#[diagnostic::on_unimplemented(
    message = "Rust evaluates the left side of this assignment before the call, unless both sides are numbers",
    label = "the sides are of the types `{Self}`",
    note = "jointlambda always evaluates the right side first, so the left side would see what the right side changes: evaluate the right side before, in a `let`"
)]
pub trait Scalars {}

#[diagnostic::do_not_recommend]
impl<L: Scalar, R: Scalar> Scalars for (L, R) {}

/// Says that an assignment is of such types.
pub fn right_first<L, R>(_: &L, _: &R)
where
    (L, R): Scalars,
{
}
