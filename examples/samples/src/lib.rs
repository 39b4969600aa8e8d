//! Six workflows that services need, and recipes for common problems. Each has its tests beside it.

pub mod agent;
pub mod approvals;
pub mod crawler;
pub mod debounce;
pub mod expense;
pub mod invoice;
pub mod order;
pub mod poll_helper;
pub mod polling;
pub mod saga;
pub mod shared_batch;
pub mod shared_steps;
pub mod stock;
pub mod subscription;
pub mod tender;
pub mod tour;
pub mod try_finally;
pub mod two_clouds;
