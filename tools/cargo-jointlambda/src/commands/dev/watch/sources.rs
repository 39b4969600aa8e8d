//! Which files a build depends on.
//!
//! After a build that has succeeded, cargo lists them. After a failure it lists nothing, so any file of the workspace or of a path
//! dependency may be the one that needs the fix.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs, io,
    ops::RangeInclusive,
    os::{fd::AsFd, unix::fs::MetadataExt as _},
    path::{Path, PathBuf},
    time::SystemTime,
};

use cargo_metadata::{Message, PackageId};
use toml::Value;
use walkdir::WalkDir;

use crate::package::{compile, included::is_hidden, project::Project};

const MANIFEST: &str = "Cargo.toml";
/// The files of a package that cargo finds without their being named anywhere.
const DISCOVERED: [&str; 2] = ["build.rs", "src/lib.rs"];

/// When each existing file was changed.
pub(super) type Times = BTreeMap<PathBuf, SystemTime>;

pub(super) struct Sources {
    /// The folder in which cargo starts.
    here: PathBuf,
    /// The folders of the package and of its workspace.
    roots: [PathBuf; 2],
    /// The target folder, as cargo names it and without links. Empty if that folder contains the package.
    target_paths: Vec<PathBuf>,
    /// The files that every build or release reads.
    fixed: Vec<PathBuf>,
    /// The files and folders that are shipped beside the binaries.
    pub(super) included: Vec<PathBuf>,
    /// The files and folders that are known by name. They need not exist.
    named: BTreeSet<PathBuf>,
    /// The folders of the packages in which any file may matter.
    whole_packages: BTreeSet<PathBuf>,
    /// The device and the inode of this process's stdout and stderr, which may be files in a package.
    own_output: Vec<(u64, u64)>,
}

/// What cargo's messages say about the packages that are on this machine, and not from a registry or from git.
#[derive(Default)]
pub(super) struct Report {
    folders: BTreeMap<PackageId, PathBuf>,
    /// Those whose build script names nothing that it depends on. Cargo runs such a script again after any edit in its package.
    with_silent_script: BTreeSet<PackageId>,
    /// When each build script has run the last time.
    script_runs: Vec<RangeInclusive<SystemTime>>,
}

impl Sources {
    pub(super) fn new(project: &Project, here: PathBuf, fixed: impl IntoIterator<Item = PathBuf>) -> Self {
        let mut target_paths = vec![project.target_directory.clone(), canonical(&project.target_directory)];
        target_paths.retain(|target| !project.root.starts_with(target));

        let mut sources = Sources {
            here,
            roots: [project.root.clone(), project.workspace_root.clone()],
            target_paths,
            fixed: fixed.into_iter().collect(),
            included: Vec::new(),
            named: BTreeSet::new(),
            whole_packages: BTreeSet::new(),
            own_output: [inode_of(io::stdout()), inode_of(io::stderr())].into_iter().flatten().collect(),
        };
        sources.widen();
        sources
    }

    /// Keeps only what a successful build of these binaries has depended on.
    pub(super) fn narrow<'b>(&mut self, report: &Report, binaries: impl Iterator<Item = &'b PathBuf>) {
        self.named = configurations(&self.here);
        for binary in binaries {
            let list = fs::read_to_string(binary.with_extension("d")).unwrap_or_default();
            self.named.extend(compile::sources(&list));
        }

        for folder in report.folders.values() {
            self.named.extend(manifests(folder).chain(DISCOVERED.map(|file| folder.join(file))));
        }
        self.whole_packages = report
            .with_silent_script
            .iter()
            .filter_map(|id| Some(canonical(report.folders.get(id)?)))
            .collect();
    }

    /// Adds all that a failed build may have depended on. `cargo metadata` cannot say that, because it fails for a broken manifest.
    pub(super) fn widen(&mut self) {
        let mut pending = self.roots.to_vec();
        for file in configurations(&self.here) {
            // The paths in `.cargo/config.toml` are relative to the parent of `.cargo`.
            pending.extend(file.ancestors().nth(2).map(|base| paths_in(&file, base)).unwrap_or_default());
            self.named.insert(file);
        }

        let mut seen_manifests = BTreeSet::new();
        while let Some(folder) = pending.pop() {
            let folder = canonical(&folder);

            for manifest in manifests(&folder).filter(|manifest| seen_manifests.insert(manifest.clone())) {
                pending.extend(paths_in(&manifest, manifest.parent().expect("a file has a folder")));
            }
            self.whole_packages.insert(folder);
        }
        self.named.extend(seen_manifests);
    }

    pub(super) fn times(&self) -> Times {
        let mut times = Times::new();
        for path in self.fixed.iter().chain(&self.named) {
            self.walk(path, |_| false, &mut times);
        }

        for path in &self.included {
            self.walk(path, is_hidden, &mut times);
        }

        for package in &self.whole_packages {
            let is_foreign = |path: &Path| {
                let is_log = path.extension().is_some_and(|extension| extension == "log");
                let is_in_other_package =
                    path.parent().is_some_and(|folder| folder != package && folder.join(MANIFEST).exists());

                // A broken manifest of any member fails the builds of a workspace.
                is_hidden(path) || is_log || is_in_other_package && !path.ends_with(MANIFEST)
            };
            self.walk(package, is_foreign, &mut times);
        }
        times
    }

    /// Adds the time of a file, or those of the files below a folder.
    fn walk(&self, root: &Path, is_skipped: impl Fn(&Path) -> bool, times: &mut Times) {
        // A folder such as `..` may contain the target folder, which must be recognised by its path.
        let root = if root.is_dir() { canonical(root) } else { root.to_owned() };
        let is_wanted = |path: &Path| !self.is_built(path) && (path == root || !is_skipped(path));
        let entries = WalkDir::new(&root).follow_links(true).into_iter();

        for entry in entries.filter_entry(|entry| is_wanted(entry.path())).flatten() {
            if let Ok(data) = fs::metadata(entry.path())
                && data.is_file()
                && !self.own_output.contains(&(data.dev(), data.ino()))
                && let Ok(time) = data.modified()
            {
                times.insert(entry.into_path(), time);
            }
        }
    }

    /// Whether a path belongs to a target folder: to this build's, or to another one, which cargo has marked.
    ///
    /// Cargo tags the folder as a cache only if it has created the folder itself.
    fn is_built(&self, path: &Path) -> bool {
        self.target_paths.iter().any(|target| path.starts_with(target))
            || ["CACHEDIR.TAG", ".rustc_info.json"].iter().any(|mark| path.join(mark).exists())
    }
}

