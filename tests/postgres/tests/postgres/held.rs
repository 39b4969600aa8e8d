//! Calls that run until a test lets them return.

use std::fs;

use tempfile::TempDir;

/// The events of the function that takes until there is a file.
pub(crate) const HELD: &str = "from jl.events where leased and function like '%hold'";
/// A file that holds no call.
pub(crate) const FREE: &str = "/dev/null";

/// A call that takes until it is told to return.
pub(crate) struct Held(TempDir);

impl Held {
    pub(crate) fn new() -> Self {
        Held(tempfile::tempdir().expect("there is room for a folder"))
    }

    pub(crate) fn input(&self) -> (u64, String) {
        (7, self.file())
    }

    pub(crate) fn file(&self) -> String {
        self.0.path().join("go on").display().to_string()
    }

    pub(crate) fn let_go(&self) {
        fs::write(self.file(), "").expect("it can be written");
    }
}
