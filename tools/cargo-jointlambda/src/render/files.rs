//! The output files: which ones to write, which ones exist already, and which ones must not be overwritten.
//!
//! A record in the output directory lists every file that the tool has written, with its hash. If a file is
//! not in the record, or its hash differs, somebody else has written or changed it. The tool may only append
//! to such a file.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use jointlambda_settings::deploy::BuildSection;
use serde::{Deserialize, Serialize};

use crate::{package::sha256, settings::FILE as SETTINGS, trouble::Trouble};

/// The record, in the output directory.
const RECORD: &str = ".jointlambda.json";

/// The files for the output directory: contents by path.
#[derive(Debug, Default)]
pub(crate) struct Files {
    wanted: BTreeMap<String, Vec<u8>>,
    /// The files that are executable.
    programs: BTreeSet<String>,
    unwanted: Vec<String>,
    /// The folders in which the tool removes the files of earlier builds that are not wanted.
    folders: Vec<String>,
    /// The name of the package's file of which the settings are a copy.
    pub(crate) settings_from: Option<String>,
    pub(crate) built_for: Option<BuiltFor>,
}

/// What the functions of a package were compiled for. The next build keeps that, unless it is told otherwise.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BuiltFor {
    pub(crate) package: String,
    pub(crate) platforms: BuildSection,
}

/// The change to one file.
#[derive(Debug, Serialize)]
pub(crate) struct Change {
    pub(crate) path: String,
    pub(crate) action: Action,
    pub(crate) bytes: usize,
    pub(crate) sha256: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Action {
    Create,
    Update,
    Keep,
    Remove,
}

impl Action {
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Action::Create => "create",
            Action::Update => "update",
            Action::Keep => "keep",
            Action::Remove => "remove",
        }
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Record {
    /// Paths below the output directory, with the SHA-256 of the written content.
    written: BTreeMap<String, String>,
    /// The name of the package's file of which the written settings are a copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    settings_from: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    built_for: Option<BuiltFor>,
}

/// What the last build into `out` has compiled for, if it has recorded that.
pub(crate) fn built_for(out: &Path) -> Option<BuiltFor> {
    Record::read(out).ok()?.built_for
}

/// The paths of the files that builds have written into `out`, with the record itself.
pub(crate) fn written(out: &Path) -> Result<Vec<String>, Trouble> {
    Ok(Record::read(out)?.written.into_keys().chain([RECORD.to_owned()]).collect())
}

/// The name of the package's file from which the last build has copied the settings in `out`. `None` if the settings
/// are no such copy, or if somebody has edited them since.
pub(crate) fn source_of_settings(out: &Path) -> Result<Option<String>, Trouble> {
    let record = Record::read(out)?;
    let is_unchanged = found(out, SETTINGS)?.is_some_and(|content| record.is_ours(SETTINGS, &content));
    Ok(record.settings_from.filter(|_| is_unchanged))
}

impl Files {
    /// Adds a file. Its path is relative, with `/`.
    pub(crate) fn add(&mut self, path: impl Into<String>, content: impl Into<Vec<u8>>) {
        self.wanted.insert(path.into(), content.into());
    }

    /// The content of a file that was added.
    pub(crate) fn get(&self, path: &str) -> Option<&[u8]> {
        self.wanted.get(path).map(Vec::as_slice)
    }

    /// Adds an executable program.
    pub(crate) fn add_program(&mut self, path: impl Into<String>, content: impl Into<Vec<u8>>) {
        let path = path.into();
        self.programs.insert(path.clone());
        self.add(path, content);
    }

    /// Marks a file for removal, unless it is added too.
    pub(crate) fn remove(&mut self, path: impl Into<String>) {
        self.unwanted.push(path.into());
    }

    /// Marks for removal what earlier builds have written below a folder, unless it is added again.
    pub(crate) fn remove_rest_of(&mut self, folder: String) {
        self.folders.push(folder + "/");
    }

    /// The changes that writing these files to `out` makes. An error if one of them must not be overwritten.
    pub(crate) fn changes(&self, out: &Path, overwrite: bool) -> Result<Vec<Change>, Trouble> {
        let record = Record::read(out)?;
        let mut changes = Vec::new();
        for (path, content) in &self.wanted {
            let digest = hex::encode(sha256(content));
            let action = match found(out, path)? {
                None => Action::Create,
                Some(found) if found == *content && self.has_its_mode(out, path) => Action::Keep,
                Some(found) if overwrite || record.is_ours(path, &found) || content.starts_with(&found) => {
                    Action::Update
                }
                Some(_) => return Err(foreign(out, path, record.written.contains_key(path))),
            };
            changes.push(Change { path: path.clone(), action, bytes: content.len(), sha256: digest });
        }
        let is_left = |path: &&String| {
            !self.wanted.contains_key(*path) && self.folders.iter().any(|folder| path.starts_with(folder))
        };
        let unwanted = self.unwanted.iter().filter(|path| !self.wanted.contains_key(*path));
        for path in unwanted.chain(record.written.keys().filter(is_left)) {
            match found(out, path)? {
                None => {}
                Some(found) if overwrite || record.is_ours(path, &found) => {
                    changes.push(Change {
                        path: path.clone(),
                        action: Action::Remove,
                        bytes: 0,
                        sha256: hex::encode(sha256(&found)),
                    });
                }
                Some(_) => return Err(foreign(out, path, record.written.contains_key(path))),
            }
        }
        Ok(changes)
    }

