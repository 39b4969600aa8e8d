//! Ids, and the keys derived from them by pure functions.
//!
//! An instance's name is derived from its run, its node, its branch path and its loop counters. No part of a
//! key is user data: a run's id is a digest of the client's idempotency key.

#[cfg(feature = "testing")]
pub(crate) mod remembered;

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use thiserror::Error;

use crate::{
    definition::{FunctionIndex, NodeIndex},
    time::Timestamp,
};

/// The longest run key, in bytes.
pub const MAX_KEY_BYTES: usize = 256;

/// The letters in the keys of the two logs that clients follow.
pub(crate) const REPLIES: char = 'p';
pub(crate) const CHUNKS: char = 's';

#[derive(Debug, Error)]
#[error("a run key has 1 to {MAX_KEY_BYTES} bytes, not {bytes}")]
pub(crate) struct BadKey {
    pub(crate) bytes: usize,
}

/// Refuses a run key that is empty or too long.
pub(crate) fn check_key(key: &str) -> Result<(), BadKey> {
    let bytes = key.len();
    if (1..=MAX_KEY_BYTES).contains(&bytes) { Ok(()) } else { Err(BadKey { bytes }) }
}

/// Splits the key of a run in a series, such as `ada@5f3a9c01.7`, into the key of the series, its generation, and the run's number.
pub(crate) fn split_key_of_series(key: &str) -> Option<(&str, u32, u32)> {
    let (series, rest) = key.rsplit_once('@')?;
    let (generation, number) = rest.split_once('.')?;
    let (generation, number) = (u32::from_str_radix(generation, 16).ok()?, number.parse().ok()?);

    (format!("{generation:08x}.{number}") == rest).then_some((series, generation, number))
}

/// Identifies one execution of a workflow: a digest of the workflow's name and the client's key.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RunId([u8; 16]);

impl RunId {
    /// The run of `workflow` with the idempotency key `key`.
    pub fn derive(workflow: &str, key: &str) -> Self {
        let digest = digest(&[workflow.as_bytes(), &[0], key.as_bytes()]);
        RunId(digest)
    }

    /// Parses the 32 hexadecimal digits that [`Display`](fmt::Display) writes.
    pub fn parse(text: &str) -> Option<Self> {
        let mut bytes = [0; 16];
        // Each id has exactly one text. `from_str_radix` alone would also accept a sign.
        if text.len() != 32 || !text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')) {
            return None;
        }
        for (byte, pair) in bytes.iter_mut().zip(text.as_bytes().chunks(2)) {
            *byte = u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok()?;
        }
        Some(RunId(bytes))
    }
}

impl FromStr for RunId {
    type Err = NoRunId;

    fn from_str(text: &str) -> Result<Self, NoRunId> {
        RunId::parse(text).ok_or(NoRunId)
    }
}

/// The text is not a [`RunId`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("a run id has 32 hexadecimal digits")]
pub struct NoRunId;

impl fmt::Display for RunId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut hex = [0; 32];
        f.write_str(write_hex(&self.0, &mut hex))
    }
}

impl fmt::Debug for RunId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Writes run ids as text in JSON, with `#[serde(with = …)]`.
pub(crate) mod text {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    use super::RunId;

    pub(crate) fn serialize<S: Serializer>(run: &RunId, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(run)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<RunId, D::Error> {
        let text = String::deserialize(deserializer)?;
        RunId::parse(&text).ok_or_else(|| D::Error::custom("a run id has 32 hexadecimal digits"))
    }
}

/// Identifies one incarnation of a run: the run row with the run's id and this start time. Earlier and later
/// run rows of the same id have other start times.
///
/// All names below the run row derive from it. So a key can be used again once its run is gone: the new run
/// never finds rows that the old run left behind, in whatever order they expire.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Incarnation([u8; 16]);

impl Incarnation {
    /// The incarnation of `run` that was started at `started_at`.
    pub fn of(run: &RunId, started_at: Timestamp) -> Self {
        Incarnation(digest(&[&run.0, &started_at.to_be_bytes()]))
    }

