//! Goes through the cases of a search, and collects their failures.

use std::{
    any::Any,
    env,
    fs::File,
    io::{self, Write as _},
    panic::{AssertUnwindSafe, catch_unwind},
    rc::Rc,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

use jointlambda_testing::harness::Parts;
use jointlambda_testkit::fault::{Action, Operation, Schedule};

use super::{Case, Fault, Incident, Replay, Search, Share, Stage, Step, Tally, Violation, share::Kind};
use crate::{
    sampling::{random_for, sample},
    trial::{MakeParts, Trial, crashes},
};

/// A search stops after so many failures.
const MOST_FAILURES: usize = 20;
/// How many schedules run between two lines of progress.
const PROGRESS_EVERY: u64 = 1000;

/// A case that has kept the promises.
#[derive(Clone)]
struct Node {
    case: Case,
    trial: Rc<Trial>,
    /// The trial without faults from which the case was derived.
    fault_free: Rc<Trial>,
}

pub(super) struct Explorer<'e> {
    search: &'e Search<'e>,
    name: String,
    /// For a mutant, the parts on which a case must pass for its failure to count.
    baseline: Option<MakeParts<'e>>,
    tally: Tally,
    /// How many schedules count for the least number that the suite `faults` must try.
    schedules: u64,
    failures: Vec<String>,
}

impl<'e> Explorer<'e> {
    pub(super) fn new(search: &'e Search<'e>) -> Self {
        let name = search.scenario.name();
        Explorer { search, name, baseline: None, tally: Tally::default(), schedules: 0, failures: Vec::new() }
    }

    pub(super) fn against(self, baseline: MakeParts<'e>) -> Self {
        Explorer { baseline: Some(baseline), ..self }
    }

    pub(super) fn explore(mut self) -> (Tally, Vec<String>) {
        let moments = self.search.scenario.moments();
        assert!(!moments.is_empty(), "{} has no moment", self.name);
        let roots: Vec<_> = moments.into_iter().filter_map(|at| self.visit(Case::at(at), None)).collect();
        if roots.is_empty() {
            return (self.tally, self.failures);
        }

        for stage in &self.search.stages {
            let before = self.tally.tried;
            match stage {
                Stage::Steps { steps, share } => self.take_steps(&roots, steps, *share),
                Stage::RandomSteps { steps, count } => self.take_random_steps(&roots, steps, *count),
                Stage::Random { count } => self.try_random_schedules(&roots, *count),
                Stage::Incidents(list) => {
                    for root in &roots {
                        list(&root.trial).iter().for_each(|incident| self.try_incident(root, &**incident));
                    }
                }
            }

            // By chance, a few random faults may all come after the end of the run.
            let is_void = self.tally.tried == before && !matches!(stage, Stage::Random { .. });
            assert!(!is_void || !self.failures.is_empty(), "no fault has happened in {}", self.name);
        }

        report_schedules(self.schedules);
        (self.tally, self.failures)
    }

    /// Runs one case. `None` if the search does not have its incident.
    pub(super) fn replay(&self, case: &Case) -> Option<Result<Trial, Violation>> {
        let fault_free = match self.attempt(&*(self.search.parts)(), &Case::at(case.moment), None) {
            Ok(trial) => trial,
            Err(why) => return Some(Err(why)),
        };
        let Some((name, point)) = &case.incident else {
            return Some(self.attempt(&*(self.search.parts)(), case, Some(&fault_free)));
        };

        let incident = self.search.stages.iter().find_map(|stage| match stage {
            Stage::Incidents(list) => list(&fault_free).into_iter().find(|one| one.name() == *name),
            _ => None,
        })?;
        Some(self.attempt_incident(&*incident, &*incident.at(*point), case))
    }

