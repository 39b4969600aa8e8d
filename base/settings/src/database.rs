//! The address of the database that holds the rows, objects and events of a cloud. It has no password.

use jointlambda_providers::{Provider, Storage};

use crate::Mistake;

/// The schemes of such addresses.
const SCHEMES: [&str; 2] = ["postgres://", "postgresql://"];
/// The right form, for messages.
const FORM: &str = "write `postgres://USER@HOST/DATABASE`";

/// The provider whose clouds are databases. In a deployment, any cloud of a workflow can be one.
pub(crate) fn provider() -> Option<Provider> {
    Provider::ALL.iter().copied().find(|provider| provider.row().storage == Storage::Database)
}

/// The name of the variable with the full address of a cloud's database, password included.
pub fn variable(cloud: &str) -> String {
    let word = cloud.chars().map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' });
    format!("JOINTLAMBDA_DATABASE_{}", word.collect::<String>())
}

/// The name of the database in an address. `place` says where the address is written.
///
/// # Errors
/// The text is no address of PostgreSQL, or has a password. The message does not repeat it.
pub(crate) fn name_at<'a>(
    address: &'a str,
    cloud: &str,
    place: impl Fn() -> String,
) -> Result<&'a str, Mistake> {
    let rest = SCHEMES.iter().find_map(|scheme| address.strip_prefix(scheme));
    // Do not quote the text: it may contain a password.
    let rest = rest.ok_or_else(|| Mistake::new(format!("{} is no address of PostgreSQL", place()), FORM))?;
    let (path, parameters) = rest.split_once('?').unwrap_or((rest, ""));
    // A password may contain a `?` too.
    let user = path.rsplit_once('@').or_else(|| rest.rsplit_once('@')).map_or("", |(user, _)| user);
    let has_password = |text: &str| text.split('&').any(|one| one.to_lowercase().starts_with("password"));
    if user.contains(':') || has_password(parameters) {
        let hint = format!(
            "remove it; it comes from PGPASSWORD, PGPASSFILE, or the whole address in {}",
            variable(cloud)
        );
        return Err(Mistake::new(format!("{} has a password", place()), hint));
    }
    let (servers, name) = path.rsplit_once('/').unwrap_or((path, ""));
    let is_whole = !name.is_empty() && !servers.trim_end_matches('@').is_empty();
    if !is_whole || !address.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(Mistake::new(format!("{} is `{}`", place(), address.escape_debug()), FORM));
    }
    Ok(name)
}
