//! Shared borrows that live across a call. Nothing can change what they point to meanwhile, so a copy of that is
//! stored, and each state borrows its own copy.

use std::{
    any::Any,
    cell::OnceCell,
    path::{Path, PathBuf},
};

use serde::{Serialize, Serializer};

use super::errors::{Stored, written};
use crate::{
    codec::{lossless::Checker, travel::Travel},
    error::Fault,
};

/// The copies that the variables of one state borrow.
#[derive(Default)]
pub struct Copies<'a> {
    values: Arena<Box<dyn Any>>,
    /// What a borrow of borrowed texts points to.
    texts: Arena<Vec<&'a str>>,
}

impl Copies<'_> {
    /// Keeps a text that a branch has returned until the state ends.
    pub fn keep_text(&self, text: String) -> &str {
        self.keep(text).as_str()
    }

    /// Keeps a value until the state ends.
    pub(super) fn keep<T: 'static>(&self, value: T) -> &T {
        self.values.keep(Box::new(value)).downcast_ref().expect("it was stored as this type")
    }
}

/// A list that grows while its elements are borrowed.
struct Arena<T>(OnceCell<Box<(T, Arena<T>)>>);

impl<T> Default for Arena<T> {
    fn default() -> Self {
        Arena(OnceCell::new())
    }
}

impl<T> Arena<T> {
    fn keep(&self, value: T) -> &T {
        let mut last = self;
        while let Some(link) = last.0.get() {
            last = &link.1;
        }
        &last.0.get_or_init(|| Box::new((value, Arena::default()))).0
    }
}

/// Marks a type that borrows a `&str`, as the elements of `for name in &["a", "b"]` do.
pub struct Texts;

/// A type that holds shared borrows. `M` is a marker, as in [`Stored`].
pub trait Borrows<'a, M>: Sized {
    /// The stored form.
    type Wire: Travel;
    /// What the borrows point to.
    type Owned: 'static;
    /// The borrowed part that is compared with its restored copy.
    type Leaf;

    /// Checks that storage would not change that part.
    ///
    /// # Errors
    /// It would.
    fn check(&self, checker: Checker<'_>) -> Result<(), Fault>;

    /// Writes the stored form.
    ///
    /// # Errors
    /// Those of the serializer.
    fn write<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error>;

    /// The copy of a stored form.
    fn own(wire: Self::Wire) -> Self::Owned;

    /// Borrows a copy.
    fn lend(owned: &'a Self::Owned, copies: &'a Copies<'a>) -> Self;
}

/// A value that serialises as its stored form.
pub(super) struct Lent<'v, T, M>(&'v T, std::marker::PhantomData<M>);

pub(super) fn lent<'a, 'v, T: Borrows<'a, M>, M>(value: &'v T) -> Lent<'v, T, (&'a (), M)> {
    Lent(value, std::marker::PhantomData)
}

impl<'a, T: Borrows<'a, M>, M> Serialize for Lent<'_, T, (&'a (), M)> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.write(serializer)
    }
}

/// Owned types that may stand beside a borrow in a pair, as the index of `enumerate` does. The list is closed, because
/// rustc cannot tell `&str` from the types that [`Travel`] means.
pub trait Simple: Travel + Clone {}

macro_rules! simple {
    ($($ty:ty)+) => { $(impl Simple for $ty {})+ };
}
simple!(u8 u16 u32 u64 usize i8 i16 i32 i64 isize f32 f64 bool char String);

/// The items of [`Borrows`] about its leaf.
macro_rules! leaf {
    () => { leaf!((): |_, _| Ok(())); };
    ($leaf:ty: |$whole:pat_param, $checker:pat_param| $check:expr) => {
        type Leaf = $leaf;

        fn check(&self, $checker: Checker<'_>) -> Result<(), Fault> {
            let $whole = self;
            $check
        }
    };
}

/// Implements [`Borrows`]: the generics, the marker and the type; the stored form and the copy; how it is written,
/// owned and lent; and the leaf with its check, unless it holds only texts.
macro_rules! borrows {
    ($([$($generics:tt)*] $marker:ty, $ty:ty => $wire:ty, $owned:ty:
        |$value:pat_param| $write:expr, |$stored:pat_param| $own:expr, |$copy:pat_param, $copies:pat_param| $lend:expr
        $(, $leaf:ty: |$whole:pat_param, $checker:pat_param| $check:expr)?;)+) => {$(
        impl<$($generics)*> Borrows<'a, $marker> for $ty {
            type Wire = $wire;
            type Owned = $owned;

            leaf!($($leaf: |$whole, $checker| $check)?);

            fn write<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                let $value = self;
                $write.serialize(serializer)
            }

            fn own($stored: Self::Wire) -> Self::Owned {
                $own
            }

            fn lend($copy: &'a Self::Owned, $copies: &'a Copies<'a>) -> Self {
                $lend
            }
        }
    )+};
}

