//! The systems that are compared, and how each one starts a run.

use std::{
    iter,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use jointlambda::{Client, Options, Status, Workflow};
use jointlambda_cloud_tests::{Account as _, AwsAccount, Variables, variables};
use jointlambda_deploy::{Names, from_toml};
use jointlambda_test_support::emulator::Emulator;
use serde_json::json;
use tokio::runtime::Runtime;

use crate::{
    bill::Bill,
    platform::{Function, Platform},
    workflows::{chained::Chain, mapped::Map},
};

/// The secret that signs the events of jointlambda.
const KEYS: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";
/// The names of the functions of the other two systems.
pub(crate) const DURABLE: &str = "durable";
const FLOOR: &str = "floor";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum System {
    Fused,
    Unfused,
    Durable,
    Floor,
}

impl System {
    pub(crate) const ALL: [System; 4] = [System::Fused, System::Unfused, System::Durable, System::Floor];

    pub(crate) fn name(self) -> &'static str {
        match self {
            System::Fused => "jointlambda",
            System::Unfused => "jointlambda without fusion",
            System::Durable => "the durable SDK",
            System::Floor => "the floor",
        }
    }

    /// The floor has no map, and fusion saves only one of a map's invocations.
    pub(crate) fn has(self, shape: Shape) -> bool {
        shape == Shape::Chain || matches!(self, System::Fused | System::Durable)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    Chain,
    Map,
}

impl Shape {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Shape::Chain => "chain",
            Shape::Map => "map",
        }
    }

    /// The number of steps, or of branches.
    pub(crate) fn count(self) -> u32 {
        match self {
            Shape::Chain => 10,
            Shape::Map => 32,
        }
    }
}

pub(crate) struct Binaries {
    pub(crate) jointlambda: PathBuf,
    pub(crate) durable: PathBuf,
    pub(crate) floor: PathBuf,
}

/// A platform on which one system at a time is deployed.
pub(crate) struct Bench {
    binaries: Binaries,
    platform: Arc<Platform>,
    chain: Deployed<Chain>,
    map: Deployed<Map>,
    tokio: Runtime,
    _ministack: Emulator,
}

impl Bench {
    pub(crate) fn new(binaries: Binaries) -> Self {
        let tokio = Runtime::new().expect("threads can be started");
        let ministack = Emulator::ministack(&[]);
        let account = AwsAccount::at(&ministack.url);
        tokio.block_on(account.create_table("rows"));
        account.create_bucket("objects");

        let platform = Platform::before(&ministack);
        let _entered = tokio.enter();
        let chain = Deployed::at(platform.url());
        let map = Deployed::at(platform.url());
        Bench { binaries, platform, chain, map, tokio, _ministack: ministack }
    }

    pub(crate) fn binary(&self, system: System) -> &Path {
        match system {
            System::Fused | System::Unfused => &self.binaries.jointlambda,
            System::Durable => &self.binaries.durable,
            System::Floor => &self.binaries.floor,
        }
    }

    /// The CPU time of a new process until it sends the result of a chain's first step.
    pub(crate) fn cold_start(&self, system: System, bytes: usize) -> Duration {
        self.deploy(system, Shape::Chain);
        self.run(system, Shape::Chain, bytes);
        self.platform.cpu_at_first_result()
    }

    /// Deploys a system, and makes runs until it has enough instances.
    pub(crate) fn warm(&self, system: System, shape: Shape) {
        self.deploy(system, shape);

        // In lockstep, all branches of a map run at once.
        self.round_trips(system, shape, 4);
        (0..3).for_each(|_| self.run(system, shape, 4));
    }

    /// The CPU time of all instances during a run. `None` if the run needed a new instance.
    pub(crate) fn cpu_of_warm_run(&self, system: System, shape: Shape, bytes: usize) -> Option<Duration> {
        let (instances, before) = self.platform.cpu();
        self.run(system, shape, bytes);

        let (instances_after, after) = self.platform.cpu();
        (instances_after == instances).then(|| after - before)
    }

