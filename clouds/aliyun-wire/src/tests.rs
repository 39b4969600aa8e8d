//! Tests of the crate's public interface. They share one executable with the unit tests.

mod untrusted;
mod vectors;
