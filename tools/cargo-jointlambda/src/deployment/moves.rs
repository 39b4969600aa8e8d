//! Run rows that move to another table. A key is unique only within one table, so clients must also look for it in the old one.

use jointlambda_settings::{FILE, HomeTable};

use super::Deployment;
use crate::{package::program::Programs, trouble::Trouble};

impl Deployment {
    /// Adds the tables of these versions to the settings of all workflows as `moved_from`, unless they are still the home. Returns
    /// notes for the user.
    pub(crate) fn add_old_tables(&self, programs: &mut Programs) -> Result<Vec<String>, Trouble> {
        let (mut notes, mut file) = (Vec::new(), programs.workflows[0].settings.clone());
        let in_use = programs.homes();

        for workflow in &mut programs.workflows {
            let Some(described) = workflow.described.first() else { continue };
            let Some(home) = workflow.settings.home(described) else { continue };
            workflow.settings.continue_from(&file);

            // More shards with the name of the old database keep the id of the version, so its own earlier build counts too.
            let earlier =
                self.checked().filter_map(|version| version.home_of(&described.definition.name, &in_use));
            let moved = workflow.settings.move_from(&home, described.object_days(), earlier.cloned())?;
            file.continue_from(&workflow.settings);

            if !moved.is_empty() {
                let old = moved.iter().map(HomeTable::to_string).collect::<Vec<_>>().join(", ");
                notes.push(format!(
                    "run rows move from the table {old} to {home}, where every key is free: {FILE} names the old table as \
                     `moved_from`, so that a key with a run there is not started again"
                ));
            }
        }

        programs.workflows.iter_mut().for_each(|workflow| workflow.settings.continue_from(&file));
        Ok(notes)
    }
}
