//! A client that is generated from the OpenAPI document.

use std::{fs, process::Command};

use super::Shop;
use crate::prelude::*;

/// `cargo xtask test postgres` installs the generator there.
const PROGRAMS: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/schemathesis/bin");

const USER: &str = r#"
import sys
from generated import AuthenticatedClient
from generated.api.order import order_result, order_send_notes, order_start
from generated.models import Item, Item2, OrderStartBody

client = AuthenticatedClient(base_url=sys.argv[1], token=sys.argv[2])
order_start.sync("gift", client=client, body=OrderStartBody(items=[Item(name="wait", details=[2.5])], gift=Item2(cents=7)))
order_send_notes.sync("gift", "1", client=client, body={"any": 1})
order_start.sync("plain", client=client, body=OrderStartBody(items=[]))
print(*(order_result.sync(key, client=client, wait="25s").result for key in ["gift", "plain"]))
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_generated_client_has_the_names_of_the_types_and_runs_the_workflow() {
    let shop = Shop::open("").await;
    let (_, response) = shop.request("GET", "/v1/openapi.json", "", b"");
    fs::write(shop.folder.path().join("openapi.json"), response.split_once("\r\n\r\n").unwrap().1).unwrap();
    let run = |program: &str, words: &[&str]| {
        let mut command = Command::new(format!("{PROGRAMS}/{program}"));
        let (stdout, stderr, code) =
            output(command.args(words).env("PATH", PROGRAMS).current_dir(&shop.folder));
        assert_eq!(code, Some(0), "{stdout}{stderr}");
        stdout
    };
    let options = "generate --path openapi.json --meta none --output-path generated --fail-on-warning";
    run("openapi-python-client", &Vec::from_iter(options.split(' ')));
    assert_eq!(run("python", &["-c", USER, &format!("http://{}/v1", shop.address), &shop.token]), "7 0\n");
}
