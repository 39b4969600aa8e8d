//! What a database records about itself and its deployments.

pub(crate) mod configured;
pub(crate) mod diagnosis;
mod gauges;
pub(crate) mod identity;
mod listening;
pub(crate) mod metrics;
pub(crate) mod moved;
pub(crate) mod presence;
pub(crate) mod renamed;
pub(crate) mod schema;
pub(crate) mod stage;
pub(crate) mod turn;
