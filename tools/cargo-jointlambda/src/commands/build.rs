//! `cargo jointlambda build`: turns programs into files to deploy.

mod containers;
pub(crate) mod entrances;
pub(crate) mod modules;
mod options;
pub(crate) mod package_settings;
mod pruned_logs;
mod quorum;
pub(crate) mod release;
mod root;
mod versions;

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use jointlambda_providers::Storage;
use jointlambda_settings::File;
use serde_json::json;

pub(crate) use self::options::{Managed, Options, Pruning};
use self::package_settings::SettingsFiles;
use crate::{
    args::{BuildArgs, CompileArgs},
    compile::State,
    described::{Described, with_hyphens},
    ignored::{self, IGNORE_FILE},
    notes,
    output::{self, BuiltFor, Change, Files},
    program::{Program, Programs},
    project::{self, Project},
    report, server,
    settings::{self, Settings},
    trouble::Trouble,
};

/// Runs the command.
pub(crate) fn run(args: &BuildArgs) -> Result<(), Trouble> {
    let out_of = |project: &Project, described: Option<&Described>| {
        let folder = folder_of(args.out.as_deref(), project, described);
        match &args.stage {
            Some(stage) if args.out.is_none() => folder.with_added_extension(stage),
            _ => folder,
        }
    };
    let compile = !args.dry_run && !args.compiled;

    let project = project::find(&args.compile)?;
    let compile_args = with_platforms(&args.compile, &project, args.out.as_deref(), args.stage.as_deref())?;
    let options = Options::new(args, compile_args.runtime());

    let load = |project: Project| {
        Programs::load(project, &compile_args, compile, &|project, described| {
            load_settings(
                &out_of(project, Some(described)),
                project,
                described,
                &args.bucket,
                args.stage.as_deref(),
            )
        })
    };
    let mut programs = load(project)?;
    let out = out_of(&programs.project, programs.described());
    let absent = programs.programs.iter().find(|program| program.state == State::Absent);
    if let (Some(program), true) = (absent, args.compiled) {
        return Err(Trouble::new(format!("`{}` is not compiled", program.bin))
            .hint(format!("run `{}`, or leave out `--compiled`", program.command)));
    }
    if programs.workflows.is_empty() {
        return say(args, &options, &programs, &out, &[], Vec::new());
    }

    let mut notes = release::locks(&programs, args.dry_run)?;
    // Workers start runs only on a version that their compiled lock file has. Each note is of a file that was empty.
    let has_workers =
        programs.programs.iter().any(|program| program.provider.row().storage == Storage::Database);
    if compile && has_workers && !notes.is_empty() {
        programs = load(programs.project)?;
    }

    let Output { mut files, pushes } = output(&mut programs, &out, &options, &mut notes)?;
    let text = &programs.workflows[0].settings.text;
    if File::read(text)?.deploy.is_some() {
        notes.push(
            "`cargo jointlambda deploy` manages these settings: Terraform by hand would not know its state"
                .to_owned(),
        );
    }

    let changes = files.changes(&out, args.overwrite)?;
    if !args.force {
        entrances::check_renaming(&programs, &out)?;
        release::check_pruning(&programs, &out, &changes)?;
    }

    if !args.temporary {
        let saved = SettingsFiles::read(&out, &programs.project, args.stage.as_deref())?.save(text, args);
        files.settings_from = saved.copied_from;
        notes.extend(saved.note);
    }
    programs.note(notes);
    if !args.dry_run {
        files.write(&out, &changes)?;
    }

    let has_root = programs.programs.iter().any(has_terraform) && !modules::is_child(&out, &options);
    if out.starts_with(&programs.project.target_directory) && has_root {
        programs.notes.push(
            "Terraform keeps its state beside main.tf.json, where `cargo clean` removes it: for a real deployment give `--out`, or a `backend.tf` of your own"
                .to_owned(),
        );
    }
    say(args, &options, &programs, &out, &changes, pushes)
}

/// What a build wants in its output folder.
pub(crate) struct Output {
    pub(crate) files: Files,
    /// The commands that push images, which must precede Terraform.
    pub(crate) pushes: Vec<String>,
}

/// Makes the files of compiled programs, beside what `out` has already. Writes nothing.
pub(crate) fn output(
    programs: &mut Programs,
    out: &Path,
    options: &Options,
    notes: &mut Vec<String>,
) -> Result<Output, Trouble> {
    settings::file_systems::check_names(programs)?;
    notes.extend(add_moved(programs, out)?);

    let all: Vec<_> = programs.workflows.iter().map(|workflow| &workflow.settings).collect();
    notes.extend(notes::left(&all).filter(|_| options.prunes_all()));
    notes.extend(notes::unused_roots(&all, out, modules::MODULE_FILE));

    let (mut files, mut pushes) = (Files::default(), Vec::new());
    files.add(settings::FILE, all[0].text.clone());
    files.built_for = Some(BuiltFor {
        package: programs.project.package.clone(),
        platforms: programs.platforms(options.runtime),
    });

    let root = &programs.project.root;
    for program in &programs.programs {
        let parts = programs.parts(program);
        for part in &parts {
            part.described.check_backends(&program.bin)?;
            notes.extend(quorum::check(*part, &program.bin)?);
        }

        notes.extend(match program.provider.row().storage {
            _ if parts.is_empty() => Vec::new(),
            Storage::Database => server::add(&mut files, (root, out), program, &parts, options.prunes_all())?,
            _ => {
                let image = containers::Container::of(root, program, &parts)?;
                pushes.extend(image.iter().flat_map(|image| image.commands(out, program, &parts)));
                modules::add(&mut files, out, (program, image.as_ref()), &parts, options)?
            }
        });
    }

    if programs.programs.iter().any(has_terraform) {
        let written = settings::read(&out.join(IGNORE_FILE))?;
        files.add(IGNORE_FILE, ignored::with_terraform(written.unwrap_or_default()));
    }
    Ok(Output { files, pushes })
}

