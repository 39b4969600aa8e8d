//! The options of workers.

use std::{fmt, net::SocketAddr, time::Duration};

use jointlambda_deploy::Platform;
use jointlambda_runtime::{keys::Keys, runtime::OwnRuns};
use jointlambda_settings::File;

use crate::{backend::PLATFORM, upkeep::schema::Durability};

/// How many events run at once by default. More could exhaust the memory and the pools of functions.
const CONCURRENCY: usize = 64;
/// With a shorter lease, a slow commit could outlast it.
const SHORTEST_LEASE: Duration = Duration::from_secs(1);

/// The options of workers: their database, the functions whose events they take, and how many events run at
/// once.
///
/// ```
/// use jointlambda_server::Settings;
///
/// let settings = Settings::database("postgres://jointlambda@localhost/jointlambda").concurrency(8);
/// ```
#[derive(Clone, Debug)]
pub struct Settings {
    pub(crate) source: Source,
    /// The signing secrets, if they are not those of the environment.
    pub(crate) keys: Option<Keys>,
    pub(crate) platforms: Vec<Platform>,
    pub(crate) cloud: Option<String>,
    pub(crate) only: Vec<String>,
    concurrency: Option<usize>,
    pub(crate) connections: Option<usize>,
    pub(crate) memory_mb: Option<u64>,
    pub(crate) listen: Option<SocketAddr>,
    pub(crate) metrics: Option<SocketAddr>,
    pub(crate) wait_for_database: Duration,
    pub(crate) stuck_after: Duration,
    pub(crate) grace: Duration,
    pub(crate) lease: Duration,
    pub(crate) sweep_every: Duration,
    pub(crate) check_after: Option<Duration>,
    pub(crate) durability: Durability,
    pub(crate) runs_schedules: bool,
    pub(crate) own_runs: Option<OwnRuns>,
}

/// The source of the clouds' settings.
#[derive(Clone)]
pub(crate) struct Source {
    /// The content of a `jointlambda.toml`.
    pub(crate) file: Option<String>,
    /// The address of a database that replaces the stores of the file.
    pub(crate) database: Option<String>,
}

impl fmt::Debug for Source {
    /// Leaves out the address, which may have a password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Source").field("file", &self.file).finish_non_exhaustive()
    }
}

impl Settings {
    /// Reads the clouds from the content of a `jointlambda.toml`.
    pub fn toml(text: impl Into<String>) -> Self {
        Settings::of(Source { file: Some(text.into()), database: None })
    }

    /// Puts all clouds of the workflow on one server with this database, whatever the workflow declares. The
    /// address may have a password, or be `$DATABASE_URL` to read that variable. These workers have no settings file, so they
    /// refuse a database whose workers had one.
    ///
    /// For a server on another machine, `sslmode=disable` and `sslmode=prefer` are accepted only in a URL that comes from a
    /// variable, or that has a password. The password is taken as a sign that the URL is kept secret, and so cannot be changed by
    /// a pull request.
    pub fn database(address: impl Into<String>) -> Self {
        Settings::of(Source { file: None, database: Some(address.into()) })
    }

    /// The content of the `jointlambda.toml`. Empty without one.
    pub(crate) fn text(&self) -> &str {
        self.source.file.as_deref().unwrap_or_default()
    }

    pub(crate) fn of(source: Source) -> Self {
        Settings {
            source,
            keys: None,
            platforms: vec![PLATFORM],
            cloud: None,
            only: Vec::new(),
            concurrency: None,
            connections: None,
            memory_mb: None,
            listen: None,
            metrics: None,
            wait_for_database: Duration::ZERO,
            stuck_after: Duration::from_secs(60),
            grace: Duration::from_secs(25),
            lease: Duration::from_secs(30),
            sweep_every: Duration::from_secs(30),
            check_after: None,
            durability: Durability::default(),
            runs_schedules: true,
            own_runs: None,
        }
    }

    /// These workers start no runs by the clock, and take no schedule from another version.
    #[must_use]
    pub fn without_schedules(self) -> Self {
        Settings { runs_schedules: false, ..self }
    }

    /// These workers take only the events and timers of some runs. They run no schedule, migrate nothing, and do not count as workers
    /// of their version.
    #[must_use]
    #[doc(hidden)]
    pub fn limited_to(self, runs: OwnRuns) -> Self {
        Settings { own_runs: Some(runs), ..self }
    }

    /// The workers of a command that has the flag `--database`. `file` is the content of the command's settings.
    #[doc(hidden)]
    pub fn of_command(address: String, file: Option<String>) -> Self {
        Settings::of(Source { file, database: Some(address) })
    }

