//! Tries many faults one by one: all or a sample, on one core or on all, and says how far it has come.

use std::{
    env,
    io::Write as _,
    sync::{
        atomic::{AtomicUsize, Ordering::Relaxed},
        mpsc,
    },
    thread,
    time::{Duration, Instant},
};

use crate::Conditions;

/// If there are more faults than this, a sample of this size is tried.
const MOST_FAULTS: usize = 10_000;

/// The variable that lowers the number of faults for all tests.
const VARIABLE: &str = "JOINTLAMBDA_FAULTS";

/// The pause between two lines that show the progress.
const PROGRESS_EVERY: Duration = Duration::from_secs(3);

/// How [`Conditions::every_fault`] goes through its faults.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Search {
    uses_all_cores: bool,
    /// How many faults are tried.
    sample: Option<usize>,
    seed: Option<u64>,
}

impl Conditions {
    /// Lets [`every_fault`](Self::every_fault) make several runs at once, one on each core. Its `check` still runs on the
    /// test's thread, and [`calls`](crate::calls()) are those of the run that it checks. But the functions of other runs are
    /// in flight meanwhile, so it cannot count their effects in a `static`.
    #[must_use]
    pub fn all_cores(mut self) -> Self {
        self.search.uses_all_cores = true;
        self
    }

    /// Lets [`every_fault`](Self::every_fault) try only this many faults. It chooses them at random, and prints the seed.
    #[must_use]
    pub fn sample(mut self, faults: usize) -> Self {
        self.search.sample = Some(faults);
        self
    }

    /// Chooses the same [`sample`](Self::sample) as the test that has printed this seed.
    #[must_use]
    pub fn seed(mut self, seed: u64) -> Self {
        self.search.seed = Some(seed);
        self
    }
}

impl Search {
    /// The faults that are tried, of all that can happen.
    pub(crate) fn choose<F>(self, faults: Vec<F>) -> Vec<F> {
        let size = self.sample.unwrap_or(MOST_FAULTS).min(most_faults());
        let all = faults.len();
        if all <= size {
            return faults;
        }

        let seed = self.seed.or(self.sample.map(|_| fastrand::Rng::new().u64(..1_000_000))).unwrap_or(0);
        eprintln!(
            "{size} of the {all} faults that can happen are tried; `.sample({size}).seed({seed})` tries the same"
        );
        fastrand::Rng::with_seed(seed).choose_multiple(faults, size)
    }

    /// Makes a run for each fault, and gives `check` each result on this thread.
    pub(crate) fn each<F: Sync, R: Send>(
        self,
        faults: &[F],
        run: impl Fn(&F) -> R + Sync,
        mut check: impl FnMut(&F, R),
    ) {
        let (mut done, mut shown_at) = (0, Instant::now());
        let mut check = |fault: &F, result| {
            check(fault, result);
            done += 1;
            if shown_at.elapsed() >= PROGRESS_EVERY {
                shown_at = Instant::now();
                let test = thread::current().name().unwrap_or("every_fault").to_owned();
                // Unlike `eprintln!`, this shows while the test's output is captured.
                _ = writeln!(std::io::stderr(), "{test}: {done} of {} faults", faults.len());
            }
        };
        if !self.uses_all_cores {
            return faults.iter().for_each(|fault| check(fault, run(fault)));
        }
        let (next, (results, received)) = (AtomicUsize::new(0), mpsc::sync_channel(0));
        thread::scope(|scope| {
            for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
                let (results, next, run) = (results.clone(), &next, &run);
                // If `check` panics, the receiver is dropped, and sending fails.
                scope.spawn(move || {
                    while let Some(fault) = faults.get(next.fetch_add(1, Relaxed))
                        && results.send((fault, run(fault))).is_ok()
                    {}
                });
            }
            drop(results);
            received.into_iter().for_each(|(fault, result)| check(fault, result));
        });
    }
}

/// The most faults that the environment lets one search try.
fn most_faults() -> usize {
    let Some(text) = env::var_os(VARIABLE).filter(|text| text != "all") else { return usize::MAX };
    let most = text.to_str().and_then(|text| text.parse().ok()).filter(|most| *most > 0);
    most.unwrap_or_else(|| panic!("{VARIABLE} must be `all` or a number from 1 on, and is {text:?}"))
}
