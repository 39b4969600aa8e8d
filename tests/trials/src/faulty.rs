//! Runs under faults: every single fault of a run, pairs of faults, and many random ones. After each, the
//! result must be that of the direct call, every consumer must have seen one outcome for each instance, and
//! only tombstones may be left.

use std::{
    fmt::{self, Debug},
    io::Write as _,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use jointlambda::Workflow;
use jointlambda_runtime::definition::{NodeIndex, races::Races};
use jointlambda_testkit::fault::{Action, Operation, Schedule};

pub use jointlambda_testing::harness::{CLIENT_TRIES, Harness, Parts};

pub use crate::trial::{MakeParts, Runs, Sound, Trial, attempt, count_schedule, sound};
use crate::{
    replay::Replay,
    schedules::{crashes, drawn, every_of_each_kind, pairs_from, sample, singles, some_of, stride},
    trial::{SCHEDULES, attempt_runs},
};

/// How many schedules had run at the last progress message.
static SAID: AtomicU64 = AtomicU64::new(0);
/// How many schedules run between two progress messages.
const SAY_EVERY: u64 = 1000;

/// How many extra operations a fault may cause, for each operation of a run without faults. After a late
/// fault, everything before it may be dispatched again.
const REDONE: usize = 4;

/// The fewest deliveries of an event before its platform gives up.
pub const DELIVERIES: usize = 3;
/// Runs with more operations than this are tested with only some single faults. Each construct also has a
/// shorter run.
const LONG: usize = 250;
/// In such runs, each fault is tried at every n-th operation of each kind. This is a prime, so that all
/// operations of a branch have their turn.
const SAMPLED: usize = 11;
/// The same for even longer runs. All their single faults would take hours.
const LONGEST: usize = 2000;
const SAMPLED_OF_LONGEST: usize = 101;

/// Runs that are tried under many schedules.
pub struct Subject<'p> {
    parts: MakeParts<'p>,
    runs: Runs<'p>,
    /// The operations without faults.
    pub fault_free: Vec<Operation>,
    rows: u64,
    is_sampled: bool,
    /// How many calls run in the process of the call before them.
    pub fused: usize,
}

impl<'p> Subject<'p> {
    /// Runs on the unchanged protocol.
    pub fn new(runs: Runs<'p>) -> Self {
        Self::of_parts(&sound, runs)
    }

    /// Runs on a deployment with these `parts`.
    pub fn of_parts(parts: MakeParts<'p>, runs: Runs<'p>) -> Self {
        let definition = runs.workflow.definition;
        let fault_free = attempt_runs(parts, &runs, &Schedule::default())
            .unwrap_or_else(|why| panic!("{} without faults: {why}", definition.name));
        let mut rows = fault_free.rows;
        if definition.functions.iter().any(|function| function.batch.is_some()) {
            // A late call may find other calls to batch with. At worst, each member is in its own row.
            rows += fault_free.operations.iter().filter(|one| **one == Operation::Arrive).count() as u64;
        }
        if definition.functions.iter().any(|function| function.retry.attempts > 1) {
            // A failed attempt may have a row beside that of its call.
            rows *= 2;
        }
        let races = Races::of(definition);
        let nodes = || (0..definition.nodes.len()).map(NodeIndex::from);
        if nodes().any(|race| nodes().any(|node| races.is_later_step(node, race))) {
            // If the winner is late, the losers take steps that they were spared.
            rows *= 2;
        }
        Subject {
            parts,
            runs,
            fault_free: fault_free.operations,
            rows,
            is_sampled: true,
            fused: fault_free.fused,
        }
    }

