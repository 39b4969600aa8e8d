//! One release on the emulators: compiles the package, and follows the procedure of `deploy`.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::atomic::AtomicBool,
    time::{Duration, Instant},
};

use super::{announce, ui::Ui, watch::Watch};
use crate::{
    commands::args::DeploymentArgs,
    deployment::{Owner, Place},
    package::{
        checkout::Commits,
        compile::{self, Compilation},
        described::Described,
        included,
        platform::{Provider, has_terraform},
        program::Programs,
        project::Project,
        settings::Settings,
        settings_file::SettingsFile,
    },
    release::{
        emulators::{
            Emulators, Memory,
            clouds::Clouds,
            folder::{Folder, History},
            launch::Launcher,
            settings::{Emulated, without_databases},
        },
        procedure::{Care, Options, Pruning, Release},
        target::Target as _,
    },
    render,
    terminal::{say, shown},
    trouble::Trouble,
};

pub(super) struct Releaser<'a> {
    pub(super) project: &'a Project,
    pub(super) args: &'a DeploymentArgs,
    pub(super) folder: &'a Folder,
    pub(super) clouds: &'a Clouds,
    pub(super) must_stop: &'a AtomicBool,
    pub(super) history: History,
    pub(super) memory: Memory,
}

/// When a release was asked for, and whether the user has seen one before.
#[derive(Clone, Copy)]
pub(super) enum Occasion {
    Start(Instant),
    Edit(Instant),
}

pub(super) enum Failure {
    /// The last release keeps running, and an edit may help.
    OfPackage(Trouble),
    OfEmulators(Trouble),
}

/// The package, compiled for a release.
struct Compiled<'f> {
    launcher: Launcher<'f>,
    programs: Programs,
    settings: Emulated,
    /// Why the runs at some step could not migrate. That matters only if a run is there.
    refusal: Option<String>,
}

impl<'a> Releaser<'a> {
    pub(super) fn release(
        &mut self,
        watch: &mut Watch,
        ui: &mut Ui,
        occasion: Occasion,
    ) -> Result<(), Failure> {
        let held = self.folder.hold_clients().map_err(Failure::OfEmulators)?;
        let Compiled { launcher, programs, settings, refusal } =
            self.compile(watch).map_err(Failure::OfPackage)?;

        let connect = || {
            self.clouds.start(places(&programs))?;
            let text = &programs.workflows[0].settings.text;
            Ok::<_, Trouble>((
                self.cli(&launcher)?,
                launcher.session(text, &self.history.signing_secret, self.clouds)?,
            ))
        };
        let (cli, session) = connect().map_err(Failure::OfEmulators)?;
        let emulators = Emulators::open(self.clouds, &self.memory, (cli, session.clone()), self.must_stop);
        let emulators = emulators.map_err(Failure::OfPackage)?;

        let failure = |trouble| match self.memory.discard_unsaved() {
            Ok(()) if !emulators.is_broken() => Failure::OfPackage(trouble),
            _ => Failure::OfEmulators(trouble),
        };
        let options = self.options(&programs, &settings);
        let mut release =
            Release::plan(&emulators, self.memory.record(), &programs, options).map_err(failure)?;

        // Even a release that fails may leave functions that start its binaries.
        self.history.last += 1;
        release.apply().map_err(failure)?;
        self.history.versions.extend(programs.ids().into_iter().map(|id| (id, self.history.last)));
        self.folder.publish(&session).map_err(Failure::OfEmulators)?;

        // A cloud may go down at any moment, which must not end `dev`.
        let mut notes = [settings.notes, std::mem::take(&mut release.notes)].concat();
        notes.extend(release.take_over().err().map(|trouble| trouble.lines().trim_end().to_owned()));
        notes.extend(refusal.filter(|_| !release.notes.is_empty()));
        notes.append(&mut release.notes);

        drop(held);
        ui.restart(&emulators.cli());
        match occasion {
            Occasion::Start(began) => {
                let stage = self.args.settings.stage.as_deref();
                announce::first(&release, &programs, stage, ui.url(), self.clouds, began.elapsed())
            }
            Occasion::Edit(began) => announce::next(&programs, began.elapsed()),
        }
        notes.iter().for_each(|note| say(&format!("note: {note}")));

        match release.tidy(&|_| Ok(())).map_err(failure) {
            Err(Failure::OfPackage(trouble)) => say(trouble.lines().trim_end()),
            tidied => tidied?,
        }
        drop(emulators);
        self.remove_unused_binaries();
        Ok(())
    }

    /// Whether a cloud that is up has missed a release.
    pub(super) fn has_to_catch_up(&self) -> bool {
        let down = self.clouds.down(true);
        self.memory.behind().iter().any(|name| !down.contains_key(name))
    }

    /// The name of a home cloud whose stores are down. Every release needs the homes.
    pub(super) fn lost_home(&self) -> Option<String> {
        let deployment = self.memory.record().deployment;
        let is_home = |place: &Place| {
            let mut homes = deployment.live().filter_map(|version| version.home.as_ref());
            homes.any(|home| home.provider == place.provider && home.region == place.region)
        };
        self.clouds.down(true).into_iter().find(|(_, place)| is_home(place)).map(|(name, _)| name)
    }