    pub(crate) fn from_bits(bits: u128) -> Self {
        Incarnation(bits.to_be_bytes())
    }

    /// Its 16 bytes.
    pub fn bytes(&self) -> [u8; 16] {
        self.0
    }

    /// The run that continues this one after a redrive.
    pub fn redriven(&self) -> RunId {
        RunId(digest(&[&self.0, b"redriven"]))
    }
}

impl fmt::Display for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut hex = [0; 32];
        f.write_str(write_hex(&self.0, &mut hex))
    }
}

impl fmt::Debug for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Identifies a deployment of a workflow: its definition, and the tables of its clouds. The run index, run
/// rows and envelopes carry it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DeploymentId(pub u64);

impl DeploymentId {
    /// The deployment of runs that were migrated from a store of the release 930fd55.
    pub(crate) const UNNUMBERED: Self = DeploymentId(0x0930_fd55);

    /// The run index has the tickets for removals under this id, whatever their workflow.
    #[doc(hidden)]
    pub const REMOVALS: Self = DeploymentId(0x0de1_e7ed);

    /// The id under which the run index has a [list of failures](crate::store::failures) with this name.
    pub(crate) fn of_failures(name: &str) -> Self {
        DeploymentId(FAILURES << 32 | u64::from(Digest::of(name.as_bytes()).short()))
    }

    /// Whether this is the id of a list of failures, and so of no deployment.
    pub(crate) fn is_of_failures(self) -> bool {
        self.0 >> 32 == FAILURES
    }

    /// Says whose run it is, and what to do, if it is not of the deployment `ours`. `remedy` is the usual advice.
    pub(crate) fn instead_of(self, ours: Self, remedy: &str) -> String {
        if self == Self::UNNUMBERED {
            return "of an earlier release: its steps need a build of jointlambda 930fd55, and the original store, which is in the directory `930fd55` of this one".to_owned();
        }
        if self == ours {
            return format!("in an earlier database, which `moved_from` names: {remedy}");
        }
        format!(
            "of another version of the workflow ({}, this one is {}): {remedy}",
            self.short(),
            ours.short()
        )
    }

    /// The first 8 digits, by which all commands and the names of functions identify a version.
    #[doc(hidden)]
    pub fn short(self) -> String {
        format!("{:.8}", self.to_string())
    }

    /// Parses the 16 hexadecimal digits that a part of the run index begins with.
    pub fn of_part(part: &str) -> Option<Self> {
        u64::from_str_radix(part.get(..16)?, 16).ok().map(DeploymentId)
    }

    /// The deployment of the workflow `name`, whose definition has this hash. `tables` has one table for each
    /// cloud, in the order of the definition.
    pub fn of<'t>(name: &'t str, definition: u64, tables: impl IntoIterator<Item = &'t str>) -> Self {
        let mut hasher = Sha256::new();
        hasher.update(definition.to_be_bytes());
        for part in std::iter::once(name).chain(tables) {
            hasher.update((part.len() as u64).to_be_bytes());
            hasher.update(part);
        }
        let [a, b, c, d, e, f, g, h, ..]: [u8; 32] = hasher.finalize().into();
        DeploymentId(u64::from_be_bytes([a, b, c, d, e, f, g, h]))
    }
}

impl fmt::Display for DeploymentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The upper half of the id of each list of failures.
const FAILURES: u64 = 0xfa11_ed00;
/// The end of the key of a row that says when a call is retried.
const LATER: &str = "/l";
/// What comes before the position in the key of a stall.
const STALLS: &str = "h.";

/// The key of a row: `run` for a run row, and otherwise `incarnation/node/i.j.k`, with every branch index and
/// loop counter around the node, outermost first.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RowKey(String);

impl RowKey {
    /// The row of the run itself, with its start and its end.
    pub fn run(run: &RunId) -> Self {
        RowKey(run.to_string())
    }

    /// The run whose run row has this key. `None` for other rows.
    pub fn as_run(&self) -> Option<RunId> {
        RunId::parse(&self.0)
    }

