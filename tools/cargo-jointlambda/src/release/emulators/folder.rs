//! The folder of a package's `dev`, below cargo's target folder, and what it keeps from one start to the next.

use std::{
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

use jointlambda_settings::dev::{FOLDER, RELEASING_LOCK, RUNNING_LOCK, SESSION_FILE, Session};
use serde::{Deserialize, Serialize};

use super::{clouds::SavedAws, release::History};
use crate::{
    build::shown,
    compile,
    deploy::{folder::failed_to, say},
    project::Project,
    trouble::Trouble,
};

/// Exists only between a clean end and the next start.
const SAVED_FILE: &str = "saved.json";

/// The folder, for as long as no other `dev` may use it.
pub(super) struct Folder {
    path: PathBuf,
    _running: File,
}

/// What a `dev` leaves to the next one, beside the state that ministack saves.
#[derive(Serialize, Deserialize)]
pub(super) struct Saved {
    pub(super) history: History,
    pub(super) aws: SavedAws,
}

/// The path of the folder. The package's CLI finds it by its own name.
pub(super) fn path_for(project: &Project) -> Result<PathBuf, Trouble> {
    Ok(project.target_directory.join(FOLDER).join(&compile::cli_of(project)?.0))
}

impl Folder {
    pub(super) fn claim(project: &Project) -> Result<Self, Trouble> {
        let path = path_for(project)?;
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&path);
        let running = created.and_then(|()| File::create(path.join(RUNNING_LOCK)));
        let running = running.map_err(|error| failed_to("create", &path, &error))?;

        // A CLI that asks whether `dev` runs has this lock for a moment.
        let is_locked_at_last =
            |_| running.try_lock().inspect_err(|_| thread::sleep(Duration::from_millis(50))).is_ok();
        if !(0..3).any(is_locked_at_last) {
            return Err(Trouble::new(format!(
                "`cargo jointlambda dev` runs already for `{}`",
                project.package
            ))
            .hint("use that one, or end it with Ctrl-C"));
        }

        _ = fs::remove_file(path.join(SESSION_FILE));
        Ok(Folder { path, _running: running })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// A path among the files that belong to the emulators' current content.
    pub(super) fn state(&self, name: &str) -> PathBuf {
        self.path.join("state").join(name)
    }

    pub(super) fn logs(&self) -> PathBuf {
        self.state("logs")
    }

    /// Takes what the last `dev` has saved. If it has saved nothing, this one begins with nothing.
    pub(super) fn restore(&self) -> Result<Saved, Trouble> {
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

        if saved.is_some() {
            say(&format!(
                "Continuing with the runs of the last time. To begin without them, delete {}.",
                shown(&state)
            ));
        }
        saved.map_or_else(|| Ok(Saved { history: History::new()?, aws: SavedAws::default() }), Ok)
    }

    pub(super) fn save(&self, saved: &Saved) -> Result<(), Trouble> {
        write_json(&self.state(SAVED_FILE), saved)
    }

    /// Lets the package's CLI wait until the returned file is dropped.
    pub(super) fn hold_clients(&self) -> Result<File, Trouble> {
        let path = self.path.join(RELEASING_LOCK);
        let locked = File::create(&path).and_then(|file| file.lock().map(|()| file));
        locked.map_err(|error| failed_to("lock", &path, &error))
    }

    /// Tells the package's CLI how to reach the emulators.
    pub(super) fn publish(&self, session: &Session) -> Result<(), Trouble> {
        write_json(&self.path.join(SESSION_FILE), session)
    }
}

/// Writes a file that others never see half written.
pub(super) fn write_json(path: &Path, value: &impl Serialize) -> Result<(), Trouble> {
    let (draft, text) =
        (path.with_extension("new"), serde_json::to_vec(value).expect("strings and maps serialise"));
    fs::write(&draft, text)
        .and_then(|()| fs::rename(&draft, path))
        .map_err(|error| failed_to("write", path, &error))
}
