//! Holds the tables in the documents to their commands. Virtual time makes each figure exact.

use crate::{
    budget, delays, features, limits,
    markdown::{GUIDE, README, assert_documented},
    outage, paper, waits, ways, wide,
};

#[test]
fn the_costs_of_a_million_runs() {
    assert_documented(GUIDE, &ways::table(&[32]));
}

#[test]
fn the_costs_of_features() {
    assert_documented(GUIDE, &features::table());
}

#[test]
fn the_delays_of_a_client() {
    assert_documented(GUIDE, &delays::table());
}

#[test]
fn the_times_of_wide_maps() {
    assert_documented(GUIDE, &wide::table());
}

#[test]
fn the_rates_of_a_limit() {
    assert_documented(GUIDE, &limits::table(&limits::SHORT_LOADS));
}

#[test]
fn the_loss_of_a_cloud() {
    assert_documented(GUIDE, &outage::table());
}

#[test]
fn the_comparison_with_the_paper() {
    assert_documented(GUIDE, &paper::headline_tables());
}

#[test]
fn the_table_operations_of_a_run() {
    assert_documented(README, &budget::table());
}

#[test]
fn the_table_operations_of_a_wait() {
    assert_documented(README, &waits::table());
}
