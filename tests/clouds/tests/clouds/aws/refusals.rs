//! How the runtime treats a service that refuses or does not answer, and the one-line messages that users
//! see.

use std::{
    process::Command,
    sync::atomic::Ordering::Relaxed,
    time::{Duration, SystemTime},
};

use jointlambda_cloud_tests::{Account as _, AwsAccount, exchange, processes::output, select};
use jointlambda_runtime::backend::{Backend, Invoked, StoreError};
use jointlambda_test_support::emulator::Emulator;

use super::{Chain, Steps};
use crate::requests::{object, of_function, of_objects, of_table};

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
    AwsAccount::backend_at::<Chain>(&service(http(status, &headers, &body)))
}

/// A backend whose services all give this error of S3.
pub(crate) fn s3(status: u16, code: &str, message: &str) -> Backend {
    let said = format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>");
    AwsAccount::backend_at::<Chain>(&service(http(status, &[("content-type", "application/xml")], &said)))
}

fn one_line(error: &StoreError) -> String {
    let text = error.to_string();
    assert!(!text.contains('\n'), "{text}");
    text
}

#[tokio::test]
async fn what_is_not_deployed_is_said_with_what_to_do() {
    let emulator = Emulator::ministack(&[]);
    // The emulator loads each service at its first request, which may take longer than a backend waits.
    assert_eq!(AwsAccount::at(&emulator.url).contents().await, [""; 0]);
    let backend = AwsAccount::backend_at::<Chain>(&emulator.url);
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
        why.starts_with("there is no function `chain-")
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
    let s3 = s3(400, "ExpiredToken", "The provided token has expired.");
    assert_eq!(one_line(&of_objects(&s3).await), format!("the store refuses: {}", renew("ExpiredToken")));
}

#[tokio::test]
async fn a_bucket_of_another_region_is_said_with_what_to_do() {
    for (status, code) in [(301, "PermanentRedirect"), (400, "AuthorizationHeaderMalformed")] {
        let s3 = s3(status, code, "the region is wrong");
        assert_eq!(
            one_line(&of_objects(&s3).await),
            "the store refuses: the bucket `objects` is not in us-east-1: correct `bucket`, or the region in the workflow"
        );
    }
}

#[tokio::test]
async fn a_denial_of_s3_keeps_its_reason() {
    const REASON: &str = "with an explicit deny in a resource-based policy";
    let user = "arn:aws:sts::123456789012:assumed-role/orders-0123abcd-ap-northeast-1/orders-0123abcd-charge";
    let object = format!("arn:aws:s3:::orders-0123456789/{0}.result/{0}", "0".repeat(32));
    let message =
        format!("User: {user} is not authorized to perform: s3:PutObject on resource: \"{object}\" {REASON}");

    let error = one_line(&of_objects(&s3(403, "AccessDenied", &message)).await);

    assert!(error.ends_with(&format!("({message})")), "{error}");
    assert!(error.contains("a policy denies it explicitly") && !error.contains("grant"), "{error}");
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
        why.starts_with("not allowed to invoke `chain-")
            && why.ends_with("grant lambda:InvokeFunction on it (User: x is not authorized to perform: lambda:InvokeFunction on resource: y)"),
        "{why}"
    );
    let s3 = s3(403, "AccessDenied", "Access Denied");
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
    let s3 = s3(403, "RequestTimeTooSkewed", "The difference is too large.");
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
        let proxy = AwsAccount::backend_at::<Chain>(&service(http(status, &page, "<html>no</html>")));
        for error in [of_table(&proxy).await, of_objects(&proxy).await] {
            assert!(
                matches!(&error, StoreError::Unknown(why) if why.contains("proxy")),
                "{status}: {error:?}"
            );
        }
        assert!(matches!(of_function(&proxy).await, Invoked::Unknown(_)), "{status}");
    }
}

/// Without encryption, everyone on the way could read the credentials.
#[test]
fn rejects_plain_http_endpoint() {
    // This address is not one of loopback, but it leads to this machine.
    let (url, came) = exchange::expects_nobody();
    let (mut program, plain) = (Command::new(AwsAccount::binary()), url.replace("127.0.0.1", "0.0.0.0"));
    program.env_clear().envs([
        select::<Steps>(),
        ("AWS_ENDPOINT_URL", &url),
        ("AWS_ENDPOINT_URL_S3", &plain),
    ]);
    program.envs([("JOINTLAMBDA_FUNCTION", "step"), ("JOINTLAMBDA_CLOUD", "AWS")]);
    let (code, _, said) =
        output(program.envs([("JOINTLAMBDA_TABLE", "rows"), ("JOINTLAMBDA_BUCKET", "bkt")]));
    let expected = format!("error: AWS_ENDPOINT_URL_S3 in the environment is `{plain}`: write an `https://`");
    assert!(code == Some(2) && said.starts_with(&expected) && !came.load(Relaxed), "{said}");
}

/// A bucket with an object lock refuses objects without a checksum.
#[tokio::test]
async fn objects_have_a_checksum() {
    let s3 = exchange::serve(|asked| {
        let has_one = asked.header("x-amz-checksum-crc32c").is_some();
        http(if has_one { 200 } else { 400 }, &[("etag", "\"1\"")], "")
    });
    let backend = AwsAccount::backend_at::<Chain>(&s3);
    backend.objects.put(&object(), "content".into()).await.expect("it is taken");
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
        let backend = AwsAccount::backend_at::<Chain>(&service(http(400, &headers, body)));
        of_table(&backend).await;
        assert_eq!(backend.table.known_time().is_some(), tells, "{headers:?}");
        let ahead_h = backend.table.ahead_ms() / 3_600_000;
        assert!((!tells && ahead_h == 0) || (215..=216).contains(&ahead_h), "{ahead_h} h: {headers:?}");
    }
}

#[tokio::test]
async fn no_secret_is_printed() {
    let backend = backend(400, "ValidationException", "no");
    let shown = format!("{backend:?} {:?} {}", of_function(&backend).await, of_table(&backend).await);
    assert!(!shown.contains("test"), "{shown}");
}
