//! Puts all clouds of a workflow on one server, whatever the workflow declares.

use std::env;

use jointlambda_runtime::definition::Definition;
use jointlambda_settings::{CloudSettings, File, Mistake, database::variable, with_database};

use crate::{SettingsError, declared, resolve};

/// All clouds of a workflow as one server, whose database is at `address`. Returns them in the order of the
/// definition.
///
/// # Errors
/// The text is not a PostgreSQL URL, or it has a password.
pub fn on_database(definition: &Definition, address: &str) -> Result<Vec<CloudSettings>, SettingsError> {
    Ok(replace_stores("", definition, address)?.1)
}

/// The workflow's part of the settings in `text`, and its clouds, with the database at `address` as their only store.
pub(crate) fn replace_stores(
    text: &str,
    definition: &Definition,
    address: &str,
) -> Result<(String, Vec<CloudSettings>), SettingsError> {
    let names: Vec<_> = definition.clouds.iter().map(|cloud| cloud.name).collect();
    let text = with_database(text, definition.name, &names, address)?;
    let sections = File::read(&text)?.clouds;
    let clouds = resolve((&sections, &Default::default()), &declared(definition), "the settings")?;

    // That variable would replace the address.
    if let Some(variable) = clouds.first().map(|cloud| variable(&cloud.name))
        && env::var_os(&variable).is_some_and(|address| !address.is_empty())
    {
        let mistake = Mistake::new(format!("{variable} names a database, too"), format!("unset {variable}"));
        return Err(mistake.into());
    }
    Ok((text, clouds))
}