    /// The bill of a run. New instances make requests of their own, so this repeats a run that needed one.
    pub(crate) fn bill_of_warm_run(&self, system: System, shape: Shape, bytes: usize) -> Bill {
        while self.cpu_of_warm_run(system, shape, bytes).is_none() {}
        self.platform.bill()
    }

    /// How many requests of a run follow each other, including the start and the cleanup.
    pub(crate) fn round_trips(&self, system: System, shape: Shape, bytes: usize) -> u32 {
        self.platform.lockstep.count_waves(|| self.run(system, shape, bytes))
    }

    pub(crate) fn peak_bytes(&self) -> u64 {
        self.platform.peak_bytes()
    }

    fn deploy(&self, system: System, shape: Shape) {
        let mut functions = match (system, shape) {
            (System::Durable, Shape::Chain) => vec![(DURABLE.to_owned(), Variables::new())],
            // Batches would make each step of a chain wait for a timer.
            (System::Durable, Shape::Map) => vec![(DURABLE.to_owned(), variables([("BATCH", "1")]))],
            (System::Floor, _) => vec![(FLOOR.to_owned(), Variables::new())],
            (_, Shape::Chain) => self.chain.functions(),
            (_, Shape::Map) => self.map.functions(),
        };
        if system == System::Unfused {
            functions.iter_mut().for_each(|(_, all)| all.extend(variables([("JOINTLAMBDA_FUSION", "off")])));
        }

        let binary = self.binary(system);
        let function = |(name, variables)| Function { name, binary: binary.to_owned(), variables };
        self.platform.replace_functions(functions.into_iter().map(function).collect());
    }

    /// Makes one run, and returns when all instances are idle again.
    fn run(&self, system: System, shape: Shape, bytes: usize) {
        let [key, value] =
            [12, bytes].map(|len| String::from_iter(iter::repeat_with(fastrand::alphanumeric).take(len)));
        let count = shape.count();
        self.platform.open_bill();

        match (system, shape) {
            (System::Durable, _) => self.platform.run_to_end(DURABLE, &json!([shape.name(), count, value])),
            (System::Floor, _) => self.platform.run_to_end(FLOOR, &json!([key, count, value])),
            (_, Shape::Chain) => self.run_workflow(&self.chain.client, &key, (count, value)),
            (_, Shape::Map) => self.run_workflow(&self.map.client, &key, (count, value)),
        }
    }

    fn run_workflow<W: Workflow>(&self, client: &Client<W>, key: &str, input: W::Input) {
        let run = self.tokio.block_on(client.start(key, input)).expect("the run starts");
        self.platform.wait_for_end();

        let status = self.tokio.block_on(client.status(&run)).expect("the run can be read");
        assert_eq!(status, Status::Returned);
    }
}

/// A workflow of jointlambda.
struct Deployed<W: Workflow> {
    client: Client<W>,
    names: Names,
}

impl<W: Workflow> Deployed<W> {
    fn at(url: &str) -> Self {
        let account = AwsAccount::at(url);
        let clouds = from_toml(&format!("[clouds.AWS]\n{}", account.section()), W::definition())
            .expect("they are right");
        let names = Names::of_deployment(W::definition(), &clouds);

        let options = Options::default().keys(KEYS.parse().expect("it is a secret"));
        let client = Client::new(vec![account.backend_of(&clouds[0], names.clone())], options);
        Deployed { client, names }
    }

    /// The name and the environment of each function.
    fn functions(&self) -> Vec<(String, Variables)> {
        let environment = |function| {
            variables([
                ("JOINTLAMBDA_WORKFLOW", W::definition().name),
                ("JOINTLAMBDA_FUNCTION", function),
                ("JOINTLAMBDA_CLOUD", "AWS"),
                ("JOINTLAMBDA_TABLE", "rows"),
                ("JOINTLAMBDA_BUCKET", "objects"),
                ("JOINTLAMBDA_KEYS", KEYS),
            ])
        };
        let functions = W::definition().functions.iter();
        functions.map(|function| (self.names.of(function.name), environment(function.name))).collect()
    }
}
