//! A platform gives up on one event of a run, for each cause and at a chosen moment: while the run continues,
//! is cancelled, or is redriven.

use std::{
    fmt,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use jointlambda::{Fusion, RunId, Workflow};
use jointlambda_local::virtual_time;
use jointlambda_runtime::{
    Cause, Fault,
    backend::{Backend, Handler},
    envelope::Envelope,
};
use jointlambda_testkit::{
    fault::{Faults, Operation, Schedule},
    layer::{self, Layer, Received, Route},
};
pub(crate) use jointlambda_trials::replay::{Died, GivenUp};
use jointlambda_trials::{
    faulty::{DELIVERIES, MakeParts, Parts, attempt, report, say, sound},
    unfused,
};
use tokio::sync::Notify;

use crate::many_faults::{chain::Chain, fan::Fan, turns::Turns};

/// When the platform gives up, if the run never begins the chosen operation.
const AT_LAST: Duration = Duration::from_secs(300);

tokio::task_local! {
    /// Stops a delivery that should crash after its commit.
    static DYING: Arc<Notify>;
}

/// The platform of a single run.
pub(crate) struct Platform {
    wanted: GivenUp,

    run: RunId,
    faults: OnceLock<Arc<Faults>>,
    /// The events of the run so far.
    seen: Mutex<Vec<Bytes>>,
    /// Whether the platform gave up at the chosen operation.
    gave_up: AtomicBool,
}

impl Platform {
    /// The platform of the run of `W` with this key.
    pub(crate) fn of<W: Workflow>(key: &str, wanted: GivenUp) -> Arc<Self> {
        let definition = W::definition();
        Arc::new(Platform {
            wanted,
            run: RunId::derive(definition.name, key),
            faults: OnceLock::new(),
            seen: Mutex::default(),
            gave_up: AtomicBool::new(false),
        })
    }

    /// How many events of the run were delivered.
    pub(crate) fn events(&self) -> usize {
        self.seen.lock().unwrap().len()
    }

    /// Whether the platform gave up at the chosen moment.
    pub(crate) fn gave_up(&self) -> bool {
        self.gave_up.load(Relaxed)
    }

    /// `None` unless this is the chosen event. Otherwise, whether this is its first delivery.
    fn is_wanted(&self, wire: &Bytes) -> Option<bool> {
        let envelope = Envelope::peek(wire)?;
        if envelope.run != self.run {
            return None;
        }
        let mut seen = self.seen.lock().unwrap();
        let number = seen.iter().position(|one| one == wire);
        let is_first = number.is_none();
        let number = number.unwrap_or(seen.len());
        if is_first {
            seen.push(wire.clone());
        }
        (number == self.wanted.event).then_some(is_first)
    }
}

/// The platform, as a part of a deployment.
pub(crate) struct GivesUp(pub(crate) Arc<Platform>);

/// The same, with a runtime that a mutant may change.
struct GivesUpOn(GivesUp, Receives);

/// Wraps the runtime that receives events. A mutant changes it here.
pub(crate) type Receives = fn(Arc<dyn Handler>) -> Arc<dyn Handler>;

impl Parts for GivesUpOn {
    fn begins(&self, faults: &Arc<Faults>) {
        self.0.begins(faults);
    }

    fn backends(&self, cloud: usize, sound: Vec<Backend>) -> Vec<Backend> {
        self.0.backends(cloud, sound)
    }

    fn handler(&self, sound: Arc<dyn Handler>) -> Arc<dyn Handler> {
        self.0.handler((self.1)(sound))
    }

    fn gives_up(&self) -> bool {
        self.0.gives_up()
    }

    fn fusion(&self) -> Fusion {
        self.0.fusion()
    }
}

impl Parts for GivesUp {
    fn begins(&self, faults: &Arc<Faults>) {
        let _ = self.0.faults.set(faults.clone());
    }

    fn backends(&self, _cloud: usize, sound: Vec<Backend>) -> Vec<Backend> {
        layer::over_all(sound, |_| Deciding)
    }

    fn handler(&self, sound: Arc<dyn Handler>) -> Arc<dyn Handler> {
        let platform = self.0.clone();
        layer::before(sound, move |event, sound| platform.clone().deliver(event, sound))
    }

    fn gives_up(&self) -> bool {
        true
    }

    fn fusion(&self) -> Fusion {
        unfused::fusion()
    }
}

impl Platform {
    async fn deliver(self: Arc<Self>, event: Received, sound: Arc<dyn Handler>) -> Result<(), Fault> {
        let Platform { wanted, faults, gave_up, .. } = &*self;
        let Some(is_first) = event.delivery().and_then(|_| self.is_wanted(&event.envelope)) else {
            return event.pass_to(sound).await;
        };
        let why = "no delivery came to an end".to_owned();
        let given_up = jointlambda_runtime::GivenUp { cause: wanted.cause, why, attempts: DELIVERIES as u32 };
        let given_up = Received { route: Route::GivenUp(given_up), ..event.clone() };
        if !is_first {
            // The function was already told that its event is given up, and failed. So tell it again.
            return given_up.pass_to(sound).await;
        }
        if wanted.died == Died::After {
            let dying = Arc::<Notify>::default();
            tokio::select! {
                biased;
                done = DYING.scope(dying.clone(), event.pass_to(sound.clone())) => return done,
                () = dying.notified() => {}
            }
        }
        let faults = faults.get().expect("the trial has begun");
        tokio::select! {
            biased;
            () = faults.reached(wanted.at) => gave_up.store(true, Relaxed),
            () = tokio::time::sleep(AT_LAST) => {}
        }
        given_up.pass_to(sound).await
    }
}

/// A table that lets a delivery get as far as its first write, and then stops it.
struct Deciding;

/// Stops the delivery here, if it should crash.
async fn die() {
    if let Ok(dying) = DYING.try_with(Arc::clone) {
        dying.notify_one();
        std::future::pending::<()>().await;
    }
}

impl Layer for Deciding {
    async fn around<T: Send>(
        &self,
        operation: Operation,
        request: impl Future<Output = layer::Result<T>> + Send,
    ) -> layer::Result<T> {
        let response = request.await;
        if matches!(operation, Operation::Create | Operation::Arrive) {
            die().await;
        }
        response
    }
}

/// The results of runs for which a platform gave up on an event.
#[derive(Default)]
pub(crate) struct Tried {
    /// The failures of the test.
    pub(crate) failures: Vec<String>,
    runs: usize,
    /// How many runs failed.
    failed: usize,
}

/// Runs `W` while its platform gives up on an event for `cause`. Tries each event, at each operation after
/// it.
pub(crate) fn give_up<W: Workflow>(receives: Receives, input: &W::Input, cause: Cause) -> Tried
where
    W::Input: Clone,
    W::Output: PartialEq + fmt::Debug,
{
    let expected = virtual_time(0, W::plain(input.clone()));
    let attempt = |parts: MakeParts<'_>| {
        attempt::<W>(
            parts,
            std::slice::from_ref(input),
            &|_, output| *output == expected,
            &Schedule::default(),
        )
    };
    let fault_free = attempt(&sound).unwrap_or_else(|why| panic!("{why}")).operations.len() as u64;
    let mut tried = Tried::default();
    for died in Died::ALL {
        for event in 0.. {
            let mut events = 0;
            for at in 0..fault_free {
                let given_up = GivenUp { event, died, cause, at };
                let platform = Platform::of::<W>("key 0", given_up);
                match attempt(&|| Box::new(GivesUpOn(GivesUp(platform.clone()), receives))) {
                    Ok(trial) if trial.failures.is_empty() => {}
                    Ok(trial) if cause == Cause::Surroundings => {
                        tried.failures.push(format!("{given_up}: the run failed: {}", trial.failures[0]));
                    }
                    Ok(_) => tried.failed += 1,
                    Err(why) => tried.failures.push(format!("{given_up}: {why}")),
                }
                tried.runs += 1;
                events = events.max(platform.events());
                if !platform.gave_up() {
                    // Without this event, the run has fewer operations.
                    break;
                }
            }
            if event >= events {
                break;
            }
        }
    }
    tried
}

pub(crate) fn is_given_up<W: Workflow>(input: &W::Input, cause: Cause)
where
    W::Input: Clone,
    W::Output: PartialEq + fmt::Debug,
{
    let Tried { failures, runs, failed } = give_up::<W>(|sound| sound, input, cause);
    let name = W::definition().name;
    say(format_args!("`{name}`: {runs} runs given up for {cause:?}, {failed} of them failed"));
    report::<W>(&failures);
    assert!(runs > 20 && (failed > 0) == (cause == Cause::Call), "{failed} of {runs} runs failed");
}

#[test]
fn what_a_platform_gives_up_for_its_surroundings_fails_no_run() {
    is_given_up::<Chain>(&3, Cause::Surroundings);
    is_given_up::<Fan>(&vec![2, 1, 5], Cause::Surroundings);
    is_given_up::<Turns>(&1, Cause::Surroundings);
}

#[test]
fn what_a_platform_gives_up_for_the_call_fails_its_run_once_or_not_at_all() {
    is_given_up::<Chain>(&3, Cause::Call);
    is_given_up::<Fan>(&vec![2, 1, 5], Cause::Call);
    is_given_up::<Turns>(&1, Cause::Call);
}
