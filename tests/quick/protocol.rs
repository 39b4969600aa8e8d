//! The promises of the protocol, on the embedded clouds.

mod answering;
mod backlog;
mod bounds;
mod clocks;
mod deadlines;
mod endings;
mod failover;
mod interrupted_waits;
mod long_runs;
mod moved_home;
mod one_cloud;
mod placed;
mod poison;
mod purging;
mod repeated_events;
mod rotation;
mod rows;
mod slow_tables;
mod waking;
mod warming;
