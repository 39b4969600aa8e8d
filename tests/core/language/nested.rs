//! Functions that are called from inside another, where no macro sees it.

use jointlambda_testing::{Conditions, calls, run};

/// A helper outside of the module.
async fn outside(form: u8) -> Vec<String> {
    match form {
        0 => vec![bank::pay("ada").await, bank::pay("bo").await],
        1 => <[_; 2]>::from(tokio::join!(bank::pay("ada"), bank::pay("bo"))).into(),
        2 => vec![bank::once().await],
        // One nested call asks twice, beside another that does not ask. The outer function asks, too.
        _ => {
            let (paid, plain) = tokio::join!(bank::pay("ada"), bank::plain("text".to_owned()));
            vec![paid, plain, jointlambda::call().id().to_owned()]
        }
    }
}

#[jointlambda::workflow_mod]
mod bank {
    use jointlambda::{call, prelude::*};

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn sell(form: u8) -> Vec<String> {
        offer(form).await
    }

    #[workflow]
    pub(crate) async fn sell_once() -> Vec<String> {
        offer_once().await
    }

    #[function(retry(attempts = 3))]
    async fn offer(form: u8) -> Vec<String> {
        super::outside(form).await
    }

    #[function(at_most_once)]
    async fn offer_once() -> Vec<String> {
        super::outside(2).await
    }

    #[function]
    pub(crate) async fn pay(_who: &str) -> String {
        tokio::task::yield_now().await;
        assert_eq!(call().id().len(), 32);
        call().id().to_owned()
    }

    #[function(at_most_once)]
    pub(crate) async fn once() -> String {
        "once".to_owned()
    }

    /// Its parameter hides its name.
    #[function]
    pub(crate) async fn plain(plain: String) -> String {
        tokio::task::yield_now().await;
        plain
    }
}

#[test]
fn a_second_nested_call_does_not_get_the_same_id() {
    for form in [0, 1] {
        let error = run::<bank::Sell>(form).unwrap_err().to_string();
        assert!(
            error.contains("`pay` runs as a part of `offer`, and would get the same `call().id()`"),
            "{error}"
        );
    }
}

#[test]
fn a_nested_call_keeps_at_most_once_or_fails() {
    let error = run::<bank::Sell>(2).unwrap_err().to_string();
    assert!(error.contains("`once` is `at_most_once`, and would lose that as a part of `offer`"), "{error}");
    assert_eq!(run::<bank::SellOnce>(()).unwrap(), ["once"]);
}

#[test]
fn other_nested_calls_and_direct_calls_work() {
    let ended = run::<bank::Sell>(3).unwrap();
    assert_eq!(ended, [&calls()[0].id, "text", &calls()[0].id]);
    let direct = Conditions::default().plain::<bank::Sell>(0);
    assert_ne!(direct[0], direct[1]);
}
