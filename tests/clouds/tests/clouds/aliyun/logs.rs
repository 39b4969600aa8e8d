//! What functions have logged, as Log Service gives it: page by page, asked again where an answer is not complete.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::SeqCst},
};

use aliyun_wire::AccessKey;
use futures_util::future::join_all;
use jointlambda::Workflow as _;
use jointlambda_aliyun::read_logs;
use jointlambda_cloud_tests::exchange;
use jointlambda_deploy::{
    Names, from_toml,
    logs::{Lines, Wanted},
};
use serde_json::{Value, json};

use super::Chain;

/// The lines of the function `f`, from a service that answers each query so. It is given the offset, and the name of the function.
async fn read(answer: impl Fn(u64, &str) -> (u16, Value) + Send + Sync + 'static) -> Result<Lines, String> {
    let definition = Chain::definition();
    let text =
        format!("[clouds.{}]\ntable = \"instance/rows\"\nbucket = \"objects\"\n", definition.clouds[0].name);
    let settings = from_toml(&text, definition).expect("they are right");
    let names = Names::of_deployment(definition, &settings);
    let name = names.of("f");
    let url = exchange::serve(move |asked| {
        let query = asked.line().strip_prefix("GET /logstores/functions?type=log&").expect("it is `GetLogs`");
        let offset = query.split_once("offset=")?.1.split(' ').next()?.parse().ok()?;
        let (status, answer) = answer(offset, &name);
        let progress = [("x-log-progress", answer["progress"].as_str().unwrap_or_default())];
        Some(exchange::http(status, &progress, answer.get("lines").unwrap_or(&answer).to_string().as_bytes()))
    });
    let wanted = Wanted { functions: vec!["f".into()], text: "run".into(), times: (0, 9_000), most: 1_000 };
    read_logs(&url, &settings[0], &names, &wanted, AccessKey::new("id", "hidden")).await
}

/// An answer with the lines of these seconds.
fn answer(progress: &str, function: &str, seconds: impl Iterator<Item = u64>) -> (u16, Value) {
    let line = |at: u64| json!({ "__time__": at.to_string(), "functionName": function, "message": "said\n" });
    let lines: Vec<_> = seconds.map(line).collect();
    (200, json!({ "progress": progress, "lines": lines }))
}

fn times(read: &Lines) -> Vec<u64> {
    read.lines.iter().map(|(at, _)| at / 1_000).collect()
}

#[tokio::test]
async fn an_answer_that_is_not_complete_is_asked_for_again() {
    let asked = AtomicUsize::new(0);
    let two_pages = read(move |offset, function| match (offset, asked.fetch_add(1, SeqCst)) {
        (0, 0) => answer("Incomplete", function, 0..3),
        (0, _) => answer("Complete", function, 0..100),
        (_, 2) => (403, json!({ "errorCode": "ReadQuotaExceed", "errorMessage": "x" })),
        (_, 3) => answer("Incomplete", function, 0..0),
        _ => answer("Complete", function, 100..101),
    });
    let all = two_pages.await.expect("they can be read");
    assert_eq!((times(&all), all.is_cut), ((0..101).collect(), false));
    // It does not come to an end: what is there is shown, and that there is more.
    let part = read(|_, function| answer("Incomplete", function, 0..3)).await.expect("they can be read");
    assert_eq!((times(&part), part.is_cut), (vec![0, 1, 2], true));
}

/// The codes are those that `aliyun/alibabacloud-observability-mcp-server` lists in `api_error.py`.
#[tokio::test]
async fn each_code_is_asked_again_or_said_with_what_to_do() {
    let codes = [
        (403, "ReadQuotaExceed", true, "Log Service is throttling requests: try again later"),
        (500, "InternalServerError", true, "Log Service returned status 500: InternalServerError: x"),
        (500, "RequestTimeout", true, "Log Service returned status 500: RequestTimeout: x"),
        (400, "RequestTimeExpired", false, "set the clock (x)"),
        (400, "IndexConfigNotExist", false, "the logs in `objects` have no index: apply Terraform again"),
        (401, "SignatureNotMatch", false, "check ALIBABA_CLOUD_ACCESS_KEY_ID"),
        (401, "InvalidAccessKeyId", false, "check ALIBABA_CLOUD_ACCESS_KEY_ID"),
        (
            401,
            "Unauthorized",
            false,
            "grant log:GetLogStoreLogs on it, or renew credentials that have expired (x)",
        ),
        (403, "ProjectForbidden", false, "Log Service: ProjectForbidden: x"),
        (404, "ProjectNotExist", false, "there are no logs of a project `objects` in cn-hongkong"),
        (404, "LogStoreNotExist", false, "there are no logs of a project `objects` in cn-hongkong"),
    ];
    join_all(codes.map(async |(status, code, again, why)| {
        let count = Arc::new(AtomicUsize::new(0));
        let asked = count.clone();
        let refused = read(move |_, _| {
            asked.fetch_add(1, SeqCst);
            (status, json!({ "errorCode": code, "errorMessage": "x" }))
        });
        let said = refused.await.expect_err(code);
        assert!(said.contains(why) && !said.contains('\n'), "{code}: {said}");
        assert_eq!(count.load(SeqCst) > 1, again, "{code}");
    }))
    .await;
}
