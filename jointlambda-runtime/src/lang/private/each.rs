//! The list or range of a `for` loop around calls, in a form that travels from turn to turn.

use std::{
    any::Any,
    collections::VecDeque,
    ops::{Range, RangeInclusive},
    panic::{AssertUnwindSafe, catch_unwind},
};

use serde::{Deserialize, Serialize};

use crate::{
    codec,
    codec::{
        items::EncodedItems,
        lossless::{self, Checker},
        shape::Shapes,
    },
    definition::VarIndex,
    error::{Failed, Fault},
    lang::machine::{
        Travel,
        borrows::Copies,
        var::{Carried, Held, Reading, Var, decode, held, released},
    },
    wire::envelope::{Stored, Value},
};

/// The elements that are still to come.
///
/// A small list is sent again in each turn. A stored list does not change: later turns carry a reference to
/// it, and the loop's counter says which elements are left. Each turn decodes only its own element of such a list.
#[derive(Debug, Serialize, Deserialize)]
pub struct Each<T> {
    items: VecDeque<T>,
    /// The panic of the iterator after these elements, if it panicked. It is reported when the loop gets
    /// there.
    panic: Option<String>,
    /// The turn that takes the first of these elements.
    at: u32,
    /// Where the list is stored, if it was read from there.
    #[serde(skip)]
    stored: Option<Stored>,
    /// The elements of a stored list after `items`.
    #[serde(skip)]
    unread: EncodedItems,
    /// The elements after `items`, if they are kept in their stored form: an `Each` of that form.
    #[serde(skip)]
    rest: Option<Box<dyn Any + Send>>,
}

/// The elements of `items`, no more than a loop may turn: one more shows that it is too long.
///
/// The elements are computed before the first turn, because an iterator cannot travel. If the iterator
/// panics, this matters only if the loop gets that far.
pub fn each<I: IntoIterator>(items: I, max_turns: u32) -> Each<I::Item> {
    let mut iterator = items.into_iter();
    let mut each = Each::new(VecDeque::new());
    while each.items.len() <= max_turns as usize {
        match catch_unwind(AssertUnwindSafe(|| iterator.next())) {
            Ok(Some(item)) => each.items.push_back(item),
            Ok(None) => break,
            Err(panic) => {
                each.panic = Some(Failed::of_panic(&*panic).to_string());
                break;
            }
        }
    }
    each
}

impl<T> Iterator for Each<T> {
    type Item = T;
    fn next(&mut self) -> Option<T> {
        let item = self.items.pop_front();
        if item.is_some() {
            self.at += 1;
        } else if let Some(panic) = self.panic.take() {
            panic!("{panic}");
        }
        item
    }
}

/// The variable of a list whose elements serde serialises.
pub(crate) fn as_it_is<'a, T: Travel>(copies: &'a Copies<'a>, index: VarIndex) -> Var<'a, Each<T>> {
    let hold = |each, _: &str| hold::<T>(Box::new(each));
    Var { index, copies, encode: Each::to_travel, hold, take: Each::from_held, shape: Shapes::of::<Each<T>> }
}

/// The variable of any other list. Its elements are converted to their stored form once, and back one at a time.
pub(crate) fn converted<'a, T: Carried<'a, M>, M>(
    copies: &'a Copies<'a>,
    index: VarIndex,
) -> Var<'a, Each<T>> {
    Var {
        index,
        copies,
        encode: |each, name| match &each.rest {
            Some(rest) => held::<Each<T::Wire>>(&**rest).to_travel(name),
            None => each.to_wire(name)?.to_travel(name),
        },
        hold: |mut each, name| match each.rest.take() {
            Some(rest) => hold::<T::Wire>(rest),
            None => each.to_wire(name).map_or_else(Held::Broken, |wire| hold::<T::Wire>(Box::new(wire))),
        },
        take: |held, reading| {
            let mut rest = Each::<T::Wire>::from_held(held, reading)?;
            let items = rest.next().map(|wire| T::read(wire, reading.copies)).into_iter().collect();
            Ok(Each { rest: Some(Box::new(rest)), ..Each::new(items) })
        },
        shape: Shapes::of::<Each<T::Wire>>,
    }
}

fn hold<T: Travel>(each: Box<dyn Any + Send>) -> Held {
    Held::Here(each, |each, name| held::<Each<T>>(each).to_travel(name))
}

