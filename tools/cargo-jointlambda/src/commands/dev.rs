//! `cargo jointlambda dev`: runs the package's cloud binaries on emulators, and releases again after each edit.
//!
//! The main thread compiles and releases: see [`release`]. A second thread keeps serving meanwhile. It prints the [`logs`], fires the
//! timers and triggers of the [`clouds`], and takes the commands of [`control`], such as `dev down`.

mod clouds;
mod control;
mod folder;
mod logs;
mod release;
mod settings;
mod ui;
mod watch;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

use self::{
    clouds::Clouds,
    control::Control,
    folder::{Folder, Saved},
    logs::Logs,
    release::{Failure, Releaser},
    ui::Ui,
    watch::Watch,
};
use crate::{args::DevArgs, deploy::say, project, trouble::Trouble};

const POLL: Duration = Duration::from_millis(50);
/// How often the sources are checked for an edit.
const WATCH: Duration = Duration::from_millis(150);
/// How often the sweepers run. On a real cloud it is once a minute, which is too long to watch.
const SWEEP: Duration = Duration::from_secs(10);

/// Runs the command.
pub(crate) fn run(args: &DevArgs) -> Result<(), Trouble> {
    let deployment = args.deployment();
    let project = project::find(&deployment.compile)?;
    if let Some(action) = &args.action {
        return control::send(&folder::path_for(&project)?, action);
    }

    let began = Instant::now();
    let folder = Folder::claim(&project)?;
    let mut ui = Ui::new(args.port)?;
    let must_stop = stop_at_signals()?;

    let Saved { history, aws } = folder.restore()?;
    let clouds = Clouds::new(&folder, clouds::python_for(&project)?, aws)?;
    let mut releaser =
        Releaser { project: &project, args: &deployment, folder: &folder, clouds: &clouds, history };
    let control = Control::listen(&folder)?;

    let ended = thread::scope(|scope| {
        scope.spawn(|| serve(&clouds, &control, Logs::new(folder.logs()), &must_stop));
        let ended = release_after_each_edit(&mut releaser, &mut ui, &must_stop, began);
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

fn release_after_each_edit(
    releaser: &mut Releaser<'_>,
    ui: &mut Ui,
    must_stop: &AtomicBool,
    began: Instant,
) -> Result<(), Trouble> {
    let mut watch = Watch::new(releaser.project);
    let (mut is_due, mut is_first, mut has_said_why_it_waits) = (true, true, false);

    while !must_stop.load(Ordering::SeqCst) {
        releaser.clouds.check()?;
        ui.check();

        if watch.has_changed() {
            // An editor or git may still be writing other files, so the release begins when a check finds nothing new.
            is_due = true;
        } else if is_due && releaser.clouds.has_stores_down() {
            if !std::mem::replace(&mut has_said_why_it_waits, true) {
                say("The release waits until all stores are up again.");
            }
        } else if is_due {
            (is_due, has_said_why_it_waits) = (false, false);
            let edited = Instant::now();

            match releaser.release(&mut watch) {
                Ok(release) => {
                    ui.restart(&release.cli);
                    match std::mem::take(&mut is_first) {
                        true => release.introduce(ui.url(), releaser.clouds, began.elapsed()),
                        false => release.announce(edited.elapsed()),
                    }
                    releaser.prune(release)?;
                }
                // Ctrl-C has also reached cargo.
                Err(_) if must_stop.load(Ordering::SeqCst) => {}
                Err(Failure::OfEmulators(trouble)) => return Err(trouble),
                Err(Failure::OfPackage(trouble)) => {
                    say(trouble.lines().trim_end());
                    say(if is_first { "Waiting for an edit." } else { "The last release keeps running." });
                }
            }
        }
        thread::sleep(WATCH);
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
