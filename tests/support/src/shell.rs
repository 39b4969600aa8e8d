//! A shell into which a test types the commands of a page of the guide, as a reader would.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    os::unix::process::CommandExt as _,
    process::{Child, Command, Stdio},
    sync::mpsc::{Receiver, channel},
    thread,
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process_group};

use crate::PATIENCE;

/// How long a command may print nothing. Cargo is silent while it compiles a large crate, beside other builds.
const LONGEST_SILENCE: Duration = PATIENCE.saturating_mul(4);

/// A running bash. Dropping it kills the shell with its background jobs.
#[derive(Debug)]
pub struct Shell {
    process: Child,
    lines: Receiver<String>,
}

impl Shell {
    /// Starts `bash`, for which the caller has set the directory and the environment.
    pub fn start(mut bash: Command) -> Self {
        bash.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = bash.spawn().expect("bash starts");

        let stdout = BufReader::new(process.stdout.take().expect("piped"));
        let (sender, lines) = channel();
        thread::spawn(move || stdout.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));

        Shell { process, lines }
    }

    /// Runs the commands of a block, if it is a `console` block.
    pub fn follow(&mut self, block: &str) {
        for step in block.strip_prefix("console").unwrap_or_default().split("\n$ ").skip(1) {
            let mut lines = step.lines();
            self.run(lines.next().expect("a command"), lines.collect());
        }
    }

    /// Waits until the command has succeeded, and each expected line has been printed. `…` stands for any text.
    pub fn run(&mut self, command: &str, mut expected: Vec<&str>) {
        println!("$ {command}");
        let stdin = self.process.stdin.as_mut().expect("piped");
        writeln!(stdin, "{{ {command}\n}} </dev/null 2>&1; echo exit code $?").expect("the shell reads");

        let mut has_ended = false;
        while !has_ended || !expected.is_empty() {
            let line =
                self.lines.recv_timeout(LONGEST_SILENCE).unwrap_or_else(|_| panic!("missing: {expected:?}"));
            println!("{line}");
            assert!(!line.starts_with("error"), "`{command}` or a background job failed");
            expected.retain(|pattern| !pattern.split('…').all(|part| line.contains(part.trim())));
            if let Some(code) = line.strip_prefix("exit code ") {
                assert_eq!(code, "0", "`{command}` failed");
                assert!(command.ends_with('&') || expected.is_empty(), "`{command}` lacks {expected:?}");
                has_ended = true;
            }
        }
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        _ = kill_process_group(Pid::from_child(&self.process), Signal::KILL);
        _ = self.process.wait();
    }
}