    /// The row of an instance: a call, or a fan-in's continuation.
    pub fn instance(of: &Incarnation, node: impl Into<NodeIndex>, path: &[u32]) -> Self {
        RowKey(named(of, node.into(), path, ""))
    }

    /// The row where branches of a fan-in arrive. Branches arrive at `level` 0, and full rows arrive at the
    /// level above their own.
    pub fn join(of: &Incarnation, node: impl Into<NodeIndex>, path: &[u32], level: u32, index: u32) -> Self {
        RowKey(named(of, node.into(), path, &format!("/j{level}.{index}")))
    }

    /// The row where answers to a ticket arrive.
    pub fn ticket(of: &Incarnation, ticket: TicketId) -> Self {
        RowKey(format!("{of}/t/{ticket}"))
    }

    /// Whether this is the row where answers to a ticket arrive.
    pub fn is_ticket(&self) -> bool {
        self.0.split('/').nth(1) == Some("t")
    }

    /// The gate of the wait for a child run.
    pub(crate) fn child(of: &Incarnation, Birth(run, node): Birth, path: &[u32]) -> Self {
        RowKey(named(of, node, path, &format!("/c{run:x}")))
    }

    /// The gate of a wait for a message, after `number` other waits for this topic.
    pub(crate) fn reader(of: &Incarnation, topic: u16, number: u32) -> Self {
        RowKey(format!("{of}/r/{topic}.{number}"))
    }

    /// A row of a topic. `of` is the run's first incarnation.
    pub(crate) fn topic(of: &Incarnation, topic: &str, row: impl fmt::Display) -> Self {
        RowKey(format!("{of}/m/{}/{row}", Digest::of(topic.as_bytes())))
    }

    /// Whether this is the row of a reply or of a chunk of a stream, for which a client may be waiting.
    pub fn is_reply_or_chunk(&self) -> bool {
        let mut parts = self.0.split('/').skip(1);
        let row = parts.next().filter(|kind| *kind == "m").and_then(|_| parts.nth(1)).unwrap_or_default();

        row.strip_prefix([REPLIES, CHUNKS]).is_some_and(|position| position.parse::<u32>().is_ok())
    }

    /// The row that holds a stored value.
    pub fn value(of: &Incarnation, digest: &Digest) -> Self {
        RowKey(format!("{of}/v/{digest}"))
    }

    /// The prefix of the keys of all rows of an incarnation, except its run row.
    pub fn prefix(of: &Incarnation) -> String {
        format!("{of}/")
    }

    /// The rows that are named after this row's call, except those of [`err_of`](Self::err_of). On DynamoDB a purge leaves any row
    /// that `recovery/inventory.rs` does not name, so a new one belongs here.
    pub(crate) fn rows_of_call(&self) -> impl Iterator<Item = Self> + use<> {
        let of_attempts = [self.attempts(), self.faults(), self.pause(), self.later()];
        let others = [self.begun(), self.failover(), self.queued(), self.queued().attempts()];
        of_attempts.into_iter().chain(others)
    }

    /// The row that says that this row's call has begun.
    pub(crate) fn begun(&self) -> Self {
        RowKey(format!("{self}/b"))
    }

    /// The row that names the cloud to which this row's call has failed over.
    pub(crate) fn failover(&self) -> Self {
        RowKey(format!("{self}/o"))
    }

    /// The row that names the run to which this row's wait sends its message.
    pub(crate) fn recipient(&self) -> Self {
        RowKey(format!("{self}/t"))
    }

    /// The row that counts the failed attempts of this row's call.
    pub(crate) fn attempts(&self) -> Self {
        RowKey(format!("{self}/a"))
    }

    /// The row with the end of the pause that this row's call had in the run before a move.
    pub(crate) fn pause(&self) -> Self {
        RowKey(format!("{self}/p"))
    }

    /// The row with the faults of a call's deliveries.
    pub(crate) fn faults(&self) -> Self {
        RowKey(format!("{self}/f"))
    }

