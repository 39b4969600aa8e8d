//! Workers: they take events from the database, and run the functions of a workflow in this process.

mod capacity;
mod delivery;
mod health;
mod isolated;
mod queue_worker;
mod settings;

use std::{
    collections::BTreeMap,
    fmt, io,
    sync::{Arc, Mutex, PoisonError},
    thread,
    time::Duration,
};

use futures_util::future::BoxFuture;
use thiserror::Error;
use tokio::{runtime::Handle, sync::watch};

pub(crate) use self::isolated::is_child;
pub use self::settings::Settings;
use self::{capacity::Capacity, queue_worker::QueueWorker, settings::Source};
use crate::{
    Connected,
    schema::{self, DatabaseError},
};
use jointlambda_deploy::{
    self as deployment, CloudSettings, Mistake, Names, SWEEPER, SettingsError, callbacks::Callbacks, exporter,
};
use jointlambda_providers::{
    Provider,
    deployed::{SWEEPER_MEMORY_MB, objects_kept},
};
use jointlambda_runtime::{
    Fusion,
    backend::{Backend, Handler, StoreError},
    definition::{Definition, fusion_plan::Processes},
    machine::Workflow,
    runtime::Runtime,
    untyped::AnyWorkflow,
};

/// The reason why workers cannot start.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// The settings are wrong.
    #[error(transparent)]
    Settings(#[from] SettingsError),
    /// The database cannot be used, or not now.
    #[error(transparent)]
    Database(#[from] DatabaseError),
    /// The address to listen on is taken, or no thread can be started.
    #[error("failed to start workers: {0}")]
    Io(#[from] io::Error),
}

impl From<Mistake> for StartError {
    fn from(mistake: Mistake) -> Self {
        StartError::Settings(mistake.into())
    }
}

impl From<StoreError> for StartError {
    fn from(error: StoreError) -> Self {
        StartError::Database(error.into())
    }
}

/// A function whose events workers take.
#[derive(Clone, Debug)]
pub struct Served {
    /// Its name in the workflow.
    pub name: String,
    /// The memory that one event needs, in MB.
    pub memory_mb: u64,
    /// How long one delivery may take.
    pub time: Duration,
}

/// How workers ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ended {
    /// They were stopped.
    Stopped,
    /// A function has exceeded its time and never awaits, so only the end of the process ends it. Other
    /// workers take all other events.
    Stuck,
}

/// Workers take events and run functions until you stop them. Dropping this does not stop them.
pub struct Workers {
    stop: watch::Sender<Option<Duration>>,
    ended: watch::Receiver<Option<Ended>>,
    grace: Duration,
    thread: Mutex<Option<thread::JoinHandle<()>>>,
}

/// The other tasks of workers, beside events.
struct Upkeep {
    sweeps: Option<queue_worker::Sweeps>,
    callbacks: Option<Callbacks>,
    /// How long objects of a run may be needed.
    kept: Duration,
}

impl fmt::Debug for Workers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Workers").field("grace", &self.grace).finish_non_exhaustive()
    }
}

impl Workers {
    /// Starts workers for the workflow `W` in this process. Functions run on the current tokio runtime; it
    /// needs several threads if functions do long computations. The queue has a separate thread.
    ///
    /// Call this before you open anything that only one process can have, such as a port. If a function has
    /// killed its process twice, the workers start the same program once more for it. In that child process,
    /// this call runs the function and then ends the process.
    ///
    /// # Errors
    /// The settings do not fit the workflow, or the database cannot be reached, or it may lose confirmed
    /// writes in a crash.
    pub async fn start<W: Workflow>(settings: Settings) -> Result<Self, StartError> {
        Workers::start_any(AnyWorkflow::of::<W>(), settings).await
    }

