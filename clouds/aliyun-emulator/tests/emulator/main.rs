//! The services, tested through their wire formats, and the emulator around them.

mod client;
mod command;
mod credentials;
mod faults;
mod functions;
mod instances;
mod official_tests;
mod official_writes;
mod processes;
mod sdk;
mod senders;