    /// Runs under a schedule. Returns the trial, or what went wrong.
    pub fn attempt(&self, schedule: &Schedule) -> Result<Trial, String> {
        let faults = schedule.0.len();
        // A short call reads its row only after a fault.
        let reads = self.fault_free.iter().filter(|&&operation| operation == Operation::Begin).count();
        let bound = (self.fault_free.len() + reads) * (1 + REDONE * faults) + 60 * faults;
        match attempt_runs(self.parts, &self.runs, schedule) {
            // As many crashes as deliveries can use up one event, so that the run fails. Fewer cannot.
            Ok(trial) if crashes(schedule) < DELIVERIES && !trial.failures.is_empty() => {
                Err(format!("{}: the run failed: {}", self.named(schedule), trial.failures[0]))
            }
            // Names depend only on the run, so a fault creates no other rows.
            Ok(trial) if trial.rows > self.rows => Err(format!(
                "{}: {} rows, where there are {} without faults",
                self.named(schedule),
                trial.rows,
                self.rows
            )),
            Ok(trial) if trial.operations.len() > bound => {
                Err(format!("{}: {} operations, over {bound}", self.named(schedule), trial.operations.len()))
            }
            Ok(trial) => Ok(trial),
            Err(why) => Err(format!("{}: {why}", self.named(schedule))),
        }
    }

    /// The schedule, in the form for a replay.
    pub fn named(&self, schedule: &Schedule) -> Replay {
        Replay::named(self.name(), None, schedule)
    }

    /// Whether `JOINTLAMBDA_SCHEDULE` asked for a schedule. If so, that one was tried.
    fn replayed(&self) -> bool {
        let Some(wanted) = Replay::wanted_of(self.name(), &|replay| replay.moment.is_none()) else {
            return false;
        };
        for replay in wanted {
            let trial = self.attempt(&replay.schedule);
            replay.tell(trial.as_ref().map(|trial| &*trial.operations));
        }
        true
    }

    /// Tries every single fault, or some of each kind if the run is long.
    fn survive_single_faults(&self) {
        self.survive_sampled(match self.fault_free.len() {
            operations if operations > LONGEST => SAMPLED_OF_LONGEST,
            operations if operations > LONG => stride(SAMPLED),
            _ => 1,
        });
    }

    /// Like [`survive_single_faults`], and leaves none out if `JOINTLAMBDA_SAMPLE` is set.
    pub fn survive_every_single_fault(self) {
        Subject { is_sampled: false, ..self }.survive_single_faults();
    }

    /// Tries `count` single faults, which the seed chooses.
    pub fn survive_a_few(self, count: usize) {
        if !self.replayed() {
            let few = some_of(self.name(), singles(&self.fault_free, 0), |_| count);
            Subject { is_sampled: false, ..self }.survive_some(&few, 1);
        }
    }

    /// Tries about `tried` of the single faults, and at least one of each kind.
    pub fn survive_about(&self, tried: usize) {
        if !self.replayed() {
            let all = singles(&self.fault_free, 0);
            self.survive_some(&all, stride(all.len().div_ceil(tried)));
        }
    }

    /// Tries each fault at every `stride`-th operation of each kind.
    fn survive_sampled(&self, stride: usize) {
        let (name, operations) = (self.name(), self.fault_free.len());
        if self.replayed() {
            return;
        }
        let all = singles(&self.fault_free, 0);
        if stride > 1 {
            let tried = every_of_each_kind(stride, &all, |schedule| self.kind_of(schedule)).count();
            say(format_args!(
                "`{name}` of {operations} operations: at each kind of operation one in {stride} of each \
                 fault, {tried} of {}",
                all.len()
            ));
        }
        self.survive_some(&all, stride);
    }

    /// Tries every single fault except lost events.
    pub fn survive_all_but_drops(&self) {
        if self.replayed() {
            return;
        }
        let schedules = singles(&self.fault_free, 0).into_iter().filter(|one| one.0[0].1 != Action::Drop);
        let failures: Vec<_> = sample(self.name(), schedules)
            .iter()
            .filter_map(|schedule| self.attempt(schedule).err())
            .collect();
        report_of(self.name(), &failures);
    }

    fn survive_some(&self, all: &[Schedule], stride: usize) {
        let mut failures = Vec::new();
        let chosen = every_of_each_kind(stride, all, |schedule| self.kind_of(schedule));
        for schedule in if self.is_sampled { sample(self.name(), chosen) } else { chosen.collect() } {
            match self.attempt(schedule) {
                Ok(trial) if trial.happened == 0 => failures.push(format!("{schedule}: it did not happen")),
                Ok(_) => {}
                Err(why) => failures.push(why),
            }
        }
        report_of(self.name(), &failures);
    }

