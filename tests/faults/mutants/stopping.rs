//! Mutants that leave out a step when a run is stopped, to cancel or to redrive it.

use std::{
    collections::BTreeSet,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use jointlambda_runtime::{
    backend::{Arrival, Arrived, Backend, Created, Invocation, NewRow, Row, Sent, StoreError},
    id::RowKey,
};
use jointlambda_testing::harness::Parts;
use jointlambda_testkit::layer::{self, Layer};
use jointlambda_trials::search::Search;

use crate::{
    cancelling::{Cancel, shapes::race::Race},
    many_faults::chain::Chain,
    redriving::{
        Redrive,
        shapes::{apart::Apart, branches::Branches},
    },
};

/// The slots of a run row that mark the run as cancelled.
const MARKS: [u32; 2] = [1, 4];
/// The slot of a run row that names the run that continues it.
const LINK: u32 = 2;

/// The broken rule of cancelling or redriving.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    /// A redrive leaves the open parts of the failed run open.
    RedriveWithoutClosing,
    /// Stopping a run skips branches that have arrived.
    ArrivedAreNotStopped,
    /// Functions and sweeps do not see that a run is being cancelled.
    MarkIsNotSeen,
}

struct Mutant {
    rule: Rule,
    seen: Arc<Seen>,
}

/// The state that a mutant keeps beside the stores.
#[derive(Default)]
struct Seen {
    /// Whether the failed run names the run that continues it.
    is_linked: AtomicBool,
    /// The outermost branches that were read as arrived.
    arrived: Mutex<BTreeSet<u32>>,
}

impl Mutant {
    fn broken(&self, sound: Vec<Backend>) -> Vec<Backend> {
        layer::over_all(sound, |_| Broken { rule: self.rule, seen: self.seen.clone() })
    }
}

impl Parts for Mutant {
    fn backends(&self, _cloud: usize, sound: Vec<Backend>) -> Vec<Backend> {
        if self.rule == Rule::MarkIsNotSeen { self.broken(sound) } else { sound }
    }

    fn sweeper(&self, sound: Vec<Backend>) -> Vec<Backend> {
        if self.rule == Rule::RedriveWithoutClosing { sound } else { self.broken(sound) }
    }

    fn stopper(&self, sound: Vec<Backend>) -> Vec<Backend> {
        if self.rule == Rule::MarkIsNotSeen { sound } else { self.broken(sound) }
    }
}

/// One cloud's table, as a mutant's sweeps and clients, or its functions, see it.
struct Broken {
    rule: Rule,
    seen: Arc<Seen>,
}

/// The branch of the outermost fan-out that a row belongs to. `None` for rows outside it.
fn branch_of(key: &RowKey) -> Option<u32> {
    // A path consists of numbers. The part for a fan-in's rows begins with a letter.
    key.as_str().split('/').nth(2)?.split('.').next()?.parse().ok()
}

impl Broken {
    /// Whether the mutant leaves out a write.
    fn skips(&self, key: &RowKey) -> bool {
        match self.rule {
            Rule::RedriveWithoutClosing => !self.seen.is_linked.load(Relaxed),
            Rule::ArrivedAreNotStopped => {
                branch_of(key).is_some_and(|branch| self.seen.arrived.lock().unwrap().contains(&branch))
            }
            Rule::MarkIsNotSeen => false,
        }
    }

    /// Changes a row into what the mutant reads.
    fn as_seen(&self, key: &RowKey, row: &mut Row) {
        match self.rule {
            Rule::ArrivedAreNotStopped if is_outermost_fan_in(key) => {
                self.seen.arrived.lock().unwrap().extend(row.slots.keys());
            }
            Rule::MarkIsNotSeen if key.as_run().is_some() => {
                row.slots.retain(|slot, _| !MARKS.contains(slot))
            }
            _ => {}
        }
    }
}

/// Whether the row belongs to the outermost fan-in of [`Race`]. Its key has no path.
fn is_outermost_fan_in(key: &RowKey) -> bool {
    key.as_str().split('/').nth(2).is_some_and(|part| part.starts_with('j'))
}

impl Layer for Broken {
    async fn create(
        &self,
        beneath: &Backend,
        key: &RowKey,
        row: NewRow,
        events: &[Invocation],
    ) -> Result<(Created, Sent), StoreError> {
        if self.skips(key) {
            return Ok((Created::New, Sent::No));
        }
        let (mut created, sent) = layer::create(beneath, key, row, events).await?;
        if let Created::Exists(row) = &mut created {
            self.as_seen(key, row);
        }
        Ok((created, sent))
    }

    async fn read(&self, beneath: &Backend, keys: &[RowKey]) -> Result<Vec<Option<Row>>, StoreError> {
        let mut found = layer::read(beneath, keys).await?;
        for (key, row) in keys.iter().zip(&mut found) {
            if let Some(row) = row {
                self.as_seen(key, row);
            }
        }
        Ok(found)
    }

    async fn arrive(&self, beneath: &Backend, key: &RowKey, arrival: Arrival) -> Result<Arrived, StoreError> {
        if key.as_run().is_some() && arrival.slot == LINK {
            self.seen.is_linked.store(true, Relaxed);
        }
        if self.skips(key) {
            return Ok(Arrived { fresh: true, closed: false, ..Arrived::closed(0) });
        }
        let mut arrived = beneath.table.arrive(key, arrival).await?;
        if let Some(row) = &mut arrived.row {
            self.as_seen(key, row);
        }
        Ok(arrived)
    }
}

#[test]
fn every_mutant_that_stops_a_run_badly_is_killed() {
    let mutant = |rule| move || -> Box<dyn Parts> { Box::new(Mutant { rule, seen: Arc::default() }) };
    let moments = || (0..600).step_by(10);
    let (unclosed, arrived, unmarked) = (
        mutant(Rule::RedriveWithoutClosing),
        mutant(Rule::ArrivedAreNotStopped),
        mutant(Rule::MarkIsNotSeen),
    );
    // Each broken rule and its place, with the fault and the failure that the tests must report.
    let killed = [
        (
            Rule::RedriveWithoutClosing,
            "a map",
            Search::new(Redrive::new::<Branches>((2, 1)).after_ms(moments()))
                .singles()
                .first_failure(&unclosed),
            "consumers saw",
        ),
        (
            Rule::RedriveWithoutClosing,
            "a join",
            Search::new(Redrive::new::<Apart>(3).after_ms(moments())).singles().first_failure(&unclosed),
            "consumers saw",
        ),
        (
            Rule::ArrivedAreNotStopped,
            "a race in a branch",
            Search::new(Cancel::new::<Race>(3)).singles().first_failure(&arrived),
            "after its run was cancelled",
        ),
        (
            Rule::MarkIsNotSeen,
            "a chain",
            Search::new(Cancel::new::<Chain>(3)).singles().first_failure(&unmarked),
            "the run did not end",
        ),
        (
            Rule::MarkIsNotSeen,
            "a race in a branch",
            Search::new(Cancel::new::<Race>(3)).singles().first_failure(&unmarked),
            "the run did not end",
        ),
    ];
    for (rule, shape, why, _) in &killed {
        println!("{rule:?}, {shape}: {}", why.as_deref().unwrap_or("NOT KILLED"));
    }
    for (rule, shape, why, noticed) in killed {
        let is_noticed = why.as_ref().is_some_and(|why| why.contains(noticed));
        assert!(is_noticed, "{rule:?}, {shape}: not noticed as `{noticed}` but as {why:?}");
    }
}
