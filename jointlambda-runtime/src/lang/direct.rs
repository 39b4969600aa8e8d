//! The runs of a direct call: the workflow function itself, and its children. Only the test kit gives them keys, and
//! takes messages from one to another.

use futures_util::future::LocalBoxFuture;

use super::child::{MAX_DEPTH, too_deep};

tokio::task_local! {
    static RUN: DirectRun;
}

/// The workflow and the key of a run.
pub type Address = (&'static str, String);

/// What starts a run.
#[cfg_attr(not(feature = "testing"), expect(dead_code, reason = "only the test kit reads it"))]
pub enum Starter {
    /// A parent, with its address if it has one.
    Parent(Option<Address>),
    /// A `detach`.
    Detach,
}

struct DirectRun {
    /// How many ancestors it has. A detached run has none.
    depth: u32,
    address: Option<Address>,
}

impl Drop for DirectRun {
    fn drop(&mut self) {
        #[cfg(feature = "testing")]
        if let Some((rig, address)) = super::rig::rig().zip(self.address.as_ref()) {
            rig.end(address);
        }
    }
}

/// The depth of a child that begins now.
///
/// # Panics
/// If that is too deep.
pub(super) fn depth_of_child(name: &str) -> u32 {
    let depth = RUN.try_with(|run| run.depth + 1).unwrap_or(1);
    assert!(depth <= MAX_DEPTH, "{}", too_deep(name));
    depth
}

/// Makes a future a run of its own.
pub fn run<'a, T: 'a>(
    depth: u32,
    address: Option<Address>,
    run: LocalBoxFuture<'a, T>,
) -> LocalBoxFuture<'a, T> {
    Box::pin(RUN.scope(DirectRun { depth, address }, run))
}

/// The run that this task is in, if it has a key.
pub(super) fn address() -> Option<Address> {
    RUN.try_with(|run| run.address.clone()).ok()?
}

pub(super) fn key() -> Option<String> {
    address().map(|(_, key)| key)
}
