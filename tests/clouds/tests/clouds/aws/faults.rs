//! Tries every single fault in small runs with their rows in DynamoDB Local.

use std::{
    fmt::Debug,
    sync::{Arc, Mutex},
};

use jointlambda::Workflow;
use jointlambda_cloud_tests::{Account as _, AwsAccount, exchange};
use jointlambda_test_support::emulator::Emulator;
use jointlambda_testkit::fault::Schedule;
use jointlambda_trials::{
    lifecycle, limits,
    on_table::with_table,
    real::{Services, Subject},
    small::aws::{chain::Chain, fan::Fan, pause::Pause, pick::Pick, turns::Turns},
};
use tokio::runtime::Runtime;

/// When a trial begins, by the virtual clock: some day in 2027.
const EPOCH_MS: u64 = 1_800_000_000_000;

/// A workflow with its rows in a new table at `url`.
fn subject<W: Workflow<Input: Clone, Output: PartialEq + Debug>>(
    real: &Runtime,
    url: &str,
    input: W::Input,
) -> Subject<W> {
    let mut account = AwsAccount::at(url);
    W::definition().name.clone_into(&mut account.table);
    real.block_on(account.create_table(&account.table));
    let (table, real) = (account.backend::<W>().table, real.handle().clone());
    Subject::new(Services { name: "DynamoDB Local", table, objects: None, real, epoch_ms: EPOCH_MS }, input)
}

/// One test for all workflows, because the start of Java costs more than a sample of their faults.
#[test]
fn small_runs_survive_every_single_fault() {
    let (emulator, real) = (Emulator::dynamodb_local(), Runtime::new().unwrap());
    subject::<Chain>(&real, &emulator.url, 3).survives_single_faults();
    subject::<Fan>(&real, &emulator.url, vec![2, 5]).survives_single_faults();
    subject::<Pick>(&real, &emulator.url, vec![0, 7]).survives_single_faults();
    subject::<Pause>(&real, &emulator.url, 3).survives_single_faults();
    subject::<Turns>(&real, &emulator.url, vec![2, 5]).survives_single_faults();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn limits_and_cleanups_keep_their_contracts_in_dynamodb() {
    let emulator = Emulator::dynamodb_local();
    let account = AwsAccount::at(&emulator.url);
    account.create_table(&account.table).await;
    let (_clouds, client) = with_table(|_| account.backend::<Chain>().table);
    limits::keeps_limits(&client).await;
    lifecycle::holds_in(|_| account.backend::<Chain>().table).await;
}

/// Errors that do not depend on the request: the same request succeeds the next time. Those without a code
/// come from a proxy.
const PASSING: [(u16, &str, &str); 7] = [
    (400, "InvalidSignatureException", "Signature expired: a is now earlier than b"),
    (400, "AccessDeniedException", "a role that is some seconds old"),
    (400, "ExpiredTokenException", "The security token included in the request is expired"),
    (400, "TransactionConflictException", "another has the row"),
    (400, "", "<html>no</html>"),
    (403, "", ""),
    (413, "", "<html>too large</html>"),
];

/// How many writes pass before one is refused, and the error for that one.
type Next = Option<(usize, (u16, &'static str, &'static str))>;

#[test]
fn a_refusal_that_passes_ends_no_run() {
    let emulator = Emulator::dynamodb_local();
    let service = emulator.url.trim_start_matches("http://").to_owned();
    let next: Arc<Mutex<Next>> = Arc::default();
    let refusing = next.clone();
    let url = exchange::serve(move |asked| {
        let writes = asked.header("x-amz-target").is_some_and(|target| target.ends_with("UpdateItem"));
        let mut next = refusing.lock().expect("nobody panics with it");
        match &mut *next {
            Some((0, (status, code, message))) if writes => {
                let headers = [("content-type", "application/x-amz-json-1.0"), ("x-amzn-errortype", *code)];
                let headers = if code.is_empty() { &[] } else { &headers[..] };
                let body = match *code {
                    "" => (*message).to_owned(),
                    code => format!(r#"{{"__type": "x#{code}", "message": "{message}"}}"#),
                };
                let answer = exchange::http(*status, headers, body.as_bytes());
                *next = None;
                return Some(answer);
            }
            Some((skip, _)) if writes => *skip -= 1,
            _ => {}
        }
        drop(next);
        asked.passed_on(&service)
    });
    let real = Runtime::new().unwrap();
    let subject = subject::<Chain>(&real, &url, 3);
    for (at, refusal) in PASSING.into_iter().enumerate() {
        // The first write is the client's, which would report the error. So that one passes.
        for skip in 1..=2 {
            *next.lock().unwrap() = Some((skip, refusal));
            let ended = subject.attempt(&format!("refused {at} {skip}"), &Schedule::default());
            assert!(ended.is_ok(), "{refusal:?} to write {skip}: {:?}", ended.map(|_| ()));
            assert_eq!(*next.lock().unwrap(), None, "it was never refused");
        }
    }
}
