//! `cargo jointlambda build`: turns programs into files to deploy.

mod containers;
mod entrances;
mod modules;
mod package_settings;
mod quorum;
mod release;

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use jointlambda_providers::Storage;
use serde_json::json;

use self::package_settings::SettingsFiles;
use crate::{
    args::BuildArgs,
    compile::State,
    described::{Described, with_hyphens},
    ignored::{self, IGNORE_FILE},
    notes,
    output::{Change, Files},
    program::{Program, Programs},
    project::Project,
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

    let mut programs = Programs::load(&args.compile, compile, &|project, described| {
        load_settings(
            &out_of(project, Some(described)),
            project,
            described,
            &args.bucket,
            args.stage.as_deref(),
        )
    })?;
    let out = out_of(&programs.project, programs.described());
    let absent = programs.programs.iter().find(|program| program.state == State::Absent);
    if let (Some(program), true) = (absent, args.compiled) {
        return Err(Trouble::new(format!("`{}` is not compiled", program.bin))
            .hint(format!("run `{}`, or leave out `--compiled`", program.command)));
    }
    if programs.workflows.is_empty() {
        return say(args, &programs, &out, &[], Vec::new());
    }
    settings::file_systems::check_names(&programs)?;
    let mut notes = release::locks(&programs, args.dry_run)?;
    notes.extend(add_moved(&mut programs, &out)?);
    let all: Vec<_> = programs.workflows.iter().map(|workflow| &workflow.settings).collect();
    notes.extend(notes::left(&all).filter(|_| args.prunes()));
    notes.extend(notes::unused_roots(&all, &out, modules::MODULE_FILE));
    let (mut files, mut pushes) = (Files::default(), Vec::new());
    let root = &programs.project.root;
    files.add(settings::FILE, all[0].text.clone());
    for program in &programs.programs {
        let parts = programs.parts(program);
        for part in &parts {
            part.described.check_backends(&program.bin)?;
            notes.extend(quorum::check(*part, &program.bin)?);
        }
        notes.extend(match program.provider.row().storage {
            _ if parts.is_empty() => Vec::new(),
            Storage::Database => server::add(&mut files, (root, &out), program, &parts, args.prunes())?,
            _ => {
                let image = containers::Container::of(root, program, &parts)?;
                pushes.extend(image.iter().flat_map(|image| image.commands(&out, program, &parts)));
                modules::add(&mut files, &out, (program, image.as_ref()), &parts, args)?
            }
        });
    }
    let is_terraform = |program: &Program| program.provider.row().storage != Storage::Database;
    let has_terraform = programs.programs.iter().any(is_terraform);
    if has_terraform {
        let written = settings::read(&out.join(IGNORE_FILE))?;
        files.add(IGNORE_FILE, ignored::with_terraform(written.unwrap_or_default()));
    }

    let changes = files.changes(&out, args.overwrite)?;
    if !args.force {
        entrances::check_renaming(&programs, &out)?;
        release::check_pruning(&programs, &out, &changes)?;
    }

    if !args.temporary {
        let settings_files = SettingsFiles::read(&out, &programs.project, args.stage.as_deref())?;
        let saved = settings_files.save(&all[0].text, args);
        files.settings_from = saved.copied_from;
        notes.extend(saved.note);
    }
    programs.note(notes);
    if !args.dry_run {
        files.write(&out, &changes)?;
    }

    let has_root = has_terraform && !modules::is_child(&out, args);
    if out.starts_with(&programs.project.target_directory) && has_root {
        programs.notes.push(
            "Terraform keeps its state beside main.tf.json, where `cargo clean` removes it: for a real deployment give `--out`, or a `backend.tf` of your own"
                .to_owned(),
        );
    }
    say(args, &programs, &out, &changes, pushes)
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
            _ if modules::is_child(out, args) => Vec::new(),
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
