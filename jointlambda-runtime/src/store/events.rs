//! The objects that keep events which have started no run, and those that record the progress of a batch.

use bytes::Bytes;

use crate::{
    backoff,
    error::Fault,
    id::{Digest, ObjectKey},
    lang::events::{Event, Origin},
    runtime::Runtime,
};

/// The content of an object that only has to exist.
const MARK: &[u8] = b"\n";

/// Stores an event on the home cloud. It is kept once, with its first reason, however often it is delivered.
pub(crate) async fn keep(runtime: &Runtime, event: &Event, reason: &str) -> Result<ObjectKey, Fault> {
    let key = ObjectKey::kept_event(runtime.definition.name, &Digest::of(event.kept("").as_bytes()));
    put(runtime, &key, event.kept(reason).into()).await?;
    Ok(key)
}

/// The names of the first `most` objects that keep events of the workflow.
pub(crate) async fn kept(runtime: &Runtime, most: usize) -> Result<Vec<String>, Fault> {
    let prefix = ObjectKey::prefix_of_kept_events(runtime.definition.name);
    let home = runtime.cloud(runtime.definition.home)?;

    Ok(backoff::store(|| home.objects.list(&prefix, most)).await?)
}

pub(crate) async fn mark_settled(runtime: &Runtime, origin: &Origin, event: &Event) -> Result<(), Fault> {
    put(runtime, &key_of_mark(runtime, origin, event), MARK.into()).await
}

pub(crate) async fn is_settled(runtime: &Runtime, origin: &Origin, event: &Event) -> Result<bool, Fault> {
    let key = key_of_mark(runtime, origin, event);
    let home = runtime.cloud(runtime.definition.home)?;

    Ok(backoff::store(|| home.objects.get(&key, MARK.len())).await?.is_some())
}

/// A mark names its message, because a kept event may be queued again. An invocation has no id that lasts when it is sent again.
fn key_of_mark(runtime: &Runtime, origin: &Origin, event: &Event) -> ObjectKey {
    let message = match origin {
        Origin::Sqs(id) | Origin::Smq(id) => id,
        Origin::Invocation => "",
    };
    ObjectKey::settled_event(runtime.deployment, &Digest::of(event.kept(message).as_bytes()))
}

async fn put(runtime: &Runtime, key: &ObjectKey, bytes: Bytes) -> Result<(), Fault> {
    let home = runtime.cloud(runtime.definition.home)?;
    let expires_at = home.table.now().saturating_add(runtime.options.retention.as_millis() as u64);

    Ok(backoff::store(|| home.objects.put_until(key, bytes.clone(), expires_at)).await?)
}
