//! Golden runs: the rows, objects and signed events that a release left on a cloud, as the services hold them.
//! There is a run for each point between two calls. This checkout must finish each, and repeat no committed call.

#[path = "../../compat/54cf1f5/clouds/workflow.rs"]
pub mod workflow;

use std::{
    collections::{BTreeMap, VecDeque},
    fs::File,
    io::{Read as _, Write as _},
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use jointlambda::{Client, Fusion, Options, Status, Workflow};
use jointlambda_deploy::event;
use jointlambda_runtime::{
    Runtime,
    backend::{Backend, Delivery, Functions, Handler as _, Invoked},
};
use serde::{Deserialize, Serialize};
use zip::{ZipArchive, ZipWriter, write::SimpleFileOptions};

use self::workflow::{EXECUTIONS, IS_BEFORE};

/// How many calls a run makes.
const CALLS: usize = 8;
/// The length of a text that fits neither a row nor an envelope.
const LARGE: usize = 500_000;
/// The entry of an archive that lists its runs.
const RUNS: &str = "runs.json";
const DAY: Duration = Duration::from_secs(24 * 3600);

/// The content of a cloud's services, by name: each table, and each object.
pub type Dump = BTreeMap<String, Vec<u8>>;
/// The prefix of objects in a [`Dump`].
pub(crate) const OBJECTS: &str = "objects/";

/// The keys in a listing of S3 or OSS.
pub(crate) fn listed(xml: &str) -> impl Iterator<Item = &str> {
    xml.split("<Key>").skip(1).filter_map(|rest| Some(rest.split_once("</Key>")?.0))
}

#[derive(Serialize, Deserialize)]
struct Run {
    key: String,
    length: usize,
    committed: usize,
    /// The events in flight: the function, and the text that its platform holds.
    events: VecDeque<(String, String)>,
}

/// What becomes of the events that were in flight.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Events {
    /// The platform delivers them to the new release.
    Delivered,
    /// They are lost, so the sweeper has to find the runs in the index.
    Lost,
}

/// The runs of a release, and what they stored.
pub struct Golden {
    runs: Vec<Run>,
    /// What they stored.
    pub dump: Dump,
}

impl Golden {
    /// Reads an archive of `tests/compat`.
    pub fn read(release: &str, provider: &str) -> Self {
        let path =
            Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../compat/{release}/clouds/{provider}.zip"));
        let mut archive = ZipArchive::new(File::open(path).unwrap()).unwrap();
        let mut dump = Dump::new();
        for index in 0..archive.len() {
            let (mut entry, mut bytes) = (archive.by_index(index).unwrap(), Vec::new());
            entry.read_to_end(&mut bytes).unwrap();
            dump.insert(String::from_utf8(entry.name_raw().to_vec()).unwrap(), bytes);
        }
        Golden { runs: serde_json::from_slice(&dump.remove(RUNS).unwrap()).unwrap(), dump }
    }

    /// Makes new golden runs on `backend`. `dump` reads what they stored.
    pub async fn freeze<W: Workflow<Input = usize>>(
        backend: Backend,
        dump: impl Future<Output = Dump>,
    ) -> Self {
        IS_BEFORE.set(true);
        let deployment = Deployment::<W>::on(backend);
        let mut runs = Vec::new();
        // A sweep would also continue earlier runs, so the runs that get past the sleep come first.
        for (length, committed) in (0..=CALLS).rev().map(|committed| (3, committed)).chain([(LARGE, 1)]) {
            let key = format!("{committed} calls, {length} bytes");
            EXECUTIONS.set(0);
            deployment.client.start(&key, length).await.unwrap();
            while EXECUTIONS.get() < committed {
                if !deployment.deliver().await {
                    deployment.sweep().await;
                }
            }
            let events = deployment.queue.0.lock().unwrap().drain(..).collect();
            runs.push(Run { key, length, committed, events });
        }
        IS_BEFORE.set(false);
        Golden { runs, dump: dump.await }
    }

    /// Writes an archive, for a new release.
    pub fn write(&self, path: &Path) {
        let runs = serde_json::to_vec_pretty(&self.runs).unwrap();
        let mut archive = ZipWriter::new(File::create(path).unwrap());
        for (name, bytes) in
            self.dump.iter().map(|(name, bytes)| (name.as_str(), bytes)).chain([(RUNS, &runs)])
        {
            archive.start_file(name, SimpleFileOptions::default()).unwrap();
            archive.write_all(bytes).unwrap();
        }
        archive.finish().unwrap();
    }

    /// Finishes the runs on a backend that holds [`dump`](Self::dump), and checks their results.
    pub async fn finish<W>(&self, backend: Backend, events: Events)
    where
        W: Workflow<Input = usize, Output = jointlambda::Result<(usize, Vec<bool>)>>,
    {
        let deployment = Deployment::<W>::on(backend);
        if events == Events::Delivered {
            deployment.queue.0.lock().unwrap().extend(self.runs.iter().flat_map(|run| run.events.clone()));
        }
        for Run { key, length, committed, .. } in &self.runs {
            let (client, mut sweeps) = (&deployment.client, 0);
            let run = client.run_id(key);
            while client.status(&run).await.unwrap() != Status::Returned {
                if !deployment.deliver().await {
                    sweeps += 1;
                    assert!(sweeps < 60, "{key}: stalled: {:?}", client.report(&run).await);
                    deployment.sweep().await;
                }
            }
            let (measured, calls) = client.result(&run).await.unwrap().unwrap();
            let before = calls.iter().filter(|is_before| **is_before).count();
            assert_eq!((measured, calls.len(), before), (*length, CALLS, *committed), "{key}");
        }
    }
}

/// A platform whose events wait until the test delivers them.
#[derive(Default)]
struct Queue(Mutex<VecDeque<(String, String)>>);

#[async_trait]
impl Functions for Queue {
    async fn invoke(&self, function: &str, envelope: Bytes) -> Invoked {
        self.0.lock().unwrap().push_back((function.to_owned(), event::to_text(&envelope)));
        Invoked::Accepted
    }
}

struct Deployment<W: Workflow> {
    queue: Arc<Queue>,
    runtime: Runtime,
    client: Client<W>,
}

impl<W: Workflow> Deployment<W> {
    fn on(backend: Backend) -> Self {
        let queue = Arc::new(Queue::default());
        let clouds = vec![Backend { functions: queue.clone(), ..backend }];
        let options = Options::default().deadline(18_000 * DAY).retention(20_000 * DAY).fusion(Fusion::Off);
        let options = options.keys("0".repeat(64).parse().unwrap());
        let runtime = Runtime::new::<W>(clouds.clone(), options.clone());
        Deployment { queue, runtime, client: Client::new(clouds, options) }
    }

    /// Delivers the oldest event. Returns whether there was one.
    async fn deliver(&self) -> bool {
        let Some((function, text)) = self.queue.0.lock().unwrap().pop_front() else { return false };
        let envelope = event::from_text(text.as_bytes()).expect("an event holds an envelope");
        let delivery = Delivery { attempt: 1, remaining: Duration::from_secs(60) };
        self.runtime.handle(&function, envelope, delivery).await.unwrap();
        true
    }

    async fn sweep(&self) {
        tokio::time::sleep(Duration::from_millis(500)).await;
        self.runtime.sweep(100).await.unwrap();
    }
}
