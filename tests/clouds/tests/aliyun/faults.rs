//! Tries every single fault in small runs with their rows in TableStore and their objects on OSS.

use std::fmt::Debug;

use jointlambda::Workflow;
use jointlambda_cloud_tests::{
    shapes::aliyun::{self, heavy::Heavy},
    single_fault_tests,
    trials::Subject,
};

use crate::wire::Real;

fn survives<W: Workflow>(input: W::Input)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    Subject::<W>::new(Real::start().services::<W>(), input).survives_single_faults();
}

single_fault_tests!(survives, aliyun);

#[test]
fn a_row_that_is_an_object_survives_every_single_fault() {
    survives::<Heavy>(60_000);
}

#[test]
fn an_argument_that_is_an_object_survives_every_single_fault() {
    survives::<Heavy>(200_000);
}
