//! The scenarios of what an operator does.

use jointlambda::runs::{Filter, InstanceState, Repair, RepairMode};

use super::{Result, Runs, Trial, calls::until_load, holds, request, same, until, waits::until_shown};
use crate::Case;

pub(super) async fn find(Trial { runs, .. }: Trial<'_>) -> Result {
    let client = runs.client.tagged("customer", "ada");
    Runs { client: &client, ..runs }.returns("tagged", Case::Chain(String::new(), 2), "..").await?;

    let mut filter = Filter::default();
    filter.tags.push("customer=ada".to_owned());
    // An index may be behind its table.
    let found = until("a run with the tag", async || {
        Some(runs.client.find(&filter, 10).await.ok()?.runs).filter(|found| !found.is_empty())
    });
    same("what is found", Vec::from_iter(found.await?.into_iter().map(|run| run.key)), [runs.key("tagged")])?;

    let report = request(async || runs.client.report(&runs.id("tagged")).await).await?;
    let committed =
        report.instances.iter().filter(|step| matches!(step.state, InstanceState::Committed { .. }));
    same("the number of committed calls", committed.count(), 2)
}

pub(super) async fn redrive(Trial { runs, .. }: Trial<'_>) -> Result {
    let run = runs.start("redriven", Case::Message).await?;
    until_shown(runs.client, &run).await?;
    runs.cancel(&run).await?;

    request(async || runs.client.redrive(&run).await).await?;
    runs.send("redriven", "again").await?;
    Ok(runs.returns("redriven", Case::Message, "again.").await?)
}

pub(super) async fn repair(Trial { runs, .. }: Trial<'_>) -> Result {
    let case = Case::Hold("repair".to_owned());
    let run = runs.start("repaired", case.clone()).await?;
    until_load(runs, "repair", |load| load.running == 1).await?;

    let repair = Repair::because("it hangs").fail("hold");
    request(async || runs.client.repair(&run, &repair, RepairMode::Apply).await).await?;
    Ok(runs.returns("repaired", case, "failed").await?)
}

pub(super) async fn fork(Trial { runs, .. }: Trial<'_>) -> Result {
    let source = runs.start("source", Case::Retries).await?;
    let original = runs.result("source", Case::Retries).await?;

    let key = runs.key("fork");
    let reason = Repair::because("it is tried");
    request(async || runs.client.fork(&source, "flaky", &key, &reason, RepairMode::Apply).await).await?;
    let forked = request(async || runs.client.result(&runs.id("fork")).await).await?;

    let [original, forked] = [&original, &forked].map(|ids| ids.split_once(" retried ").unwrap_or_default());
    same("the id of the call before the fork", forked.0, original.0)?;
    holds(forked.1 != original.1, "the fork has not made its call")
}
