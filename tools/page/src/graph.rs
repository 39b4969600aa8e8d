//! The workflow as a graph in the order of its source. Sequences go down, and branches are side by side. Each
//! call has the colour of its state.

use jointlambda_graph::{bounded, join_title, jump, map_title, one_line, placement, way_past};
use jointlambda_runtime::definition::{Definition, NodeIndex, Outline, WaitKind};
use jointlambda_text::figures;
use maud::{Html, html};

use crate::{
    calls::{Calls, State, Summary},
    source::Source,
};

/// Draws the whole workflow.
pub(crate) fn graph(definition: &Definition, calls: &Calls<'_>, source: &Source<'_>) -> Html {
    let drawing = Drawing { definition, calls, source };
    let params = definition.params.iter().map(|param| if param.is_empty() { "_" } else { param });
    html! {
        ol.seq {
            li { span.pill { (definition.name) "(" (params.collect::<Vec<_>>().join(", ")) ")" } }
            (drawing.parts(definition.outline))
            li { span.pill { "end" } }
        }
    }
}

struct Drawing<'a, 'r> {
    definition: &'a Definition,
    calls: &'a Calls<'r>,
    source: &'a Source<'a>,
}

impl Drawing<'_, '_> {
    fn sequence(&self, outline: &[Outline]) -> Html {
        html! { ol.seq { (self.parts(outline)) } }
    }

    fn parts(&self, outline: &[Outline]) -> Html {
        let is_try = |at: usize| matches!(outline.get(at), Some(Outline::Try));
        html! {
            @for (at, part) in outline.iter().enumerate().filter(|(at, _)| !is_try(*at)) {
                (self.part(part, is_try(at + 1)))
            }
        }
    }

    fn part(&self, part: &Outline, is_tried: bool) -> Html {
        if let Some((call, within)) = bounded(self.definition, part) {
            return html! { li { (self.node(call, is_tried, Some(&within))) } };
        }
        let mark =
            html! { @if is_tried { span.try title="an Err ends the run there, or the branch" { "?" } } };
        match part {
            Outline::Call { node } => html! { li { (self.node(*node, is_tried, None)) } },
            Outline::Wait { node, on } => html! { li { (self.wait(*node, on)) } },
            Outline::Map { node, over, body } => html! {
                li.box.map.idle[!self.is_reached(part)] {
                    h3 { (map_title(self.definition, *node, over)) (mark) (self.arrived(*node)) }
                    (self.sequence(body))
                }
            },
            Outline::Join { node, branches } => html! {
                li.box.idle[!self.is_reached(part)] {
                    h3 { (join_title(self.definition, *node)) (mark) (self.arrived(*node)) }
                    div.arms {
                        @for branch in branches.iter().filter(|branch| !branch.is_empty()) {
                            div.arm { (self.sequence(branch)) }
                        }
                    }
                }
            },
            Outline::Choice { on, arms } => html! {
                li.choice {
                    h3 { code { (one_line(on)) } }
                    div.arms {
                        @for (label, body) in *arms {
                            div.arm.idle[!body.iter().any(|part| self.is_reached(part))] {
                                span.label { code { (one_line(label)) } }
                                (self.sequence(body))
                            }
                        }
                        @if let Some(label) = way_past(on, arms) {
                            div.arm.past { span.label { code { (label) } } }
                        }
                    }
                }
            },
            Outline::Loop { head, body } => html! {
                li.box.loop.idle[!self.is_reached(part)] {
                    h3 { "↻ " code { (one_line(head)) } }
                    (self.sequence(body))
                }
            },
            Outline::Group { name, body } => html! {
                li.box.idle[!self.is_reached(part)] {
                    h3 { code { (name) } (mark) }
                    (self.sequence(body))
                }
            },
            other => html! { @if let Some(jump) = jump(other) { li { span.jump { (jump) } } } },
        }
    }

    /// Whether a call of a part has been dispatched.
    fn is_reached(&self, part: &Outline) -> bool {
        part.node().is_some_and(|node| self.calls.at(node).next().is_some())
            || part.bodies().flatten().any(|part| self.is_reached(part))
    }

    fn node(&self, index: NodeIndex, is_tried: bool, within: Option<&str>) -> Html {
        let Some(node) = self.definition.node(index) else { return html! {} };
        let Some(function) = self.definition.function_of(node) else { return html! {} };
        let summary = self.calls.summary(index);
        let state = summary.worst().map_or("idle", State::class);
        let cloud = usize::from(function.on);
        // Begin at the call: the assignment before it would take the room.
        let line = self.source.line(node);
        let line = line.as_ref().and_then(|line| line.find(function.name).map(|at| &line[at..]));
        html! {
            button.node.(state) type="button" data-node=(usize::from(index)) title=[self.source.place(node)] {
                span.name { (node.name) @if is_tried { span.try { "?" } } }
                span.count { (count(&summary)) }
                span.where {
                    span.cloud.{ "c" (cloud % 6) } { (placement(self.definition, function)) }
                    @if let Some(within) = within { " " (within) }
                }
                span.took { (took(&summary)) }
                @if let Some(line) = line { code { (line) } }
            }
        }
    }

    fn wait(&self, index: NodeIndex, on: &str) -> Html {
        let summary = self.calls.summary(index);
        let state = summary.worst().map_or("idle", State::class);
        let icon = match self.definition.wait_of(index) {
            Some(WaitKind::Answers | WaitKind::Message) => "✉",
            Some(WaitKind::Child | WaitKind::Send | WaitKind::Write) => "↳",
            _ => "◷",
        };
        html! {
            button.node.wait.(state) type="button" data-node=(usize::from(index)) {
                span.name { (icon) " " (one_line(on)) }
                span.count { (count(&summary)) }
            }
        }
    }

    /// Shows how many branches have arrived at a fan-in.
    fn arrived(&self, index: NodeIndex) -> Html {
        use jointlambda_runtime::InstanceState::Waiting;
        let (mut arrived, mut of) = (0, 0);
        for call in self.calls.at(index) {
            if let Waiting { arrived: there, of: all, .. } = &call.report.state {
                (arrived, of) = (arrived + u64::from(*there), of + u64::from(*all));
            }
        }
        html! { @if of > 0 { span.arrived { (figures::count(arrived)) " of " (figures::count(of)) } } }
    }
}

/// A text such as `118 of 120`, with the number of failures.
fn count(summary: &Summary) -> String {
    let (all, done, failed) = (summary.all, summary.done(), summary.count(State::Failed));
    let state = summary.worst();
    match (all, state) {
        (0, _) | (_, None) => "not reached".to_owned(),
        (1, Some(State::Done)) => "✓".to_owned(),
        (1, Some(state)) => state.name().to_owned(),
        _ if failed > 0 => format!("{} of {} failed", figures::count(failed), figures::count(all)),
        (_, Some(State::Err)) => {
            format!("{} of {}: Err", figures::count(summary.count(State::Err)), figures::count(all))
        }
        _ if done == all => format!("✓ {}", figures::count(all)),
        _ => format!("{} of {}", figures::count(done), figures::count(all)),
    }
}

fn took(summary: &Summary) -> String {
    match (summary.all, summary.median, summary.slowest) {
        (_, None, _) | (_, _, None) => String::new(),
        (1, Some(took), _) => figures::duration(took),
        (_, Some(median), Some(slowest)) => {
            format!("{} … {}", figures::duration(median), figures::duration(slowest))
        }
    }
}
