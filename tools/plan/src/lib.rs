//! Chooses a cloud and a memory size for every function of a workflow, and a cloud for the rows where its
//! branches meet. It finds the cheapest plan within a time, the fastest plan for a price, or all
//! Pareto-optimal plans.
//!
//! The crate is pure. It uses only the [`Definition`](jointlambda_runtime::definition::Definition) of a
//! workflow and measurements of its runs ([`Inputs`]).
//!
//! - `flow` follows the outline: which part comes after which, and how often.
//! - `model` calculates the time and cost of each step from the clouds at its two ends.
//! - `search` finds the exact Pareto front. A workflow function is code without `goto`, so the choices inside
//!   one part of it depend on few functions outside.
//! - `savings` tries edits of the source that no plan can make.
//!
//! Times are averages, which add up. Quantiles do not add up: for these, `PROGRAM plan` runs the plans on
//! embedded clouds.
//!
//! Tests hold the predictions for chains and maps to 2 % for the mean time, 5 % for the 95th percentile, and 1 % for the price.
//! Waits are rough: their price is that of a write to the run's row.

mod allowed;
mod billing;
mod chunks;
mod flow;
mod front;
mod inputs;
mod measure;
mod model;
mod order;
mod place;
mod planner;
pub mod problem;
mod quorum;
mod savings;
mod search;
mod steps;

pub use allowed::{NoPlace, allowed};
pub use inputs::{CHARGES, CloudInput, Figure, Inputs, Latency, NodeInput, Origin, Step, Took};
pub use place::{Place, Seat};
pub use planner::{Front, Goal, Margin, Move, OutOfReach, Plan, Planner};
pub use savings::{Edit, Saving, savings};
pub use search::{Choice, Solution};
