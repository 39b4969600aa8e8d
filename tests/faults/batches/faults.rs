//! Tests runs with shared batches under faults. Also breaks rules that the paper's batches break, which the
//! tests must notice.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    time::Duration,
};

use jointlambda_runtime::{
    backend::{Arrival, ArrivalMode, Arrived, Backend, Invoked, StoreError},
    envelope::{Envelope, Task},
    id::RowKey,
};
use jointlambda_testing::harness::Parts;
use jointlambda_testkit::{
    fault::Action,
    layer::{self, Event, Layer},
};
use jointlambda_trials::{
    plain::Plain,
    sampling::stride,
    search::{Search, Share},
    trial::{Runs, Sound},
};

use crate::outages::survives;

/// A batch between two calls.
mod middle {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub(crate) async fn middle(x: u64) -> u64 {
            let (y, drawn) = square(x).await;
            after(y, drawn, crate::many_faults::nonce()).await
        }

        #[function(on = ALI, failover = [AWS], batch(size = 2, wait = "2s"))]
        async fn square(items: Vec<u64>) -> Vec<(u64, u64)> {
            assert!(items.len() <= 2, "a batch of {}", items.len());
            items.into_iter().map(|x| (x * x, crate::many_faults::nonce())).collect()
        }

        #[function(on = AWS)]
        async fn after(x: u64, _drawn: u64, _salt: u64) -> u64 { x + 1 }
    }
}

/// A batch function as the last call of its runs.
mod last {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn last(x: u64) -> Result<u64> {
            halve(x).await
        }

        #[function(on = AWS, batch(size = 3, wait = "2s"))]
        async fn halve(items: Vec<u64>) -> Vec<Result<u64>> {
            assert!(items.len() <= 3, "a batch of {}", items.len());
            items.into_iter().map(|x| if x % 2 == 0 { Ok(x / 2) } else { Err(Error::new("odd")) }).collect()
        }
    }
}

/// Branches of several runs in one batch, with values that do not fit into a slot.
mod branches {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub(crate) async fn branches(len: usize) -> (Vec<usize>, u64) {
            let first = after(len, crate::many_faults::nonce()).await;
            let all = fan_out(0..2_usize, async |i| {
                let kept = "y".repeat(i);
                length("x".repeat(len + i)).await.0 + kept.len()
            })
            .await;
            (all, first)
        }

        #[function(on = ALI, failover = [AWS], batch(size = 3, wait = "2s"))]
        async fn length(texts: Vec<String>) -> Vec<(usize, u64)> {
            texts.iter().map(|text| (text.len(), crate::many_faults::nonce())).collect()
        }

        #[function(on = AWS)]
        async fn after(x: usize, _salt: u64) -> u64 { x as u64 + 1 }
    }
}

#[test]
fn runs_that_share_batches_survive_every_single_fault() {
    for runs in [
        Runs::of::<middle::Middle>(vec![3]),
        Runs::of::<middle::Middle>(vec![3, 4]),
        Runs::of::<middle::Middle>(vec![3, 4, 5]),
        Runs::of::<last::Last>(vec![3, 4, 6, 8, 9]),
        Runs::of::<branches::Branches>(vec![2, 20_000]),
        Runs::of::<branches::Branches>(vec![200_000, 1]),
    ] {
        Search::new(Plain(runs)).some_singles(Share::ByLength).run();
    }
}

#[test]
fn runs_that_share_batches_need_no_sweeper_unless_events_are_dropped() {
    for runs in [
        Runs::of::<middle::Middle>(vec![3, 4, 5]),
        Runs::of::<last::Last>(vec![3, 4, 6, 8, 9]),
        Runs::of::<branches::Branches>(vec![2, 20_000]),
    ] {
        let search = Search::new(Plain(runs)).on(&|| Box::new(Sound { sweeps: false }));
        search.only(|_, fault| fault.action != Action::Drop).singles().run();
    }
}

