//! Records the deliveries of a platform, to check that a failed run had used them up.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use jointlambda::{Client, RunError, RunId, Status, runs::InstanceState};
use jointlambda_runtime::{
    Fault,
    backend::Handler,
    definition::Definition,
    envelope::{Envelope, Failure},
};
use jointlambda_testkit::{
    fault::{Faults, Operation},
    layer::{self, Received, Route},
};

/// The deliveries of one event, including those of its duplicates.
#[derive(Default)]
struct Event {
    delivered: u32,
    answered: u32,
    /// Each time that the platform gave up on the event: the number of deliveries by then, and the cause.
    given_up: Vec<(u32, String)>,
}

/// All events that a deployment received.
#[derive(Default)]
pub(crate) struct Deliveries(Mutex<BTreeMap<Bytes, Event>>);

impl Deliveries {
    /// Records the events that `inner` receives.
    pub(crate) fn handler(self: &Arc<Self>, inner: Arc<dyn Handler>) -> Arc<dyn Handler> {
        let deliveries = self.clone();
        layer::before(inner, move |event, inner| deliveries.clone().record(event, inner))
    }

    async fn record(self: Arc<Self>, event: Received, inner: Arc<dyn Handler>) -> Result<(), Fault> {
        let (envelope, is_delivery) = (event.envelope.clone(), event.delivery().is_some());
        self.note(&envelope, |noted| match &event.route {
            Route::GivenUp(given_up) => noted.given_up.push((given_up.attempts, given_up.why.clone())),
            _ => noted.delivered += 1,
        });
        let done = event.pass_to(inner).await;
        self.note(&envelope, |noted| noted.answered += u32::from(is_delivery && done.is_ok()));
        done
    }

    fn note(&self, envelope: &Bytes, of: impl FnOnce(&mut Event)) {
        of(self.0.lock().unwrap().entry(envelope.clone()).or_default());
    }

    /// Checks a failure of a run of `W`. The failure must name a call on which the platform gave up, after as
    /// many deliveries, which all failed for the same cause. Returns what does not match.
    fn unaccounted(&self, definition: &Definition, failure: &Failure) -> Option<String> {
        let is_of = |wire: &Bytes| {
            let Some(envelope) = Envelope::peek(wire) else { return false };
            let mut calls = envelope.calls().into_iter();
            calls.any(|(_, call)| definition.nodes[usize::from(call.node)].name == failure.at)
        };
        let used_up = |event: &Event| {
            let failed = event.delivered - event.answered;
            let mut given_up = event.given_up.iter();
            failed >= failure.attempts
                && given_up.any(|(after, why)| *after == failure.attempts && *why == failure.cause)
        };
        let accounted = self.0.lock().unwrap().iter().any(|(wire, event)| used_up(event) && is_of(wire));
        (!accounted).then(|| format!("the run failed for no reason: {failure}"))
    }

    /// Checks a failed run after all late events have arrived. The platform must have given up on the call
    /// that the failure names, the report must name the same call, and neither may change any more.
    pub(crate) async fn account_for(
        &self,
        definition: &Definition,
        client: &Client,
        run: &RunId,
        failure: &Failure,
    ) -> Result<(), String> {
        if let Some(why) = self.unaccounted(definition, failure) {
            return Err(why);
        }
        match client.any_result(run).await {
            Err(RunError::Failed(now)) if now == *failure => {}
            other => return Err(format!("the failure became {:?}", other.map(|_| "a result"))),
        }
        let report = client.report(run).await.map_err(|e| e.to_string())?;
        let names_it = report.instances.iter().any(|one| {
            let fails = matches!(&one.state, InstanceState::Failed { failure: of, .. } if of == failure);
            fails && one.node == failure.at && one.path == failure.path
        });
        if report.status != Status::Failed(failure.clone()) || !names_it {
            return Err(format!("the failure {failure} is reported as {report:?}"));
        }
        Ok(())
    }
}

/// The number of operations, without the sweeps' queries for late runs.
pub(crate) fn active(faults: &Faults) -> usize {
    faults.log().iter().filter(|operation| **operation != Operation::Due).count()
}
