//! A workflow of one cloud whose rows are in any table.

use std::sync::Arc;

use jointlambda::{Client, Options, Workflow};
use jointlambda_local::{LocalClouds, embedded::config_of};
use jointlambda_runtime::{
    Runtime,
    backend::{Backend, Table},
};

/// Embedded functions that serve `W` with this table, and their client. Nothing sweeps.
pub fn with_table<W: Workflow>(
    table: impl FnOnce(Arc<dyn Table>) -> Arc<dyn Table>,
) -> (LocalClouds, Client<W>) {
    let clouds = LocalClouds::new(config_of(W::definition())).expect("it is in memory");
    let embedded = clouds.backends().remove(0);
    let backends = vec![Backend { table: table(embedded.table.clone()), ..embedded }];
    clouds.serve(0, Runtime::new::<W>(backends.clone(), Options::default()).with_children());
    (clouds, Client::new(backends, Options::default()))
}
