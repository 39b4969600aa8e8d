//! Connections to one database. A connection runs one statement at a time, because a statement that waits for
//! a row would block all statements behind it.
//!
//! A statement runs to its end even if its caller has stopped waiting, so that its connection can be used
//! again.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};

use tokio::{sync::Semaphore, time::timeout};
use tokio_postgres::{
    Client, Config, NoTls, Row, Statement,
    config::SslMode,
    types::{IsNull, ToSql, Type, to_sql_checked},
};

use crate::{address::Address, error::StatementError, tls::Tls};
use jointlambda_deploy::{
    detached,
    table_clock::{Precision, Sent, TableClock},
};

/// How long a statement waits for a connection.
const FREE: Duration = Duration::from_secs(5);
/// How long an answer may take, without the time to transfer its bytes.
const ANSWER: Duration = Duration::from_secs(10);
/// The slowest transfer to allow for.
const BYTES_PER_SECOND: usize = 1024 * 1024;
/// The first statement of each connection.
const HELLO: &str = "select (extract(epoch from clock_timestamp()) * 1000)::int8, pg_is_in_recovery()";

/// What a commit waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Commits {
    /// For the disk, and for synchronous standbys if there are any.
    Safe,
    /// For nothing. A crash of the server may lose the last commits, so this is only for writes that may be
    /// lost.
    Quick,
}

/// The values of a statement.
pub(crate) type Values = Vec<Box<dyn ToSql + Sync + Send>>;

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
    config: Config,
    authorities: Option<String>,
    tls: OnceLock<Result<Tls, String>>,
    idle: Mutex<Vec<Connection>>,
    permits: Semaphore,
    time: Arc<TableClock>,
}

struct Connection {
    client: Client,
    /// The prepared statements, by their text.
    prepared: HashMap<&'static str, Statement>,
}

impl Pool {
    /// A pool of at most `connections` connections. It opens them on demand.
    pub(crate) fn new(
        Address { mut config, authorities }: Address,
        connections: usize,
        commits: Commits,
        time: Arc<TableClock>,
    ) -> Self {
        let commit = match commits {
            Commits::Safe => "on",
            Commits::Quick => "off",
        };
        // With a stricter isolation level, arrivals at the same row would make each other fail. The lock
        // timeout ends a statement whose caller has already left.
        let own = format!(
            "-c default_transaction_isolation=read\\ committed -c synchronous_commit={commit} -c lock_timeout=9s -c client_min_messages=warning"
        );
        config.options(match config.get_options() {
            Some(given) => format!("{given} {own}"),
            None => own,
        });
        let (idle, tls, permits) = (Mutex::default(), OnceLock::new(), Semaphore::new(connections.max(1)));
        Pool { config, authorities, tls, idle, permits, time }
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
        detached::to_its_end(async move {
            let permit = timeout(FREE, pool.permits.acquire()).await;
            let Ok(Ok(_permit)) = permit else { return Err(StatementError::Busy) };
            let mut connection = pool.connection().await?;
            match timeout(longest, connection.run(text, &values)).await {
                Ok(Ok(rows)) => {
                    pool.lock().push(connection);
                    Ok(rows)
                }
                Ok(Err(error)) => {
                    let trouble = StatementError::Failed(error);
                    if trouble.keeps_connection() {
                        pool.lock().push(connection);
                    }
                    Err(trouble)
                }
                Err(_) => Err(StatementError::Silent),
            }
        })
        .await
    }

    /// Runs several statements without values, as one transaction unless they say otherwise.
    pub(crate) async fn run_script(&self, script: &str) -> Result<(), StatementError> {
        let connection = self.connection().await?;
        connection.client.batch_execute(script).await.map_err(StatementError::Failed)
    }

    /// Learns the time of the database.
    pub(crate) async fn hear_time(self: &Arc<Self>) -> Result<(), StatementError> {
        let sent = Sent::now();
        let hello = self.ask(HELLO, Vec::new()).await?;
        if let Some(hello) = hello.first() {
            self.hear(hello, sent);
        }
        Ok(())
    }

    fn hear(&self, hello: &Row, sent: Sent) {
        self.time.hear(hello.get::<_, i64>(0).max(0) as u64, Precision::Milliseconds, sent);
    }

    /// Opens a connection, unless one is idle.
    pub(crate) async fn warm(&self) -> Result<(), StatementError> {
        if self.lock().is_empty() {
            let connection = self.open().await?;
            self.lock().push(connection);
        }
        Ok(())
    }

    /// An idle connection, or a new one.
    async fn connection(&self) -> Result<Connection, StatementError> {
        loop {
            let Some(idle) = self.lock().pop() else { return self.open().await };
            // The server may have closed the connection meanwhile.
            if !idle.client.is_closed() {
                return Ok(idle);
            }
        }
    }

    /// Opens a connection. The timeout is for an address that accepts connections but never answers.
    async fn open(&self) -> Result<Connection, StatementError> {
        timeout(ANSWER, self.connect()).await.map_err(|_| StatementError::Busy)?
    }

    async fn connect(&self) -> Result<Connection, StatementError> {
        let client = match self.config.get_ssl_mode() {
            SslMode::Disable => {
                let (client, connection) =
                    self.config.connect(NoTls).await.map_err(StatementError::NotConnected)?;
                tokio::spawn(ended(connection));
                client
            }
            _ => {
                let tls = self.tls.get_or_init(|| Tls::with(self.authorities.as_deref()));
                let tls = tls.clone().map_err(StatementError::NoTls)?;
                let (client, connection) =
                    self.config.connect(tls).await.map_err(StatementError::NotConnected)?;
                tokio::spawn(ended(connection));
                client
            }
        };
        let sent = Sent::now();
        let hello = client.query_typed(HELLO, &[]).await.map_err(StatementError::NotConnected)?;
        if let Some(hello) = hello.first() {
            self.hear(hello, sent);
            if hello.get(1) {
                return Err(StatementError::Standby);
            }
        }
        Ok(Connection { client, prepared: HashMap::new() })
    }

    /// Locks the list, even after a panic: no code leaves it half changed.
    fn lock(&self) -> MutexGuard<'_, Vec<Connection>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Drives a connection until it is closed.
async fn ended(connection: impl Future<Output = Result<(), tokio_postgres::Error>>) {
    if let Err(error) = connection.await {
        tracing::debug!(why = jointlambda_runtime::error::chain(&error), "a connection to PostgreSQL ended");
    }
}

impl Connection {
    async fn run(&mut self, text: &'static str, values: &Values) -> Result<Vec<Row>, tokio_postgres::Error> {
        let statement = match self.prepared.get(text) {
            Some(statement) => statement.clone(),
            None => {
                let statement = self.client.prepare(text).await?;
                self.prepared.insert(text, statement.clone());
                statement
            }
        };
        let values: Vec<&(dyn ToSql + Sync)> = values.iter().map(|value| &**value as _).collect();
        self.client.query(&statement, &values).await
    }
}
