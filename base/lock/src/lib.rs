//! The lock file of a workflow. It describes each released definition, so that a later binary can read its runs.
//!
//! This crate is data and rules: [`File`] is the format, [`File::record`] adds a definition, and [`Move`] says how a run
//! gets from one definition to the current one. It does no IO, and sees no run.
//!
//! Each call, wait and fan-in is a *site*, whose id is the same in all definitions. So any two definitions pair without a map, in
//! both directions. A checksum covers the parts of the file that users do not edit.

mod detour;
mod file;
mod fill;
mod forget;
mod lifecycle;
mod pair;
mod passed;
mod plan;
mod record;
mod review;
mod routes;
mod topics;
mod tree;
mod version;

pub use detour::Detour;
pub use file::{Error, File};
pub use passed::{Compiled, Passed};
pub use plan::{Conversion, Function, Input, Move, Plan, Recipe, Refusal};
pub use record::Recorded;
pub use review::{Review, Trial, Verdict};
pub use version::{Around, Details, Hash, Kind, Site, Variable, Version};
