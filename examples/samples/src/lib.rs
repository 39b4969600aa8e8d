//! Six workflows that services need. Each has its tests beside it.

pub mod agent;
pub mod approvals;
pub mod expense;
pub mod order;
pub mod polling;
pub mod saga;
pub mod subscription;
