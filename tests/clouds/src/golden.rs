//! Golden runs: the rows, objects and signed events that a release left on a cloud, as the services hold them.
//! There is a run for each point between two calls. This checkout must finish each, and repeat no committed call.

#[path = "../../compat/a99bd8b/clouds/workflows.rs"]
pub mod orders;
#[path = "../../compat/54cf1f5/clouds/workflow.rs"]
pub mod stages;

use std::{
    collections::{BTreeMap, VecDeque},
    fs::File,
    io::{Read as _, Write as _},
    path::Path,
};

use serde::{Deserialize, Serialize};
use zip::{ZipArchive, ZipWriter, write::SimpleFileOptions};

/// The entry of an archive with the lock file of its workflow `plan`.
const LOCK: &str = "plan.lock";
/// The entry of an archive that lists its runs.
const RUNS: &str = "runs.json";

/// The content of a cloud's services, by name: each table, and each object.
pub type Dump = BTreeMap<String, Vec<u8>>;
/// The prefix of objects in a [`Dump`].
pub(crate) const OBJECTS: &str = "objects/";

/// The keys in a listing of S3 or OSS.
pub(crate) fn listed(xml: &str) -> impl Iterator<Item = &str> {
    xml.split("<Key>").skip(1).filter_map(|rest| Some(rest.split_once("</Key>")?.0))
}

/// A run that a release has left.
#[derive(Serialize, Deserialize)]
pub struct Run {
    /// Its workflow, if that is not `stages`.
    pub workflow: Option<String>,
    /// Its key.
    pub key: String,
    /// The input of `stages`.
    pub length: usize,
    /// How many of its calls, and of those of its children, are committed.
    pub committed: usize,
    /// The events in flight: the function, after its workflow and a `/`, and the text that its platform holds.
    pub events: VecDeque<(String, String)>,
}

/// The runs of a release, and what they stored.
pub struct Golden {
    /// The runs.
    pub runs: Vec<Run>,
    /// The lock file of `plan`, if the release had such files.
    pub lock: Option<String>,
    /// What the runs stored.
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
        let lock = dump.remove(LOCK).map(|bytes| String::from_utf8(bytes).unwrap());
        Golden { runs: serde_json::from_slice(&dump.remove(RUNS).unwrap()).unwrap(), lock, dump }
    }

    /// Writes an archive, for a new release.
    pub fn write(&self, path: &Path) {
        let runs = serde_json::to_vec_pretty(&self.runs).unwrap();
        let mut archive = ZipWriter::new(File::create(path).unwrap());
        let stored = self.dump.iter().map(|(name, bytes)| (name.as_str(), &bytes[..]));
        let lock = self.lock.as_ref().map(|text| (LOCK, text.as_bytes()));
        for (name, bytes) in stored.chain([(RUNS, &runs[..])]).chain(lock) {
            archive.start_file(name, SimpleFileOptions::default()).unwrap();
            archive.write_all(bytes).unwrap();
        }
        archive.finish().unwrap();
    }
}
