//! The folder of a package's `dev`, below cargo's target folder, and what it keeps from one start to the next.

use std::{
    collections::BTreeMap,
    fs::{self, DirBuilder, File},
    io::{self, Write as _},
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

use jointlambda_settings::dev::{
    FOLDER, RELEASING_LOCK, RUNNING_LOCK, SESSION_FILE, Session, stage_in_words,
};
use serde::{Deserialize, Serialize};

use super::clouds::SavedAws;
use crate::{
    digits::random_secret,
    package::{args::SettingsArgs, compile, project::Project},
    terminal::{failed_to, say, shown},
    trouble::Trouble,
};

/// Exists only between a clean end and the next start.
const SAVED_FILE: &str = "saved.json";

/// The folder, for as long as no other `dev` may use it.
pub(crate) struct Folder {
    path: PathBuf,
    /// The folder with the emulators' content. Each stage has its own, because its clouds may be elsewhere.
    state: PathBuf,
    _running: File,
}

/// What a `dev` leaves to the next one, beside the state that ministack saves.
#[derive(Serialize, Deserialize)]
pub(crate) struct Saved {
    pub(crate) history: History,
    pub(crate) aws: SavedAws,
}

/// Which binaries the earlier releases have left.
#[derive(Serialize, Deserialize)]
pub(crate) struct History {
    pub(crate) signing_secret: String,
    /// The number of the last release that has changed the emulators.
    pub(crate) last: u32,
    /// For each deployed version, the number of the release whose binaries it runs.
    pub(crate) versions: BTreeMap<String, u32>,
}

/// The path of the folder. The package's CLI finds it by its own name.
pub(crate) fn path_for(project: &Project) -> Result<PathBuf, Trouble> {
    Ok(project.target_directory.join(FOLDER).join(&compile::cli_of(project)?.0))
}

/// The stage of the `dev` that has this folder.
pub(crate) fn running_stage(folder: &Path) -> Option<String> {
    fs::read_to_string(folder.join(RUNNING_LOCK)).ok().filter(|stage| !stage.is_empty())
}

impl Folder {
    pub(crate) fn claim(project: &Project, settings: &SettingsArgs) -> Result<Self, Trouble> {
        let path = path_for(project)?;
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&path);
        let lock_path = path.join(RUNNING_LOCK);
        let running = created.and_then(|()| File::options().create(true).append(true).open(&lock_path));
        let mut running = running.map_err(|error| failed_to("create", &path, &error))?;

        // A CLI that asks whether `dev` runs has this lock for a moment.
        let is_locked_at_last =
            |_| running.try_lock().inspect_err(|_| thread::sleep(Duration::from_millis(50))).is_ok();
        if !(0..3).any(is_locked_at_last) {
            let other = running_stage(&path);
            let what = stage_in_words(other.as_deref());
            let hint = match other == settings.stage {
                true => "use that one, or end it with Ctrl-C",
                false => "end that one with Ctrl-C, because a package runs one stage at a time",
            };
            return Err(Trouble::new(format!("`cargo jointlambda dev` already runs {what}")).hint(hint));
        }

        let stage = settings.stage.as_deref().unwrap_or_default();
        let written = running.set_len(0).and_then(|()| running.write_all(stage.as_bytes()));
        written.map_err(|error| failed_to("write", &lock_path, &error))?;

        _ = fs::remove_file(path.join(SESSION_FILE));
        Ok(Folder { state: path.join(format!("state{}", settings.suffix())), path, _running: running })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// A path among the files that belong to the emulators' current content.
    pub(crate) fn state(&self, name: &str) -> PathBuf {
        self.state.join(name)
    }

    pub(crate) fn logs(&self) -> PathBuf {
        self.state("logs")
    }

    /// Takes what the last `dev` has saved. If it has saved nothing, this one begins with nothing.
    pub(crate) fn restore(&self) -> Result<Saved, Trouble> {
        let (state, file) = (self.state(""), self.state(SAVED_FILE));
        let saved = fs::read(&file).ok().and_then(|text| serde_json::from_slice::<Saved>(&text).ok());

        let prepare = || -> io::Result<()> {
            match saved {
                Some(_) => fs::remove_file(&file)?,
                None if state.exists() => fs::remove_dir_all(&state)?,
                None => {}
            }
            fs::create_dir_all(self.state("home"))?;
            fs::create_dir_all(self.logs())
        };
        prepare().map_err(|error| failed_to("prepare", &state, &error))?;

        let Some(saved) = saved else {
            let history = History { signing_secret: random_secret()?, last: 0, versions: BTreeMap::new() };
            return Ok(Saved { history, aws: SavedAws::default() });
        };
        say(&format!(
            "Continuing with the runs of the last time. To begin without them, delete {}.",
            shown(&state)
        ));
        Ok(saved)
    }

    pub(crate) fn save(&self, saved: &Saved) -> Result<(), Trouble> {
        write_json(&self.state(SAVED_FILE), saved)
    }

    /// Lets the package's CLI wait until the returned file is dropped.
    pub(crate) fn hold_clients(&self) -> Result<File, Trouble> {
        let path = self.path.join(RELEASING_LOCK);
        let locked = File::create(&path).and_then(|file| file.lock().map(|()| file));
        locked.map_err(|error| failed_to("lock", &path, &error))
    }

    /// Tells the package's CLI how to reach the emulators.
    pub(crate) fn publish(&self, session: &Session) -> Result<(), Trouble> {
        write_json(&self.path.join(SESSION_FILE), session)
    }
}

/// Writes a file that others never see half written.
pub(crate) fn write_json(path: &Path, value: &impl Serialize) -> Result<(), Trouble> {
    let (draft, text) =
        (path.with_extension("new"), serde_json::to_vec(value).expect("strings and maps serialise"));
    fs::write(&draft, text)
        .and_then(|()| fs::rename(&draft, path))
        .map_err(|error| failed_to("write", path, &error))
}