    /// Like [`start`](Self::start), for a workflow whose type is not known.
    #[doc(hidden)]
    pub fn start_any(
        workflow: AnyWorkflow,
        settings: Settings,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(async move {
            let (definition, clouds, mut options) = match &settings.source {
                Source::Toml(text) => {
                    let definition = deployment::placed(text, workflow.definition)?;
                    let clouds = deployment::from_toml(text, definition)?;
                    (definition, clouds, deployment::options(text)?.placed(definition))
                }
                Source::Database(address) => {
                    let clouds = deployment::on_database(workflow.definition, address)?;
                    (workflow.definition, clouds, deployment::options("")?)
                }
            };
            options = options.keys(deployment::keys_of_environment()?);
            // Otherwise a process could go on with a function that it must not take.
            if !settings.only.is_empty() {
                options = options.fusion(Fusion::Off);
            }
            if let Some(check_after) = settings.check_after {
                options = options.check_after(check_after);
            }
            let here = which(&clouds, settings.cloud.as_deref())?;
            let names = Names::of_deployment(definition, &clouds);
            let connections = if isolated::is_child() { 2 } else { settings.connections };
            let own = Connected::with(&clouds[here], names.clone(), connections)?;
            let backends = all_backends(&settings, definition, &clouds, here, &own)?;
            let kept = objects_kept(options.deadline_of(definition), options.retention);
            let exporter = match &settings.source {
                Source::Toml(text) => exporter::of_settings(definition, text)?,
                Source::Database(_) => None,
            };
            let (fusion, callbacks) =
                (options.fusion, definition.public_callbacks && !options.keys.is_empty());
            let callbacks = callbacks.then(|| Callbacks::of(workflow, backends.clone(), options.clone()));
            let runtime = Runtime::of(workflow, backends.into(), options).on(here);
            if isolated::is_child() {
                isolated::be_child(&runtime).await;
            }
            schema::prepare(&own.pool, settings.durability).await?;
            let functions = functions(&runtime, definition, &clouds, here, fusion);
            if let Some(unknown) =
                settings.only.iter().find(|name| !functions.iter().any(|one| one.name == **name))
            {
                let all: Vec<_> = functions.iter().map(|one| format!("`{}`", one.name)).collect();
                let what = format!("the workflow has no function `{unknown}` on this server");
                return Err(Mistake::new(what, format!("name some of {}", all.join(", "))).into());
            }
            let sweeps =
                queue_worker::Sweeps { runtime: runtime.clone(), exporter, every: settings.sweep_every };
            let upkeep = Upkeep { sweeps: Some(sweeps), callbacks, kept };
            Workers::begin(&settings, own, names, functions, Arc::new(runtime), upkeep).await
        })
    }

    /// Starts workers that pass events to any handler. Tests of the queue use this.
    #[doc(hidden)]
    pub async fn receive(
        settings: &Settings,
        own: Connected,
        names: Names,
        functions: Vec<Served>,
        handler: Arc<dyn Handler>,
    ) -> Result<Self, StartError> {
        schema::prepare(&own.pool, settings.durability).await?;
        let upkeep =
            Upkeep { sweeps: None, callbacks: None, kept: objects_kept(Duration::ZERO, Duration::ZERO) };
        Workers::begin(settings, own, names, functions, handler, upkeep).await
    }

    async fn begin(
        settings: &Settings,
        own: Connected,
        names: Names,
        functions: Vec<Served>,
        handler: Arc<dyn Handler>,
        Upkeep { sweeps, callbacks, kept }: Upkeep,
    ) -> Result<Self, StartError> {
        let stored = |one: &Served| names.of(&one.name);
        schema::register(&own.pool, functions.iter().map(stored).collect(), kept).await?;
        let is_taken = |one: &Served| {
            settings.only.is_empty() || one.name == SWEEPER || settings.only.contains(&one.name)
        };
        let memory_mb = settings.memory_mb.or_else(capacity::memory_mb).unwrap_or(u64::MAX);
        let taken: BTreeMap<_, _> =
            functions.into_iter().filter(is_taken).map(|one| (names.of(&one.name), one)).collect();
        for one in taken.values().filter(|one| one.memory_mb > memory_mb) {
            tracing::warn!(
                function = one.name,
                needs_mb = one.memory_mb,
                has_mb = memory_mb,
                "these workers have too little memory for a function: others have to take it"
            );
        }
        let listener = match settings.listen {
            Some(address) => Some(std::net::TcpListener::bind(address)?),
            None => None,
        };
        let (stop, stopped) = watch::channel(None);
        let (end, ended) = watch::channel(None);
        let queue_worker = QueueWorker {
            queue: own.queue(settings.lease),
            pool: own.pool.clone(),
            sent: own.sent.clone(),
            functions: taken,
            capacity: Capacity::new(settings.concurrency, memory_mb),
            handler,
            main: Handle::current(),
            stopped,
        };
        // Use a separate thread: functions may keep all others busy, and the leases still need renewal.
        let own_runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let thread = thread::Builder::new().name("jointlambda".to_owned()).spawn(move || {
            let how = own_runtime.block_on(Arc::new(queue_worker).run(sweeps, listener, callbacks));
            // The program may not be interested in how the workers ended.
            let _ = end.send(Some(how));
        })?;
        Ok(Workers { stop, ended, grace: settings.grace, thread: Mutex::new(Some(thread)) })
    }

