//! The contract of the methods that only a queue in a database gives a meaning to. A platform must keep their defaults.

use std::time::Duration;

use bytes::Bytes;
use tokio::sync::watch;

use super::{Broken, Check, Subject, Verdict, checks, ensure, until};
use crate::layer;
use jointlambda_runtime::{
    backend::{Invocation, Invoked, Measured, NewRow, SWEEPER},
    envelope::{Envelope, Task, Term},
    id::{DeploymentId, RowKey, RunId},
};

/// Every clause about queues and workers. These checks need [`Subject::served_by`] and [`Subject::deployed_as`].
pub fn queue() -> Vec<Check> {
    checks![
        the_sweeper_of_a_deployment_can_be_woken,
        waiting_events_of_a_run_are_found_and_discarded,
        a_leased_event_is_not_discarded,
        only_an_event_that_is_created_with_a_row_is_handed_off,
        a_deployment_with_workers_has_workers,
        waits_are_woken_no_earlier_than_an_event_can_be_delayed,
    ]
}

impl Subject {
    fn deployment(&self) -> Result<(&str, DeploymentId), Broken> {
        let (workflow, id) =
            self.deployment.as_ref().ok_or_else(|| Broken("no deployment was given".to_owned()))?;
        Ok((workflow, *id))
    }

    /// A new run, and an envelope of it.
    fn fresh_envelope(&self) -> Result<(RunId, Bytes), Broken> {
        let envelope = Envelope {
            event: Default::default(),
            deployment: self.deployment()?.1,
            again: false,
            run: self.fresh_run(),
            term: Term::new(self.backend.table.now(), self.expiry()),
            objects: Default::default(),
            frames: Vec::new(),
            task: Task::Attend,
        };
        Ok((envelope.run.clone(), envelope.encode()))
    }
}

async fn the_sweeper_of_a_deployment_can_be_woken(subject: &Subject) -> Verdict {
    let (recorder, (workflow, deployment)) = (subject.record()?, subject.deployment()?);
    let (functions, (_, envelope)) = (&subject.backend.functions, subject.fresh_envelope()?);
    // Neither may disturb what follows.
    functions.warm().await;
    functions.record("conformance", Measured::RunStarted);
    let invoked = functions.wake_other(workflow, deployment, envelope.clone()).await;
    ensure!(invoked == Invoked::Accepted, "it was not accepted: {invoked:?}");
    let seen = recorder.delivered(&envelope).await?;
    ensure!(seen.functions[0] == SWEEPER, "it came to {}", seen.functions[0]);
    Ok(())
}

async fn waiting_events_of_a_run_are_found_and_discarded(subject: &Subject) -> Verdict {
    let (functions, (_, deployment)) = (&subject.backend.functions, subject.deployment()?);
    let (run, other) = (subject.fresh_envelope()?, subject.fresh_envelope()?);
    if !functions.has_backlog() {
        ensure!(!functions.is_queued(SWEEPER, &run.0).await?, "a queue that cannot be seen has an event");
        // Such a queue may always hold events of the run, so either response is right.
        functions.discard(deployment, &run.0).await?;
        return Ok(());
    }
    subject.record()?;
    for (run, envelope) in [&run, &other] {
        let invoked = functions.wake_after(envelope.clone(), Duration::from_secs(3600)).await;
        ensure!(invoked == Invoked::Accepted, "it was not accepted: {invoked:?}");
        until("the event to be found", || functions.is_queued(SWEEPER, run)).await?;
    }
    ensure!(!functions.is_queued("echo", &run.0).await?, "it was found for another function");
    ensure!(!functions.is_queued(SWEEPER, &subject.fresh_run()).await?, "it was found for another run");
    functions.discard(DeploymentId(!deployment.0), &other.0).await?;
    ensure!(!functions.discard(deployment, &run.0).await?, "a waiting event counts as leased");
    until("the event to be gone", || async { Ok::<_, Broken>(!functions.is_queued(SWEEPER, &run.0).await?) })
        .await?;
    ensure!(functions.is_queued(SWEEPER, &other.0).await?, "the event of another run or deployment is gone");
    functions.discard(deployment, &other.0).await?;
    Ok(())
}

async fn a_leased_event_is_not_discarded(subject: &Subject) -> Verdict {
    let (functions, (_, deployment)) = (&subject.backend.functions, subject.deployment()?);
    if !functions.has_backlog() {
        return Ok(());
    }
    let ((run, envelope), (hold, held)) = (subject.fresh_envelope()?, watch::channel(()));
    let recorder = subject.record_through(|recorder| {
        layer::before(recorder, move |event, recorder| {
            let mut held = held.clone();
            async move {
                event.pass_to(recorder).await?;
                _ = held.changed().await;
                Ok(())
            }
        })
    })?;
    subject.send("echo", &envelope).await?;
    recorder.delivered(&envelope).await?;
    ensure!(
        functions.discard(deployment, &run).await?,
        "an event that is being handled does not count as leased"
    );
    until("the leased event to be found", || functions.is_queued("echo", &run)).await?;
    drop(hold);
    until("the lease to end", || async { Ok::<_, Broken>(!functions.discard(deployment, &run).await?) }).await
}

async fn only_an_event_that_is_created_with_a_row_is_handed_off(subject: &Subject) -> Verdict {
    let backend = &subject.backend;
    let (recorder, (_, sent)) = (subject.record()?, subject.fresh_envelope()?);
    subject.send("echo", &sent).await?;
    ensure!(!recorder.delivered(&sent).await?.was_handed_off, "an event from the queue counts as handed off");
    if !(backend.functions.has_backlog() && backend.table.invokes()) {
        return Ok(());
    }
    // Workers accept hand-offs only shortly after they have found the queue empty.
    until("a hand-off", || async {
        let (run, envelope) = subject.fresh_envelope()?;
        let row = NewRow { body: "x".into(), expires_at: subject.expiry(), ..NewRow::default() };
        let event = Invocation::new("echo", envelope.clone());
        backend.table.create_and_invoke(&RowKey::run(&run), row, &[event]).await?;
        Ok::<_, Broken>(recorder.delivered(&envelope).await?.was_handed_off)
    })
    .await
}

async fn a_deployment_with_workers_has_workers(subject: &Subject) -> Verdict {
    let found = subject.backend.table.has_workers(subject.deployment()?.1).await?;
    let expected = subject.backend.functions.has_backlog().then_some(true);
    ensure!(found == expected, "it says {found:?}");
    let (functions, (_, deployment)) = (&subject.backend.functions, subject.deployment()?);
    ensure!(functions.is_served(deployment).await?, "nothing takes its events");
    let is_other_served = functions.is_served(DeploymentId(!deployment.0)).await?;
    ensure!(
        is_other_served != functions.has_backlog(),
        "for an unknown deployment it says {is_other_served}"
    );
    Ok(())
}

async fn waits_are_woken_no_earlier_than_an_event_can_be_delayed(subject: &Subject) -> Verdict {
    let longest = Duration::from_secs(subject.backend.provider.limits().longest_delay_s.into());
    let within = subject.backend.functions.wakes_waits_within();
    ensure!(within.is_none_or(|within| within <= longest), "{within:?} is over {longest:?}");
    Ok(())
}
