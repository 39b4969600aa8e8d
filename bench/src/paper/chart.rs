//! Draws cost against time for the paper's four workflows, as SVG.
//!
//! Our runs are points. AWS's orchestrators are lines, because only their cost is known.

use std::fmt::Write as _;

use jointlambda_local::Sample;

use super::{HEADLINE, MILLION, Measured, find};
use crate::services::Service;

/// The size of a panel's plot, and the room around it, in pixels.
const WIDTH: f64 = 330.0;
const HEIGHT: f64 = 200.0;
const LEFT: f64 = 64.0;
const RIGHT: f64 = 26.0;
const TOP: f64 = 36.0;
const BOTTOM: f64 = 32.0;
/// The room for the title and the legend.
const HEAD: f64 = 76.0;

/// The name and the colour of each kind of run.
const OURS: [(&str, &str); 4] = [
    ("the paper's placement", "#c2410c"),
    ("planned, without a GPU", "#1767c0"),
    ("on AWS alone", "#15803d"),
    ("in chunks, on AWS", "#7e22ce"),
];
/// The dashes of each service's line.
const DASHES: [&str; 3] = ["none", "2 3", "9 4"];

pub(super) fn svg(all: &[Measured]) -> String {
    let width = 2.0 * (LEFT + WIDTH + RIGHT);
    let height = HEAD + 2.0 * (TOP + HEIGHT + BOTTOM);

    let mut svg = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {width} {height}' width='{width}' font-family='sans-serif' font-size='13' fill='#222'>\n\
         <rect width='100%' height='100%' fill='#fff'/>\n\
         <text x='{LEFT}' y='22' font-size='15'>The cost of a million runs against the mean time of one. Points are simulated, and lines are calculated.</text>\n"
    );
    legend(&mut svg);

    for (workload, at) in HEADLINE.into_iter().zip(0_u8..) {
        let x = LEFT + f64::from(at % 2) * (LEFT + WIDTH + RIGHT);
        let y = HEAD + TOP + f64::from(at / 2) * (TOP + HEIGHT + BOTTOM);

        _ = writeln!(svg, "<g transform='translate({x} {y})'>");
        panel(&mut svg, find(all, workload));
        svg += "</g>\n";
    }
    svg + "</svg>\n"
}

fn legend(svg: &mut String) {
    let columns = || (0..).map(|column| LEFT + f64::from(column) * 195.0);

    for ((name, colour), x) in OURS.into_iter().zip(columns()) {
        _ = writeln!(svg, "<circle cx='{}' cy='43' r='5' fill='{colour}'/>", x + 11.0);
        _ = writeln!(svg, "<text x='{}' y='47'>{name}</text>", x + 28.0);
    }

    for ((service, dashes), x) in Service::ALL.into_iter().zip(DASHES).zip(columns()) {
        _ = writeln!(svg, "<path d='M{x} 63h22' stroke='#555' stroke-dasharray='{dashes}'/>");
        _ = writeln!(svg, "<text x='{}' y='67'>{}</text>", x + 28.0, service.name());
    }
}

fn panel(svg: &mut String, measured: &Measured) {
    let samples = [
        Some(measured.written()),
        Some(measured.planned_without_gpu()),
        Some(measured.on_aws()),
        measured.in_chunks.as_ref(),
    ];
    let points =
        samples.map(|sample| sample.map(|sample: &Sample| (sample.mean_ms(), sample.usd() * MILLION)));
    let lines = Service::ALL.map(|service| measured.by(service));

    // Costs are on a logarithmic scale, between powers of ten.
    let costs = || points.iter().flatten().map(|(_, usd)| *usd).chain(lines).map(f64::log10);
    let lowest = costs().fold(f64::INFINITY, f64::min).floor();
    let highest = costs().fold(f64::NEG_INFINITY, f64::max).ceil();
    let y = |usd: f64| HEIGHT * (highest - usd.log10()) / (highest - lowest);

    let longest_ms = points.iter().flatten().map(|(ms, _)| *ms).fold(0.0, f64::max);
    let step_ms = round_step(longest_ms / 4.0);
    let steps = (longest_ms * 1.05 / step_ms).ceil();
    let x = |ms: f64| WIDTH * ms / (steps * step_ms);

    let gpu = if measured.with_fast_gpu.is_some() { " (the paper has a GPU)" } else { "" };
    _ = writeln!(
        svg,
        "<text y='-12'><tspan font-weight='bold'>{}</tspan>{gpu}</text>",
        measured.workload.title()
    );

    for usd in (lowest as i32..=highest as i32).map(|power| 10_f64.powi(power)) {
        _ = writeln!(svg, "<path d='M0 {:.1}h{WIDTH}' stroke='#e3e3e3'/>", y(usd));
        _ = writeln!(svg, "<text x='-6' y='{:.1}' text-anchor='end'>${usd}</text>", y(usd) + 4.0);
    }
    for ms in (0..=steps as u32).map(|step| f64::from(step) * step_ms) {
        _ = writeln!(
            svg,
            "<text x='{:.1}' y='{}' text-anchor='middle'>{} s</text>",
            x(ms),
            HEIGHT + 18.0,
            ms / 1e3
        );
    }

    for (usd, dashes) in lines.into_iter().zip(DASHES) {
        _ = writeln!(svg, "<path d='M0 {:.1}h{WIDTH}' stroke='#555' stroke-dasharray='{dashes}'/>", y(usd));
    }

    // Later points are smaller, so that equal ones all show.
    for ((point, (_, colour)), radius) in points.into_iter().zip(OURS).zip([7, 6, 4, 5]) {
        if let Some((ms, usd)) = point {
            _ = writeln!(svg, "<circle cx='{:.1}' cy='{:.1}' r='{radius}' fill='{colour}'/>", x(ms), y(usd));
        }
    }
}

/// The next number that is 1, 2 or 5 times a power of ten.
fn round_step(least: f64) -> f64 {
    let power = 10_f64.powf(least.log10().floor());
    [1.0, 2.0, 5.0].into_iter().map(|times| times * power).find(|step| *step >= least).unwrap_or(10.0 * power)
}