impl<T> Each<T> {
    fn new(items: VecDeque<T>) -> Self {
        Each { items, panic: None, at: 0, stored: None, unread: EncodedItems::default(), rest: None }
    }

    fn to_wire<'a, M>(&self, name: &str) -> Result<Each<T::Wire>, Fault>
    where
        T: Carried<'a, M>,
    {
        let items = self.items.iter().map(|item| codec::decode(&item.encode(name)?, name));
        let items = items.collect::<Result<_, _>>()?;
        Ok(Each { panic: self.panic.clone(), at: self.at, ..Each::new(items) })
    }

    /// The list for one turn. Only the head of the loop takes the variable, and asks for one element.
    fn from_held(held: Held, Reading { name, turn, .. }: Reading<'_>) -> Result<Self, Fault>
    where
        T: Travel,
    {
        let mut each = match held {
            Held::Here(each, _) => released(each),
            held => Self::resumed(&held.into_value(name)?, name, turn)?,
        };
        each.read_next(name)?;
        Ok(each)
    }

    fn to_travel(&self, name: &str) -> Result<Value, Fault>
    where
        T: Travel,
    {
        match self.stored {
            Some(stored) => Ok(Value::Stored(stored)),
            None => {
                Checker::new(name).each(&self.items)?;
                Ok(Value::Lasting(codec::encode(self, name)?, None))
            }
        }
    }

    /// Reads a list without the elements of earlier turns, which a stored list still has.
    fn resumed(value: &Value, name: &str, turn: u32) -> Result<Self, Fault>
    where
        T: Travel,
    {
        let (stored, split) = match value {
            Value::Lasting(bytes, Some(stored)) => (Some(*stored), EncodedItems::split_off(bytes)),
            _ => (None, None),
        };
        let mut each: Self = match split {
            Some((unread, emptied)) => Each { unread, ..codec::decode(&emptied, name)? },
            None => decode(value, name)?,
        };
        each.stored = stored;

        let earlier = turn.saturating_sub(each.at);
        each.items.drain(..each.items.len().min(earlier as usize));
        each.unread.drop_next(earlier as usize);
        each.at += earlier;
        Ok(each)
    }

    /// Decodes the next element of a stored list.
    fn read_next(&mut self, name: &str) -> Result<(), Fault>
    where
        T: Travel,
    {
        if self.items.is_empty()
            && let Some(bytes) = self.unread.take_next()
        {
            self.items.push_back(lossless::decode(&bytes, name)?);
        }
        Ok(())
    }
}

/// A range, with or without an end, is its own state.
pub fn each_in_range<R>(range: R) -> R {
    range
}

/// The rest of `first..=last`.
#[derive(Debug, Serialize, Deserialize)]
pub struct EachInClosedRange<T>(Option<(T, T)>);

/// The numbers of a closed range. An encoded `RangeInclusive` does not remember that it is exhausted.
pub fn each_in_closed_range<T>(range: RangeInclusive<T>) -> EachInClosedRange<T> {
    EachInClosedRange(Some(range.into_inner()))
}

impl<T: PartialOrd> Iterator for EachInClosedRange<T>
where
    RangeInclusive<T>: Iterator<Item = T>,
{
    type Item = T;
    fn next(&mut self) -> Option<T> {
        let (first, last) = self.0.take()?;
        let mut range = first..=last;
        let item = range.next();
        if !range.is_empty() {
            self.0 = Some(range.into_inner());
        }
        item
    }
}

/// The next element. This is a function, so that generated code needs no trait in scope.
pub fn next<I: Iterator>(each: &mut I) -> Option<I::Item> {
    each.next()
}

/// Ranges travel as serde encodes them.
const _: fn(Range<u8>) -> Range<u8> = each_in_range;

#[cfg(test)]
mod tests {
    use std::{cell::Cell, iter};

    use super::*;
    use crate::{definition::CloudIndex, id::Digest, wire::envelope::StoredIn};

    #[test]
    fn a_closed_range_remembers_that_it_is_exhausted() {
        let mut each = each_in_closed_range(1..=2_u8);
        let mut seen = Vec::new();
        while let Some(n) = each.next() {
            seen.push(n);
            let bytes = rmp_serde::to_vec(&each).unwrap();
            each = rmp_serde::from_slice(&bytes).unwrap();
        }
        assert_eq!(seen, [1, 2]);
        assert_eq!(each_in_closed_range(seen[1]..=seen[0]).next(), None);
        assert_eq!(each_in_closed_range(250..=255_u8).count(), 6);
    }

