//! The variables in the form of a repair. They are edited in place, and only the parts that have changed become edits. So the same
//! edits fit other runs, and a part that JSON cannot express stays as it is.

use std::collections::BTreeMap;

use jointlambda_runtime::Kept;
use maud::{Html, html};
use serde_json::{Value, value::RawValue};

use crate::values::{indented, value};

/// With more changes than this, a variable is set as a whole. A repair has only so many edits.
const MAX_PARTS: usize = 8;
const MAX_ROWS: usize = 14;

/// The texts of a form, by the names of their fields: `was:STEP:NAME` as it was shown, and `is:STEP:NAME` as it was sent.
#[derive(Default)]
pub(super) struct Variables(BTreeMap<String, String>);

/// A part of a variable that has changed.
pub(super) struct Changed<'v> {
    /// The step at which it was edited.
    pub(super) step: &'v str,
    /// Whether another step has a variable of that name.
    pub(super) has_namesake: bool,
    /// The name with its path.
    pub(super) name: String,
    pub(super) json: &'v str,
}

impl Variables {
    pub(super) fn new(mut fields: BTreeMap<String, String>) -> Self {
        fields.retain(|field, _| field.starts_with("was:") || field.starts_with("is:"));
        Variables(fields)
    }

    /// The field for a variable, with what was typed into it before.
    pub(super) fn field(&self, step: &str, name: &str, kept: &Kept) -> Html {
        let id = format!("{step}:{name}");
        let was = if let Kept::Value(json) = kept { indented(json) } else { String::new() };
        if serde_json::from_str::<&RawValue>(&was).is_err() {
            // It cannot be edited, but an edit of its namesake has to name its step.
            return html! { h3 { (name) } (value(kept)) input type="hidden" name={ "was:" (id) }; };
        }

        let text = self.0.get(&format!("is:{id}")).unwrap_or(&was);
        let was = self.0.get(&format!("was:{id}")).filter(|was| !was.is_empty()).unwrap_or(&was);
        html! {
            label {
                (name)
                textarea name={ "is:" (id) } rows=(text.lines().count().clamp(1, MAX_ROWS)) spellcheck="false" { (text) }
            }
            input type="hidden" name={ "was:" (id) } value=(was);
        }
    }

    /// Keeps what was typed, in a form that does not show it.
    pub(super) fn hidden(&self) -> Html {
        html! { @for (field, text) in &self.0 { input type="hidden" name=(field) value=(text); } }
    }

    pub(super) fn changes(&self) -> Vec<Changed<'_>> {
        let shown = self
            .0
            .iter()
            .filter_map(|(field, was)| Some((field.strip_prefix("was:")?.split_once(':')?, was)));

        let mut all = Vec::new();
        for ((step, name), was) in shown.clone() {
            let Some(text) = self.0.get(&format!("is:{step}:{name}")) else { continue };

            // A list may be a set, whose order changes with each edit. So only a single edit may have an index.
            let mut parts = changed_parts(name, was, text, Lists::ByItem);
            if parts.len() > 1 {
                parts = changed_parts(name, was, text, Lists::Whole);
            }
            if parts.len() > MAX_PARTS {
                parts = vec![(name.to_owned(), text)];
            }

            let has_namesake = shown.clone().any(|((other, namesake), ..)| namesake == name && other != step);
            all.extend(parts.into_iter().map(|(name, json)| Changed { step, has_namesake, name, json }));
        }
        all
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Lists {
    ByItem,
    Whole,
}

/// The smallest parts in which a text differs from some JSON, each with its path. A text that is no JSON is one part, which the repair
/// then refuses.
fn changed_parts<'t>(path: &str, was: &str, text: &'t str, lists: Lists) -> Vec<(String, &'t str)> {
    type Object<'j> = BTreeMap<String, &'j RawValue>;
    let inside = |(step, (was, text)): (String, (&RawValue, &'t RawValue))| {
        changed_parts(&format!("{path}{step}"), was.get(), text.get(), lists)
    };

    if let (Ok(was), Ok(new)) = (serde_json::from_str::<Object>(was), serde_json::from_str::<Object>(text))
        && was.keys().eq(new.keys())
    {
        return was.iter().map(|(key, was)| (step_to(key), (*was, new[key]))).flat_map(inside).collect();
    }
    if let (Ok(was), Ok(new)) = (serde_json::from_str::<Vec<_>>(was), serde_json::from_str::<Vec<_>>(text))
        && was.len() == new.len()
    {
        let steps = (0..).map(|index| format!("[{index}]"));
        let parts = Vec::from_iter(steps.zip(was.into_iter().zip(new)).flat_map(inside));
        if lists == Lists::ByItem || parts.is_empty() {
            return parts;
        }
    }
    Vec::from_iter((was.trim() != text.trim()).then(|| (path.to_owned(), text)))
}

fn step_to(key: &str) -> String {
    let is_word = !key.is_empty() && key.chars().all(|letter| letter.is_alphanumeric() || letter == '_');
    if is_word { format!(".{key}") } else { format!("[{}]", Value::from(key)) }
}

#[cfg(test)]
mod tests {
    use super::Variables;

    #[test]
    fn only_the_parts_that_differ_become_edits() {
        let was = r#"{"zip": "1011", "weight": "NaN", "a.b": [1, {"Ok": 2}]}"#;
        let edits = |text: &str| {
            let fields =
                [("was:ship:o", was), ("is:ship:o", text)].map(|(name, text)| (name.into(), text.into()));
            let variables = Variables::new(fields.into());
            Vec::from_iter(
                variables.changes().iter().map(|change| format!("{}={}", change.name, change.json)),
            )
        };

        assert!(edits(&was.replace(' ', "\r\n")).is_empty());
        assert_eq!(edits("{"), ["o={"]);
        assert_eq!(edits(&was.replace("Ok", "Err")), [r#"o["a.b"][1]={"Err": 2}"#]);
        assert_eq!(edits(&was.replace('1', "7")), [r#"o["a.b"]=[7, {"Ok": 2}]"#, r#"o.zip="7077""#]);
    }

    #[test]
    fn edit_names_its_step_beside_a_namesake_that_cannot_be_edited() {
        let fields = [("was:pack:o", ""), ("was:ship:o", "1"), ("is:ship:o", "2")];
        let variables = Variables::new(fields.map(|(name, text)| (name.into(), text.into())).into());

        let steps =
            Vec::from_iter(variables.changes().iter().map(|change| (change.step, change.has_namesake)));
        assert_eq!(steps, [("ship", true)]);
    }
}