    fn has_its_mode(&self, out: &Path, path: &str) -> bool {
        let found = fs::metadata(out.join(path)).ok().and_then(|metadata| is_executable(&metadata));
        found.is_none_or(|is_executable| is_executable == self.programs.contains(path))
    }

    /// Makes `changes` in `out`. The record is written first, so the tool knows its own files even after a
    /// crash. Each file is replaced as a whole.
    pub(crate) fn write(&self, out: &Path, changes: &[Change]) -> Result<(), Trouble> {
        fs::create_dir_all(out).map_err(|error| unwritable(out, &error))?;
        let (settings_from, built_for) = (self.settings_from.clone(), self.built_for.clone());
        let mut record = Record { settings_from, built_for, ..Record::read(out)? };
        for change in changes.iter().filter(|change| change.action != Action::Remove) {
            record.written.insert(change.path.clone(), change.sha256.clone());
        }
        for change in changes.iter().filter(|change| change.action == Action::Update) {
            // Remove the old file first. After a crash, old content under the new record would look like a
            // change by hand. This is not needed if the new content only appends to the old.
            let path = out.join(&change.path);
            let is_added_to = |found: Vec<u8>| self.wanted[&change.path].starts_with(&found);
            if found(out, &change.path)?.is_some_and(is_added_to) {
                continue;
            }
            fs::remove_file(&path).map_err(|error| unwritable(&path, &error))?;
        }
        record.write(out)?;
        for change in changes {
            let path = out.join(&change.path);
            match change.action {
                Action::Keep => {}
                Action::Create | Action::Update => {
                    let mode = if self.programs.contains(&change.path) { 0o755 } else { 0o644 };
                    replace(&path, &self.wanted[&change.path], mode)?;
                }
                Action::Remove => {
                    fs::remove_file(&path).map_err(|error| unwritable(&path, &error))?;
                    record.written.remove(&change.path);
                    remove_empty(out, &path);
                }
            }
        }
        record.write(out)
    }
}

impl Record {
    fn read(out: &Path) -> Result<Self, Trouble> {
        let path = out.join(RECORD);
        match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| {
                Trouble::of(format!("read {}", path.display()), &error)
                    .hint("restore it, or write to another directory with `--out`")
            }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Record::default()),
            Err(error) => Err(unwritable(&path, &error)),
        }
    }

    fn write(&self, out: &Path) -> Result<(), Trouble> {
        let mut text = serde_json::to_vec_pretty(self).expect("strings serialise");
        text.push(b'\n');
        replace(&out.join(RECORD), &text, 0o644)
    }

    /// Whether a file is still as the tool wrote it.
    fn is_ours(&self, path: &str, content: &[u8]) -> bool {
        self.written.get(path).is_some_and(|written| *written == hex::encode(sha256(content)))
    }
}

/// The content of a file; `None` if it does not exist.
fn found(out: &Path, path: &str) -> Result<Option<Vec<u8>>, Trouble> {
    let path = out.join(path);
    match fs::read(&path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(unwritable(&path, &error)),
    }
}

fn foreign(out: &Path, path: &str, recorded: bool) -> Trouble {
    let path = out.join(path);
    if recorded {
        Trouble::new(format!("{} was changed after it was written", path.display())).hint(
            "move your changes to a file of your own beside it (Terraform reads every .tf file there), and \
             pass `--overwrite`",
        )
    } else {
        Trouble::new(format!("{} is there, and was not written by this tool", path.display()))
            .hint("write to another directory with `--out`, or pass `--overwrite`")
    }
}

fn unwritable(path: &Path, error: &io::Error) -> Trouble {
    Trouble::new(format!("cannot write {}: {error}", path.display()))
        .hint("write to another directory with `--out`")
}

/// Writes a file completely or not at all.
fn replace(path: &Path, content: &[u8], mode: u32) -> Result<(), Trouble> {
    let folder: PathBuf = path.parent().unwrap_or(Path::new(".")).into();
    let write = || -> io::Result<()> {
        let missing: Vec<_> = folder.ancestors().take_while(|folder| !folder.exists()).collect();
        fs::create_dir_all(&folder)?;
        // An image keeps the modes of its folders, and its process is not their owner.
        missing.into_iter().try_for_each(|folder| set_mode(folder, 0o755))?;
        let mut file = tempfile::Builder::new().prefix(".jointlambda-").tempfile_in(&folder)?;
        file.write_all(content)?;
        set_mode(file.path(), mode)?;
        file.persist(path)?;
        Ok(())
    };
    write().map_err(|error| unwritable(path, &error))
}

