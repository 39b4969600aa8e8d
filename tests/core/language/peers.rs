//! What other engines' public test suites require of waits, signals, polling, and the completion of a group of
//! calls, as tests of jointlambda.
//!
//! The suites are AWS's conformance tests of durable functions (a68f527), Restate's `sdk-test-suite` (5692c95)
//! and Temporal's `features` (98d4694). They drive other services, so they cannot run here themselves.

mod answers;
mod completion;
mod polls;
mod waits;
