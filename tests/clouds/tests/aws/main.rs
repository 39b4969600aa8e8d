//! Tests of AWS on stand-ins: the contracts of the Backend-Shim, the text of errors, the protocol under
//! faults, and deployed workflows.

use std::io::Write as _;

mod abandoned;
mod codes;
mod contract;
mod credentials;
mod deployed;
mod examples;
mod faults;
mod forged;
mod frozen;
mod golden;
mod logs;
mod refusals;
mod rights;
mod runs;
mod secrets;
mod waits;

/// Prints a line even if the test passes.
fn say(line: &str) {
    let _ = writeln!(std::io::stderr(), "{line}");
}
