//! The losers of a race begin no call and no wait.

use std::time::Duration;

use jointlambda::Embedded;
use jointlambda_local::virtual_time;
use jointlambda_runtime::{
    Runtime, SignalError,
    backend::{Band, IndexPart},
};
use jointlambda_testing::{Conditions, calls};

fn sorted_calls() -> Vec<String> {
    let mut all: Vec<_> = calls().iter().map(ToString::to_string).collect();
    all.sort();
    all
}

#[jointlambda::workflow_mod]
mod daily {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn daily() -> Result<()> {
        race!(
            async {
                let (ticket, stop) = callback::<()>();
                welcome(ticket).await;
                stop.await;
                Ok::<_, Error>(())
            },
            async {
                for day in 1..=5 {
                    sleep("1 day").await;
                    charge(day).await;
                }
                Ok(())
            },
        )?;
        sleep("3 days").await;
        Ok(())
    }

    #[function]
    async fn welcome(_ticket: Ticket) {}

    #[function]
    async fn charge(_day: u64) {}
}

#[test]
fn nothing_is_charged_after_the_cancellation() {
    Conditions::default().answer("30h", ()).same_calls().every_fault::<daily::Daily>((), |ended| {
        ended.unwrap().unwrap();
        assert_eq!(calls(), ["welcome(<ticket>)", "charge(1)"]);
    });
}

#[jointlambda::workflow_mod]
mod nested {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn nested() {
        _ = race!(
            async {
                sleep("2h").await;
                Ok::<_, ()>(0)
            },
            async {
                let inner = first_ok(1, [1, 2], async |n| {
                    slow(n).await;
                    Ok::<_, ()>(note(n).await)
                })
                .await;
                Ok(note(inner?[0] + 10).await)
            },
        );
        sleep("1 day").await;
    }

    #[function(retry(attempts = 2, backoff = "5h"))]
    async fn slow(_n: u64) {
        assert!(jointlambda::call().attempt() > 1, "the first attempt fails")
    }

    #[function]
    async fn note(n: u64) -> u64 {
        n
    }
}

#[test]
fn a_branch_stops_when_an_outer_race_is_decided() {
    Conditions::default().run::<nested::Nested>(()).unwrap();
    assert_eq!(sorted_calls(), ["slow(1)", "slow(2)"]);
}

#[jointlambda::workflow_mod]
mod chain {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn chain() -> Result<u64, ()> {
        let first = race!(
            async { Ok::<_, ()>(takes(1).await) },
            async {
                takes(20).await;
                Ok(note(note(1).await + 1).await)
            },
            async {
                fan_out([21, 22], async |s| takes(s).await).at_most(1).await;
                Ok(0)
            },
        );
        sleep("1h").await;
        first
    }

    #[function]
    async fn takes(seconds: u64) -> u64 {
        tokio::time::sleep(std::time::Duration::from_secs(seconds)).await;
        seconds
    }

    #[function]
    async fn note(n: u64) -> u64 {
        n
    }
}

#[test]
fn a_call_that_has_begun_is_the_last_of_its_branch() {
    for conditions in [Conditions::default(), Conditions::default().without_fusion()] {
        assert_eq!(conditions.run::<chain::Chain>(()).unwrap(), Ok(1));
        assert_eq!(sorted_calls(), ["takes(1)", "takes(20)", "takes(21)"]);
    }
    // A fault may change the winner. The kit refuses every call that begins after its branch has lost.
    Conditions::default().every_fault::<chain::Chain>((), |ended| assert!(ended.unwrap().is_ok()));
}

#[jointlambda::workflow_mod]
mod asks {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    pub(crate) static TICKET: std::sync::OnceLock<Ticket> = std::sync::OnceLock::new();

    #[workflow]
    pub(crate) async fn asks() {
        _ = race!(
            async {
                let (ticket, answer) = callback::<()>();
                keep(ticket).await;
                answer.await;
                Ok::<_, ()>(())
            },
            async {
                sleep("1h").await;
                Ok(())
            },
        );
        sleep("1 day").await;
    }

    #[function]
    async fn keep(ticket: Ticket) {
        TICKET.get_or_init(|| ticket);
    }
}

#[test]
fn the_ticket_of_a_loser_is_too_late_and_its_wait_leaves_the_index() {
    virtual_time(0, async {
        let clouds = Embedded::<asks::Asks>::in_memory();
        let (run, table) =
            (clouds.client().start("a", ()).await.unwrap(), clouds.clouds().backends_from(0).remove(0).table);
        let deployment =
            Runtime::new::<asks::Asks>(clouds.clouds().backends_from(0), Default::default()).deployment();
        let waits = IndexPart { deployment, band: Band::Waits };
        for (minutes, open) in [(30, 2), (60, 1)] {
            assert!(tokio::time::timeout(Duration::from_mins(minutes), clouds.follow(&run)).await.is_err());
            assert_eq!(table.due(waits, u64::MAX, 10).await.unwrap().len(), open);
        }
        let late = clouds.client().signal(asks::TICKET.get().unwrap(), ()).await;
        assert!(matches!(late, Err(SignalError::TooLate)), "{late:?}");
    });
}
