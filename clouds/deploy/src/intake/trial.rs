//! Runs the code before a workflow's first call in a child process, to see whether an event makes it crash or hang.
//!
//! The child sends no request, so an outage never makes a good event look like a bad one. It reads one event from each line of its
//! input, and prints a line whenever it waits for the next.
//!
//! On Alibaba Cloud every event gets a trial. On AWS, events get one if they come in a batch, are delivered again, or are
//! invocations of over 12 KB. An event fails if it crashes two children in a row, or takes over 10 s. In its first delivery from
//! SQS it gets a second chance, three minutes later in the generated queue. If no child can start, the function logs a warning,
//! and starts the run without a trial.
//!
//! Once a batch has taken 2 s, the remaining events get no full trial. If a trial has failed, they get short trials. Otherwise
//! those in their first delivery from SQS start without a trial. All other events wait for the next delivery, which skips the
//! events that are marked below `tried-events/` in the bucket.
//!
//! A trial stops at the first function, timer or wait for another run, or at the next empty fan-out after half a second. We
//! assume that the platform ends only the child when it runs out of memory, as Linux does by default.

use std::{
    env,
    hint::black_box,
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    iter,
    panic::{self, AssertUnwindSafe, catch_unwind},
    process::{Child, ChildStdout, Command, ExitCode, ExitStatus, Stdio},
    sync::{
        Arc,
        mpsc::{self, Receiver, RecvTimeoutError, Sender},
    },
    thread,
    time::{Duration, Instant},
};

use jointlambda_runtime::events::Event;
use tokio::{sync::Mutex, task::spawn_blocking, time::timeout};

use super::Intake;

/// Set in the child.
const IS_CHILD: &str = "JOINTLAMBDA_TRIES_EVENTS";
const READY: &str = "jointlambda: ready for an event\n";

/// How long the code may take for one event. Slower code leaves the start of its run no time.
const TO_RETURN: Duration = Duration::from_secs(10);
/// How long a delivery waits for the trials of others. It outlasts one event that hangs.
const TO_WAIT: Duration = Duration::from_secs(12);
/// After this time, a delivery begins no more full trials.
const TO_BEGIN: Duration = Duration::from_secs(2);
/// How long a short trial may take, and all of them together. One outlasts the half second in which a trial begins code.
const TO_RETURN_SOON: Duration = Duration::from_secs(1);
const FOR_SHORT_TRIALS: Duration = Duration::from_secs(5);
/// The child leaves so much of its stack unused, because a real start calls the code from deeper frames.
const SPARE_STACK_BYTES: usize = 256 * 1024;

/// The command for a process that calls [`serve`] if it [is a child](is_child).
pub type Program = fn() -> io::Result<Command>;

/// The events that never start without a trial. The others get one if they are in a batch, and there is time.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Suspects {
    /// Those that a queue delivers after a failure, and those that no queue would take.
    Failed,
    /// All events.
    All,
}

/// The trials of a function's process.
pub struct Trials {
    program: Program,
    pub(super) suspects: Suspects,
    /// The child that earlier events have left. Events take turns, so that none is blamed for the time or the memory of another.
    idle: Arc<Mutex<Option<Process>>>,
}

/// Which process tries the events of a delivery.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Choice {
    AnyChild,
    /// One that no earlier delivery can have harmed.
    NewChild,
}

pub(super) enum Verdict {
    Harmless,
    /// The event would end the process or block it, for this reason.
    Deadly(String),
    /// The event shares its batch with a deadly one, and no short trial has shown that it is harmless.
    Doubtful,
}

impl Trials {
    /// The child starts with the first suspect.
    pub fn new(program: Program, suspects: Suspects) -> Self {
        Trials { program, suspects, idle: Arc::default() }
    }

    /// The verdicts of as many of the first events as there is time for.
    pub(super) async fn verdicts(&self, events: Vec<Event>, choice: Choice) -> Vec<Verdict> {
        if events.is_empty() {
            return Vec::new();
        }

        let program = self.program;
        let Ok(mut idle) = timeout(TO_WAIT, self.idle.clone().lock_owned()).await else { return Vec::new() };
        if choice == Choice::NewChild {
            *idle = None;
        }

        spawn_blocking(move || try_in_turn(program, &mut idle, &events)).await.unwrap_or_default()
    }
}

/// Whether this process was started to try events.
pub fn is_child() -> bool {
    env::var_os(IS_CHILD).is_some()
}

/// The child's `main`. Call it on a thread with the stack of those that handle events. `intake` is `None` if the function has failed to start.
pub fn serve(intake: Option<&Intake>) -> ExitCode {
    let Some(intake) = intake else { return ExitCode::FAILURE };

    // The real start reports a panic, or an input that does not fit.
    panic::set_hook(Box::new(|_| {}));

    let mut spare_stack = [0_u8; SPARE_STACK_BYTES];
    let mut lines = io::stdin().lines();

    loop {
        // The user's code may have left a line open.
        print!("\n{READY}");
        let Some(Ok(line)) = lines.next() else { return ExitCode::SUCCESS };
        let event: Event = serde_json::from_str(&line).expect("the same binary has written it");

        _ = catch_unwind(AssertUnwindSafe(|| {
            for start in event.read(intake.read_input, intake.workflow.parameters()).unwrap_or_default() {
                intake.client.rehearse_start(&start.key, start.input);
            }
        }));
        black_box(&mut spare_stack);
    }
}

