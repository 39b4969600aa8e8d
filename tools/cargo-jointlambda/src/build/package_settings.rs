//! Keeps the settings of a deployment in its package, so that every checkout builds the same deployment.
//!
//! `build` reads the package's settings, adds the names of the stores to them, and copies them into the output
//! folder. That copy takes precedence once it says something that the package does not, because users of earlier
//! releases were told to edit the copy.

use std::{
    fs::OpenOptions,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use jointlambda_settings::{
    File, Section,
    deploy::{BuildSection, file_name},
};

use super::shown;
use crate::{
    args::BuildArgs,
    described::Described,
    notes, output,
    project::Project,
    settings::{self, FILE},
    trouble::Trouble,
};

/// The two places that may have the settings of a deployment.
pub(crate) struct SettingsFiles {
    /// The name of the package's file: `jointlambda.toml`, or `jointlambda.STAGE.toml`.
    name: String,
    package_path: PathBuf,
    in_package: Option<String>,
    out: PathBuf,
    in_output: Option<String>,
    /// Whether the output folder has the package's settings, as the last build has copied them.
    is_copy: bool,
    /// Whether these settings may be written into the package.
    belong_to_package: bool,
}

/// What a build does with the package's settings.
pub(super) struct Saved {
    /// The name of the package's file, if that file now equals the settings in the output folder.
    pub(super) copied_from: Option<String>,
    pub(super) note: Option<String>,
}

impl SettingsFiles {
    pub(crate) fn read(out: &Path, project: &Project, stage: Option<&str>) -> Result<Self, Trouble> {
        let in_output = settings::read(&out.join(FILE))?;
        let copied_from = output::source_of_settings(out)?;

        // A folder keeps its stage without the flag. The stage then has a file of its own, unless the main file has that stage.
        let of_main_file = stage_in(settings::read(&project.root.join(FILE))?.as_deref());
        let of_folder = stage_in(in_output.as_deref()).filter(|stage| Some(stage) != of_main_file.as_ref());
        let name = file_name(stage.or(of_folder.as_deref()));

        // A folder outside the workspace that comes with settings is somebody's own record, such as a repository for
        // infrastructure. And one file cannot name the stores of several programs.
        let is_near = out.starts_with(&project.workspace_root) || out.starts_with(&project.target_directory);
        let is_ours = is_near || in_output.is_none() || copied_from.is_some();

        let package_path = project.root.join(&name);
        Ok(SettingsFiles {
            in_package: settings::read(&package_path)?,
            package_path,
            out: out.to_owned(),
            in_output,
            is_copy: copied_from.as_ref() == Some(&name),
            name,
            belong_to_package: is_ours && !project.has_other_workflows,
        })
    }

    /// The settings that count. `None` before the first build of a package that has none.
    pub(crate) fn text(&self, described: &Described) -> Option<&str> {
        let (Some(in_package), Some(in_output)) = (&self.in_package, &self.in_output) else {
            return self.in_output.as_deref().or(self.in_package.as_deref());
        };

        // If somebody has committed the output folder but not the names, new names would replace the stores.
        let has_lost = |cloud: &str| {
            has_cloud(in_output, cloud) == Some(true) && has_cloud(in_package, cloud) == Some(false)
        };
        let has_lost_names = described.all_declared().iter().any(|cloud| has_lost(cloud.name));

        Some(if self.is_copy && !has_lost_names { in_package } else { in_output })
    }

    /// The section `[build]` of the settings that count. A mistake in them gets its error later.
    pub(super) fn platforms(&self) -> BuildSection {
        let edited = self.in_output.as_ref().filter(|_| !self.is_copy);
        let file = edited.or(self.in_package.as_ref()).and_then(|text| File::read(text).ok());
        file.unwrap_or_default().build
    }

    /// Appends to the package's file what the `complete` settings have beyond it. The file is never changed otherwise.
    pub(super) fn save(&self, complete: &str, args: &BuildArgs) -> Saved {
        // A script may build other folders with other buckets, which the package's file would then contradict.
        let may_append = self.belong_to_package && args.bucket.is_empty();

        let addition = complete.strip_prefix(self.in_package.as_deref().unwrap_or_default());
        let Some(addition) = addition.filter(|addition| may_append || addition.is_empty()) else {
            return Saved { copied_from: None, note: self.note_of_difference(complete) };
        };

        let copied_from = Some(self.name.clone());
        if addition.is_empty() {
            return Saved { copied_from, note: None };
        }

        let file = shown(&self.package_path);
        let appended = if args.dry_run { Ok(()) } else { append(&self.package_path, addition) };
        match appended {
            Ok(()) => {
                let note = format!(
                    "the names of the stores go into {file}: commit that file, so that every checkout builds the same deployment"
                );
                Saved { copied_from, note: Some(note) }
            }
            Err(error) => {
                let note = format!("cannot write {file}: {error}; {}", self.advice());
                Saved { copied_from: None, note: Some(note) }
            }
        }
    }

    fn note_of_difference(&self, complete: &str) -> Option<String> {
        let unused = notes::unused_settings(&self.package_path, complete, &self.out);
        if !self.belong_to_package {
            return unused;
        }

        // The package's file may belong to another output folder, whose next build would follow that file.
        if self.in_package.as_deref().is_some_and(|in_package| name_other_stores(in_package, complete)) {
            return Some(format!(
                "{} names other stores than this deployment has: commit {}, and give that file to the workflow's command \
                 as `--settings`",
                shown(&self.package_path),
                shown(&self.out.join(FILE))
            ));
        }

        let differs = || format!("{} lacks some settings of this deployment", shown(&self.package_path));
        Some(format!("{}; {}", unused.unwrap_or_else(differs), self.advice()))
    }

    fn advice(&self) -> String {
        format!(
            "copy {} over {}, and commit it, so that every checkout builds the same deployment",
            shown(&self.out.join(FILE)),
            shown(&self.package_path)
        )
    }
}

fn stage_in(text: Option<&str>) -> Option<String> {
    let stage = File::read(text?).ok()?.clouds.into_values().find_map(|section| section.stage);
    stage.filter(|stage| jointlambda_settings::is_stage(stage))
}

/// Whether some settings say where a cloud's store is. `None` if they cannot be read, which gets an error later.
fn has_cloud(text: &str, cloud: &str) -> Option<bool> {
    let section = File::read(text).ok()?.clouds.remove(cloud).unwrap_or_default();
    Some(section.table.is_some() || section.database.is_some() || section.same_as.is_some())
}

/// Whether two settings give some cloud different stores.
fn name_other_stores(one: &str, other: &str) -> bool {
    let (Ok(one), Ok(other)) = (File::read(one), File::read(other)) else { return false };
    let store = |section: &Section| (section.table.clone(), section.bucket.clone(), section.database.clone());

    let mut named = one.clouds.iter().filter(|(_, section)| store(section) != Default::default());
    named.any(|(cloud, section)| other.clouds.get(cloud).is_some_and(|other| store(other) != store(section)))
}

fn append(path: &Path, text: &str) -> io::Result<()> {
    OpenOptions::new().create(true).append(true).open(path)?.write_all(text.as_bytes())
}
