//! What all versions of a workflow know about its schedule. Nothing here reads or writes.

use serde::{Deserialize, Serialize};

use crate::{id::DeploymentId, lang::schedule::Schedule, store::cell::day_of, time::Timestamp};

const MINUTE_MS: u64 = 60_000;
/// A tick that is later than this is missed. Clouds sweep once a minute, and one sweep may fail.
const LATE_MS: u64 = 3 * MINUTE_MS;
/// How long the owner may leave a tick undecided before the version before it takes over.
const OVERDUE_MS: u64 = 10 * MINUTE_MS;
/// More versions than can be deployed at once. One that was forgotten would count as the newest.
const MAX_VERSIONS: usize = 128;

/// The value of the cell. Its fields are stored with their names.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct State {
    /// In the order in which they first came, each with the day of its last sweep.
    versions: Vec<(Version, u32)>,
    /// The version that starts the ticks.
    pub(crate) owner: Option<Version>,
    /// The owner's schedule, and its first undecided tick.
    pub(crate) text: String,
    pub(crate) next: Option<Timestamp>,
    /// Until when the owner is known to have had a reason to leave that tick undecided.
    excused_until: Timestamp,
    pub(crate) is_paused: bool,
    /// The last tick that got a run, and whether that run may still have to be created.
    pub(crate) last: Option<Timestamp>,
    pub(super) is_starting: bool,
    /// The ticks until this time are decided.
    done_until: Timestamp,
    /// The owner from which an older version has taken over, with its `done_until`, until that version decides a tick.
    displaced: Option<(Version, Timestamp)>,
    /// How many ticks were skipped or missed.
    pub(crate) dropped: u64,
}

/// A deployment, and a digest of its schedule, which is not in its hash.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Version(pub(super) DeploymentId, pub(super) u32);

impl State {
    /// Records a sweep of a version. This changes the cell daily, so that it is not forgotten.
    pub(super) fn see(&mut self, version: Version, now: Timestamp) {
        match self.versions.iter_mut().find(|(known, _)| *known == version) {
            Some((_, day)) => *day = day_of(now).max(*day),
            None => self.make_newest(version, now),
        }
    }

    pub(crate) fn make_newest(&mut self, version: Version, now: Timestamp) {
        self.versions.retain(|(known, _)| *known != version);
        if self.versions.len() >= MAX_VERSIONS
            && let Some(at) = (0..self.versions.len()).min_by_key(|&at| self.versions[at].1)
        {
            self.versions.remove(at);
        }
        self.versions.push((version, day_of(now)));
    }

    /// The owner, and the versions between it and this one, if the owner is newer.
    pub(super) fn superiors(&self, of: Version) -> Vec<Version> {
        let newer =
            self.versions.iter().map(|(version, _)| *version).rev().take_while(|version| *version != of);
        newer.skip_while(|version| Some(*version) != self.owner).collect()
    }

    /// Whether a version with this many superiors may take over. The newer ones get their turn first.
    pub(super) fn is_overdue(&self, superiors: usize, now: Timestamp) -> bool {
        let patience = OVERDUE_MS + (superiors as u64 - 1) * LATE_MS;
        !self.is_paused && self.next.is_some_and(|next| now > next.max(self.excused_until) + patience)
    }

    /// Makes a version the owner. Its ticks count from the first time that the owner before has left undecided.
    pub(crate) fn own(&mut self, version: Version, schedule: &Schedule, now: Timestamp) {
        if self.owner != Some(version) {
            let returned = self.displaced.take_if(|(displaced, _)| *displaced == version);
            if let Some(&owner) = self.superiors(version).first() {
                self.displaced.get_or_insert((owner, self.done_until));
            }
            (self.owner, self.text) = (Some(version), schedule.text.to_owned());
            let covered = self.done_until.max(self.next.map_or(now, |next| now.min(next - 1)));
            self.done_until = returned.map_or(covered, |(_, done_until)| done_until);
        }
        self.next = (schedule.after)(self.done_until);
    }

    pub(crate) fn resume(&mut self, now: Timestamp) {
        if std::mem::take(&mut self.is_paused) {
            (self.done_until, self.excused_until, self.displaced) = (self.done_until.max(now), now, None);
        }
    }

    /// Drops the missed ticks that are not caught up, and returns the first tick that is due.
    pub(super) fn due(&mut self, schedule: &Schedule, now: Timestamp) -> Option<Timestamp> {
        if self.is_paused {
            return None;
        }
        let missed = schedule.ticks_after(self.done_until).take_while(|tick| tick + LATE_MS < now).count();
        (schedule.catch_up..missed).for_each(|_| self.skip(schedule));
        self.next.filter(|next| *next <= now)
    }

    pub(super) fn start(&mut self, schedule: &Schedule) {
        (self.last, self.is_starting) = (self.next, true);
        self.advance(schedule);
    }

    pub(super) fn skip(&mut self, schedule: &Schedule) {
        self.dropped += 1;
        self.advance(schedule);
    }

    /// Shows older versions that the owner is there, while a tick is due.
    pub(super) fn excuse(&mut self, now: Timestamp) {
        if now > self.excused_until + OVERDUE_MS / 2 {
            self.excused_until = now;
        }
    }

    fn advance(&mut self, schedule: &Schedule) {
        (self.done_until, self.displaced) = (self.next.unwrap_or(self.done_until), None);
        self.next = (schedule.after)(self.done_until);
    }
}
