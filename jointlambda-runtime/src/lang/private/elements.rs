//! The lists whose elements a `for` with calls can change.

use std::collections::VecDeque;

/// A list whose `iter_mut` gives the elements in the order of their indexes.
#[diagnostic::on_unimplemented(
    message = "a `for` with calls cannot borrow `{Self}` mutably",
    label = "this is no `Vec`, `VecDeque` or array",
    note = "for a map, loop over a copy of its keys; for an iterator, write `while let Some(item) = iterator.next()`"
)]
pub trait Indexed {
    /// How many elements it has.
    fn count(&self) -> usize;
}

/// Implements [`Indexed`] for types with a method `len`.
macro_rules! indexed {
    ($([$($generics:tt)*] $list:ty),+) => {$(
        impl<$($generics)*> Indexed for $list {
            fn count(&self) -> usize {
                self.len()
            }
        }
    )+};
}

indexed!([T] Vec<T>, [T] VecDeque<T>, [T] [T], [T] Box<[T]>, [T, const N: usize] [T; N]);

/// How many elements a list has.
pub fn count_elements<L: Indexed + ?Sized>(list: &L) -> usize {
    list.count()
}
