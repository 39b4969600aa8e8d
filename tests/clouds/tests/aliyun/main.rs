//! Tests of Alibaba Cloud on the emulator: the contracts of the Backend-Shim, the protocol under faults, and
//! deployed workflows.

mod abandoned;
mod codes;
mod contract;
mod credentials;
mod damage;
mod disorder;
mod examples;
mod faults;
mod forged;
mod golden;
mod instances;
mod logs;
mod moves;
mod optional;
mod refusals;
mod runs;
mod secrets;
mod serve;
mod waits;
mod wire;
