//! A workflow deployed on embedded clouds: what `jointlambda::main!`, tests and benchmarks run.

use std::{convert::Infallible, fmt, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use thiserror::Error;

use crate::{CloudConfig, Config, FunctionConfig, LocalClouds, OpenError, Storage, timers::Timers};
use jointlambda_providers::deployed::{SWEEPER, SWEEPER_MEMORY_MB, SWEEPER_TIMEOUT_S, objects_kept};
use jointlambda_runtime::{
    Fusion,
    backend::{Backend, StoreError, Table},
    child::Child,
    client::{Client, RedriveError, RunError, StartError},
    definition::{Definition, fusion_plan::Processes},
    error::chain,
    id::RunId,
    machine::Workflow,
    runtime::{Options, Runtime},
    sweep_all,
    untyped::{AnyInput, AnyOutput, AnyWorkflow, Untyped},
};

/// How often embedded clouds are swept. Runs with a short deadline are swept more often.
const SWEEP_EVERY: Duration = Duration::from_secs(30);

/// The workflow `W` on clouds of its own in this process.
///
/// Every cloud that the workflow names is there, with the functions that are placed on it.
pub struct Embedded<W = Untyped> {
    deployed: Deployed,
    client: Client<W>,
}

/// The part of [`Embedded`] that does not know the workflow's types, and is compiled once.
struct Deployed {
    clouds: LocalClouds,
    client: Client,
    /// The runtimes of the workflow and of its descendants on the home cloud, for sweeps.
    sweepers: Vec<Runtime>,
    sweep_every: Duration,
    timers: Arc<Timers>,
}

impl Drop for Deployed {
    fn drop(&mut self) {
        self.timers.stop();
    }
}

impl<W> fmt::Debug for Embedded<W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Embedded").field("client", &self.client).finish_non_exhaustive()
    }
}

