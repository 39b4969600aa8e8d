//! Turns a deployment into the files of an output folder.
//!
//! [`add_programs`] writes the modules of the versions that were just compiled, and records in the deployment what the roots need
//! to call those modules. [`add_roots`] then writes everything else from the deployment alone.

mod containers;
pub(crate) mod files;
pub(crate) mod ignored;
mod image;
mod notes;
mod quorum;
mod root;
pub(crate) mod terraform;
mod version;
pub(crate) mod workers;
mod zip;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use self::{containers::Container, files::Files, ignored::IGNORE_FILE};
use crate::{
    deployment::{Deployment, Inputs, MODULE_FILE, Replacing, Version},
    package::{
        described::Entrance,
        platform::{Image, Provider, has_terraform},
        program::{Part, Programs},
        settings,
        settings_file::read_text,
    },
    terminal::shown,
    trouble::Trouble,
};

/// How many versions of each workflow a deployment can have. Each has a sweeper that runs every minute.
const MOST_VERSIONS: usize = 64;

/// What the versions are built with, beside their programs and their settings.
#[derive(Clone, Debug, Default)]
pub(crate) struct Options {
    pub(crate) runtime: Image,
    pub(crate) replacing: Replacing,
    /// Whether all earlier versions are about to be pruned, so that no policy keeps what they need.
    pub(crate) is_alone: bool,
    /// What a release gives the root of each provider.
    pub(crate) inputs: BTreeMap<Provider, Inputs>,
}

/// The files of the versions that were just compiled.
#[derive(Default)]
pub(crate) struct Rendered {
    pub(crate) files: Files,
    pub(crate) notes: Vec<String>,
    /// The commands that push images, which must precede Terraform.
    pub(crate) pushes: Vec<String>,
    /// The ids of those versions.
    pub(crate) ids: BTreeSet<String>,
}

/// Adds the versions of compiled programs to a deployment, and leads its entry points to them. `out` is named in messages.
pub(crate) fn add_programs(
    deployment: &mut Deployment,
    programs: &Programs,
    options: &Options,
    out: &Path,
) -> Result<Rendered, Trouble> {
    settings::file_systems::check_names(programs)?;
    let (earlier, mut rendered) = (deployment.clone(), Rendered::default());
    let mut versions = BTreeMap::<String, Version>::new();

    for root in deployment.roots.values_mut() {
        root.entry_points.retain(|module, _| module.entrance() == Some(Entrance::Signals));
    }

    for program in &programs.programs {
        let parts = programs.parts(program);
        for part in &parts {
            part.described.check_backends(&program.bin)?;
            rendered.notes.extend(quorum::check(*part, &program.bin, deployment.form)?);
        }

        if parts.is_empty() {
            continue;
        }
        if !has_terraform(program.provider) {
            let version = workers::add(&mut rendered, &programs.project.root, program, &parts)?;
            versions.entry(version.id.clone()).or_insert(version).has_workers = true;
            continue;
        }

        let with_residents = |part: &Part<'_>| part.settings.with_own_residents(part.described, programs);
        let own_settings = parts.iter().map(with_residents).collect::<Result<Vec<_>, _>>()?;
        let parts = Vec::from_iter(
            parts.iter().zip(&own_settings).map(|(part, settings)| Part { settings, ..*part }),
        );

        let writer = terraform::writer(program.provider)?;
        parts.iter().try_for_each(|part| (writer.check_roles)(part.described, part.settings))?;

        let image = Container::of(&programs.project.root, program, &parts)?;
        rendered.pushes.extend(image.iter().flat_map(|image| image.commands(out, program, &parts)));

        let binary = version::Binary::new(program, image.as_ref(), &parts, &earlier, options)?;
        for part in parts.iter().copied() {
            let functions = binary.add_modules(part, deployment, &mut rendered)?;
            let version = versions.entry(part.described.deployment().to_owned());
            version.or_insert_with(|| version_of(part, programs)).functions.extend(functions);
        }
        binary.update_root(&parts, deployment, &mut rendered.notes);
        terraform::key_policies::check_size(deployment, program.provider, writer)?;
    }

    for version in versions.into_values() {
        check_name(&earlier, &version)?;
        rendered.ids.insert(version.id.clone());
        deployment.add(version);
    }
    deployment.remove_unused_signals();

    let outdated = Vec::from_iter(deployment.outdated_readers().into_iter().map(Version::short));
    if !outdated.is_empty() && !options.is_alone {
        rendered.notes.push(format!(
            "until they are pruned, these earlier versions keep roles that can read the uploads from other regions: {}",
            outdated.join(", ")
        ));
    }
    Ok(rendered)
}

