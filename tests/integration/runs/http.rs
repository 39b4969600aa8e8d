//! The HTTP API.

use std::time::{Duration, SystemTime};

use jointlambda_deploy::http::{Api, MAX_BODY, Request};
use jointlambda_runtime::{
    keys::Keys,
    token::{Scope, Verb},
    untyped::AnyWorkflow,
};
use jointlambda_shapes::basket;
use jointlambda_testing::harness::Harness;
use jointlambda_testkit::fault::{Action, Schedule};
use serde_json::{Value, json};

use self::basket::Basket;

const TWO_ITEMS: &str = r#"{"count": 2, "customer": "ada"}"#;

struct Caller {
    harness: Harness<Basket>,
    api: Api,
    token: String,
    kind: &'static str,
}

fn keys(seeds: &[&str]) -> Keys {
    seeds.iter().map(|seed| Keys::secret_from(seed.as_bytes())).collect::<Vec<_>>().join(",").parse().unwrap()
}

fn scope(workflow: &str, verbs: &[Verb]) -> Scope {
    Scope::new(&[workflow], verbs, SystemTime::now() + Duration::from_hours(1))
}

impl Caller {
    fn new(faults: &Schedule) -> Self {
        let harness = crate::runs::deploy::<Basket>(faults);
        let api =
            Api::new([(AnyWorkflow::of::<Basket>(), harness.client.cast())], keys(&["new", "old"])).unwrap();
        let token = scope("basket", &Verb::ALL.map(|(verb, _)| verb)).sign(&keys(&["old"])).unwrap();
        Caller { harness, api, token, kind: "application/json; charset=utf-8" }
    }

    async fn ask(&self, method: &str, path: &str, body: &str) -> (u16, Value) {
        let request = Request::builder().method(method).uri(format!("/v1/basket/runs/{path}"));
        let request = request
            .header("authorization", format!("Bearer {}", self.token))
            .header("content-type", self.kind);
        let response = self.api.answer(request.body(body.to_owned()).unwrap()).await;
        (response.status().as_u16(), serde_json::from_slice(response.body()).unwrap())
    }

    async fn gets(&self, status: u16, method: &str, path: &str, body: &str) -> Value {
        let (given, json) = self.ask(method, path, body).await;
        assert_eq!(given, status, "{method} {path}: {json}");
        json
    }
}

