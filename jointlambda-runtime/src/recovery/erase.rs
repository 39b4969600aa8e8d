//! Deletes all that is stored for a run that has ended.

use crate::{
    definition::CloudIndex,
    error::Fault,
    id::ObjectsOf,
    protocol::extensions::limits::Limits,
    runtime::{Runtime, actor::Actor},
    store::{parts::RunPart, payload::Values},
    wire::envelope::CloudSet,
};

/// Deletes one incarnation of a run of a workflow from some clouds. The home cloud must be the last of them.
pub(crate) async fn erase(
    runtime: &Runtime,
    workflow: &str,
    actor: &Actor,
    clouds: &[CloudIndex],
) -> Result<(), Fault> {
    use RunPart::*;

    for part in RunPart::ALL {
        match part {
            Waiters => Limits::of(runtime).withdraw(actor).await,
            Tags => runtime.home_rows().unindex_tags(workflow, actor).await?,
            Objects => {
                let from = CloudSet::from_iter(clouds.iter().copied());
                Values::of(runtime).delete(&actor.of, ObjectsOf::Run, from).await?;
            }
            Steps => {
                for &cloud in clouds {
                    runtime.rows(cloud)?.purge(&actor.run, actor.term.started_at).await?;
                }
            }
            // These go with the steps: the keys of their rows begin with an incarnation of the run.
            Attempts | Signals | Messages | Readers | Replies | Streams | Compensations | Context
            | Records => {}
            // Each is a run of its own.
            Children => {}
            // The other runs of the series need it, and it holds only two numbers.
            Series => {}
        }
    }
    Ok(())
}
