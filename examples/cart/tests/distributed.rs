//! The cart under every fault, and through its command.

use std::{
    io::{BufRead as _, BufReader},
    process::{Command, Stdio},
};

use cart::{CHANGES, Cart, Change::*};
use jointlambda::testing::{Conditions, run};
use serde_json::{Value, json};

#[test]
fn a_cart_is_billed_and_shipped_once() {
    let changes = [
        Add("tea".into()),
        Add("pot".into()),
        Add("cat".into()),
        Remove("pot".into()),
        Add("tea".into()),
        CheckOut,
    ];
    let customer =
        changes.into_iter().fold(Conditions::default(), |sent, change| sent.send("1m", &CHANGES, change));
    customer.same_calls().every_fault::<Cart>("Ada".into(), |result| {
        assert_eq!(result.unwrap().unwrap(), "2 articles shipped to Ada, 900 cents");
    });
}

#[test]
fn a_forgotten_cart_ends() {
    assert_eq!(run::<Cart>("Ada".into()).unwrap().unwrap(), "abandoned");
}

#[test]
fn the_command_sends_messages_and_shows_the_tree() {
    let store = tempfile::tempdir().unwrap();
    let command = |line: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_cart"));
        command
            .args(line.split(' '))
            .arg("--store")
            .arg(store.path())
            .current_dir(&store)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    };
    let text = |line: &str| {
        command(line)
            .output()
            .map(|ran| String::from_utf8([ran.stdout, ran.stderr].concat()).unwrap())
            .unwrap()
    };
    let object = |kind: &str, line: &str| {
        let mut schema: Value = serde_json::from_str(include_str!("../../../tools/cli/schema.json")).unwrap();
        schema["$ref"] = format!("#/$defs/{kind}").into();
        let object: Value =
            serde_json::from_slice(&command(line).arg("--json").output().unwrap().stdout).unwrap();
        jsonschema::validate(&schema, &object).unwrap();
        object
    };
    let send = |value: &str| object("send", &format!("send cart ada changes --value {value}"));

    let mut running = command(r#"run cart --id ada --input "Ada""#).spawn().unwrap();
    let mut said = BufReader::new(running.stderr.take().unwrap()).lines();
    assert!(said.any(|line| line.unwrap().contains("cart send cart ada changes")));
    assert_eq!(send(r#"{"add":"<b>"}"#)["accepted"], true);
    running.kill().and_then(|()| running.wait()).unwrap();
    for value in [r#"{"add":"tea"} --message-id 1"#, r#"{"add":"tea"} --message-id 1"#, r#""check_out""#] {
        assert_eq!(send(value)["accepted"], true);
    }
    assert_eq!(send("1")["why"], "not_of_its_type");
    assert!(text("resume cart ada").contains("450 cents"));
    assert_eq!(send(r#""check_out""#)["why"], "run_has_ended");

    let status = object("instances", "status cart ada");
    assert_eq!(status["shown"], json!({ "stage": "checked out", "items": { "tea": 1 }, "unknown": ["<b>"] }));
    let invoice = status["children"][0]["key"].as_str().unwrap();
    assert_eq!(text(&format!("result invoice {invoice}")), "450\n");
    assert!(text(&format!("redrive invoice {invoice}")).contains("a child of the run `ada`"));
    assert!(["status", "trace"].iter().all(|verb| text(&format!("{verb} cart ada")).contains("↳ delivery")));
    text("trace cart ada --html page.html");
    let page = std::fs::read_to_string(store.path().join("page.html")).unwrap();
    assert!(page.contains(invoice) && page.contains("&lt;b&gt;") && !page.contains("[\"<b>"));
}
