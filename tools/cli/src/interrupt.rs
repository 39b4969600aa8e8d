//! Handles Ctrl-C, a closed terminal and SIGTERM: says what happens to the run, and ends the process.
//! Acknowledged writes are on disk, so there is nothing to clean up.

use std::{sync::mpsc, thread};

use futures_util::future::join;

#[cfg(unix)]
use super::exit::HUNG_UP;
use super::exit::{INTERRUPTED, TERMINATED};

/// From now on, Ctrl-C, SIGHUP and SIGTERM call `say` and end the process. This uses a separate thread,
/// because user functions may keep all others busy.
pub(super) fn on_interrupt(say: impl FnOnce() + Send + 'static) {
    let (registering, registered) = mpsc::channel::<()>();
    let listen = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build();
        let Ok(runtime) = runtime else { return };
        // The first poll of `signal` registers the handlers.
        if let (Some(code), ()) = runtime.block_on(join(signal(), async { drop(registering) })) {
            say();
            std::process::exit(i32::from(code));
        }
    };
    // Without the thread, Ctrl-C still ends the process, but silently.
    let _ = thread::Builder::new().name("interrupt".to_owned()).spawn(listen);
    let _ = registered.recv();
}

/// Waits for a signal. Returns the exit code for it.
#[cfg(unix)]
async fn signal() -> Option<u8> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut terminate = signal(SignalKind::terminate()).ok()?;
    let mut hang_up = if ignores_hang_up() { None } else { signal(SignalKind::hangup()).ok() };
    let hung_up = async {
        match &mut hang_up {
            Some(hang_up) => hang_up.recv().await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        interrupted = tokio::signal::ctrl_c() => interrupted.is_ok().then_some(INTERRUPTED),
        _ = terminate.recv() => Some(TERMINATED),
        _ = hung_up => Some(HUNG_UP),
    }
}

/// Whether the process must survive a closed terminal, as `nohup` requests. Only Linux can tell; elsewhere
/// this leaves the signal alone.
#[cfg(unix)]
fn ignores_hang_up() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|signals| u64::from_str_radix(signals.trim(), 16).ok());
    // Bit 0 is signal 1, which is SIGHUP.
    ignored.is_none_or(|signals| signals & 1 != 0)
}

#[cfg(not(unix))]
async fn signal() -> Option<u8> {
    let _ = TERMINATED;
    tokio::signal::ctrl_c().await.is_ok().then_some(INTERRUPTED)
}
