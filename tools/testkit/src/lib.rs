//! Tools for tests of jointlambda: faults at every operation of a run, the contract of backends as checks,
//! layers over backends, and a sample definition.

pub mod conformance;
pub mod fault;
pub mod layer;
#[doc(hidden)]
pub mod sample;
