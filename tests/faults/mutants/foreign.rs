//! Mutants that treat rows, events or tables of another deployment as their own.

use std::time::Duration;

use bytes::Bytes;
use jointlambda_runtime::{
    backend::{Backend, IndexPart, Row, StoreError, Timestamp},
    envelope::Envelope,
    id::{DeploymentId, RowKey},
};
use jointlambda_testkit::layer::{self, Layer, Received};

use crate::other_deployments::{Later, SOUND, a_later_version_leaves_it, other_tables_leave_it, versions};

/// A deployment that takes another one's rows for its own.
#[derive(Clone, Copy)]
struct Taken {
    ours: DeploymentId,
    theirs: DeploymentId,
}

/// A table that shows the rows of another deployment as rows of this one.
struct AllOurs(Taken);

impl AllOurs {
    /// Replaces the other deployment by this one in the record of a run.
    fn take(&self, body: &mut Bytes) {
        let [ours, theirs] = [self.0.ours, self.0.theirs].map(|id| id.0.to_be_bytes());
        if let Some(at) = body.windows(8).position(|part| part == theirs) {
            let mut bytes = body.to_vec();
            bytes[at..at + 8].copy_from_slice(&ours);
            *body = bytes.into();
        }
    }
}

impl Layer for AllOurs {
    async fn read(&self, beneath: &Backend, keys: &[RowKey]) -> Result<Vec<Option<Row>>, StoreError> {
        let mut rows = layer::read(beneath, keys).await?;
        for (_, row) in keys.iter().zip(&mut rows).filter(|(key, _)| key.as_run().is_some()) {
            row.iter_mut().flat_map(|row| &mut row.body).for_each(|body| self.take(body));
        }
        Ok(rows)
    }

    async fn due(
        &self,
        beneath: &Backend,
        part: IndexPart,
        now: Timestamp,
        limit: usize,
    ) -> Result<Vec<RowKey>, StoreError> {
        let mut due = beneath.table.due(IndexPart { deployment: self.0.theirs, ..part }, now, limit).await?;
        due.extend(beneath.table.due(part, now, limit).await?);
        Ok(due)
    }
}

impl Taken {
    /// Makes an event of the other deployment one of this deployment.
    fn envelope(&self, wire: Bytes) -> Bytes {
        match Envelope::peek(&wire) {
            Some(envelope) if envelope.deployment == self.theirs => {
                Envelope { deployment: self.ours, ..envelope }.encode()
            }
            _ => wire,
        }
    }
}

#[test]
fn every_mutant_that_judges_what_is_of_another_deployment_is_killed() {
    const DAY: Duration = Duration::from_secs(24 * 3600);
    // After the run's deadline, and before its rows expire.
    const WEEK: Duration = Duration::from_secs(7 * 24 * 3600 + 2 * 3600);
    let [theirs, ours] = versions();
    let taken = Taken { ours, theirs };
    let rows = |sound| layer::over_all(sound, |_| AllOurs(taken));
    let events = |sound| {
        layer::before(sound, move |event, sound| {
            Received { envelope: taken.envelope(event.envelope), ..event }.pass_to(sound)
        })
    };
    let deaf = |_| layer::handler(async |_| Ok(()));
    let fails = Later { backends: &rows, handler: &deaf };
    let rows = Later { backends: &rows, ..SOUND };
    let events = Later { handler: &events, ..SOUND };
    // With the same place for all tables, only the definition distinguishes deployments.
    let anywhere = |backends: Vec<Backend>| -> Vec<Backend> {
        backends.into_iter().map(|one| Backend { place: "anywhere".into(), ..one }).collect()
    };
    let killed = [
        (
            "sweeps go on with runs of another version",
            a_later_version_leaves_it(&rows, DAY),
            "became Ok(Returned)",
        ),
        ("sweeps fail runs of another version", a_later_version_leaves_it(&fails, WEEK), "became Ok(Failed"),
        (
            "functions take events of another version",
            a_later_version_leaves_it(&events, DAY),
            "became Ok(Returned)",
        ),
        ("tables are no part of a deployment", other_tables_leave_it(&anywhere), "the outcome"),
    ];
    for (mutant, left, noticed) in killed {
        let why = left.expect_err(mutant);
        println!("{mutant}: {why}");
        assert!(why.contains(noticed), "{mutant}: not noticed as `{noticed}` but as {why}");
    }
    for lasts in [DAY, WEEK] {
        assert_eq!(a_later_version_leaves_it(&SOUND, lasts), Ok(()));
    }
}
