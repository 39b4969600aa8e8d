//! Sends spans to a collector, or prints the requests that would be sent.

use std::{env, time::Duration};

use serde::Deserialize;

use crate::{
    exit::{Trouble, say},
    figures, print,
    run::runtime,
};
use jointlambda_deploy::collector::OtlpClient;
use jointlambda_providers::deployed::ALLOW_HTTP;
use jointlambda_runtime::{definition::Definition, error::chain};
use jointlambda_settings::check_endpoint;
use jointlambda_trace::{Span, address, requests};

/// How long a collector may take to respond.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Sends the spans of these runs to `url`, and says where to find the trace. Without a URL, it prints the requests.
pub(super) fn export(url: Option<&str>, runs: &[(&Definition, Vec<Span>)]) -> Result<(), Trouble> {
    let lines = lines(runs)?;
    let Some(url) = url else { return print(&String::from_iter(lines.into_iter().map(|line| line + "\n"))) };
    runtime()?.block_on(send(&address(url), lines))?;

    let mut traces = Vec::from_iter(runs.iter().flat_map(|(_, spans)| spans).map(|span| span.trace));
    let count = figures::count(traces.len() as u64);
    traces.dedup();

    let names: Vec<_> = traces.iter().map(ToString::to_string).collect();
    say(format!("{count} spans are in the trace {}", names.join(", and after a migration or a redrive in ")));
    Ok(())
}

/// The requests for a collector. The spans of one workflow share them.
fn lines(runs: &[(&Definition, Vec<Span>)]) -> Result<Vec<String>, Trouble> {
    let mut lines = Vec::new();
    for same in runs.chunk_by(|(one, _), (other, _)| one.name == other.name) {
        let spans: Vec<_> = same.iter().flat_map(|(_, spans)| spans).cloned().collect();
        lines.extend(requests(same[0].0, &spans).map_err(|error| Trouble::of(&error))?);
    }
    Ok(lines)
}

async fn send(url: &str, lines: Vec<String>) -> Result<(), Trouble> {
    if check_endpoint(Some(url), String::new).is_err() && env::var(ALLOW_HTTP).as_deref() != Ok("true") {
        let what = format!("`{url}` is neither an `https://` URL nor an `http://` one of this machine");
        let hint = format!("write one; {ALLOW_HTTP}=true lets traces go through a network of your own");
        return Err(Trouble::new(what).hint(hint));
    }

    let client = OtlpClient::new(url, TIMEOUT).map_err(|error| Trouble::of(&error))?;
    for line in lines {
        let response = client.post(line).await.map_err(|error| {
            let scheme = if url.starts_with("https:") { "HTTPS" } else { "HTTP" };
            Trouble::new(format!("the collector at {url} did not take the trace: {}", chain(&error))).hint(
                format!(
                    "does it listen there for OTLP by {scheme}? If its certificate is not trusted, \
                     name the certificate authority in SSL_CERT_FILE"
                ),
            )
        })?;

        let status = response.status();
        let said = response.text().await.unwrap_or_default();
        if !status.is_success() {
            let said = said.trim();
            return Err(Trouble::new(format!("the collector at {url} refused the trace: {status}: {said}")));
        }

        let partial = serde_json::from_str::<Answer>(&said).unwrap_or_default().partial_success;
        if !partial.error_message.is_empty() {
            say(format!("warning: the collector left some of the trace out: {}", partial.error_message));
        }
    }
    Ok(())
}

/// The collector's answer to an accepted request.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Answer {
    partial_success: Partial,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Partial {
    error_message: String,
}