#[tokio::test(start_paused = true)]
async fn each_request_can_be_repeated() {
    let caller = Caller::new(&Schedule::default());
    for _ in 0..2 {
        assert_eq!(caller.gets(200, "PUT", "a%2F%C3%A4", TWO_ITEMS).await["key"], "a/ä");
        caller.gets(200, "PUT", "a%2F%C3%A4/messages/items/1", r#"["tea", 3]"#).await;
    }
    caller.gets(409, "PUT", "a%2F%C3%A4", r#"{"count": 1, "customer": "ada"}"#).await;
    caller.gets(409, "PUT", "a%2F%C3%A4/messages/items/1", r#"["tea", 4]"#).await;
    assert_eq!(caller.gets(202, "GET", "a%2F%C3%A4/result?wait=9999s", "").await["status"], "running");
    assert_eq!(caller.gets(200, "GET", "a%2F%C3%A4", "").await["shown"], json!({ "total": 3 }));
    caller.gets(200, "PUT", "a%2F%C3%A4/messages/items/2", "\u{feff}[\"jam\", 4.0]\r\n").await;
    assert_eq!(caller.gets(200, "GET", "a%2F%C3%A4/result?wait=20s", "").await["result"], 7);
    caller.gets(409, "PUT", "a%2F%C3%A4/messages/items/3", r#"["tea", 3]"#).await;
    assert_eq!(caller.gets(200, "POST", "a%2F%C3%A4/cancel", "").await["status"], "returned");
}

#[tokio::test(start_paused = true)]
async fn only_the_result_says_how_a_run_has_ended() {
    let caller = Caller::new(&Schedule::default());
    for (customer, status, key, text) in
        [("poor", "err", "error", "refused"), ("panic", "failed", "failure", "no bank")]
    {
        caller.gets(200, "PUT", customer, &json!({ "customer": customer, "count": 0 }).to_string()).await;
        tokio::time::sleep(Duration::from_hours(1)).await;
        let result = caller.gets(200, "GET", &format!("{customer}/result"), "").await;
        assert!(result["status"] == status && result[key].to_string().contains(text), "{result}");
        assert!(!caller.gets(200, "GET", customer, "").await.to_string().contains(text));
    }
    caller.gets(200, "PUT", "a", TWO_ITEMS).await;
    caller.gets(200, "POST", "a/cancel", "").await;
    assert_eq!(caller.gets(200, "GET", "a/result", "").await["status"], "cancelled");
}

#[tokio::test(start_paused = true)]
async fn a_wrong_token_is_refused_before_any_read() {
    let mut caller = Caller::new(&Schedule::default());
    let (api, all, valid) = (caller.api.clone(), Verb::ALL.map(|(verb, _)| verb), caller.token.clone());
    let routes = [
        ("PUT", "a"),
        ("GET", "a"),
        ("GET", "a/result"),
        ("PUT", "a/messages/items/1"),
        ("POST", "a/cancel"),
    ];
    for (verb, (method, path)) in all.into_iter().zip(routes) {
        let others: Vec<_> = all.into_iter().filter(|other| *other != verb).collect();
        let wrong = [
            (401, String::new()),
            (401, valid[..valid.len() - 2].to_owned()),
            (401, scope("basket", &all).sign(&keys(&["other"])).unwrap()),
            (401, api.token(&Scope::new(&["basket"], &all, SystemTime::now()))),
            (403, api.token(&scope("basket", &others))),
            (403, api.token(&scope("order", &all))),
            (403, api.token(&scope("basket", &all).only_key("ab"))),
        ];
        for (status, token) in wrong {
            caller.token = token;
            caller.gets(status, method, path, TWO_ITEMS).await;
        }
    }
    assert_eq!(caller.harness.faults.operations(), 0);
    caller.token = api.token(&scope("basket", &[Verb::Start]).only_key("a"));
    caller.gets(200, "PUT", "a", TWO_ITEMS).await;
    assert!(
        Api::new([(AnyWorkflow::of::<Basket>(), caller.harness.client.cast())], Keys::default()).is_err()
    );
}

#[tokio::test(start_paused = true)]
async fn a_request_that_is_signed_for_iam_has_its_token_in_a_header_of_its_own() {
    let caller = Caller::new(&Schedule::default());
    for (token, status) in [(&*caller.token, 404), ("wrong", 401)] {
        let request =
            Request::get("/v1/basket/runs/a").header("authorization", "AWS4-HMAC-SHA256 Credential=key");
        let request = request.header("Jointlambda-Token", token).body(String::new()).unwrap();
        assert_eq!(caller.api.answer(request).await.status(), status);
    }
}

#[tokio::test(start_paused = true)]
async fn bad_input_gets_its_cause_and_changes_nothing() {
    let mut caller = Caller::new(&Schedule::default());
    let (large, long) = (" ".repeat(MAX_BODY + 1), "k".repeat(257));
    let cases = [
        (413, "PUT", "a", &*large, "at most"),
        (400, "PUT", "a", "{} {}", "trailing"),
        (422, "PUT", "a", "", "empty"),
        (422, "PUT", "a", "[]", "invalid length 0"),
        (422, "PUT", "a", r#"{"customer": ""}"#, "no `count`"),
        (422, "PUT", "a", r#"{"customer": "", "count": 1.5}"#, "at `count`"),
        (422, "PUT", "a", r#"{"customer": "", "count": 1, "cont": 2}"#, "`cont`"),
        (422, "PUT", "a/messages/items/1", "7", "type of its topic"),
        (404, "PUT", "a/messages/item/1", "7", "`items`"),
        (404, "PUT", &long, TWO_ITEMS, "256 bytes"),
        (404, "PUT", "%ff", TWO_ITEMS, "path"),
        (400, "GET", "a/result?wait=soon", "", "wait=20s"),
        (405, "POST", "a", TWO_ITEMS, "PUT"),
    ];
    for (status, method, path, body, cause) in cases {
        let said = caller.gets(status, method, path, body).await;
        assert!(said["message"].as_str().unwrap().contains(cause), "{said}");
    }
    caller.kind = "text/plain";
    caller.gets(415, "PUT", "a", TWO_ITEMS).await;
    assert_eq!(caller.harness.faults.operations(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_start_is_sent_again_after_an_outage() {
    let caller = Caller::new(&Schedule((0..5).map(|at| (at, Action::Refuse)).collect()));
    for status in [503, 200] {
        caller.gets(status, "PUT", "a", r#"{"count": 0, "customer": "ada"}"#).await;
    }
    assert_eq!(caller.gets(200, "GET", "a/result?wait=1s", "").await["result"], 0);
}
