//! What all clients and workers of a process share for one database: connections, and the room for events.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, Weak},
};

use tokio::sync::Notify;

use crate::{
    address::Address,
    connection::{Commits, Connector},
    lock,
    pool::Pool,
    workers::{Capacity, is_child},
};
use jointlambda_deploy::{Names, SWEEPER};

/// How many connections a process has at most, unless it asks for another number.
const CONNECTIONS: usize = 12;
/// How many more connections its queue has.
const OF_QUEUE: usize = 2;
/// More than any server accepts.
const MOST_CONNECTIONS: usize = u16::MAX as usize;

static OPEN: Mutex<Vec<Weak<Database>>> = Mutex::new(Vec::new());

pub(crate) struct Database {
    /// For rows, objects and new events.
    pub(crate) pool: Arc<Pool>,
    /// For leases. They have connections of their own, so that busy functions cannot delay them.
    pub(crate) quick: Arc<Pool>,
    pub(crate) capacity: Arc<Capacity>,
    /// The largest number of connections that was asked for.
    asked: Mutex<usize>,
    /// For each deployment: notified when this process has sent an event.
    sent: Mutex<HashMap<String, Arc<Notify>>>,
}

impl Database {
    /// The database at an address. It does not connect yet.
    pub(crate) fn at(address: Address, connections: Option<usize>) -> Arc<Self> {
        // A child process handles one event.
        let fixed = if is_child() { Some(1) } else { address.connection_limit };
        let mut open = lock(&OPEN);
        open.retain(|database| database.strong_count() > 0);
        let known = open.iter().filter_map(Weak::upgrade).find(|database| *database.address() == address);
        let database = known.unwrap_or_else(|| {
            let connector = Arc::new(Connector::new(address));
            let database = Arc::new(Database {
                pool: Pool::new(connector.clone(), Commits::Safe, fixed.unwrap_or(CONNECTIONS)),
                quick: Pool::new(connector, Commits::Quick, OF_QUEUE),
                capacity: Arc::default(),
                asked: Mutex::default(),
                sent: Mutex::default(),
            });
            open.push(Arc::downgrade(&database));
            database
        });
        if let (Some(connections), None) = (connections, fixed) {
            let mut asked = lock(&database.asked);
            *asked = connections.clamp(1, MOST_CONNECTIONS).max(*asked);
            database.pool.resize(*asked);
        }
        database
    }

    pub(crate) fn address(&self) -> &Address {
        &self.pool.connector.address
    }

    /// What wakes this process's workers of a deployment.
    pub(crate) fn sent(&self, names: &Names) -> Arc<Notify> {
        lock(&self.sent).entry(names.of(SWEEPER)).or_default().clone()
    }
}
