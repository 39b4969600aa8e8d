//! Wakes other processes when this one has stored something that they wait for.
//!
//! A *ring* is a `NOTIFY` after the commit that it tells of, on a connection of its own. It waits for no disk, so it holds the
//! server's lock of notifications only shortly, and other commits never take that lock. It is a hint: polls find whatever a lost
//! ring has told of, and a false one costs a read.
//!
//! Rings pass a pooler, but nobody can listen through one. So the bell connects to a direct address, if the settings name one.
//!
//! A process rings after the commit of an event, an end, a reply or a chunk, unless its own workers or clients take the news. So
//! the end of a run gets no ring if a client in the same process waits for that run. Each schema has a channel. Any role of the
//! database can listen to the rings, which contain the names of functions and the ids of runs.
//!
//! Without a ring, a poll finds a call within 0.1 s, and a result within 0.4 s, or within a second with a quorum. Functions on
//! the clouds, isolated calls and `start_in` never ring. With a quorum, nobody listens for replies or streams.
//!
//! A frozen listener keeps the server from dropping notifications. So its session ends after 30 s, and no process rings while
//! over 1 % of the server's queue is full. On a Unix socket, PostgreSQL cannot end a session whose socket is full, so only the
//! second rule helps there.

use std::{
    collections::BTreeSet,
    sync::{
        Arc, Weak,
        atomic::{AtomicI32, AtomicU8, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout},
};
use tokio_postgres::Notification;

use super::database::Database;
use crate::connect::{
    address::Listen,
    background,
    connection::{Commits, Connection, Connector, Values},
    error::StatementError,
    is_child, is_function,
    pool::{Pool, values},
};
use jointlambda_runtime::{backend::StoreError, backoff::Backoff, error::chain};

/// The first ring goes at once. The news of this time after it go together.
const BETWEEN_RINGS: Duration = Duration::from_millis(2);
/// How many news may wait for a ring. Further ones are left to the polls.
const MOST_WAITING: usize = 4_096;
/// PostgreSQL takes payloads of less than 8,000 bytes.
const LONGEST_PAYLOAD: usize = 7_900;
/// How long a response may take. After so long without a ring, a connection is used if it listens, and otherwise closed.
const HEARTBEAT: Duration = Duration::from_secs(10);
/// For how many heartbeats it listens after the last wait. An idle client should not keep a database awake.
const LISTENS_FOR: u8 = 6;
const RECONNECT: Backoff =
    Backoff { first: Duration::from_secs(1), longest: Duration::from_secs(30), jitter_percent: 50 };
/// For how long it leaves its connection to statements, if the server has too few.
const GIVES_WAY_FOR: Duration = Duration::from_secs(60);

/// While a listener is frozen, the server keeps all notifications. If they filled its queue, those of other programs would fail.
const RING: &str = "\
select pg_notify($1::text, payload) from unnest($2::text[]) payload where pg_notification_queue_usage() < 0.01";
/// Makes the server end the session of a frozen process, whether it has something to write to it or not. Old servers lack the settings.
const END_WHEN_FROZEN: &str = "\
select pg_backend_pid(), count(set_config(name, '30s', false))
from pg_settings where name in ('idle_session_timeout', 'tcp_user_timeout')";

/// What a ring says. Processes of different releases hear each other, so the letters must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum News<'n> {
    /// The queue has an event for the function with this stored name.
    Event(&'n str),
    /// The run with this stored key has ended.
    End(&'n str),
    /// The row with this stored key exists.
    Row(&'n str),
}

impl<'n> News<'n> {
    fn word(self) -> String {
        match self {
            News::Event(function) => format!("q{function}"),
            News::End(key) => format!("e{key}"),
            News::Row(key) => format!("r{key}"),
        }
    }

    fn from_word(word: &'n str) -> Option<Self> {
        match word.split_at_checked(1)? {
            ("q", function) => Some(News::Event(function)),
            ("e", key) => Some(News::End(key)),
            ("r", key) => Some(News::Row(key)),
            _ => None,
        }
    }
}

/// The bell of one database. Its connection opens on demand, and closes with the last clone.
#[derive(Clone)]
pub(crate) struct Bell {
    /// An empty word only wakes the task.
    words: mpsc::Sender<String>,
    /// For how many more heartbeats it listens.
    listens: Arc<AtomicU8>,
}

/// The task behind a [`Bell`].
struct Ringer {
    database: Weak<Database>,
    pool: Arc<Pool>,
    /// Connects to the direct address, or else to the pool's.
    connector: Arc<Connector>,
    channel: String,
    listens: Arc<AtomicU8>,
    /// The id of its session on the server, once it listens.
    session: AtomicI32,
}

impl Bell {
    pub(crate) fn new(database: Weak<Database>, pool: &Arc<Pool>) -> Self {
        let connector = pool.connector.clone();
        let (words, waiting) = mpsc::channel(MOST_WAITING);
        let listens = Arc::<AtomicU8>::default();

        // A function on a cloud is frozen between its events, and a child process ends with its only one.
        if connector.address.notifies && !is_function() && !is_child() {
            let mut channel = format!("jointlambda_{}", connector.address.schema.as_deref().unwrap_or("jl"));
            // The longest name that PostgreSQL takes.
            channel.truncate(63);

            let connector = match &connector.address.listen {
                Listen::Direct(address) => Arc::new(Connector::new((**address).clone())),
                Listen::Same => connector,
                Listen::Unset(variable) => {
                    tracing::warn!(variable, "`listen_database` names a variable that is not set");
                    connector
                }
            };
            let ringer = Ringer {
                database,
                pool: pool.clone(),
                connector,
                channel,
                listens: listens.clone(),
                session: 0.into(),
            };
            background::spawn(ringer.run(waiting));
        }
        Bell { words, listens }
    }

    /// Tells other processes of something that is committed.
    pub(crate) fn ring(&self, news: News<'_>) {
        _ = self.words.try_send(news.word());
    }

    /// For the next minute, this process hears the rings of others, unless its bell is behind a pooler.
    pub(crate) fn listen(&self) {
        if self.listens.swap(LISTENS_FOR, Relaxed) == 0 {
            _ = self.words.try_send(String::new());
        }
    }
}

impl Ringer {
    async fn run(self, mut waiting: mpsc::Receiver<String>) {
        let mut failures = 0;

        while !waiting.is_closed() {
            let mut words = Vec::new();
            if !self.should_listen() && waiting.recv_many(&mut words, MOST_WAITING).await == 0 {
                return;
            }

            let began = Instant::now();
            let pause = tokio::select! {
                biased;
                () = self.pool.connector.crowded.notified() => GIVES_WAY_FOR,
                ended = self.connect_and_serve(&mut waiting, &mut words) => match ended {
                    Ok(()) => continue,
                    Err(error) if error.is_one_too_many() => GIVES_WAY_FOR,
                    Err(error) => {
                        let why = chain(&StoreError::from(error));
                        tracing::debug!(why, "failed to notify or to listen: polls take its place");

                        failures = if began.elapsed() > RECONNECT.longest { 1 } else { failures + 1 };
                        self.count_heartbeat();
                        RECONNECT.after(failures)
                    }
                },
            };

            // The news of this time are left to the polls.
            _ = timeout(pause, async { while waiting.recv().await.is_some() {} }).await;
        }
    }

    fn count_heartbeat(&self) {
        _ = self.listens.try_update(Relaxed, Relaxed, |left| left.checked_sub(1));
    }

    fn should_listen(&self) -> bool {
        self.listens.load(Relaxed) > 0 && !self.connector.is_pooled()
    }

    async fn connect_and_serve(
        &self,
        waiting: &mut mpsc::Receiver<String>,
        words: &mut Vec<String>,
    ) -> Result<(), StatementError> {
        // Statements get the first connection, which may be the only one. It also shows whether there is a pooler.
        self.pool.ask("select", Vec::new()).await?;
        if !self.should_listen() && words.iter().all(String::is_empty) {
            return Ok(());
        }

        let error = match self.connector.connect_and_hear(Commits::Quick).await {
            Ok(connected) => return self.serve(&self.connector, connected, waiting, words).await,
            Err(error) if Arc::ptr_eq(&self.connector, &self.pool.connector) => return Err(error),
            Err(error) => error,
        };

        // Other processes may reach the direct address, so this one keeps ringing through its pool's address for a while.
        let why = chain(&StoreError::from(error));
        tracing::warn!(
            why,
            "failed to connect to `listen_database`: this process polls instead of listening"
        );
        self.count_heartbeat();

        let connected = self.pool.connector.connect_and_hear(Commits::Quick).await?;
        timeout(GIVES_WAY_FOR, self.serve(&self.pool.connector, connected, waiting, words))
            .await
            .unwrap_or(Ok(()))
    }

    /// Rings and listens on a connection that `connector` has opened.
    async fn serve(
        &self,
        connector: &Connector,
        (connection, mut notifications): (Connection, mpsc::Receiver<Notification>),
        waiting: &mut mpsc::Receiver<String>,
        words: &mut Vec<String>,
    ) -> Result<(), StatementError> {
        self.session.store(0, Relaxed);

        let hearing = async {
            while let Some(notification) = notifications.recv().await {
                self.hear(&notification);
            }
        };
        tokio::select! {
            () = hearing => Err(StatementError::Silent),
            ended = self.keep_ringing(connector, connection, waiting, words) => ended,
        }
    }

    async fn keep_ringing(
        &self,
        connector: &Connector,
        mut connection: Connection,
        waiting: &mut mpsc::Receiver<String>,
        words: &mut Vec<String>,
    ) -> Result<(), StatementError> {
        while connector.is_current(&connection) {
            let round = async {
                if self.should_listen() && !connector.is_pooled() && self.session.load(Relaxed) == 0 {
                    self.begin_to_listen(&mut connection).await?;
                }
                connection.run(RING, &self.values_of_ring(words)).await
            };
            timeout(HEARTBEAT, round).await.unwrap_or(Err(StatementError::Silent))?;

            words.clear();
            sleep(BETWEEN_RINGS).await;
            match timeout(HEARTBEAT, waiting.recv_many(words, MOST_WAITING)).await {
                Ok(0) => break,
                Ok(_) => {}
                Err(_) if self.should_listen() => self.count_heartbeat(),
                Err(_) => break,
            }
        }
        Ok(())
    }

    async fn begin_to_listen(&self, connection: &mut Connection) -> Result<(), StatementError> {
        let rows = connection.run(END_WHEN_FROZEN, &Vec::new()).await?;
        self.session.store(rows[0].get(0), Relaxed);

        Ok(connection.run_script(&format!("listen \"{}\"", self.channel)).await?)
    }

    fn values_of_ring(&self, words: &[String]) -> Values {
        let words = words.iter().map(|word| self.pool.connector.storable(word)).collect();
        values![self.channel.clone(), payloads(words)]
    }

    fn hear(&self, notification: &Notification) {
        // This process has woken its own tasks already.
        let is_own = notification.process_id() == self.session.load(Relaxed);
        let Some(database) = self.database.upgrade().filter(|_| !is_own) else { return };

        notification.payload().split(' ').filter_map(News::from_word).for_each(|news| database.hear(news));
    }
}

fn payloads(words: BTreeSet<String>) -> Vec<String> {
    let mut payloads: Vec<String> = Vec::new();

    for word in words.into_iter().filter(|word| (1..LONGEST_PAYLOAD).contains(&word.len())) {
        match payloads.last_mut() {
            Some(last) if last.len() + word.len() < LONGEST_PAYLOAD => last.extend([" ", &word]),
            _ => payloads.push(word),
        }
    }
    payloads
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_news_arrive_in_payloads_that_the_server_takes() {
        let keys = Vec::from_iter((0..MOST_WAITING).map(|number| format!("{number:040}")));
        let words = keys.iter().map(|key| News::End(key).word());
        let payloads = payloads(words.chain([String::new(), "q".repeat(9_000)]).collect());

        assert!(payloads.iter().all(|payload| payload.len() < 8_000));
        let heard = payloads.iter().flat_map(|payload| payload.split(' ')).map(News::from_word);
        assert!(heard.eq(keys.iter().map(|key| Some(News::End(key)))));
    }
}
