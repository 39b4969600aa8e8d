//! Tests of the planner.

mod costs;
mod exact;
mod smart_grid;
