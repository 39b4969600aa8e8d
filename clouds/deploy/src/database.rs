//! Puts all clouds of a workflow on one server, whatever the workflow declares.

use std::env;

use jointlambda_runtime::definition::Definition;
use jointlambda_settings::{CloudSettings, Mistake, Section, Sections, database::variable};

use crate::{SettingsError, declared, resolve};

/// All clouds of a workflow as one server, whose database is at `address`. Returns them in the order of the
/// definition.
///
/// # Errors
/// The text is not a PostgreSQL URL, or it has a password.
pub fn on_database(definition: &Definition, address: &str) -> Result<Vec<CloudSettings>, SettingsError> {
    let Some(first) = definition.clouds.first() else { return Ok(Vec::new()) };
    let variable = variable(first.name);
    if env::var_os(&variable).is_some_and(|address| !address.is_empty()) {
        let mistake = Mistake::new(format!("{variable} names a database, too"), format!("unset {variable}"));
        return Err(mistake.into());
    }
    let section = |name: &str| match name == first.name {
        true => Section { database: Some(address.to_owned()), ..Section::default() },
        false => Section { same_as: Some(first.name.to_owned()), ..Section::default() },
    };
    let sections: Sections =
        definition.clouds.iter().map(|def| (def.name.to_owned(), section(def.name))).collect();
    Ok(resolve((&sections, &Default::default()), &declared(definition), "the settings")?)
}
