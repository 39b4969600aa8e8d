//! `cargo jointlambda init`: writes the names of a deployment into the settings of an existing package, or of a new stage.

use std::fs;

use jointlambda_providers::Storage;
use jointlambda_settings::{File, deploy::file_name, description::Lock};

use super::{
    folder::failed_to,
    session::{refuse_databases, start_agent},
};
use crate::{
    args::DeploymentArgs,
    build::shown,
    described::Described,
    names, project,
    settings::{self, Settings},
    trouble::Trouble,
};

/// Runs the command. It contacts no cloud, and keeps everything that the settings say already.
pub(crate) fn run(args: &DeploymentArgs) -> Result<(), Trouble> {
    let project = project::find(&args.compile)?;
    let stage = args.stage.as_deref();
    let path = project.root.join(file_name(stage));

    let before = settings::read(&path)?;
    refuse_databases(&File::read(before.as_deref().unwrap_or_default())?)?;
    let (_, _, described) = start_agent(&project, &args.compile, &path)?;

    let random = crate::random_secret()?;
    let mut text = Settings::complete(before.as_deref(), &described, &[], (&random, stage))?.text;
    let file = File::read(&text)?;
    refuse_databases(&file)?;

    if !has_table(&text, "build") {
        let providers = Vec::from_iter(described.all_declared().iter().map(|cloud| cloud.provider));
        text += &names::build_section(&names::default_platforms(&providers));
    }
    if file.deploy.is_none() {
        text += &deploy_section(&described, &file, stage)?;
    }

    let mut written = Vec::new();
    if before.as_ref() != Some(&text) {
        fs::write(&path, text).map_err(|error| failed_to("write", &path, &error))?;
        written.push(shown(&path));
    }
    if let Some(Lock { path, first: Ok(text) }) = &described.lock {
        fs::write(path, text).map_err(|error| failed_to("write", path.as_ref(), &error))?;
        written.push(shown(path.as_ref()));
    }

    let stage = stage.map(|stage| format!(" --stage {stage}")).unwrap_or_default();
    let done = match written.is_empty() {
        true => format!("{} has all names already.", shown(&path)),
        false => format!(
            "Wrote {}. Commit that, so that every checkout makes the same deployment.",
            written.join(" and ")
        ),
    };
    crate::print(&format!("{done}\nnext: cargo jointlambda deploy{stage}\n"))
}

/// A new section `[deploy]`, with a state bucket on the home cloud.
pub(super) fn deploy_section(
    described: &Described,
    file: &File,
    stage: Option<&str>,
) -> Result<String, Trouble> {
    let declared = described.all_declared();
    let home = &described.definition.clouds[described.definition.home].name;
    let home = file.clouds.get(home).and_then(|section| section.same_as.as_ref()).unwrap_or(home);

    let home =
        declared.iter().find(|cloud| cloud.name == home && cloud.provider.row().storage != Storage::Database);
    let home = home.expect("the settings were checked, and have no database");
    Ok(names::deploy_section(described.owner(), stage, home, &crate::random_secret()?))
}

/// Whether some valid settings have a table with this name, even an empty one.
pub(super) fn has_table(text: &str, name: &str) -> bool {
    text.trim_start_matches('\u{feff}').parse::<toml::Table>().is_ok_and(|all| all.contains_key(name))
}