fn try_in_turn(program: Program, idle: &mut Option<Process>, events: &[Event]) -> Vec<Verdict> {
    let began = Instant::now();
    let mut verdicts = Vec::new();

    for event in events {
        // Most events are harmless, and must not wait for a process that may never start.
        verdicts.push(try_one(program, idle, event).unwrap_or_else(|error| {
            tracing::warn!(%error, "failed to start a process for an event's trial, so it starts untried");
            Verdict::Harmless
        }));

        if began.elapsed() > TO_BEGIN {
            break;
        }
    }

    // A faulty sender tends to send several bad events, and the good ones among them should not wait.
    if verdicts.iter().any(|verdict| matches!(verdict, Verdict::Deadly(_))) {
        verdicts.extend(try_briefly(program, idle, &events[verdicts.len()..]));
    }
    verdicts
}

/// Finds the events that are harmless and quick. So short a trial cannot tell a slow event from one that hangs.
fn try_briefly(program: Program, idle: &mut Option<Process>, events: &[Event]) -> Vec<Verdict> {
    let began = Instant::now();

    let verdicts = events.iter().map(|event| {
        let has_passed = began.elapsed() < FOR_SHORT_TRIALS && passes_soon(program, idle, event);
        if has_passed { Verdict::Harmless } else { Verdict::Doubtful }
    });
    verdicts.collect()
}

fn passes_soon(program: Program, idle: &mut Option<Process>, event: &Event) -> bool {
    let Ok(mut process) = idle.take().map_or_else(|| Process::start(program), Ok) else { return false };

    let has_passed = process.run(event, TO_RETURN_SOON).is_ok();
    *idle = has_passed.then_some(process);
    has_passed
}

fn try_one(program: Program, idle: &mut Option<Process>, event: &Event) -> io::Result<Verdict> {
    let deadly = |how| Verdict::Deadly(format!("the code before the workflow's first call {how}"));
    let mut has_crashed = false;

    loop {
        let mut process = idle.take().map_or_else(|| Process::start(program), Ok)?;

        match process.run(event, TO_RETURN) {
            Ok(()) => {
                *idle = Some(process);
                return Ok(Verdict::Harmless);
            }
            Err(RecvTimeoutError::Timeout) => {
                return Ok(deadly(format!("takes over {} s", TO_RETURN.as_secs())));
            }
            Err(RecvTimeoutError::Disconnected) if has_crashed => {
                return Ok(deadly(format!("ends its process, with {}", process.stop()?)));
            }
            // Earlier events may have used up its memory, so a new process gets a try.
            Err(RecvTimeoutError::Disconnected) => has_crashed = true,
        }
    }
}

/// A child that is ready for an event.
struct Process {
    child: Child,
    input: Sender<String>,
    ready: Receiver<()>,
}

impl Process {
    fn start(program: Program) -> io::Result<Self> {
        let mut child =
            program()?.env(IS_CHILD, "true").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let mut stdin = child.stdin.take().expect("it is piped");
        let output = child.stdout.take().expect("it is piped");

        let (input, lines) = mpsc::channel();
        let (tell, ready) = mpsc::channel();
        let process = Process { child, input, ready };

        // Pipes have no timeout, so each gets a thread.
        thread::Builder::new().spawn(move || lines.iter().try_for_each(|line| writeln!(stdin, "{line}")))?;
        thread::Builder::new().spawn(move || {
            lines_of(output).filter(|line| line == READY.as_bytes()).try_for_each(|_| tell.send(()))
        })?;

        process.ready.recv_timeout(TO_RETURN).map_err(io::Error::other)?;
        Ok(process)
    }

    fn run(&mut self, event: &Event, limit: Duration) -> Result<(), RecvTimeoutError> {
        let line = serde_json::to_string(event).expect("it is JSON");
        self.input.send(line).map_err(|_| RecvTimeoutError::Disconnected)?;
        self.ready.recv_timeout(limit)
    }

    fn stop(&mut self) -> io::Result<ExitStatus> {
        self.child.kill()?;
        self.child.wait()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        _ = self.stop();
    }
}

/// Splits long lines, because the user's code may print without end.
fn lines_of(output: ChildStdout) -> impl Iterator<Item = Vec<u8>> {
    let mut output = BufReader::new(output);

    iter::from_fn(move || {
        let mut line = Vec::new();
        let read = output.by_ref().take(4096).read_until(b'\n', &mut line).ok()?;
        (read > 0).then_some(line)
    })
}
