//! The messages that a run has not read. In a series, they go to the next run.
//!
//! The creator of that run first closes the old run's topics, and ends each log of waits with a *fence*, which names the first
//! unread message. The first fence counts, so all creators copy the same messages. A wait enters that log before it takes a message,
//! so the old run reads none of them afterwards. The copies are stored before the new run's row, and so precede any new message.

use std::collections::BTreeMap;

use futures_util::{TryStreamExt as _, future::BoxFuture};

use crate::{
    definition::CloudSet,
    error::Fault,
    id::RunId,
    protocol::{extensions::race, fan_in},
    runtime::{Runtime, actor::Actor},
    store::{
        runs::{MAX_REDRIVES, Run},
        series::Member,
        step::JoinRows,
        topics::{self, Reader},
    },
    wire::{
        envelope::{Ended, Ending, FanIn, Frame},
        wait::Waiting,
    },
};

/// How many messages a run has neither read nor passed on, for each topic that has some.
pub(crate) async fn unread(runtime: &Runtime, run: &Run) -> Result<BTreeMap<String, u32>, Fault> {
    let mut unread = BTreeMap::new();
    for known in &run.record.relations.topics {
        let count = topics::messages(runtime, &run.actor, &known.name).count().await?;
        if count == 0 {
            continue;
        }

        let (_, last) = topics::readers(runtime, &run.actor, &known.name).end().await?;
        if last.as_ref().is_some_and(Reader::is_fence) {
            continue;
        }
        let read = first_unread(runtime, run, &known.name, last.as_ref(), count).await?;

        // The log keeps the first name of its topic.
        let name = own_name(runtime, &known.name).unwrap_or(&known.name);
        unread.extend((count > read).then(|| (name.to_owned(), count - read)));
    }
    Ok(unread)
}

/// Whether a run has not read the message at a position. `topic` is the name of its log.
pub(crate) async fn is_unread(
    runtime: &Runtime,
    run: &Run,
    topic: &str,
    position: u32,
) -> Result<bool, Fault> {
    let (_, last) = topics::readers(runtime, &run.actor, topic).end().await?;
    Ok(first_unread(runtime, run, topic, last.as_ref(), position + 1).await? <= position)
}

/// Gives a run that does not exist yet the unread messages of the run before it, if its key is in a series.
pub(crate) fn inherit<'a>(
    runtime: &'a Runtime,
    actor: &'a Actor,
    key: &'a str,
) -> BoxFuture<'a, Result<(), Fault>> {
    Box::pin(async move {
        let member = Member::of(key).filter(|_| runtime.code.links.reserves_key(key));
        let Some(previous) = member.and_then(|(series, member)| Some(member.previous()?.key(series))) else {
            return Ok(());
        };

        let previous = RunId::derive(runtime.definition.name, &previous);
        let on_old_table =
            runtime.find_in_old_tables(&previous).await?.map(|(table, _)| runtime.on_old_table(table));
        let holder = on_old_table.as_ref().unwrap_or(runtime);
        let rows = holder.home_rows();

        // The rows of an expired run go one by one, so they no longer say what it has read.
        let Some(old) = rows.latest(&previous).await?.filter(|old| old.expires_at > rows.now()) else {
            return Ok(());
        };

        for known in &old.record.relations.topics {
            let Some(name) = own_name(runtime, &known.name) else { continue };
            let messages = topics::messages(holder, &old.actor, &known.name);
            let count = messages.close().await?;
            let first = fence(holder, &old, &known.name, count).await?;

            if first < count && runtime.home_rows().unexpired_run(&actor.run).await?.is_none() {
                messages.copy_range(first..count, &topics::messages(runtime, actor, name)).await?;
            }
        }
        Ok(())
    })
}

/// Keeps a run from reading any more of the `count` messages of a closed topic. Returns the position of the first unread one.
async fn fence(runtime: &Runtime, run: &Run, topic: &str, count: u32) -> Result<u32, Fault> {
    if count == 0 {
        return Ok(0);
    }

    let readers = topics::readers(runtime, &run.actor, topic);
    let (mut length, mut last) = readers.end().await?;
    loop {
        let first = first_unread(runtime, run, topic, last.as_ref(), count).await?;
        if first >= count || last.is_some_and(|last| last.is_fence()) {
            return Ok(first);
        }

        last = Some(readers.put(length, Reader::fence(first)).await?);
        length += 1;
    }
}

/// The position of the first unread message among the first `count`, by the last entry in the log of waits.
async fn first_unread(
    runtime: &Runtime,
    run: &Run,
    topic: &str,
    last: Option<&Reader>,
    count: u32,
) -> Result<u32, Fault> {
    match last {
        None => Ok(0),
        Some(last) if last.is_fence() || last.position >= count => Ok(last.position.min(count)),
        Some(last) => Ok(last.position + u32::from(has_read(runtime, run, topic, last).await?)),
    }
}

/// The name that this definition has for the topic of a log.
fn own_name(runtime: &Runtime, stored: &str) -> Option<&'static str> {
    runtime.code.links.topics.iter().map(|own| own.name).find(|own| runtime.is_one_topic(own, stored))
}

/// Whether a wait has got its message, and has won its `select!` if it is in one.
async fn has_read(runtime: &Runtime, latest: &Run, topic: &str, reader: &Reader) -> Result<bool, Fault> {
    let rows = runtime.home_rows();
    let chain: Vec<_> = rows
        .chain(&RunId::derive(runtime.definition.name, &latest.record.key), MAX_REDRIVES)
        .try_collect()
        .await?;
    for run in chain.iter().rev() {
        let gate = rows.get(&topics::gate_of(run, topic, reader)).await?.unwrap_or_default();
        let Some(body) = &gate.body else { continue };
        let waiting = Waiting::decode(body)?;
        let is_arm = |(frame, _): &(&Frame, _)| {
            // Another definition numbers its nodes differently.
            let is_whole = !runtime.owns(run) || runtime.races.is_whole_branch(waiting.frame.join);
            frame.fan_in == FanIn::Select && is_whole
        };
        let Some((arm, around)) = waiting.frames.split_last().filter(is_arm) else {
            return Ok(waiting
                .arrived(&gate)?
                .iter()
                .flatten()
                .any(|slot| matches!(slot.ended, Ended::Returned(_))));
        };
        let arms = read_arms(runtime, run, around, arm).await?;
        let own = arms
            .get(arm.index as usize)
            .cloned()
            .flatten()
            .filter(|own| matches!(own.ended, Ended::Returned(_)));
        return Ok(own.is_some_and(|own| race::that_count(&arm.fan_in, &arms) == [own]));
    }
    Ok(false)
}

/// The arrivals at a `select!` of a run of any definition. Only the run's own definition says which cloud has them.
async fn read_arms(
    runtime: &Runtime,
    run: &Run,
    around: &[Frame],
    arm: &Frame,
) -> Result<Vec<Option<Ending>>, Fault> {
    if runtime.owns(run) {
        return fan_in::read_arrivals(runtime, &run.actor.of, around, arm).await;
    }

    let keys = JoinRows::of(runtime.definition, &run.actor.of, around, arm).leaves(arm.of);
    for cloud in runtime.clouds_with_home_last(CloudSet::ALL).into_iter().rev() {
        let arms = fan_in::arrivals_in(arm, &runtime.rows(cloud)?.get_many(&keys).await?)?;
        if arms.iter().any(Option::is_some) {
            return Ok(arms);
        }
    }
    Ok(Vec::new())
}
