//! Draws how many runs end over time, as text and as SVG.

use std::fmt::Write as _;

use super::{ALL_S, LOST_S, Measured, RUNS_PER_SECOND};

/// The seconds of one bar, and how many runs start in them.
const BAR_S: u32 = 10;
const USUAL: u32 = BAR_S * RUNS_PER_SECOND;
/// The drawing has a pixel for each second and each run, and these sizes.
const LEFT: u32 = 40;
const TOP: u32 = 56;
const PANEL: u32 = 96;

fn bars(measured: &Measured) -> impl Iterator<Item = u32> {
    (0..ALL_S / BAR_S)
        .map(|bar| measured.runs.iter().flatten().filter(|run| run.end as u32 / BAR_S == bar).count() as u32)
}

pub(super) fn text(lost: &str, all: &[Measured]) -> String {
    let (from, width) = ((LOST_S.start / BAR_S) as usize, LOST_S.len() / BAR_S as usize);
    let mut text = format!("\n{:16}{:from$}{:─^width$}\n", "runs that end", "", format!(" {lost} is lost "));
    for measured in all {
        let block = |runs: u32| " ▁▂▃▄▅▆▇█".chars().nth((runs * 7).div_ceil(USUAL) as usize).unwrap_or('█');
        _ = writeln!(text, "{:16}{}", measured.name, bars(measured).map(block).collect::<String>());
    }
    text
}

pub(super) fn svg(both: &[Measured]) -> String {
    let (width, bottom) = (LEFT + ALL_S + 30, TOP + 2 * PANEL);
    let mut svg = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {width} {}' width='{width}' font-family='sans-serif' font-size='13' fill='#222'>\n\
         <rect width='100%' height='100%' fill='#fff'/>\n\
         <text x='{LEFT}' y='22' font-size='15'>Runs that end in each {BAR_S} seconds, on embedded clouds</text>\n\
         <rect x='{}' y='34' width='{}' height='{}' fill='#fde4e1'/>\n",
        bottom + 28,
        LEFT + LOST_S.start,
        LOST_S.len(),
        bottom - 34,
    );
    let label = |x: u32, y: u32, anchor: &str, text: &str| {
        format!("<text x='{x}' y='{y}' text-anchor='{anchor}'>{text}</text>\n")
    };
    svg += &label(
        LEFT + LOST_S.start.midpoint(LOST_S.end),
        52,
        "middle",
        "AWS is lost: functions, table, objects",
    );
    for (measured, (base, colour)) in both.iter().zip([(TOP + PANEL, "#7a8491"), (bottom, "#1767c0")]) {
        let (ended, all) = (measured.runs.iter().flatten().count(), measured.runs.len());
        svg +=
            &label(LEFT, base - 64, "start", &format!("<tspan font-weight='bold'>{}</tspan>", measured.name));
        svg += &label(LEFT + ALL_S, base - 64, "end", &format!("{ended} of {all} runs"));
        svg.extend([0, USUAL].map(|runs| label(LEFT - 6, base - runs + 4, "end", &runs.to_string())));
        let bar = |(runs, at): (u32, u32)| format!("M{} {base}v-{}", LEFT + at * BAR_S + BAR_S / 2, runs);
        let path: String = bars(measured).zip(0..).map(bar).collect();
        _ = writeln!(svg, "<path d='{path}' stroke='{colour}' stroke-width='{}'/>", BAR_S - 2);
        _ = writeln!(svg, "<path d='M{LEFT} {base}h{ALL_S}' stroke='#222'/>");
    }
    svg.extend(
        (0..=ALL_S)
            .step_by(120)
            .map(|at| label(LEFT + at, bottom + 18, "middle", &format!("{} min", at / 60))),
    );
    svg + "</svg>\n"
}
