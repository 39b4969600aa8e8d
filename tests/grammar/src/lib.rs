//! The library of the generated programs. It runs their workflows plain and distributed, and prints the
//! differences. The test `programs` of this package writes the programs.

pub mod given;
mod macros;
pub mod own;
mod repairs;
mod run;
mod shapes;

pub use jointlambda;
pub use run::{Program, instances, main, until_first_err};
pub use serde;
pub use tokio;