    /// The kind of a single fault: its operation and its action.
    fn kind_of(&self, schedule: &Schedule) -> (Operation, Action) {
        let (number, action) = schedule.0[0];
        (self.fault_free[number as usize], action)
    }

    fn name(&self) -> &'static str {
        self.runs.workflow.definition.name
    }
}

/// Prints how many schedules were tried. Panics with the failures, if there are any.
pub fn report<W: Workflow>(failures: &[String]) {
    report_of(W::definition().name, failures);
}

fn report_of(name: &str, failures: &[String]) {
    let shown = failures.len().min(20);
    let schedules = SCHEDULES.load(Relaxed);
    if schedules >= SAID.load(Relaxed) + SAY_EVERY {
        SAID.store(schedules, Relaxed);
        say(format_args!("{schedules} fault schedules up to here, the last of `{name}`"));
    }
    assert!(
        failures.is_empty(),
        "{name}: {} schedules, such as\n{}",
        failures.len(),
        failures[..shown].join("\n")
    );
}

/// Prints a line past the test harness, which hides the output of passing tests.
pub fn say(what: fmt::Arguments<'_>) {
    let _ = writeln!(std::io::stderr(), "{what}");
}

/// Tries every single fault of a run of `W` on `input`.
pub fn survive_single_faults<W: Workflow>(input: W::Input)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    Subject::new(Runs::of::<W>(vec![input])).survive_single_faults();
}

/// Tries each single fault of a run of `W` at every `stride`-th operation of each kind. For long runs.
pub fn survive_some_single_faults<W: Workflow>(input: W::Input, stride: usize)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    Subject::new(Runs::of::<W>(vec![input])).survive_sampled(stride);
}

/// Tries every single fault of a run of `W` on a deployment with these `parts`.
pub fn survive_single_faults_of<W: Workflow>(parts: MakeParts<'_>, input: W::Input)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    Subject::of_parts(parts, Runs::of::<W>(vec![input])).survive_single_faults();
}

/// Tries every single fault of a run that may end in several ways.
pub fn survive_single_faults_where<W: Workflow>(
    input: W::Input,
    accepts: impl Fn(&W::Output) -> bool + 'static,
) where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    Subject::new(Runs::any_of::<W>(input, accepts)).survive_single_faults();
}

/// Tries every single fault of simultaneous runs of `W`, one for each input.
pub fn survive_single_faults_of_runs<W: Workflow>(inputs: Vec<W::Input>)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    Subject::new(Runs::of::<W>(inputs)).survive_single_faults();
}

/// Tries every single fault except lost events, on a deployment without sweeps. A platform delivers each
/// event until it is handled, so no sweeper is needed.
pub fn survive_without_a_sweeper<W: Workflow>(inputs: Vec<W::Input>)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    let parts: MakeParts<'_> = &|| Box::new(Sound { sweeps: false });
    Subject { parts, ..Subject::new(Runs::of::<W>(inputs)) }.survive_all_but_drops();
}

/// Runs `W` on a deployment with these `parts`, without faults.
pub fn under<W: Workflow>(
    parts: MakeParts<'_>,
    input: W::Input,
    accepts: &dyn Fn(&W::Output) -> bool,
) -> Result<(), String>
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    let trial = attempt::<W>(parts, &[input], &|_, output| accepts(output), &Schedule::default())?;
    trial.failures.first().map_or(Ok(()), |failure| Err(format!("the run failed: {failure}")))
}

/// Runs `W` with these `parts` without faults, with one fault, and with one fault beside a late event.
/// Returns the first failure that `baseline` does not have.
pub fn first_failure<W: Workflow>(
    parts: MakeParts<'_>,
    baseline: MakeParts<'_>,
    input: W::Input,
) -> Option<String>
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    first_failure_of_runs::<W>(parts, baseline, vec![input])
}

/// Like [`first_failure`], for simultaneous runs, one for each input.
pub fn first_failure_of_runs<W: Workflow>(
    parts: MakeParts<'_>,
    baseline: MakeParts<'_>,
    inputs: Vec<W::Input>,
) -> Option<String>
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    let subject = Subject { parts, ..Subject::new(Runs::of::<W>(inputs.clone())) };
    let baseline = Subject { parts: baseline, ..Subject::new(Runs::of::<W>(inputs)) };
    first_new_failure(&subject, &baseline)
}