#[test]
fn a_batch_survives_outages_of_the_clouds_it_is_on_and_goes_to() {
    survives(Plain::of::<middle::Middle>(3), &[1], None);
    survives(Plain::of::<branches::Branches>(20_000), &[1], None);
    for lasts in [1, 5, 90, 3600] {
        survives(Plain::of::<middle::Middle>(3), &[0, 1], Some(Duration::from_secs(lasts)));
        survives(Plain::of::<branches::Branches>(2), &[0, 1], Some(Duration::from_secs(lasts)));
    }
}

#[test]
fn runs_that_share_a_batch_survive_pairs_of_faults() {
    Search::new(Plain(Runs::of::<last::Last>(vec![3, 4]))).pairs(stride(3)).run();
    Search::new(Plain(Runs::of::<middle::Middle>(vec![3, 4]))).pairs(stride(3)).run();
}

#[test]
fn runs_that_share_batches_survive_many_faults_at_random() {
    // As in `many_faults.rs`, but fewer by default, because each schedule has several runs.
    let count = jointlambda_trials::sampling::random_count(4_000);
    Search::new(Plain(Runs::of::<middle::Middle>(vec![3, 4, 5]))).random(count).run();
    Search::new(Plain(Runs::of::<last::Last>(vec![3, 4, 6, 8]))).random(count).run();
    Search::new(Plain(Runs::of::<branches::Branches>(vec![2, 20_000]))).random(count).run();
}

/// A rule that a broken batch breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    /// A repeated append takes a second place.
    AppendTwice,
    /// An append and the read of the batch's size are two steps.
    AppendThenCount,
    /// A batch that is not full is never flushed.
    NeverWhenIncomplete,
}

struct Mutant {
    rule: Rule,
    appends: Arc<AtomicU32>,
}

impl Parts for Mutant {
    fn backends(&self, _cloud: usize, sound: Vec<Backend>) -> Vec<Backend> {
        layer::over_all(sound, |_| Broken { rule: self.rule, appends: self.appends.clone() })
    }

    fn sweeps(&self) -> bool {
        // If a batch is never flushed, a sweep sends its members alone. So there are no sweeps here.
        self.rule == Rule::AppendTwice
    }
}

struct Broken {
    rule: Rule,
    appends: Arc<AtomicU32>,
}

impl Layer for Broken {
    async fn send(&self, beneath: &Backend, event: Event) -> Invoked {
        let is_flush = |one: Envelope| matches!(one.task, Task::Batch(batch) if batch.due > 0);
        if self.rule == Rule::NeverWhenIncomplete && Envelope::peek(&event.envelope).is_some_and(is_flush) {
            return Invoked::Accepted;
        }
        event.send(beneath).await
    }

    async fn arrive(
        &self,
        beneath: &Backend,
        key: &RowKey,
        mut arrival: Arrival,
    ) -> Result<Arrived, StoreError> {
        let is_member = arrival.mode == ArrivalMode::IfOpen;
        if is_member && self.rule == Rule::AppendTwice {
            arrival.slot = self.appends.fetch_add(1, Relaxed);
        }
        let mut arrived = beneath.table.arrive(key, arrival).await?;
        if is_member && self.rule == Rule::AppendThenCount {
            tokio::time::sleep(Duration::from_millis(1)).await;
            arrived.filled = beneath.table.get(key).await?.unwrap_or_default().slots.len() as u32;
        }
        Ok(arrived)
    }
}

#[test]
fn what_the_papers_batches_do_wrong_is_noticed() {
    for rule in [Rule::AppendTwice, Rule::AppendThenCount, Rule::NeverWhenIncomplete] {
        let mutant = || Mutant { rule, appends: Arc::default() };
        let sweeps = mutant().sweeps();
        let scenario = Plain::of::<branches::Branches>(2);
        let noticed =
            crate::mutants::first_failure(scenario, &|| Box::new(Sound { sweeps }), &|| Box::new(mutant()));
        println!("{rule:?}: {}", noticed.as_deref().unwrap_or("NOT NOTICED"));
        assert!(noticed.is_some(), "{rule:?} is not noticed");
    }
}
