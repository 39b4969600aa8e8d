//! The conversation under every fault, and the client of a model's server.

use std::sync::Mutex;

use axum::{Router, routing::post};
use jointlambda::testing::{Conditions, replies, streamed};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::{
    Chat, Event, Input, TRANSCRIPT, USER,
    model::{Turn, openai::Server},
};

/// What the page shows, a line for each call.
fn transcript() -> Vec<String> {
    let text = |event| match event {
        Event::User(text) | Event::Token(text) | Event::Trouble(text) => text,
        Event::Approval { what: text, .. } | Event::Tool { result: text, .. } => format!("[{text}]"),
    };
    streamed(&TRANSCRIPT).into_iter().map(|events| events.into_iter().map(text).collect()).collect()
}

#[test]
fn each_sentence_is_shown_once_and_only_an_approved_table_is_booked() {
    let decide = |id: &str| Input::Decide { id: id.to_owned(), approves: true };
    let user = Conditions::default()
        .send("1m", &USER, Input::Say("We are 4, on Friday".to_owned()))
        .send("20m", &USER, decide("an old one"))
        .send("30m", &USER, decide("use-3"));
    user.same_calls().sample(150).every_fault::<Chat>((), |ended| {
        ended.unwrap();
        assert_eq!(replies(&USER), [Ok(()), Err("approve or decline first".to_owned()), Ok(())]);
        let expected = [
            "We are 4, on Friday",
            "One moment, I will look for a free table.",
            "[A table for 4 is free on Friday at 7 pm.]",
            "We have a table at 7 pm. Shall I book it?",
            "[Book a table for 4 on Friday]",
            "[Booked a table for 4 on Friday at 7 pm.]",
            "Your table is booked. We look forward to seeing you!",
        ];
        assert_eq!(transcript(), expected);
    });
}

#[test]
fn a_returning_guest_begins_a_new_conversation() {
    let say = |text: &str| Input::Say(text.to_owned());
    let guest =
        Conditions::default().series().send("0s", &USER, say("We are 4")).send("3h", &USER, say("Friday"));
    guest.run::<Chat>(()).unwrap();
    assert!(transcript()[3].ends_with("How many guests will you be?"), "{:?}", transcript());
}

#[tokio::test]
async fn reads_tokens_and_a_tool_from_a_server() {
    let deltas = [
        json!({ "content": "One " }),
        json!({ "content": "moment" }),
        json!({ "tool_calls": [{ "index": 0, "id": "7", "function": { "name": "find_table", "arguments": "{\"guests\":4," } }] }),
        json!({ "tool_calls": [{ "index": 0, "function": { "arguments": "\"day\":\"Friday\"}" } }] }),
    ];
    let events: String =
        deltas.map(|delta| format!("data: {}\n\n", json!({ "choices": [{ "delta": delta }] }))).concat();
    let complete = async move |body: String| match &serde_json::from_str::<Value>(&body).unwrap()["model"] {
        model if model == "whole" => events + "data: [DONE]\n\n",
        _ => events,
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/v1", listener.local_addr().unwrap());
    tokio::spawn(
        axum::serve(listener, Router::new().route("/v1/chat/completions", post(complete))).into_future(),
    );

    let (conversation, tokens) = ([Turn::User("We are 4, on Friday".to_owned())], Mutex::new(Vec::new()));
    let server = |model: &str| Server { url: url.clone(), model: model.to_owned(), key: None };
    let answer =
        server("whole").answer(&conversation, |token| tokens.lock().unwrap().push(token)).await.unwrap();
    assert_eq!(*tokens.lock().unwrap(), ["One ", "moment"]);
    assert_eq!(answer.tool.unwrap().run(), "A table for 4 is free on Friday at 7 pm.");
    assert!(server("cut off").answer(&conversation, drop).await.is_err());
}
