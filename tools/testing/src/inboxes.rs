//! The runs of a direct call, and their messages: those of the test, and those that the runs send each other.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use bytes::Bytes;
use jointlambda_runtime::{NotSent, testing::Address};

/// A message, or one that the test will send.
#[derive(Clone)]
pub(crate) struct Letter {
    /// When it arrives, since the start of the test's run.
    pub(crate) after: Duration,
    /// `None` for any child.
    pub(crate) workflow: Option<&'static str>,
    pub(crate) key: String,
    pub(crate) topic: &'static str,
    pub(crate) encoded: Bytes,
}

pub(crate) struct Inboxes {
    /// The run that the test has started.
    root: Address,
    /// In the order of their arrival.
    letters: Vec<Letter>,
    /// The runs that have begun.
    runs: BTreeMap<Address, Run>,
}

#[derive(Default)]
struct Run {
    has_ended: bool,
    closed_topics: BTreeSet<String>,
    /// Since the start of the test's run. `None` for that one, and for its children.
    expires_at: Option<Duration>,
    /// Earlier messages were for an earlier run with its key.
    reads_from: Duration,
}

impl Run {
    fn has_expired(&self, now: Duration) -> bool {
        self.has_ended && self.expires_at.is_some_and(|at| at <= now)
    }
}

impl Inboxes {
    pub(crate) fn new(root: Address, letters: Vec<Letter>) -> Self {
        Inboxes { runs: [(root.clone(), Run::default())].into(), root, letters }
    }

    /// Returns whether the address was free.
    pub(crate) fn begin(&mut self, run: &Address, now: Duration, expires_at: Option<Duration>) -> bool {
        let earlier = self.runs.get(run);
        if earlier.is_some_and(|earlier| !earlier.has_expired(now)) {
            return false;
        }

        let reads_from = self.expiry_of(run).unwrap_or_default();
        self.runs.insert(run.clone(), Run { expires_at, reads_from, ..Run::default() });
        true
    }

    pub(crate) fn expiry_of(&self, run: &Address) -> Option<Duration> {
        self.runs.get(run)?.expires_at
    }

    pub(crate) fn end(&mut self, run: &Address) {
        self.runs.entry(run.clone()).or_default().has_ended = true;
    }

    pub(crate) fn close(&mut self, run: &Address, topic: &str) {
        self.runs.entry(run.clone()).or_default().closed_topics.insert(topic.to_owned());
    }

    pub(crate) fn get(&self, run: &Address, topic: &str, position: usize) -> Option<&Letter> {
        let is_for_run = |letter: &&Letter| {
            letter.key == run.1 && letter.workflow.map_or(*run != self.root, |workflow| workflow == run.0)
        };
        let reads_from = self.runs.get(run).map_or(Duration::ZERO, |run| run.reads_from);

        let letters = self.letters.iter().skip_while(|letter| letter.after < reads_from);
        letters.filter(is_for_run).filter(|letter| letter.topic == topic).nth(position)
    }

    /// Adds a message that arrives `now`. `is_read` says whether the workflow opens the topic.
    pub(crate) fn deliver(&mut self, run: &Address, letter: Letter, is_read: bool) -> Result<(), NotSent> {
        match self.runs.get(run).filter(|run| !run.has_expired(letter.after)) {
            None => Err(NotSent::NoSuchRun),
            Some(_) if !is_read => Err(NotSent::NoSuchTopic),
            Some(run) if run.has_ended => Err(NotSent::Ended),
            Some(run) if run.closed_topics.contains(letter.topic) => Err(NotSent::Closed),
            Some(_) => {
                self.letters
                    .insert(self.letters.partition_point(|earlier| earlier.after <= letter.after), letter);
                Ok(())
            }
        }
    }
}
