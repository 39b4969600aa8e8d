//! Children, messages, shown state, schedules, the HTTP API and what runs share, on the embedded clouds.

mod addressed;
mod bursts;
mod children;
mod client_in_function;
mod detached_keys;
mod detached_starts;
mod events;
mod filters;
mod http;
mod lifecycle;
mod live;
mod messages;
mod parallel_tests;
mod policies;
mod randomness;
mod references;
mod schedules;
mod shown;

use jointlambda_trials::{deployments::deploy, releases::settle};