impl Report {
    pub(super) fn has_script_run_at(&self, time: SystemTime) -> bool {
        self.script_runs.iter().any(|run| run.contains(&time))
    }

    pub(super) fn add(&mut self, message: &Message) {
        let is_local = |id: &PackageId| id.repr.starts_with("path+");

        match message {
            Message::CompilerArtifact(artifact) if is_local(&artifact.package_id) => {
                let folder = artifact.manifest_path.parent().expect("a file has a folder");
                self.folders.insert(artifact.package_id.clone(), folder.into());
            }
            Message::BuildScriptExecuted(script) if is_local(&script.package_id) => {
                // No message has the script's instructions, but cargo keeps them beside the script's folder.
                let run = script.out_dir.as_std_path().with_file_name("run");
                let [began, ended] = ["invoked.timestamp", "stderr"].map(|file| modified(&run.join(file)));
                self.script_runs.extend(began.zip(ended).map(|(began, ended)| began..=ended));

                let printed = fs::read_to_string(run.join("stdout"));
                if printed.is_ok_and(|printed| !printed.contains(":rerun-if-")) {
                    self.with_silent_script.insert(script.package_id.clone());
                }
            }
            _ => {}
        }
    }
}

pub(super) fn modified(path: &Path) -> Option<SystemTime> {
    fs::metadata(path).and_then(|data| data.modified()).ok()
}

/// The manifest of the package in a folder, and all places where the manifest of its workspace may be.
fn manifests(folder: &Path) -> impl Iterator<Item = PathBuf> {
    let own = read_toml(&folder.join(MANIFEST));
    let workspace = own.and_then(|own| Some(folder.join(own.get("package")?.get("workspace")?.as_str()?)));
    let workspace = workspace.and_then(|workspace| workspace.canonicalize().ok());
    folder.ancestors().map(Path::to_owned).chain(workspace).map(|folder| folder.join(MANIFEST))
}

/// All places where cargo looks for its configuration when it starts `here`, and the files that those include.
fn configurations(here: &Path) -> BTreeSet<PathBuf> {
    let home = env::var_os("CARGO_HOME").map(PathBuf::from).or_else(|| Some(env::home_dir()?.join(".cargo")));
    let folders = here.ancestors().map(|folder| folder.join(".cargo")).chain(home);

    let mut pending = Vec::from_iter(folders.flat_map(|at| [at.join("config.toml"), at.join("config")]));
    let mut files = BTreeSet::new();

    while let Some(file) = pending.pop() {
        if files.insert(canonical(&file))
            && let Some(Value::Array(included)) = read_toml(&file).as_ref().and_then(|all| all.get("include"))
        {
            let names = included.iter().filter_map(|one| one.get("path").unwrap_or(one).as_str());
            pending.extend(names.map(|name| file.with_file_name("").join(name)));
        }
    }
    files
}

/// The value of each key `path` in the tables of a file. Those are the path dependencies and patches, and the file of a library.
fn paths_in(file: &Path, base: &Path) -> Vec<PathBuf> {
    let mut pending = Vec::from_iter(read_toml(file));
    let mut paths = Vec::new();

    while let Some(value) = pending.pop() {
        let Value::Table(table) = value else { continue };
        paths.extend(table.get("path").and_then(Value::as_str).map(|path| base.join(path)));

        // Cargo does not read `metadata`, whose paths may lead anywhere.
        pending.extend(table.into_iter().filter(|(key, _)| key != "metadata").map(|(_, value)| value));
    }
    paths
}

/// A path without links and `..`, if it exists.
fn canonical(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

fn read_toml(file: &Path) -> Option<Value> {
    fs::read_to_string(file).ok()?.parse().ok().map(Value::Table)
}

fn inode_of(stream: impl AsFd) -> io::Result<(u64, u64)> {
    let data = fs::File::from(stream.as_fd().try_clone_to_owned()?).metadata()?;
    Ok((data.dev(), data.ino()))
}
