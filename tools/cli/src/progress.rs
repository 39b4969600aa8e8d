//! Live progress: the clouds' observer keeps counters, and a thread shows them on stderr. A terminal gets
//! bars; other outputs get a few lines.

use std::{
    collections::{HashMap, HashSet},
    io,
    sync::{
        Arc, LazyLock, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
        mpsc,
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use tokio::sync::watch;

use super::{
    exit::{one_line, say},
    figures,
};
use jointlambda_local::{Observer, Span, SpanOutcome};
use jointlambda_runtime::{definition::Definition, error::Fault};

/// How often the bars are drawn.
const DRAW_EVERY: Duration = Duration::from_millis(80);
/// How often a line reports the progress if there are no bars.
const SAY_EVERY: Duration = Duration::from_secs(10);

/// How often Lambda delivers an event.
const DELIVERIES: u32 = 3;

/// The counters of one function, for all clouds together.
#[derive(Debug, Default)]
struct Counts {
    accepted: AtomicU64,
    started: AtomicU64,
    ended: AtomicU64,
    done: AtomicU64,
    failed: AtomicU64,
    /// The reason of the first failure.
    why: OnceLock<String>,
}

/// Counts executions on the clouds.
#[derive(Debug)]
pub(super) struct Progress {
    functions: Vec<(&'static str, Counts)>,
    index: HashMap<&'static str, usize>,
    startup: watch::Sender<Startup>,
}

/// Tracks failures of `#[init]`, also in the functions of children.
#[derive(Debug, Default)]
struct Startup {
    /// Whether the command reports the error itself. It stays set, because calls still fail while the command ends.
    is_awaited: bool,
    /// The functions for which all deliveries of an event have failed.
    exhausted: HashSet<Arc<str>>,
    /// The error of an `#[init]` that one of them needs.
    error: Option<String>,
}

impl Progress {
    pub(super) fn new(definition: &'static Definition) -> Self {
        let names = definition.functions.iter().map(|function| function.name);
        Progress {
            functions: names.clone().map(|name| (name, Counts::default())).collect(),
            index: names.enumerate().map(|(index, name)| (name, index)).collect(),
            startup: watch::Sender::default(),
        }
    }

    /// Waits until an `#[init]` has failed in all deliveries of an event, and returns its error. From this call on,
    /// such errors are not shown.
    pub(super) fn cannot_start(&self) -> impl Future<Output = String> + use<> {
        self.startup.send_modify(|startup| startup.is_awaited = true);
        let mut startup = self.startup.subscribe();
        async move {
            let failed = startup.wait_for(|startup| startup.error.is_some()).await;
            failed.ok().and_then(|failed| failed.error.clone()).unwrap_or_default()
        }
    }

    fn counts(&self, function: &str) -> Option<&Counts> {
        self.index.get(function).map(|&index| &self.functions[index].1)
    }
}

impl Observer for Progress {
    fn accepted(&self, _: usize, function: &Arc<str>) {
        if let Some(counts) = self.counts(function) {
            counts.accepted.fetch_add(1, Relaxed);
        }
    }

    fn started(&self, _: usize, function: &Arc<str>, _: u32) {
        if let Some(counts) = self.counts(function) {
            counts.started.fetch_add(1, Relaxed);
        }
    }

    fn failed(&self, function: &Arc<str>, fault: &Fault) {
        if matches!(fault, Fault::Startup { .. }) && self.startup.borrow().is_awaited {
            self.startup.send_modify(|startup| {
                if startup.exhausted.contains(function) {
                    startup.error = Some(fault.to_string());
                }
            });
        } else if let Some(counts) = self.counts(function) {
            counts.why.get_or_init(|| one_line(&fault.to_string()));
        }
    }

    fn ended(&self, span: &Span) {
        if span.outcome == SpanOutcome::Failed && span.attempt >= DELIVERIES {
            self.startup.send_modify(|startup| _ = startup.exhausted.insert(span.function.clone()));
        }
        let Some(counts) = self.counts(&span.function) else { return };
        counts.ended.fetch_add(1, Relaxed);
        match span.outcome {
            SpanOutcome::Done | SpanOutcome::Abandoned => counts.done.fetch_add(1, Relaxed),
            SpanOutcome::Failed | SpanOutcome::Died => counts.failed.fetch_add(1, Relaxed),
        };
    }
}

/// A snapshot of a function's counters.
struct Reading<'p> {
    name: &'static str,
    accepted: u64,
    started: u64,
    running: u64,
    done: u64,
    failed: u64,
    why: Option<&'p str>,
}

impl Progress {
    fn read(&self) -> impl Iterator<Item = Reading<'_>> {
        self.functions.iter().map(|(name, counts)| {
            // Read in this order, so that a snapshot never shows more ended than started executions.
            let (done, ended) = (counts.done.load(Relaxed), counts.ended.load(Relaxed));
            let (failed, started) = (counts.failed.load(Relaxed), counts.started.load(Relaxed));
            let accepted = counts.accepted.load(Relaxed);
            let (running, why) = (started.saturating_sub(ended), counts.why.get().map(String::as_str));
            Reading { name, accepted, started, running, done, failed, why }
        })
    }
}

/// The thread that shows progress. Dropping this ends it.
pub(super) struct Live {
    stop: Option<mpsc::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

/// The progress bars on stderr.
static BARS: LazyLock<MultiProgress> = LazyLock::new(MultiProgress::new);

/// Writes to stderr, above the progress bars.
pub(super) struct AboveBars;

impl io::Write for AboveBars {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        // A reader that has gone must not end the run.
        let _ = BARS.suspend(|| io::stderr().write_all(line));
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Live {
    pub(super) fn start(progress: Arc<Progress>) -> Self {
        let (stop, stopped) = mpsc::channel();
        let thread = thread::Builder::new().name("progress".to_owned()).spawn(move || {
            if console::user_attended_stderr() {
                draw(&progress, &BARS, &stopped);
            } else {
                tell(&progress, &stopped);
            }
        });
        // Without the thread there is no progress display, but everything else works.
        Live { stop: Some(stop), thread: thread.ok() }
    }

    /// Removes the bars, before the process exits.
    pub(super) fn clear() {
        let _ = BARS.clear();
    }
}

impl Drop for Live {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn draw(progress: &Progress, bars: &MultiProgress, stopped: &mpsc::Receiver<()>) {
    let longest = jointlambda_text::widest(progress.functions.iter().map(|(name, _)| name));
    let template = format!("  {{prefix:{longest}}} {{bar:28.cyan/black.bright}} {{msg}}");
    let style = ProgressStyle::with_template(&template).unwrap_or_else(|_| ProgressStyle::default_bar());
    let style = style.progress_chars("━╸─");
    let mut shown: HashMap<&str, ProgressBar> = HashMap::new();
    while stopped.recv_timeout(DRAW_EVERY) == Err(mpsc::RecvTimeoutError::Timeout) {
        for now in progress.read().filter(|now| now.accepted > 0) {
            let bar = shown.entry(now.name).or_insert_with(|| {
                bars.add(ProgressBar::new(0).with_style(style.clone()).with_prefix(now.name))
            });
            bar.set_length(now.accepted);
            bar.set_position(now.done);
            bar.set_message(now.text());
        }
    }
    // The chart that follows shows the same.
    let _ = bars.clear();
}

impl Reading<'_> {
    fn text(&self) -> String {
        let mut text = format!("{} of {}", figures::count(self.done), figures::count(self.accepted));
        if self.running > 0 {
            text.push_str(&format!(", {} running", figures::count(self.running)));
        }
        if self.failed > 0 {
            text.push_str(&format!(", {} failed", figures::count(self.failed)));
        }
        text
    }
}

/// Prints a line when a function first starts, when it first fails, and every ten seconds.
fn tell(progress: &Progress, stopped: &mpsc::Receiver<()>) {
    let began = Instant::now();
    let mut said = began;
    let mut known = vec![(false, false); progress.functions.len()];
    loop {
        let is_over = stopped.recv_timeout(DRAW_EVERY) != Err(mpsc::RecvTimeoutError::Timeout);
        for (now, (started, failed)) in progress.read().zip(&mut known) {
            if now.started > 0 && !std::mem::replace(started, true) {
                say(format!("{}: started", now.name));
            }
            if let Some(why) = now.why.filter(|_| !std::mem::replace(failed, true)) {
                say(format!("{}: an execution failed: {why}", now.name));
            }
        }
        if is_over {
            return;
        }
        if said.elapsed() >= SAY_EVERY {
            said = Instant::now();
            let all: Vec<_> = progress
                .read()
                .filter(|now| now.accepted > now.done)
                .map(|now| format!("{} {}", now.name, now.text()))
                .collect();
            say(format!("after {}: {}", figures::duration(began.elapsed()), all.join("; ")));
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use jointlambda_testkit::sample::ALL;

    use super::*;

    fn fail(progress: &Progress, function: &str, attempt: u32, fault: &Fault) {
        let (function, outcome) = (function.into(), SpanOutcome::Failed);
        let span = Span { cloud: 0, function, start_us: 0, end_us: 0, cold: false, attempt, outcome };
        progress.ended(&span);
        progress.failed(&span.function, fault);
    }

    fn no_model() -> Fault {
        Fault::Startup { function: "read".to_owned(), why: "no model".to_owned() }
    }

    #[test]
    fn an_init_error_is_shown_only_if_the_command_does_not_end_with_it() {
        for is_awaited in [true, false] {
            let progress = Progress::new(&ALL);
            let error = is_awaited.then(|| progress.cannot_start());
            fail(&progress, ALL.functions[0].name, DELIVERIES, &no_model());
            assert_eq!(error.and_then(|error| error.now_or_never()).is_some(), is_awaited);
            // Other calls fail while the command ends.
            fail(&progress, ALL.functions[0].name, DELIVERIES, &no_model());
            assert_eq!(progress.read().any(|now| now.why.is_some()), !is_awaited);
        }
    }

    #[test]
    fn the_last_delivery_of_any_call_ends_the_command() {
        for function in [ALL.functions[0].name, "of_a_child"] {
            let progress = Progress::new(&ALL);
            let error = progress.cannot_start();
            fail(&progress, function, DELIVERIES, &no_model());
            fail(&progress, function, 1, &no_model());
            assert_eq!(error.now_or_never(), Some(no_model().to_string()), "{function}");
        }
    }

    #[test]
    fn faults_of_other_functions_do_not_count_against_an_init() {
        let progress = Progress::new(&ALL);
        let error = progress.cannot_start();
        fail(&progress, ALL.functions[0].name, 1, &no_model());
        fail(&progress, ALL.functions[1].name, DELIVERIES, &Fault::Poison("damaged".to_owned()));
        assert_eq!(error.now_or_never(), None);
    }
}
