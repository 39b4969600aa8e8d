//! The scenarios of the HTTP API, and the client that they use.

use std::time::{Duration, SystemTime};

use jointlambda::{
    Keys, Workflow as _,
    http::{Api, Scope, Verb},
};
use jointlambda_deploy::http::Request;
use jointlambda_runtime::error::chain;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{POLL, Result, SWEEP, Trial, holds, retried, same, until};
use crate::{Action, Case, Command, JlVerify, action::words};

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
/// Each of so many calls writes at least one part.
const CALLS: usize = 4;
/// How many responses a follower may need. One that is given its first part again and again needs more.
const MOST_RESPONSES: usize = 200;

/// Where the HTTP API of the main workflow is.
#[derive(Debug)]
pub struct Url {
    server: Server,
    token: String,
}

#[derive(Debug)]
enum Server {
    InProcess(Api),
    Remote(reqwest::Client, String),
}

/// A server-sent event with a part.
#[derive(Debug, PartialEq)]
struct Event {
    id: String,
    part: Value,
}

impl Url {
    /// The API at a URL, which has this secret.
    pub fn remote(url: &str, keys: &Keys) -> Self {
        Url::new(Server::Remote(reqwest::Client::new(), url.to_owned()), keys)
    }

    /// An API in this process.
    pub fn in_process(api: Api, keys: &Keys) -> Self {
        Url::new(Server::InProcess(api), keys)
    }

    fn new(server: Server, keys: &Keys) -> Self {
        let expiry = SystemTime::now() + Duration::from_hours(1);
        let scope = Scope::new(&[JlVerify::definition().name], &Verb::ALL.map(|(verb, _)| verb), expiry);
        Url { server, token: scope.sign(keys).expect("there is a secret") }
    }

    /// Returns the status and the body of the response. `line` is a method and a path below the workflow's.
    async fn send(&self, line: &str, headers: &[(&str, &str)], body: &Value) -> Result<(u16, String)> {
        let (method, path) = line.split_once(' ').ok_or("a request has a method")?;
        let base = if let Server::Remote(_, url) = &self.server { url.as_str() } else { "" };

        // The URL may end with a slash, and users append the path as it is.
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{base}/v1/{}/{path}", JlVerify::definition().name))
            .header("content-type", "application/json");
        if headers.iter().all(|(name, _)| *name != "authorization") {
            request = request.header("authorization", format!("Bearer {}", self.token));
        }
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let request = request.body(if body.is_null() { String::new() } else { body.to_string() })?;

        match &self.server {
            Server::InProcess(api) => {
                let response = api.answer(request).await;
                Ok((response.status().as_u16(), String::from_utf8_lossy(response.body()).into_owned()))
            }
            Server::Remote(client, _) => {
                let mut request = reqwest::Request::try_from(request)?;
                *request.timeout_mut() = Some(2 * SWEEP);
                let response = client.execute(request).await.map_err(|error| chain(&error))?;
                Ok((response.status().as_u16(), response.text().await.map_err(|error| chain(&error))?))
            }
        }
    }

    /// Repeats a request while it fails or gets 202 or 429, as the guide tells clients. Returns the body of the expected response.
    async fn text(
        &self,
        line: &str,
        headers: &[(&str, &str)],
        body: &Value,
        expected: u16,
    ) -> Result<String> {
        loop {
            let may_be_lost = |sent: &Result<_>| !matches!(sent, Ok((..500, _)));
            match retried(|| self.send(line, headers, body), may_be_lost).await? {
                (202 | 429, _) => sleep(POLL).await,
                (status, text) if status == expected => return Ok(text),
                (status, text) => {
                    return Err(format!("{line} got {status}, and not {expected}: {text}").into());
                }
            }
        }
    }

    async fn json(&self, line: &str, body: &Value) -> Result<Value> {
        Ok(serde_json::from_str(&self.text(line, &[], body, 200).await?)?)
    }

    async fn result(&self, key: &str) -> Result<Value> {
        Ok(self.json(&format!("GET runs/{key}/result?wait=20s"), &Value::Null).await?["result"].take())
    }

    /// The events of one response, and whether it ends the stream.
    async fn events(&self, key: &str, after: Option<&Event>) -> Result<(Vec<Event>, bool)> {
        let headers = Vec::from_iter(after.map(|event| ("last-event-id", event.id.as_str())));
        let text = self.text(&format!("GET runs/{key}/streams/text"), &headers, &Value::Null, 200).await?;

        let mut events = Vec::new();
        for event in text.split("\n\n") {
            let field = |name| event.lines().find_map(|line| line.strip_prefix(name));
            if let Some((id, data)) = field("id: ").zip(field("data: ")) {
                events.push(Event { id: id.to_owned(), part: serde_json::from_str(data)? });
            }
        }
        Ok((events, text.contains("event: end\n")))
    }
}

