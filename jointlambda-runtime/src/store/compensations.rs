//! The [log](super::log) of a run's compensations.
//!
//! `add_compensation` commits a wait of no time, with the value and a random id. Whoever continues from that wait first appends
//! them here. So a compensation is stored once, before the next call is committed, and a move leaves it where it is. Its note
//! names its definition, so that a reader can translate it.

use bytes::Bytes;
use jointlambda_lock::{Hash, Refusal};
use serde::{Deserialize, Serialize};

use super::{
    log::{Appended, Content, Identified, Log},
    parts::RunPart,
};
use crate::{
    error::Fault,
    id::Digest,
    runtime::{Runtime, actor::Actor},
    wire::note::Note,
};

/// How many compensations a run can have at most. Its cleanup loops over them, and by default a loop has no more iterations.
const MAX_COMPENSATIONS: u32 = 10_000;
/// How many one request reads.
const PAGE: u32 = 100;

#[derive(Clone, Serialize, Deserialize)]
struct Entry {
    id: Digest,
    value: Bytes,
}

impl Identified for Entry {
    const COMES_IN_BURSTS: bool = true;

    fn id(&self) -> Option<Digest> {
        Some(self.id)
    }

    fn note(runtime: &Runtime) -> Note {
        Note { added_by: runtime.definition.lock.map(|lock| lock.hash().0), ..Note::default() }
    }
}

/// No topic or stream has an empty name.
fn log<'r>(runtime: &'r Runtime, actor: &'r Actor) -> Log<'r, Entry> {
    Log::new(runtime, actor, "", RunPart::Compensations)
}

/// Appends a compensation, unless its id has one.
pub(crate) async fn add(runtime: &Runtime, actor: &Actor, id: Digest, value: Bytes) -> Result<(), Fault> {
    let content = Content { digest: id, request: None };
    match log(runtime, actor).append(&Entry { id, value }, content, MAX_COMPENSATIONS).await? {
        Appended::At(_) => Ok(()),
        _ => Err(Fault::Bound(format!(
            "the run has added {MAX_COMPENSATIONS} compensations, which is the limit: let one undo several effects"
        ))),
    }
}

pub(crate) async fn has_any(runtime: &Runtime, actor: &Actor) -> Result<bool, Fault> {
    Ok(log(runtime, actor).get(0).await?.is_some())
}

/// All of them, as the runtime's definition means them.
pub(crate) async fn all(runtime: &Runtime, actor: &Actor) -> Result<Result<Vec<Bytes>, Refusal>, Fault> {
    let log = log(runtime, actor);
    let (length, _) = log.end().await?;
    let mut stored = Vec::new();
    for from in (0..length).step_by(PAGE as usize) {
        stored.extend(log.page_noted(from, PAGE.min(length - from)).await?);
    }

    let own = Entry::note(runtime).added_by;
    let each =
        stored.into_iter().map(|(Entry { value, .. }, Note { added_by, .. })| match runtime.described() {
            Some(described) if added_by != own => described.compensation(added_by.map(Hash), value),
            _ => Ok(value),
        });
    Ok(each.collect())
}
