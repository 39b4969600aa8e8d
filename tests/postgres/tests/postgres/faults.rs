//! Tries every single fault in small runs with their rows and objects in PostgreSQL.

use std::{
    fmt::Debug,
    sync::LazyLock,
    time::{SystemTime, UNIX_EPOCH},
};

use jointlambda::Workflow;
use jointlambda_trials::{
    real::{Services, Subject},
    single_fault_tests,
    small::server::{self, heavy::Heavy},
};

use crate::prelude::*;

/// The threads for the requests.
static REAL: LazyLock<tokio::runtime::Runtime> = LazyLock::new(|| {
    let threads = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    threads.expect("threads can be started")
});

fn survives<W: Workflow>(input: W::Input)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    let server = Postgres::shared();
    server.ask(SCHEMA);
    let backend = connected::<W>(&server.address()).backend;
    let epoch = SystemTime::now().duration_since(UNIX_EPOCH).expect("it is later");
    let services = Services {
        name: "PostgreSQL",
        table: backend.table,
        objects: Some(backend.objects),
        real: REAL.handle().clone(),
        epoch_ms: epoch.as_millis() as u64,
    };
    Subject::<W>::new(services, input).survives_single_faults();
}

single_fault_tests!(survives, server);

#[test]
fn an_argument_that_is_an_object_survives_every_single_fault() {
    survives::<Heavy>(200_000);
}
