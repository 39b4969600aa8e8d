//! `cargo jointlambda`: turns a workflow into files that Terraform applies, and has Terraform apply them.
//!
//! The tool knows nothing about a workflow. It asks the program that `jointlambda::serve!` makes for a
//! description of itself (`--describe`), and inspects the program for its needs. It has no cloud's SDK, so a release
//! reaches the accounts through the package's own CLI.
//!
//! Each module imports only those below it:
//!
//! | module | what it does |
//! |---|---|
//! | `commands` | takes flags, and prints text |
//! | `release` | changes what is deployed, in accounts or on emulators, by one procedure |
//! | `render` | turns a deployment into files |
//! | `deployment` | holds everything that is deployed, as one value |
//! | `package` | compiles the package, and reads its settings and its description |

// The layers, from the lowest to the highest. The test of the structure reads these groups.
mod digits;
mod terminal;
mod trouble;

mod package;

mod deployment;

mod render;

mod release;

mod commands;
#[doc(hidden)]
pub mod private;

pub use self::commands::run;
