//! Reads the options of a deployment, for its clients and for its functions.

use std::{env, time::Duration};

use jointlambda_providers::{
    deployed::{BEHIND, DEADLINE, DELTAS, FUSION, KEYS, PUBLIC_URL, RETENTION, TRACED_ERRORS, TRACES},
    span,
};
use jointlambda_runtime::{
    Fusion, Ticket,
    keys::{Keys, NoSecret},
    runtime::Options,
};
use jointlambda_settings::{ErrorTexts, File, Mistake, Telemetry, Upgrade};

use crate::SettingsError;

/// Reads the options from `text`, the content of a `jointlambda.toml`: how long runs may take, how long they
/// are kept, and whether processes go on with the next call.
///
/// # Errors
/// The text is no valid `jointlambda.toml`.
pub fn options(text: &str) -> Result<Options, SettingsError> {
    let File { deadline, retention, fusion, deltas, telemetry, upgrade, .. } = File::read(text)?;
    let fusion = if fusion == Some(false) { Fusion::Off } else { Fusion::On };
    let mut options = Options::default().fusion(fusion);
    if telemetry.sweeper.is_some() {
        options = options.exported();
    }
    if deltas {
        options = options.stores_deltas();
    }
    if upgrade == Upgrade::Manual {
        options = options.upgrades_manually();
    }
    if let Some(deadline) = deadline {
        options = options.deadline(deadline.duration());
    }
    if let Some(retention) = retention {
        options = options.retention(retention.duration());
    }
    Ok(options)
}

/// Where traces go, as `text` says, the content of a `jointlambda.toml`.
///
/// # Errors
/// The text is no valid `jointlambda.toml`.
pub fn telemetry(text: &str) -> Result<Telemetry, SettingsError> {
    Ok(File::read(text)?.telemetry)
}

/// The same as a deployed function is told.
pub fn telemetry_of_environment() -> Telemetry {
    let sweeper = env::var(TRACES).ok().filter(|url| !url.is_empty());
    let is_kind = env::var(TRACED_ERRORS).as_deref() == Ok("kind");
    let errors = if is_kind { ErrorTexts::Kind } else { ErrorTexts::Text };
    Telemetry { sweeper, errors, ..Telemetry::default() }
}

/// Reads the secrets that sign envelopes from `JOINTLAMBDA_KEYS`.
///
/// # Errors
/// The variable holds no valid secrets.
pub fn keys_of_environment() -> Result<Keys, SettingsError> {
    let text = env::var(KEYS).unwrap_or_default();
    text.parse()
        .map_err(|why: NoSecret| Mistake::new(format!("{KEYS} cannot be read"), why.to_string()).into())
}

/// Tells [`Ticket::url`] the URL in `JOINTLAMBDA_PUBLIC_URL`. Each process that runs deployed functions calls this.
pub fn accept_signals_as_told() {
    Ticket::accept_at(env::var(PUBLIC_URL).ok().filter(|url| !url.is_empty()));
}

/// Like [`options()`], for a deployed function: reads the environment.
///
/// # Errors
/// `JOINTLAMBDA_KEYS` holds no valid secrets, or a duration cannot be read.
pub fn options_of_environment() -> Result<Options, SettingsError> {
    let time = |name| {
        let ms =
            env::var(name).ok().filter(|text| !text.is_empty()).map(|text| span::parse(&text)).transpose();
        let ms = ms.map_err(|why| Mistake::new(format!("{name} is not a duration"), why.to_string()))?;
        Ok::<_, Mistake>(ms.map(Duration::from_millis))
    };
    let fusion = if env::var(FUSION).as_deref() == Ok("off") { Fusion::Off } else { Fusion::On };
    let options = Options::default().keys(keys_of_environment()?).fusion(fusion);
    let options = options.behind(names_in(&env::var(BEHIND).unwrap_or_default()));
    let is_exported = telemetry_of_environment().sweeper.is_some();
    let options = if is_exported { options.exported() } else { options };
    let options = if env::var(DELTAS).as_deref() == Ok("on") { options.stores_deltas() } else { options };
    let options = time(DEADLINE)?.into_iter().fold(options, Options::deadline);
    Ok(time(RETENTION)?.into_iter().fold(options, Options::retention))
}

/// The names in a list with commas.
fn names_in(list: &str) -> Vec<String> {
    list.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_variable_names_no_cloud_that_is_behind() {
        assert!(names_in("").is_empty());
        assert_eq!(names_in("ALI, EU"), ["ALI", "EU"]);
    }

    #[test]
    fn the_settings_say_how_long_runs_may_take_and_are_kept() {
        let told = options("deadline = \"2h\"\nretention = \"20d\"\n").unwrap();
        let (hour, day) = (Duration::from_secs(3_600), Duration::from_secs(86_400));
        assert_eq!((told.deadline, told.retention), (2 * hour, 20 * day));
        assert_eq!(options("").unwrap().deadline, Options::default().deadline);
        assert!(options("deadline = \"soon\"").is_err());
        let fusion = |text| options(text).unwrap().fusion;
        assert_eq!((fusion(""), fusion("fusion = false")), (Fusion::On, Fusion::Off));
        let exported = "[telemetry]\nsweeper = \"http://127.0.0.1:4318\"\n";
        assert_ne!(format!("{:?}", options(exported).unwrap()), format!("{:?}", options("").unwrap()));
        for wrong in ["collector", "ftp://collector", "https://key@collector"] {
            assert!(options(&format!("[telemetry]\nsweeper = \"{wrong}\"\n")).is_err(), "{wrong}");
        }
    }
}
