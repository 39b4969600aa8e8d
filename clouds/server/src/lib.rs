//! Servers of your own: processes anywhere, and one PostgreSQL database with the rows, objects and events of
//! all workflows. There is no broker, no leader and no lock service.
//!
//! A cloud is a server if the workflow declares it as `Cloud::server("home")`. It is also one if
//! `jointlambda.toml` has a `database` for it, whatever the workflow declares:
//!
//! ```toml
//! [clouds.HOME]
//! database = "postgres://jointlambda@db.example.org/jointlambda"
//! ```
//!
//! The password comes from `PGPASSWORD` or `PGPASSFILE`, or with the whole address from
//! `JOINTLAMBDA_DATABASE_HOME`.
//! Connections to other machines are encrypted. Where the server's certificate is of an authority of its own, the address has
//! `?sslrootcert=FILE`, or `PGSSLROOTCERT` names that file. Only the address in the environment can turn
//! encryption off for another machine.
//!
//! - [`serve::main`] is the program that `jointlambda::serve!(W, server)` makes: start as many processes as
//!   you like.
//! - [`Workers::start`] runs the same inside a program of your own.
//! - [`backend()`] is what clients need. The tables exist once a worker has started or you have run
//!   [`SCHEMA`].
//!
//! PostgreSQL 13 and later work. A pooler in front of it must keep the prepared statements and options of a
//! session, as PgBouncer does in session mode.

mod address;
mod coalescer;
mod error;
mod expiry;
mod functions;
mod objects;
mod pool;
mod queue;
mod schema;
pub mod serve;
mod table;
mod tls;
mod workers;

use std::{pin::Pin, sync::Arc, time::Duration};

use tokio::sync::Notify;

#[doc(hidden)]
pub use self::{
    address::{is_address, is_password_file},
    tls::is_certificate,
};
use self::{
    pool::{Commits, Pool},
    queue::Queue,
};
pub use self::{
    schema::{DatabaseError, Durability, SCHEMA},
    workers::{Ended, Served, Settings, StartError, Workers},
};
use jointlambda_deploy::{
    CloudSettings, Names, Platform, SettingsError,
    logs::{Lines, Wanted},
    table_clock::TableClock,
};
use jointlambda_providers::Provider;
use jointlambda_runtime::backend::Backend;

/// The functions with which a program uses a server.
pub const PLATFORM: Platform = Platform { provider: Provider::SERVER, backend, logs: no_logs };
/// How many connections a client has at most.
const CONNECTIONS: usize = 16;
/// How many connections the queue of a process has at most.
const OF_QUEUE: usize = 4;

/// Reading logs is not supported: workers write to standard error, and each machine decides where that goes.
fn no_logs(
    _: CloudSettings,
    _: Names,
    _: Wanted,
) -> Pin<Box<dyn Future<Output = Result<Lines, String>> + Send>> {
    let why = "workers log where they are started: see `journalctl`, or the logs of their containers";
    Box::pin(std::future::ready(Err(why.to_owned())))
}

/// A cloud on a server of your own, with the password from the environment. It does not connect yet.
///
/// # Errors
/// The address of its database cannot be read, or only the environment may have it.
pub fn backend(settings: &CloudSettings, names: Names) -> Result<Backend, SettingsError> {
    Ok(Connected::with(settings, names, CONNECTIONS)?.backend)
}

/// A server's backend, and the connections that workers need.
#[derive(Clone)]
pub struct Connected {
    /// The backend for the runtime.
    pub backend: Backend,
    pool: Arc<Pool>,
    quick: Arc<Pool>,
    /// Notified when this process has sent an event.
    sent: Arc<Notify>,
}

impl Connected {
    /// Like [`backend()`], with at most `connections` connections. It does not connect yet.
    ///
    /// # Errors
    /// The address of its database cannot be read, or only the environment may have it.
    pub fn with(settings: &CloudSettings, names: Names, connections: usize) -> Result<Self, SettingsError> {
        let address = address::of(settings)?;
        let time = Arc::new(TableClock::default());
        let pool = Arc::new(Pool::new(address.clone(), connections, Commits::Safe, time.clone()));
        let quick = Arc::new(Pool::new(address, OF_QUEUE, Commits::Quick, time.clone()));
        let sent = Arc::new(Notify::new());
        let backend = Backend {
            name: settings.name.as_str().into(),
            provider: Provider::SERVER,
            functions: Arc::new(functions::Functions::new(pool.clone(), names.clone(), sent.clone())),
            table: Arc::new(table::Table::new(pool.clone(), time, names, sent.clone())),
            objects: Arc::new(objects::Objects(pool.clone())),
            place: settings.place().into(),
        };
        Ok(Connected { backend, pool, quick, sent })
    }

    fn queue(&self, lease: Duration) -> Queue {
        Queue { pool: self.quick.clone(), lease }
    }
}
