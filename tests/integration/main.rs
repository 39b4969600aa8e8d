//! Tests the features of runs as a user sees them, the CLI, and the structure of the repository.

mod api;
mod bills;
mod command;
mod described_deadlines;
mod documents;
mod release_930fd55;
mod release_a99bd8b;
mod runs;
mod scenarios;
mod slow_tables;
mod structure;
mod trace;
mod upgrade;
