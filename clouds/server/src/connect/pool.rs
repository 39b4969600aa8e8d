//! Connections to one database. A connection runs one statement at a time, because a statement that waits for a
//! row would block all statements behind it.
//!
//! A statement runs to its end even if its caller has stopped waiting, so that its connection can be used again.
//!
//! The pool and the queue close a connection after 5 idle seconds, except for their last one. A frozen function cannot close its
//! connections, so from PostgreSQL 14 on, the server closes them after 30 s. A function does not reuse a connection that has been
//! idle for 15 s.

use std::{
    sync::{Arc, Weak},
    time::{Duration, SystemTime},
};

use parking_lot::Mutex;
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::{sleep, timeout},
};
use tokio_postgres::{
    Row,
    types::{IsNull, ToSql, Type, to_sql_checked},
};

use super::{
    background,
    connection::{Commits, Connection, Connector, HELLO, Values},
    error::StatementError,
    is_child, is_function, restarts,
};
use jointlambda_deploy::{table_clock::Sent, timeouts};

/// How long a statement waits for a connection.
const FREE: Duration = Duration::from_secs(5);
/// How long an answer may take, without the time to transfer its bytes.
const ANSWER: Duration = Duration::from_secs(10);
/// The slowest transfer to allow for.
const BYTES_PER_SECOND: usize = 1024 * 1024;
/// A connection that is idle for this long is closed, unless it is the last one.
const IDLE: Duration = Duration::from_secs(5);

/// Makes the values of a statement, in the order of their numbers.
macro_rules! values {
    ($($value:expr),* $(,)?) => {
        vec![$(Box::new($value) as Box<dyn tokio_postgres::types::ToSql + Sync + Send>),*]
    };
}
pub(crate) use values;

/// Bytes as a value of a statement. They are copied only when they are sent.
#[derive(Clone, Debug)]
pub(crate) struct Blob(pub(crate) bytes::Bytes);

impl ToSql for Blob {
    fn to_sql(
        &self,
        _: &Type,
        out: &mut tokio_postgres::types::private::BytesMut,
    ) -> Result<IsNull, Box<dyn std::error::Error + Sync + Send>> {
        out.extend_from_slice(&self.0);
        Ok(IsNull::No)
    }

    fn accepts(ty: &Type) -> bool {
        *ty == Type::BYTEA
    }

    to_sql_checked!();
}

/// A pool of connections to a database, which opens them on demand.
pub(crate) struct Pool {
    pub(crate) connector: Arc<Connector>,
    commits: Commits,
    /// With the time since when each is idle. The last one is used first, so that the others can be closed.
    /// A monotonic clock may stop while a function is frozen.
    idle: Mutex<Vec<(Connection, SystemTime)>>,
    permits: Arc<Semaphore>,
    size: Mutex<usize>,
}

impl Pool {
    /// A pool of at most `size` connections.
    pub(crate) fn new(connector: Arc<Connector>, commits: Commits, size: usize) -> Arc<Self> {
        let (idle, permits) = (Mutex::default(), Arc::new(Semaphore::new(size)));
        let pool = Arc::new(Pool { connector, commits, idle, permits, size: Mutex::new(size) });
        background::spawn(close_idle(Arc::downgrade(&pool)));
        pool
    }

    /// Changes how many connections it may have.
    pub(crate) fn resize(&self, size: usize) {
        let before = std::mem::replace(&mut *self.size.lock(), size);
        self.permits.add_permits(size.saturating_sub(before));
        let excess = before.saturating_sub(size);
        let in_use = excess - self.permits.forget_permits(excess);
        if in_use > 0 {
            let returned = self.permits.clone().acquire_many_owned(in_use as u32);
            background::spawn(async { returned.await.map(|permits| permits.forget()) });
        }
    }

    /// How many connections are in use, and how many are idle.
    pub(crate) fn connections(&self) -> (usize, usize) {
        (self.size.lock().saturating_sub(self.permits.available_permits()), self.idle.lock().len())
    }

