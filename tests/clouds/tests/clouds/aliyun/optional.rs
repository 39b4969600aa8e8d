//! The optional fields in requests to Alibaba Cloud, each with the source that allows it. A service refuses
//! unexpected fields, and an emulator may be more tolerant. `schema.json` of `cargo jointlambda`'s tests
//! lists the fields of deployed resources, with their sources.

use std::{
    collections::BTreeSet,
    process::{Command, Stdio},
    sync::{Arc, Mutex},
    time::Duration,
};

use aliyun_wire::tablestore::message::{
    BatchGetRowRequest, Condition, DeleteRowRequest, GetRangeRequest, GetRowRequest, PutRowRequest,
    ReturnContent, UpdateRowRequest,
};
use jointlambda::Workflow as _;
use jointlambda_aliyun::read_logs;
use jointlambda_cloud_tests::{
    Account as _, AliyunAccount,
    exchange::{self, WholeRequest},
};
use jointlambda_deploy::{Names, logs::Wanted};
use jointlambda_runtime::backend::Invoked;
use jointlambda_testkit::conformance::{self, Subject};
use prost::Message;

use super::Chain;

/// The help pages are those of TableStore's API, under the name of the request.
const ALLOWED: &[(&str, &str, &str)] = &[
    ("GetRow", "max_versions", "help page: one of it and `time_range` is required"),
    ("BatchGetRow", "max_versions", "the same"),
    ("BatchGetRow", "columns_to_get", "help page"),
    ("GetRange", "max_versions", "help page: one of it and `time_range` is required"),
    ("GetRange", "columns_to_get", "help page"),
    ("GetRange", "limit", "help page"),
    ("UpdateRow", "column_condition", "help page of conditional updates"),
    (
        "UpdateRow",
        "return_content",
        "help page of atomic counters; names: `IncrementRequest.testReturnColumnNames` of Java's SDK",
    ),
    ("DeleteRow", "column_condition", "help page of conditional updates"),
];

/// Stands for the name of every request.
const EACH: &str = "each";
/// How long temporary credentials are valid. They add headers to requests.
const VALID: Duration = Duration::from_secs(900);
/// Headers that belong to HTTP itself.
const OF_HTTP: [&str; 4] = ["accept", "connection", "content-length", "host"];

/// Headers, and query parameters after a `?`. The help pages are those of OSS's API, under the name of the
/// request.
const OF_OBJECTS: &[(&str, &str, &str)] = &[
    (EACH, "authorization", "help page of signatures V4"),
    (EACH, "x-oss-content-sha256", "the same"),
    (EACH, "x-oss-date", "the same"),
    (EACH, "x-oss-security-token", "help page of temporary credentials of STS"),
    ("PutObject", "content-md5", "help page"),
    ("PutObject", "x-oss-forbid-overwrite", "help page"),
    ("ListObjectsV2", "?list-type", "help page"),
    ("ListObjectsV2", "?max-keys", "help page"),
    ("ListObjectsV2", "?prefix", "help page"),
];

/// Headers and query parameters for Function Compute. The body of an invocation is the event, so it has no
/// fields of the service.
const OF_INVOCATIONS: &[(&str, &str, &str)] = &[
    (EACH, "authorization", "help page of signatures V3"),
    (EACH, "x-acs-action", "the same"),
    (EACH, "x-acs-content-sha256", "the same"),
    (EACH, "x-acs-date", "the same"),
    (EACH, "x-acs-security-token", "the same"),
    (EACH, "x-acs-signature-nonce", "the same"),
    (EACH, "x-acs-version", "the same"),
    (
        EACH,
        "x-acs-accesskey-id",
        "`doRequest` in `main.tea` of aliyun/darabonba-openapi, which all SDKs are made of",
    ),
    (EACH, "content-type", "the same, for a body of bytes"),
    ("InvokeFunction", "x-fc-invocation-type", "help page of the request"),
    (
        "InvokeFunction",
        "x-fc-async-delay",
        "help page of delayed events (2513619); the staff doubted it in December 2023",
    ),
];

/// Headers and query parameters for Log Service.
const OF_LOGS: &[(&str, &str, &str)] = &[
    (EACH, "authorization", "`alibabacloud-gateway-sls`, which signs the requests of the SDK for Python"),
    (EACH, "content-type", "the same"),
    (EACH, "date", "the same"),
    (EACH, "x-acs-security-token", "the same"),
    (EACH, "x-log-apiversion", "the same"),
    (EACH, "x-log-bodyrawsize", "the same"),
    (EACH, "x-log-signaturemethod", "the same"),
    ("GetLogs", "?from", "`GetLogsRequest` of `alibabacloud-sls20201230` 5.7"),
    ("GetLogs", "?line", "the same"),
    ("GetLogs", "?offset", "the same"),
    ("GetLogs", "?query", "the same"),
    ("GetLogs", "?type", "the same"),
    ("GetLogs", "?to", "the same"),
];

