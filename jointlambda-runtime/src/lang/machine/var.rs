//! How variables of a workflow function travel between functions.

use std::{any::Any, marker::PhantomData, ops::Deref};

use bytes::Bytes;

use super::{
    Travel,
    borrows::{Borrows, Copies, lent},
    errors::{Errors, Serde, Stored, encode_stored},
};
use crate::{
    codec::{
        self,
        lossless::{self, Checker},
        shape::Shapes,
    },
    definition::VarIndex,
    error::Fault,
    lang::private::each::{self, Each},
    wire::envelope::Value,
};

const ONE_TYPE: &str = "a variable has one type in the whole of the glue";

/// A variable between two states.
pub enum Held {
    /// As it is, with the function that encodes it.
    Here(Box<dyn Any + Send>, fn(&dyn Any, &str) -> Result<Value, Fault>),
    /// Encoded.
    Encoded(Value),
    /// It borrows, and could not be encoded.
    Broken(Fault),
}

/// Where a variable is read.
#[derive(Clone, Copy)]
pub(crate) struct Reading<'a> {
    pub(crate) name: &'static str,
    /// The turn of the innermost loop.
    pub(crate) turn: u32,
    pub(crate) copies: &'a Copies<'a>,
}

/// A variable of the workflow function: its index, and how its type travels. The generated glue names no types: the
/// compiler infers them from the assignments.
///
/// Only the creation of a `Var` requires [`Carried`]. So the compiler reports a type that cannot travel once, where the
/// variable is declared.
pub struct Var<'a, T> {
    pub(crate) index: VarIndex,
    pub(crate) copies: &'a Copies<'a>,
    pub(crate) encode: fn(&T, &str) -> Result<Value, Fault>,
    pub(crate) hold: fn(T, &str) -> Held,
    pub(crate) take: fn(Held, Reading<'a>) -> Result<T, Fault>,
    pub(crate) shape: fn(&mut Shapes),
}

impl<T> Var<'_, T> {
    /// A function that adds the shape of the variable's type.
    pub fn shape(&self) -> fn(&mut Shapes) {
        self.shape
    }

    /// Decodes what a branch has returned.
    pub(crate) fn decode(&self, bytes: &Bytes) -> Result<T, Fault> {
        let reading = Reading { name: "a branch's outcome", turn: 0, copies: self.copies };
        (self.take)(Held::Encoded(Value::Inline(bytes.clone())), reading)
    }
}

/// A [`Var`] with the marker of its kind of type.
pub struct Witness<'a, T, M>(pub(crate) Var<'a, T>, pub(crate) PhantomData<M>);

impl<T, M> Witness<'_, T, M> {
    /// States that another one has the same type.
    pub fn is_like(&self, _: &Self) {}
}

impl<'a, T, M> Deref for Witness<'a, T, M> {
    type Target = Var<'a, T>;

    fn deref(&self) -> &Var<'a, T> {
        &self.0
    }
}

/// Marks a type that holds shared borrows.
pub struct Borrowing<A>(PhantomData<A>);

/// A type that a variable can have across a call. `M` is a marker, as in [`Stored`].
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be serialised",
    label = "this value lives across a call",
    note = "a variable that is used after a call must be serialisable, or a shared borrow of what is",
    note = "for a type of yours: add `#[derive(Serialize, Deserialize)]`; for an `Instant`: use `now()`, which returns a `SystemTime`; for a client or connection: use `#[init]`; for an iterator: `.collect()` it; otherwise make the value again after the call"
)]
pub trait Carried<'a, M>: Sized {
    /// The stored form.
    type Wire: Travel;
    /// The part that is compared with its restored copy.
    type Leaf;

    /// Encodes the stored form.
    ///
    /// # Errors
    /// A `Serialize` fails, or storage would change the value.
    fn encode(&self, name: &str) -> Result<Bytes, Fault>;

    /// The value of a stored form.
    fn read(wire: Self::Wire, copies: &'a Copies<'a>) -> Self;

    /// Keeps the value for the next state.
    fn hold(self, name: &str) -> Held {
        self.encode(name).map_or_else(Held::Broken, |bytes| Held::Encoded(Value::Inline(bytes)))
    }

    /// The value that [`hold`](Self::hold) has kept as it is.
    fn release(_: Box<dyn Any + Send>) -> Self {
        unreachable!("it is held encoded")
    }

    /// The variable of a loop over such elements.
    fn list(copies: &'a Copies<'a>, index: VarIndex) -> Var<'a, Each<Self>> {
        each::converted(copies, index)
    }
}

