//! Checks the model in every interleaving of small runs, and shows that it finds mutants.

mod batches;
mod chunks;
mod cleanup;
mod clocks;
mod holds;
mod incarnations;
mod limited;
mod live;
mod losers;
mod mutants;
mod permits;
mod quorum;
mod runs;
mod tree;
mod versions;
mod waits;