    fn take_steps(&mut self, roots: &[Node], steps: &[Step], share: Share) {
        let (&last, earlier) = steps.split_last().expect("a stage has a step");
        let mut level = roots.to_vec();
        for &step in earlier {
            let cases = self.derive(&level, step).into_iter();
            level = cases.filter_map(|(_, (parent, case))| self.visit(case, Some(parent))).collect();
        }

        let all = self.derive(&level, last);
        let possible = all.len();
        let chosen = self.sample(share.take(&self.name, roots[0].trial.operations.len(), all));
        println!("{}: {} of {possible} cases, at {} moments", self.name, chosen.len(), roots.len());
        for (parent, case) in chosen {
            self.visit(case, Some(parent));
        }
    }

    fn take_random_steps(&mut self, roots: &[Node], steps: &[Step], count: usize) {
        let mut random = random_for(&self.name);
        for _ in self.sample(Vec::from_iter(0..count)) {
            let root = roots[random.usize(..roots.len())].clone();
            steps.iter().try_fold(root, |node, &step| {
                let level = [node];
                let (_, (parent, case)) = random.choice(self.derive(&level, step))?;
                self.visit(case, Some(parent))
            });
        }
    }

    fn try_random_schedules(&mut self, roots: &[Node], count: usize) {
        let mut random = random_for(&self.name);
        for _ in self.sample(Vec::from_iter(0..count)) {
            let root = &roots[random.usize(..roots.len())];
            let schedule = loop {
                let schedule = draw_schedule(&mut random, &root.trial);
                if crashes(&schedule) <= self.search.scenario.most_crashes() {
                    break schedule;
                }
            };
            self.visit(Case { schedule, ..root.case.clone() }, Some(root));
        }
    }

    fn try_incident(&mut self, root: &Node, incident: &dyn Incident) {
        for point in incident.points(&root.trial) {
            if self.is_done() {
                return;
            }

            let case = Case { incident: Some((incident.name(), point)), ..root.case.clone() };
            let parts = incident.at(point);
            match self.attempt_incident(incident, &*parts, &case) {
                Ok(trial) if parts.has_happened() => self.count(&trial),
                Ok(_) => {}
                Err(why) => self.fail(case, &why),
            }
            if !parts.has_happened() {
                return;
            }
        }
    }

