//! The promises of the protocol, on the embedded clouds.

mod backlog;
mod bounds;
mod clocks;
mod deadlines;
mod endings;
mod failover;
mod moved_home;
mod poison;
mod purging;
mod repeated_events;
mod rotation;
mod rows;
mod warming;
