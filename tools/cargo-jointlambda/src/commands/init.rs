//! `cargo jointlambda init`: writes the names of a deployment into the settings of an existing package, or of a stage.

use std::fs;

use jointlambda_settings::{description::Lock, stage};

use super::args::DeploymentArgs;
use crate::{
    package::{
        args::CompileArgs,
        compile::Compilation,
        described::Described,
        names::{self, Draft},
        project::{self, Project},
        settings_file::{self, SettingsFile, read_text, table},
    },
    release::agent,
    terminal::{failed_to, print, shown},
    trouble::Trouble,
};

/// Runs the command. It contacts no cloud, and keeps everything that the settings say already.
pub(crate) fn run(args: &DeploymentArgs) -> Result<(), Trouble> {
    let project = project::find(&args.compile)?;
    let (path, stage) = (settings_file::path(&project, &args.settings), args.settings.named_stage());
    let before = read_text(&path)?.unwrap_or_default();
    let mut draft = Draft::new(&before).map_err(|trouble| trouble.about_settings(&path))?;

    let of_package = table(&settings_file::text_to_inherit(&project, &args.settings)?.unwrap_or_default())?;
    for option in stage::missing(&table(&before)?, &of_package) {
        draft.set(&option.path, &option.value);
    }

    let described = describe(&project, args)?;
    draft.add_stores(&described, stage)?;
    let providers = Vec::from_iter(described.all_declared().iter().map(|cloud| cloud.provider));
    let mut platforms = names::default_platforms(&providers);
    platforms.runtime = platforms.runtime.map(|_| args.compile.runtime().into());
    draft.add_build(&platforms);
    draft.add_state_bucket(&described, stage)?;

    let settings = SettingsFile::with_text(&project, &args.settings, draft.text())?;
    settings.for_workflow(&described)?;

    let mut written = Vec::new();
    if before != settings.text {
        fs::write(&path, &settings.text).map_err(|error| failed_to("write", &path, &error))?;
        written.push(shown(&path));
    }
    if let Some(Lock { path, first: Ok(text) }) = &described.lock {
        fs::write(path, text).map_err(|error| failed_to("write", path.as_ref(), &error))?;
        written.push(shown(path.as_ref()));
    }

    let mut lines = vec![match written.is_empty() {
        true => format!("{} has all names already.", shown(&path)),
        false => format!(
            "Wrote {}. Commit that, so that every checkout makes the same deployment.",
            written.join(" and ")
        ),
    }];
    if of_package.contains_key("events") && settings.content.events.is_empty() {
        lines.push(
            "note: no event starts a run of this stage until you give it sections `[events.NAME]` of its own"
                .to_owned(),
        );
    }

    let next = if settings.has_workers() { "build" } else { "deploy" };
    print(&format!("{}\nnext: cargo jointlambda {next}{}\n", lines.join("\n"), args.settings.flags()))
}

/// Asks the package's CLI, which `deploy` needs anyway. A package without one has a binary for a cloud to ask.
fn describe(project: &Project, args: &DeploymentArgs) -> Result<Described, Trouble> {
    let binary =
        |compilation: Compilation| if args.compiled { Ok(compilation.path) } else { compilation.run() };
    if project.cli.is_some() {
        return agent::describe(&binary(Compilation::of_cli(project, &args.compile)?)?);
    }

    let program = &project.programs[0];
    let mut plain = CompileArgs::plain(None, None, args.compile.manifest_path.clone());
    plain.features.clone_from(&args.compile.features);
    Described::by(
        &binary(Compilation::of(project, program, &plain)?)?,
        &program.bin,
        program.provider,
        (None, None),
    )
}
