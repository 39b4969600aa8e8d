//! What an operator asks of a repair or a fork.

use serde::Serialize;
use serde_json::Value;

use crate::{
    codec::{self, from_json, splice::listed},
    id::Digest,
};

/// How many edits one repair has at most, and how long its texts are. Its record must fit into a row.
const MAX_EDITS: usize = 16;
const MAX_NAME_BYTES: usize = 256;
const MAX_WHY_BYTES: usize = 1_024;
/// How long the JSON of one value is at most.
const MAX_JSON_BYTES: usize = 1 << 20;

/// The edits of [`Client::repair`](crate::Client::repair) or [`Client::fork`](crate::Client::fork), with their reason.
///
/// Names are those that `status --show-values` prints, and values have the JSON that it prints. Variables are set first, and then
/// results are given. The same edits with the same reason take effect once for a run.
///
/// A repair has at most 16 edits, including those of `back_to` and `repeat`. A value has at most 1 MB of JSON, and the reason at
/// most 1,024 bytes.
///
/// ```
/// # use jointlambda_runtime::Repair;
/// let repair = Repair::because("ticket 812").by("ada").set("ship::address.zip", "10115");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Repair {
    pub(crate) why: String,
    pub(crate) by: String,
    pub(crate) edits: Vec<Edit>,
    pub(crate) back_to: Vec<String>,
    pub(crate) repeats: Vec<String>,
    pub(crate) at: Option<String>,
    pub(crate) child: Option<String>,
    pub(crate) upgrades: bool,
}

/// What an edit does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum EditKind {
    /// It sets a variable or an argument.
    Set,
    /// It gives the result of a call.
    Give,
    /// It fails a call.
    Fail,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Edit {
    pub(crate) kind: EditKind,
    pub(crate) name: String,
    /// The value as valid JSON, or why the request has none.
    json: Result<String, String>,
}

impl Repair {
    /// A repair without edits. Its record keeps the reason.
    pub fn because(why: impl Into<String>) -> Self {
        Repair {
            why: why.into(),
            by: String::new(),
            edits: Vec::new(),
            back_to: Vec::new(),
            repeats: Vec::new(),
            at: None,
            child: None,
            upgrades: false,
        }
    }

    /// Says who repairs the run. Nothing checks that.
    pub fn by(self, who: impl Into<String>) -> Self {
        Repair { by: who.into(), ..self }
    }

    /// Sets a variable, such as `total`, or an argument, such as `ship::address`. A path after the name sets a part:
    /// `order.items[2].price`. An argument was computed before its call, so a variable does not change it.
    ///
    /// A variable that several branches share changes for all of them, and cannot be set while a call is running. You cannot set
    /// the list of a `for` loop, a run's position in its messages, or a variable that holds an `Answer`.
    pub fn set(self, name: impl Into<String>, value: impl Serialize) -> Self {
        self.with(EditKind::Set, name, codec::json::exact(&value).as_deref())
    }

    /// Like [`set`](Self::set), with JSON.
    pub fn set_json(self, name: impl Into<String>, json: &str) -> Self {
        self.with(EditKind::Set, name, Ok(json))
    }

    /// Gives the result of a call, such as `charge` or `charge[3]`, in place of its function. An execution that has begun is not
    /// stopped, so its effect may still happen.
    ///
    /// Only the run's own version can give the result of an open call, or fail it. If you give an `Err` and the workflow returns
    /// that `Err`, the run has no failed call left to repair. A `pure` call takes no result if another `pure` call follows it
    /// directly.
    ///
    /// You can also give the result of a child that has ended, which is then not redriven. The result applies to all failed or
    /// cancelled children of that name, and needs no lock file. This also works for a child that cannot be redriven because its
    /// cleanup has run.
    pub fn give(self, call: impl Into<String>, result: impl Serialize) -> Self {
        self.with(EditKind::Give, call, codec::json::exact(&result).as_deref())
    }

    /// Like [`give`](Self::give), with JSON.
    pub fn give_json(self, call: impl Into<String>, json: &str) -> Self {
        self.with(EditKind::Give, call, Ok(json))
    }

    /// Fails an open call, as if it had used up its attempts. `catch` sees that.
    ///
    /// No other edit can be made in the same repair.
    pub fn fail(self, call: impl Into<String>) -> Self {
        self.with(EditKind::Fail, call, Ok("null"))
    }

    /// Goes back to a call or a child that has failed or returned an `Err`, such as `ship` or `ship[3]`, before any edit is made.
    /// The steps that have followed it run again, and other branches keep their results. The run must have ended without a value.
    ///
    /// Without an index, the name means every branch in which that call has failed. A named child is only redriven, so to repeat
    /// a call inside that child, name both the child and the call. A run can go back to a step before its migration, unless that
    /// step had large values, which a migration deletes. A reply that the run has already given does not change.
    pub fn back_to(mut self, step: impl Into<String>) -> Self {
        self.back_to.push(step.into().trim().to_owned());
        self
    }

