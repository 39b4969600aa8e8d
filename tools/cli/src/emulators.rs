//! `--target emulators`: the deployment of a running `cargo jointlambda dev`.
//!
//! Backends take their credentials and endpoints from the environment, and a definition reads its lock file before the command line
//! is parsed. So the CLI starts itself again, with the environment that `dev` has written.

use std::{
    env,
    fs::{self, File},
    path::PathBuf,
    process::Command,
    time::UNIX_EPOCH,
};

use jointlambda_runtime::backend::Timestamp;
use jointlambda_settings::{
    Mistake,
    dev::{
        FOLDER, FOLDER_VARIABLE, LOGS_VARIABLE, RELEASING_LOCK, RUNNING_LOCK, SESSION_FILE,
        SETTINGS_VARIABLE, Session, check_stage,
    },
};

use crate::{
    exit::{Trouble, say},
    settings_file,
};

const START: &str = "start `cargo jointlambda dev` in another terminal";

/// The path of the settings, once this process has the environment of `dev`.
pub(crate) fn settings() -> Option<PathBuf> {
    env::var_os(SETTINGS_VARIABLE).map(PathBuf::from)
}

/// The path and the text of those settings. A `stage` must be the one that runs.
pub(crate) fn read_settings(stage: Option<&str>) -> Result<Option<(PathBuf, String)>, Trouble> {
    let Some((path, text)) = settings_file::find(settings().as_deref(), None)? else { return Ok(None) };

    jointlambda_settings::File::read(&text)
        .and_then(|file| check_stage(stage, file.stage()))
        .map_err(|Mistake { what, hint }| Trouble::new(what).hint(hint))?;
    Ok(Some((path, text)))
}

/// Replaces this process with one that has the environment of `dev`, unless this process has it.
pub(crate) fn enter() -> Result<(), Trouble> {
    if settings().is_some() {
        return Ok(());
    }

    let program = env::current_exe().map_err(|error| Trouble::of(&error))?;
    let of_target = || {
        let name = program.file_name()?;
        program.ancestors().map(|folder| folder.join(FOLDER).join(name)).find(|folder| folder.is_dir())
    };
    let is_locked = |path: PathBuf| File::open(path).is_ok_and(|file| file.try_lock_shared().is_err());
    let folder = env::var_os(FOLDER_VARIABLE).map(PathBuf::from).or_else(of_target);
    let folder = folder.filter(|folder| folder.join(RUNNING_LOCK).exists()).ok_or_else(|| {
        Trouble::new("this CLI finds no emulators").hint(format!(
            "{START}; for a CLI outside cargo's target folder, set {FOLDER_VARIABLE} to the package's folder in `target/{FOLDER}`"
        ))
    })?;
    if !is_locked(folder.join(RUNNING_LOCK)) {
        return Err(Trouble::new("the emulators do not run").hint(START));
    }

    // This binary may be newer than the deployed ones, because both were compiled after the same edit.
    if is_locked(folder.join(RELEASING_LOCK)) {
        say("waiting for the release of `cargo jointlambda dev`");
        _ = File::open(folder.join(RELEASING_LOCK)).and_then(|file| file.lock_shared());
    }

    let session = fs::read(folder.join(SESSION_FILE))
        .ok()
        .and_then(|text| serde_json::from_slice::<Session>(&text).ok());
    let session = session.ok_or_else(|| {
        Trouble::new("`cargo jointlambda dev` has deployed nothing yet")
            .hint("its terminal says what it waits for")
    })?;

    let mut command = Command::new(program);
    session.isolate(command.args(env::args_os().skip(1)));
    Err(replace_process(command))
}

#[cfg(unix)]
fn replace_process(mut command: Command) -> Trouble {
    Trouble::of(&std::os::unix::process::CommandExt::exec(&mut command))
}

#[cfg(not(unix))]
fn replace_process(_: Command) -> Trouble {
    Trouble::new("the emulators run on Linux and macOS")
}

/// The lines of a cloud's functions that contain a text, each with its time.
pub(crate) fn log_lines(cloud: &str, wanted: &str) -> Vec<(Timestamp, String)> {
    let files = env::var_os(LOGS_VARIABLE)
        .and_then(|folder| fs::read_dir(folder).ok())
        .into_iter()
        .flatten()
        .flatten();
    let files = files.filter(|file| file.file_name().to_string_lossy().split(' ').next() == Some(cloud));

    let time_of = |line: &str| {
        let fields: serde_json::Value = serde_json::from_str(line).ok()?;
        let time = humantime::parse_rfc3339(fields["timestamp"].as_str()?).ok()?;
        time.duration_since(UNIX_EPOCH).ok()?.as_millis().try_into().ok()
    };

    let mut lines = Vec::new();
    for file in files {
        let text = fs::read(file.path()).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        lines.extend(
            text.lines()
                .filter(|line| line.contains(wanted))
                .filter_map(|line| Some((time_of(line)?, line.to_owned()))),
        );
    }
    lines
}
