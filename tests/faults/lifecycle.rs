//! Cleanups and contexts under every single fault, with a cancellation at every point, and on a quorum.

use std::cell::Cell;

use jointlambda::{AbortReason, RunError, testing::Conditions};
use jointlambda_local::{CloudConfig, Config, LocalClouds, virtual_time};
use jointlambda_quorum::Quorum;
use jointlambda_trials::lifecycle::{Account, bank, holds_in};

use self::workflow::Tour;

#[jointlambda::workflow_mod]
mod workflow {
    use std::time::Duration;

    use jointlambda::{Aborted, add_compensation, child, prelude::*, select};
    use jointlambda_trials::lifecycle::with_account;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    /// Books in branches, in a child and in the loser of a race. One branch is still at work when another ends the run.
    #[workflow(home = AWS, context, cleanup = Undo, deadline = "1h")]
    pub(super) async fn tour(end: char) -> Result<(), String> {
        select! { () = reserve(1) => {}, () = sleep("1s") => {} }
        let (flights, hotel) = (2..4_u32, 4);
        try_join!(
            fail_fast;
            async {
                fan_out(flights, async |item| reserve(item).await).await;
                finish(end).await
            },
            async {
                add_compensation::<Undo>(hotel).await;
                child::<Hotel>(hotel).await;
                reserve(5).await;
                Ok(())
            },
        )?;
        if end == 'd' {
            let (_ticket, never) = callback::<()>();
            never.await;
        }
        Ok(())
    }

    async fn reserve(item: u32) {
        add_compensation::<Undo>(item).await;
        book(item, 3).await;
    }

    #[workflow(home = AWS, child, context)]
    async fn hotel(item: u32) {
        book(item, 20).await;
    }

    #[workflow(home = AWS, child, context)]
    async fn undo(aborted: Aborted<u32>) {
        undo_all(aborted).await;
    }

    /// The effect comes last.
    #[function(on = ALI, failover = [AWS], timeout = "30s")]
    async fn book(item: u32, seconds: u64) {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        with_account(|account| account.book(item));
    }

    #[function(on = AWS, timeout = "5s", retry(attempts = 1))]
    async fn finish(end: char) -> Result<(), String> {
        match end {
            'e' => Err("no car".to_owned()),
            'f' => std::panic::resume_unwind(Box::new("broken")),
            _ => Ok(()),
        }
    }

    #[function(on = AWS)]
    async fn undo_all(aborted: Aborted<u32>) {
        with_account(|account| {
            account.booked.retain(|item| !aborted.compensations.contains(item));
            account.reasons.insert(jointlambda::call().id().to_owned(), aborted.reason);
            account.undone = aborted.compensations;
        });
    }
}

/// Checks that one cleanup has left nothing of the last run, and has got each compensation once.
fn undone(tenant: &str) -> (AbortReason, Account) {
    let account = bank().remove(tenant).unwrap_or_default();
    let is_once =
        account.undone.iter().all(|item| account.undone.iter().filter(|other| item == *other).count() == 1);
    assert!(account.booked.is_empty() && account.reasons.len() == 1 && is_once, "{account:?}");
    (account.reasons.values().next().unwrap().clone(), account)
}

#[test]
fn an_err_a_failure_and_the_deadline_are_undone_once_under_every_fault() {
    for (end, text) in [('e', "no car"), ('f', "broken"), ('d', "had not ended")] {
        let is_first = Cell::new(true);
        Conditions::default().context("tenant", end).sample(300).every_fault::<Tour>(end, |ended| {
            let (reason, _) = undone(&end.to_string());
            // A fault may end the run in another way.
            assert!(!is_first.take() || reason.to_string().contains(text), "{reason}");
            let expected = match ended {
                Ok(returned) => AbortReason::Err(returned.unwrap_err()),
                Err(failed) => AbortReason::Failed(failed.to_string()),
            };
            assert_eq!(reason, expected);
        });
    }
}

#[test]
fn no_undo_overtakes_its_booking_wherever_the_run_is_cancelled() {
    let all = [Conditions::default(), Conditions::default().without_fusion().latencies().duplicates(50)];
    for conditions in all {
        let cancelled =
            conditions.context("tenant", "cancelled").every_cancel::<Tour>('v', |ended| match ended {
                Err(RunError::Cancelled) => {
                    let (reason, account) = undone("cancelled");
                    assert!(reason == AbortReason::Cancelled && !account.was_overtaken, "{account:?}");
                }
                ended => {
                    let account = bank().remove("cancelled").unwrap();
                    assert!(
                        matches!(ended, Ok(Ok(()))) && account.reasons.is_empty(),
                        "{ended:?}: {account:?}"
                    );
                }
            });
        assert!(cancelled > 0);
    }
}

#[test]
fn a_cancellation_is_undone_once_under_every_fault() {
    let conditions = Conditions::default().context("tenant", "late").cancel_after("3s").sample(400);
    conditions.every_fault::<Tour>('d', |_| _ = undone("late"));
}

#[test]
fn a_quorum_keeps_the_contract() {
    virtual_time(0, async {
        let stores = LocalClouds::new(Config::of(["A", "B", "C"].map(CloudConfig::aws))).unwrap();
        let quorum = Quorum::new("quorum", stores.backends().try_into().unwrap(), None);
        quorum.init().await.unwrap();
        holds_in(|_| quorum.behind(&stores.backends()).remove(0).table).await;
    });
}