/// Sets the permissions: a temporary file is only for its owner, but the output is for everyone.
#[cfg(unix)]
fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    use std::os::unix::fs::PermissionsExt as _;
    fs::set_permissions(path, fs::Permissions::from_mode(mode))
}

#[cfg(not(unix))]
fn set_mode(_: &Path, _: u32) -> io::Result<()> {
    Ok(())
}

/// `None` on a system whose files have no such mode.
#[cfg(unix)]
pub(crate) fn is_executable(metadata: &fs::Metadata) -> Option<bool> {
    Some(std::os::unix::fs::MetadataExt::mode(metadata) & 0o100 != 0)
}

#[cfg(not(unix))]
pub(crate) fn is_executable(_: &fs::Metadata) -> Option<bool> {
    None
}

/// Removes the folders above `path` and below `out` that are now empty.
fn remove_empty(out: &Path, path: &Path) {
    for folder in path.ancestors().skip(1).take_while(|folder| *folder != out) {
        if fs::remove_dir(folder).is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(pairs: &[(&str, &str)]) -> Files {
        let mut files = Files::default();
        pairs.iter().for_each(|(path, content)| files.add(*path, *content));
        files
    }

    fn actions(changes: &[Change]) -> Vec<(&str, Action)> {
        changes.iter().map(|change| (change.path.as_str(), change.action)).collect()
    }

    fn write(out: &Path, files: &Files) -> Vec<(String, Action)> {
        let changes = files.changes(out, false).unwrap();
        files.write(out, &changes).unwrap();
        changes.into_iter().map(|change| (change.path, change.action)).collect()
    }

    #[test]
    fn files_are_created_updated_kept_and_removed() {
        let dir = tempfile::tempdir().unwrap();
        let out = dir.path().join("a/b");
        write(&out, &files(&[("x/1", "one"), ("2", "two")]));
        let mut next = files(&[("x/y/3", "three"), ("2", "zwei")]);
        next.remove("x/1");
        next.remove("never there");
        let changes = next.changes(&out, false).unwrap();
        let expected = [("2", Action::Update), ("x/y/3", Action::Create), ("x/1", Action::Remove)];
        assert_eq!(actions(&changes), expected);
        assert_eq!(fs::read_to_string(out.join("2")).unwrap(), "two", "planning changes nothing");
        next.write(&out, &changes).unwrap();
        assert_eq!(fs::read_to_string(out.join("2")).unwrap(), "zwei");
        assert!(!out.join("x/1").exists());
        let again = next.changes(&out, false).unwrap();
        assert_eq!(actions(&again), [("2", Action::Keep), ("x/y/3", Action::Keep)]);
        let mut nothing = Files::default();
        nothing.remove("x/y/3");
        write(&out, &nothing);
        assert!(!out.join("x").exists(), "a folder goes with its last file");
    }

    #[test]
    fn what_others_wrote_or_changed_is_not_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let out = dir.path();
        fs::write(out.join("theirs"), "theirs").unwrap();
        let lines = files(&[("theirs", "ours")]).changes(out, false).unwrap_err().lines();
        assert!(lines.contains("was not written by this tool"), "{lines}");
        write(out, &files(&[("ours", "1")]));
        fs::write(out.join("ours"), "changed").unwrap();
        let lines = files(&[("ours", "2")]).changes(out, false).unwrap_err().lines();
        assert!(lines.contains("was changed after it was written"), "{lines}");
        let mut removal = Files::default();
        removal.remove("ours");
        assert!(removal.changes(out, false).is_err());
        let changes = files(&[("ours", "2")]).changes(out, true).unwrap();
        assert_eq!(actions(&changes), [("ours", Action::Update)]);
    }

    #[test]
    fn what_others_wrote_is_added_to() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("theirs"), "theirs\n").unwrap();
        let all = files(&[("theirs", "theirs\nours\n")]);
        assert_eq!(write(dir.path(), &all), [("theirs".to_owned(), Action::Update)]);
        fs::write(dir.path().join("theirs"), "thei").unwrap();
        assert_eq!(write(dir.path(), &all), [("theirs".to_owned(), Action::Update)]);
        fs::write(dir.path().join("theirs"), "their own\n").unwrap();
        assert!(all.changes(dir.path(), false).is_err());
    }

    #[test]
    fn a_file_with_the_same_content_is_no_obstacle() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("same"), "same").unwrap();
        assert_eq!(write(dir.path(), &files(&[("same", "same")])), [("same".to_owned(), Action::Keep)]);
    }

    #[test]
    fn a_directory_that_is_none_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("file"), "").unwrap();
        let out = dir.path().join("file/out");
        let files = files(&[("x", "y")]);
        let lines = files.changes(&out, false).unwrap_err().lines();
        assert!(lines.contains("cannot write"), "{lines}");
        assert!(lines.contains("`--out`"), "{lines}");
    }
}
