//! The one-line message of a function that cannot read its secret. It says what to do.

use std::process::{Child, Command, Stdio};

use aliyun_emulator::fault::{Action, Answer, Rule, Service};
use aliyun_wire::AccessKey;
use jointlambda_cloud_tests::AliyunAccount;

const PROGRAM: &str = env!("CARGO_BIN_EXE_functions-aliyun");
const HINT: &str = ": it must be a JSON object of environment variables, and the function's role needs \
                    `kms:GetSecretValue` on it, and `kms:Decrypt` on its key\n";

/// Starts a function with this secret. Its environment has only credentials besides.
fn start(account: &AliyunAccount, arn: &str, key: &AccessKey) -> Child {
    let mut program = Command::new(PROGRAM);
    let variables = account.variables_with(key).into_iter().chain(account.variables_of_secret(arn));
    program.env_clear().envs(variables.filter(|(_, value)| !value.is_empty()));
    program.stdin(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it starts")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_secret_that_cannot_be_read_is_said_with_what_to_do() {
    let account = AliyunAccount::start().await;
    let key = account.key().clone();
    let forbidden = account.set_secret("forbidden", "{}").await;
    let message =
        "This operation for acs:kms:cn-hongkong:1:secret/forbidden is forbidden by permission system.";
    let answer =
        Answer { status: 403, code: "Forbidden.NoPermission".to_owned(), message: message.to_owned() };
    account
        .emulator
        .fault(Rule::new(Service::Kms, Action::Error(answer)).target("forbidden"))
        .expect("it can be");
    let none = forbidden.replace("forbidden", "none");
    let list = account.set_secret("list", r#"["hidden"]"#).await;
    let credentials = "the credentials are not known in cn-hongkong, or have expired: check ALIBABA_CLOUD_ACCESS_KEY_ID, \
                       its secret and token, and the region (";
    let role = "the function has no role whose credentials it is given";
    let started = [
        (&*none, key.clone(), "there is no such secret in cn-hongkong".to_owned()),
        (&*forbidden, key.clone(), format!("Forbidden.NoPermission: {message}")),
        (&*list, key.clone(), "it is no JSON object of texts".to_owned()),
        ("keys", key.clone(), "this is no ARN, such as `acs:kms:REGION:ACCOUNT:secret/NAME`".to_owned()),
        (&*list, AccessKey::new("", ""), role.to_owned()),
        (&*list, AccessKey::new("nobody", "hidden"), format!("{credentials}InvalidAccessKeyId.NotFound)")),
        (&*list, AccessKey::new(key.id, "hidden"), format!("{credentials}IncompleteSignature)")),
    ]
    .map(|(arn, key, why)| (arn, why, start(&account, arn, &key)));
    for (arn, why, program) in started {
        let output = tokio::task::block_in_place(|| program.wait_with_output()).expect("it ends");
        let expected =
            format!("error: the secret {arn}, which JOINTLAMBDA_SECRET names, cannot be read: {why}{HINT}");
        assert_eq!(String::from_utf8_lossy(&output.stderr), expected);
        assert_eq!(output.status.code(), Some(2), "{arn}");
    }
}

/// The codes are those of the sample responses of KMS (alibabacloud.com/help/doc-detail/69008.htm), and some that all
/// services with its signature have.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_code_of_kms_is_said_with_what_to_do() {
    let account = AliyunAccount::start().await;
    let credentials = "the credentials are not known in cn-hongkong, or have expired";
    let mut started = Vec::new();
    for (status, code, why) in [
        (500, "InternalFailure", "InternalFailure: as it was told"),
        (503, "ServiceUnavailableTemporary", "ServiceUnavailableTemporary: as it was told"),
        (429, "Rejected.Throttling", "Rejected.Throttling: as it was told"),
        (400, "IllegalTimestamp", "the clock here and KMS's are more than 15 minutes apart: set the clock"),
        (400, "SignatureNonceUsed", "SignatureNonceUsed: as it was told"),
        (404, "InvalidAccessKeyId.NotFound", credentials),
        (403, "Forbidden.NoPermission", "Forbidden.NoPermission: as it was told"),
    ] {
        let arn = account.set_secret(code, "{}").await;
        let answer = Answer { status, code: code.to_owned(), message: "as it was told".to_owned() };
        let rule = Rule::new(Service::Kms, Action::Error(answer)).target(code);
        account.emulator.fault(rule).expect("it can be");
        started.push((code, why, start(&account, &arn, account.key())));
    }
    for (code, why, program) in started {
        let output = tokio::task::block_in_place(|| program.wait_with_output()).expect("it ends");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(said.contains(&format!("cannot be read: {why}")) && said.ends_with(HINT), "{code}: {said}");
    }
}
