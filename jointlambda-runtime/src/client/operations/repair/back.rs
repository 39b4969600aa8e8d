//! Tells an operator to which steps a repair can go back, and what that repeats.

use super::{Request, refuse};
use crate::client::{Core, RepairError};
use crate::{
    carryover::{Rewound, failed_steps},
    codec::splice::listed,
    edit::Edited,
    store::runs::Run,
};

pub(super) const OWN_ERR: &str =
    "the `Err` came from the workflow's own code or from a given result, so no step is left to edit";

impl Core {
    /// Completes the reason of a refusal with what would work.
    pub(super) async fn ways_back(&self, run: &Run, why: &str) -> Result<String, RepairError> {
        let own = failed_steps(&self.runtime, run).await?;
        if own.is_empty() {
            let fork = if run.has_compensations() {
                ""
            } else {
                ", or fork it if it has a call outside of branches"
            };
            return Ok(format!("{why}: start another run{fork}; `reset` a series that it holds"));
        }

        let mut children = Vec::new();
        self.failed_descendants(&run.actor.run, &mut children).await?;
        let mut theirs = Vec::new();
        for (guest, child) in &children {
            theirs.extend(failed_steps(&guest.runtime, child).await?);
        }
        theirs.dedup();

        let mut text = format!("{why}: `--back-to` takes a step that has failed, which are {}", listed(&own));
        if !theirs.is_empty() {
            text += &format!("; repeat it for those in its children, which are {}", listed(&theirs));
        }
        Ok(text)
    }

    pub(super) async fn report_rewind(
        &self,
        request: &Request<'_>,
        rewound: Rewound,
        edited: &mut Edited,
    ) -> Result<(), RepairError> {
        let unknown =
            Vec::from_iter(request.repair.back_to.iter().filter(|name| !rewound.names.contains(name)));
        if !unknown.is_empty() {
            let why = format!("no failed step is named {}", listed(unknown));
            if rewound.names.is_empty() {
                return refuse(self.ways_back(request.run, &why).await?);
            }
            // It may be in a child that an interrupted attempt has redriven.
            edited.warnings.push(why);
        }

        edited.repeats = rewound.repeats;
        Ok(())
    }
}