    /// The cases that a step makes of these nodes and that the filter accepts, each with its node.
    fn derive<'n>(&self, nodes: &'n [Node], step: Step) -> Vec<(Kind, (&'n Node, Case))> {
        let mut derived = Vec::new();
        for node in nodes {
            for case in step(&node.case, &node.trial) {
                let added = case.schedule.0.get(node.case.schedule.0.len()).map(|&(number, action)| Fault {
                    number,
                    operation: node.trial.operations[number as usize],
                    action,
                });
                if added.is_none_or(|fault| (self.search.filter)(&node.trial, fault)) {
                    derived.push((added.map(|fault| (fault.operation, fault.action)), (node, case)));
                }
            }
        }
        derived
    }

    fn sample<T>(&self, all: Vec<T>) -> Vec<T> {
        if self.search.is_sampled { sample(&self.name, all) } else { all }
    }

    /// Runs a case, and records how it ended. `None` if it has failed.
    fn visit(&mut self, case: Case, parent: Option<&Node>) -> Option<Node> {
        if self.is_done() {
            return None;
        }

        let fault_free = parent.map(|parent| parent.fault_free.clone());
        let parts = (self.search.parts)();
        let trial = match self.attempt(&*parts, &case, fault_free.as_deref()) {
            Ok(trial) => Rc::new(trial),
            Err(why) => {
                self.fail(case, &why);
                return None;
            }
        };

        let must_happen = case.schedule.0.len() == 1 && self.search.scenario.is_deterministic();
        if must_happen && trial.happened == 0 && self.baseline.is_none() {
            self.fail(case, &Violation("it did not happen".to_owned()));
            return None;
        }

        if trial.happened > 0 {
            self.count(&trial);
            if parts.counts() {
                self.schedules += 1;
                show_progress(&self.name);
            }
        }
        Some(Node { case, fault_free: fault_free.unwrap_or_else(|| trial.clone()), trial })
    }

    fn attempt(
        &self,
        parts: &dyn Parts,
        case: &Case,
        fault_free: Option<&Trial>,
    ) -> Result<Trial, Violation> {
        let scenario = &self.search.scenario;
        let trial =
            catch_unwind(AssertUnwindSafe(|| scenario.run(parts, case))).map_err(describe_panic)??;
        if case.incident.is_none() {
            scenario.compare(&case.schedule, &trial, fault_free.unwrap_or(&trial))?;
        }
        Ok(trial)
    }

    fn attempt_incident(
        &self,
        incident: &dyn Incident,
        parts: &dyn Parts,
        case: &Case,
    ) -> Result<Trial, Violation> {
        let trial = self.attempt(parts, case, None)?;
        match trial.failures.first() {
            Some(failure) if !incident.may_fail_runs() => {
                Err(Violation(format!("the run failed: {failure}")))
            }
            _ => Ok(trial),
        }
    }

    fn count(&mut self, trial: &Trial) {
        self.tally.tried += 1;
        self.tally.failed += usize::from(!trial.failures.is_empty());
        self.tally.cancelled += usize::from(trial.cancelled_at.is_some());
    }

    fn fail(&mut self, case: Case, why: &Violation) {
        if self.baseline.is_none_or(|baseline| self.passes_on(baseline, &case)) {
            self.failures.push(format!("{}: {why}", Replay { scenario: self.name.clone(), case }));
        }
    }

    fn passes_on(&self, parts: MakeParts<'_>, case: &Case) -> bool {
        let fault_free = self.attempt(&*parts(), &Case::at(case.moment), None);
        fault_free.is_ok_and(|fault_free| self.attempt(&*parts(), case, Some(&fault_free)).is_ok())
    }

    fn is_done(&self) -> bool {
        self.failures.len() >= if self.baseline.is_some() { 1 } else { MOST_FAILURES }
    }
}

/// Draws two to five faults. Some are after the last operation of the trial, since faults make a run longer.
fn draw_schedule(random: &mut fastrand::Rng, fault_free: &Trial) -> Schedule {
    let left = (fault_free.operations.len() as u64 - fault_free.from).max(1);
    let mut schedule = Schedule::default();
    for _ in 0..random.u32(2..=5) {
        let number = fault_free.from + random.u64(0..left * 2);
        // After the first fault, the operations may differ, but most are the same.
        let operation = fault_free.operations.get(number as usize).copied().unwrap_or(Operation::Invoke);
        let actions = Action::at(operation);
        schedule.0.push((number, actions[random.usize(..actions.len())]));
    }
    schedule
}

fn describe_panic(panic: Box<dyn Any + Send>) -> Violation {
    let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
    Violation(text.unwrap_or("it panicked").to_owned())
}

/// Appends a count to the file that `JOINTLAMBDA_TALLY` names. `cargo xtask test faults` adds up its lines.
fn report_schedules(count: u64) {
    let Some(path) = env::var_os("JOINTLAMBDA_TALLY") else { return };

    // One write keeps the lines of concurrent tests apart.
    let mut file = File::options().append(true).open(path).expect("the file of the tally exists");
    file.write_all(format!("{count}\n").as_bytes()).expect("the tally can be written");
}

/// Counts the schedules of this process.
fn show_progress(name: &str) {
    static SCHEDULES: AtomicU64 = AtomicU64::new(0);

    let schedules = SCHEDULES.fetch_add(1, Relaxed) + 1;
    if schedules.is_multiple_of(PROGRESS_EVERY) {
        // Unlike `eprintln!`, this shows while the test's output is captured.
        _ = writeln!(io::stderr(), "{schedules} fault schedules up to here, the last of `{name}`");
    }
}