/// Why a run on embedded clouds has no result.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum EmbeddedError {
    /// The run did not start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The run failed.
    #[error(transparent)]
    Run(#[from] RunError),
    /// The redrive was refused.
    #[error(transparent)]
    Redrive(#[from] RedriveError),
    /// The store on disk broke: it is full, or damaged. What was committed is kept.
    ///
    /// If the disk is full, free some space, and run the same command again.
    #[error("cannot continue the run, its store is broken: {0}")]
    Store(StoreError),
}

/// The tables of all clouds except the workflow's home. A store on disk may hold run rows there, from a time
/// when another cloud was the home.
pub fn tables_beside(definition: &Definition, backends: &[Backend]) -> Vec<Arc<dyn Table>> {
    let home = usize::from(definition.home);
    let others = backends.iter().enumerate().filter(|(index, _)| *index != home);
    others.map(|(_, backend)| backend.table.clone()).collect()
}

impl<W: Workflow> Embedded<W> {
    /// Deploys on clouds in memory, without latencies.
    ///
    /// # Panics
    /// Never for a definition that `workflow!` made.
    pub fn in_memory() -> Self {
        Self::new(Self::config(), Options::default()).expect("the clouds of a definition have distinct names")
    }

    /// The configuration that [`in_memory`](Embedded::in_memory) uses: the clouds of the workflow's
    /// definition with their functions, in memory and without latencies. Change it and give it to
    /// [`new`](Embedded::new).
    pub fn config() -> Config {
        Self::config_of(W::definition())
    }

    /// Deploys on clouds made of `config`, which has the clouds of the definition in their order. Objects
    /// stay at least as long as a run may need them, even if `config` sets a shorter time.
    ///
    /// # Errors
    /// The clouds' store cannot be opened.
    pub fn new(config: Config, options: Options) -> Result<Self, OpenError> {
        let Embedded { deployed, client } = Embedded::of(AnyWorkflow::of::<W>(), config, options)?;
        deployed.timers.fire_by_themselves();
        Ok(Embedded { deployed, client: client.cast() })
    }

    /// Starts the run with this `key`, or resumes it, and waits for its result. Sweeps late runs meanwhile.
    ///
    /// # Errors
    /// The errors of [`Client::start`] and [`Client::result`].
    pub async fn run(&self, key: &str, input: W::Input) -> Result<W::Output, EmbeddedError> {
        let run = self.client.start(key, input).await?;
        self.follow(&run).await
    }

    /// Redrives the failed run with this `key`, and waits for its result. Sweeps late runs meanwhile.
    ///
    /// # Errors
    /// The errors of [`Client::redrive`] and [`Client::result`].
    pub async fn redrive(&self, key: &str) -> Result<W::Output, EmbeddedError> {
        let run = self.client.redrive(&self.client.run_id(key)).await?;
        self.follow(&run).await
    }

    /// Waits for the result of a run. Sweeps late runs meanwhile.
    ///
    /// # Errors
    /// The errors of [`Client::result`], and [`EmbeddedError::Store`] when the store on disk broke.
    pub async fn follow(&self, run: &RunId) -> Result<W::Output, EmbeddedError> {
        Ok(self.deployed.follow(run).await?.decode().map_err(RunError::from)?)
    }
}

impl<W> Embedded<W> {
    /// Like [`config`](Embedded::config), with functions placed as another definition says.
    /// [`Options::placed`] names that definition.
    #[doc(hidden)]
    pub fn config_of(definition: &Definition) -> Config {
        config_of(definition)
    }

    /// Sweeps for ever, as a timer on the home cloud does: sends late runs on, and removes expired rows.
    /// Sweeps at once when another process answers a run, or when time is skipped ([`Config::skips_waits`]).
    pub async fn sweep_every(&self, pause: Duration) -> Infallible {
        self.deployed.sweep_every(pause).await
    }

    /// Starts the runs of the workflow's schedule, and sweeps, for ever.
    pub async fn run_schedule(&self) -> Infallible {
        let Deployed { sweepers, sweep_every, .. } = &self.deployed;
        tokio::join!(self.sweep_every(*sweep_every), sweepers[0].run_schedule(*sweep_every)).0
    }

    /// The client. From now on, and for as long as these clouds live, a task fires the timers of their runs and sends
    /// lost calls again.
    pub fn client(&self) -> &Client<W> {
        self.deployed.clouds.clouds.alarm.start();
        &self.client
    }

    /// The client of a descendant, for the children and the detached runs that it has on these clouds.
    ///
    /// # Panics
    /// If the workflow does not start `C`, directly or through others.
    pub fn client_of<C: Child>(&self) -> Client<C> {
        let is_there = self.deployed.sweepers.iter().any(|runtime| runtime.definition().name == C::NAME);
        assert!(is_there, "the workflow of these clouds starts no child `{}`", C::NAME);
        self.deployed.clouds.clouds.alarm.start();
        self.deployed.client.clone().for_workflow(C::NAME).cast()
    }

    /// The clouds.
    #[doc(hidden)]
    pub fn clouds(&self) -> &LocalClouds {
        &self.deployed.clouds
    }

    /// Like [`follow`](Embedded::follow), with the result still encoded.
    #[doc(hidden)]
    pub async fn follow_any(&self, run: &RunId) -> Result<AnyOutput, EmbeddedError> {
        self.deployed.follow(run).await
    }
}

#[doc(hidden)]
impl Embedded {
    /// Like [`Embedded::new`], for a workflow whose type is not known.
    pub fn of(workflow: AnyWorkflow, mut config: Config, options: Options) -> Result<Self, OpenError> {
        add_children(workflow, &mut config);
        let deadline = options.last_deadline_of(workflow);
        let of_children = workflow
            .family()
            .into_iter()
            .skip(1)
            .map(|child| options.of_child(child.definition.name).last_deadline_of(child));
        let needed = objects_kept(of_children.fold(deadline, Duration::max), options.retention);
        for cloud in &mut config.clouds {
            cloud.object_lifetime = cloud.object_lifetime.max(needed);
        }
        if options.fusion == Fusion::On {
            give_memory(options.placement_of(workflow), &mut config);
        }
        let is_kept = !matches!(config.storage, Storage::Memory);
        let options = if is_kept { options.keeps_runs() } else { options };
        let clouds = LocalClouds::new(config)?;
        let home = usize::from(workflow.definition.home);
        let backends = clouds.backends_for_client();
        // Events are always in memory, even with rows on disk. So no execution from before this moment is
        // left.
        let opened_at = backends[home].table.now();
        for index in 0..workflow.definition.clouds.len() {
            let runtime = Runtime::of(workflow, clouds.backends_from(index).into(), options.clone());
            let runtime = runtime.on(index).ended_before(opened_at);
            clouds.serve(index, runtime.with_children());
        }
        let sweeper = Runtime::of(workflow, clouds.backends_from(home).into(), options.clone());
        let sweepers = sweeper.ended_before(opened_at).family();
        let sweep_every = deadline.clamp(Duration::from_secs(1), SWEEP_EVERY);
        let old = if is_kept { tables_beside(workflow.definition, &backends) } else { Vec::new() };
        let client = Client::of(workflow, backends, options).events_lost_before(opened_at).moved_from(old);
        let timers = Timers::new(clouds.clouds.clone(), sweepers.clone(), sweep_every, is_kept);
        Ok(Embedded {
            client: client.clone(),
            deployed: Deployed { clouds, client, sweepers, sweep_every, timers },
        })
    }

    /// The same clouds with the client of this workflow, if it is a descendant of their own.
    #[must_use]
    pub fn for_workflow(mut self, name: &str) -> Self {
        self.client = self.client.for_workflow(name);
        self.deployed.client = self.client.clone();
        self
    }

    /// Like [`Embedded::run`].
    pub async fn run_any(&self, key: &str, input: AnyInput) -> Result<AnyOutput, EmbeddedError> {
        self.follow_any(&self.client.start_any(key, input).await?).await
    }
}

impl Deployed {
    fn follow<'a>(&'a self, run: &'a RunId) -> BoxFuture<'a, Result<AnyOutput, EmbeddedError>> {
        Box::pin(async move {
            self.timers.store_manifests().await;

            tokio::select! {
                biased;
                error = self.clouds.broken() => Err(EmbeddedError::Store(error)),
                result = self.client.any_result(run) => Ok(result?),
                never = self.sweep_every(self.sweep_every) => match never {},
            }
        })
    }

    fn sweep_every(&self, pause: Duration) -> BoxFuture<'_, Infallible> {
        let periodic = async move {
            loop {
                tokio::select! {
                    biased;
                    () = tokio::time::sleep(pause) => {}
                    () = self.clouds.answered() => {}
                    () = self.clouds.skip_wait() => {}
                }
                if let Err(fault) = sweep_all(&self.sweepers, pause, None).await {
                    tracing::warn!(fault = chain(&fault), "failed to sweep");
                }
                if let Err(error) = self.clouds.sweep_expired().await {
                    tracing::warn!(error = chain(&error), "failed to remove expired rows");
                }
            }
        };
        Box::pin(async move { tokio::join!(self.timers.fire(), periodic).0 })
    }
}