    /// An entry in the log of a run's stalls.
    pub(crate) fn stall(of: &Incarnation, position: u32) -> Self {
        RowKey(format!("{of}/{STALLS}{position}"))
    }

    /// Whether this is an entry in the log of a run's stalls.
    #[doc(hidden)]
    pub fn is_stall(&self) -> bool {
        self.0.split('/').nth(1).is_some_and(|part| part.starts_with(STALLS))
    }

    /// A row with tags of a run, by its first incarnation. The digests of these tags begin with `prefix`.
    pub(crate) fn tags(origin: &Incarnation, prefix: &str) -> Self {
        RowKey(format!("{origin}/g{prefix}"))
    }

    /// The row with the times of the starts that have lost against this incarnation.
    pub(crate) fn lost_starts(of: &Incarnation) -> Self {
        RowKey(format!("{of}/o"))
    }

    /// The ticket for the removal of a run, by its first incarnation.
    pub fn removal(origin: &Incarnation) -> Self {
        RowKey(format!("{origin}/z"))
    }

    /// The row that lists a run as one that has ended in the way with this letter. The run index holds only keys, so the key
    /// has all that a reader needs to pass over the run, or to find it.
    pub(crate) fn failure(of: &Incarnation, end: char, deployment: DeploymentId, run: &RunId) -> Self {
        RowKey(format!("{of}/u/{end}{deployment}{run}"))
    }

    /// The deployment and the run in the key of a [`failure`](Self::failure).
    pub(crate) fn as_failure(&self) -> Option<(DeploymentId, RunId)> {
        let (deployment, run) = self.0.split_once("/u/")?.1.get(1..)?.split_at_checked(16)?;
        DeploymentId::of_part(deployment).zip(RunId::parse(run))
    }

    /// The row that says that this incarnation may have rows to which no commit leads.
    pub(crate) fn strays(of: &Incarnation) -> Self {
        RowKey(format!("{of}/d"))
    }

    /// The row that says that a run with this id was removed.
    pub(crate) fn tombstone(run: &RunId) -> Self {
        RowKey(format!("{run}/y"))
    }

    /// The row that keeps the `Err` of an attempt of this row's call.
    pub(crate) fn err_of(&self, attempt: u32) -> Self {
        RowKey(format!("{self}/e{attempt}"))
    }

    /// The row that lists the waits in the branches of this row's race.
    pub(crate) fn waits(&self) -> Self {
        RowKey(format!("{self}/w"))
    }

    /// The row that says that the fan-out of this join row has stopped.
    pub(crate) fn stop(&self) -> Self {
        RowKey(format!("{self}/x"))
    }

    /// A row that numbers the arrivals at the fan-in of this join row.
    pub(crate) fn turns(&self, row: u32) -> Self {
        RowKey(format!("{self}/x{row}"))
    }

    /// Whether this is a row where calls gather.
    pub fn is_batch(&self) -> bool {
        self.0.starts_with("b/")
    }

    /// The row that says when this row's call is retried.
    pub(crate) fn later(&self) -> Self {
        RowKey(format!("{self}{LATER}"))
    }

    /// Whether this is a row that says when a call is retried.
    pub(crate) fn is_later(&self) -> bool {
        self.0.ends_with(LATER)
    }

    /// Whether this is the row of a stored value.
    pub fn is_value(&self) -> bool {
        self.0.split('/').nth(1) == Some("v")
    }

    /// A row where the calls of a batch function gather that were committed in one `epoch` (the time in units
    /// of the function's wait). A call that finds no room in one row goes to another `index`. The row belongs
    /// to no run.
    pub(crate) fn batch(deployment: DeploymentId, function: FunctionIndex, epoch: u64, index: u32) -> Self {
        RowKey(format!("b/{deployment}/{function}/{epoch}.{index}"))
    }

    /// A version of a cell. The row belongs to no run.
    pub(crate) fn cell(name: &Digest, day: u32, version: u32) -> Self {
        RowKey(format!("{name}/s/{day}.{version}"))
    }

