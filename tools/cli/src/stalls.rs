//! Says why the calls of a run wait: in `status`, and while `run` waits for the end.

use std::collections::BTreeSet;

use jointlambda_runtime::{InstanceReport, RunReport, Stall};

use crate::exit::one_line;

/// The stalls of a run's own steps. The calls of a fan-out share theirs, so each comes once, with the first step that has it.
pub(crate) fn of(report: &RunReport) -> impl Iterator<Item = (&InstanceReport, &Stall)> {
    let steps = report.instances.iter().chain(&report.other_instances);
    let all = steps.flat_map(|step| step.stalls.iter().map(move |stall| (step, stall)));

    let mut seen = BTreeSet::new();
    all.filter(move |(step, stall)| seen.insert((&step.node, &stall.why)))
}

pub(crate) fn line(step: &InstanceReport, stall: &Stall) -> String {
    format!("`{}` is stalled, because {}", step.name(), one_line(&stall.why))
}

#[cfg(feature = "deployed")]
pub(crate) use watch::watch;

#[cfg(feature = "deployed")]
mod watch {
    use std::{collections::BTreeSet, convert::Infallible, time::Duration};

    use jointlambda_runtime::{Client, RunReport, ValuesOf, id::RunId};

    use crate::{Cli, exit::say};

    /// The pauses between two checks. Most runs end before the first one, and so cost no request.
    const FIRST_PAUSE: Duration = Duration::from_secs(3);
    const LONGEST_PAUSE: Duration = Duration::from_secs(30);

    /// Prints a warning for each new reason why the run, or one of its children, cannot continue.
    pub(crate) async fn watch(client: &Client, run: &RunId, cli: &Cli) -> Infallible {
        // Each child has a log of its own, and only the whole report leads to it.
        let has_children = cli.workflow.child_nodes().next().is_some();
        let mut pause = FIRST_PAUSE;
        let mut explained = None;
        let mut told = BTreeSet::new();

        loop {
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(LONGEST_PAUSE);

            // A report reads every step, so it is made only when something has failed since the last one. The command that
            // waits for the result reports the errors of the home table.
            let last_stall = client.last_stall(run).await.unwrap_or(explained);
            if last_stall == explained && !has_children {
                continue;
            }
            let Ok(report) = client.inspect(run, ValuesOf::Nothing).await else { continue };
            explained = last_stall;

            for (place, line) in lines(&report) {
                // The text of an error may differ each time, for example by the id of its request.
                if told.insert(place) {
                    say(format!("warning: {line}; the run continues by itself when that is fixed"));
                }
            }
        }
    }

    /// The lines about a run and its descendants, each with its node and its cloud.
    fn lines(report: &RunReport) -> Vec<((String, String), String)> {
        let own = super::of(report)
            .map(|(step, stall)| ((step.node.clone(), stall.cloud.clone()), super::line(step, stall)));
        own.chain(report.children.iter().flat_map(|child| lines(&child.run))).collect()
    }
}