fn has_terraform(program: &Program) -> bool {
    program.provider.row().storage != Storage::Database
}

/// Completes the flags with the processor and the runtime image: those of the settings, or else those of the last build.
pub(crate) fn with_platforms(
    args: &CompileArgs,
    project: &Project,
    out: Option<&Path>,
    stage: Option<&str>,
) -> Result<CompileArgs, Trouble> {
    let folder = folder_of(out, project, None);
    let of_settings = SettingsFiles::read(&folder, project, stage)?.platforms();

    // The default folder is named after the workflow, which is known only after the compilation.
    let defaults = fs::read_dir(project.target_directory.join("jointlambda")).into_iter().flatten().flatten();
    let defaults =
        defaults.map(|entry| entry.path()).filter(|path| path.extension() == stage.map(AsRef::as_ref));
    let folders = if out.is_some() { vec![folder] } else { defaults.collect() };
    let mut recorded = folders.iter().filter_map(|folder| output::built_for(folder));
    let last = recorded.find(|last| last.package == project.package).map(|last| last.platforms);

    Ok(args.clone().or_platforms(&of_settings).or_platforms(&last.unwrap_or_default()))
}

/// Adds the tables that run rows have left to the settings of all workflows. Returns notes for the user.
fn add_moved(programs: &mut Programs, out: &Path) -> Result<Vec<String>, Trouble> {
    let (mut notes, mut file) = (Vec::new(), programs.workflows[0].settings.clone());
    let homes: Vec<_> =
        programs.workflows.iter().filter_map(|one| one.settings.home(one.described.first()?)).collect();
    for workflow in &mut programs.workflows {
        let Some(described) = workflow.described.first() else { continue };
        workflow.settings.continue_from(&file);
        notes.extend(notes::moved(&mut workflow.settings, described, &homes, out)?);
        file.continue_from(&workflow.settings);
    }
    programs.workflows.iter_mut().for_each(|workflow| workflow.settings.continue_from(&file));
    Ok(notes)
}

/// The output directory: `out` if it is given, or else the default one.
fn folder_of(out: Option<&Path>, project: &Project, described: Option<&Described>) -> PathBuf {
    if let Some(out) = out {
        return env::current_dir().unwrap_or_default().join(out);
    }
    let workflow = described.map_or("WORKFLOW".to_owned(), |described| with_hyphens(described.owner()));
    project.target_directory.join("jointlambda").join(workflow)
}

/// Loads the settings of the deployment in `out`, and adds the names that they lack.
fn load_settings(
    out: &Path,
    project: &Project,
    described: &Described,
    buckets: &[String],
    stage: Option<&str>,
) -> Result<Settings, Trouble> {
    let files = SettingsFiles::read(out, project, stage)?;

    // New names depend on the machine and the path. So a package whose names are written nowhere gets those again that
    // its earlier builds have made up.
    let machine = fs::read_to_string("/etc/machine-id").unwrap_or_default();
    let place = format!("{}\n{}", machine.trim(), project.root.display());
    Settings::complete(files.text(described), described, buckets, (&place, stage))
}

/// The settings for `describe`: those that `build` would use if it wrote into `out`.
pub(crate) fn settings_of(
    out: Option<&Path>,
    project: &Project,
    described: &Described,
) -> Result<Settings, Trouble> {
    load_settings(&folder_of(out, project, Some(described)), project, described, &[], None)
}

/// A path as the user would type it in this directory.
pub(crate) fn shown(path: &Path) -> String {
    let here = env::current_dir().unwrap_or_default();
    jointlambda_text::shell_word(&path.strip_prefix(here).unwrap_or(path).display().to_string())
}

/// Reports what was done or, with `--dry-run`, what would be done. `pushes` are the commands that must precede Terraform.
fn say(
    args: &BuildArgs,
    options: &Options,
    programs: &Programs,
    out: &Path,
    changes: &[Change],
    pushes: Vec<String>,
) -> Result<(), Trouble> {
    let mut report = report::deployed(programs, None);
    report["dry_run"] = args.dry_run.into();
    report["out"] = out.display().to_string().into();
    report["files"] = json!(changes);
    let deployments = programs
        .programs
        .iter()
        .map(|program| (program, programs.parts(program)))
        .filter(|(_, parts)| !parts.is_empty())
        .flat_map(|(program, parts)| match program.provider.row().storage {
            Storage::Database => server::next(out, &parts, &program.bin),
            _ if modules::is_child(out, options) => Vec::new(),
            _ => {
                let folder = out.join(program.provider.id());
                ["init", "apply"]
                    .map(|command| format!("terraform -chdir={} {command}", shown(&folder)))
                    .to_vec()
            }
        });
    let next: Vec<_> = pushes.into_iter().chain(deployments).collect();
    report["next"] = json!(next);
    if args.json {
        return crate::print(&format!("{report:#}\n"));
    }
    let mut text = report::deployed_text(&report, programs);
    text.push('\n');
    text.push_str(&report::programs_text(&programs.programs, args.dry_run));
    text.push_str(&format!("\n{}\n", shown(out)));
    text.push_str(&report::changes_text(changes, args.dry_run));
    for note in &programs.notes {
        text.push_str(&format!("note: {note}\n"));
    }
    for command in next {
        text.push_str(&format!("next: {command}\n"));
    }
    crate::print(&text)
}
