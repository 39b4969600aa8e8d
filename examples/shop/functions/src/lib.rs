//! What the workflows of the shop share. Each module has the functions of one subject.

pub mod database;
pub mod mail;
pub mod payments;
pub mod warehouse;

/// Where functions run. A module without a workflow exports its clouds.
#[jointlambda::workflow_mod]
pub mod clouds {
    use jointlambda::Cloud;

    /// The workers beside the shop's PostgreSQL.
    pub const HOME: Cloud = Cloud::server("home");
}
