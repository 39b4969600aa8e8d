//! Helpers for the tests of servers: a PostgreSQL for each test, workflows, and programs that run them.

pub mod bank;
pub mod basket;
pub mod certificates;
pub mod deployment;
#[path = "../../cloud/src/gate.rs"]
pub mod gate;
pub mod pgbouncer;
pub mod postgres;
pub mod program;
pub mod proxy;
#[path = "../../cloud/src/shapes.rs"]
pub mod shapes;
#[path = "../../cloud/src/trials.rs"]
pub mod trials;
pub mod workflows;
