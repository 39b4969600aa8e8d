//! Reads that are given up, like those of functions that return before their row was read.

use std::time::Duration;

use jointlambda::RunId;
use jointlambda_runtime::{
    backend::{NewRow, Table},
    id::{Incarnation, RowKey},
};

use crate::tunnel::Tunnel;

const ROUNDS: u32 = 20;
/// The read has usually ended within this time.
const SETTLED: Duration = Duration::from_millis(20);
/// One connection for the read, and one for the write beside it. The others are for a slow machine, on which
/// several reads may still be running.
const CONNECTIONS: usize = 6;

/// Repeats this: reads a row, gives up the read once the request was sent, and writes a row. That must not
/// take a new connection each time.
///
/// # Panics
/// If it does, or if no read could be given up.
pub async fn keeps_its_connections(table: &dyn Table, tunnel: &Tunnel) {
    let (mut given_up, of) = (0, Incarnation::of(&RunId::derive("given-up", "once"), 1));
    for round in 0..ROUNDS {
        let key = RowKey::instance(&of, 0, &[round]);
        let read = table.get(&key);
        let function = async {
            for _ in 0..4 {
                tokio::task::yield_now().await;
            }
        };
        tokio::select! {
            biased;
            _ = read => {}
            () = function => given_up += 1,
        }
        let row = NewRow { expires_at: table.now() + 3_600_000, ..NewRow::default() };
        table.create(&key, row).await.expect("it is written");
        tokio::time::sleep(SETTLED).await;
    }
    assert!(given_up > ROUNDS / 2, "{given_up} of {ROUNDS} reads were given up");
    let opened = tunnel.opened();
    assert!(opened <= CONNECTIONS, "{opened} connections were opened for {ROUNDS} writes");
}