/// The methods of [`Carried`] for a type that owns what it holds.
macro_rules! owned {
    ($marker:ty) => {
        type Wire = <T as Stored<$marker>>::Wire;
        type Leaf = <T as Stored<$marker>>::Leaf;

        fn encode(&self, name: &str) -> Result<Bytes, Fault> {
            encode_stored::<T, $marker>(self, name)
        }

        fn read(wire: Self::Wire, _: &'a Copies<'a>) -> Self {
            <T as Stored<$marker>>::read(wire)
        }

        fn hold(self, _: &str) -> Held {
            Held::Here(Box::new(self), |value, name| {
                <T as Carried<'_, $marker>>::encode(held::<T>(value), name).map(Value::Inline)
            })
        }

        fn release(value: Box<dyn Any + Send>) -> Self {
            released(value)
        }
    };
}

#[diagnostic::do_not_recommend]
impl<'a, T: Travel> Carried<'a, Serde> for T {
    owned!(Serde);

    fn list(copies: &'a Copies<'a>, index: VarIndex) -> Var<'a, Each<T>> {
        each::as_it_is(copies, index)
    }
}

#[diagnostic::do_not_recommend]
impl<'a, T: Stored<Errors<A>>, A> Carried<'a, Errors<A>> for T {
    owned!(Errors<A>);
}

#[diagnostic::do_not_recommend]
impl<'a, T: Borrows<'a, A>, A> Carried<'a, Borrowing<A>> for T {
    type Wire = T::Wire;
    type Leaf = T::Leaf;

    fn encode(&self, name: &str) -> Result<Bytes, Fault> {
        T::check(self, Checker::new(name))?;
        codec::encode(&lent(self), name)
    }

    fn read(wire: Self::Wire, copies: &'a Copies<'a>) -> Self {
        T::lend(copies.keep(T::own(wire)), copies)
    }
}

impl<'a, T> Var<'a, T> {
    /// The variable with this index.
    pub(crate) fn new<M>(copies: &'a Copies<'a>, index: u16) -> Self
    where
        T: Carried<'a, M>,
    {
        Var {
            index: VarIndex(index),
            copies,
            encode: |value, name| value.encode(name).map(Value::Inline),
            hold: T::hold,
            take: |held, Reading { name, copies, .. }| match held {
                Held::Here(value, _) => Ok(T::release(value)),
                held => Ok(T::read(decode(&held.into_value(name)?, name)?, copies)),
            },
            shape: Shapes::of::<T::Wire>,
        }
    }
}

impl Held {
    /// The encoded value.
    pub(crate) fn into_value(self, name: &str) -> Result<Value, Fault> {
        match self {
            Held::Here(value, encode) => encode(&*value, name),
            Held::Encoded(value) => Ok(value),
            Held::Broken(fault) => Err(fault),
        }
    }
}

/// Decodes a variable.
pub(crate) fn decode<W: Travel>(value: &Value, name: &str) -> Result<W, Fault> {
    let not_fetched = || Fault::Poison(format!("`{name}` was not fetched before the glue ran"));
    lossless::decode(value.bytes().ok_or_else(not_fetched)?, name)
}

/// The value of a variable that the machine holds.
pub(crate) fn held<T: 'static>(value: &dyn Any) -> &T {
    value.downcast_ref().expect(ONE_TYPE)
}

/// Like [`held`], by value.
pub(crate) fn released<T: 'static>(value: Box<dyn Any + Send>) -> T {
    *value.downcast().expect(ONE_TYPE)
}
