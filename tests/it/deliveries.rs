//! Records the deliveries of a platform, to check that a failed run had used them up.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use async_trait::async_trait;
use bytes::Bytes;
use jointlambda::{Client, RunError, RunId, Status, runs::InstanceState};
use jointlambda_runtime::{
    Fault, GivenUp,
    backend::{Delivery, Handler},
    definition::Definition,
    envelope::{Envelope, Failure},
};
use jointlambda_testkit::fault::{Faults, Operation};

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
        Arc::new(Noting { deliveries: self.clone(), inner })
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

struct Noting {
    deliveries: Arc<Deliveries>,
    inner: Arc<dyn Handler>,
}

impl Noting {
    fn note(&self, envelope: &Bytes, of: impl FnOnce(&mut Event)) {
        of(self.deliveries.0.lock().unwrap().entry(envelope.clone()).or_default());
    }
}

#[async_trait]
impl Handler for Noting {
    async fn handle(&self, function: &str, envelope: Bytes, delivery: Delivery) -> Result<(), Fault> {
        self.note(&envelope, |event| event.delivered += 1);
        let done = self.inner.handle(function, envelope.clone(), delivery).await;
        self.note(&envelope, |event| event.answered += u32::from(done.is_ok()));
        done
    }

    async fn abandon(&self, function: &str, envelope: Bytes, given_up: GivenUp) -> Result<(), Fault> {
        self.note(&envelope, |event| event.given_up.push((given_up.attempts, given_up.why.clone())));
        self.inner.abandon(function, envelope, given_up).await
    }
}
