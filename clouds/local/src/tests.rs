//! Tests of the crate's public interface. They share one executable with the unit tests.

mod clouds;
mod conformance;
mod conformance_finds_faults;
mod disk;
mod limits;
