//! How the runtime treats a service that refuses or does not answer, and the one-line messages that users
//! see.

use std::{
    process::Command,
    sync::atomic::Ordering::Relaxed,
    time::{Duration, SystemTime},
};

use jointlambda::RunId;
use jointlambda_cloud_tests::{Account, Standin, exchange, workflow::Doubled};
use jointlambda_runtime::{
    backend::{Backend, Invoked, NewRow, StoreError},
    id::{Digest, Incarnation, ObjectKey, RowKey},
};

pub(crate) const XML: (&str, &str) = ("content-type", "application/xml");

/// The address of a service that gives every request this answer. With `None` it closes the connection.
pub(crate) fn service(answer: Option<Vec<u8>>) -> String {
    exchange::serve(move |_| answer.clone())
}

pub(crate) fn http(status: u16, headers: &[(&str, &str)], body: &str) -> Option<Vec<u8>> {
    Some(exchange::http(status, headers, body.as_bytes()))
}

/// A backend whose services all give this answer.
pub(crate) fn backend(status: u16, code: &str, message: &str) -> Backend {
    let headers = [("content-type", "application/x-amz-json-1.0"), ("x-amzn-errortype", code)];
    let body = format!(r#"{{"__type": "com.amazonaws.dynamodb.v20120810#{code}", "message": "{message}"}}"#);
    Account::at(&service(http(status, &headers, &body))).backend::<Doubled>("rows")
}

pub(crate) async fn of_table(backend: &Backend) -> StoreError {
    let key = RowKey::run(&RunId::derive("refusals", "key"));
    backend.table.create(&key, NewRow::default()).await.expect_err("it is refused")
}

pub(crate) async fn of_objects(backend: &Backend) -> StoreError {
    let key = ObjectKey::new(&Incarnation::of(&RunId::derive("refusals", "key"), 1), &Digest::of(b"content"));
    backend.objects.put(&key, "content".into()).await.expect_err("it is refused")
}

pub(crate) async fn of_function(backend: &Backend) -> Invoked {
    backend.functions.invoke("sum", "x".into()).await
}

fn one_line(error: &StoreError) -> String {
    let text = error.to_string();
    assert!(!text.contains('\n'), "{text}");
    text
}

#[tokio::test]
async fn what_is_not_deployed_is_said_with_what_to_do() {
    let standin = Standin::ministack();
    let backend = Account::at(&standin.url).backend::<Doubled>("rows");
    assert_eq!(
        one_line(&of_table(&backend).await),
        "the store refuses: there is no table `rows` in us-east-1: deploy the workflow's store, or correct `table` and `region`"
    );
    assert_eq!(
        one_line(&of_objects(&backend).await),
        "the store refuses: there is no bucket `objects` in us-east-1: deploy the workflow's store, or correct `bucket`"
    );
    let Invoked::Denied(why) = of_function(&backend).await else { panic!("there is no function") };
    assert!(
        why.starts_with("there is no function `doubled-")
            && why.ends_with("deploy this version of the workflow"),
        "{why}"
    );
}

#[tokio::test]
async fn credentials_that_expired_or_are_wrong_are_said_with_what_to_do() {
    let renew = |code| {
        format!(
            "the AWS credentials have expired ({code}): renew them, for example with `aws sso login`; those of \
             functions on other clouds are in Terraform's variable `environment`"
        )
    };
    let expired =
        backend(400, "ExpiredTokenException", "The security token included in the request is expired");
    assert_eq!(
        one_line(&of_table(&expired).await),
        format!("the store refuses: {}", renew("ExpiredTokenException"))
    );
    assert_eq!(of_function(&expired).await, Invoked::Denied(renew("ExpiredTokenException")));
    let unknown =
        backend(403, "UnrecognizedClientException", "The security token included in the request is invalid");
    let check = "the AWS credentials are not known in us-east-1 (UnrecognizedClientException): check AWS_ACCESS_KEY_ID and the region";
    assert_eq!(one_line(&of_table(&unknown).await), format!("the store refuses: {check}"));
    assert_eq!(of_function(&unknown).await, Invoked::Denied(check.to_owned()));
    let s3 = "<Error><Code>ExpiredToken</Code><Message>The provided token has expired.</Message></Error>";
    let s3 = service(http(400, &[XML], s3));
    let s3 = Account::at(&s3).backend::<Doubled>("rows");
    assert_eq!(one_line(&of_objects(&s3).await), format!("the store refuses: {}", renew("ExpiredToken")));
}

#[tokio::test]
async fn a_bucket_of_another_region_is_said_with_what_to_do() {
    for (status, code) in [(301, "PermanentRedirect"), (400, "AuthorizationHeaderMalformed")] {
        let said = format!("<Error><Code>{code}</Code><Message>the region is wrong</Message></Error>");
        let s3 = service(http(status, &[XML], &said));
        let s3 = Account::at(&s3).backend::<Doubled>("rows");
        assert_eq!(
            one_line(&of_objects(&s3).await),
            "the store refuses: the bucket `objects` is not in us-east-1: correct `bucket`, or the region in the workflow"
        );
    }
}

#[tokio::test]
async fn a_right_that_is_missing_is_named() {
    let denied = backend(
        400,
        "AccessDeniedException",
        "User: x is not authorized to perform: kms:Decrypt on resource: y",
    );
    assert_eq!(
        one_line(&of_table(&denied).await),
        "the store refuses: not allowed to use the table `rows`: grant kms:Decrypt \
         (User: x is not authorized to perform: kms:Decrypt on resource: y)"
    );
    let denied = backend(
        403,
        "AccessDeniedException",
        "User: x is not authorized to perform: lambda:InvokeFunction on resource: y",
    );
    let Invoked::Denied(why) = of_function(&denied).await else { panic!("it is not allowed") };
    assert!(
        why.starts_with("not allowed to invoke `doubled-")
            && why.ends_with("grant lambda:InvokeFunction on it (User: x is not authorized to perform: lambda:InvokeFunction on resource: y)"),
        "{why}"
    );
    let s3 = "<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>";
    let s3 = service(http(403, &[XML], s3));
    let s3 = Account::at(&s3).backend::<Doubled>("rows");
    assert_eq!(
        one_line(&of_objects(&s3).await),
        "the store refuses: not allowed to use the bucket `objects`: grant s3:PutObject on it (Access Denied)"
    );
}

#[tokio::test]
async fn a_busy_service_is_told_from_one_that_gave_no_answer() {
    let busy = backend(400, "ThrottlingException", "Rate exceeded");
    assert_eq!(of_table(&busy).await, StoreError::Throttled);
    let busy = backend(429, "TooManyRequestsException", "Rate Exceeded.");
    assert_eq!(of_function(&busy).await, Invoked::Throttled);
    let broken = backend(500, "InternalServerError", "again");
    assert!(matches!(of_table(&broken).await, StoreError::Unknown(_)));
    assert!(matches!(of_function(&broken).await, Invoked::Unknown(_)));
    let large = backend(413, "RequestTooLargeException", "too large");
    assert!(matches!(of_function(&large).await, Invoked::Rejected(_)));
}

/// Lambda gives this answer while a function is being created or changed (`ResourceConflictException` in the
/// API reference of `Invoke`).
#[tokio::test]
async fn a_function_that_is_being_deployed_takes_events_later() {
    let pending = "The operation cannot be performed at this time. The function is currently in the following state: Pending";
    let pending = backend(409, "ResourceConflictException", pending);
    assert!(matches!(of_function(&pending).await, Invoked::Unavailable(_)));
}

#[tokio::test]
async fn a_clock_that_is_off_is_not_taken_for_wrong_keys() {
    let expired = "Signature expired: 20261201T000000Z is now earlier than 20261201T002500Z (20261201T003000Z - 5 min.)";
    let off = backend(400, "InvalidSignatureException", expired);
    let advice = "the clock of this machine and AWS's are too far apart: set the clock";
    // The request is repeated with a new signature. A process that was frozen has signed with an old time.
    assert_eq!(one_line(&of_table(&off).await), format!("the store is unavailable: {advice} ({expired})"));
    let unavailable = Invoked::Unavailable(format!("{advice} ({expired})"));
    assert_eq!(of_function(&off).await, unavailable);
    assert_eq!(off.functions.wake_after("x".into(), Duration::from_secs(1)).await, unavailable);
    let s3 =
        "<Error><Code>RequestTimeTooSkewed</Code><Message>The difference is too large.</Message></Error>";
    let s3 = Account::at(&service(http(403, &[XML], s3))).backend::<Doubled>("rows");
    assert_eq!(
        one_line(&of_objects(&s3).await),
        format!("the store is unavailable: {advice} (The difference is too large.)")
    );
}

/// An answer without one of AWS's codes comes from something else, which may answer differently the next
/// time.
#[tokio::test]
async fn what_a_proxy_says_is_no_refusal() {
    for status in [400, 403, 404, 413] {
        let page = [("content-type", "text/html")];
        let proxy = Account::at(&service(http(status, &page, "<html>no</html>"))).backend::<Doubled>("rows");
        for error in [of_table(&proxy).await, of_objects(&proxy).await] {
            assert!(
                matches!(&error, StoreError::Unknown(why) if why.contains("proxy")),
                "{status}: {error:?}"
            );
        }
        assert!(matches!(of_function(&proxy).await, Invoked::Unknown(_)), "{status}");
    }
}

/// A redirect would give the session token to another server.
#[tokio::test]
async fn no_service_sends_a_request_elsewhere() {
    let (elsewhere, came) = exchange::expects_nobody();
    let moved = service(http(307, &[("location", &elsewhere)], ""));
    let backend = Account::at(&moved).backend::<Doubled>("rows");
    of_table(&backend).await;
    of_objects(&backend).await;
    assert_ne!(of_function(&backend).await, Invoked::Accepted);
    assert!(!came.load(Relaxed), "it followed");
}

/// Without encryption, everyone on the way could read the credentials.
#[test]
fn a_function_does_not_start_with_an_address_that_others_read_along_to() {
    let mut program = Command::new(env!("CARGO_BIN_EXE_steps-aws"));
    program.env_clear().env("AWS_ENDPOINT_URL_S3", "http://192.0.2.1:1").env("JOINTLAMBDA_FUNCTION", "step");
    program.env("JOINTLAMBDA_CLOUD", "AWS").env("JOINTLAMBDA_TABLE", "rows").env("JOINTLAMBDA_BUCKET", "bkt");
    let output = program.output().expect("it starts");
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{said}");
    let expected =
        "error: AWS_ENDPOINT_URL_S3 in the environment is `http://192.0.2.1:1`: write an `https://`";
    assert!(said.starts_with(expected), "{said}");
}

/// A bucket with an object lock refuses objects without a checksum.
#[tokio::test]
async fn objects_have_a_checksum() {
    let s3 = exchange::serve(|asked| {
        let has_one = asked.header("x-amz-checksum-crc32c").is_some();
        http(if has_one { 200 } else { 400 }, &[("etag", "\"1\"")], "")
    });
    let backend = Account::at(&s3).backend::<Doubled>("rows");
    let of = Incarnation::of(&RunId::derive("refusals", "key"), 1);
    backend.objects.put(&ObjectKey::new(&of, &Digest::of(b"x")), "x".into()).await.expect("it is taken");
}

/// A proxy has its own clock, and a cache may return an old date.
#[tokio::test]
async fn only_dynamodb_itself_tells_the_time() {
    let in_nine_days = SystemTime::now() + Duration::from_secs(9 * 24 * 3_600);
    let date = httpdate::fmt_http_date(in_nine_days);
    let json = ("content-type", "application/x-amz-json-1.0");
    let body = r#"{"__type": "com.amazonaws.dynamodb.v20120810#ValidationException", "message": "no"}"#;
    for (headers, tells) in [
        (vec![json, ("date", &*date)], false),
        (vec![json, ("date", &*date), ("x-amzn-requestid", "A1")], true),
        (vec![json, ("x-amzn-requestid", "A1")], false),
    ] {
        let backend = Account::at(&service(http(400, &headers, body))).backend::<Doubled>("rows");
        of_table(&backend).await;
        assert_eq!(backend.table.known_time().is_some(), tells, "{headers:?}");
        let ahead_h = backend.table.ahead_ms() / 3_600_000;
        assert!((!tells && ahead_h == 0) || (215..=216).contains(&ahead_h), "{ahead_h} h: {headers:?}");
    }
}

#[tokio::test]
async fn what_may_have_been_done_is_told_from_what_was_not() {
    // The service closes the connection after the request.
    let mute = Account::at(&service(None)).backend::<Doubled>("rows");
    assert!(matches!(of_table(&mute).await, StoreError::Unknown(_)));
    assert!(matches!(of_objects(&mute).await, StoreError::Unknown(_)));
    assert!(matches!(of_function(&mute).await, Invoked::Unknown(_)));
    // Nothing listens at this address.
    let port = jointlambda_cloud_tests::free_port();
    let nobody = Account::at(&format!("http://127.0.0.1:{port}")).backend::<Doubled>("rows");
    assert!(matches!(of_table(&nobody).await, StoreError::Unavailable(_)));
    assert!(of_objects(&nobody).await.is_transient());
    assert!(matches!(of_function(&nobody).await, Invoked::Unavailable(_)));
}

#[tokio::test]
async fn no_secret_is_printed() {
    let backend = backend(400, "ValidationException", "no");
    let shown = format!("{backend:?} {:?} {}", of_function(&backend).await, of_table(&backend).await);
    assert!(!shown.contains("test"), "{shown}");
}