/// Query parameters for KMS. Its headers are those of each request to Function Compute: both have one signature.
const OF_SECRETS: &[(&str, &str, &str)] = &[("GetSecretValue", "?SecretName", "help page of the request")];

/// The fields that a service got: the name of the request, and the name of the field.
#[derive(Clone, Default)]
struct Seen(Arc<Mutex<BTreeSet<(String, String)>>>);

impl Seen {
    /// Records the headers and parameters of a request.
    fn note(&self, operation: &str, asked: &WholeRequest, allowed: &[(&str, &str, &str)]) {
        let query = asked.line().split(' ').nth(1).and_then(|path| path.split_once('?'));
        let parameters = query.into_iter().flat_map(|(_, query)| query.split('&'));
        let parameters =
            parameters.map(|one| format!("?{}", one.split_once('=').map_or(one, |(name, _)| name)));
        let headers = asked.headers().into_iter().map(|(name, _)| name.to_ascii_lowercase());
        let headers = headers.filter(|name| !OF_HTTP.contains(&name.as_str()));
        let found = headers.chain(parameters).map(|name| {
            let is_in_each = allowed.iter().any(|(of, known, _)| *of == EACH && *known == name);
            (if is_in_each { EACH } else { operation }.to_owned(), name)
        });
        self.0.lock().expect("nobody panics with it").extend(found);
    }

    /// Checks that the list has exactly the recorded fields.
    fn assert_is(&self, allowed: &[(&str, &str, &str)]) {
        let allowed: BTreeSet<_> =
            allowed.iter().map(|(of, name, _)| ((*of).to_owned(), (*name).to_owned())).collect();
        assert_eq!(*self.0.lock().expect("nobody panics with it"), allowed);
    }
}

fn decoded<M: Message + Default>(body: &[u8]) -> M {
    M::decode(body).expect("it is the request that it says")
}

