//! The table of a workflow's values, for `graph --data`. It is not part of the hash.

use std::collections::{BTreeMap, BTreeSet};

use proc_macro2::TokenStream;

use super::{index, line_of, list, node_index, option, parse, text};
use crate::lower::{
    Lowered, NodeKind, Wait,
    values::{Step, Value, Values, follow},
};

/// The field `values` of the `Code`.
pub(in crate::expand) fn expand(lowered: &Lowered) -> TokenStream {
    let trails = follow(lowered);
    let steps = || trails.nodes.iter().chain([&trails.start]);
    let sets = || steps().flat_map(|step| [&step.sent, &step.kept, &step.outcome]).chain([&trails.output]);
    // An error needs a line of its own only if it takes another way than its result.
    let is_apart =
        |node| sets().any(|set| set.contains(&Value::Error(node)) != set.contains(&Value::Result(node)));
    // A variable that is in none of these never leaves the glue that has computed it.
    let all: Values = sets().flatten().copied().collect();
    let mut shown: Vec<_> = all
        .iter()
        .filter(|value| !matches!(value, Value::Error(node) if !is_apart(*node)))
        .filter_map(|&value| Some((describe(lowered, value)?, value)))
        .collect();
    shown.sort_by_key(|((_, line), value)| (*value == Value::Output, *line));
    let places: BTreeMap<_, _> =
        shown.iter().enumerate().map(|(at, (_, value))| (*value, index(at))).collect();
    let set = |values: &Values| {
        let place = |value: &Value| match value {
            Value::Error(node) => places.get(value).or(places.get(&Value::Result(*node))),
            _ => places.get(value),
        };
        list(values.iter().filter_map(place).collect::<BTreeSet<_>>(), u16::to_string)
    };
    let value = |((name, line), value): &((String, u32), Value)| {
        let moved = set(trails.moved.get(value).unwrap_or(&Values::new()));
        format!("ValueDef {{ name: {}, source_line: {line}, moved: {moved} }}", text(name))
    };
    let step = |step: &Step| {
        let Step { may_end, has_branch_without_call, is_limited, .. } = step;
        let [sent, kept, outcome, made, passed] =
            [&step.sent, &step.kept, &step.outcome, &step.made, &step.passed].map(set);
        let inside = option(step.inside.as_ref(), node_index);
        format!(
            "NodeValues {{
                inside: {inside}, sent: {sent}, kept: {kept}, outcome: {outcome}, made: {made}, passed: {passed},
                may_end: {may_end}, has_branch_without_call: {has_branch_without_call}, is_limited: {is_limited},
            }}"
        )
    };
    let (all, start, nodes) = (list(&shown, value), step(&trails.start), list(trails.nodes.iter(), step));
    parse(&format!(
        "{{
            use __private::{{NodeIndex, NodeValues, ValueDef, Values}};
            Values {{ all: {all}, start: {start}, nodes: {nodes}, output: {} }}
        }}",
        set(&trails.output)
    ))
}

/// The name and line of a value. `None` if it has no data of the user, like the result of a `sleep`.
fn describe(lowered: &Lowered, value: Value) -> Option<(String, u32)> {
    let node = match value {
        Value::Input => return Some(("the input".to_owned(), 0)),
        Value::Output => return Some(("the output".to_owned(), 0)),
        Value::Variable(var) => {
            let var = &lowered.vars[var];
            let ours = if var.is_list { "the list of a loop" } else { "a temporary" };
            return Some((var.user.as_deref().unwrap_or(ours).to_owned(), line_of(var.ident.span())));
        }
        Value::Arguments(node) | Value::Result(node) | Value::Error(node) => &lowered.nodes[node],
    };
    let wait = if let NodeKind::Join { wait, .. } = node.kind { wait } else { None };
    let what = match (value, wait) {
        (Value::Arguments(_), None | Some(Wait::Child | Wait::Send | Wait::Write)) => "arguments of",
        (Value::Result(_), None | Some(Wait::Child | Wait::Call)) => "result of",
        (Value::Result(_), Some(Wait::Answers)) => "signal at",
        (Value::Result(_), Some(Wait::Message)) => "message at",
        (Value::Error(_), None | Some(Wait::Child | Wait::Call)) => "error of",
        _ => return None,
    };
    Some((format!("the {what} {}", node.name), line_of(node.span)))
}
