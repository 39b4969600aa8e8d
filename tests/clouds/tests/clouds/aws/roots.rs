//! A function first tries the few root certificates that a server names. These tests cover the way back to all roots.

use std::fs;

use jointlambda_cloud_tests::{Account as _, AwsAccount, Deploy, steps::Job, tls::Certificate};
use jointlambda_test_support::in_time;

use super::Steps;

#[tokio::test]
async fn a_private_authority_outside_of_the_bundle_is_trusted() {
    let account = AwsAccount::start().await;
    let certificate = Certificate::new(account.executions().folder());
    let front = certificate.before(&account.url);

    let roots = account.executions().folder().join("roots");
    fs::create_dir(&roots).unwrap();
    fs::copy(&certificate.authority, roots.join("private.pem")).unwrap();

    let extra = [
        ("AWS_ENDPOINT_URL_DYNAMODB", &*front.url),
        ("SSL_CERT_FILE", "/dev/null"),
        ("SSL_CERT_DIR", roots.to_str().unwrap()),
    ];
    account.deploy::<Steps>(Deploy::with(extra)).await;

    let client = account.client::<Steps>("");
    in_time(client.run("key", Job { hops: 1, ..Job::default() })).await.expect("it returns");
    assert!(front.answered_over_http2("UpdateItem") > 0);
}
