//! What functions have logged, as CloudWatch Logs gives it: page by page, and after refusals that pass.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::SeqCst},
};

use aws_sdk_dynamodb::config::Credentials;
use futures_util::future::join_all;
use jointlambda::Workflow as _;
use jointlambda_aws::read_logs;
use jointlambda_cloud_tests::{Account as _, AwsAccount, exchange};
use jointlambda_deploy::{
    Names,
    logs::{Lines, Wanted},
};
use serde_json::{Value, json};

use super::{Chain, refusals::http};

/// The lines of one function, from a service that answers each request so.
async fn read(answer: impl Fn(&Value) -> (u16, Value) + Send + Sync + 'static) -> Result<Lines, String> {
    let url = exchange::serve(move |asked| {
        let (status, answer) = answer(&serde_json::from_slice(&asked.body).expect("it is JSON"));
        http(status, &[], &answer.to_string())
    });
    let settings = AwsAccount::at(&url).settings::<Chain>();
    let names = Names::of_deployment(Chain::definition(), &settings);
    let wanted = Wanted { functions: vec!["sum".into()], text: "run".into(), times: (0, 9), most: 10 };
    read_logs(&settings[0], &names, &wanted, Credentials::new("id", "hidden", None, None, "test")).await
}

#[tokio::test]
async fn all_pages_are_read_though_the_service_is_busy_in_between() {
    let asked = AtomicUsize::new(0);
    let event = |at: u64, text: &str| json!({ "timestamp": at, "message": format!("{text}\n") });
    let read = read(move |query| match (query["nextToken"].as_str(), asked.fetch_add(1, SeqCst)) {
        (None, 0) => (400, json!({ "__type": "ThrottlingException", "message": "Rate exceeded" })),
        (None, _) => (200, json!({ "events": [event(2, "b")], "nextToken": "next" })),
        (Some("next"), 2) => (503, json!({ "__type": "ServiceUnavailableException" })),
        _ => (200, json!({ "events": [event(1, "a")] })),
    });
    let Lines { lines, is_cut } = read.await.expect("they can be read");
    assert_eq!((lines, is_cut), (vec![(1, "a".to_owned()), (2, "b".to_owned())], false));
}

/// The codes are those of `FilterLogEvents` in the API reference, and some that all services have.
#[tokio::test]
async fn each_code_is_asked_again_or_said_with_what_to_do() {
    let codes = [
        (400, "ThrottlingException", true, "CloudWatch Logs is throttling requests: try again later"),
        (503, "ServiceUnavailableException", true, "status 503: x"),
        (400, "AccessDeniedException", false, "grant logs:FilterLogEvents on it (x)"),
        (400, "InvalidParameterException", false, "CloudWatch Logs: InvalidParameterException: x"),
        (400, "ExpiredTokenException", false, "the AWS credentials have expired"),
        (400, "UnrecognizedClientException", false, "the AWS credentials are not known in us-east-1"),
    ];
    join_all(codes.map(async |(status, code, again, why)| {
        let count = Arc::new(AtomicUsize::new(0));
        let asked = count.clone();
        let refused = read(move |_| {
            asked.fetch_add(1, SeqCst);
            (status, json!({ "__type": code, "message": "x" }))
        });
        let said = refused.await.expect_err(code);
        assert!(said.contains(why) && !said.contains('\n'), "{code}: {said}");
        assert_eq!(count.load(SeqCst) > 1, again, "{code}");
    }))
    .await;
    // The function has not run yet.
    let none = read(|_| (400, json!({ "__type": "ResourceNotFoundException", "message": "x" }))).await;
    assert!(none.is_ok_and(|none| none.lines.is_empty() && !none.is_cut));
}
