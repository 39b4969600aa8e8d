//! The program of a server: all functions and sweepers of its workflows, in one process. You can run any
//! number of these processes, anywhere.

use std::{env, io::ErrorKind, net::SocketAddr, path::PathBuf, process::ExitCode, time::Duration};

use clap::Parser;
use tokio::signal::unix::{SignalKind, signal};
use tracing::Level;

use crate::{
    connect::is_child,
    upkeep::schema::{Durability, SCHEMA},
    workers::{Ended, Settings, Source, StartError, Workers},
};
use jointlambda_deploy::{self as deployment, FILE, Platform, announce};
use jointlambda_providers::{Provider, span};
use jointlambda_runtime::app::{AnyApp, App};
use jointlambda_settings::{
    FILE_VARIABLE,
    database::{SCHEMA_NAME, from_variable, in_schema, is_schema},
};

const EXIT_CODES: &str = "\
Exit codes:
  0  The worker has shut down after SIGTERM.
  1  The worker has failed, and a restart may help.
  2  The settings or the flags are wrong.";

/// Takes the calls of workflows from a PostgreSQL database, and runs them.
///
/// `jointlambda::serve!(Workflow, server)` generates this binary. To run workers inside your own service instead, set these
/// options in code, with `jointlambda::server::Settings`. Only `--schema` has no equivalent there.
#[derive(Debug, Parser)]
#[command(version, disable_help_subcommand = true, after_long_help = EXIT_CODES)]
struct Arguments {
    /// The settings file, which names the database (default: `$JOINTLAMBDA_SETTINGS`, or `jointlambda.toml` in the current
    /// folder).
    ///
    /// If `jointlambda.toml` is missing, the worker uses `--database`, or else the variable `DATABASE_URL`. It then refuses a
    /// database whose workers have had a settings file.
    #[arg(long, value_name = "FILE")]
    settings: Option<PathBuf>,
    /// The database for all clouds of the workflow, instead of the stores in the settings file: `postgres://USER@HOST/DATABASE`
    #[arg(long, value_name = "ADDRESS")]
    database: Option<String>,
    /// The cloud whose calls this worker runs. You need this flag if several clouds of the workflow are on PostgreSQL
    #[arg(long, value_name = "NAME")]
    cloud: Option<String>,
    /// Run only the calls of these functions.
    ///
    /// If no worker runs a function that has a limit, its waiting calls still get permits. Each of these permits stays unused
    /// until its lease expires.
    #[arg(long, value_name = "FUNCTION,…", value_delimiter = ',')]
    only: Vec<String>,
    /// The most invocations that are handled concurrently (default: `concurrency` of the settings, or 64)
    #[arg(long, value_name = "EVENTS")]
    concurrency: Option<usize>,
    /// How much memory the running functions may use together, in MB (default: all memory that the process may use).
    ///
    /// Only functions that declare their `memory` count. If the process grows far beyond what its functions declare, the log
    /// names those functions.
    #[arg(long, value_name = "MB")]
    memory: Option<u64>,
    /// The size of the connection pool (default 12). The queue uses two more connections, and notifications one
    #[arg(long, value_name = "NUMBER")]
    connections: Option<usize>,
    /// Serve `GET /health` and `GET /metrics` here.
    ///
    /// If the workflow has an HTTP API or a public endpoint for signals, this address serves those instead of the metrics.
    ///
    /// The worker handles N requests at once, where N is (`ulimit -n` − 64) / 2, and at most 4,096. Beyond ¾ N open connections,
    /// it closes the one that has waited longest for its client. `/health` responds even at these bounds.
    ///
    /// A client has 10 s to send its headers, and 60 s to send its body, with pauses of up to 10 s. A slower body gets 408. All
    /// bodies together may take 96 MB, not counting the first 16 KB of each. Beyond that, a request gets 503.
    #[arg(long, value_name = "ADDRESS:PORT")]
    listen: Option<SocketAddr>,
    /// Serve `GET /metrics` and `GET /health` here, and nothing else
    #[arg(long, value_name = "ADDRESS:PORT")]
    metrics: Option<SocketAddr>,
    /// How long to wait at the start for a database that is not up yet
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = time)]
    wait_for_database: Duration,
    /// How long to wait for running functions at shutdown
    #[arg(long, value_name = "TIME", default_value = "25s", value_parser = time)]
    grace: Duration,
    /// After how long other workers take over the invocations of a crashed worker
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = time)]
    lease: Duration,
    /// Accept a database that loses commits in a crash: for tests
    #[arg(long)]
    unsafe_database: bool,
    /// Print the SQL that creates the tables and two database roles, and exit.
    ///
    /// The tables are in the schema NAME, which is `jl` by default. The role `jl_run` may run workflows. A role that owns its
    /// schema needs no other permission.
    ///
    /// You can run the SQL again at any time. It locks a table only if it must change the table, and waits at most a second for
    /// the lock.
    #[arg(long, value_name = "NAME", num_args = 0..=1, default_missing_value = "jl", value_parser = schema_name)]
    schema: Option<String>,
}

const DATABASE_URL: &str = "$DATABASE_URL";

/// Creates the roles, and makes the role that will own the tables run the SQL after this.
const ROLES: &str = include_str!("roles.sql");

fn schema_name(text: &str) -> Result<String, String> {
    if is_schema(text) { Ok(text.to_owned()) } else { Err(format!("write {SCHEMA_NAME}")) }
}

