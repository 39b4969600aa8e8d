//! How the binaries of a release are started: by the emulators, and as clients.
//!
//! A debug binary is too large to be zipped and uploaded after each edit. So each release has a folder with its binaries, and the
//! zips hold only a script that starts one of those. The folder also has the release's own lock files, so the package's stay as they are.

use std::{
    collections::BTreeMap,
    fs, io,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use jointlambda_providers::deployed::{KEYS, LOCK_FOLDER, LOG_FORMAT};
use jointlambda_settings::dev::{LOGS_VARIABLE, SETTINGS_VARIABLE, Session};
use jointlambda_text::shell_word;

use super::{LOCKS, Releaser};
use crate::settings;

impl Releaser<'_> {
    /// Gives the folder of a release the binaries, a script that starts each one, and the lock files of the last release.
    pub(super) fn fill_folder(&self, folder: &Path, binaries: &BTreeMap<String, PathBuf>) -> io::Result<()> {
        _ = fs::remove_dir_all(folder);
        fs::create_dir_all(folder.join("bin"))?;
        fs::create_dir_all(folder.join(LOCKS))?;

        for (name, binary) in binaries {
            let own = folder.join("bin").join(name);
            fs::hard_link(binary, &own).or_else(|_| fs::copy(binary, &own).map(drop))?;
            fs::write(folder.join(name), self.script(folder, &own))?;
            fs::set_permissions(folder.join(name), fs::Permissions::from_mode(0o755))?;
        }

        for file in
            fs::read_dir(self.folder_of(self.history.last).join(LOCKS)).into_iter().flatten().flatten()
        {
            fs::copy(file.path(), folder.join(LOCKS).join(file.file_name()))?;
        }
        Ok(())
    }

    /// An emulator starts a function without arguments. Its output then goes into the file that `dev` follows.
    fn script(&self, folder: &Path, binary: &Path) -> String {
        let exports = self
            .own_environment(folder)
            .map(|(name, value)| format!("export {name}={}\n", shell_word(&value)));
        let [binary, logs] = [binary, &self.folder.logs()].map(|path| shell_word(&path.to_string_lossy()));

        format!(
            "#!/bin/sh\n{}[ $# -eq 0 ] || exec {binary} \"$@\"\n\
             {LOG_FORMAT}=json exec {binary} >>{logs}/\"$JOINTLAMBDA_CLOUD $JOINTLAMBDA_FUNCTION\" 2>&1\n",
            exports.concat()
        )
    }

    /// The variables of both functions and clients. The empty home hides the credentials in the user's files.
    fn own_environment(&self, folder: &Path) -> [(&'static str, String); 3] {
        let text = |path: PathBuf| path.to_string_lossy().into_owned();
        [
            ("HOME", text(self.folder.state("home"))),
            ("AWS_EC2_METADATA_DISABLED", "true".to_owned()),
            (LOCK_FOLDER, text(folder.join(LOCKS))),
        ]
    }

    pub(super) fn session(&self, folder: &Path) -> Session {
        let paths =
            [(SETTINGS_VARIABLE, self.files().join(settings::FILE)), (LOGS_VARIABLE, self.folder.logs())];
        let paths = paths.map(|(name, path)| (name, path.to_string_lossy().into_owned()));
        let own = self
            .own_environment(folder)
            .into_iter()
            .chain(paths)
            .chain([(KEYS, self.history.signing_secret.clone())]);

        let mut session = Session::default();
        session.environment = own
            .map(|(name, value)| (name.to_owned(), value))
            .chain(self.clouds.client_environment())
            .collect();
        session
    }
}
