//! `cargo jointlambda init`: writes the names of a deployment into the settings of an existing package, or of a stage.

mod inherit;

use std::fs;

use jointlambda_settings::{
    FILE,
    description::Lock,
    preview::{self, Preview},
    stage,
};

use super::args::{DeploymentArgs, InitArgs};
use crate::{
    package::{
        args::CompileArgs,
        compile::Compilation,
        described::Described,
        names::{self, Draft},
        places,
        project::{self, Project},
        settings_file::{self, SettingsFile, read_text, table},
    },
    release::agent,
    terminal::{failed_to, print, shown},
    trouble::{Trouble, quoted},
};

/// Runs the command. It contacts no cloud, and keeps everything that the settings say already.
pub(crate) fn run(InitArgs { deployment: args, clouds }: &InitArgs) -> Result<(), Trouble> {
    let project = project::find(&args.compile)?;
    let (path, stage) = (settings_file::path(&project, &args.settings), args.settings.named_stage());
    let before = read_text(&path)?.unwrap_or_default();

    // A preview may be deployed already, so its file gets the settings that it has had without one.
    let derived = SettingsFile::of_preview(&project, &args.settings, SettingsFile::read)?;
    let start = derived.as_ref().map_or(&before, |derived| &derived.text);
    let mut draft = Draft::new(start).map_err(|trouble| trouble.about_settings(&path))?;

    let described = describe(&project, args)?;
    places::write(&mut draft, clouds, &described, stage).map_err(|trouble| trouble.about_settings(&path))?;

    let of_package = table(&settings_file::text_to_inherit(&project, &args.settings)?.unwrap_or_default())?;
    let is_for_previews =
        stage.is_some_and(|stage| preview::is_kind(stage) || Preview::named(stage).is_some());
    for option in stage::missing(&table(&draft.text())?, &of_package) {
        if derived.is_some() || is_for_previews && preview::reaches_production(&option.path) {
            draft.leave_out(&option.path);
        }
    }
    let left_behind = inherit::copy(&mut draft, &of_package, &described, stage)?;

    add_names(&mut draft, &described, stage, &args.compile)?;
    let settings = SettingsFile::with_text(&project, &args.settings, draft.text())?;
    settings.for_workflow(&described)?.require_binaries(&project)?;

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
    if !left_behind.is_empty() {
        lines.push(format!(
            "note: these options of {FILE} do not follow a cloud to its new place, so check whether it needs its own: {}",
            quoted(left_behind.iter().map(String::as_str))
        ));
    }

    let command = |name: &str| format!("cargo jointlambda {name}{}", args.settings.flags());
    let next = if settings.has_workers() {
        command("build")
    } else if args.settings.settings.is_some() {
        // `dev` reads only the package's own files.
        command("deploy")
    } else {
        format!("`{}` on emulators, or `{}` on your accounts", command("dev"), command("deploy"))
    };
    print(&format!("{}\nnext: {next}\n", lines.join("\n")))
}

/// Names the stores and the platforms that the settings lack, for the places that the clouds really have.
fn add_names(
    draft: &mut Draft,
    source: &Described,
    stage: Option<&str>,
    compile: &CompileArgs,
) -> Result<(), Trouble> {
    let real = draft.relocate(source, stage);
    draft.add_stores(&real, stage)?;
    draft.add_resident_buckets(&real);

    let providers_of =
        |described: &Described| Vec::from_iter(described.all_declared().iter().map(|cloud| cloud.provider));
    let platforms_of = |providers: &[_]| {
        let mut platforms = names::default_platforms(providers);
        platforms.runtime = platforms.runtime.map(|_| compile.runtime().into());
        platforms
    };
    let mut providers = providers_of(&real);
    draft.add_build(&platforms_of(&providers));

    // An inherited section says nothing about a provider that only this stage has.
    providers.retain(|provider| !providers_of(source).contains(provider));
    draft.complete_build(&platforms_of(&providers))?;

    draft.add_state_bucket(&real, stage)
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
