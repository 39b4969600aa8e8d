//! Counts the executions of functions in separate processes. Each execution writes a line to a shared file.

use std::{
    collections::BTreeMap,
    env,
    fmt::Display,
    fs::{self, OpenOptions},
    io::Write as _,
    path::{Path, PathBuf},
};

use tempfile::TempDir;

/// The variable that names the file. Without it, nothing is written.
const FILE: &str = "EXECUTIONS";
/// A file in the same folder. Once it exists, functions stop failing on purpose.
const MENDED: &str = "mended";

/// Records that a function has begun.
///
/// # Panics
/// If the file cannot be written.
pub fn note(what: impl Display) {
    let Some(path) = env::var_os(FILE) else { return };
    let mut file = OpenOptions::new().append(true).create(true).open(path).expect("it can be written to");
    // A single write, so that lines of several processes do not mix.
    file.write_all(format!("{what}\n").as_bytes()).expect("it can be written to");
}

/// Whether functions should stop failing on purpose: see [`Executions::mend`].
pub fn is_mended() -> bool {
    env::var_os(FILE).is_some_and(|path| Path::new(&path).with_file_name(MENDED).exists())
}

/// The executions of a deployment.
pub struct Executions {
    folder: TempDir,
}

impl Default for Executions {
    fn default() -> Self {
        Executions { folder: tempfile::tempdir().expect("a temporary folder can be made") }
    }
}

impl Executions {
    /// The file with the records.
    pub fn path(&self) -> PathBuf {
        self.folder.path().join("executions")
    }

    /// The environment variable that makes a function record its executions.
    pub fn variable(&self) -> (String, String) {
        (FILE.to_owned(), self.path().display().to_string())
    }

    /// Makes functions stop failing on purpose.
    ///
    /// # Panics
    /// If the folder cannot be written.
    pub fn mend(&self) {
        fs::write(self.folder().join(MENDED), "").expect("it can be written to");
    }

    /// A temporary folder, which is deleted with this value.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// The folder for the functions' logs, if their deployment uses it.
    pub fn logs(&self) -> PathBuf {
        self.folder().join("log")
    }

    /// How often each call has begun.
    pub fn counts(&self) -> BTreeMap<String, u64> {
        let mut counts = BTreeMap::new();
        for line in fs::read_to_string(self.path()).unwrap_or_default().lines() {
            *counts.entry(line.to_owned()).or_default() += 1;
        }
        counts
    }
}
