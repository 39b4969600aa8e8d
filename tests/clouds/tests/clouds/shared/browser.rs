//! Chromium follows a stream through a function's URL, from a page of another origin.

use std::{
    env,
    process::{Command, Stdio},
    sync::{Arc, Mutex},
    time::{Duration, SystemTime},
};

use jointlambda::http::{Scope, Verb};
use jointlambda_cloud_tests::{Account as _, Address, Deploy, exchange, served::WORDS};
use jointlambda_deploy::HTTP;
use jointlambda_providers::deployed::{KEYS, WORKFLOW};
use jointlambda_runtime::keys::Keys;
use jointlambda_test_support::{eventually, program::Program};
use serde_json::Value;

use super::{Cloud, Served};

/// Starts a run, and follows it as the guide says. Then it reports what it shows, and how many responses that took.
const PAGE: &str = r#"<!doctype html><meta charset="utf-8"><p id="text"></p><script type="module">
const headers = { authorization: "Bearer TOKEN", "content-type": "application/json" };
await fetch("RUN", { method: "PUT", headers, body: "null" });

let responses = 0;
const source = new EventSource("RUN/streams/text?token=TOKEN");
source.onopen = () => responses++;
source.onmessage = ({ data }) => {
  const part = JSON.parse(data);
  text.textContent = (part.replaces ? "" : text.textContent) + part.chunks.join("");
};
source.addEventListener("end", () => {
  source.close();
  const shown = JSON.stringify([text.textContent, responses]);
  fetch("/shown", { headers: { shown: [...new TextEncoder().encode(shown)].join() } });
});
</script>"#;

/// The URL with the host that the emulator expects. Chromium resolves that to loopback.
fn url_of(Address { url, host }: &Address) -> &str {
    host.as_deref().unwrap_or(url.trim_start_matches("http://"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn chromium_shows_each_word_of_a_stream_once() {
    let account = Cloud::start().await;
    let secret = Keys::secret_from(b"one");
    account.deploy::<Served>(Deploy::with([(KEYS, &*secret), (WORKFLOW, "served")])).await;
    let address = account.open_address::<Served>(HTTP).await;

    let scope =
        Scope::new(&["served"], &[Verb::Start, Verb::Result], SystemTime::now() + Duration::from_hours(1));
    let token = scope.only_key("poem").sign(&secret.parse().unwrap()).unwrap();
    let page = PAGE
        .replace("RUN", &format!("http://{}/v1/served/runs/poem", url_of(&address)))
        .replace("TOKEN", &token);

    let report = Arc::new(Mutex::new(None));
    let reported = report.clone();
    let site = exchange::serve(move |request| {
        if let Some(bytes) = request.header("shown") {
            *reported.lock().unwrap() =
                Some(Vec::from_iter(bytes.split(',').map(|byte| byte.parse::<u8>().unwrap())));
        }
        Some(exchange::http(200, &[("content-type", "text/html")], page.as_bytes()))
    });

    let profile = tempfile::tempdir().unwrap();
    let mut chromium = Command::new(env::var("CHROMIUM").unwrap_or_else(|_| "chromium".to_owned()));
    chromium.args(["--headless", "--no-sandbox", "--no-proxy-server", "--disable-background-networking"]);
    chromium
        .arg("--host-resolver-rules=MAP * 127.0.0.1")
        .arg(format!("--user-data-dir={}", profile.path().display()));
    // Without a debugger, it would end once the page has loaded.
    chromium.args(["--remote-debugging-port=0", &site]).stdout(Stdio::null()).stderr(Stdio::null());
    let _chromium = Program::spawn(&mut chromium);

    let report = eventually("the end of the stream", async || report.lock().unwrap().take()).await;
    let report: Value = serde_json::from_slice(&report).unwrap();
    assert_eq!(report[0], WORDS.concat());
    assert!(report[1].as_u64() > Some(1), "the browser has come back: {report}");
}
