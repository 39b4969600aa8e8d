//! What the suites share. Everything that listens does so on loopback, and ends when its value is dropped.

#[cfg(feature = "postgres")]
pub mod certificates;
pub mod emulator;
pub mod generated;
pub mod newcomer;
#[cfg(feature = "postgres")]
pub mod pgbouncer;
mod ports;
#[cfg(feature = "postgres")]
pub mod postgres;
pub mod program;
pub mod proxy;
mod seed;
pub mod shell;
pub mod terraform;
#[cfg(feature = "traces")]
pub mod traces;
mod wait;
#[cfg(feature = "yaml")]
pub mod yaml;

pub use self::{
    ports::free_address,
    seed::{number, seed},
    wait::{PATIENCE, Probe, eventually, eventually_blocking, in_time},
};

/// The root of this repository.
pub const WORKSPACE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// Cargo's target folder, into which `cargo xtask` also installs tools.
pub fn target_folder() -> std::path::PathBuf {
    let target = std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
    std::path::Path::new(WORKSPACE).join(target)
}