    /// Does everything that changes nothing on the emulators.
    fn compile(&self, watch: &mut Watch) -> Result<Compiled<'a>, Trouble> {
        let file = SettingsFile::read(self.project, &self.args.settings)?;
        let mut settings = Emulated::new(&file.text)?;

        // The watch comes first, so that it notices an edit during the build, and the fix of a file that is refused.
        let include = &file.content.build.include;
        watch.include(include.iter().map(|entry| self.project.root.join(entry)));
        let included = included::read(self.project, include)?;

        let compilation =
            Compilation::of_cli(self.project, &self.args.compile)?.with_cloud_binaries(self.project);
        let binaries = watch.compile(&compilation)?;

        let launcher = Launcher::new(self.folder, self.history.last + 1);
        let last_working = self.history.versions.values().copied().max().unwrap_or_default();
        launcher.fill(&binaries, &included, &Launcher::new(self.folder, last_working))?;
        let refusal = launcher.record_in_lock_files(&self.cli(&launcher)?);

        let complete = |described: &Described| {
            let completed = Settings::with_any_names(&settings.text, described, file.stage.as_deref());
            completed.map_err(|trouble| trouble.about_settings(&file.path))
        };
        let mut programs = Programs::of_scripts(self.project.clone(), &launcher.path, &complete)?;
        self.refuse_what_is_not_emulated(&programs)?;
        if !self.memory.record().deployment.add_old_tables(&mut programs)?.is_empty() {
            let state = shown(&self.folder.state(""));
            settings.notes.push(format!("each start also asks the earlier table for its key: to end that, stop `dev`, and delete {state}"));
        }
        Ok(Compiled { launcher, programs, settings, refusal })
    }

    fn cli(&self, launcher: &Launcher<'_>) -> Result<PathBuf, Trouble> {
        Ok(launcher.binary(&compile::cli_of(self.project)?.0))
    }

    fn options(&self, programs: &Programs, settings: &Emulated) -> Options {
        let described = programs.described().expect("the programs are compiled");
        Options {
            owner: Owner::new(self.project, described, self.args.settings.stage.as_deref()),
            render: render::Options { inputs: settings.inputs.clone(), ..render::Options::default() },
            user: "other-cloud".to_owned(),
            rotates_keys: false,
            lost: self.clouds.down(true),
            commits: Commits::default(),
            care: Care::Rehearsal,
            pruning: Pruning::IdleFor(Duration::ZERO),
            log_retention: Some(Duration::ZERO),
        }
    }

    /// A cloud that is behind still runs the binaries of earlier releases.
    fn remove_unused_binaries(&mut self) {
        let deployment = self.memory.record().deployment;
        if !deployment.behind.is_empty() {
            return;
        }

        self.history.versions.retain(|id, _| deployment.live().any(|version| version.id == *id));
        let used = BTreeSet::from_iter(self.history.versions.values());
        let unused = (1..self.history.last).filter(|number| !used.contains(number));
        unused.for_each(|number| Launcher::new(self.folder, number).remove());
    }

    fn refuse_what_is_not_emulated(&self, programs: &Programs) -> Result<(), Trouble> {
        let all = || programs.workflows.iter().flat_map(|workflow| &workflow.described);

        for (described, &provider) in
            all().flat_map(|described| Provider::ALL.iter().map(move |provider| (described, provider)))
        {
            let there = described.clone().for_provider(provider);
            let Some((cloud, _)) = there.clouds().next() else { continue };

            if !has_terraform(provider) {
                return Err(without_databases());
            }
            if programs.programs.iter().all(|program| program.provider != provider) {
                return Err(Trouble::new(format!("the package has no binary for {}, where the cloud `{cloud}` is", provider.name()))
                    .hint(format!("add src/bin/NAME-{provider}.rs with `jointlambda::serve!(…, {provider});`, and start `dev` again")));
            }
        }

        if let Some(function) =
            all().flat_map(|described| &described.functions).find(|one| one.image || one.gpu_gb > 0)
        {
            return Err(Trouble::new(format!(
                "`{}` needs a container image, and the emulators run none",
                function.function
            ))
            .hint("`cargo run -- run` runs such a function on this machine"));
        }

        let on_aliyun = places(programs).into_values().filter(|place| place.provider == Provider::ALIYUN);
        let regions =
            BTreeSet::from_iter(on_aliyun.map(|place| place.region).chain(self.clouds.aliyun_region()));
        if regions.len() > 1 {
            return Err(Trouble::new("`dev` emulates only one region of Alibaba Cloud")
                .hint("after a change of the region, start `dev` again; for several regions, give it a `--stage` with `same_as`"));
        }
        Ok(())
    }
}

fn places(programs: &Programs) -> BTreeMap<String, Place> {
    let mut places = BTreeMap::new();
    for described in programs.workflows.iter().flat_map(|workflow| &workflow.described) {
        let place = |region: &str| Place { provider: described.provider, region: region.to_owned() };
        places.extend(described.clouds().map(|(name, region)| (name.to_owned(), place(region))));
    }
    places
}