    /// Replaces the secrets of `JOINTLAMBDA_KEYS`. Tests that share a process use this.
    #[must_use]
    #[doc(hidden)]
    pub fn keys(self, keys: Keys) -> Self {
        Settings { keys: Some(keys), ..self }
    }

    /// The providers that the program can use. You need this if the workflow also has functions elsewhere.
    /// The default is only servers.
    #[must_use]
    #[doc(hidden)]
    pub fn platforms(self, platforms: &[Platform]) -> Self {
        Settings { platforms: platforms.to_vec(), ..self }
    }

    /// The cloud that these workers serve. You need this if several clouds of the workflow are servers.
    #[must_use]
    pub fn cloud(self, name: impl Into<String>) -> Self {
        Settings { cloud: Some(name.into()), ..self }
    }

    /// Takes only events of these functions, for example on a machine with a GPU. Other workers must take the
    /// rest.
    #[must_use]
    pub fn only(self, functions: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Settings { only: functions.into_iter().map(Into::into).collect(), ..self }
    }

    pub(super) fn takes(&self, function: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|name| name == function)
    }

    /// How many events run at once, at most. The default is `concurrency` of the `jointlambda.toml`, or else 64. If a process
    /// starts workers for several workflows on one database, together they keep to the largest of their numbers. The workflows
    /// share that limit fairly.
    #[must_use]
    pub fn concurrency(self, events: usize) -> Self {
        Settings { concurrency: Some(events), ..self }
    }

    /// How many events run at once.
    pub(super) fn places(&self) -> usize {
        // A mistake in the file has stopped the start already.
        let of_file = || Some(File::read(self.text()).ok()?.concurrency?.get());
        self.concurrency.or_else(of_file).unwrap_or(CONCURRENCY).max(1)
    }

    /// How many connections to the database the process has at most, for all its clients and workers. The default is 12.
    /// The queue has two more, and notifications one. If several workers set this, the largest number counts. `connection_limit` in the
    /// address overrides it.
    #[must_use]
    pub fn connections(self, connections: usize) -> Self {
        Settings { connections: Some(connections), ..self }
    }

    /// How much memory the running functions may use together, in MB. Only functions
    /// that declare their `memory` count. The default is all memory that the process may use.
    #[must_use]
    pub fn memory_mb(self, memory_mb: u64) -> Self {
        Settings { memory_mb: Some(memory_mb), ..self }
    }

    /// Answers `GET /health` and `GET /metrics` at this address. Workers of several workflows can share it. If a workflow
    /// has a public address, this accepts signals (`POST /TICKET`) and has no metrics: see [`metrics`](Self::metrics).
    #[must_use]
    pub fn listen(self, address: SocketAddr) -> Self {
        Settings { listen: Some(address), ..self }
    }

    /// Answers `GET /metrics` and `GET /health` at this address too, and never accepts signals there.
    #[must_use]
    pub fn metrics(self, address: SocketAddr) -> Self {
        Settings { metrics: Some(address), ..self }
    }

    /// How long [`Workers::start`](crate::Workers::start) waits for a database that is not up yet. By default it
    /// returns the error at once.
    #[must_use]
    pub fn wait_for_database(self, time: Duration) -> Self {
        Settings { wait_for_database: time, ..self }
    }

    /// How long a function may block its thread after its timeout before the workers count as
    /// [stuck](crate::Ended::Stuck). The default is a minute.
    #[must_use]
    pub fn stuck_after(self, time: Duration) -> Self {
        Settings { stuck_after: time, ..self }
    }

    /// How long [`Workers::stop`](crate::Workers::stop) waits for running functions. The default is 25 s.
    #[must_use]
    pub fn grace(self, grace: Duration) -> Self {
        Settings { grace, ..self }
    }

    /// How long a worker keeps an event without renewing its lease. After that, another worker takes the
    /// event. The default is 30 s. A live worker renews its leases three times in that time.
    #[must_use]
    pub fn lease(self, lease: Duration) -> Self {
        Settings { lease: lease.max(SHORTEST_LEASE), ..self }
    }

    /// Sets whether to use a server that may lose confirmed writes in a crash. For tests.
    #[must_use]
    pub fn durability(self, durability: Durability) -> Self {
        Settings { durability, ..self }
    }

    /// How often to sweep late runs (the default is every 30 s), and how long after its start a run is first
    /// checked.
    #[doc(hidden)]
    #[must_use]
    pub fn sweeps(self, every: Duration, check_after: Duration) -> Self {
        Settings { sweep_every: every, check_after: Some(check_after), ..self }
    }
}
