//! A platform gives up on one event of a run, for each cause and at a chosen moment: while the run continues,
//! is cancelled, or is redriven.

use std::{
    ops::Range,
    rc::Rc,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use jointlambda::{Fusion, RunId};
use jointlambda_runtime::{
    Cause, Fault,
    backend::{Backend, Handler},
    envelope::Envelope,
};
use jointlambda_testing::harness::Parts;
use jointlambda_testkit::{
    fault::{Faults, Operation},
    layer::{self, Layer, Received, Route},
};
use jointlambda_trials::{
    plain::Plain,
    search::{Incident, Search, Stricken, Tally},
    trial::{DELIVERIES, Trial},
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

/// How far the deliveries of the event came.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Died {
    /// No delivery did anything.
    Before,
    /// One delivery committed its step, and then crashed.
    After,
}

/// Wraps the runtime that receives events. A mutant changes it here.
type Receives = fn(Arc<dyn Handler>) -> Arc<dyn Handler>;

/// The platform gives up on an event of the first run, once a chosen operation has begun.
#[derive(Clone, Copy)]
struct GivenUp {
    /// The number of the event, in the order of the first deliveries.
    event: usize,
    died: Died,
    /// The cause that the platform reports.
    cause: Cause,
    receives: Receives,
}

/// The incidents in which the platform gives up on any one event, for this cause.
pub(crate) fn any_event(cause: Cause) -> impl Fn(&Trial) -> Vec<Rc<dyn Incident>> {
    any_event_of(|sound| sound, cause)
}

/// Like [`any_event`], with a changed runtime.
pub(crate) fn any_event_of(receives: Receives, cause: Cause) -> impl Fn(&Trial) -> Vec<Rc<dyn Incident>> {
    move |fault_free| {
        let of_event =
            |event| [Died::Before, Died::After].map(|died| GivenUp { event, died, cause, receives });
        (0..=fault_free.count(Operation::Invoke)).flat_map(of_event).map(|one| Rc::new(one) as _).collect()
    }
}

impl Incident for GivenUp {
    fn name(&self) -> String {
        format!("event{}:GivenUp{:?}For{:?}", self.event, self.died, self.cause)
    }

    fn points(&self, fault_free: &Trial) -> Range<u64> {
        fault_free.from..fault_free.operations.len() as u64
    }

    fn at(&self, point: u64) -> Box<dyn Stricken> {
        Box::new(GivesUp(Arc::new(Platform {
            wanted: *self,
            at: point,
            run: OnceLock::new(),
            faults: OnceLock::new(),
            seen: Mutex::default(),
            gave_up: AtomicBool::new(false),
        })))
    }

    fn may_fail_runs(&self) -> bool {
        self.cause == Cause::Call
    }
}

/// The platform of a single trial.
struct Platform {
    wanted: GivenUp,
    /// The operation that must have begun before it gives up.
    at: u64,
    /// The run of the first event.
    run: OnceLock<RunId>,
    faults: OnceLock<Arc<Faults>>,
    /// The events of the run so far.
    seen: Mutex<Vec<Bytes>>,
    /// Whether the platform gave up at the chosen operation.
    gave_up: AtomicBool,
}

impl Platform {
    /// `None` unless this is the chosen event. Otherwise, whether this is its first delivery.
    fn is_wanted(&self, wire: &Bytes) -> Option<bool> {
        let envelope = Envelope::peek(wire)?;
        if envelope.run != *self.run.get_or_init(|| envelope.run.clone()) {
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
struct GivesUp(Arc<Platform>);

impl Stricken for GivesUp {
    fn has_happened(&self) -> bool {
        self.0.gave_up.load(Relaxed)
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
        layer::before((platform.wanted.receives)(sound), move |event, sound| {
            platform.clone().deliver(event, sound)
        })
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
            () = faults.reached(self.at) => gave_up.store(true, Relaxed),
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

/// The platform gives up on each event, at each operation. That fails runs if, and only if, the cause is the call.
pub(crate) fn is_given_up(scenario: Plain<'_>, cause: Cause) {
    if let Some(Tally { tried, failed, .. }) = Search::new(scenario).incidents(any_event(cause)).run() {
        assert!(tried > 20 && (failed > 0) == (cause == Cause::Call), "{failed} of {tried} runs failed");
    }
}

#[test]
fn what_a_platform_gives_up_for_its_surroundings_fails_no_run() {
    is_given_up(Plain::of::<Chain>(3), Cause::Surroundings);
    is_given_up(Plain::of::<Fan>(vec![2, 1, 5]), Cause::Surroundings);
    is_given_up(Plain::of::<Turns>(1), Cause::Surroundings);
}

#[test]
fn what_a_platform_gives_up_for_the_call_fails_its_run_once_or_not_at_all() {
    is_given_up(Plain::of::<Chain>(3), Cause::Call);
    is_given_up(Plain::of::<Fan>(vec![2, 1, 5]), Cause::Call);
    is_given_up(Plain::of::<Turns>(1), Cause::Call);
}