borrows! {
    ['a: 'b, 'b, T: Stored<M>, M] [M; 0], &'b T => T::Wire, T:
        |value| written::<T, M>(value), |wire| T::read(wire), |copy, _| copy,
        T::Leaf: |value, checker| <T as Stored<M>>::check(value, checker);
    ['a: 'b, 'b, T: Travel] (), &'b [T] => Vec<T>, Vec<T>: |list| list, |wire| wire, |copy, _| copy,
        T: |list, checker| checker.each(*list);
    ['a: 'b, 'b] (), &'b str => String, String: |text| text, |wire| wire, |copy, _| copy;
    ['a: 'b, 'b] (), &'b Path => PathBuf, PathBuf: |path| path, |wire| wire, |copy, _| copy;
    ['a, T: Borrows<'a, M>, M] [M; 1], Option<T> => Option<T::Wire>, Option<T::Owned>:
        |value| value.as_ref().map(lent), |wire| wire.map(T::own), |copy, all| copy.as_ref().map(|copy| T::lend(copy, all)),
        T::Leaf: |all, checker| all.iter().try_for_each(|part| T::check(part, checker));
    ['a, T: Borrows<'a, M>, M] [M; 1], Vec<T> => Vec<T::Wire>, Vec<T::Owned>:
        |list| list.iter().map(lent).collect::<Vec<_>>(),
        |wire| wire.into_iter().map(T::own).collect(),
        |copy, all| copy.iter().map(|copy| T::lend(copy, all)).collect(),
        T::Leaf: |all, checker| all.iter().try_for_each(|part| T::check(part, checker));
    ['a, T: Borrows<'a, M>, M, const N: usize] [M; 1], [T; N] => Vec<T::Wire>, Vec<T::Owned>:
        |list| list.iter().map(lent).collect::<Vec<_>>(),
        |wire| wire.into_iter().map(T::own).collect(),
        |copy, all| std::array::from_fn(|at| T::lend(&copy[at], all)),
        T::Leaf: |all, checker| all.iter().try_for_each(|part| T::check(part, checker));
    ['a, T: Borrows<'a, A>, U: Borrows<'a, B>, A, B] (A, B), (T, U) => (T::Wire, U::Wire), (T::Owned, U::Owned):
        |(one, other)| (lent(one), lent(other)),
        |(one, other)| (T::own(one), U::own(other)),
        |(one, other), all| (T::lend(one, all), U::lend(other, all)),
        U::Leaf: |(one, other), checker| T::check(one, checker).and_then(|()| U::check(other, checker));
    ['a, T: Borrows<'a, M>, U: Simple, M] [M; 1], (T, U) => (T::Wire, U), (T::Owned, U):
        |(one, other)| (lent(one), other), |(one, other)| (T::own(one), other), |(one, other), all| (T::lend(one, all), other.clone()),
        T::Leaf: |(one, _), checker| T::check(one, checker);
    ['a, T: Simple, U: Borrows<'a, M>, M] [M; 2], (T, U) => (T, U::Wire), (T, U::Owned):
        |(one, other)| (one, lent(other)), |(one, other)| (one, U::own(other)), |(one, other), all| (one.clone(), U::lend(other, all)),
        U::Leaf: |(_, other), checker| U::check(other, checker);

    ['a: 'b, 'b, T: Travel + Clone] (), Result<T, &'b str> => Result<T, String>, Result<T, String>:
        |result| result, |wire| wire, |copy, _| copy.as_ref().map_err(String::as_str).cloned(),
        T: |result, checker| checker.each(result.iter());
    ['a: 'b, 'b] Texts, &'b &'b str => String, String:
        |text| text, |wire| wire, |copy, all| &all.texts.keep(vec![copy])[0];
    ['a: 'b, 'b] Texts, &'b Vec<&'b str> => Vec<String>, Vec<String>:
        |list| list, |wire| wire, |copy, all| all.texts.keep(copy.iter().map(String::as_str).collect());
    ['a: 'b, 'b] Texts, &'b [&'b str] => Vec<String>, Vec<String>:
        |list| list, |wire| wire, |copy, all| all.texts.keep(copy.iter().map(String::as_str).collect());
    ['a: 'b, 'b] Texts, Option<&'b &'b str> => Option<String>, Option<String>:
        |text| text, |wire| wire, |copy, all| copy.as_ref().map(|text| &all.texts.keep(vec![text])[0]);
    ['a: 'b, 'b] Texts, (usize, &'b &'b str) => (usize, String), (usize, String):
        |pair| pair, |wire| wire, |(at, text), all| (*at, &all.texts.keep(vec![text])[0]);
}
