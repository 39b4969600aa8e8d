//! Two measuring tools, `outage` and `cold-start`. For tests, it is also the command of the workflow that the
//! environment selects.

mod cold_start;
mod outage;

use std::{env, process::ExitCode};

use jointlambda_cloud_tests::{WORKFLOW, pair::Pair, select, steps::aws::Steps};

fn main() -> ExitCode {
    match env::var(WORKFLOW) {
        Ok(selected) if selected == select::<Pair>().1 => return jointlambda::__program!(Pair).main(),
        Ok(selected) if selected == select::<Steps>().1 => return jointlambda::__program!(Steps).main(),
        _ => {}
    }
    let words: Vec<_> = env::args().skip(1).collect();
    let words: Vec<_> = words.iter().map(String::as_str).collect();
    let measured =
        match &words[..] {
            ["outage", what @ ..] => outage::measure(what),
            ["cold-start", binary] => cold_start::measure(binary.as_ref()),
            _ => Err("give `outage` and its kind, or `cold-start` and the binary of iot-pipeline for AWS"
                .to_owned()),
        };
    measured.map_err(|why| eprintln!("error: {why}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}
