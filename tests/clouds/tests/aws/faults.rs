//! Tries every single fault in small runs with their rows in DynamoDB Local.

use std::{
    fmt::Debug,
    sync::{Arc, Mutex},
};

use jointlambda::Workflow;
use jointlambda_cloud_tests::{
    Account, Standin, exchange,
    shapes::aws::{self, chain::Chain},
    single_fault_tests,
    trials::{Services, Subject},
};
use jointlambda_testkit::fault::Schedule;

/// When a trial begins, by the virtual clock: some day in 2027.
const EPOCH_MS: u64 = 1_800_000_000_000;

fn survives<W: Workflow>(input: W::Input)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    let standin = Standin::dynamodb_local();
    let real = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let real = real.expect("threads can be made");
    let account = Account::at(&standin.url);
    real.block_on(account.create_table("rows"));
    let services = Services {
        name: "DynamoDB Local",
        table: account.backend::<W>("rows").table,
        objects: None,
        real: real.handle().clone(),
        epoch_ms: EPOCH_MS,
    };
    Subject::<W>::new(services, input).survives_single_faults();
}

single_fault_tests!(survives, aws);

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
    let standin = Standin::dynamodb_local();
    let service = standin.url.trim_start_matches("http://").to_owned();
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
    let real = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let real = real.expect("threads can be made");
    let account = Account::at(&url);
    real.block_on(account.create_table("rows"));
    let services = Services {
        name: "DynamoDB Local behind a proxy",
        table: account.backend::<Chain>("rows").table,
        objects: None,
        real: real.handle().clone(),
        epoch_ms: EPOCH_MS,
    };
    let subject = Subject::<Chain>::new(services, 3);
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
