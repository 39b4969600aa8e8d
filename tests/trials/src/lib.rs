//! Runs a workflow in virtual time, and holds it to its direct call: without faults, and under schedules of faults.
//!
//! Most of it takes [`trial::Runs`], which hide the types of a workflow, so that it is compiled once.

pub mod agree;
mod deliveries;
pub mod deployments;
pub mod lifecycle;
pub mod limits;
pub mod live;
pub mod losses;
pub mod on_table;
pub mod plain;
pub mod quorum;
pub mod real;
pub mod recorder;
pub mod releases;
pub mod sampling;
pub mod search;
pub mod small;
pub mod story;
pub mod trial;
pub mod unfused;
