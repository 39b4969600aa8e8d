//! What the agent can do besides talking. The restaurant is made up.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub(crate) const FIND: &str = "find_table";
pub(crate) const BOOK: &str = "book_table";
pub(crate) const DECLINED: &str = "The user has declined.";

/// A use of a tool that the model has asked for.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct ToolUse {
    pub(crate) id: String,
    pub(crate) name: String,
    /// A [`Table`] as JSON, unless the model has made a mistake.
    pub(crate) arguments: String,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Table {
    pub(crate) guests: u32,
    pub(crate) day: String,
}

impl ToolUse {
    pub(crate) fn needs_approval(&self) -> bool {
        self.name == BOOK && self.table().is_ok()
    }

    pub(crate) fn describe(&self) -> String {
        self.table()
            .map_or_else(|why| why, |Table { guests, day }| format!("Book a table for {guests} on {day}"))
    }

    /// This may run twice. A real restaurant would get `jointlambda::call().id()` as an idempotency key.
    pub(crate) fn run(&self) -> String {
        match (&*self.name, self.table()) {
            (_, Err(why)) => why,
            (FIND, Ok(Table { guests, day })) => format!("A table for {guests} is free on {day} at 7 pm."),
            (BOOK, Ok(Table { guests, day })) => format!("Booked a table for {guests} on {day} at 7 pm."),
            (other, _) => format!("There is no tool `{other}`."),
        }
    }

    fn table(&self) -> Result<Table, String> {
        serde_json::from_str(&self.arguments).map_err(|why| format!("The arguments are wrong: {why}."))
    }
}

/// The tools, as a model's API takes them.
pub(crate) fn described() -> Value {
    let parameters = json!({
        "type": "object",
        "required": ["guests", "day"],
        "properties": { "guests": { "type": "integer" }, "day": { "type": "string" } },
    });
    let tool = |name, what| json!({ "type": "function", "function": { "name": name, "description": what, "parameters": parameters } });
    json!([tool(FIND, "Finds a free table"), tool(BOOK, "Books a free table, if the user approves")])
}
