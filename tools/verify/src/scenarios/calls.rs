//! The scenarios of calls, and of the policies of functions.

use std::{collections::BTreeSet, sync::Mutex, time::Duration};

use jointlambda::{
    StartError, Status,
    runs::{KeyLoad, LimitChange},
};
use tokio::time::Instant;

use super::{Broken, Result, Runs, Trial, holds, request, retried, same, until};
use crate::{Action, Case, HOLDS_FOR, ONE, TURN};

pub(super) async fn chain(Trial { runs, .. }: Trial<'_>) -> Result {
    Ok(runs.returns("loop", Case::Chain("a".to_owned(), 3), "a...").await?)
}

pub(super) async fn keys(Trial { runs, .. }: Trial<'_>) -> Result {
    let case = Case::Call(Action::Identify);
    let first = runs.result("key", case.clone()).await?;
    same("the call of a repeated start", runs.result("key", case.clone()).await?, first.as_str())?;
    holds(runs.result("another key", case).await? != first, "two runs have a call with one id")?;

    let key = runs.key("key");
    let start = || runs.client.start(&key, (runs.on, Case::Sleep));
    let other = retried(start, |started| matches!(started, Err(StartError::Fault(_)))).await;
    holds(matches!(other, Err(StartError::OtherInput { .. })), format_args!("another input got {other:?}"))
}

/// The sizes are just above what an event of each cloud takes.
pub(super) async fn large_values(Trial { runs, .. }: Trial<'_>) -> Result {
    for bytes in [100 << 10, 2 << 20] {
        runs.returns(&format!("{bytes} bytes"), Case::Large(bytes), &bytes.to_string()).await?;
    }
    Ok(())
}

pub(super) async fn deltas(Trial { runs, .. }: Trial<'_>) -> Result {
    let history = "x".repeat(300_000);
    let result = runs.result("deltas", Case::Grow(history.clone(), 3)).await?;
    holds(result == history + "0.1.2.", format_args!("the result has {} other bytes", result.len()))
}

pub(super) async fn retries(Trial { runs, .. }: Trial<'_>) -> Result {
    let result = runs.result("retries", Case::Retries).await?;
    holds(result.contains(" retried "), result)
}

pub(super) async fn map(Trial { runs, .. }: Trial<'_>) -> Result {
    let texts = Vec::from_iter((0..16).map(|branch| branch.to_string()));
    let joined = texts.join(".") + ".";
    Ok(runs.returns("map", Case::Map(texts), &joined).await?)
}

pub(super) async fn fail_fast(Trial { runs, .. }: Trial<'_>) -> Result {
    runs.returns("no branch fails", Case::FailFast(5, 5), "0.1.2.3.4.").await?;
    Ok(runs.returns("a branch fails", Case::FailFast(200, 3), "failed at 3.").await?)
}

pub(super) async fn imported(Trial { runs, .. }: Trial<'_>) -> Result {
    Ok(runs.returns("imported", Case::Imported, ".").await?)
}

pub(super) async fn race(Trial { runs, .. }: Trial<'_>) -> Result {
    Ok(runs.returns("race", Case::Race, "first.").await?)
}

/// The second call gets the only permit as soon as the first one has stopped.
pub(super) async fn interrupt(Trial { runs, .. }: Trial<'_>) -> Result {
    let began = Instant::now();
    let first = runs.start("interrupted", Case::Hold("interrupt".to_owned())).await?;
    until_load(runs, "interrupt", |load| load.running == 1).await?;

    let next = Case::Crowd("interrupt".to_owned(), 1);
    runs.start("after the interrupted one", next.clone()).await?;
    until_load(runs, "interrupt", |load| load.running == 1 && load.waiting > 0).await?;

    request(async || runs.client.cancel(&first).await).await?;
    runs.returns("after the interrupted one", next, ".").await?;
    holds(began.elapsed() < HOLDS_FOR, "the function ran to its end")
}

pub(super) async fn batch(Trial { runs, .. }: Trial<'_>) -> Result {
    let result = runs.result("batch", Case::Batch).await?;
    let members = Vec::from_iter(result.split(' ').filter_map(|member| member.split_once('/')));

    same("the results", Vec::from_iter(members.iter().map(|(number, _)| *number)), ["0", "1", "2", "3"])?;
    holds(members.iter().any(|(_, size)| *size != "1"), "each call ran alone")
}

pub(super) async fn crowd(Trial { runs, .. }: Trial<'_>) -> Result {
    let began = Instant::now();
    runs.returns("crowd", Case::Crowd("crowd".to_owned(), 6), "......").await?;
    holds(began.elapsed() >= 6 * TURN, "calls have had the one permit together")
}

pub(super) async fn pause(Trial { runs, .. }: Trial<'_>) -> Result {
    let change = async |change| runs.client.change_limit(ONE.name(), Some("pause"), change).await;
    request(async || change(LimitChange::Pause).await).await?;

    let case = Case::Crowd("pause".to_owned(), 1);
    let run = runs.start("pause", case.clone()).await?;
    until_load(runs, "pause", |load| load.waiting > 0).await?;
    tokio::time::sleep(Duration::from_secs(3)).await;
    same("the run", request(async || runs.client.status(&run).await).await?, Status::Running)?;

    request(async || change(LimitChange::Resume).await).await?;
    Ok(runs.returns("pause", case, ".").await?)
}

pub(super) async fn context(Trial { runs, .. }: Trial<'_>) -> Result {
    let client = runs.client.with_context("tenant", "acme");
    let result = Runs { client: &client, ..runs }.result("context", Case::Call(Action::Context)).await?;
    holds(result.starts_with("acme "), format_args!("the function got `{result}`"))
}

/// Waits until a key of the limit has a load. Do not ask for an exact number of waiters, because a duplicate of a call waits too.
pub(super) async fn until_load(runs: Runs<'_>, key: &str, is_reached: impl Fn(&KeyLoad) -> bool) -> Result {
    let seen = Mutex::new(BTreeSet::new());
    let look = async || {
        let load = runs.client.limit(ONE.name(), Some(key)).await.ok()?.keys.pop()?;
        seen.lock().unwrap().insert((load.running, load.waiting));
        is_reached(&load).then_some(())
    };

    let reached = until("the load of a limit", look).await;
    reached.map_err(|Broken(why)| {
        Broken(format!("{why}; its running and waiting calls were {:?}", seen.lock().unwrap()))
    })
}
