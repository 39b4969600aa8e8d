//! What the functions of a parent must know to start its children.

use jointlambda_settings::{File, Mistake, Span, for_workflow};
use serde_json::{Map, Value, json};

/// The placement and the deadline of each descendant that has them in `text`, as compact JSON.
pub(super) fn settings(text: &str, descendants: &[String]) -> Result<Option<String>, Mistake> {
    let mut all = Map::new();
    for name in descendants {
        let own = File::read(&for_workflow(text, name, &[])?)?;
        let placement = own.placement_with_policies();
        let deadline = own.deadline;
        if deadline.is_some() || !placement.is_empty() {
            all.insert(
                name.clone(),
                json!({ "deadline": deadline.as_ref().map(Span::as_str), "placement": placement }),
            );
        }
    }
    Ok((!all.is_empty()).then(|| Value::from(all).to_string()))
}