impl<'t> Trial<'t> {
    fn url(self) -> &'t Url {
        self.target.url.as_ref().expect("the scenario is tried only with a URL")
    }

    fn input(self, case: &Case) -> Value {
        json!({ "on": self.runs.on, "case": case })
    }

    async fn put(self, key: &str, case: &Case) -> Result {
        self.url().json(&format!("PUT runs/{key}"), &self.input(case)).await.map(drop)
    }
}

pub(super) async fn run(trial: Trial<'_>) -> Result {
    let url = trial.url();
    let input = trial.input(&Case::Message);
    url.text("PUT runs/http", &[("authorization", "Bearer wrong")], &input, 401).await?;
    url.text("PUT runs/http", &[], &json!(7), 422).await?;

    trial.put("http", &Case::Message).await?;
    url.text("PUT runs/http", &[], &trial.input(&Case::Sleep), 409).await?;
    url.json("PUT runs/http/messages/words/1", &json!("http")).await?;
    same("the result", url.result("http").await?, "http.")
}

pub(super) async fn status(trial: Trial<'_>) -> Result {
    let url = trial.url();
    trial.put("status", &Case::Message).await?;

    let has = async |pointer: &str, expected: &str| {
        let status = url.json("GET runs/status", &Value::Null).await.ok()?;
        (status.pointer(pointer)? == expected).then_some(())
    };
    until("the run to show its text", async || has("/shown/shown", "waiting").await).await?;

    url.json("POST runs/status/cancel", &Value::Null).await?;
    until("the cancellation", async || has("/status", "cancelled").await).await
}

pub(super) async fn trace(trial: Trial<'_>) -> Result {
    let header = format!("00-{TRACE}-00f067aa0ba902b7-01");
    let input = trial.input(&Case::Call(Action::Context));
    trial.url().text("PUT runs/trace", &[("traceparent", &header)], &input, 200).await?;

    let result = trial.url().result("trace").await?;
    holds(result.as_str().is_some_and(|text| text.contains(TRACE)), format_args!("the function got {result}"))
}

pub(super) async fn series(trial: Trial<'_>) -> Result {
    let input = trial.input(&Case::Talk(5)).to_string();
    let input = String::from_iter(input.bytes().map(|byte| format!("%{byte:02X}")));

    let commands =
        [(Command::Add(2), "7"), (Command::HandOver, "7"), (Command::Add(1), "8"), (Command::End, "8")];
    for (id, (command, total)) in commands.into_iter().enumerate() {
        let line = format!("PUT series/url/messages/commands/{id}?wait=20s&input={input}");
        same("the reply", trial.url().json(&line, &json!(command)).await?["reply"].take(), total)?;
    }
    Ok(())
}

/// Follows a run as `EventSource` does.
pub(super) async fn follow(trial: Trial<'_>) -> Result {
    let url = trial.url();
    trial.put("follow", &Case::Say(vec![0; CALLS])).await?;

    let mut seen: Vec<Event> = Vec::new();
    for _ in 0..MOST_RESPONSES {
        let (events, has_ended) = url.events("follow", seen.last()).await?;
        let repeated = events.iter().find(|event| seen.iter().any(|earlier| earlier.id == event.id));
        holds(repeated.is_none(), format_args!("an event came twice: {repeated:?}"))?;

        seen.extend(events);
        if has_ended {
            break;
        }
        sleep(POLL).await;
    }
    same("the text", text_of(&seen), words(0).collect::<String>().repeat(CALLS))?;

    // Workers keep their response open, so a follower comes back only after a loss of the connection.
    let (rest, _) = url.events("follow", seen.first()).await?;
    same("the event after the first", rest.first(), seen.get(1))
}

pub(super) async fn reload(trial: Trial<'_>) -> Result {
    trial.put("reload", &Case::Say(vec![0; CALLS])).await?;
    trial.url().result("reload").await?;

    let (events, _) = trial.url().events("reload", None).await?;
    same("the text of the first response", text_of(&events), words(0).collect::<String>().repeat(CALLS))
}

/// What a follower shows, if the calls have written one after another.
fn text_of(events: &[Event]) -> String {
    let mut chunks: Vec<(&Value, &str)> = Vec::new();
    for Event { part, .. } in events {
        if part["replaces"] == true {
            chunks.retain(|(call, _)| **call != part["call"]);
        }
        let own = part["chunks"].as_array().into_iter().flatten().filter_map(Value::as_str);
        chunks.extend(own.map(|chunk| (&part["call"], chunk)));
    }
    chunks.into_iter().map(|(_, chunk)| chunk).collect()
}
