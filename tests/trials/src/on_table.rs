//! A workflow of one cloud whose rows are in any table.

use std::sync::Arc;

use jointlambda::{Client, Options, Workflow};
use jointlambda_local::{
    LocalClouds,
    embedded::{add_children, config_of},
};
use jointlambda_runtime::{
    Runtime,
    backend::{Backend, Table},
    untyped::AnyWorkflow,
};

/// Embedded functions that serve `W` with this table, and their client. Nothing sweeps.
pub fn with_table<W: Workflow>(
    table: impl FnOnce(Arc<dyn Table>) -> Arc<dyn Table>,
) -> (LocalClouds, Client<W>) {
    let (clouds, client, _) = with_sweeper(table);
    (clouds, client)
}

/// The same, with a runtime that the test can let sweep.
pub fn with_sweeper<W: Workflow>(
    table: impl FnOnce(Arc<dyn Table>) -> Arc<dyn Table>,
) -> (LocalClouds, Client<W>, Runtime) {
    let mut config = config_of(W::definition());
    add_children(AnyWorkflow::of::<W>(), &mut config);
    let clouds = LocalClouds::new(config).expect("it is in memory");
    let embedded = clouds.backends().remove(0);
    let backends = vec![Backend { table: table(embedded.table.clone()), ..embedded }];
    let runtime = Runtime::new::<W>(backends.clone(), Options::default());
    clouds.serve(0, runtime.clone().with_children());
    (clouds, Client::new(backends, Options::default()), runtime)
}
