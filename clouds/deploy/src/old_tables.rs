//! The tables that held the run rows of earlier deployments: `moved_from` in the settings.

use std::{env, sync::Arc};

use jointlambda_runtime::{backend::Table, definition::Definition, runtime::OldTable};
use jointlambda_settings::{
    File, HomeTable,
    database::{from_variable, urls, variable, variable_in},
};

use crate::{Backends, CloudSettings, FILE, Mistake, Platform, SettingsError, from_toml};

/// The tables of `moved_from` in `text`, the content of a `jointlambda.toml`. Give them to
/// [`Client::moved_from`](jointlambda_runtime::Client::moved_from). This does not connect to them yet.
///
/// # Errors
/// The text is no valid `jointlambda.toml`, a table has no credentials, or the program was built without its
/// backend.
pub fn moved_from(
    platforms: &[Platform],
    text: &str,
    definition: &Definition,
) -> Result<Vec<Arc<dyn Table>>, SettingsError> {
    Ok(old_tables(platforms, text, definition)?.into_iter().map(|old| old.table).collect())
}

/// Like [`moved_from`], and each database comes with its objects.
///
/// # Errors
/// Those of [`moved_from`].
#[doc(hidden)]
pub fn old_tables(
    platforms: &[Platform],
    text: &str,
    definition: &Definition,
) -> Result<Vec<OldTable>, SettingsError> {
    only(platforms, text, definition, |_| true)
}

/// Those of [`old_tables`] that are databases.
///
/// # Errors
/// Those of [`moved_from`].
#[doc(hidden)]
pub fn old_databases(
    platforms: &[Platform],
    text: &str,
    definition: &Definition,
) -> Result<Vec<OldTable>, SettingsError> {
    only(platforms, text, definition, is_database)
}

fn is_database(cloud: &CloudSettings) -> bool {
    cloud.database().is_some() && cloud.quorum.is_none()
}

fn only(
    platforms: &[Platform],
    text: &str,
    definition: &Definition,
    is_wanted: fn(&CloudSettings) -> bool,
) -> Result<Vec<OldTable>, SettingsError> {
    let clouds = from_toml(text, definition)?;
    let home = &clouds[usize::from(definition.home)];
    let mut backends = Backends::new(platforms, definition, &clouds);

    let mut all = Vec::new();
    for old in File::read(text)?.moved_from {
        let old = settings_of_old(old, definition, &clouds);
        if is_wanted(&old) && !is_home(&old, home)? {
            let database = is_database(&old).then(|| backends.own(&old)).transpose()?;
            let (objects, functions) = database.map(|backend| (backend.objects, backend.functions)).unzip();
            all.push(OldTable { table: backends.table(&old)?, objects, functions });
        }
    }
    Ok(all)
}

/// Whether the run rows are back in an old table. Databases on other servers may have the same name.
fn is_home(old: &CloudSettings, home: &CloudSettings) -> Result<bool, Mistake> {
    let (Some(before), Some(now), None) =
        (address_of(old), address_of(home), home.quorum.as_ref().or(old.quorum.as_ref()))
    else {
        return Ok(old.place() == home.place());
    };

    let is_same = urls(&before) == urls(&now);
    match old.database().filter(|written| is_same && variable_in(written).is_some()) {
        // The content of the variable has changed since the entry was written.
        Some(written) => Err(Mistake::new(
            format!(
                "`endpoint` of `[[moved_from]]` in {FILE} is `{written}`, which has the current database, so the old keys would be forgotten"
            ),
            "write the URL of the old database, or name another variable with it; remove the entry if no database was left",
        )),
        None => Ok(is_same),
    }
}

/// The address that a server's backend connects to.
fn address_of(cloud: &CloudSettings) -> Option<String> {
    let written = cloud.database()?;
    let variables = |name: &str| env::var(name).ok();
    let overriding = variables(&variable(&cloud.name)).filter(|address| !address.is_empty());
    Some(overriding.or_else(|| from_variable(written, &variables)).unwrap_or_else(|| written.to_owned()))
}

/// The settings with which the deployment on `clouds` reads an earlier table.
pub(crate) fn settings_of_old(
    mut old: HomeTable,
    definition: &Definition,
    clouds: &[CloudSettings],
) -> CloudSettings {
    // The variable with the password of a database is named after its cloud.
    let same = clouds.iter().find(|cloud| {
        cloud.quorum.is_some() && cloud.database().is_some_and(|url| Some(url) == old.endpoint.as_deref())
    });
    old.name = old.name.or_else(|| Some(same?.name.clone()));
    old.settings_in(clouds[usize::from(definition.home)].stage.as_deref())
}