    /// Waits until the workers have ended: after [`stop`](Workers::stop), or because a function cannot be
    /// ended. In the second case, end the process and start it again.
    pub async fn ended(&self) -> Ended {
        let mut ended = self.ended.clone();
        let how = ended.wait_for(Option::is_some).await;
        how.ok().and_then(|how| how.clone()).unwrap_or(Ended::Stopped)
    }

    /// Stops the workers. They take no more events, and wait for running ones for as long as the settings
    /// say. Other workers take the rest.
    pub async fn stop(&self) {
        // The workers may have ended by themselves.
        let _ = self.stop.send(Some(self.grace));
        self.ended().await;
        let thread = self.thread.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(thread) = thread {
            // The thread has already reported its end.
            let _ = tokio::task::spawn_blocking(move || thread.join()).await;
        }
    }
}

/// The cloud that these workers serve: the named one, or the only server.
fn which(clouds: &[CloudSettings], named: Option<&str>) -> Result<usize, Mistake> {
    let is_server = |cloud: &CloudSettings| cloud.provider == Provider::SERVER;
    let mut servers: Vec<usize> = (0..clouds.len()).filter(|&at| is_server(&clouds[at])).collect();
    servers.dedup_by(|one, other| clouds[*one] == clouds[*other]);
    let names: Vec<_> = servers.iter().map(|&at| format!("`{}`", clouds[at].name)).collect();
    let found = match named {
        Some(name) => servers.iter().copied().find(|&at| clouds[at].name == name),
        None => servers.first().copied().filter(|_| servers.len() == 1),
    };
    found.ok_or_else(|| match (&names[..], named) {
        ([], _) => Mistake::new(
            "no cloud of the workflow is a server",
            "add `database = \"postgres://…\"` to one in jointlambda.toml",
        ),
        (_, Some(name)) => {
            Mistake::new(format!("no server is called `{name}`"), format!("name one of {}", names.join(", ")))
        }
        _ => Mistake::new(
            "several clouds of the workflow are servers",
            format!("say which one this is, of {}", names.join(", ")),
        ),
    })
}

/// The backends of all clouds. Clouds that are this server share its connections.
fn all_backends(
    settings: &Settings,
    definition: &Definition,
    clouds: &[CloudSettings],
    here: usize,
    own: &Connected,
) -> Result<Vec<Backend>, SettingsError> {
    let mut backends = deployment::backends(&settings.platforms, definition, clouds)?;
    for (backend, cloud) in backends.iter_mut().zip(clouds) {
        if *cloud == clouds[here] {
            *backend = own.backend.clone();
        }
    }
    Ok(backends)
}

/// The functions that can run on this server, and its sweeper.
fn functions(
    runtime: &Runtime,
    definition: &'static Definition,
    clouds: &[CloudSettings],
    here: usize,
    fusion: Fusion,
) -> Vec<Served> {
    let canonical_cloud =
        |cloud: usize| clouds.iter().position(|other| *other == clouds[cloud]).unwrap_or(cloud);
    let processes = Processes::of(definition, |cloud| canonical_cloud(cloud.into()).into());
    let longest_ms = match fusion {
        Fusion::Off => 0,
        _ => u64::from(Provider::SERVER.limits().timeout_s) * 1_000,
    };
    let mut served = Vec::new();
    for (index, function) in definition.functions.iter().enumerate() {
        if !function.placements().any(|cloud| clouds[usize::from(cloud)] == clouds[here]) {
            continue;
        }
        let needs = processes.needs(index.into(), longest_ms);
        let time = runtime.delivery_time(function.name);
        served.push(Served {
            name: function.name.to_owned(),
            memory_mb: needs.map_or(function.delivery_mb(), |needs| needs.memory_mb).into(),
            time: time.unwrap_or_else(|| deployment::timeout(definition, function.name)),
        });
    }
    let time = deployment::timeout(definition, SWEEPER);
    served.push(Served { name: SWEEPER.to_owned(), memory_mb: SWEEPER_MEMORY_MB.into(), time });
    served
}
