//! Other ways to deploy a workflow. None may change its result.

use std::{
    cell::Cell,
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use jointlambda::{Fusion, Options, Workflow};
use jointlambda_local::{Config, QueueMode};
use jointlambda_runtime::{
    backend::Backend,
    definition::{CloudIndex, Definition, FunctionDef, NodeKind},
};
use jointlambda_settings::Placement;
use jointlambda_testing::harness::{Harness, Parts};
use jointlambda_testkit::fault::{Faults, Schedule};

use crate::trial::sound;

/// The protocol with fusion.
pub struct Fused {
    /// Whether late runs are swept.
    pub sweeps: bool,
}

impl Parts for Fused {
    fn fusion(&self) -> Fusion {
        Fusion::On
    }

    fn sweeps(&self) -> bool {
        self.sweeps
    }

    fn counts(&self) -> bool {
        true
    }
}

thread_local! {
    /// The concurrency of each cloud, while trials run [`on_workers`].
    static WORKERS: Cell<Option<usize>> = const { Cell::new(None) };
}

/// Does trials of the [`sound`] protocol with queues like that of PostgreSQL workers: with leases,
/// hand-offs and presence. Each cloud handles `concurrency` events at once, so that wider runs have a backlog.
pub fn on_workers<T>(concurrency: usize, trials: impl FnOnce() -> T) {
    WORKERS.set(Some(concurrency));
    trials();
    WORKERS.set(None);
}

/// The queues that this trial asks for.
pub(crate) fn queue_mode() -> QueueMode {
    if WORKERS.get().is_some() { QueueMode::Database } else { QueueMode::Platform }
}

/// Gives the clouds the concurrency that this trial asks for.
pub(crate) fn with_concurrency(mut config: Config) -> Config {
    if let Some(concurrency) = WORKERS.get() {
        for cloud in &mut config.clouds {
            cloud.concurrency = concurrency;
        }
    }
    config
}

/// A deployment on the first cloud alone, as with `same_as` in the settings.
pub struct OneCloud;

impl Parts for OneCloud {
    fn config(&self, mut config: Config) -> Config {
        let mut all: Vec<_> =
            config.clouds.iter_mut().filter_map(|cloud| cloud.functions.take()).flatten().collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all.dedup_by(|a, b| a.name == b.name);
        for cloud in &mut config.clouds {
            cloud.functions = Some(Vec::new());
        }
        config.clouds[0].functions = Some(all);
        config
    }

    fn client(&self, sound: Vec<Backend>) -> Vec<Backend> {
        vec![sound[0].clone(); sound.len()]
    }

    fn backends(&self, _: usize, sound: Vec<Backend>) -> Vec<Backend> {
        self.client(sound)
    }

    fn counts(&self) -> bool {
        true
    }
}

/// A deployment in which each function, and the rows of each fan-in, are on the next one of the workflow's
/// clouds.
pub struct Elsewhere;

impl Parts for Elsewhere {
    fn placed(&self, own: &'static Definition) -> &'static Definition {
        moved(own)
    }

    fn counts(&self) -> bool {
        true
    }
}

/// The definition of a workflow that is deployed [`Elsewhere`].
pub fn moved(own: &'static Definition) -> &'static Definition {
    // Definitions are never freed, so there is only one for each workflow, by the hash of the original one.
    static MOVED: Mutex<BTreeMap<u64, &'static Definition>> = Mutex::new(BTreeMap::new());
    let mut all = MOVED.lock().unwrap_or_else(PoisonError::into_inner);
    all.entry(own.hash).or_insert_with(|| {
        let clouds = (0..own.clouds.len()).map(CloudIndex::from);
        let choices: &'static [CloudIndex] = Vec::leak(clouds.collect());
        let functions = own.functions.iter().map(|function| FunctionDef { choices, ..*function });
        let free = Definition { functions: Vec::leak(functions.collect()), ..*own };
        let free: &'static Definition = Box::leak(Box::new(free));
        let next = |on: CloudIndex| own.clouds[(usize::from(on) + 1) % own.clouds.len()].name.to_owned();
        let functions = own.functions.iter().map(|function| (function.name.to_owned(), next(function.on)));
        let fan_ins = own.nodes.iter().filter_map(|node| match node.kind {
            NodeKind::Join { home, wait: None, .. } => Some((node.name.to_owned(), next(home))),
            _ => None,
        });
        let placement =
            Placement { functions: functions.collect(), fan_ins: fan_ins.collect(), ..Placement::default() };
        free.placed(&placement).expect("everything may be everywhere")
    })
}

/// Deploys `W` without latencies. It is swept only when something is due.
pub fn deploy<W: Workflow>(schedule: &Schedule) -> Harness<W> {
    Harness::of(&*sound(), Faults::new(schedule), Options::default(), |_| {}).expect("the clouds open")
}