    /// A row in the log of a cell's anchors that expires on this day. It belongs to no run.
    pub(crate) fn anchor(cell: &Digest, last_day: u32, position: u32) -> Self {
        RowKey(format!("{cell}/s/a{last_day}.{position}"))
    }

    /// The mark of a deployment whose functions may be removed. It has the form of a cell's version, so that every table lets it last.
    pub(crate) fn pruned(deployment: DeploymentId) -> Self {
        RowKey::cell(&Digest::of(format!("pruned {deployment}").as_bytes()), 0, 0)
    }

    /// The mark that a client has used a deployment on a day. It has the same form.
    pub(crate) fn used(deployment: DeploymentId, day: u32) -> Self {
        RowKey::cell(&Digest::of(format!("used {deployment}").as_bytes()), day, 0)
    }

    /// The mark that the functions of a deployment list their failures. It has the same form.
    pub(crate) fn lists_failures(deployment: DeploymentId) -> Self {
        RowKey::cell(&Digest::of(format!("lists failures {deployment}").as_bytes()), 0, 0)
    }

    /// The manifest of a deployment. It has the same form.
    pub(crate) fn manifest(deployment: DeploymentId) -> Self {
        RowKey::cell(&Digest::of(format!("manifest {deployment}").as_bytes()), 0, 0)
    }

    /// The mark that an earlier release has had runs of a deployment. It has the same form.
    pub(crate) fn of_earlier_release(deployment: DeploymentId) -> Self {
        RowKey::cell(&Digest::of(format!("of earlier release {deployment}").as_bytes()), 0, 0)
    }

    /// The mark that all failures of a workflow are listed. It has the same form.
    pub(crate) fn all_failures_listed(workflow: &str) -> Self {
        RowKey::cell(&Digest::of(format!("all failures listed {workflow}").as_bytes()), 0, 0)
    }

    /// The row with the seconds of one minute in which clients have used a deployment. It belongs to no run.
    pub(crate) fn used_in_minute(deployment: DeploymentId, minute: u64) -> Self {
        RowKey(format!("{}/w/{minute}", Digest::of(format!("used {deployment}").as_bytes())))
    }

    /// The row of a minute in which a process has started the later functions of a deployment. It belongs to no run.
    pub(crate) fn prewarmed(deployment: DeploymentId, minute: u64) -> Self {
        RowKey(format!("{}/w/{minute}", Digest::of(format!("prewarmed {deployment}").as_bytes())))
    }

    /// A row in the log of the clouds that have missed a release of a deployment. It has the same form.
    pub(crate) fn behind(deployment: DeploymentId, position: u32) -> Self {
        RowKey::cell(&Digest::of(format!("behind {deployment}").as_bytes()), 0, position)
    }

    /// Whether this is a version or an anchor of a cell. Such a row may have to outlive every run.
    #[doc(hidden)]
    pub fn is_of_cell(&self) -> bool {
        self.0.split('/').nth(1) == Some("s")
    }

    /// Whether this is the row by which a store belongs to its quorum. It must never expire.
    #[doc(hidden)]
    pub fn is_identity(&self) -> bool {
        self.0.strip_prefix("q/").is_some_and(|rest| rest.contains('/'))
    }

    /// The row of a message id in a series. It belongs to no run.
    pub(crate) fn series(series: &Digest, id: &Digest) -> Self {
        RowKey(format!("{series}/n/{id}"))
    }

    /// A page of the calls that wait for a key of a limit. The row belongs to no run.
    pub(crate) fn waiters(key: &Digest, priority: u8, page: u32) -> Self {
        RowKey(format!("{key}/q/{priority}.{page}"))
    }

    /// The row that keeps this row's call while it waits for a limit.
    pub(crate) fn queued(&self) -> Self {
        RowKey(format!("{self}/q"))
    }

    /// A key read back from a store.
    pub fn from_stored(key: impl Into<String>) -> Self {
        RowKey(key.into())
    }

