//! Runs commands, and finds and kills the processes of functions.

use std::{fs, path::Path, process::Command};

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
    let pids = fs::read_dir("/proc").expect("this is Linux").flatten();
    pids.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter(is_one).collect()
}

/// Kills a process like `kill -9`. Returns whether it existed.
pub fn kill(pid: u32) -> bool {
    signal(pid, Signal::KILL)
}

/// Sends a signal to a process. Returns whether it existed.
pub fn signal(pid: u32, signal: Signal) -> bool {
    Pid::from_raw(pid.cast_signed()).is_some_and(|pid| kill_process(pid, signal).is_ok())
}

/// Runs a command to its end. Returns its exit code, its stdout and its stderr.
pub fn output(command: &mut Command) -> (Option<i32>, String, String) {
    let output = command.output().expect("it starts");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (output.status.code(), text(&output.stdout), text(&output.stderr))
}

/// Kills the processes with these `marks` that use more memory than their function has, as both platforms do.
pub fn enforce_memory(marks: &[&str]) {
    for pid in with_environment(marks) {
        let read = |what: &str| fs::read_to_string(format!("/proc/{pid}/{what}")).unwrap_or_default();
        let number_after = |text: String, name: &str| {
            text.split_once(name)?
                .1
                .trim_start()
                .split(|c: char| !c.is_ascii_digit())
                .next()?
                .parse::<u64>()
                .ok()
        };
        let (limit_mb, used_kb) =
            (number_after(read("environ"), "_FUNCTION_MEMORY_SIZE="), number_after(read("status"), "VmRSS:"));
        if limit_mb.zip(used_kb).is_some_and(|(limit_mb, used_kb)| used_kb > limit_mb * 1024) {
            kill(pid);
        }
    }
}
