//! Counts the messages that a run has not read.

use std::collections::BTreeMap;

use futures_util::TryStreamExt as _;

use crate::{
    error::Fault,
    id::RunId,
    protocol::{extensions::race, fan_in},
    runtime::Runtime,
    store::{
        runs::{MAX_REDRIVES, Run},
        topics::{self, Entry, Reader},
    },
    wire::{
        envelope::{Ended, FanIn, Frame},
        wait::Waiting,
    },
};

/// How many messages a run has not read, for each topic that has some.
pub(crate) async fn unread(runtime: &Runtime, run: &Run) -> Result<BTreeMap<String, u32>, Fault> {
    let mut unread = BTreeMap::new();
    for known in &run.record.relations.topics {
        let messages = topics::messages(runtime, &run.actor, &known.name);
        let (length, Some(Entry::Message { .. })) = messages.end().await? else { continue };
        let read = match topics::readers(runtime, &run.actor, &known.name).end().await?.1 {
            Some(reader) => reader.position + u32::from(has_read(runtime, run, &known.name, &reader).await?),
            None => 0,
        };
        // The log keeps the first name of its topic.
        let own = runtime.code.links.topics.iter().find(|own| runtime.is_one_topic(own.name, &known.name));
        let name = own.map_or(&*known.name, |own| own.name);
        unread.extend((length > read).then(|| (name.to_owned(), length - read)));
    }
    Ok(unread)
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
            frame.fan_in == FanIn::Select && runtime.races.is_whole_branch(waiting.frame.join)
        };
        let Some((arm, around)) = waiting.frames.split_last().filter(is_arm) else {
            return Ok(waiting
                .arrived(&gate)?
                .iter()
                .flatten()
                .any(|slot| matches!(slot.ended, Ended::Returned(_))));
        };
        let arms = fan_in::read_arrivals(runtime, &run.actor.of, around, arm).await?;
        let own = arms
            .get(arm.index as usize)
            .cloned()
            .flatten()
            .filter(|own| matches!(own.ended, Ended::Returned(_)));
        return Ok(own.is_some_and(|own| race::that_count(&arm.fan_in, &arms) == [own]));
    }
    Ok(false)
}
