//! Runs on a quorum, with an outage that begins at a chosen request to a store. The results must be those of the direct
//! call, all executions of a step must get the same arguments, and the index of each store must end empty.

use std::{
    cell::RefCell,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use futures_util::future::join_all;
use jointlambda::{Fusion, Options, prelude::Ticket};
use jointlambda_local::{
    CloudConfig, Config, LocalClouds, Profile,
    embedded::{add_children, config_of},
    virtual_time,
};
use jointlambda_quorum::Quorum;
use jointlambda_runtime::{
    Runtime,
    backend::{Backend, Band, IndexPart},
    client::{Client, Status},
};
use jointlambda_testkit::fault::{Faults, Link, Operation, Processes, Schedule};
use tokio::time::{Instant, sleep};

use crate::{
    sampling::{sample, stride},
    trial::Runs,
};

const MINUTE: Duration = Duration::from_secs(60);

thread_local! {
    /// Functions put their tickets here, and the client signals 7.
    pub static TICKETS: RefCell<Vec<Ticket>> = const { RefCell::new(Vec::new()) };
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Outage {
    /// A store is down for good. The request in flight arrives late.
    Down(usize),
    Silent(usize),
    /// A store throttles all writes.
    Full(usize),
    /// A store returns after some requests, and the other one goes down.
    InTurn(usize),
    /// A store comes back empty after a minute.
    Empty(usize),
    /// A cloud loses its functions, events, table and objects for four minutes.
    Cloud(usize),
    /// The two clouds do not reach each other's stores.
    Partition,
    /// All functions crash.
    Crash,
    /// Two stores are down for a minute.
    TwoDown,
}

fn outages() -> impl Iterator<Item = Outage> {
    use Outage::*;
    let of_store = [Down, Silent, Full, InTurn, Empty, Cloud].into_iter().flat_map(|kind| [0, 1].map(kind));
    of_store.chain([Down(2), Partition, Crash, TwoDown])
}

/// The links of all processes.
struct Network {
    outage: Outage,
    from_request: usize,
    requests: AtomicUsize,
    began: OnceLock<Instant>,
    is_repaired: AtomicBool,
    processes: [Arc<Processes>; 2],
    empty: Backend,
}

impl Network {
    fn link(&self, from: Option<usize>, to: usize, operation: Operation) -> Link {
        let is_invocation = operation == Operation::Invoke;
        let number = self.requests.fetch_add(usize::from(!is_invocation), Relaxed);
        let Some(since) = number.checked_sub(self.from_request).filter(|_| !self.is_repaired.load(Relaxed))
        else {
            return Link::Up;
        };
        let lasted = self.began.get_or_init(|| self.begin()).elapsed();
        match self.outage {
            Outage::Cloud(lost) if self.processes[lost].is_lost() && (to == lost || from == Some(lost)) => {
                Link::Down
            }
            _ if is_invocation => Link::Up,
            Outage::Down(store) if to == store && since < 2 => Link::Late(Duration::from_millis(60)),
            Outage::Down(store) if to == store => Link::Down,
            Outage::Silent(store) if to == store => Link::Silent,
            Outage::Full(store)
                if to == store
                    && !matches!(operation, Operation::Get | Operation::Due | Operation::GetObject) =>
            {
                Link::Throttled
            }
            Outage::InTurn(first) if to == if since < 25 { first } else { 1 - first } => Link::Down,
            Outage::Empty(store) if to == store && lasted < MINUTE => Link::Down,
            Outage::Empty(store) if to == store => Link::To(self.empty.clone()),
            Outage::Partition if from.is_some_and(|from| to == 1 - from) => Link::Down,
            Outage::TwoDown if to != self.from_request % 3 && lasted < MINUTE => Link::Down,
            _ => Link::Up,
        }
    }

    fn begin(&self) -> Instant {
        match self.outage {
            Outage::Crash => self.processes.iter().for_each(|processes| processes.kill()),
            Outage::Cloud(lost) => {
                let processes = self.processes[lost].clone();
                processes.set_lost(true);
                tokio::spawn(async move {
                    sleep(4 * MINUTE).await;
                    processes.set_lost(false);
                });
            }
            _ => {}
        }
        Instant::now()
    }

    /// The backends of a process on a cloud, or of a client.
    fn backends(self: &Arc<Self>, clouds: &LocalClouds, from: Option<usize>) -> Vec<Backend> {
        let plain = from.map_or_else(|| clouds.backends_for_client(), |cloud| clouds.backends_from(cloud));
        let linked = [0, 1, 2].map(|to| {
            let network = self.clone();
            Link::before(plain[to].clone(), move |operation| network.link(from, to, operation))
        });
        Quorum::new("quorum", linked.clone(), None).behind(&linked)
    }
}

/// Tries each outage at one request, or at all if `JOINTLAMBDA_SCHEDULES` is set.
pub fn survive_some_outages(runs: &Runs<'_>) {
    survive(runs, stride(usize::MAX), &|| {});
}

/// Tries each outage at every `stride`-th request. `check` comes after each trial.
pub fn survive(runs: &Runs<'_>, stride: usize, check: &dyn Fn()) {
    let definition = runs.workflow.definition;
    let attempt = |outage, from_request| {
        println!("{}: {outage:?} from request {from_request}", definition.name);
        let requests = virtual_time(from_request as u64, trial(runs, outage, from_request));
        check();
        requests
    };
    let (requests, mut random) =
        (attempt(Outage::Crash, usize::MAX), crate::sampling::random(definition.hash));
    // Each construct also has a short run.
    let stride = stride.max(1 + requests.pow(2) / 100_000).min(requests);
    let all = outages()
        .flat_map(|outage| (random.usize(..stride)..requests).step_by(stride).map(move |at| (outage, at)));
    for (outage, from_request) in sample(definition.name, all) {
        attempt(outage, from_request);
    }
}

/// Returns how many requests the runs took.
async fn trial(runs: &Runs<'_>, outage: Outage, from_request: usize) -> usize {
    let mut config = Config {
        profile: Profile::TOKYO,
        epoch_ms: Some(1_800_000_000_000),
        ..config_of(runs.workflow.definition)
    };
    add_children(runs.workflow, &mut config);
    let own = config.clouds.len();
    config.clouds.extend(["SECOND", "SPARE", "EMPTY"].map(CloudConfig::aws).into_iter().skip(own - 1));
    let clouds = LocalClouds::new(config).unwrap();
    let (stores, faults) = (clouds.backends(), Faults::new(&Schedule::default()));
    Quorum::new("quorum", [0, 1, 2].map(|store| stores[store].clone()), None).init().await.unwrap();
    let (requests, began, is_repaired, processes) = Default::default();
    let network = Arc::new(Network {
        outage,
        from_request,
        requests,
        began,
        is_repaired,
        processes,
        empty: stores[3].clone(),
    });
    let options = Options::default().fusion(if from_request % 4 == 2 { Fusion::On } else { Fusion::Off });
    let backends = |from| faults.wrap(network.backends(&clouds, from)[..own].to_vec());
    let runtimes =
        Vec::from_iter((0..own).map(|cloud| {
            Runtime::of(runs.workflow, backends(Some(cloud)).into(), options.clone()).on(cloud)
        }));
    for (cloud, runtime) in runtimes.iter().enumerate() {
        clouds
            .serve(cloud, network.processes[cloud].handler(faults.handler(runtime.clone().with_children())));
    }
    let client = Client::of(runs.workflow, backends(None), options);
    let sweepers: Vec<_> = runtimes.iter().flat_map(Runtime::family).collect();
    let sweep = async |pause| {
        sleep(pause).await;
        join_all(sweepers.iter().map(|runtime| runtime.sweep(100))).await;
    };

    let (began, mut started) = (Instant::now(), Vec::new());
    let wait = async |what: &dyn std::fmt::Debug| {
        assert!(began.elapsed() < 48 * 60 * MINUTE, "the run stays at {what:?}");
        sweep(MINUTE.max(began.elapsed() / 4)).await;
    };
    while started.len() < runs.count {
        match client.start_any(&started.len().to_string(), (runs.input)(started.len())).await {
            Ok(run) => started.push(run),
            Err(error) => {
                // Without `failover`, the first call cannot be sent.
                assert!(matches!(outage, Outage::TwoDown | Outage::Cloud(_)), "{error}");
                wait(&error).await;
            }
        }
    }
    sleep(MINUTE / 6).await;
    for topic in runs.workflow.topics() {
        while let Err(error) = client.send_json("0", topic, "id", "7").await {
            wait(&error).await;
        }
    }
    for run in &started {
        while let status @ (Ok(Status::Running) | Err(_)) = client.status(run).await {
            for ticket in TICKETS.take() {
                while let Err(error) = client.signal(&ticket, 7_u64).await {
                    wait(&error).await;
                }
            }
            wait(&status).await;
        }
    }
    let requests = network.requests.load(Relaxed);
    sleep(5 * MINUTE).await;
    network.is_repaired.store(outage == Outage::TwoDown, Relaxed);
    let check = async || {
        for (number, run) in started.iter().enumerate() {
            (runs.check)(number, &client.any_result(run).await.unwrap()).unwrap();
        }
    };
    check().await;

    network.is_repaired.store(true, Relaxed);
    clouds.idle().await;
    while let Some(listed) = listed(&stores[..3], &runtimes[0]).await {
        wait(&listed).await;
    }
    check().await;
    TICKETS.take();
    // A batch row decides nothing, and may exist twice.
    let violations = faults.violations();
    assert!(violations.iter().all(|violation| violation.contains("b/")), "{violations:?}");
    requests
}

/// Any entry in the run index of these stores.
async fn listed(stores: &[Backend], runtime: &Runtime) -> Option<String> {
    for store in stores {
        for band in [Band::Young, Band::Old, Band::Waits, Band::Ended] {
            let part = IndexPart { deployment: runtime.deployment(), band };
            if let Some(key) = store.table.due(part, u64::MAX, 1).await.unwrap().pop() {
                return Some(format!("{key} in the index of {}", store.name));
            }
        }
    }
    None
}
