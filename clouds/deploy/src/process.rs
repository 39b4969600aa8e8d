//! The process of a deployed function: its threads, and its restart.

use std::{collections::BTreeMap, env, io, process::Command, thread};

use jointlambda_runtime::current::{functions_left, run_functions_on};
use tokio::runtime::{Builder, Runtime};

/// Set in a process that has replaced one in the middle of an invocation.
const RESTARTED: &str = "JOINTLAMBDA_RESTARTED";

/// The threads that run a function and the requests beside it. There are at least two, also with one processor:
/// a function that computes or blocks must not stall DNS, TLS and timeouts.
///
/// # Errors
/// The system starts no threads.
pub fn threads() -> io::Result<Runtime> {
    let workers = thread::available_parallelism().map_or(1, usize::from).max(2);
    Builder::new_multi_thread().worker_threads(workers).enable_all().build()
}

/// Runs the loop of a process that handles one event at a time. The protocol and its requests stay on the calling thread, because
/// waking another thread for each request costs about as much as the request. The user's functions get [`threads`] of their own, so
/// the calling thread notices the timeout of a function that blocks.
///
/// # Errors
/// The system starts no threads.
pub fn serve_on_this_thread<T>(events: impl Future<Output = T>) -> io::Result<T> {
    let functions = threads()?;
    run_functions_on(functions.handle().clone());

    let served = Builder::new_current_thread().enable_all().build()?.block_on(events);
    functions.shutdown_background();
    Ok(served)
}

/// Whether a user's function still runs although its call is over. Only the end of the process stops it. Otherwise
/// it would continue during later events, with its side effects.
pub fn has_runaway_function() -> bool {
    let has = functions_left() > 0;
    if has {
        tracing::warn!(
            "a function does not await and still runs after its call is over: restarting the process"
        );
    }
    has
}

/// Replaces this process after an event, with a new start of its binary. Returns only on failure.
pub fn restart() -> io::Error {
    restart_with([(RESTARTED.to_owned(), "true".to_owned())].into())
}

/// Whether this process has replaced another after an event. On Lambda, the time of that event still runs.
pub fn is_restarted() -> bool {
    env::var_os(RESTARTED).is_some()
}

/// Replaces this process with a new start of its binary, with more variables. Returns only on failure.
pub(crate) fn restart_with(variables: BTreeMap<String, String>) -> io::Error {
    match own_command() {
        Ok(mut command) => replace(command.envs(variables)),
        Err(error) => error,
    }
}

/// The command that has started this process.
pub(crate) fn own_command() -> io::Result<Command> {
    let mut command = Command::new(env::current_exe()?);
    command.args(env::args_os().skip(1));
    Ok(command)
}

/// Replaces this process with a command. Returns only on failure.
#[cfg(unix)]
fn replace(command: &mut Command) -> io::Error {
    std::os::unix::process::CommandExt::exec(command)
}

/// Functions run on Linux. Clients on other systems link this crate too.
#[cfg(not(unix))]
fn replace(_: &mut Command) -> io::Error {
    io::ErrorKind::Unsupported.into()
}
