//! What the protocol does for a run that another run has started. The parent's side is in `waits/child.rs`.

pub(crate) mod keys;

use super::delivery::sweepers::SweeperOf;
use crate::{error::Fault, id::RowKey, runtime::Runtime, store::runs::Run};

/// Notifies the parent's wait that a child has ended. A wait that opens later reads the child's end itself.
pub(super) async fn notify_parent(runtime: &Runtime, child: &Run) -> Result<(), Fault> {
    let Some(wait) = &child.record.relations.parent else { return Ok(()) };
    let Some(parent) = runtime.home_rows().latest(&wait.run).await?.filter(Run::is_open) else {
        return Ok(());
    };

    let sweeper = SweeperOf { workflow: &wait.workflow, ..SweeperOf::run(runtime, &parent) };
    sweeper.notify(&parent.actor, &RowKey::child(&parent.actor.of, wait.birth, &wait.path)).await
}