    #[test]
    fn an_element_that_panics_does_so_when_the_loop_gets_there() {
        let mut list = each((0..9_u32).map(|n| 10 / (2 - n)), 100);
        assert_eq!((list.next(), list.next()), (Some(5), Some(10)));
        assert!(catch_unwind(AssertUnwindSafe(|| list.next())).is_err());
    }

    /// Reads a stored list in a later turn.
    fn read_back<T: Travel>(list: &Each<T>, turn: u32) -> (Each<T>, Stored) {
        let Ok(Value::Lasting(bytes, None)) = list.to_travel("a list") else {
            panic!("it is not stored yet")
        };
        let (cloud, digest, len) = (CloudIndex(0), Digest::of(&bytes), bytes.len() as u32);
        let stored = Stored { cloud, place: StoredIn::Object, digest, len };
        (Each::resumed(&Value::Lasting(bytes, Some(stored)), "a list", turn).unwrap(), stored)
    }

    /// What the head of a loop does.
    fn take_turn<T: Travel>(list: &mut Each<T>) -> Option<T> {
        list.read_next("a list").unwrap();
        list.next()
    }

    #[test]
    fn a_turn_decodes_only_its_own_element_of_a_stored_list() {
        thread_local!(static DECODED: Cell<u32> = const { Cell::new(0) });

        #[derive(Debug, PartialEq, Serialize)]
        struct Counted(u32);

        impl<'de> Deserialize<'de> for Counted {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                DECODED.set(DECODED.get() + 1);
                u32::deserialize(from).map(Counted)
            }
        }

        let bytes = codec::encode(&each((0..1_000).map(Counted), 10_000), "a list").unwrap();
        let stored = read_back(&each([1], 1), 0).1;
        let mut list = Each::resumed(&Value::Lasting(bytes, Some(stored)), "a list", 700).unwrap();

        assert_eq!([take_turn(&mut list), take_turn(&mut list)], [Some(Counted(700)), Some(Counted(701))]);
        assert_eq!(DECODED.get(), 2);
    }

    #[test]
    fn a_stored_list_keeps_its_name_and_goes_on_where_the_loop_is() {
        // A list of numbers below 256 has a form of its own.
        for first in [10_u32, 1_000] {
            let mut list = each(first..first + 5, 100);
            // Turn 0 calls nothing. The list first travels in turn 1.
            assert_eq!((list.next(), list.next()), (Some(first), Some(first + 1)));

            for turn in [2, 4, 5, 6] {
                let (mut read, stored) = read_back(&list, turn);
                assert_eq!(read.to_travel("a list").unwrap(), Value::Stored(stored));
                assert!(iter::from_fn(|| take_turn(&mut read)).eq(first + turn..first + 5));
                assert_eq!(read.to_travel("a list").unwrap(), Value::Stored(stored));
            }
        }
    }

    #[test]
    fn a_list_in_place_travels_without_the_elements_that_were_taken() {
        let mut list = each(10..15_u32, 100);
        let mut lengths = Vec::new();
        for turn in 1..=5 {
            assert_eq!(list.next(), Some(9 + turn));
            let bytes = list.to_travel("a list").unwrap().bytes().unwrap().clone();
            list = Each::resumed(&Value::Inline(bytes.clone()), "a list", turn).unwrap();
            lengths.push(bytes.len());
        }
        assert!(lengths.is_sorted_by(|longer, shorter| longer > shorter), "{lengths:?}");
        assert_eq!(list.next(), None);
    }

    #[test]
    fn a_stored_list_panics_when_the_loop_gets_there() {
        let list = each((0..9_u32).map(|n| 1_000 / (2 - n)), 100);
        assert_eq!(take_turn(&mut read_back(&list, 1).0), Some(1_000));
        assert!(catch_unwind(AssertUnwindSafe(|| take_turn(&mut read_back(&list, 2).0))).is_err());
    }

    #[test]
    fn an_endless_list_is_cut_beyond_the_bound() {
        assert_eq!(each(0_u64.., 5).count(), 6);
    }
}
