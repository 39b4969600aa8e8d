//! A run together with its state and its children.

use std::{fmt::Write as _, time::Duration};

use jointlambda_local::embedded::Embedded;
use jointlambda_runtime::{
    ChildReport, CleanupReport, CleanupState, RunReport, Which, id::RunId, untyped::AnyWorkflow,
};
use jointlambda_text::{cut, time};

use crate::exit::{one_line, say};

/// How many children of one run are printed.
const MOST_CHILDREN: usize = 12;
/// The longest value that is printed, in columns. `--json` has all of it.
const LONGEST_VALUE: usize = 400;

/// The variables of `show(…)`, and the unread messages.
pub(super) fn state(report: &RunReport) -> String {
    let shown = report
        .shown
        .iter()
        .map(|(name, value)| format!("  {name} = {}\n", cut(&one_line(&value.to_string()), LONGEST_VALUE)));
    let unread = report
        .unread
        .iter()
        .map(|(topic, count)| format!("  unread messages of `{}`: {count}\n", one_line(topic)));
    let as_of = report
        .shown_as_of
        .map(|at| format!("  unless a branch changes them, these are as of {}\n", time::text(at)));
    shown.chain(as_of).chain(unread).collect()
}

/// The children of a run, indented. `text` describes one of them.
pub(super) fn children(report: &RunReport, text: impl Fn(&ChildReport) -> String) -> String {
    let mut all = String::new();
    for child in report.children.iter().take(MOST_CHILDREN) {
        let kind = if child.run.parent.is_some() { "" } else { ", detached" };
        _ = writeln!(
            all,
            "  ↳ {}{kind}: {}",
            child.workflow,
            text(child).trim_end().replace("\n\n", "\n").replace('\n', "\n    ")
        );
    }
    if report.children.len() > MOST_CHILDREN {
        all.push_str("  … and more children\n");
    }
    all
}

/// Waits for the cleanups and the detached runs that a run has started since its last redrive, because only this process runs their
/// functions.
pub(super) async fn follow_detached(clouds: &Embedded, workflow: AnyWorkflow, run: &RunId) {
    if workflow.children().next().is_none() {
        return;
    }
    let Ok(own) = clouds.client().report(run).await else { return };
    let since = own.continued_at.unwrap_or(own.started_at);
    let descendants = workflow.children().flat_map(AnyWorkflow::family);
    let clients: Vec<_> =
        descendants.map(|one| clouds.client().clone().for_workflow(one.definition.name)).collect();
    let has_cleanups = workflow.family().iter().any(|one| one.cleanup().is_some());
    let has_open = async || {
        if has_cleanups && clouds.client().report(run).await.is_ok_and(|report| awaits_cleanup(&report)) {
            return true;
        }
        // Twice, because a run may start one of a workflow that was just listed.
        for client in clients.iter().chain(&clients) {
            let open =
                client.scan(Which::Open, 1, |run| run.started_at >= since && !run.is_of_another_version);
            if open.await.is_ok_and(|open| !open.runs.is_empty()) {
                return true;
            }
        }
        false
    };
    let ended = async {
        for checks in 0..u64::MAX {
            if !has_open().await {
                break;
            }
            if checks == 10 && own.cleanup.is_some() {
                say(
                    "note: the run has ended; its cleanup starts when its functions have had their `timeout`",
                );
            } else if checks == 10 {
                say("note: the run has ended; waiting for the runs that it has started");
            }
            tokio::time::sleep(Duration::from_millis(20 * checks.clamp(1, 50))).await;
        }
    };
    tokio::select! {
        () = ended => {}
        never = clouds.sweep_every(Duration::from_secs(1)) => match never {},
    }
    if let Ok(RunReport { cleanup: Some(cleanup), .. }) = clouds.client().report(run).await {
        say(cleanup_line(&cleanup));
    }
}

fn awaits_cleanup(report: &RunReport) -> bool {
    report.cleanup.as_ref().is_some_and(|cleanup| cleanup.state == CleanupState::Waiting)
        || report.children.iter().any(|child| awaits_cleanup(&child.run))
}

/// Names the cleanup of a run, and says what it is doing.
pub(super) fn cleanup_line(cleanup: &CleanupReport) -> String {
    if cleanup.state == CleanupState::Skipped {
        return "its cleanup was skipped".to_owned();
    }
    format!("its cleanup, the run {} of `{}`, {}", cleanup.key, one_line(&cleanup.workflow), cleanup.text())
}
