//! Events that overtake each other and arrive more than once. The result must be that of the direct call, and
//! every call must be decided once.

use aliyun_emulator::fault::{Action, Answer, Rule, Service};
use jointlambda::Workflow as _;
use jointlambda_cloud_tests::{
    Account as _, AliyunAccount, Deploy,
    disorder::{Disorder, Order, Tally, saw},
};
use jointlambda_test_support::{in_time, seed};

/// How long events are delayed, so that others overtake them.
const HELD_MS: [u64; 3] = [60, 250, 700];
/// More faults of each kind than can happen.
const MANY: u32 = 10_000;

/// Runs a workflow, and waits until no event is in flight.
async fn run(account: &AliyunAccount, order: Order) -> Tally {
    let result = in_time(account.client::<Disorder>("").run(&order.run.clone(), order)).await;
    account.settle().await;
    result.expect("it returns").expect("somebody answers")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_in_any_order_and_any_number_decide_everything_once() {
    let account = AliyunAccount::start_with("cn-hongkong", |options| options.seed = seed()).await;
    account.deploy::<Disorder>(Deploy::default()).await;
    let order = |run: &str, branches| Order { run: run.to_owned(), hops: 4, branches };

    let fault_free = run(&account, order("calm", 5)).await;
    assert_eq!(fault_free, Disorder::plain(order("plain", 5)).await.expect("it returns"));
    let rows = account.rows().await;
    let fault = |action, probability| {
        let rule = Rule::new(Service::FunctionCompute, action).operation("Deliver").times(MANY);
        account.emulator.fault(Rule { probability, ..rule }).expect("one more fault can be");
    };
    // The function runs, and the event is still delivered again later.
    let lost = Answer { status: 500, code: "InternalServerError".to_owned(), message: String::new() };
    fault(Action::Duplicate { copies: 2 }, 0.3);
    fault(Action::ErrorAfter(lost), 0.3);
    HELD_MS.into_iter().for_each(|ms| fault(Action::Delay { ms }, 0.4));

    let mut repeated = 0;
    for (number, branches) in [5, 6, 1, 5].into_iter().enumerate() {
        let (key, before) = (format!("run {number}"), account.rows().await);
        let order = order(&key, branches);
        let expected = Disorder::plain(Order { run: "plain".to_owned(), ..order.clone() }).await;
        assert_eq!(run(&account, order.clone()).await, expected.expect("it returns"), "{key}");
        let saw = saw(&account.executions().counts(), &key);
        assert_eq!(saw.len(), order.calls(), "{key}: {saw:?}");
        for (call, values) in &saw {
            assert_eq!(values.len(), 1, "{key}: executions of {call} saw different outcomes: {values:?}");
        }
        let begun: u64 = saw.values().flat_map(|values| values.values()).sum();
        let more = account.rows().await - before;
        repeated += begun - saw.len() as u64;
        if branches == 5 {
            assert_eq!(more, rows, "{key} has as many rows as without faults");
        }
    }
    assert!(repeated > 0, "nothing came twice");
    let happened = |rule: &Rule| MANY - rule.times.unwrap_or(0);
    let happened: Vec<_> = account.emulator.faults().iter().map(happened).collect();
    assert!(happened.len() == 5 && happened.iter().all(|times| *times > 0), "{happened:?}");
}
