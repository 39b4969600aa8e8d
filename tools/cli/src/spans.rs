//! `trace --otlp` and `trace --format`: export a run as spans, for other tools.

use std::{env, process::ExitCode};

use clap::{Args, ValueEnum};
use serde::Deserialize;

use super::{
    Cli,
    args::StoredRun,
    exit::{Trouble, say},
    figures, operate,
    place::Use,
    post::Collector,
    print,
};
use jointlambda_runtime::definition::Definition;
use jointlambda_trace::{Errors, HEADERS, Ids, Options, Span, address, chrome, headers, requests, spans};

/// What `trace` does with spans.
#[derive(Debug, Args)]
#[group(skip)]
pub(super) struct SpanArgs {
    /// Send the run as a trace to a collector of OpenTelemetry, such as http://127.0.0.1:4318
    #[arg(long, value_name = "URL", conflicts_with_all = ["json", "html", "format"])]
    otlp: Option<String>,
    /// Print the run as a trace: `otlp` for a collector, `chrome` for the viewer at ui.perfetto.dev
    #[arg(long, value_enum, value_name = "FORMAT", conflicts_with_all = ["json", "html"])]
    format: Option<Format>,
    /// Name the trace as older receivers of AWS X-Ray want it
    #[arg(long)]
    xray: bool,
    /// Include the key of the run in the trace
    #[arg(long)]
    with_key: bool,
    /// Leave the texts of errors out: a value may be in them
    #[arg(long)]
    without_errors: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// OTLP/JSON, a request a line
    Otlp,
    /// Trace events of Chrome
    Chrome,
}

impl SpanArgs {
    /// Exports the run if a flag asks for it.
    pub(super) fn trace(&self, run: &StoredRun, cli: &Cli) -> Result<Option<ExitCode>, Trouble> {
        if self.otlp.is_none() && self.format.is_none() {
            return Ok(None);
        }
        let traced = operate::of_run(run, cli, Use::Look, async |client, run| client.traced_tree(run).await)?;
        let definition = cli.definition();
        let options = self.options();
        let each: Vec<_> = traced.iter().map(|(of, run)| (*of, spans(of, run, &options))).collect();
        let all: Vec<_> = each
            .iter()
            .flat_map(|(of, spans)| spans.iter().map(|span| on_clouds_of(definition, of, span)))
            .collect();
        if traced.iter().any(|(_, run)| !run.is_whole) {
            say("warning: the trace is incomplete: the run has too many calls, or a cloud does not respond");
        }
        match &self.otlp {
            Some(url) => send(url, lines(&each)?, &all)?,
            None if self.format == Some(Format::Chrome) => print(&(chrome(definition, &all) + "\n"))?,
            None => print(&lines(&each)?.iter().map(|line| format!("{line}\n")).collect::<String>())?,
        }
        Ok(Some(ExitCode::SUCCESS))
    }

    fn options(&self) -> Options {
        let options = Options::default();
        let options = if self.xray { options.ids(Ids::XRay) } else { options };
        let options = if self.with_key { options.with_key() } else { options };
        if self.without_errors { options.errors(Errors::Kind) } else { options }
    }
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

/// A span of a descendant, with the index that its cloud has in the `root` workflow.
fn on_clouds_of(root: &Definition, own: &Definition, span: &Span) -> Span {
    let (mut span, name) = (span.clone(), span.cloud.map(|cloud| own.clouds[usize::from(cloud)].name));
    span.cloud = root.clouds.iter().position(|cloud| Some(cloud.name) == name).map(Into::into);
    span
}

/// Sends spans to a collector, and prints where to find the trace.
fn send(url: &str, lines: Vec<String>, spans: &[Span]) -> Result<(), Trouble> {
    let url = address(url);
    let collector = Collector::at(&url, headers(&env::var(HEADERS).unwrap_or_default()))?;
    for line in lines {
        let (status, said) = collector.post(line)?;
        if !status.is_success() {
            let said = said.trim();
            return Err(Trouble::new(format!("the collector at {url} refused the trace: {status}: {said}")));
        }
        let partial = serde_json::from_str::<Answer>(&said).unwrap_or_default().partial_success;
        if !partial.error_message.is_empty() {
            say(format!("warning: the collector left some of the trace out: {}", partial.error_message));
        }
    }
    let mut traces: Vec<_> = spans.iter().map(|span| span.trace).collect();
    traces.dedup();
    let names: Vec<_> = traces.iter().map(ToString::to_string).collect();
    let count = figures::count(spans.len() as u64);
    say(format!("{count} spans are in the trace {}", names.join(", and after a migration or a redrive in ")));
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
