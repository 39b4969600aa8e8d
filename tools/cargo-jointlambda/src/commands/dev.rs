//! `cargo jointlambda dev`: runs the package's cloud binaries on emulators, and releases again after each edit.
//!
//! The main thread compiles and releases: see [`release`]. A second thread keeps serving meanwhile. It prints the [`logs`], fires the
//! timers and triggers of the emulators, and takes the commands of [`control`], such as `dev down`.

mod announce;
mod control;
mod logs;
mod release;
mod ui;
mod watch;

use std::{
    env,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use jointlambda_settings::{deploy::file_name, preview::Preview};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

use self::{
    control::Control,
    logs::Logs,
    release::{Failure, Occasion, Releaser},
    ui::Ui,
    watch::Watch,
};
use super::args::DevArgs;
use crate::{
    package::{
        project,
        settings_file::{self, SettingsFile},
    },
    release::emulators::{
        Memory,
        clouds::{self, Clouds},
        folder::{self, Folder, Saved},
    },
    terminal::say,
    trouble::Trouble,
};

const POLL: Duration = Duration::from_millis(50);
/// How often the sources are checked for an edit.
const WATCH: Duration = Duration::from_millis(150);
/// In a large repository, the pause is so many times as long as the check, which must not occupy a core.
const PAUSE_PER_CHECK: u32 = 4;
/// How often the sweepers run. On a real cloud it is once a minute, which is too long to watch.
const SWEEP: Duration = Duration::from_secs(10);

/// Runs the command.
pub(crate) fn run(args: &DevArgs) -> Result<(), Trouble> {
    let deployment = args.deployment();
    let project = project::find(&deployment.compile)?;
    if let Some(action) = &args.action {
        return control::send(&folder::path_for(&project)?, deployment.settings.stage.as_deref(), action);
    }

    // Other mistakes in the settings only wait for an edit. A misspelt stage needs another command.
    if deployment.settings.stage.is_some()
        && let Ok(file) = SettingsFile::read_alone(&project, &deployment.settings)
    {
        file.require_file()?;
    }

    let began = Instant::now();
    let folder = Folder::claim(&project, &deployment.settings)?;
    let mut ui = Ui::new(args.port)?;
    let must_stop = stop_at_signals()?;

    let Saved { history, aws } = folder.restore()?;
    let clouds = Clouds::new(&folder, clouds::python_for(&project)?, aws)?;
    let memory = Memory::read(folder.state("files"), history.signing_secret.clone())?;
    let mut releaser = Releaser {
        project: &project,
        args: &deployment,
        folder: &folder,
        clouds: &clouds,
        must_stop: &must_stop,
        history,
        memory,
    };
    let control = Control::listen(&folder)?;

    let ended = thread::scope(|scope| {
        scope.spawn(|| serve(&clouds, &control, Logs::new(folder.logs()), &must_stop));
        let ended = release_after_each_edit(&mut releaser, &mut ui, began);
        must_stop.store(true, Ordering::SeqCst);
        ended
    });

    drop(ui);
    let Releaser { history, .. } = releaser;
    if let (Some(aws), Ok(())) = (clouds.stop(), &ended) {
        folder.save(&Saved { history, aws })?;
    }
    ended
}

fn stop_at_signals() -> Result<Arc<AtomicBool>, Trouble> {
    let must_stop = Arc::<AtomicBool>::default();
    for signal in [SIGINT, SIGTERM, SIGHUP] {
        signal_hook::flag::register(signal, must_stop.clone())
            .map_err(|error| Trouble::of("handle signals", &error))?;
    }
    Ok(must_stop)
}

fn release_after_each_edit(releaser: &mut Releaser<'_>, ui: &mut Ui, began: Instant) -> Result<(), Trouble> {
    let here = env::current_dir().map_err(|error| Trouble::of("find the current folder", &error))?;
    let settings = settings_file::path(releaser.project, &releaser.args.settings);
    let preview = releaser.args.settings.stage.as_deref().and_then(Preview::named);
    let bases = [None, preview.map(|preview| preview.kind())]
        .map(|stage| releaser.project.root.join(file_name(stage)));
    let mut watch = Watch::new(releaser.project, here, bases.into_iter().chain([settings]));
    let mut down = releaser.clouds.down(true);
    let (mut is_due, mut is_first, mut has_failed, mut has_said_why_it_waits) = (true, true, false, false);

    while !releaser.must_stop.load(Ordering::SeqCst) {
        releaser.clouds.check()?;
        ui.check();

        // The last release may have failed for the lack of a cloud that is back.
        let has_cloud_returned = std::mem::replace(&mut down, releaser.clouds.down(true)).len() > down.len();
        is_due |= has_cloud_returned && (has_failed || releaser.has_to_catch_up());

        let check_began = Instant::now();
        let has_changed = watch.has_changed();
        let pause = WATCH.max(check_began.elapsed() * PAUSE_PER_CHECK);

        if has_changed && (has_failed || !is_first) {
            // An editor or git may still be writing other files, so the release begins when a check finds nothing new. The first
            // release does not wait: until a build has named the sources, any file counts, even one that never stops changing.
            is_due = true;
        } else if is_due && let Some(home) = releaser.lost_home() {
            if !std::mem::replace(&mut has_said_why_it_waits, true) {
                say(&format!("The release waits until {home}, the home cloud, is up again."));
            }
        } else if is_due {
            let occasion = if is_first { Occasion::Start(began) } else { Occasion::Edit(Instant::now()) };
            let released = releaser.release(&mut watch, ui, occasion);
            (is_due, has_failed, has_said_why_it_waits) = (false, released.is_err(), false);

            match released {
                Ok(()) => is_first = false,
                Err(Failure::OfEmulators(trouble)) => return Err(trouble),
                // Ctrl-C has also reached cargo.
                Err(Failure::OfPackage(_)) if releaser.must_stop.load(Ordering::SeqCst) => {}
                Err(Failure::OfPackage(trouble)) => {
                    say(trouble.lines().trim_end());
                    say(if is_first { "Waiting for an edit." } else { "The last release keeps running." });
                }
            }
        }
        thread::sleep(pause);
    }
    Ok(())
}

/// Does all that must go on during a release.
fn serve(clouds: &Clouds, control: &Control, mut logs: Logs, must_stop: &AtomicBool) {
    let mut swept = Instant::now();

    while !must_stop.load(Ordering::SeqCst) {
        if swept.elapsed() > SWEEP {
            swept = Instant::now();
            clouds.fire_timers();
        }
        clouds.deliver_uploads();
        control.serve(clouds);
        logs.print_new_lines();
        thread::sleep(POLL);
    }
}
