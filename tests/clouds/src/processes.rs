//! Runs commands, and finds and kills the processes of functions.

use std::{
    fs,
    net::IpAddr,
    path::Path,
    process::Command,
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process};

/// The processes that run `program` and have all `marks` in their environment.
pub fn running(program: &Path, marks: &[&str]) -> Vec<u32> {
    let runs_it =
        |pid: &u32| fs::read_link(format!("/proc/{pid}/exe")).is_ok_and(|executable| executable == program);
    with_environment(marks).into_iter().filter(runs_it).collect()
}

fn with_environment(marks: &[&str]) -> Vec<u32> {
    let is_one = |pid: &u32| {
        let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        let environment = String::from_utf8_lossy(&environment);
        marks.iter().all(|mark| environment.contains(mark))
    };
    all().filter(is_one).collect()
}

fn all() -> impl Iterator<Item = u32> {
    let entries = fs::read_dir("/proc").expect("this is Linux").flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// A process, and all that it has started.
pub fn with_descendants(pid: u32) -> Vec<u32> {
    let children = all().filter(|&other| status_of(other, "PPid:") == Some(pid.to_string()));
    children.flat_map(with_descendants).chain([pid]).collect()
}

/// Whether a process exists, and does not only wait for its parent.
pub fn is_alive(pid: u32) -> bool {
    status_of(pid, "State:").is_some_and(|state| !state.starts_with('Z'))
}

fn status_of(pid: u32, field: &str) -> Option<String> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    status.lines().find_map(|line| Some(line.strip_prefix(field)?.trim().to_owned()))
}

/// The address of each TCP socket on which one of these processes listens.
pub fn listening_addresses(pids: &[u32]) -> Vec<IpAddr> {
    const LISTENING: &str = "0A";
    let files =
        pids.iter().flat_map(|pid| fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten());
    let sockets = Vec::from_iter(files.filter_map(|file| fs::read_link(file.path()).ok()));

    let tables = ["tcp", "tcp6"]
        .map(|table| fs::read_to_string(format!("/proc/net/{table}")).unwrap_or_default())
        .concat();
    let address_in = |row: &str| {
        let columns = Vec::from_iter(row.split_whitespace());
        if columns[3] != LISTENING || !sockets.contains(&format!("socket:[{}]", columns[9]).into()) {
            return None;
        }

        // The kernel prints each word of the address in the processor's order.
        let (digits, _port) = columns[1].split_once(':')?;
        let words = (0..digits.len()).step_by(8).flat_map(|at| u32::from_str_radix(&digits[at..at + 8], 16));
        let bytes = Vec::from_iter(words.flat_map(u32::to_ne_bytes));
        <[u8; 4]>::try_from(&bytes[..])
            .map(IpAddr::from)
            .or(<[u8; 16]>::try_from(&bytes[..]).map(IpAddr::from))
            .ok()
    };
    tables.lines().filter_map(address_in).collect()
}

/// Kills a process like `kill -9`. Returns whether it existed.
pub fn kill(pid: u32) -> bool {
    signal(pid, Signal::KILL)
}

/// Sends a signal to a process. Returns whether it existed.
pub fn signal(pid: u32, signal: Signal) -> bool {
    Pid::from_raw(pid.cast_signed()).is_some_and(|pid| kill_process(pid, signal).is_ok())
}

/// Sends a signal to a process group. Returns whether the group exists.
pub fn signal_group(leader: u32, signal: Signal) -> bool {
    let leader = i32::try_from(leader).ok().and_then(rustix::process::Pid::from_raw);
    leader.is_some_and(|leader| rustix::process::kill_process_group(leader, signal).is_ok())
}

/// Runs a command to its end. Returns its exit code, its stdout and its stderr.
pub fn output(command: &mut Command) -> (Option<i32>, String, String) {
    let output = command.output().expect("it starts");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (output.status.code(), text(&output.stdout), text(&output.stderr))
}

/// Until the result is dropped, kills each process with this `mark` that uses more memory than its function has, as
/// both platforms do. It has a thread of its own, because a function may end while the test waits for something else.
#[must_use]
pub fn enforce_memory(mark: &str) -> impl Sized + use<> {
    let ((guard, dropped), mark) = (mpsc::channel::<()>(), mark.to_owned());
    thread::spawn(move || {
        while dropped.recv_timeout(Duration::from_secs(1)) == Err(RecvTimeoutError::Timeout) {
            kill_if_too_large(&mark);
        }
    });
    guard
}

fn kill_if_too_large(mark: &str) {
    for pid in all() {
        let read = |what: &str| fs::read_to_string(format!("/proc/{pid}/{what}")).unwrap_or_default();
        let status = read("status");
        let used_kb =
            status.split_once("VmRSS:").and_then(|(_, rest)| rest.split_whitespace().next()?.parse().ok());
        let used_mb: u64 = used_kb.map_or(0, |kb: u64| kb / 1024);
        // No function has less, and reading every environment would take a tenth of a core.
        let environment = if used_mb > 128 { read("environ") } else { continue };
        let limit_mb =
            environment.split('\0').find_map(|one| one.split_once("_FUNCTION_MEMORY_SIZE=")?.1.parse().ok());
        if environment.contains(mark) && limit_mb.is_some_and(|limit_mb| used_mb > limit_mb) {
            kill(pid);
        }
    }
}

/// The processor time of all threads of a process.
pub fn cpu(process: u32) -> Duration {
    let threads = fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let of_thread =
        |path: &Path| fs::read_to_string(path.join("schedstat")).ok()?.split(' ').next()?.parse::<u64>().ok();
    Duration::from_nanos(threads.filter_map(|thread| of_thread(&thread.path())).sum())
}
