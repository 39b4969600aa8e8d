//! No value changes on its way from or to JSON.

use std::time::{Duration, SystemTime};

use jointlambda::Workflow;
use jointlambda_deploy::http::{Api, Request};
use jointlambda_runtime::{
    keys::Keys,
    token::{Scope, Verb},
};
use jointlambda_testing::harness::Harness;
use jointlambda_testkit::fault::Schedule;
use serde_json::{Value, json};

use self::workflows::*;
use crate::runs::{deploy, settle};

#[jointlambda::workflow_mod]
mod workflows {
    use std::sync::Mutex;

    use jointlambda::{Topic, prelude::*};

    const HOME: Cloud = Cloud::server("home");

    pub(super) static TICKET: Mutex<Option<Ticket>> = Mutex::new(None);

    #[derive(Default, Serialize, Deserialize)]
    #[serde(default)]
    pub(super) struct Sums {
        over: u32,
        under: u32,
    }

    #[derive(Serialize, Deserialize)]
    pub(super) struct Flat {
        #[serde(flatten)]
        sums: Sums,
    }

    #[derive(Serialize, Deserialize)]
    pub(super) enum Order {
        Add { amount: Option<u32> },
        Ping {},
    }

    #[topic]
    const ORDERS: Topic<Order, Option<f64>> = Topic::with_replies("orders");

    #[workflow(http)]
    pub(super) async fn plain(sums: Sums) -> u32 {
        sums.over + sums.under
    }

    #[workflow(http)]
    pub(super) async fn flattened(flat: Flat) -> u32 {
        flat.sums.over
    }

    #[workflow(http)]
    pub(super) async fn several(factor: u32, sums: Sums) -> u32 {
        factor * sums.over
    }

    #[workflow(http, show(ratio))]
    pub(super) async fn divide() -> (Option<f64>, f32) {
        let mut orders = ORDERS.open();
        let ratio = (Some(f64::NAN), u128::MAX);
        orders.next().await;
        orders.reply(Some(f64::NEG_INFINITY)).await;
        (ratio.0.map(|_| f64::INFINITY), 0.1)
    }

    #[workflow]
    pub(super) async fn approve() -> u32 {
        let (ticket, answer) = callback::<Flat>();
        ask(ticket).await;
        answer.await.sums.over
    }

    #[function]
    async fn ask(ticket: Ticket) {
        *TICKET.lock().unwrap() = Some(ticket);
    }
}

struct Caller<W: Workflow> {
    _harness: Harness<W>,
    api: Api,
}

impl<W: Workflow> Caller<W> {
    fn new() -> Self {
        let harness = deploy::<W>(&Schedule::default());
        let api = Api::of(&harness.client, Keys::secret_from(b"one").parse().unwrap()).unwrap();
        Caller { _harness: harness, api }
    }

    /// Sends a request about the run `a`.
    async fn ask(&self, method: &str, path: &str, body: &str) -> (u16, Value) {
        let name = W::definition().name;
        let verbs = [Verb::Start, Verb::Status, Verb::Result, Verb::Send];
        let token = self.api.token(&Scope::new(&[name], &verbs, SystemTime::now() + Duration::from_hours(1)));

        let request = Request::builder()
            .method(method)
            .uri(format!("/v1/{name}/runs/a{path}"))
            .header("content-type", "application/json")
            .header("authorization", format!("Bearer {token}"));
        let response = self.api.answer(request.body(body.to_owned()).unwrap()).await;
        (response.status().as_u16(), serde_json::from_slice(response.body()).unwrap())
    }

    async fn assert_refused(&self, path: &str, body: &str) {
        let (status, response) = self.ask("PUT", path, body).await;
        assert_eq!(status, 422, "{response}");
        assert!(response["message"].as_str().unwrap().contains("only default values"), "{response}");
    }

    async fn result_of(&self, input: &str) -> Value {
        assert_eq!(self.ask("PUT", "", input).await.0, 200);
        self.ask("GET", "/result?wait=20s", "").await.1["result"].take()
    }
}

#[tokio::test(start_paused = true)]
async fn a_number_that_json_lacks_is_text_in_a_shown_variable_a_reply_and_a_result() {
    let caller = Caller::<Divide>::new();
    assert_eq!(caller.ask("PUT", "", "").await.0, 200);
    settle().await;

    let shown = caller.ask("GET", "", "").await.1["shown"]["ratio"].take();
    let reply = caller.ask("PUT", "/messages/orders/1?wait=20s", r#"{"Add": {}}"#).await.1["reply"].take();
    let result = caller.ask("GET", "/result?wait=20s", "").await.1["result"].take();
    assert_eq!(json!([shown, reply, result]), json!([["NaN", u128::MAX.to_string()], "-inf", ["inf", 0.1]]));
}

#[tokio::test(start_paused = true)]
async fn an_input_with_only_unknown_fields_starts_no_run() {
    let caller = Caller::<Plain>::new();
    caller.assert_refused("", r#"{"sums": {"over": 6}}"#).await;
    assert_eq!(caller.result_of(r#"{"over": 6, "trace": 1}"#).await, 6);
    assert_eq!(Caller::<Plain>::new().result_of("{}").await, 0);

    let caller = Caller::<Flattened>::new();
    caller.assert_refused("", r#"{"sums": {"over": 6}}"#).await;
    assert_eq!(caller.result_of(r#"{"over": 0, "trace": 1}"#).await, 0);

    let caller = Caller::<Several>::new();
    caller.assert_refused("", r#"{"factor": 2, "sums": {"ovr": 6}}"#).await;
    assert_eq!(caller.result_of(r#"{"factor": 2, "sums": {"over": 6}}"#).await, 12);
}

#[tokio::test(start_paused = true)]
async fn a_message_with_only_unknown_fields_is_refused() {
    let caller = Caller::<Divide>::new();
    assert_eq!(caller.ask("PUT", "", "").await.0, 200);
    caller.assert_refused("/messages/orders/1", r#"{"Add": {"amont": 5}}"#).await;

    // A type without fields has no default values.
    assert_eq!(caller.ask("PUT", "/messages/orders/1", r#"{"Ping": {"at": 5}}"#).await.0, 200);
}

#[tokio::test(start_paused = true)]
async fn a_signal_with_only_unknown_fields_is_refused() {
    let harness = deploy::<Approve>(&Schedule::default());
    let run = harness.client.start("a", ()).await.unwrap();
    settle().await;
    let ticket = TICKET.lock().unwrap().take().unwrap();

    let refusal = harness.client.signal_json(&ticket, r#"{"sums": {"over": 6}}"#).await.unwrap_err();
    assert!(refusal.to_string().contains("only default values"), "{refusal}");

    harness.client.signal_json(&ticket, r#"{"over": 6, "sender": "bank"}"#).await.unwrap();
    assert_eq!(harness.client.result(&run).await.unwrap(), 6);
}
