//! Runs with `state = "home"`, whose other cloud is lost for good at a chosen operation. It is lost in the same way as with
//! `Conditions::lost`. The results must be those of the direct call, and no request may ever go to a store of that cloud.

use std::{
    ops::Range,
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use jointlambda::{Fusion, Options};
use jointlambda_local::{Config, Profile};
use jointlambda_runtime::{
    backend::{Backend, Handler},
    definition::{CloudIndex, Definition, FunctionDef, StateAt},
    untyped::AnyWorkflow,
};
use jointlambda_settings::Placement;
use jointlambda_testing::harness::Parts;
use jointlambda_testkit::fault::{Faults, Link, Operation, Processes};

use crate::{
    deployments::moved,
    plain::Plain,
    sampling::sample,
    search::{Incident, Search, Stricken},
    trial::{Runs, Trial},
};

/// A run with more operations is lost at some of them, because each trial takes as long as the run.
const MOST_POINTS: usize = 300;

/// Loses each cloud other than the home at each operation: with the functions where the source has them, and with each of them on
/// the next cloud. Every function gets the home as a failover.
pub fn survive_the_loss_of_other_clouds(runs: Runs<'_>) {
    let workflow = runs.workflow;
    let definition = workflow.definition;
    let others = (0..definition.clouds.len()).filter(|&cloud| cloud != usize::from(definition.home));
    let others = Vec::from_iter(others);

    let deployments = [("as_written", deployed(workflow, |own| own)), ("moved", deployed(workflow, moved))];
    let deployments =
        Vec::from_iter(deployments.into_iter().filter_map(|(name, family)| Some((name, family?))));
    if others.is_empty() || deployments.is_empty() {
        return;
    }

    let incidents = |trial: &Trial| {
        let count = trial.operations.len();
        let mut points = sample(definition.name, (0..count as u64).step_by(count.div_ceil(MOST_POINTS)));
        // A fused run has fewer operations, and may end before all sampled ones.
        points.extend([0, 1]);
        points.sort_unstable();
        points.dedup();

        let mut all: Vec<Rc<dyn Incident>> = Vec::new();
        for (name, family) in &deployments {
            for &cloud in &others {
                for (parity, fusion) in [(0, Fusion::Off), (1, Fusion::On)] {
                    let name = format!("lose_{}_{name}_{fusion:?}", definition.clouds[cloud].name);
                    let points = points.iter().copied().filter(|point| point % 2 == parity).collect();
                    all.push(Rc::new(Loss { name, family: family.clone(), cloud, fusion, points }));
                }
            }
        }
        all
    };
    Search::new(Plain(runs)).incidents(incidents).run();
}

/// The definitions of a workflow and its descendants, with the state at home. `None` if the home cannot run some function.
fn deployed(
    workflow: AnyWorkflow,
    place: fn(&'static Definition) -> &'static Definition,
) -> Option<Vec<&'static Definition>> {
    let at_home = |own: &'static Definition| {
        let home: &'static [CloudIndex] = Vec::leak(vec![own.home]);
        let can_run = |function| own.refusal(function, own.home).is_none();
        own.functions.iter().all(can_run).then_some(())?;

        let failing_over = |function: &FunctionDef| match function.on == own.home {
            true => FunctionDef { ..*function },
            false => FunctionDef { failover: home, ..*function },
        };
        let functions = Vec::leak(own.functions.iter().map(failing_over).collect());
        let definition: &'static Definition = Box::leak(Box::new(Definition { functions, ..*own }));
        definition.placed(&Placement { state: StateAt::Home, ..Placement::default() }).ok()
    };
    workflow.family().iter().map(|one| at_home(place(one.definition))).collect()
}

struct Loss {
    name: String,
    family: Vec<&'static Definition>,
    cloud: usize,
    fusion: Fusion,
    /// The numbers of the operations at which it is tried.
    points: Vec<u64>,
}

impl Incident for Loss {
    fn name(&self) -> String {
        self.name.clone()
    }

    fn points(&self, _: &Trial) -> Range<u64> {
        0..self.points.len() as u64
    }

    fn at(&self, point: u64) -> Box<dyn Stricken> {
        Box::new(Losing {
            family: self.family.clone(),
            cloud: self.cloud,
            fusion: self.fusion,
            operation: self.points[point as usize],
            processes: Arc::default(),
            has_used_its_stores: Arc::default(),
        })
    }
}

/// The deployment of one trial.
struct Losing {
    family: Vec<&'static Definition>,
    cloud: usize,
    fusion: Fusion,
    operation: u64,
    processes: Arc<Processes>,
    has_used_its_stores: Arc<AtomicBool>,
}

impl Parts for Losing {
    fn config(&self, config: Config) -> Config {
        // With latencies, the loss comes between two operations that follow each other.
        Config { profile: Profile::TOKYO, ..config }
    }

    fn services(&self, mut embedded: Vec<Backend>) -> Vec<Backend> {
        let has_used_its_stores = self.has_used_its_stores.clone();
        embedded[self.cloud] =
            Link::before(self.processes.backend(embedded[self.cloud].clone()), move |operation| {
                has_used_its_stores.fetch_or(operation != Operation::Invoke, Relaxed);
                Link::Up
            });
        embedded
    }

    fn platform(&self, cloud: usize, handler: Arc<dyn Handler>) -> Arc<dyn Handler> {
        if cloud == self.cloud { self.processes.handler(handler) } else { handler }
    }

    fn placed(&self, _: &'static Definition) -> &'static Definition {
        self.family[0]
    }

    fn options(&self, options: Options) -> Options {
        self.family[1..].iter().fold(options, |options, child| options.child(child, None))
    }

    fn fusion(&self) -> Fusion {
        self.fusion
    }

    fn sweeps_when_idle(&self) -> bool {
        false
    }

    fn begins(&self, faults: &Arc<Faults>) {
        let (faults, processes, operation) = (faults.clone(), self.processes.clone(), self.operation);
        tokio::spawn(async move {
            faults.reached(operation).await;
            processes.set_lost(true);
        });
    }

    fn counts(&self) -> bool {
        true
    }
}

impl Stricken for Losing {
    fn has_happened(&self) -> bool {
        assert!(
            !self.has_used_its_stores.load(Relaxed),
            "`{}` has used a store away from home",
            self.family[0].name
        );
        self.processes.is_lost()
    }
}