fn time(text: &str) -> Result<Duration, span::NoSpan> {
    span::parse(text).map(Duration::from_millis)
}

/// The program's `main`. With the argument `--describe` it prints the description of the deployment.
///
/// Its exit code is 0 after SIGTERM, 2 for wrong settings or arguments, and 1 if a restart may help.
pub fn main<A: App>(platforms: &[Platform]) -> ExitCode {
    start(A::any_app(), platforms)
}

fn start(app: AnyApp, platforms: &[Platform]) -> ExitCode {
    if let Some(code) = deployment::answer(&app, platforms, Provider::SERVER) {
        return code;
    }
    let arguments = Arguments::parse();
    if let Some(name) = arguments.schema.as_deref() {
        print!("{}", in_schema(&format!("{ROLES}{SCHEMA}"), Some(name).filter(|name| *name != "jl")));
        return ExitCode::SUCCESS;
    }
    let settings = arguments.source(&app);
    deployment::log(&app.workflows, settings.as_ref().map_or("", Settings::text));
    let settings = match settings {
        Ok(settings) => settings,
        Err(why) => {
            announce(Level::ERROR, why);
            return ExitCode::from(2);
        }
    };
    let file = arguments.named_file().unwrap_or_else(|| FILE.into()).display().to_string();
    let settings = arguments.applied(settings).platforms(platforms);
    let threads = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let threads = match threads {
        Ok(threads) => threads,
        Err(error) => {
            announce(Level::ERROR, format!("failed to start threads: {error}"));
            return ExitCode::FAILURE;
        }
    };
    let code = threads.block_on(run(app, settings, &file));
    // Do not wait for functions: one that never awaits would block the exit for ever.
    threads.shutdown_background();
    code
}

impl Arguments {
    /// The settings file that the flag or the variable names.
    fn named_file(&self) -> Option<PathBuf> {
        self.settings.clone().or_else(|| env::var_os(FILE_VARIABLE).map(PathBuf::from))
    }

    /// The settings file, and the database that replaces its stores.
    fn source(&self, app: &AnyApp) -> Result<Settings, String> {
        if let Some(address) = &self.database {
            // This refuses a password, which everybody on the machine could read in the arguments.
            deployment::on_database(app.workflows[0].definition, address)
                .map_err(|error| error.to_string())?;
        }

        let path = self.named_file().unwrap_or_else(|| FILE.into());
        let error = match jointlambda_encoding::read(&path) {
            Ok(text) => {
                return Ok(Settings::of(Source { file: Some(text), database: self.database.clone() }));
            }
            Err(error) => error,
        };

        let has_no_file = self.named_file().is_none() && error.kind() == ErrorKind::NotFound;
        let of_variable = from_variable(DATABASE_URL, &|name| env::var(name).ok()).map(|_| DATABASE_URL);
        let database = self.database.as_deref().or(of_variable).filter(|_| has_no_file);
        database.map(Settings::database).ok_or_else(|| {
            let file = path.display();
            format!("failed to read {file}: {error}; name it with --settings, or a --database, or set DATABASE_URL")
        })
    }

    fn applied(self, mut settings: Settings) -> Settings {
        settings = settings
            .only(self.only)
            .wait_for_database(self.wait_for_database)
            .grace(self.grace)
            .lease(self.lease);
        if let Some(events) = self.concurrency {
            settings = settings.concurrency(events);
        }
        if let Some(connections) = self.connections {
            settings = settings.connections(connections);
        }
        if let Some(address) = self.metrics {
            settings = settings.metrics(address);
        }
        if let Some(cloud) = self.cloud {
            settings = settings.cloud(cloud);
        }
        if let Some(memory_mb) = self.memory {
            settings = settings.memory_mb(memory_mb);
        }
        if let Some(address) = self.listen {
            settings = settings.listen(address);
        }
        if self.unsafe_database {
            settings = settings.durability(Durability::Ignored);
        }
        settings
    }
}

/// `file` is the name of the settings, for messages.
async fn run(app: AnyApp, settings: Settings, file: &str) -> ExitCode {
    // Listen before anything else, so that an early signal counts too.
    let signals = (signal(SignalKind::terminate()), signal(SignalKind::interrupt()));
    let (Ok(mut terminated), Ok(mut interrupted)) = signals else {
        announce(Level::ERROR, "failed to listen to signals");
        return ExitCode::FAILURE;
    };
    let told_to_end = async {
        tokio::select! {
            _ = terminated.recv() => {}
            _ = interrupted.recv() => {}
        }
    };
    let mut told_to_end = std::pin::pin!(told_to_end);
    let started = tokio::select! {
        started = Workers::start_any(app, settings) => started,
        // The parent of a child process gets the signal too, and decides.
        () = &mut told_to_end, if !is_child() => return ExitCode::SUCCESS,
    };
    let workers = match started {
        Ok(workers) => workers,
        Err(error) => {
            announce(Level::ERROR, error.to_string().replace(FILE, file));
            return match error {
                StartError::Settings(_) => ExitCode::from(2),
                _ => ExitCode::FAILURE,
            };
        }
    };
    if !is_child() {
        announce(Level::INFO, "workers started");
    }
    tokio::select! {
        how = workers.ended() => match how {
            Ended::Stuck => ExitCode::FAILURE,
            Ended::Stopped => ExitCode::SUCCESS,
        },
        () = told_to_end => {
            workers.stop().await;
            ExitCode::SUCCESS
        }
    }
}
