//! Features of runs through long times, outages and damage. `tests/integration` has their short tests.

mod busy_limits;
mod damage;
mod deadlines;
mod limits;
mod mixed_limits;
mod schedules;
mod stopping;