fn first_new_failure(subject: &Subject<'_>, baseline: &Subject<'_>) -> Option<String> {
    let singles = singles(&subject.fault_free, 0);
    let late = |(number, &operation): (u64, &Operation)| {
        (operation == Operation::Invoke).then_some((number, Action::Delay(Duration::from_millis(40))))
    };
    let late: Vec<_> = (0..).zip(&subject.fault_free).filter_map(late).collect();
    let pairs = late.iter().flat_map(|&late| {
        let others = singles.iter().filter(move |single| single.0[0].0 != late.0);
        others.map(move |single| Schedule(vec![late, single.0[0]]))
    });
    let schedules = std::iter::once(Schedule::default()).chain(singles.iter().cloned()).chain(pairs);
    let failures = schedules.filter_map(|schedule| Some((subject.attempt(&schedule).err()?, schedule)));
    let mut new = failures.filter(|(_, schedule)| baseline.attempt(schedule).is_ok());
    new.next().map(|(why, _)| why)
}

/// Tries pairs of faults: each single fault, with every `stride`-th fault that can follow it.
pub fn survive_pairs<W: Workflow>(input: W::Input, stride: usize)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    pairs_of(&Subject::new(Runs::of::<W>(vec![input])), stride);
}

/// Tries pairs of faults in simultaneous runs, one for each input.
pub fn survive_pairs_of_runs<W: Workflow>(inputs: Vec<W::Input>, stride: usize)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    pairs_of(&Subject::new(Runs::of::<W>(inputs)), stride);
}

/// Tries pairs of faults in a run that may end in several ways.
pub fn survive_pairs_where<W: Workflow>(
    input: W::Input,
    stride: usize,
    accepts: impl Fn(&W::Output) -> bool + 'static,
) where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    pairs_of(&Subject::new(Runs::any_of::<W>(input, accepts)), stride);
}

/// Tries each single fault, with every `stride`-th fault that can follow it.
pub fn pairs_of(subject: &Subject<'_>, stride: usize) {
    if subject.replayed() {
        return;
    }
    let attempt = |schedule: &Schedule| subject.attempt(schedule).map(|trial| trial.operations);
    report_of(subject.name(), &pairs_from(&subject.fault_free, 0, stride, attempt).failures);
}

/// Tries `count` random schedules of two to five faults. `seed` determines them.
pub fn survive_random<W: Workflow>(input: W::Input, count: usize, seed: u64)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    random_of(&Subject::new(Runs::of::<W>(vec![input])), count, seed);
}

/// Tries random schedules in simultaneous runs, one for each input.
pub fn survive_random_of_runs<W: Workflow>(inputs: Vec<W::Input>, count: usize, seed: u64)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    random_of(&Subject::new(Runs::of::<W>(inputs)), count, seed);
}

/// Tries random schedules in a run that may end in several ways.
pub fn survive_random_where<W: Workflow>(
    input: W::Input,
    count: usize,
    seed: u64,
    accepts: impl Fn(&W::Output) -> bool + 'static,
) where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    random_of(&Subject::new(Runs::any_of::<W>(input, accepts)), count, seed);
}

/// Tries `count` random schedules, which `seed` and the seed of all tests determine.
pub fn random_of(subject: &Subject<'_>, count: usize, seed: u64) {
    if subject.replayed() {
        return;
    }
    let mut random = crate::schedules::random(seed);
    let mut failures = Vec::new();
    for schedule in sample(subject.name(), (0..count).map(|_| drawn(&mut random, &subject.fault_free, 0))) {
        match subject.attempt(&schedule) {
            Ok(_) => {}
            // Each of the client's attempts has met a fault.
            Err(why) if why.contains("could not be started") && schedule.0.len() >= CLIENT_TRIES => {}
            Err(why) => failures.push(format!("seed {seed}, {why}")),
        }
    }
    report_of(subject.name(), &failures);
}
