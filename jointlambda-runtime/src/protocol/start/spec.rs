//! What the row of a new run records, for a first start and for a run that continues another.

use bytes::Bytes;

use super::{Extras, Request};
use crate::{
    backend::Sql,
    error::Fault,
    id::Digest,
    runtime::Runtime,
    store::runs::Run,
    time::Timestamp,
    wire::{
        envelope::Term,
        note::Note,
        record::{Parent, TopicRecord},
    },
};

/// When a run begins whose row a guest creates.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Begin {
    Now,
    /// When its sweeper is told. It may be created only to be cancelled.
    Later,
}

/// What the row of a new run says besides its first continuation.
#[derive(Clone)]
pub(crate) struct RunSpec<'a> {
    pub(crate) key: &'a str,
    pub(crate) input: Digest,
    /// The input itself, for its excerpt.
    pub(crate) encoded: Option<&'a Bytes>,
    pub(crate) note: Note,
    pub(crate) kept_until: Timestamp,
    pub(crate) parent: Option<&'a Parent>,
    /// How many moves and redrives lead to it. Only a workflow with a lock file records that.
    pub(crate) links: u8,
    /// The topics of the run that it continues.
    pub(crate) topics_before: &'a [TopicRecord],
    /// The caller's transaction, if the row is created in one.
    pub(crate) transaction: Option<&'a dyn Sql>,
    /// Whether it gets the cleanup of its workflow.
    pub(crate) has_cleanup: bool,
    pub(crate) as_guest: Begin,
}

impl<'a> RunSpec<'a> {
    /// The first run of a key.
    pub(crate) fn new(runtime: &Runtime, term: &Term, key: &'a str, input: Digest) -> Self {
        RunSpec {
            key,
            input,
            encoded: None,
            note: Note::default(),
            kept_until: runtime.earliest_expiry(term, term.started_at),
            parent: None,
            links: 0,
            topics_before: &[],
            transaction: None,
            has_cleanup: true,
            as_guest: Begin::Later,
        }
    }

    /// The run that a client asks for.
    pub(super) fn of_request(
        runtime: &Runtime,
        term: &Term,
        key: &'a str,
        request: &'a Request,
        extras: &Extras<'a>,
    ) -> Self {
        RunSpec {
            encoded: Some(&request.encoded),
            note: Note { request: request.json, has_value_checks: true, ..Note::default() },
            transaction: extras.transaction,
            ..RunSpec::new(runtime, term, key, request.digest)
        }
    }

    /// The run that continues another.
    pub(crate) async fn after(
        runtime: &Runtime,
        run @ Run { record: old, .. }: &'a Run,
    ) -> Result<Self, Fault> {
        let first_started_at = Some(runtime.home_rows().first_start(run).await?);
        let links = old.relations.lock.as_ref().map_or(0, |locked| locked.links.saturating_add(1));
        Ok(RunSpec {
            key: &old.key,
            input: old.input,
            encoded: None,
            note: Note {
                first_started_at,
                cleanup: run.note.cleanup.clone(),
                aborted: run.note.aborted.clone(),
                has_value_checks: run.note.has_value_checks,
                ..Note::default()
            },
            transaction: None,
            kept_until: old.kept_until,
            parent: old.relations.parent.as_deref(),
            links,
            topics_before: &old.relations.topics,
            has_cleanup: true,
            as_guest: Begin::Later,
        })
    }
}
