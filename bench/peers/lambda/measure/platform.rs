//! Stands in for Lambda: it accepts invocations and checkpoints, and keeps a pool of instances for each function. Requests for
//! DynamoDB and S3 go on to ministack. ministack's own Lambda would start a process for each durable execution.

use std::{
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, Weak},
    thread::{self, JoinHandle},
    time::Duration,
};

use jointlambda_cloud_tests::{
    Variables,
    exchange::{self, WholeRequest},
    tls::{Certificate, Front},
    variables,
};
use jointlambda_test_support::emulator::Emulator;
use serde_json::Value;

use crate::{
    bill::{Bill, Meter},
    checkpoints,
    instance::Instance,
    lockstep::Lockstep,
    systems::DURABLE,
};

/// How long a process gets to fall asleep before its CPU time is read.
const SETTLE: Duration = Duration::from_millis(5);

/// A deployed function.
#[derive(Clone)]
pub(crate) struct Function {
    pub(crate) name: String,
    pub(crate) binary: PathBuf,
    pub(crate) variables: Variables,
}

pub(crate) struct Platform {
    pub(crate) lockstep: Lockstep,
    url: String,
    ministack: String,
    /// The variables with which an instance reaches the services.
    endpoints: Variables,
    _fronts: Vec<Front>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    functions: Vec<Function>,
    instances: Vec<Arc<Instance>>,
    idle: Vec<(String, Arc<Instance>)>,
    deliveries: Vec<JoinHandle<()>>,
    meter: Meter,
    /// The bill of the last run that has ended.
    bill: Bill,
    cpu_at_first_result: Option<Duration>,
}

impl Platform {
    pub(crate) fn before(ministack: &Emulator) -> Arc<Self> {
        Arc::new_cyclic(|platform: &Weak<Self>| {
            let platform = platform.clone();
            let url = exchange::serve(move |request| platform.upgrade()?.respond(request));

            // Each service has a host of its own, and so its own TLS handshake.
            let services = ["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_DYNAMODB", "AWS_ENDPOINT_URL_LAMBDA"];
            let mut endpoints = variables(services.map(|name| (name, &*url)));
            let certificate = Certificate::new(ministack.folder()).among_system_roots().without_http2();
            let fronts = certificate.secure(&mut endpoints);

            Platform {
                lockstep: Lockstep::default(),
                url,
                ministack: ministack.address.to_string(),
                endpoints,
                _fronts: fronts,
                state: Mutex::default(),
            }
        })
    }

    /// The URL of all services, without TLS.
    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    /// Deploys other functions, which ends all instances.
    pub(crate) fn replace_functions(&self, functions: Vec<Function>) {
        *self.state() = State { functions, ..State::default() };
    }

    pub(crate) fn open_bill(&self) {
        self.state().meter = Meter::default();
    }

    /// Invokes a function as a client would, and waits for all that follows.
    pub(crate) fn run_to_end(self: &Arc<Self>, function: &str, event: &Value) {
        self.lockstep.request(|| self.state().meter.count_start(function == DURABLE));
        self.deliver(function, event.to_string().into_bytes());
        self.wait_for_end();
    }

    /// Waits until no event is in flight. Later requests do not belong to the run.
    pub(crate) fn wait_for_end(&self) {
        while let Some(delivery) = { self.state().deliveries.pop() } {
            delivery.join().expect("each event is handled");
        }

        self.lockstep.end();
        let mut state = self.state();
        state.bill = state.meter.bill.clone();
    }

    pub(crate) fn bill(&self) -> Bill {
        self.state().bill.clone()
    }

    /// The number of instances, and their CPU time.
    pub(crate) fn cpu(&self) -> (usize, Duration) {
        thread::sleep(SETTLE);

        let state = self.state();
        (state.instances.len(), state.instances.iter().map(|instance| instance.cpu()).sum())
    }

    /// The CPU time of the first instance when it sent its first result.
    pub(crate) fn cpu_at_first_result(&self) -> Duration {
        self.state().cpu_at_first_result.expect("a step has stored its result")
    }

    pub(crate) fn peak_bytes(&self) -> u64 {
        self.state().instances.iter().map(|instance| instance.peak_bytes()).max().unwrap_or(0)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nobody panics with the lock")
    }

    fn respond(self: &Arc<Self>, request: &WholeRequest) -> Option<Vec<u8>> {
        let operation = Operation::of(request);
        self.note_first_result(&operation, request);

        let response = self.lockstep.request(|| {
            let response = match operation {
                Operation::Invoke(_) => exchange::http(202, &[], b""),
                Operation::DryRun => exchange::http(204, &[], b""),
                Operation::Checkpoint => checkpoints::respond(&request.body),
                Operation::Table(_) | Operation::Objects => request.passed_on(&self.ministack)?,
            };
            self.state().meter.count(&operation, request, &response);
            Some(response)
        });

        if let Operation::Invoke(function) = operation {
            self.deliver(function, request.body.clone());
        }
        response
    }

    fn note_first_result(&self, operation: &Operation<'_>, request: &WholeRequest) {
        let is_result = match operation {
            Operation::Table(name) => ["PutItem", "UpdateItem"].contains(name),
            Operation::Checkpoint => checkpoints::has_result(&request.body),
            _ => false,
        };

        // The client writes before there is an instance.
        let mut state = self.state();
        if let Some(first) =
            state.instances.first().filter(|_| is_result && state.cpu_at_first_result.is_none())
        {
            thread::sleep(SETTLE);
            state.cpu_at_first_result = Some(first.cpu());
        }
    }

    /// Hands an event to an idle instance of a function, or to a new one.
    fn deliver(self: &Arc<Self>, name: &str, event: Vec<u8>) {
        let (platform, name) = (self.clone(), name.to_owned());
        let event = if name == DURABLE { checkpoints::first_event(&event) } else { event };

        let delivery = thread::spawn(move || {
            let instance = platform.take_instance(&name);
            instance.handle(event);
            platform.state().idle.push((name, instance));
        });
        self.state().deliveries.push(delivery);
    }

    fn take_instance(&self, name: &str) -> Arc<Instance> {
        let mut state = self.state();
        if let Some(at) = state.idle.iter().rposition(|(function, _)| function == name) {
            return state.idle.remove(at).1;
        }

        let function = state.functions.iter().find(|function| function.name == name).expect("it is deployed");
        let instance = Arc::new(Instance::start(function, &self.endpoints));
        state.instances.push(instance.clone());
        instance
    }
}

/// What a request asks for.
pub(crate) enum Operation<'r> {
    /// An asynchronous invocation of this function.
    Invoke(&'r str),
    /// An invocation that only opens a connection.
    DryRun,
    Checkpoint,
    /// This operation of DynamoDB.
    Table(&'r str),
    Objects,
}

impl<'r> Operation<'r> {
    fn of(request: &'r WholeRequest) -> Self {
        let path = request.line().split(' ').nth(1).unwrap_or_default();
        let table = request.header("x-amz-target").and_then(|target| target.rsplit('.').next());

        match (table, request.header("x-amz-invocation-type")) {
            (Some(name), _) => Operation::Table(name),
            (_, Some("DryRun")) => Operation::DryRun,
            (_, Some(_)) => Operation::Invoke(path.split('/').nth(3).unwrap_or_default()),
            _ if path.ends_with("/checkpoint") => Operation::Checkpoint,
            _ => Operation::Objects,
        }
    }
}
