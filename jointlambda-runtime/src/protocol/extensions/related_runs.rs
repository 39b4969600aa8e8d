//! The end of a run that other runs depend on: its parent, the next run of its series, or its cleanup.
//!
//! Such a run keeps its timer at its end, and leaves the run index only after the others know. After a crash in between, a
//! sweep tells them.

use crate::{
    error::Fault,
    protocol::end::{self, EndedBy},
    runtime::{Runtime, actor::Actor},
    store::runs::Run,
    wire::envelope::Ending,
};

/// Whether a run of this workflow may have related runs.
pub(super) fn may_exist(runtime: &Runtime) -> bool {
    let links = &runtime.code.links;
    links.is_child || links.holds_series || runtime.may_have_cleanup()
}

/// Does what follows the end that an execution has tried to write, and takes the run out of the run index.
pub(super) async fn follow_end(
    runtime: &Runtime,
    actor: &Actor,
    ending: &Ending,
    by: EndedBy,
) -> Result<(), Fault> {
    // A run that is exported stays in the run index until a sweep has done that.
    let leaves_index = !runtime.options.is_exported;

    let Some(run) = read_unless_damaged(runtime, actor).await? else {
        if leaves_index && !runtime.code.links.is_child {
            runtime.home_rows().leave_index(actor, ending).await?;
        }
        return Ok(());
    };

    super::after_end(runtime, &run, by).await?;
    if leaves_index {
        end::leave_index(runtime, &run).await?;
    }
    Ok(())
}

/// Reads the actor's run. Returns `None` if the run's record is damaged, because such a run has to end, too.
pub(super) async fn read_unless_damaged(runtime: &Runtime, actor: &Actor) -> Result<Option<Run>, Fault> {
    let rows = runtime.home_rows();

    match rows.run_of(actor).await {
        Err(fault) if fault.is_of_the_code() => Ok(None),
        Ok(Some(run)) if run.note.cleanup.is_some() => rows.resolve(run).await.map(Some),
        run => run,
    }
}
