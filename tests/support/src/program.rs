//! Runs programs of this package, which serve workflows in separate processes.

use std::{
    path::Path,
    process::{Child, Command, ExitStatus, Stdio},
};

use crate::eventually_blocking;

/// A process. Dropping the value ends it.
pub struct Program(Child);

impl Program {
    /// Starts a program with the address of its database.
    pub fn start(program: &str, address: &str, more: &[&str]) -> Self {
        Program::start_where(program, address, more, &[])
    }

    /// The same with variables in its environment.
    pub fn start_where(program: &str, address: &str, more: &[&str], variables: &[(&str, &str)]) -> Self {
        Program::with(program, &[&["--unsafe-database", "--database", address], more].concat(), variables)
    }

    /// Starts a program with just these arguments.
    pub fn with(program: &str, arguments: &[&str], variables: &[(&str, &str)]) -> Self {
        let mut command = Command::new(Path::new(program));
        command.envs(variables.iter().copied()).args(arguments).stdin(Stdio::null());
        Program(command.spawn().expect("it was built"))
    }

    /// Kills the process at once, whatever it is doing.
    pub fn kill(&mut self) {
        let _ = self.0.kill();
        self.0.wait().expect("it was started here");
    }

    /// Tells the process to end. Returns its exit status.
    pub fn terminate(mut self) -> ExitStatus {
        self.tell_to_end();
        self.end()
    }

    /// Tells the process to end, and does not wait for that.
    pub fn tell_to_end(&self) {
        self.signal("-TERM");
    }

    /// Has it stand still, with all its connections open.
    pub fn stop(&self) {
        self.signal("-STOP");
    }

    /// Has it go on after that.
    pub fn go_on(&self) {
        self.signal("-CONT");
    }

    fn signal(&self, signal: &str) {
        let told = Command::new("kill").args([signal, &self.0.id().to_string()]).status();
        assert!(told.is_ok_and(|status| status.success()), "it is there");
    }

    /// Waits for its end, and gives how it was.
    pub fn end(&mut self) -> ExitStatus {
        eventually_blocking("the process to end", || self.0.try_wait().expect("it was started here"))
    }

    /// Whether the process still runs.
    pub fn runs(&mut self) -> bool {
        self.0.try_wait().is_ok_and(|status| status.is_none())
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        self.kill();
    }
}
