//! The program of a server: all functions of a workflow and its sweeper, in one process. You can run any
//! number of these processes, anywhere.

use std::{fs, net::SocketAddr, path::PathBuf, process::ExitCode, time::Duration};

use clap::Parser;
use tokio::signal::unix::{SignalKind, signal};

use crate::{
    schema::{Durability, SCHEMA},
    workers::{Ended, Settings, StartError, Workers, is_child},
};
use jointlambda_deploy::{self as deployment, FILE, Platform};
use jointlambda_providers::{Provider, span};
use jointlambda_runtime::{machine::Workflow, untyped::AnyWorkflow};

/// Runs the functions of a workflow on a server of your own.
#[derive(Debug, Parser)]
#[command(version, disable_help_subcommand = true)]
struct Arguments {
    /// The file that says where the workflow is deployed
    #[arg(long, value_name = "FILE", default_value = FILE)]
    settings: PathBuf,
    /// The database of all clouds of the workflow, instead of that file: `postgres://USER@HOST/DATABASE`
    #[arg(long, value_name = "ADDRESS", conflicts_with = "settings")]
    database: Option<String>,
    /// The cloud that this is, where several of the workflow are servers
    #[arg(long, value_name = "NAME")]
    cloud: Option<String>,
    /// Take events of these functions alone
    #[arg(long, value_name = "FUNCTION,…", value_delimiter = ',')]
    only: Vec<String>,
    /// How many events are handled at once, at most
    #[arg(long, value_name = "EVENTS", default_value_t = 64)]
    concurrency: usize,
    /// The memory that functions may have together, in MB: all of the process's, unless given
    #[arg(long, value_name = "MB")]
    memory: Option<u64>,
    /// How many connections to the database there are, at most, beside four of the queue
    #[arg(long, value_name = "NUMBER", default_value_t = 16)]
    connections: usize,
    /// Answer `GET /health` here, and take answers for runs if the workflow has a public address
    #[arg(long, value_name = "ADDRESS:PORT")]
    listen: Option<SocketAddr>,
    /// How long to wait for functions when the process is to end
    #[arg(long, value_name = "TIME", default_value = "25s", value_parser = time)]
    grace: Duration,
    /// After how long another process takes over what one has left that died
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = time)]
    lease: Duration,
    /// Use a database that forgets what it has confirmed when it crashes: for tests
    #[arg(long)]
    unsafe_database: bool,
    /// Print the SQL that makes the tables and two roles, of which `jl_run` may run workflows, and end
    #[arg(long)]
    schema: bool,
}

/// Creates the roles, and makes the role that will own the tables run the SQL after this.
const ROLES: &str = include_str!("roles.sql");

fn time(text: &str) -> Result<Duration, String> {
    let ms = span::milliseconds(text);
    ms.map(Duration::from_millis).ok_or_else(|| format!("write {}", span::SPAN))
}

/// The program's `main`. With the argument `--describe` it prints the description of the deployment.
///
/// Its exit code is 0 after SIGTERM, 2 for wrong settings or arguments, and 1 if a restart may help.
pub fn main<W: Workflow>(platforms: &[Platform]) -> ExitCode {
    start(AnyWorkflow::of::<W>(), platforms)
}

fn start(workflow: AnyWorkflow, platforms: &[Platform]) -> ExitCode {
    if let Some(code) = deployment::answer(workflow, platforms, Provider::SERVER) {
        return code;
    }
    let arguments = Arguments::parse();
    if arguments.schema {
        print!("{ROLES}{SCHEMA}");
        return ExitCode::SUCCESS;
    }
    deployment::log(workflow);
    let settings = match &arguments.database {
        Some(address) => Settings::database(address),
        None => match fs::read_to_string(&arguments.settings) {
            Ok(text) => Settings::toml(text),
            Err(error) => {
                let file = arguments.settings.display();
                eprintln!("error: failed to read {file}: {error}; name it with --settings, or a --database");
                return ExitCode::from(2);
            }
        },
    };
    let file = arguments.settings.display().to_string();
    let settings = arguments.applied(settings).platforms(platforms);
    let threads = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let threads = match threads {
        Ok(threads) => threads,
        Err(error) => {
            eprintln!("error: failed to start threads: {error}");
            return ExitCode::FAILURE;
        }
    };
    let code = threads.block_on(run(workflow, settings, &file));
    // Do not wait for functions: one that never awaits would block the exit for ever.
    threads.shutdown_background();
    code
}

impl Arguments {
    fn applied(self, mut settings: Settings) -> Settings {
        settings = settings
            .only(self.only)
            .concurrency(self.concurrency)
            .connections(self.connections)
            .grace(self.grace)
            .lease(self.lease);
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
async fn run(workflow: AnyWorkflow, settings: Settings, file: &str) -> ExitCode {
    // Listen before anything else, so that an early signal counts too.
    let signals = (signal(SignalKind::terminate()), signal(SignalKind::interrupt()));
    let (Ok(mut terminated), Ok(mut interrupted)) = signals else {
        eprintln!("error: failed to listen to signals");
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
        started = Workers::start_any(workflow, settings) => started,
        // The parent of a child process gets the signal too, and decides.
        () = &mut told_to_end, if !is_child() => return ExitCode::SUCCESS,
    };
    let workers = match started {
        Ok(workers) => workers,
        Err(error) => {
            eprintln!("error: {}", error.to_string().replace(FILE, file));
            return match error {
                StartError::Settings(_) => ExitCode::from(2),
                _ => ExitCode::FAILURE,
            };
        }
    };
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
