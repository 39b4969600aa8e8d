//! Fields that a type does not have. serde ignores them, so a misspelt or misplaced field would become a default value.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use serde_json::json;

use super::{MAX_IGNORED, Read};
use crate::id::Digest;

/// The end of each refusal of an object whose fields are all unknown.
pub(super) const ONLY_DEFAULTS: &str =
    "the type has none of these fields, so it would get only default values";

/// How many fields [`ignores_all`] tries. A map may have very many.
const MAX_TRIED: usize = 256;

/// Which unknown fields are refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unknown {
    /// None are.
    Ignored,
    /// Those of an object that has no known field. A program may send more than the type needs.
    RefusedAlone,
    /// Those of an object that lacks any field of its type. A person has probably misspelt that field.
    RefusedBesideDefaults,
}

/// How many fields of one object its type has taken, and how many it has ignored.
#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    pub(super) known: usize,
    pub(super) unknown: usize,
}

impl Unknown {
    /// Why an object is refused that was read as a struct with these fields.
    pub(super) fn refusal(self, counts: Counts, fields: &[&str]) -> Option<String> {
        let why = match self {
            _ if counts.unknown == 0 || counts.known >= fields.len() => return None,
            Unknown::RefusedAlone | Unknown::RefusedBesideDefaults if counts.known == 0 => ONLY_DEFAULTS,
            Unknown::RefusedBesideDefaults => "a field is unknown, and another would get its default value",
            Unknown::Ignored | Unknown::RefusedAlone => return None,
        };
        Some(format!("{why}; its fields are `{}`", fields.join("`, `")))
    }
}

/// Whether the JSON is an object, and none of its fields has any effect. `read` gives the digest of what some JSON becomes.
///
/// serde does not report the fields that a type with `flatten` ignores. So this compares the value with that of an empty object,
/// and with that of an object whose fields have nonsense as their values.
pub(crate) fn ignores_all(json: &str, read: &dyn Fn(&str) -> Option<Read<Option<Digest>>>) -> bool {
    let digest = |json: &str| read(json).map(|read| read.value);
    let Some(defaults) = digest("{}") else { return false };

    let fields: BTreeMap<String, IgnoredAny> = serde_json::from_str(json).unwrap_or_default();
    let nonsense =
        BTreeMap::from_iter(fields.into_keys().take(MAX_TRIED).map(|name| (name, json!([[{ "": 0 }]]))));
    let Some(of_nonsense) = read(&json!(nonsense).to_string()).filter(|_| !nonsense.is_empty()) else {
        return false;
    };

    // A default such as a new id differs each time, so only serde's report can tell.
    if digest("{}") != Some(defaults) {
        return of_nonsense.ignored.len() >= nonsense.len().min(MAX_IGNORED);
    }
    of_nonsense.value == defaults && digest(json) == Some(defaults)
}
