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

    /// Another file in its folder.
    pub(crate) fn beside(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    /// Lets the calls up to this one return.
    pub(crate) fn let_go_up_to(&self, call: u64) {
        // An empty file would let all calls return.
        let next = self.beside("next");
        fs::write(&next, call.to_string())
            .and_then(|()| fs::rename(next, self.file()))
            .expect("it can be written");
    }

    pub(crate) fn let_go(&self) {
        fs::write(self.file(), "").expect("it can be written");
    }
}
