//! What starts first and what comes first is the same in a run as in the direct call.

use jointlambda_testing::Conditions;

#[jointlambda::workflow_mod]
mod flows {
    use std::time::Duration;

    use futures_util::{StreamExt as _, TryStreamExt as _, stream};
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub(super) async fn cached(known: Vec<u64>) -> Result<u64, ()> {
        race!(async { known.first().copied().ok_or(()) }, async { pay(10 / (1 - known.len() as u64)).await })
    }

    /// 0 is an `Err` at once, 1 is an `Ok` at once, and any other number is paid.
    #[workflow]
    pub(super) async fn several(wanted: usize, numbers: Vec<u64>) -> Result<Vec<u64>, ()> {
        first_ok(wanted, numbers, async |number| match number {
            0 => Err(()),
            1 => Ok(1),
            _ => pay(number).await,
        })
        .await
    }

    #[workflow]
    pub(super) async fn unordered(times: Vec<u64>) -> (Vec<Result<u64, ()>>, Result<Vec<u64>, ()>) {
        let all = stream::iter(times.clone()).map(slowly).buffer_unordered(3).collect().await;
        (all, stream::iter(times).map(slowly).buffer_unordered(3).try_collect().await)
    }

    #[workflow]
    pub(super) async fn chained(first: Option<u64>) -> bool {
        if let Some(n) = first
            && pay(n).await.is_ok()
            && pay(n + 1).await.is_ok()
            && pay(n + 2).await.is_ok()
        {
            return true;
        }
        false
    }

    #[function]
    async fn pay(cents: u64) -> Result<u64, ()> {
        Ok(cents)
    }

    #[function]
    async fn slowly(time: u64) -> Result<u64, ()> {
        tokio::time::sleep(Duration::from_millis(time)).await;
        Ok(time)
    }
}

fn same_calls() -> Conditions {
    Conditions::default().same_calls()
}

#[test]
fn a_branch_after_one_that_has_won_at_once_does_not_begin() {
    assert_eq!(same_calls().run::<flows::Cached>(vec![7]).unwrap(), Ok(7));
    assert_eq!(same_calls().run::<flows::Cached>(vec![]).unwrap(), Ok(10));

    assert_eq!(same_calls().run::<flows::Several>((2, vec![1, 0, 1, 5])).unwrap(), Ok(vec![1, 1]));
    assert_eq!(same_calls().run::<flows::Several>((2, vec![1, 0, 5])).unwrap(), Ok(vec![1, 5]));
    assert_eq!(same_calls().run::<flows::Several>((2, vec![0, 0, 5])).unwrap(), Err(()));
}

#[test]
fn buffer_unordered_has_the_order_of_the_list_in_the_direct_call_too() {
    let ordered = (vec![Ok(30), Ok(20), Ok(10)], Ok(vec![30, 20, 10]));
    assert_eq!(Conditions::default().plain::<flows::Unordered>(vec![30, 20, 10]), ordered);
    assert_eq!(same_calls().run::<flows::Unordered>(vec![30, 20, 10]).unwrap(), ordered);
}

#[test]
fn a_chain_of_conditions_without_an_else_may_have_several_calls() {
    assert!(same_calls().run::<flows::Chained>(Some(1)).unwrap());
    assert!(!same_calls().run::<flows::Chained>(None).unwrap());
}
