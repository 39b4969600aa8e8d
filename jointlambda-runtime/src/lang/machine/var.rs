//! How variables of a workflow function travel between functions.

use std::any::Any;

use super::Travel;
use crate::{
    codec::{self, shape::Shapes},
    definition::VarIndex,
    error::Fault,
    wire::envelope::Value,
};

const ONE_TYPE: &str = "a variable has one type in the whole of the glue";

/// A variable of the workflow function: its index, and how its type travels. The generated glue names no
/// types: the compiler infers them from the assignments.
///
/// Only the creation of a `Var` requires [`Travel`]. So the compiler reports a type that cannot travel once,
/// where the variable is declared.
pub struct Var<T> {
    pub(crate) index: VarIndex,
    pub(crate) encode: fn(&T, &str) -> Result<Value, Fault>,
    /// The same encoding, for a value that the machine holds.
    pub(crate) encode_held: fn(&dyn Any, &str) -> Result<Value, Fault>,
    pub(crate) decode: fn(&[u8], &str) -> Result<T, Fault>,
    /// Tells a decoded value how it was stored, and in which turn of the innermost loop it is read.
    pub(crate) resume: fn(&mut T, &Value, u32),
    pub(crate) hold: fn(T) -> Box<dyn Any + Send>,
    pub(crate) release: fn(Box<dyn Any + Send>) -> T,
    pub(crate) shape: fn(&mut Shapes),
}

impl<T: Travel> Var<T> {
    /// The variable with this index.
    pub fn new(index: u16) -> Self {
        Var {
            index: VarIndex(index),
            encode: |value, name| codec::encode_to_travel(value, name).map(Value::Inline),
            encode_held: |value, name| codec::encode_to_travel(held::<T>(value), name).map(Value::Inline),
            decode: codec::decode,
            resume: |_, _, _| (),
            hold: |value| Box::new(value),
            release: |value| *value.downcast().expect(ONE_TYPE),
            shape: Shapes::of::<T>,
        }
    }
}

impl<T> Var<T> {
    /// A function that adds the shape of the variable's type.
    pub fn shape(&self) -> fn(&mut Shapes) {
        self.shape
    }
}

/// The value of a variable that the machine holds.
pub(crate) fn held<T: 'static>(value: &dyn Any) -> &T {
    value.downcast_ref().expect(ONE_TYPE)
}
