//! Finds and kills the processes of functions.

use std::{
    fs,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

/// How often to look for one.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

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

/// Waits until there is such a process.
///
/// # Panics
/// If there is none within `patience`.
pub async fn wait_for(program: &Path, marks: &[&str], patience: Duration) -> u32 {
    let began = Instant::now();
    loop {
        if let Some(found) = running(program, marks).first() {
            return *found;
        }
        assert!(began.elapsed() < patience, "no process of {} runs", program.display());
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Kills a process like `kill -9`. Returns whether it existed.
pub fn kill(pid: u32) -> bool {
    let killed = Command::new("kill").args(["-9", &pid.to_string()]).output();
    killed.is_ok_and(|output| output.status.success())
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