/// Adds the roots of a deployment, and keeps the folders of its modules that are not among the `files`.
pub(crate) fn add_roots(files: &mut Files, deployment: &Deployment, out: &Path) -> Result<(), Trouble> {
    for version in deployment.live() {
        let providers = version.functions.iter().map(|functions| functions.provider);
        for provider in providers.chain(version.has_workers.then_some(Provider::SERVER)) {
            files.keep(format!("{provider}/{}/", version.short()));
        }
        if version.has_workers {
            files.keep(format!("{}/{}", Provider::SERVER, workers::SCHEMA_FILE));
        }
    }

    for &provider in deployment.roots.keys() {
        for module in root::add(files, deployment, provider)? {
            let path = format!("{provider}/{module}/{MODULE_FILE}");
            if !files.has(&path) && !out.join(&path).exists() {
                return Err(Trouble::new(format!(
                    "{} is missing, and a deployed version needs it",
                    shown(&out.join(path))
                ))
                .hint("restore the output folder as it was at the last `apply`"));
            }
        }
    }

    if !deployment.roots.is_empty() {
        files.add(
            IGNORE_FILE,
            ignored::with_terraform(read_text(&out.join(IGNORE_FILE))?.unwrap_or_default()),
        );
    }
    Ok(())
}

/// Makes a folder that only the tool writes hold a deployment, with these new files of its modules.
pub(crate) fn write(mut files: Files, deployment: &Deployment, out: &Path) -> Result<(), Trouble> {
    add_roots(&mut files, deployment, out)?;
    files.write(out, &files.changes(out, true)?, deployment)
}

/// Refuses a deployment with so many versions that their sweepers would hit the quotas of an account.
pub(crate) fn check_size(deployment: &Deployment, programs: &Programs) -> Result<(), Trouble> {
    let earlier = deployment.live().count().saturating_sub(programs.workflows.len());
    if earlier < MOST_VERSIONS * programs.workflows.len() {
        return Ok(());
    }
    Err(Trouble::new(format!("{earlier} earlier versions are there already")).hint(
        "a deployment holds a limited number of versions; when the runs of the earlier versions have ended, check out the code \
         that is deployed now, and pass `--prune`",
    ))
}

/// The version of one workflow, without its functions.
fn version_of(Part { described, settings }: Part<'_>, programs: &Programs) -> Version {
    let children =
        programs.each().filter(|child| described.descendants.contains(&child.described.definition.name));

    Version {
        id: described.deployment().to_owned(),
        name: Some(described.definition.name.clone()),
        source_hash: described.source_hash.clone().filter(|_| described.locked.is_some()),
        home: settings.home(described),
        homes: settings.named_home(described).into_iter().collect(),
        scheduled: described.scheduled().into_iter().collect(),
        children: children.map(|child| child.described.deployment().to_owned()).collect(),
        invoked: terraform::key_policies::invoked_by(described).cloned().collect(),
        ..Version::default()
    }
}

/// Names on the clouds have only the first digits of an id.
fn check_name(deployment: &Deployment, version: &Version) -> Result<(), Trouble> {
    if deployment.live().all(|other| other.id == version.id || other.short() != version.short()) {
        return Ok(());
    }
    Err(Trouble::new(format!("two versions have {} in their names", version.short()))
        .hint("set another `version` in `#[workflow]`: the digits change with it"))
}
