//! The user's own Terraform, which is applied together with a generated root.

use std::{fs, path::Path};

use serde_json::json;
use walkdir::WalkDir;

use super::folder;
use crate::{
    terminal::{failed_to, shown},
    trouble::Trouble,
};

/// The file with which a user pins the versions of providers.
pub(super) const PROVIDER_LOCK_FILE: &str = ".terraform.lock.hcl";
/// Override files are merged in the order of their names, and this one replaces any backend of the user's.
const BACKEND_FILE: &str = "zz_override.tf.json";

/// Copies the files in the folder `own` into a root.
pub(super) fn copy(own: &Path, root: &Path) -> Result<(), Trouble> {
    let entries = WalkDir::new(own)
        .follow_links(true)
        .into_iter()
        .filter_entry(|entry| entry.file_name() != ".terraform");

    for file in
        entries.flatten().filter(|entry| entry.file_type().is_file()).map(walkdir::DirEntry::into_path)
    {
        let name = file.strip_prefix(own).expect("it is below");
        let text = name.to_string_lossy();

        if text.contains(".tfvars") || text.contains(".tfstate") {
            return Err(Trouble::new(format!("`deploy` would not use {}", shown(&file)))
                .hint("remove it: variables go into `[deploy.PROVIDER]` of the settings, and the state is in the account"));
        }
        if root.join(name).exists() && text != PROVIDER_LOCK_FILE {
            return Err(
                Trouble::new(format!("{} has the name of a generated file", shown(&file))).hint("rename it")
            );
        }
        folder::copy(&file, &root.join(name))?;
    }
    Ok(())
}

/// Keeps the state of a root in its folder, from where the agent saves it.
pub(super) fn replace_backend(root: &Path) -> Result<(), Trouble> {
    let (path, local) = (root.join(BACKEND_FILE), json!({ "terraform": { "backend": { "local": {} } } }));
    fs::write(&path, local.to_string()).map_err(|error| failed_to("write", &path, &error))
}
