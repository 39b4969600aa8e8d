//! The timeline of each node's calls. A few calls have one bar each. Many calls form a strip that shows how
//! many ran at once.

use std::collections::BTreeSet;

use jointlambda_runtime::{backend::Timestamp, definition::Definition};
use jointlambda_text::figures;
use maud::{Html, html};

use crate::{
    axis::Axis,
    calls::{Call, Calls, State},
};

/// A node with more instances gets a strip.
const MOST_BARS: usize = 60;
/// If the page has more bars than this, nodes with more than [`FEW`] instances also get a strip.
const MOST_IN_ALL: usize = 900;
const FEW: usize = 12;
/// How many columns a strip has.
const COLUMNS: usize = 240;
/// The height of a strip.
const STRIP: f64 = 34.0;

/// A row for each node that the run reached, in the order of the source.
pub(crate) fn timeline(definition: &Definition, calls: &Calls<'_>) -> Html {
    let rows: Vec<(usize, Vec<(usize, &Call<'_>)>)> = (0..definition.nodes.len())
        .filter(|node| is_shown(definition, *node))
        .map(|node| {
            let of_node = |(_, call): &(usize, &Call<'_>)| usize::from(call.node) == node;
            (node, calls.all.iter().enumerate().filter(of_node).collect())
        })
        .filter(|(_, row): &(_, Vec<_>)| !row.is_empty())
        .collect();
    let bars: usize = rows.iter().map(|(_, row)| row.len()).filter(|bars| *bars <= MOST_BARS).sum();
    let most = if bars > MOST_IN_ALL { FEW } else { MOST_BARS };
    let axis = Axis::of(definition, calls);
    let used: BTreeSet<_> = calls.all.iter().filter_map(|call| call.cloud).collect();
    html! {
        section.card.timeline aria-label="Timeline" {
            h2 { "Timeline"
                span.legend {
                    @for cloud in used {
                        span.cloud.{ "c" (cloud % 6) } { (definition.clouds[cloud].name) }
                    }
                    span { span.key.queue {} "in a queue" }
                    span { span.key {} "runs" }
                }
            }
            @if rows.is_empty() { p.none { "No call was dispatched." } }
            @for (node, row) in &rows {
                div.row data-node=(node) {
                    button.name type="button" data-node=(node) {
                        (calls.name(definition, *node))
                        @if row.len() > 1 { span.times { " × " (figures::count(row.len() as u64)) } }
                    }
                    @if row.len() > most { (strip(row, &axis)) } @else { (lanes(row, &axis)) }
                }
            }
            @if !rows.is_empty() { (ticks(&axis)) }
        }
    }
}

/// Waits take time of their own; other fan-ins do not.
fn is_shown(definition: &Definition, node: usize) -> bool {
    definition.function_of(&definition.nodes[node]).is_some() || definition.wait_of(node.into()).is_some()
}

/// One bar for each call. Bars of the same time are below each other.
fn lanes(row: &[(usize, &Call<'_>)], axis: &Axis) -> Html {
    let mut order: Vec<_> = row.to_vec();
    order.sort_by_key(|(_, call)| (call.report.since, call.until));
    let mut ends: Vec<Timestamp> = Vec::new();
    let mut placed = Vec::new();
    for (index, call) in order {
        let free = ends.iter().position(|end| *end <= call.report.since);
        let lane = free.unwrap_or(ends.len());
        match free {
            Some(lane) => ends[lane] = call.until.max(call.report.since + 1),
            None => ends.push(call.until.max(call.report.since + 1)),
        }
        placed.push((lane, index, call));
    }
    let (high, gap) = match ends.len() {
        0..=1 => (16.0, 0.0),
        2..=4 => (9.0, 3.0),
        5..=16 => (6.0, 2.0),
        _ => (3.0, 1.0),
    };
    let height = (ends.len() as f64 * (high + gap) - gap).max(STRIP / 2.0);
    html! {
        svg.track height=(height) aria-hidden="true" {
            (folds(axis, height))
            @for (lane, index, call) in placed {
                @let y = lane as f64 * (high + gap);
                @let (from, to) = (axis.at(call.report.since), axis.at(call.until));
                @let began = call.began.map_or(from, |began| axis.at(began));
                @let class = format!("c{} {}", call.cloud.map_or(6, |cloud| cloud % 6), call.state.class());
                @if began - from > 0.05 {
                    rect.queue.(class) data-call=(index) x=(percent(from)) y=(y) width=(percent(began - from)) height=(high) {}
                }
                rect.bar.(class) data-call=(index) x=(percent(began)) y=(y) width=(percent(to - began)) height=(high) {}
            }
        }
    }
}

/// The number of calls at once in each column. Calls in a queue are lighter, and a mark shows where calls
/// failed.
fn strip(row: &[(usize, &Call<'_>)], axis: &Axis) -> Html {
    let column = |at: Timestamp| ((axis.at(at) / 100.0 * COLUMNS as f64) as usize).min(COLUMNS - 1);
    let (mut all, mut runs, mut failed) = ([0_i64; COLUMNS + 1], [0_i64; COLUMNS + 1], [false; COLUMNS]);
    for (_, call) in row {
        let (since, until) = (column(call.report.since), column(call.until));
        all[since] += 1;
        all[until + 1] -= 1;
        runs[call.began.map_or(since, column)] += 1;
        runs[until + 1] -= 1;
        failed[until] |= matches!(call.state, State::Failed | State::Err);
    }
    let sums = |changes: &[i64]| -> Vec<i64> {
        let mut now = 0;
        let sum = |change: &i64| {
            now += change;
            now
        };
        changes[..COLUMNS].iter().map(sum).collect()
    };
    let (all, runs) = (sums(&all), sums(&runs));
    let most = all.iter().copied().max().unwrap_or(1).max(1);
    let path = |counts: &[i64]| {
        let mut path = format!("M0 {STRIP}");
        for (column, count) in counts.iter().enumerate() {
            let y = STRIP - 1.0 - *count as f64 / most as f64 * (STRIP - 2.0);
            let y = if *count == 0 { STRIP } else { y };
            path.push_str(&format!("V{y:.1}H{}", column + 1));
        }
        path + &format!("V{STRIP}Z")
    };
    let marks: String = failed
        .iter()
        .enumerate()
        .filter(|(_, failed)| **failed)
        .map(|(column, _)| format!("M{column} 0h1v4h-1z"))
        .collect();
    let cloud = row.first().and_then(|(_, call)| call.cloud).map_or(6, |cloud| cloud % 6);
    html! {
        div.strip {
            svg.track height=(STRIP) viewBox={ "0 0 " (COLUMNS) " " (STRIP) } preserveAspectRatio="none" aria-hidden="true" {
                path.queue.{ "c" (cloud) } d=(path(&all)) {}
                path.bar.{ "c" (cloud) } d=(path(&runs)) {}
                @if !marks.is_empty() { path.marks d=(marks) {} }
            }
            span.most { "up to " (figures::count(most as u64)) " at once" }
        }
    }
}

fn folds(axis: &Axis, height: f64) -> Html {
    html! {
        @for (left, width, _) in axis.folds() {
            rect.fold x=(percent(left)) width=(percent(width)) y="0" height=(height) {}
        }
    }
}

fn ticks(axis: &Axis) -> Html {
    let folds = axis.fold_labels();
    html! {
        div.row.axis {
            span.name { "after the start" }
            svg.track height=(if folds.is_empty() { 20 } else { 36 }) aria-hidden="true" {
                @for tick in axis.ticks() {
                    line x1=(percent(tick.left)) x2=(percent(tick.left)) y1="0" y2="5" {}
                    text x=(percent(tick.left)) y="17" { (tick.text) }
                }
                @for label in folds {
                    text.folded x=(percent(label.left)) y="33" { "⋯ " (label.text) }
                }
            }
        }
    }
}

fn percent(number: f64) -> String {
    format!("{number:.2}%")
}
