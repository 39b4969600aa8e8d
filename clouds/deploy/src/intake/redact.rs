//! Keeps the values of a bad event out of its reason, which goes into the log. They may be secrets.

/// The beginnings of serde's messages that quote a value.
const QUOTING: [&str; 3] = ["invalid type", "invalid value", "unknown variant"];

/// Removes the value from a reason such as `invalid type: string "…", expected u32`.
pub(super) fn without_value(why: String) -> String {
    let Some(message) = QUOTING.iter().filter_map(|start| why.find(start)).min() else { return why };

    // A long message is cut, and may end inside of its value.
    let expected = why.rfind(", expected ").filter(|&at| at > message && !why.ends_with('…'));
    let (found, expected) = why.split_at(expected.unwrap_or(why.len()));

    match found[message..].find(['"', '`']) {
        Some(value) => format!("{}{expected}", found[..message + value].trim_end()),
        None => why,
    }
}
