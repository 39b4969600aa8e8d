//! `definition`: describes the parts of a workflow, for people.

use std::fmt::Write as _;

use jointlambda_graph::{needs, one_line, placement};
use jointlambda_runtime::definition::UNTIL_ERR;
use jointlambda_runtime::definition::{
    Definition, FunctionDef, NodeDef, NodeIndex, NodeKind, Outline, WaitKind,
};

/// The clouds, functions and successor table of a workflow.
pub(super) fn summary(definition: &Definition) -> String {
    let mut text = format!("{}({})\n", definition.name, definition.params.join(", "));
    if !definition.doc.is_empty() {
        let _ = writeln!(text, "  {}", definition.doc);
    }
    let home = definition.clouds.get(usize::from(definition.home)).map_or("", |cloud| cloud.name);
    let facts = [
        ("definition", format!("{:016x}", definition.hash)),
        ("run state", format!("on {home}")),
        (
            "bounds",
            format!(
                "{} iterations of a loop, {} branches, {} calls at one place",
                definition.max_turns, definition.max_branches, definition.max_calls
            ),
        ),
    ];
    for (what, value) in facts {
        let _ = writeln!(text, "  {what:12}{value}");
    }
    if definition.public_callbacks {
        let _ = writeln!(text, "  {:12}anyone with a ticket can send a signal to a URL", "callbacks");
    }
    text.push_str("\nclouds\n");
    let clouds = definition.clouds.iter().map(|cloud| {
        vec![cloud.name.to_owned(), cloud.cloud.provider.name().to_owned(), cloud.cloud.region.to_owned()]
    });
    aligned(&mut text, &clouds.collect::<Vec<_>>());
    text.push_str("\nfunctions\n");
    aligned(
        &mut text,
        &definition.functions.iter().map(|function| function_cells(definition, function)).collect::<Vec<_>>(),
    );
    text.push_str("\nsuccessors\n");
    let mut order = Vec::new();
    in_order_of_execution(definition.outline, None, &mut order);
    let cells = |&(node, fan_in)| Some(node_cells(definition, definition.node(node)?, fan_in));
    aligned(&mut text, &order.iter().filter_map(cells).collect::<Vec<_>>());
    text
}

/// Appends each node, with the fan-in at which its branch ends.
fn in_order_of_execution(
    parts: &[Outline],
    fan_in: Option<NodeIndex>,
    all: &mut Vec<(NodeIndex, Option<NodeIndex>)>,
) {
    for part in parts {
        part.bodies().for_each(|body| in_order_of_execution(body, part.node().or(fan_in), all));
        all.extend(part.node().map(|node| (node, fan_in)));
    }
}

fn function_cells(definition: &Definition, function: &FunctionDef) -> Vec<String> {
    let mut limits = format!("{}, at most {} s", needs(function), seconds(function.timeout_ms));
    let retry = &function.retry;
    if retry.attempts > 1 {
        let _ = write!(limits, ", {} attempts from {} s apart", retry.attempts, seconds(retry.backoff_ms));
        if retry.jitter_percent > 0 {
            let _ = write!(limits, " (jitter {} %)", retry.jitter_percent);
        }
    }
    if function.pure {
        limits.push_str(", pure");
    }
    if function.dedupe_before {
        limits.push_str(", dedupe before");
    }
    if function.image {
        limits.push_str(", in an image");
    } else if function.isolate {
        limits.push_str(", isolated");
    }
    if !function.choices.is_empty() {
        let others = function.choices.iter().filter(|cloud| **cloud != function.on);
        let others =
            others.map(|cloud| definition.clouds.get(usize::from(*cloud)).map_or("?", |cloud| cloud.name));
        let _ = write!(limits, ", or on {} by a plan", others.collect::<Vec<_>>().join(", "));
    }
    if let Some(batch) = function.batch {
        let _ = write!(limits, ", gathered for {} s", seconds(batch.wait_ms));
    }
    vec![function.name.to_owned(), placement(definition, function), limits, function.doc.to_owned()]
}

fn node_cells(definition: &Definition, node: &NodeDef, fan_in: Option<NodeIndex>) -> Vec<String> {
    let name = |index: &NodeIndex| definition.node(*index).map_or("?", |node| node.name);
    let what = match node.kind {
        NodeKind::Call { .. } => {
            let function = definition.function_of(node);
            format!(
                "call on {}",
                function.map(|function| placement(definition, function)).unwrap_or_default()
            )
        }
        NodeKind::Join { branches, home, first, wait } => {
            let home = definition.clouds.get(usize::from(home)).map_or("?", |cloud| cloud.name);
            let branches = branches.map_or("branches".to_owned(), |branches| format!("{branches} branches"));
            match (wait, first) {
                (Some(WaitKind::Time), _) => format!("waits for a time, with state on {home}"),
                (Some(WaitKind::PreciseTime), _) => format!("waits for a precise time, with state on {home}"),
                (Some(WaitKind::Answers), _) => format!("waits for signals, with state on {home}"),
                (Some(WaitKind::Child), _) => format!("starts a child run, with state on {home}"),
                (Some(WaitKind::Message), _) => format!("waits for a message, with state on {home}"),
                (Some(WaitKind::Send), _) => format!("sends a message, with state on {home}"),
                (Some(WaitKind::Write), _) => format!("saves state on {home}"),
                (Some(WaitKind::Call), _) => format!("waits for a call and a time, with state on {home}"),
                (None, None) => format!("fan-in of {branches} on {home}"),
                (None, Some(UNTIL_ERR)) => format!("fan-in of {branches} on {home}, or of the first `Err`"),
                (None, Some(first)) => {
                    format!("fan-in of the first {} of {branches} on {home}", one_line(first))
                }
            }
        }
    };
    let next: Vec<_> = node.next.iter().map(name).collect();
    let next = match &next[..] {
        [] => format!("→ {}", fan_in.as_ref().map_or("the end", name)),
        next => format!("→ {}", next.join(", ")),
    };
    vec![node.name.to_owned(), what, next]
}

/// Milliseconds as seconds, such as `1.5` or `120`.
fn seconds(ms: u64) -> String {
    (ms as f64 / 1000.0).to_string()
}

/// Appends rows of cells, aligned in columns.
pub(super) fn aligned(text: &mut String, rows: &[Vec<String>]) {
    for line in jointlambda_text::table(rows) {
        let _ = writeln!(text, "  {line}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use jointlambda_testkit::sample;

    #[test]
    fn a_summary_has_clouds_functions_and_nodes() {
        insta::assert_snapshot!(summary(&sample::ALL));
    }
}