    /// The hexadecimal digit by which stores distribute the rows of the run index. One run may have a hundred
    /// thousand waits there, whose keys begin with the same characters.
    pub fn shard(&self) -> char {
        let digit = |byte: u8| char::from(b"0123456789abcdef"[usize::from(byte & 15)]);
        match self.as_run() {
            // The first digit of its id. This must not change.
            Some(RunId([first, ..])) => digit(first >> 4),
            None => digit(digest(&[self.0.as_bytes()])[0]),
        }
    }

    /// The key as the stores see it.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for RowKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Identifies, within a run, a wait for answers from outside. The workflow's code draws it at random when it
/// makes the ticket, and it is committed with what follows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TicketId(pub u64);

impl fmt::Display for TicketId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The key of an object: `incarnation/digest`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ObjectKey(String);

impl ObjectKey {
    /// The object of a run whose content has `digest`.
    pub fn new(of: &Incarnation, digest: &Digest) -> Self {
        ObjectKey(format!("{}{digest}", Self::prefix(of, ObjectsOf::Work)))
    }

    /// The object that holds the result of a run. It outlives the other objects.
    pub fn result(of: &Incarnation, digest: &Digest) -> Self {
        ObjectKey(format!("{of}.result/{digest}"))
    }

    /// The object that holds a resident. `origin` is the first incarnation of the run that has kept it.
    pub fn resident(origin: &Incarnation, random: u128) -> Self {
        ObjectKey(format!("{}{random:032x}", Self::prefix(origin, ObjectsOf::Residents)))
    }

    /// The object among the residents that `doctor` has other clouds try to read.
    pub fn border_probe() -> Self {
        ObjectKey("border-probe".to_owned())
    }

    /// Whether this is the object of a resident.
    pub fn is_resident(&self) -> bool {
        self.0.split_once('/').is_some_and(|(folder, _)| folder.ends_with(".resident"))
    }

    /// The object that keeps an event which has started no run. It belongs to no run, and a bucket keeps it until an operator deletes it.
    pub(crate) fn kept_event(workflow: &str, digest: &Digest) -> Self {
        ObjectKey(format!("{}{digest}.json", Self::prefix_of_kept_events(workflow)))
    }

    pub(crate) fn prefix_of_kept_events(workflow: &str) -> String {
        format!("kept-events/{workflow}/")
    }

    /// The object which says that an event has a run or is kept. It expires like the objects of runs.
    pub(crate) fn settled_event(deployment: DeploymentId, digest: &Digest) -> Self {
        ObjectKey(format!("tried-events/{deployment}/{digest}.settled"))
    }

    /// The prefix that the keys of all objects of a run have, and no other keys.
    pub fn prefix(of: &Incarnation, which: ObjectsOf) -> String {
        match which {
            ObjectsOf::Work => format!("{of}/"),
            ObjectsOf::Run => of.to_string(),
            ObjectsOf::Residents => format!("{of}.resident/"),
        }
    }

    /// The key as the stores see it.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Which objects of a run to delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ObjectsOf {
    /// All but its result and its residents.
    Work,
    /// All of them.
    Run,
    /// Only its residents.
    Residents,
}

/// The first 128 bits of the SHA-256 of a value.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Digest([u8; 16]);

impl Digest {
    /// The digest of `bytes`.
    pub fn of(bytes: &[u8]) -> Self {
        Digest(digest(&[bytes]))
    }

    pub(crate) fn from_bits(bits: u128) -> Self {
        Digest(bits.to_be_bytes())
    }

    pub(crate) fn to_bits(self) -> u128 {
        u128::from_be_bytes(self.0)
    }

