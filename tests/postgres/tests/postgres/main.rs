//! Tests of workflows on a server of your own, with a real PostgreSQL. `tests/install` installs it if
//! it is missing.

mod apps;
mod backlog;
mod children;
mod contract;
mod crashes;
mod databases;
mod draining;
mod encrypted;
mod faults;
mod groups;
mod hand_off;
mod held;
mod http;
mod identity;
mod leases;
mod lists;
mod poison;
mod pooled;
mod quorum;
mod refusals;
mod scale;
mod schedules;
mod service;
mod shards;
mod started;
mod together;
mod transactions;
mod versions;
