//! What a new run needs for its messages. Clients send them in `client/messaging/send.rs`, and `waits/message.rs` reads them.

use std::collections::BTreeSet;

use crate::{
    error::Fault,
    protocol::start::Extras,
    runtime::{Runtime, actor::Actor},
    store::topics,
    waits::unread,
    wire::record::TopicRecord,
};

/// Stores the messages that are there before the run's first step: those that the run before it in a series has not read, and
/// then the one that the start brings along.
pub(super) async fn store_first(
    runtime: &Runtime,
    actor: &Actor,
    key: &str,
    extras: &Extras<'_>,
) -> Result<(), Fault> {
    unread::inherit(runtime, actor, key).await?;

    if let Some((topic, entry, content)) = extras.message {
        let log = topics::messages(runtime, actor, topic);
        Box::pin(log.append(entry, content, runtime.definition.max_turns)).await?;
    }
    Ok(())
}

/// The topics of a new run. `before` has the topics of the run that the new one continues.
pub(super) fn topic_records(runtime: &Runtime, before: &[TopicRecord]) -> Vec<TopicRecord> {
    let own = runtime.code.links.topics;

    let records = own.iter().map(|topic| {
        let old = before.iter().find(|old| runtime.is_one_topic(&old.name, topic.name));
        let shapes = runtime.lock_file().into_iter().flat_map(|file| {
            file.versions.iter().filter_map(|version| Some(file.topic_in(version, topic.name)?.1))
        });
        TopicRecord {
            name: old.map_or(topic.name, |old| &old.name).to_owned(),
            shapes: shapes.chain([(topic.message)().id()]).collect(),
            capacity: runtime.definition.max_turns,
        }
    });

    // A message that comes during a move to a definition without its topic still counts as unread.
    let dropped =
        before.iter().filter(|old| own.iter().all(|own| !runtime.is_one_topic(own.name, &old.name)));
    records.chain(dropped.map(|old| TopicRecord { shapes: BTreeSet::new(), ..old.clone() })).collect()
}
