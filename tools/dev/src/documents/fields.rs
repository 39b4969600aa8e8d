//! The fields of a resource. Each must be read, so that no unknown field is ignored.

use serde_json::{Map, Value};

/// The fields that were not read yet, and their resource.
#[derive(Debug)]
pub struct Fields {
    whose: String,
    left: Map<String, Value>,
}

impl Fields {
    /// Takes the fields of an object. `whose` names the object in errors.
    pub fn of(whose: impl Into<String>, value: Value) -> Result<Self, String> {
        let whose = whose.into();
        match value {
            Value::Object(left) => Ok(Fields { whose, left }),
            other => Err(format!("{whose} is no object: {other}")),
        }
    }

    /// Reads a field of any type.
    pub fn take(&mut self, name: &str) -> Result<Value, String> {
        self.left.remove(name).ok_or_else(|| format!("{} has no `{name}`", self.whose))
    }

    /// Reads a text.
    pub fn text(&mut self, name: &str) -> Result<String, String> {
        match self.take(name)? {
            Value::String(text) => Ok(text),
            other => Err(format!("`{name}` of {} is no text: {other}", self.whose)),
        }
    }

    /// Reads a whole number.
    pub fn number(&mut self, name: &str) -> Result<i64, String> {
        let value = self.take(name)?;
        value.as_i64().ok_or_else(|| format!("`{name}` of {} is no whole number: {value}", self.whose))
    }

    /// Reads a field that must have this value.
    pub fn is(&mut self, name: &str, wanted: impl Into<Value>) -> Result<(), String> {
        let (value, wanted) = (self.take(name)?, wanted.into());
        if value == wanted {
            return Ok(());
        }
        Err(format!("`{name}` of {} is {value}, where only {wanted} is known", self.whose))
    }

    /// Whether an optional field is present.
    pub fn has(&self, name: &str) -> bool {
        self.left.contains_key(name)
    }

    /// Reads a block. Terraform's JSON writes it as a list, which must have one item here.
    pub fn block(&mut self, name: &str) -> Result<Fields, String> {
        let whose = format!("{}.{name}", self.whose);
        match self.take(name)? {
            Value::Array(mut all) if all.len() == 1 => Fields::of(whose, all.remove(0)),
            other => Err(format!("{whose} is not one block: {other}")),
        }
    }

    /// Reads a field, and returns it under the name that the service uses.
    pub fn rename(&mut self, to: &mut Map<String, Value>, names: &[(&str, &str)]) -> Result<(), String> {
        for (theirs, services) in names {
            to.insert((*services).to_owned(), self.take(theirs)?);
        }
        Ok(())
    }

    /// Fails if a field was not read.
    pub fn end(self) -> Result<(), String> {
        match self.left.keys().next() {
            None => Ok(()),
            Some(name) => Err(format!("{} has `{name}`, which is not known", self.whose)),
        }
    }
}
