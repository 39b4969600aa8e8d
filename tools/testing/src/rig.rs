//! What is around the functions in one run of a test: mocks, the record of calls, and real I/O.

use std::{
    any::{Any, TypeId},
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
    rc::Rc,
    sync::{LazyLock, mpsc},
    time::{Duration, SystemTime},
};

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use jointlambda_runtime::{
    Ticket,
    current::call,
    testing::{Mock, Rig, Running, Subscription, use_rig, with_io},
    untyped::AnyWorkflow,
};
use tokio::{
    runtime::{Builder, Handle, Runtime},
    task::{JoinHandle, spawn_local},
    time::Instant,
};

use crate::{Conditions, calls::Call, messages::Messages, mocks::Mocks};

/// Drives the sockets and tasks of functions. It outlives all runs, as the value of an `#[init]` does.
static IO: LazyLock<Runtime> = LazyLock::new(|| {
    let runtime = Builder::new_multi_thread().worker_threads(1).thread_name("test I/O").enable_all().build();
    runtime.expect("the system has a thread")
});

/// The rig of one run.
pub(crate) struct Around {
    /// The workflow and its descendants.
    family: Vec<AnyWorkflow>,
    mocks: Mocks,
    messages: Messages,
    /// The detached runs of a direct call, by name, until they are waited for.
    detached: RefCell<BTreeMap<String, Option<JoinHandle<()>>>>,
    /// The runtime with virtual time, if functions use real I/O.
    clock: Option<Handle>,
    /// When the run began: by the clock of the workflow, if the test sets that, and by virtual time.
    began: (Option<SystemTime>, Instant),
    tickets: RefCell<Vec<Ticket>>,
    calls: RefCell<Vec<Call>>,
    /// The calls that have begun. Later copies and attempts are not recorded.
    known: RefCell<BTreeSet<(String, &'static str)>>,
}

impl Around {
    /// Puts a rig around the functions on this thread, which runs on virtual time.
    pub(crate) fn functions(conditions: &Conditions, workflow: AnyWorkflow) -> (Rc<Self>, Subscription) {
        let family = workflow.family();
        conditions.mocks.check(&family);
        let around = Rc::new(Around {
            family,
            messages: conditions.messages.clone(),
            detached: RefCell::default(),
            mocks: conditions.mocks.clone(),
            clock: conditions.has_real_io.then(Handle::current),
            began: (conditions.start, Instant::now()),
            tickets: RefCell::default(),
            calls: RefCell::default(),
            known: RefCell::default(),
        });
        (around.clone(), use_rig(around))
    }

    /// The virtual time since the run began.
    fn elapsed(&self) -> Duration {
        let _entered = self.clock.as_ref().map(Handle::enter);
        self.began.1.elapsed()
    }

    /// Waits for the detached runs of a direct call. One that panics has failed, which its starter never learns.
    pub(crate) async fn detached_runs(&self) {
        let next = || self.detached.borrow_mut().values_mut().find_map(Option::take);
        while let Some(run) = next() {
            _ = run.await;
        }
    }

    /// The calls that have begun, in order.
    pub(crate) fn calls(&self) -> Vec<Call> {
        self.calls.take()
    }
}

impl Rig for Around {
    fn enter(&self, function: &'static str, args: &Bytes) -> ControlFlow<Mock, Running> {
        let function = function.trim_start_matches("r#");
        let def = self
            .family
            .iter()
            .flat_map(|workflow| workflow.definition.functions)
            .find(|def| def.name.trim_start_matches("r#") == function);
        let Some(def) = def else { return ControlFlow::Continue(None) };
        let members = if def.batch.is_some() { Call::members(args) } else { vec![args.clone()] };
        for (id, args) in call().ids().iter().cycle().zip(members) {
            if self.known.borrow_mut().insert((id.clone(), function)) {
                let begun = Call::new(function, id, args, &self.tickets.borrow(), self.elapsed());
                self.calls.borrow_mut().push(begun);
            }
        }
        if let Some(mock) = self.mocks.functions.get(function) {
            return ControlFlow::Break(mock.clone());
        }
        ControlFlow::Continue(self.clock.as_ref().map(|clock| {
            // tokio skips no time while a blocking task runs.
            let (running, ended) = mpsc::channel::<()>();
            clock.spawn_blocking(move || ended.recv_timeout(Duration::from_millis(def.timeout_ms)));
            Box::new(running) as _
        }))
    }

    fn ticket(&self, ticket: &Ticket) {
        self.tickets.borrow_mut().push(ticket.clone());
    }

    fn state(&self, ty: TypeId) -> Option<&'static (dyn Any + Send + Sync)> {
        self.mocks.states.get(&ty).copied()
    }

    fn runtimes(&self) -> Option<(Handle, Handle)> {
        self.clock.clone().map(|clock| (IO.handle().clone(), clock))
    }

    fn message(&self, topic: &str, position: usize) -> Option<(Duration, Bytes)> {
        self.messages
            .get(topic, position)
            .map(|(after, message)| (after.saturating_sub(self.elapsed()), message))
    }

    fn detach(&self, name: String, run: LocalBoxFuture<'static, ()>) {
        self.detached.borrow_mut().entry(name).or_insert_with(|| Some(spawn_local(with_io(run))));
    }

    fn now(&self) -> Option<SystemTime> {
        self.began.0.map(|start| start + self.elapsed())
    }
}
