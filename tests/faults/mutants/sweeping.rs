//! Mutants of the repair by sweeps: which functions they start, and how often they send a call again.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use jointlambda_runtime::{
    backend::{Backend, Invoked, Look, Row, StoreError},
    id::RowKey,
};
use jointlambda_testkit::layer::{self, Event, Layer};

use crate::repair::{
    fold_of,
    repeats::{A_FEW_TIMES, begun_without_a_commit},
};

/// The rows of a fan-in that a sweep has read. Each of them starts the next function.
type Rows = Arc<Mutex<BTreeSet<RowKey>>>;

fn fires_for_each_row(sound: Vec<Backend>) -> Vec<Backend> {
    let rows = Rows::default();
    layer::over_all(sound, |_| FireForEach(rows.clone()))
}

struct FireForEach(Rows);

impl Layer for FireForEach {
    async fn read(&self, beneath: &Backend, keys: &[RowKey]) -> Result<Vec<Option<Row>>, StoreError> {
        self.0.lock().unwrap().extend(keys.iter().filter(|key| key.as_str().contains("/j0.")).cloned());
        layer::read(beneath, keys).await
    }

    async fn send(&self, beneath: &Backend, event: Event) -> Invoked {
        let rows = self.0.lock().unwrap().len();
        for _ in 1..rows {
            event.clone().send(beneath).await;
        }
        event.send(beneath).await
    }
}

/// A sweep does not record in the row when it checked a call.
struct LookNotNoted;

impl Layer for LookNotNoted {
    async fn read(&self, beneath: &Backend, keys: &[RowKey]) -> Result<Vec<Option<Row>>, StoreError> {
        let rows = layer::read(beneath, keys).await?;
        Ok(rows.into_iter().map(|found| found.map(|row| Row { looked_at: None, ..row })).collect())
    }
}

/// Every sweep checks the run, and none records that.
struct NotPostponed;

impl Layer for NotPostponed {
    async fn postpone(&self, _: &Backend, _key: &RowKey, _look: Look) -> Result<(), StoreError> {
        Ok(())
    }
}

#[test]
fn a_sweep_that_fires_a_fan_in_for_each_of_its_rows_is_noticed() {
    let (n, lost) = (1_000, 1);
    assert_eq!(fold_of(n, lost, &|sound| sound), (1 + lost, 1));
    let (sent, begun) = fold_of(n, lost, &fires_for_each_row);
    println!("a fan-in of 39 rows: sent {sent} times, begun {begun} times");
    assert!(sent > 1 + lost && begun > 1, "sent {sent} times, begun {begun} times");
}

#[test]
fn a_sweep_whose_patience_does_not_grow_is_noticed() {
    let not_noted = |sound| layer::over_all(sound, |_| LookNotNoted);
    let not_postponed = |sound| layer::over_all(sound, |_| NotPostponed);
    assert!(begun_without_a_commit(&|sound| sound) <= A_FEW_TIMES);
    for (mutant, begun) in [
        ("a look is not noted", begun_without_a_commit(&not_noted)),
        ("a run is not postponed", begun_without_a_commit(&not_postponed)),
    ] {
        println!("{mutant}: one call was begun {begun} times");
        assert!(begun > A_FEW_TIMES, "{mutant}: begun {begun} times");
    }
}