    /// The first 32 bits.
    pub(crate) fn short(&self) -> u32 {
        let [a, b, c, d, ..] = self.0;
        u32::from_be_bytes([a, b, c, d])
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut hex = [0; 32];
        f.write_str(write_hex(&self.0, &mut hex))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

fn digest(parts: &[&[u8]]) -> [u8; 16] {
    #[cfg(feature = "testing")]
    if let Some(digest) = remembered::digest(parts, half_of_sha256) {
        return digest;
    }
    half_of_sha256(parts)
}

fn half_of_sha256(parts: &[&[u8]]) -> [u8; 16] {
    let mut hasher = Sha256::new();
    for part in parts {
        hasher.update(part);
    }
    let full = hasher.finalize();
    let mut half = [0; 16];
    half.copy_from_slice(&full[..16]);
    half
}

fn write_hex<'a>(bytes: &[u8; 16], hex: &'a mut [u8; 32]) -> &'a str {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    for (pair, byte) in hex.chunks_mut(2).zip(bytes) {
        pair[0] = DIGITS[usize::from(byte >> 4)];
        pair[1] = DIGITS[usize::from(byte & 15)];
    }
    std::str::from_utf8(hex).expect("hexadecimal digits are ASCII")
}

fn named(of: &Incarnation, node: NodeIndex, path: &[u32], suffix: &str) -> String {
    use fmt::Write as _;
    let mut hex = [0; 32];
    let mut key = String::with_capacity(48 + suffix.len());
    key.push_str(write_hex(&of.0, &mut hex));
    write!(key, "/{node}").expect("a String takes all writes");
    for (i, number) in path.iter().enumerate() {
        write!(key, "{}{number}", if i == 0 { '/' } else { '.' }).expect("a String takes all writes");
    }
    key.push_str(suffix);
    key
}

/// The indexes of the rows where calls of a batch function gather in one epoch. Some rows are shared, and
/// others belong to a single fan-out.
pub(crate) mod batch_rows {
    /// Shared rows have indexes below this.
    pub(crate) const SHARED: u32 = 1 << 16;
    /// Rows of a single fan-out have indexes from this on.
    pub(crate) const OWN: u32 = 1 << 31;

    /// Whether calls may gather in a row with this index.
    pub(crate) fn is_one(index: u32) -> bool {
        !(SHARED..OWN).contains(&index)
    }
}

/// Where the wait for a child was first committed. A move gives the wait another node, and keeps this.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Birth(u32, NodeIndex);

impl Birth {
    /// `later` is the incarnation, if earlier ones may have had other nodes.
    pub(crate) fn new(later: Option<Incarnation>, node: NodeIndex) -> Self {
        Birth(later.map_or(0, |of| Digest(of.0).short()), node)
    }

