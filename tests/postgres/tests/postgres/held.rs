//! Calls that run until a test lets them return, and a way to wait for a state of the database.

use std::fs;

use jointlambda_postgres_tests::{
    deployment::{AGAIN, TIMEOUT},
    postgres::Postgres,
};
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

/// The events of the function that takes until there is a file.
pub(crate) const HELD: &str = "from jl.events where leased and function like '%hold'";

/// A call that takes until it is told to return.
pub(crate) struct Held(TempDir);

impl Held {
    pub(crate) fn new() -> Self {
        Held(tempfile::tempdir().expect("there is room for a folder"))
    }

    pub(crate) fn input(&self) -> (u64, u64, String) {
        (7, 0, self.file())
    }

    pub(crate) fn file(&self) -> String {
        self.0.path().join("go on").display().to_string()
    }

    pub(crate) fn let_go(&self) {
        fs::write(self.file(), "").expect("it can be written");
    }
}

/// Waits until SQL says that something is true.
pub(crate) async fn until(server: &Postgres, sql: &str) {
    eventually(sql, || server.ask(sql) == "t").await;
}

/// Waits until something is true. `what` names it in the failure.
pub(crate) async fn eventually(what: &str, is_true: impl Fn() -> bool) {
    let becomes_true = async {
        while !is_true() {
            sleep(AGAIN).await;
        }
    };
    timeout(TIMEOUT, becomes_true).await.unwrap_or_else(|_| panic!("it is never true: {what}"));
}
