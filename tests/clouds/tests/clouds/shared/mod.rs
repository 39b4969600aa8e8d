//! The tests that are the same for both providers. The module above names the account and the workflows.

mod browser;
mod contract;
mod forged;
mod golden;
mod runs;
mod waits;

use super::{Approval, Chain, Cloud, OPERATIONS, Received, Served, Stages, Steps, Waits, orders};