    /// This one, and others for the same place that give the child other keys.
    pub(crate) fn variants(self) -> impl Iterator<Item = Self> {
        (0..).map(move |step| Birth(self.0.wrapping_add(step), self.1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_objects_expire_except_kept_events() {
        let prefixes = jointlambda_providers::deployed::EXPIRING_PREFIXES;
        let expires = |key: ObjectKey| prefixes.iter().any(|prefix| key.as_str().starts_with(prefix));
        let digest = Digest::of(b"content");

        for started_at in 0..200 {
            let of = Incarnation::of(&RunId::derive("w", "key"), started_at);
            assert!(
                expires(ObjectKey::new(&of, &digest)) && expires(ObjectKey::result(&of, &digest)),
                "{of}"
            );
        }
        assert!(expires(ObjectKey::settled_event(DeploymentId(7), &digest)));
        assert!(!expires(ObjectKey::kept_event("w", &digest)));
    }

    #[test]
    fn a_run_id_reads_back_what_it_writes() {
        let run = RunId::derive("w", "key");
        assert_eq!(run.to_string().parse(), Ok(run));
        for other in ["zz", &"+1".repeat(16), &"AB".repeat(16)] {
            assert_eq!(other.parse::<RunId>(), Err(NoRunId), "{other}");
        }
        assert_eq!(RunId::parse(&"é".repeat(16)), None);
    }

    #[test]
    fn workflow_and_key_are_kept_apart() {
        assert_ne!(RunId::derive("ab", "c"), RunId::derive("a", "bc"));
    }

    #[test]
    fn runs_and_the_waits_of_one_run_are_spread_over_all_shards() {
        use std::collections::BTreeMap;

        let runs = (0..1_600).map(|key| RunId::derive("w", &key.to_string()));
        let runs: Vec<_> = runs.map(|run| RowKey::run(&run)).collect();
        assert!(runs.iter().all(|key| key.as_str().starts_with(key.shard())));
        let of = Incarnation::of(&RunId::derive("w", "k"), 1);
        let waits = (0..1_600).map(|branch| RowKey::join(&of, NodeIndex(3), &[branch], 0, 0));
        for keys in [runs, waits.collect()] {
            let mut shards = BTreeMap::new();
            for key in &keys {
                *shards.entry(key.shard()).or_insert(0) += 1;
            }
            assert!(shards.len() == 16 && shards.values().all(|&rows| rows < 200), "{shards:?}");
        }
    }

    #[test]
    fn a_batch_row_stands_for_no_run_and_for_one_deployment() {
        let (one, other) = (DeploymentId(1), DeploymentId(2));
        let keys = [
            RowKey::batch(one, FunctionIndex(1), 1, 1),
            RowKey::batch(one, FunctionIndex(11), 1, 1),
            RowKey::batch(one, FunctionIndex(1), 11, 1),
            RowKey::batch(one, FunctionIndex(1), 1, 11),
            RowKey::batch(other, FunctionIndex(1), 1, 1),
        ];
        let distinct: std::collections::BTreeSet<_> = keys.iter().collect();
        assert_eq!(distinct.len(), keys.len());
        assert!(keys.iter().all(|key| key.as_run().is_none()));
    }

    #[test]
    fn the_row_of_a_call_that_is_tried_again_is_told_from_all_others() {
        let of = Incarnation::of(&RunId::derive("w", "k"), 1);
        for call in [RowKey::instance(&of, NodeIndex(1), &[]), RowKey::instance(&of, NodeIndex(1), &[2, 3])] {
            assert!(call.later().is_later());
            assert!(![call.clone(), call.begun(), call.attempts()].iter().any(RowKey::is_later), "{call}");
        }
        let join = RowKey::join(&of, NodeIndex(1), &[], 0, 0);
        assert!(!join.is_later() && !RowKey::ticket(&of, TicketId(1)).is_later());
    }

    #[test]
    fn a_deployment_is_told_by_each_part_of_it() {
        let all = [
            DeploymentId::of("w", 1, ["t", "u"]),
            DeploymentId::of("w", 2, ["t", "u"]),
            DeploymentId::of("v", 1, ["t", "u"]),
            DeploymentId::of("w", 1, ["u", "t"]),
            DeploymentId::of("w", 1, ["tu", ""]),
            DeploymentId::of("w", 1, ["t"]),
        ];
        let distinct: std::collections::BTreeSet<_> = all.iter().collect();
        assert_eq!(distinct.len(), all.len());
    }

    #[test]
    fn different_instances_have_different_keys() {
        let run = RunId::derive("w", "k");
        let (one, other) = (Incarnation::of(&run, 1), Incarnation::of(&run, 2));
        let keys = [
            RowKey::run(&run),
            RowKey::run(&one.redriven()),
            RowKey::run(&other.redriven()),
            RowKey::instance(&one, NodeIndex(1), &[]),
            RowKey::instance(&other, NodeIndex(1), &[]),
            RowKey::instance(&one, NodeIndex(1), &[1]),
            RowKey::instance(&one, NodeIndex(11), &[]),
            RowKey::instance(&one, NodeIndex(1), &[11]),
            RowKey::instance(&one, NodeIndex(1), &[1, 1]),
            RowKey::join(&one, NodeIndex(1), &[1, 1], 0, 0),
            RowKey::join(&one, NodeIndex(1), &[1], 0, 0),
            RowKey::join(&one, NodeIndex(1), &[1], 1, 0),
            RowKey::ticket(&one, TicketId(1)),
            RowKey::ticket(&other, TicketId(1)),
            RowKey::value(&one, &Digest::of(b"x")),
            RowKey::value(&other, &Digest::of(b"x")),
        ];
        let distinct: std::collections::BTreeSet<_> = keys.iter().collect();
        assert_eq!(distinct.len(), keys.len());
    }
}
