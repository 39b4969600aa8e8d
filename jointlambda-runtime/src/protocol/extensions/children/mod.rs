//! What the protocol does for a run that another run has started. The parent's side is in `waits/child.rs`.

pub(crate) mod keys;

use bytes::Bytes;

use super::delivery::sweepers::SweeperOf;
use crate::{
    codec,
    error::Fault,
    id::{Digest, RowKey},
    lang::child::ChildSite,
    protocol::start::{self, Begin, RunSpec},
    runtime::{Runtime, actor::Actor},
    store::runs::Run,
    time::Timestamp,
    wire::{
        envelope::{Continuation, Failure},
        note::Note,
        record::Parent,
    },
};

/// Notifies the parent's wait that a child has ended. A wait that opens later reads the child's end itself.
pub(super) async fn notify_parent(runtime: &Runtime, child: &Run) -> Result<(), Fault> {
    let Some(wait) = &child.record.relations.parent else { return Ok(()) };
    let Some(parent) = runtime.home_rows().latest(&wait.run).await?.filter(Run::is_open) else {
        return Ok(());
    };

    let sweeper = SweeperOf { workflow: &wait.workflow, ..SweeperOf::run(runtime, &parent) };
    sweeper.notify(&parent.actor, &RowKey::child(&parent.actor.of, wait.birth, &wait.path)).await
}

/// Creates the row of a run that another one has wanted `since` a time. Returns the run if it existed.
pub(crate) async fn create_as_guest(
    (guest, site): (&Runtime, &ChildSite),
    actor: &Actor,
    (key, input): (&str, &Bytes),
    parent: Option<&Parent>,
    note: Note,
    since: Timestamp,
    as_guest: Begin,
) -> Result<Option<Run>, Fault> {
    let rows = guest.home_rows();
    // It has been started, has ended, and is gone.
    if rows.was_removed_after(&actor.run, since).await? {
        return Ok(None);
    }

    let is_started_by_workflow = parent.is_none() && rows.gets_ticket(&actor.term, actor.term.started_at);
    let note = Note { is_started_by_workflow, ..note };
    let first = match (site.decode)(input) {
        #[cfg(feature = "testing")]
        Ok(input) => match crate::lang::rig::mocked_child(site.name, input) {
            std::ops::ControlFlow::Break(end) => end,
            std::ops::ControlFlow::Continue(input) => start::first_continuation(guest, actor, input)?,
        },
        #[cfg(not(feature = "testing"))]
        Ok(input) => start::first_continuation(guest, actor, input)?,
        Err(fault) if fault.is_of_a_value_check() => return Err(fault),
        Err(fault) => Continuation::Failed(Failure::at_the_start(&fault)),
    };

    let digest = Digest::of(&codec::canonical(input));
    let new = RunSpec {
        encoded: Some(input),
        note,
        parent,
        as_guest,
        ..RunSpec::new(guest, &actor.term, key, digest)
    };
    start::create_or_fail(guest, actor, new, first).await
}