    /// Runs one statement, and returns its rows.
    pub(crate) async fn ask(
        self: &Arc<Self>,
        text: &'static str,
        values: Values,
    ) -> Result<Vec<Row>, StatementError> {
        self.ask_with(text, values, 0).await
    }

    /// Like [`ask`](Pool::ask), for a statement that transfers `bytes`. It gets more time for that.
    pub(crate) async fn ask_with(
        self: &Arc<Self>,
        text: &'static str,
        values: Values,
        bytes: usize,
    ) -> Result<Vec<Row>, StatementError> {
        let pool = self.clone();
        let longest = ANSWER + Duration::from_secs((bytes / BYTES_PER_SECOND) as u64);
        let valid_at = restarts::valid_at();

        background::run(async move {
            let (_permit, mut connection) = pool.connection().await?;
            if pool.connector.restarts.has_any_since(valid_at) {
                pool.put_back(connection);
                return Err(StatementError::Restarted);
            }

            let rows =
                timeout(longest, connection.run(text, &values)).await.unwrap_or(Err(StatementError::Silent));
            if let Err(error) = &rows {
                pool.connector.note(&connection, error);
            }
            if rows.as_ref().err().is_none_or(StatementError::keeps_connection) {
                pool.put_back(connection);
            }
            rows
        })
        .await
    }

    /// Runs several statements without values, as one transaction unless they say otherwise.
    pub(crate) async fn run_script(self: &Arc<Self>, script: String) -> Result<(), StatementError> {
        let pool = self.clone();
        background::run(async move {
            let (_permit, connection) = pool.connection().await?;
            connection.run_script(&script).await.map_err(StatementError::Failed)
        })
        .await
    }

    /// Learns the time of the database.
    pub(crate) async fn hear_time(self: &Arc<Self>) -> Result<(), StatementError> {
        let sent = Sent::now();
        if let Some(hello) = self.ask(HELLO, Vec::new()).await?.first() {
            self.connector.hear(hello, sent);
        }
        Ok(())
    }

    /// Opens a connection, unless there is one.
    pub(crate) async fn warm(self: &Arc<Self>) -> Result<(), StatementError> {
        if self.connections() != (0, 0) {
            return Ok(());
        }
        let pool = self.clone();
        background::run(async move {
            pool.connection().await.map(|(_permit, connection)| pool.put_back(connection))
        })
        .await
    }

    /// An idle connection, or a new one, with the right to use it.
    async fn connection(&self) -> Result<(SemaphorePermit<'_>, Connection), StatementError> {
        let Ok(Ok(permit)) = timeout(FREE, self.permits.acquire()).await else {
            return Err(StatementError::Busy);
        };
        loop {
            let idle = self.idle.lock().pop();
            match idle {
                Some((connection, since)) if connection.is_closed() || is_stale(since) => {}
                Some((connection, _)) if !self.connector.is_current(&connection) => {}
                Some((connection, _)) => return Ok((permit, connection)),
                None => break,
            }
        }
        Ok((permit, self.connector.connect(self.commits).await?))
    }

    fn put_back(&self, connection: Connection) {
        self.idle.lock().push((connection, SystemTime::now()));
    }
}

async fn close_idle(pool: Weak<Pool>) {
    loop {
        sleep(IDLE / 5).await;
        let Some(pool) = pool.upgrade() else { return };
        let mut idle = pool.idle.lock();
        // There may be many children, each in a long call.
        let kept = usize::from(!is_child());
        let unused =
            idle.partition_point(|(_, since)| idle_for(*since) > IDLE).min(idle.len().saturating_sub(kept));
        idle.drain(..unused);
        idle.retain(|(_, since)| !is_stale(*since));
    }
}

/// Whether a connection may have died silently while its function was frozen.
fn is_stale(since: SystemTime) -> bool {
    is_function() && idle_for(since) > timeouts::IDLE
}

fn idle_for(since: SystemTime) -> Duration {
    since.elapsed().unwrap_or_default()
}
