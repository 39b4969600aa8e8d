//! Notices edits by comparing the times of the sources. Unlike the notifications of a system, that also works on shared folders.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::SystemTime,
};

use walkdir::{DirEntry, WalkDir};

use crate::package::{compile, project::Project};

pub(super) struct Watch {
    root: PathBuf,
    /// When each file was changed. `None` for a file that is gone.
    times: BTreeMap<PathBuf, Option<SystemTime>>,
}

impl Watch {
    pub(super) fn new(project: &Project) -> Self {
        let mut watch = Watch { root: project.root.clone(), times: BTreeMap::new() };
        watch.add([project.workspace_root.join("Cargo.toml")]);
        watch.has_changed();
        watch
    }

    /// Also watches the files that cargo lists for a binary, such as those of other packages and of `include_str!`.
    pub(super) fn add_sources_of(&mut self, binary: &Path) {
        self.add(compile::sources(&fs::read_to_string(binary.with_extension("d")).unwrap_or_default()));
    }

    /// Whether a source has changed since the last call. Until the package compiles, only its own files are known.
    pub(super) fn has_changed(&mut self) -> bool {
        let is_source =
            |entry: &DirEntry| entry.path().extension().is_some_and(|end| end == "rs" || end == "toml");
        let is_hidden = |entry: &DirEntry| entry.file_name().as_encoded_bytes().starts_with(b".");
        let own =
            WalkDir::new(&self.root).max_depth(1).into_iter().chain(WalkDir::new(self.root.join("src")));
        for entry in own.flatten().filter(|entry| is_source(entry) && !is_hidden(entry)) {
            self.times.entry(entry.into_path()).or_default();
        }

        let mut has_changed = false;
        for (path, time) in &mut self.times {
            has_changed |= std::mem::replace(time, modified(path)) != *time;
        }
        has_changed
    }

    fn add(&mut self, paths: impl IntoIterator<Item = PathBuf>) {
        for path in paths {
            self.times.entry(path).or_insert_with_key(|path| modified(path));
        }
    }
}

fn modified(path: &Path) -> Option<SystemTime> {
    fs::metadata(path).and_then(|data| data.modified()).ok()
}