/// The clouds of a definition with their functions, in memory and without latencies.
pub fn config_of(definition: &Definition) -> Config {
    let clouds = definition.clouds.iter().enumerate().map(|(index, def)| {
        let here = |cloud| usize::from(cloud) == index;
        let functions = definition.functions.iter().filter(|f| f.placements().any(here));
        CloudConfig {
            region: def.cloud.region.to_owned(),
            functions: Some(
                functions
                    .map(|f| FunctionConfig {
                        memory_mb: f.delivery_mb(),
                        gpu_gb: f.gpu_gb,
                        cpu_milli: f.cpu_milli,
                        ..FunctionConfig::new(f.name)
                    })
                    .collect(),
            ),
            ..CloudConfig::new(def.name, def.cloud.provider)
        }
    });
    Config { owner: Some(definition.name.to_owned()), ..Config::of(clouds) }
}

/// Adds the functions of a workflow's descendants to its clouds. Functions of one name share their configuration.
pub fn add_children(workflow: AnyWorkflow, config: &mut Config) {
    add_placed_children(workflow, &Options::default(), config);
}

/// The same on the clouds where the options place those functions.
pub fn add_placed_children(workflow: AnyWorkflow, options: &Options, config: &mut Config) {
    let children = options.family_of(workflow).into_iter().skip(1);
    for theirs in children.flat_map(|child| config_of(child.definition).clouds) {
        let own = config.clouds.iter_mut().find(|cloud| cloud.name == theirs.name);
        let Some(functions) = own.and_then(|own| own.functions.as_mut()) else { continue };
        for function in theirs.functions.into_iter().flatten() {
            if functions.iter().all(|known| known.name != function.name) {
                functions.push(function);
            }
        }
    }
}

/// Gives the functions of a workflow and of its descendants, and the sweeper, the memory and the timeouts that are deployed.
pub fn limit_as_deployed(workflow: AnyWorkflow, options: &Options, config: &mut Config) {
    let sweeper = FunctionConfig {
        memory_mb: SWEEPER_MEMORY_MB,
        timeout: Some(Duration::from_secs(SWEEPER_TIMEOUT_S)),
        ..FunctionConfig::new(SWEEPER)
    };
    let family = options.family_of(workflow);

    for cloud in &mut config.clouds {
        let Some(functions) = &mut cloud.functions else { continue };
        let longest_ms = u64::from(cloud.provider.limits().timeout_s) * 1_000;

        for AnyWorkflow { definition, .. } in &family {
            let processes = Processes::of(definition, |cloud| cloud);
            for (index, def) in definition.functions.iter().enumerate() {
                let Some(function) = functions.iter_mut().find(|function| function.name == def.name) else {
                    continue;
                };
                let fused =
                    processes.needs(index.into(), longest_ms).filter(|_| options.fusion == Fusion::On);

                let delivery_ms = fused.as_ref().map_or(def.delivery_ms(), |fused| fused.delivery_ms);
                function.timeout =
                    function.timeout.max(Some(Duration::from_secs(delivery_ms.div_ceil(1_000))));
                function.memory_mb = function.memory_mb.max(fused.map_or(0, |fused| fused.memory_mb));
            }
        }
        functions.push(sweeper.clone());
    }
}

/// Gives each function the memory of the largest that its processes may run, as a deployment does.
fn give_memory(definition: &Definition, config: &mut Config) {
    let processes = Processes::of(definition, |cloud| cloud);
    for function in config.clouds.iter_mut().filter_map(|cloud| cloud.functions.as_mut()).flatten() {
        let index = definition.functions.iter().position(|def| def.name == function.name);
        if let Some(needs) = index.and_then(|index| processes.needs(index.into(), 0)) {
            function.memory_mb = function.memory_mb.max(needs.memory_mb);
        }
    }
}
