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
//! `JOINTLAMBDA_DATABASE_HOME`, or from the variable that `database = "$DATABASE_URL"` names. Connections to other machines are encrypted. Where the server's certificate is of an authority of its own, the address has
//! `?sslrootcert=FILE`, or `PGSSLROOTCERT` names that file. Only the address in the environment can turn
//! encryption off for another machine.
//!
//! - [`serve::main`] is the program that `jointlambda::serve!(W, server)` makes: start as many processes as
//!   you like.
//! - [`Workers::start`] runs the same inside a program of your own.
//! - [`backend()`] is what clients need. The tables exist once a worker has started or you have run
//!   [`SCHEMA`].
//!
//! PostgreSQL 13 and later work. So does PgBouncer, in session and in transaction mode. All clients and
//! workers of a process share one pool of connections for each database.

mod address;
mod background;
mod backlog;
mod coalescer;
mod connection;
mod database;
mod error;
mod expiry;
mod functions;
mod group;
mod inbox;
mod metrics;
mod objects;
mod owner;
mod pool;
mod presence;
mod queue;
mod renamed;
mod schema;
pub mod serve;
mod shards;
mod stage;
mod table;
mod tls;
mod workers;

use std::{
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

#[doc(hidden)]
pub use self::{
    address::{is_address, is_password_file},
    tls::is_certificate,
};
use self::{database::Database, shards::Sharded, stage::Stage};
pub use self::{
    schema::{DatabaseError, Durability, SCHEMA},
    workers::{Ended, Served, Settings, StartError, Workers},
};
use jointlambda_deploy::{
    CloudSettings, Names, Platform, SettingsError,
    logs::{Lines, Wanted},
};
use jointlambda_providers::Provider;
use jointlambda_runtime::backend::{Backend, Functions, Objects, Table};

/// The functions with which a program uses a server.
pub const PLATFORM: Platform = Platform {
    provider: Provider::SERVER,
    backend,
    logs: no_logs,
    locate: Some(renamed::locate),
    prepare: Some(schema::prepare_store),
};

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
    Ok(Connected::to(Database::all(address::of(settings)?, None), None, settings, names).backend)
}

/// A server's backend, and the connections that workers need.
#[derive(Clone)]
pub struct Connected {
    /// The backend for the runtime.
    pub backend: Backend,
    shards: Vec<Arc<Database>>,
    stages: Vec<Arc<Stage>>,
    /// The shard whose events workers take.
    database: Arc<Database>,
    stage: Arc<Stage>,
}

impl Connected {
    /// Like [`backend()`], and sets the size of the process's pool as [`Settings::connections`] does.
    ///
    /// # Errors
    /// The address of its database cannot be read, or only the environment may have it.
    pub fn with(settings: &CloudSettings, names: Names, connections: usize) -> Result<Self, SettingsError> {
        Ok(Connected::to(Database::all(address::of(settings)?, Some(connections)), None, settings, names))
    }

    /// `served` is the shard of workers, and `None` for a client.
    fn to(shards: Vec<Arc<Database>>, served: Option<usize>, settings: &CloudSettings, names: Names) -> Self {
        let stages: Vec<_> =
            shards.iter().map(|one| Stage::new(one.pool.clone(), names.clone(), settings)).collect();
        let functions = |at: usize| functions::Functions::new(shards[at].clone(), names.clone());
        let table = |at: usize| {
            table::Table::new(
                shards[at].clone(),
                stages[at].clone(),
                names.clone(),
                expiry::OfSpare::of(settings),
            )
        };
        let objects = |at: usize| objects::Objects(stages[at].clone());
        let (functions, table, objects): (Arc<dyn Functions>, Arc<dyn Table>, Arc<dyn Objects>) =
            match shards.len() {
                1 => (Arc::new(functions(0)), Arc::new(table(0)), Arc::new(objects(0))),
                count => (
                    Sharded::new(count, served, functions),
                    Sharded::new(count, served, table),
                    Sharded::new(count, served, objects),
                ),
            };
        let (name, place) = (settings.name.as_str().into(), settings.place().into());
        let backend = Backend { name, provider: Provider::SERVER, functions, table, objects, place };
        let own = served.unwrap_or(0);
        Connected { backend, database: shards[own].clone(), stage: stages[own].clone(), shards, stages }
    }
}

/// Locks a mutex, even after a panic: no code here leaves a value half changed.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