    /// Accepts that an `at_most_once` call, such as `transfer` or `transfer[3]`, is made again although its outcome is unknown. It
    /// may be a call of a child. Without this, a redrive, a repair and a fork refuse to repeat such a call.
    pub fn repeat(mut self, call: impl Into<String>) -> Self {
        self.repeats.push(call.into().trim().to_owned());
        self
    }

    /// Looks for the names of [`set`](Self::set) only at this step, such as `ship[3]`.
    pub fn at(self, step: impl Into<String>) -> Self {
        Repair { at: Some(step.into()), ..self }
    }

    /// Edits a child that has ended, and redrives its ancestors. It is named by its key, or by its workflow.
    ///
    /// The child may be at any depth. To repair a child that has not ended, repair its own run instead.
    pub fn child(self, name: impl Into<String>) -> Self {
        Repair { child: Some(name.into()), ..self }
    }

    /// Also takes a run of another definition in the lock file. It is translated first, so names are those of this one.
    pub fn upgrading(self) -> Self {
        Repair { upgrades: true, ..self }
    }

    fn with(mut self, kind: EditKind, name: impl Into<String>, json: Result<&str, &String>) -> Self {
        let json = match json.map(jointlambda_encoding::without_mark) {
            Ok(json) if json.len() > MAX_JSON_BYTES => Err(format!("has over {MAX_JSON_BYTES} bytes")),
            Ok(json) => serde_json::from_str::<Value>(json)
                .map(|_| json.to_owned())
                .map_err(|error| format!("is not JSON: {error}; a text needs its quotes, as in `\"dhl\"`")),
            Err(error) => Err(format!("has no JSON: {error}")),
        };
        self.edits.push(Edit { kind, name: name.into().trim().to_owned(), json });
        self.edits.sort_by_key(|edit| edit.kind != EditKind::Set);
        self
    }

    /// Splits `NAME=JSON`. The key of a map may have a `=` between its quotes.
    #[doc(hidden)]
    pub fn split_edit(text: &str) -> Option<(&str, &str)> {
        let mut is_quoted = false;
        let mut letters = text.char_indices();

        while let Some((at, letter)) = letters.next() {
            match letter {
                '\\' if is_quoted => _ = letters.next(),
                '"' => is_quoted = !is_quoted,
                '=' if !is_quoted => return Some((&text[..at], &text[at + 1..])),
                _ => {}
            }
        }
        None
    }

    /// Checks what needs no run.
    ///
    /// # Errors
    /// What is wrong with the request.
    #[doc(hidden)]
    pub fn check(&self) -> Result<(), String> {
        let mut names = self
            .edits
            .iter()
            .map(|edit| &edit.name)
            .chain(&self.back_to)
            .chain(&self.repeats)
            .chain(&self.at)
            .chain([&self.by]);
        if self.why.trim().is_empty() || self.why.len() > MAX_WHY_BYTES {
            return Err(format!("the record needs a reason, of up to {MAX_WHY_BYTES} bytes"));
        }
        if self.edits.len() + self.back_to.len() + self.repeats.len() > MAX_EDITS
            || names.any(|name| name.len() > MAX_NAME_BYTES)
        {
            return Err(format!("there can be {MAX_EDITS} edits, and names of up to {MAX_NAME_BYTES} bytes"));
        }
        if self.edits.len() > 1 && self.edits.iter().any(|edit| edit.kind == EditKind::Fail) {
            return Err(
                "a call that fails keeps no edit: fail it first, and then repair the run again".to_owned()
            );
        }
        self.edits.iter().try_for_each(|edit| edit.value().map(drop))
    }

    /// The idempotency key of the request. It leaves out the operator's name.
    pub(crate) fn id(&self) -> Digest {
        let compact = |json: &str| {
            // A `Value` rounds these.
            let wide = from_json::numbers(json)
                .filter(|number| number.parse::<u128>().is_ok_and(|it| it > u64::MAX.into()));
            Some(serde_json::from_str::<Value>(json).ok()?.to_string() + &String::from_iter(wide))
        };
        let edits =
            self.edits.iter().map(|edit| (edit.kind, &edit.name, edit.value().ok().and_then(compact)));
        let id = Digest::of(&codec::pack(&(&self.why, &self.at, &self.child, edits.collect::<Vec<_>>())));
        let id = if self.back_to.is_empty() { id } else { Digest::of(&codec::pack(&(id, &self.back_to))) };
        if self.repeats.is_empty() { id } else { Digest::of(&codec::pack(&(&self.repeats, id))) }
    }

    /// The edits that name a call.
    pub(crate) fn outcomes(&self) -> impl Iterator<Item = &Edit> {
        self.edits.iter().filter(|edit| edit.kind != EditKind::Set)
    }
}

impl Edit {
    pub(crate) fn value(&self) -> Result<&str, String> {
        self.json.as_deref().map_err(|why| format!("the value for {} {why}", listed([&self.name])))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_ends_at_the_first_equals_sign_outside_of_quotes() {
        for (name, json) in [("total", r#""a=b""#), (r#"map["a=b"]"#, "2"), (r#"map["\"="].x"#, "2")] {
            assert_eq!(Repair::split_edit(&format!("{name}={json}")), Some((name, json)));
        }
    }
}
