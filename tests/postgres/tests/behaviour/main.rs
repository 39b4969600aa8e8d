//! The shapes of the behaviour suite on PostgreSQL: whatever the shape, the distributed run gives what the direct call gives.
//!
//! Time is real here. So the five shapes of `tests/it/waits.rs` cannot run:
//!
//! | shape | waits for |
//! |---|---|
//! | `a_pause_anywhere` | pauses of over 30 minutes in all |
//! | `nobody_answers` | answers that time out after 40 minutes in all |
//! | `in_time_or_not` | a time limit of 10 s, on a call that keeps its worker for 10 minutes |
//! | `kept_in_whatever_holds_them` | pauses and answers for about two hours |
//! | `a_race_with_the_clock` | a pause of 10 minutes |
//!
//! Their times must be longer than a fault can delay a call. `short_waits.rs` has waits of a second instead.
//! All other shapes run, and a test checks that.

use std::{
    fmt::Debug,
    fs,
    path::Path,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use jointlambda::Workflow;
use jointlambda_server::Workers;
use jointlambda_postgres_tests::{
    deployment::{TIMEOUT, client, settings},
    postgres::{Disk, Postgres},
};
use tokio::{runtime, time::timeout};

/// The test of a workflow of `shape!`.
macro_rules! shape_tests {
    ($workflow:ident($($input:expr),+)) => {
        #[test]
        fn agrees() {
            crate::agree::<$workflow>(module_path!(), [$($input),+]);
        }
    };
}

#[macro_use]
#[path = "../../../it/shape.rs"]
mod shape;

#[path = "../../../it/batches/shapes.rs"]
mod batches;
#[path = "../../../it/catching/shapes.rs"]
mod catching;
#[path = "../../../it/choice.rs"]
mod choice;
#[path = "../../../it/chunks/shapes.rs"]
mod chunks;
#[path = "../../../it/control_flow.rs"]
mod control_flow;
#[path = "../../../it/corners.rs"]
mod corners;
#[path = "../../../it/errors.rs"]
mod errors;
#[path = "../../../it/fan_out.rs"]
mod fan_out;
#[path = "../../../it/glue.rs"]
mod glue;
#[path = "../../../it/joins.rs"]
mod joins;
#[path = "../../../it/limited/shapes.rs"]
mod limited;
#[path = "../../../it/loops.rs"]
mod loops;
#[path = "../../../it/mixed.rs"]
mod mixed;
#[path = "../../../it/order.rs"]
mod order;
#[path = "../../../it/ordinary.rs"]
mod ordinary;
#[path = "../../../it/pure/shapes.rs"]
mod pure;
#[path = "../../../it/sequence.rs"]
mod sequence;
mod short_waits;

#[test]
fn only_the_shapes_that_wait_long_are_left_out() {
    let mut paths = vec![Path::new("../it").to_owned()];
    let mut left_out = Vec::new();
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
            continue;
        }
        let has_shapes = fs::read_to_string(&path).is_ok_and(|text| text.contains("shape! {"));
        if has_shapes && !include_str!("main.rs").contains(&format!("\"../../{}\"", path.display())) {
            left_out.push(path.display().to_string());
        }
    }
    assert_eq!(left_out, ["../it/waits.rs"], "give the shapes a file of their own, and name it here");
}

/// The server of all tests that run at the moment. It ends with the last of them.
fn server() -> Arc<Postgres> {
    static SHARED: Mutex<Weak<Postgres>> = Mutex::new(Weak::new());
    let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
    shared.upgrade().unwrap_or_else(|| {
        let server = Arc::new(Postgres::start_with(Disk::IsQuick, &["max_connections=500"]));
        *shared = Arc::downgrade(&server);
        server
    })
}

/// Runs `W` on each input, plain and on a server, and compares.
fn agree<W: Workflow>(name: &str, inputs: impl IntoIterator<Item = W::Input>)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    let server = server();
    let threads = runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    threads.expect("threads can be started").block_on(async {
        let workers = Workers::start::<W>(settings(&server.address())).await.expect("they start");
        let client = client::<W>(&server.address());
        for (number, input) in inputs.into_iter().enumerate() {
            let plain = W::plain(input.clone()).await;
            let run = client.start(&format!("{name} {number}"), input).await.expect("it starts");
            let got = timeout(TIMEOUT, client.result(&run)).await.expect("it ends");
            assert_eq!(got.expect("it returns"), plain, "input {number}");
        }
        workers.stop().await;
    });
}
