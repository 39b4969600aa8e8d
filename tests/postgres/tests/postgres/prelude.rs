//! What most tests use.

pub(crate) use jointlambda_postgres_tests::{
    deployment::*,
    till::{AMOUNTS, Till, calls},
    workflows::{count::Count, hazard::Hazard, mailing::Mailing, odd::Odd, sizes::Sizes, sums::Sums},
};
pub(crate) use jointlambda_server::{SCHEMA, Settings, Workers};
pub(crate) use jointlambda_test_support::{
    eventually, free_address, in_time,
    pgbouncer::PgBouncer,
    postgres::{Disk, Postgres},
    program::Program,
};

pub(crate) use crate::{held::*, helper::*, sql::*};