/// The optional fields in a request.
fn fields(operation: &str, body: &[u8]) -> Vec<&'static str> {
    let content = |content: &Option<ReturnContent>| ("return_content", content.is_some());
    let condition = |condition: &Condition| ("column_condition", condition.column_condition.is_some());
    let all = match operation {
        "GetRow" => {
            let asked: GetRowRequest = decoded(body);
            vec![
                ("columns_to_get", !asked.columns_to_get.is_empty()),
                ("time_range", asked.time_range.is_some()),
                ("max_versions", asked.max_versions.is_some()),
                ("filter", asked.filter.is_some()),
                ("start_column", asked.start_column.is_some()),
                ("end_column", asked.end_column.is_some()),
                ("token", asked.token.is_some()),
                ("transaction_id", asked.transaction_id.is_some()),
            ]
        }
        "BatchGetRow" => {
            let asked: BatchGetRowRequest = decoded(body);
            let table = &asked.tables[0];
            vec![
                ("columns_to_get", !table.columns_to_get.is_empty()),
                ("time_range", table.time_range.is_some()),
                ("max_versions", table.max_versions.is_some()),
                ("filter", table.filter.is_some()),
            ]
        }
        "GetRange" => {
            let asked: GetRangeRequest = decoded(body);
            vec![
                ("columns_to_get", !asked.columns_to_get.is_empty()),
                ("time_range", asked.time_range.is_some()),
                ("max_versions", asked.max_versions.is_some()),
                ("limit", asked.limit.is_some()),
                ("filter", asked.filter.is_some()),
                ("start_column", asked.start_column.is_some()),
                ("end_column", asked.end_column.is_some()),
                ("token", asked.token.is_some()),
                ("transaction_id", asked.transaction_id.is_some()),
            ]
        }
        "PutRow" => {
            let asked: PutRowRequest = decoded(body);
            let transaction = ("transaction_id", asked.transaction_id.is_some());
            vec![condition(&asked.condition), content(&asked.return_content), transaction]
        }
        "UpdateRow" => {
            let asked: UpdateRowRequest = decoded(body);
            let transaction = ("transaction_id", asked.transaction_id.is_some());
            vec![condition(&asked.condition), content(&asked.return_content), transaction]
        }
        "DeleteRow" => {
            let asked: DeleteRowRequest = decoded(body);
            let transaction = ("transaction_id", asked.transaction_id.is_some());
            vec![condition(&asked.condition), content(&asked.return_content), transaction]
        }
        other => panic!("`{other}` is not in the table of optional fields"),
    };
    all.into_iter().filter(|(_, is_there)| *is_there).map(|(field, _)| field).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_have_no_optional_field_without_a_source() {
    let mut account = AliyunAccount::start().await;
    let service = account.emulator.tablestore().to_string();
    let seen: Arc<Mutex<BTreeSet<(String, &str)>>> = Arc::default();
    let noted = seen.clone();
    account.rows_at(&exchange::serve(move |asked| {
        let operation = asked.line().split(['/', ' ']).nth(2).unwrap_or_default().to_owned();
        let found = fields(&operation, &asked.body).into_iter().map(|field| (operation.clone(), field));
        noted.lock().expect("nobody panics with it").extend(found);
        asked.passed_on(&service)
    }));
    // The slack is for the bytes of a row that the contract does not count: names, types and counters.
    let subject =
        Subject::new(account.backend::<Chain>(), "emulator").with_slack(4_096).without_limit_of_rows();
    conformance::run(conformance::table(), &subject).await.assert_passed();
    let allowed: BTreeSet<_> =
        ALLOWED.iter().map(|(operation, field, _)| ((*operation).to_owned(), *field)).collect();
    assert_eq!(*seen.lock().unwrap(), allowed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_for_objects_have_no_header_or_parameter_without_a_source() {
    let mut account = AliyunAccount::start().await;
    let (service, seen) = (account.emulator.oss().to_string(), Seen::default());
    let noted = seen.clone();
    account.objects_at(&exchange::serve(move |asked| {
        let operation = match asked.line().split(' ').next() {
            Some("PUT") => "PutObject",
            Some("DELETE") => "DeleteObject",
            _ if asked.line().contains('?') => "ListObjectsV2",
            _ => "GetObject",
        };
        noted.note(operation, asked, OF_OBJECTS);
        asked.passed_on(&service)
    }));
    let key = account.emulator.credentials(VALID).key;
    let subject = Subject::new(account.backend_with::<Chain>(&key), "emulator");
    conformance::run(conformance::objects(), &subject).await.assert_passed();
    seen.assert_is(OF_OBJECTS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invocations_have_no_header_without_a_source() {
    let mut account = AliyunAccount::start().await;
    let (service, seen) = (account.emulator.function_compute().to_string(), Seen::default());
    let noted = seen.clone();
    account.invoke_at(&exchange::serve(move |asked| {
        noted.note("InvokeFunction", asked, OF_INVOCATIONS);
        asked.passed_on(&service)
    }));
    let key = account.emulator.credentials(VALID).key;
    let functions = account.backend_with::<Chain>(&key).functions;
    let invoked = functions.invoke("first", vec![1].into()).await;
    assert!(matches!(&invoked, Invoked::Denied(why) if why.contains("no function")), "{invoked:?}");
    let woken = functions.wake_after(vec![1].into(), Duration::from_secs(5)).await;
    assert!(matches!(&woken, Invoked::Denied(why) if why.contains("no function")), "{woken:?}");
    seen.assert_is(OF_INVOCATIONS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_for_logs_have_no_header_or_field_without_a_source() {
    let account = AliyunAccount::start().await;
    let seen = Seen::default();
    let noted = seen.clone();
    let url = exchange::serve(move |asked| {
        noted.note("GetLogs", asked, OF_LOGS);

        Some(exchange::http(200, &[], b"[]"))
    });
    let settings = account.settings::<Chain>().remove(0);
    let names = Names::of_deployment(Chain::definition(), std::slice::from_ref(&settings));
    let wanted = Wanted { functions: vec!["f".into()], text: "run".into(), times: (0, 9_000), most: 1_000 };
    let key = account.emulator.credentials(VALID).key;
    read_logs(&url, &settings, &names, &wanted, key).await.expect("they can be read");
    seen.assert_is(OF_LOGS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_for_secrets_have_no_header_or_parameter_without_a_source() {
    let account = AliyunAccount::start().await;
    let seen = Seen::default();
    let noted = seen.clone();
    let url = exchange::serve(move |asked| {
        assert!(asked.body.is_empty(), "all fields are in the query");
        noted.note("GetSecretValue", asked, OF_INVOCATIONS);
        // The refusal ends the program.
        Some(exchange::http(404, &[], br#"{"Code": "Forbidden.ResourceNotFound"}"#))
    });
    let key = account.emulator.credentials(VALID).key;
    let of_secret = account.variables_of_secret("acs:kms:cn-hongkong:1:secret/none");
    let mut program = Command::new(env!("CARGO_BIN_EXE_functions-aliyun"));
    program.env_clear().envs(account.variables_with(&key)).envs(of_secret);
    program.env("ALIBABA_CLOUD_KMS_ENDPOINT", url).stdin(Stdio::null());
    let output = tokio::task::block_in_place(|| program.output()).expect("it ends");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains("there is no such secret"), "{said}");
    let headers = OF_INVOCATIONS.iter().filter(|(of, ..)| *of == EACH);
    let allowed: Vec<_> = headers.chain(OF_SECRETS).copied().collect();
    seen.assert_is(&allowed);
}
