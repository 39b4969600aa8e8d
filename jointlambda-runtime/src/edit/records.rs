//! The records of a run's repairs. An entry is written before its repair, and names the row that decides whether that
//! takes effect.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{EditKind, Edited, Repair};
use crate::{
    codec::json::to_json,
    error::Fault,
    id::{Digest, RunId},
    protocol::outcome,
    runtime::{Runtime, actor::Actor},
    store::{repairs::log, step::Home},
    time::Timestamp,
    wire::{envelope::EventId, note::Note},
};

/// How many entries a run can have, with those that have not taken effect.
const MAX_ENTRIES: u32 = 1_000;
/// How many one request reads.
const PAGE: u32 = 100;
/// Longer JSON is recorded in part.
const MAX_JSON: usize = 1_024;

/// One attempt of a repair.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The same for all attempts.
    pub(crate) id: Digest,
    /// The deciding row has it, if this attempt has written that row.
    pub(crate) mark: EventId,
    pub(crate) decided_in: DecidingRow,
    pub(crate) at: Timestamp,
    pub(crate) by: String,
    pub(crate) why: String,
    pub(crate) edits: Vec<StoredEdit>,
    /// It is stored in a note.
    #[serde(skip)]
    pub(crate) back_to: Vec<String>,
    /// For a repair of a child: its key.
    pub(crate) child: Option<String>,
    /// For a fork: the key of its source, and the step.
    pub(crate) source: Option<(String, String)>,
}

/// The row whose creation makes a repair take effect.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum DecidingRow {
    /// That of the run that begins with the edits.
    #[serde(rename = "r")]
    Run(RunId),
    /// The home of a call.
    #[serde(rename = "c")]
    Call(Home),
}

/// An edit with the JSON of its values. An `Err` has only the beginning of that.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct StoredEdit {
    pub(crate) kind: EditKind,
    pub(crate) name: String,
    pub(crate) step: String,
    pub(crate) before: Option<Result<String, String>>,
    pub(crate) after: Option<Result<String, String>>,
}

impl StoredEdit {
    pub(crate) fn new(kind: EditKind, name: &str, step: String, values: [Option<Bytes>; 2]) -> Self {
        let [before, after] = values.map(|value| Some(to_json(&value?, MAX_JSON)));
        StoredEdit { kind, name: name.to_owned(), step, before, after }
    }
}

impl Entry {
    pub(crate) fn new(runtime: &Runtime, repair: &Repair, edited: &Edited, decided_in: DecidingRow) -> Self {
        Entry {
            id: repair.id(),
            mark: EventId::fresh(),
            decided_in,
            at: runtime.now(),
            by: repair.by.clone(),
            why: repair.why.clone(),
            edits: edited.edits.clone(),
            back_to: repair.back_to.clone(),
            child: None,
            source: None,
        }
    }

    /// Whether it is the record of these edits. The values of a step never change. Their JSON may, if they have a hash map.
    pub(crate) fn describes(&self, edited: &Edited) -> bool {
        let place = |edit: &StoredEdit| (edit.kind, edit.name.clone(), edit.step.clone());
        edited.edits.iter().map(place).eq(self.edits.iter().map(place))
    }

    /// Whether this attempt has taken effect. `None` if nothing has decided that yet.
    pub(crate) async fn is_applied(&self, runtime: &Runtime) -> Result<Option<bool>, Fault> {
        Ok(match &self.decided_in {
            DecidingRow::Run(run) => runtime
                .home_rows()
                .run(run)
                .await?
                .map(|run| run.note.repaired.is_some_and(|repaired| repaired.mark == self.mark)),
            DecidingRow::Call(home) => {
                outcome::read_stamp(runtime, home).await?.map(|stamp| stamp.event == self.mark)
            }
        })
    }

    /// Appends it to the log of a run. `from` is the length of that, as far as the caller knows.
    pub(crate) async fn append(&self, runtime: &Runtime, actor: &Actor, from: usize) -> Result<(), Fault> {
        for position in from as u32..MAX_ENTRIES {
            let note = Note { back_to: self.back_to.clone(), ..Note::default() };
            if log(runtime, actor).put_noted(position, self.clone(), note).await?.mark == self.mark {
                return Ok(());
            }
        }
        Err(Fault::Bound(format!(
            "the run has the records of {MAX_ENTRIES} repairs, which is the limit: fork it"
        )))
    }
}

pub(crate) async fn all(runtime: &Runtime, actor: &Actor) -> Result<Vec<Entry>, Fault> {
    let (mut all, mut wanted) = (Vec::new(), 2);
    loop {
        let page = log(runtime, actor).page_noted(all.len() as u32, wanted).await?;
        let is_last = page.len() < wanted as usize;
        all.extend(page.into_iter().map(|(entry, Note { back_to, .. })| Entry { back_to, ..entry }));
        if is_last {
            return Ok(all);
        }
        wanted = PAGE;
    }
}
