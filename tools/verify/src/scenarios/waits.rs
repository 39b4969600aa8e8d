//! The scenarios in which a run waits: for a time, for a signal, or for another run.

use jointlambda::{
    Client, RunId, Status, Workflow,
    prelude::Ticket,
    runs::{RedriveError, SignalError},
};
use tokio::time::Instant;

use super::{POLL, Result, Runs, SWEEP, Trial, WAIT, holds, request, retried, same, until};
use crate::Case;

pub(super) async fn sleeps(Trial { runs, .. }: Trial<'_>) -> Result {
    Ok(runs.returns("sleep", Case::Sleep, "").await?)
}

pub(super) async fn precise_sleeps(Trial { runs, .. }: Trial<'_>) -> Result {
    returns_without_sweeps(runs, "precise", Case::PreciseSleeps, "").await
}

pub(super) async fn schedule(Trial { target, .. }: Trial<'_>) -> Result {
    let ticks = &target.ticks;
    // A tick is recorded before its run is created.
    let result = until("the result of a tick", async || {
        let key = ticks.schedule().await.ok()?.last?;
        ticks.result_within(&ticks.run_id(&key), POLL).await.ok()?
    });
    same("the result", result.await?, ".")
}

pub(super) async fn signals(Trial { runs, .. }: Trial<'_>) -> Result {
    let run = runs.start("signals", Case::Signals).await?;
    let shown = until_shown(runs.client, &run).await?;
    let (first, second) = shown.split_once(' ').ok_or("the run shows no tickets")?;
    let first: Ticket = first.parse()?;
    let second: Ticket = second.parse()?;

    request(async || runs.client.signal(&first, "yes".to_owned()).await).await?;
    runs.returns("signals", Case::Signals, "yes.").await?;

    let signal = || runs.client.signal(&second, "late".to_owned());
    let late = retried(signal, |sent| matches!(sent, Err(SignalError::Fault(_)))).await;
    holds(
        late.is_err() && !matches!(late, Err(SignalError::Fault(_))),
        format_args!("a late signal got {late:?}"),
    )
}

pub(super) async fn children(Trial { runs, .. }: Trial<'_>) -> Result {
    returns_without_sweeps(runs, "children", Case::Children, "....").await?;

    let report = request(async || runs.client.report(&runs.id("children")).await).await?;
    same("the number of children", report.children.len(), 3)
}

/// The recipient is neither a parent nor a child of the sender.
pub(super) async fn other_workflow(Trial { target, runs }: Trial<'_>) -> Result {
    let key = runs.key("recipient");
    let recipient = request(async || target.trips.start(&key, ()).await).await?;
    until_shown(&target.trips, &recipient).await?;

    runs.returns("sender", Case::Tell(key), "sent").await?;
    let result = request(async || target.trips.result_within(&recipient, WAIT).await).await?;
    same("the recipient's result", result.as_deref(), Some(".."))
}

pub(super) async fn cleanup(Trial { target, .. }: Trial<'_>) -> Result {
    let trips = &target.trips;
    let trip = request(async || trips.start("cancelled", ()).await).await?;
    until_shown(trips, &trip).await?;
    request(async || trips.cancel(&trip).await).await?;

    let cleanup = until("the end of the cleanup", async || {
        trips.report(&trip).await.ok()?.cleanup.filter(|cleanup| cleanup.status == Some(Status::Returned))
    });
    let undo = target.undos.run_id(&cleanup.await?.key);
    same("what was undone", request(async || target.undos.result(&undo).await).await?, "Cancelled [1, 2].")?;

    let redriven = retried(|| trips.redrive(&trip), |done| matches!(done, Err(RedriveError::Fault(_)))).await;
    holds(matches!(redriven, Err(RedriveError::HasCompensations)), format_args!("a redrive got {redriven:?}"))
}

/// Waits until a run shows a text.
pub(super) async fn until_shown<W: Workflow>(client: &Client<W>, run: &RunId) -> Result<String> {
    until("a run to show a text", async || {
        let variables = client.show(run).await.ok()?.variables;
        variables.get("shown")?.as_str().filter(|text| !text.is_empty()).map(str::to_owned)
    })
    .await
}

/// Checks that a run with three waits takes less time than sweeps alone would need for them.
async fn returns_without_sweeps(runs: Runs<'_>, key: &str, case: Case, expected: &str) -> Result {
    let began = Instant::now();
    runs.returns(key, case, expected).await?;

    let took = began.elapsed();
    holds(took < 2 * SWEEP, format_args!("three in a row took {} s", took.as_secs()))
}
